//! A message in the space-time diagram: part of the report's schema.

use serde::{Serialize, Serializer};

/// A message from its sending to its end. In JSON it is `[sent_at_us, from, to, ended_at_us, lost,
/// cause, sort, fate, term, first, entries, before]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageRow {
    /// When it was sent.
    pub sent_at_us: u64,
    /// The sender's rank.
    pub from: u8,
    /// The receiver's rank.
    pub to: u8,
    /// When the receiver got it or, if `lost`, when it was last seen.
    pub ended_at_us: u64,
    /// Whether the receiver did not get it; in JSON 1 or 0.
    pub lost: bool,
    /// Its place in `causes`.
    pub cause: u8,
    /// Its place in `sorts`.
    pub sort: u16,
    /// Its place in `fates`.
    pub fate: u8,
    /// The term it names.
    pub term: u64,
    /// First index carried; for an answer, the last index of what it answers.
    pub first: u64,
    /// Number of entries carried.
    pub entries: u32,
    /// The place in `messages` of the message that it answers or passes on; in JSON -1 if there is
    /// none, or if it is left out.
    pub before: Option<u32>,
}

impl Serialize for MessageRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let before = self.before.map_or(-1, i64::from);
        let MessageRow { sent_at_us, from, to, ended_at_us, cause, sort, fate, .. } = *self;
        let MessageRow { term, first, entries, .. } = *self;
        let lost = u8::from(self.lost);
        (sent_at_us, from, to, ended_at_us, lost, cause, sort, fate, term, first, entries, before)
            .serialize(serializer)
    }
}
