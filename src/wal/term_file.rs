//! The file `term`: the state that a member must still know if the end of its log is lost
//! (rule R67).
//!
//! The file is written at a start, at a clean stop, and before the first batch of a new term or of
//! a longer promise not to vote. The log has the same facts, so either file can replace the other.

use std::io::ErrorKind;

use laconic_raft::message::Position;
use laconic_raft::{Index, Loss, Micros, Term};
use xxhash_rust::xxh3::xxh3_64;

use super::aside;
use super::error::is_damage;
use super::files::Files;
use super::names::TERM;

/// The file has this many numbers of 8 bytes, little-endian, and then their checksum.
const WORDS: usize = 7;

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermFile {
    /// The store's ID.
    pub id: u64,
    pub incarnation: u32,
    pub term: Term,
    pub longest_promise: Micros,
    /// Whether the member has ever heard of another member.
    pub has_peers: bool,
    /// The log's term and last index at a clean stop, unless it had a loss. Otherwise the end of
    /// the term.
    pub end: Position,
}

impl TermFile {
    /// Reads the file; `None` if it is missing or damaged.
    pub fn read(files: &mut (impl Files + ?Sized)) -> Option<TermFile> {
        let content = files.read(TERM).ok()?;
        let (fields, checksum) = content.get(..8 * WORDS + 8)?.split_last_chunk()?;
        if xxh3_64(fields) != u64::from_le_bytes(*checksum) {
            return None;
        }
        let word = |place: usize| fields[8 * place..].first_chunk().copied().unwrap_or_default();
        let [id, incarnation, term, promise, has_peers, end_term, end_index] =
            std::array::from_fn::<_, WORDS, _>(|place| u64::from_le_bytes(word(place)));
        Some(TermFile {
            id,
            incarnation: incarnation as u32,
            term,
            longest_promise: Micros(promise),
            has_peers: has_peers != 0,
            end: Position { term: end_term, index: end_index },
        })
    }

    /// Whether a log that ends with this `incarnation` and `last_index` has lost its end.
    pub fn shows_lost_end(&self, incarnation: u32, last_index: Index) -> bool {
        let has_stopped =
            self.incarnation == incarnation && self.end != Loss::end_of_term(self.term);
        self.incarnation > incarnation || (has_stopped && self.end.index > last_index)
    }

    /// Overwrites and syncs the file. That needs no free space, unless the file is missing.
    pub fn write(&self, files: &mut impl Files) -> std::io::Result<()> {
        let words: [u64; WORDS] = [
            self.id,
            self.incarnation.into(),
            self.term,
            self.longest_promise.0,
            self.has_peers.into(),
            self.end.term,
            self.end.index,
        ];
        let mut content = Vec::from_iter(words.into_iter().flat_map(u64::to_le_bytes));
        content.extend(xxh3_64(&content).to_le_bytes());
        let Err(error) = files.write(TERM, 0, &content) else { return files.sync(TERM) };
        match error.kind() {
            ErrorKind::NotFound => {}
            // A part of an unreadable page cannot be written.
            _ if is_damage(&error) => aside::quarantine(files, TERM)?,
            _ => return Err(error),
        }
        files.create(TERM, 0)?;
        files.write(TERM, 0, &content)?;
        files.sync(TERM)?;
        files.sync_folder()
    }
}
