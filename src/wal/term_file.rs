//! The file `term`: what a member must still know if the end of its log is lost (rule R67).
//!
//! It is written at a start, at a clean stop, and before the first batch of a new term or a longer
//! promise. The log has the same facts, so either file can replace the other.

use std::io::ErrorKind;

use laconic_raft::message::Position;
use laconic_raft::{Index, Loss, Micros, Term, Unstored};
use xxhash_rust::xxh3::xxh3_64;

use super::{Files, Owner, Salvage, Store, StoreError, aside, segment};

/// The file's name.
pub const NAME: &str = "term";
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
    /// Whether the member has ever heard of another.
    pub has_peers: bool,
    /// The log's term and last index at a clean stop, unless it had a loss. Otherwise the end of
    /// the term.
    pub end: Position,
}

impl TermFile {
    /// Reads the file; `None` if it is missing or damaged.
    pub fn read(files: &mut (impl Files + ?Sized)) -> Option<TermFile> {
        let content = files.read(NAME).ok()?;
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
    pub fn knows_more_than(&self, incarnation: u32, last_index: Index) -> bool {
        let has_stopped =
            self.incarnation == incarnation && self.end != Loss::end_of_term(self.term);
        self.incarnation > incarnation || (has_stopped && self.end.index > last_index)
    }

    /// Overwrites and syncs the file. That needs no free space, unless the file is missing.
    fn write(&self, files: &mut impl Files) -> std::io::Result<()> {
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
        let Err(error) = files.write(NAME, 0, &content) else { return files.sync(NAME) };
        match error.kind() {
            ErrorKind::NotFound => {}
            ErrorKind::IsADirectory => aside::keep(files, NAME)?,
            _ => return Err(error),
        }
        files.create(NAME, 0)?;
        files.write(NAME, 0, &content)?;
        files.sync(NAME)?;
        files.sync_folder()
    }
}

/// Replaces the lost term file of `owner`, whose log has lost its end too. The arguments must be at
/// least what the file had. `new_id` is a random number, for a log of which nothing is left.
///
/// # Errors
/// If the files belong to another member, or any I/O error.
pub fn restore_term_file(
    files: &mut Box<dyn Files>,
    owner: &Owner,
    new_id: u64,
    incarnation: u32,
    (term, longest_promise): (Term, Micros),
) -> Result<(), StoreError> {
    let salvage = Salvage::read(files, owner, Index::MAX)?;
    let id = salvage.as_ref().map_or(new_id, |salvage| salvage.id);
    let last = salvage.as_ref().and_then(|salvage| salvage.batches.last());
    let incarnation = last.map_or(incarnation, |last| incarnation.max(last.incarnation));
    let end = Loss::end_of_term(term);
    let file = TermFile { id, incarnation, term, longest_promise, has_peers: true, end };
    file.write(files).map_err(|source| StoreError::System { file: files.path(NAME), source })
}

impl<F: Files> Store<F> {
    /// Fails if the log that was just read lacks a start or entries that the term file knows.
    pub(super) fn check_term_file(&mut self) -> Result<(), StoreError> {
        let Some(found) = TermFile::read(&mut self.files) else {
            // The first start writes its batch first, and earlier versions had no such file.
            let has_restarted = self.number > 2;
            self.had_bad_term_file = self.extension.is_some() && has_restarted;
            return Ok(());
        };
        if found.knows_more_than(self.incarnation, self.state.after) {
            let file = self.files.path(&segment::name(self.header.segment.max(1)));
            return Err(StoreError::Damaged { file, at: self.end });
        }
        Ok(())
    }

    /// The path of the term file, if this start has had to write it anew.
    #[doc(hidden)]
    pub fn replaced_term_file(&self) -> Option<String> {
        self.had_bad_term_file.then(|| self.files.path(NAME))
    }

    /// Writes the file for this start, whose first batch is synced.
    pub(super) fn begin_term_file(&mut self) -> Result<(), StoreError> {
        self.store_term_file(self.term_file_for(&self.state))?;
        // A start that crashed may have created the file without syncing its name.
        self.files.sync_folder().map_err(|source| self.failed("", source))
    }

    /// Makes the file cover `next`, before that is written.
    pub(super) fn update_term_file(&mut self, next: &Unstored) -> Result<(), StoreError> {
        let wanted = self.term_file_for(next);
        if self.term_file.is_some_and(|written| written != wanted) {
            self.store_term_file(wanted)?;
        }
        Ok(())
    }

    /// Records where the log ends, because its member stops. If the end is lost before the next
    /// start, the member can then still vote for any log that is as long.
    ///
    /// # Errors
    /// Any I/O error.
    #[doc(hidden)]
    pub fn note_end(&mut self) -> Result<(), StoreError> {
        if self.lost_through().is_some() {
            return Ok(());
        }
        let end = Position { term: self.state.term, index: self.state.after };
        self.store_term_file(TermFile { end, ..self.term_file_for(&self.state) })
    }

    fn term_file_for(&self, state: &Unstored) -> TermFile {
        TermFile {
            id: self.header.id,
            incarnation: self.incarnation,
            term: state.term,
            longest_promise: state.longest_promise,
            has_peers: !self.incarnations.is_empty(),
            end: Loss::end_of_term(state.term),
        }
    }

    fn store_term_file(&mut self, content: TermFile) -> Result<(), StoreError> {
        content.write(&mut self.files).map_err(|source| self.failed(NAME, source))?;
        self.term_file = Some(content);
        Ok(())
    }
}
