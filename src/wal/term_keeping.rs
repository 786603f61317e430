//! Keeps a store's term file ahead of its log, and compares the two at a start (rule R67).

use laconic_raft::message::Position;
use laconic_raft::{Loss, Stored, Unstored};

use super::names::{SEGMENT, TERM};
use super::term_file::TermFile;
use super::{Files, Flag, Store, StoreError};

impl<F: Files> Store<F> {
    /// Fails if the log that was just read lacks a start or entries that the term file knows.
    pub(super) fn check_term_file(&mut self, stored: &mut Stored) -> Result<(), StoreError> {
        let found = TermFile::read(&mut self.files);
        if Flag::DroppedTornWrite
            .is_set(&mut self.files)
            .map_err(|source| self.failed("", source))?
        {
            self.assume_lost_vote(stored, found);
        }
        let Some(found) = found else {
            // The first start writes its batch first, and earlier versions had no such file.
            let has_restarted = self.next_batch_number > 2;
            self.had_bad_term_file = self.extension.is_some() && has_restarted;
            return Ok(());
        };
        if found.shows_lost_end(self.incarnation, self.state.after) {
            let file = self.files.path(&SEGMENT.name(self.header.segment.max(1)));
            return Err(StoreError::Damaged { file, at: self.end });
        }
        Ok(())
    }

    /// Assumes that a dropped torn write had a new term, a promise and a vote. So the member gives
    /// no other member a vote in the term of its term `file` (rule R79).
    fn assume_lost_vote(&self, stored: &mut Stored, file: Option<TermFile>) {
        if let Some(file) = file {
            stored.term = stored.term.max(file.term);
            stored.longest_promise = stored.longest_promise.max(file.longest_promise);
        }
        stored.voted_for = Some(self.header.owner.member());
    }

    /// The path of the term file, if this start has had to write it anew.
    pub fn replaced_term_file(&self) -> Option<String> {
        self.had_bad_term_file.then(|| self.files.path(TERM))
    }

    /// Writes the file for this start, whose first batch is synced.
    pub(super) fn begin_term_file(&mut self) -> Result<(), StoreError> {
        self.store_term_file(self.term_file_for(&self.state))?;
        // A start that crashed may have created the file without syncing its name.
        self.files.sync_folder().map_err(|source| self.failed("", source))
    }

    /// Updates the term file to cover the write `next`, before that is written to the log.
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
    pub fn record_log_end(&mut self) -> Result<(), StoreError> {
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
        content.write(&mut self.files).map_err(|source| self.failed(TERM, source))?;
        self.term_file = Some(content);
        Ok(())
    }
}
