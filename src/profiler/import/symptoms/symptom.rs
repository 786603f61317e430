//! Helpers for the text of a finding.

use laconic_raft::Micros;

use crate::message::SeenMessage;

pub use laconic_records::archive::{Symptom, SymptomKind};

/// What the program calls the parts of an append, for sentences about them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fields {
    /// The entries.
    pub entries: String,
    /// The commit index.
    pub commit: String,
}

impl Default for Fields {
    fn default() -> Fields {
        Fields { entries: "entries".to_owned(), commit: "commit index".to_owned() }
    }
}

/// How often something happened, and the first time as an example.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    pub times: u64,
    pub example: Vec<String>,
}

impl Seen {
    pub fn note(&mut self, tell: impl FnOnce() -> String) {
        self.times += 1;
        if self.example.is_empty() {
            self.example.push(tell());
        }
    }
}

/// A finding that claims no saving of messages.
pub(crate) fn symptom(
    disease: SymptomKind,
    what: String,
    example: &[String],
    change: &str,
) -> Symptom {
    Symptom { disease, what, example: example.to_vec(), change: change.to_owned(), saving: 0 }
}

/// A time within a run, as people read it.
pub(crate) fn seconds(at: Micros) -> String {
    format!("{:.3} s", at.as_seconds())
}

/// A message with the name that its program gives it.
pub(super) fn called(message: &SeenMessage) -> String {
    message.called.as_ref().map_or("an append".to_owned(), |name| format!("`{name}`"))
}
