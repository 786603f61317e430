//! The generated parts of the reference are up to date. This command writes them again:
//!
//!     UPDATE=1 cargo test --test project reference

use std::collections::BTreeSet;
use std::process::Command;
use std::{env, fs};

use laconic::tuning_file::{self, EMBEDDED};

use crate::conventions::files_below;
use crate::documents::{first_cells, table};
use crate::{PROGRAM, read, root};

/// Checks the named parts of `page`, each of which stands between `<!-- begin NAME -->` and
/// `<!-- end NAME -->`. With `UPDATE` set, it replaces them instead.
fn check_generated(page: &str, parts: &[(&str, String)]) {
    let old = read(page);
    let mut new = old.clone();
    for (name, text) in parts {
        let (begin, end) = (format!("<!-- begin {name} -->\n"), format!("<!-- end {name} -->"));
        let from = new.find(&begin).expect(&begin) + begin.len();
        let to = new.find(&end).expect(&end);
        new.replace_range(from..to, &format!("\n{}\n\n", text.trim()));
    }
    if env::var_os("UPDATE").is_some() {
        fs::write(root().join(page), new).unwrap();
    } else {
        assert!(new == old, "{page} is stale; run UPDATE=1 cargo test --test project reference");
    }
}

/// The help of a command such as `["budget", "diff"]`.
fn help(command: &[String]) -> String {
    // The help would show the values of environment variables.
    let mut program = Command::new(PROGRAM);
    let output = program.args(command).arg("--help").env_clear().env("COLUMNS", "100").output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(text.contains("Usage: "), "{command:?}: {text}");
    text.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// The commands that a help lists between its usage and its arguments or options.
fn subcommands(help: &str) -> Vec<String> {
    let paragraphs = help.split("\n\n").skip_while(|it| !it.starts_with("Usage: ")).skip(1);
    let rows = paragraphs.flat_map(|paragraph| paragraph.lines().skip(1));
    let names = rows.filter_map(|row| row.strip_prefix("  ")?.split(' ').next());
    let names = names.take_while(|name| !name.starts_with(['-', '<', '[']));
    names.filter(|name| !["", "help"].contains(name)).map(str::to_owned).collect()
}

/// Adds a section with the help of `command`, and one for each command below it.
fn add_help(command: &[String], page: &mut String) {
    let help = help(command);
    let title = format!("laconic {}", command.join(" "));
    *page += &format!("## {}\n\n```text\n{help}```\n\n", title.trim());
    let has_commands = command.is_empty() || help.contains("\nCommands:\n");
    for name in subcommands(&help).into_iter().filter(|_| has_commands) {
        add_help(&[command, &[name]].concat(), page);
    }
}

#[test]
#[cfg_attr(not(feature = "default"), ignore = "features")]
fn the_flags_are_those_of_the_help() {
    let mut sections = String::new();
    add_help(&[], &mut sections);
    assert!(
        sections.contains("## laconic replica\n") && sections.contains("## laconic budget diff")
    );
    check_generated("docs/reference/flags.md", &[("help", sections)]);
}

/// The string literals in `source`, which has no escaped quotes.
fn literals(source: &str) -> Vec<&str> {
    source.split('"').skip(1).step_by(2).collect()
}

#[test]
#[cfg(feature = "serve")]
fn the_metrics_are_those_that_the_code_declares() {
    use laconic_instruments::metrics::family::{markdown_table, table_of};

    let of_server = table_of(laconic_server::SERVER_FAMILIES);
    let parts = [("families", markdown_table()), ("server", of_server)];
    check_generated("docs/reference/metrics.md", &parts);
}

/// The name of each span that the code in `folder` opens with one of `macros`.
fn spans(folder: &str, macros: &[&str]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in files_below(&[folder]) {
        let source = fs::read_to_string(file).unwrap();
        let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let calls = macros.iter().flat_map(|name| source.split(name).skip(1));
        names.extend(calls.map(|call| literals(call)[0].to_owned()));
    }
    names
}

#[test]
fn the_spans_are_those_that_the_code_opens() {
    let page = read("docs/reference/spans.md");
    let (server, replica) = page.split_once("\n## Spans of the course's replica").unwrap();
    let listed = |text| first_cells(&table(text, "span"));
    assert_eq!(listed(server), spans("src/store/server", &["span_below!(", "stage_of!("]));
    assert_eq!(listed(replica), spans("src/course/process/spans.rs", &["info_span!("]));
}

/// The value of `knob` in `knobs`, written as the table writes it.
fn written(knobs: &toml::Table, knob: &str) -> String {
    match &knobs[knob] {
        toml::Value::Integer(number) => with_commas(*number),
        toml::Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn with_commas(number: i64) -> String {
    let digits = number.to_string();
    let first = digits.len() % 3;
    let groups = digits.as_bytes()[first..].chunks(3).map(|group| str::from_utf8(group).unwrap());
    let groups = (first > 0).then_some(&digits[..first]).into_iter().chain(groups);
    groups.collect::<Vec<_>>().join(",")
}

#[test]
fn numbers_are_written_with_commas() {
    let cases = [(0, "0"), (64, "64"), (256, "256"), (1_000, "1,000"), (12_345_678, "12,345,678")];
    for (number, expected) in cases {
        assert_eq!(with_commas(number), expected);
    }
}

/// A setting's meaning and limits are written by hand, and its values are generated.
#[test]
fn the_settings_have_the_values_of_every_profile() {
    let page = read("profiles/README.md");
    let names = EMBEDDED.map(|(name, _)| name);
    let load = |name| toml::Table::try_from(tuning_file::load(name).unwrap().tuning).unwrap();
    let profiles = names.map(load);
    assert_eq!(first_cells(&table(&page, "setting")), profiles[0].keys().cloned().collect());

    let mut text = format!("| setting | meaning | limits | {} |\n", names.join(" | "));
    text += &format!("|{}\n", " --- |".repeat(3 + names.len()));
    for row in page.lines().filter(|line| line.starts_with("| `")) {
        let by_hand = Vec::from_iter(row.trim_end_matches(" |").split(" | ").take(3));
        let knob = by_hand[0].trim_matches(['|', ' ', '`']);
        let values = profiles.each_ref().map(|profile| written(profile, knob));
        text += &format!("{} | {} |\n", by_hand.join(" | "), values.join(" | "));
    }
    check_generated("profiles/README.md", &[("settings", text)]);
}
