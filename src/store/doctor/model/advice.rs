//! The advice for a trouble, as ordered steps, and the shell commands in those steps.

use std::fmt;

use laconic_history::counts::bytes_of;
use laconic_util::text_file::shell_word;

/// A shell expression that yields the current revision.
pub const CURRENT_REVISION_EXPRESSION: &str =
    "$(etcdctl endpoint status -w fields | awk '/\"Revision\"/ {print $3; exit}')";
pub const DISARM_COMMAND: &str = "`etcdctl alarm disarm`";

/// The steps that the operator should take, in whole sentences. The step that ends an outage comes
/// first.
#[derive(Clone, Debug, Default)]
pub struct Advice(Vec<String>);

impl Advice {
    /// Adds a `step` at the end, unless it is empty or already there.
    pub fn push_step(&mut self, step: impl Into<String>) {
        let step = step.into();
        if !step.is_empty() && !self.0.contains(&step) {
            self.0.push(step);
        }
    }

    /// Adds a `step` before all others.
    pub fn prepend_step(&mut self, step: impl Into<String>) {
        self.0.insert(0, step.into());
    }

    /// Adds the steps of `other` that are new.
    pub fn extend(&mut self, other: &Advice) {
        for step in &other.0 {
            self.push_step(step);
        }
    }

    pub fn steps(&self) -> &[String] {
        &self.0
    }
}

impl From<String> for Advice {
    fn from(step: String) -> Advice {
        Advice::from([step])
    }
}

impl From<&str> for Advice {
    fn from(step: &str) -> Advice {
        Advice::from([step])
    }
}

impl<Step: Into<String>, const COUNT: usize> From<[Step; COUNT]> for Advice {
    fn from(steps: [Step; COUNT]) -> Advice {
        Advice::from_iter(steps)
    }
}

impl<Step: Into<String>> FromIterator<Step> for Advice {
    fn from_iter<Steps: IntoIterator<Item = Step>>(steps: Steps) -> Advice {
        let mut advice = Advice::default();
        for step in steps {
            advice.push_step(step);
        }
        advice
    }
}

/// A single step stands alone. Several steps have a line and a number each.
impl fmt::Display for Advice {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        if let [only] = self.steps() {
            return out.write_str(only);
        }
        let lines = (1..).zip(&self.0).map(|(number, step)| format!("{number}. {step}"));
        out.write_str(&Vec::from_iter(lines).join("\n"))
    }
}

/// Quotes `word` for a shell. A backtick is escaped too, because it ends a command in a step.
pub fn shell_quote(word: &[u8]) -> String {
    let is_visible = |letter: char| {
        letter == ' ' || letter.is_alphanumeric() || (letter.is_ascii_graphic() && letter != '`')
    };
    match str::from_utf8(word) {
        Ok(text) if text.chars().all(is_visible) => shell_word(text),
        _ => format!("$'{}'", word.escape_ascii().to_string().replace('`', r"\x60")),
    }
}

/// Quotes a key or a user, in the form that the evidence shows, as the last argument of a command.
pub fn shell_argument(name: &str) -> String {
    let end_of_flags = if name.starts_with('-') { "-- " } else { "" };
    format!("{end_of_flags}{}", shell_quote(&bytes_of(name)))
}

#[test]
fn a_shell_reads_back_each_quoted_word() {
    for word in [&b"/jobs/"[..], b"", b"a b'c $HOME;\\", b"`id`'\n\xff\"", "größe".as_bytes()] {
        let script = format!("printf %s {}", shell_quote(word));
        let printed = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
        assert_eq!(printed.stdout, word);
        assert!(!script.contains(['`', '\n']));
    }
}
