//! The lines of a profile that the program writes.

use laconic_model::limits::Limits;
use laconic_util::words::count;
use serde_json::{Value, json};

/// The columns of a profile.
const WIDTH: usize = 100;

/// A value as TOML, numbers with groups of three digits.
pub fn toml_value(value: &Value) -> String {
    value.as_u64().map_or_else(|| value.to_string(), |number| count(number).replace(',', "_"))
}

/// Each assignment with its reason as a comment, aligned.
pub fn with_reasons(lines: &[(String, String)]) -> String {
    let widest = lines.iter().map(|(line, _)| line.len()).max().unwrap_or_default();
    lines.iter().map(|(line, reason)| format!("{line:<widest$} # {reason}\n")).collect()
}

/// Breaks `text` into lines that fit behind a comment's mark.
pub fn wrap(text: &str) -> Vec<String> {
    laconic_util::words::wrap(text, WIDTH - 2, "", "").lines().map(str::to_owned).collect()
}

/// The comments at the top of a profile, and the empty line below them.
pub fn comments(lines: &[String]) -> String {
    let comment = |line: &String| format!("# {line}").trim_end().to_owned() + "\n";
    lines.iter().map(comment).collect::<String>() + "\n"
}

/// The table at the end of a profile that states `limits`; empty if there are none.
pub fn budget_table(limits: &Limits) -> String {
    if limits.is_empty() {
        return String::new();
    }
    let mut text = "\n[budget]\n".to_owned();
    for (name, value) in json!(limits).as_object().into_iter().flatten() {
        text += &format!("{name} = {value}\n");
    }
    text
}
