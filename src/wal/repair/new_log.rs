//! Makes a new log from what is left of a damaged one (rule R67).
//!
//! The new log is one segment and its snapshot, with a number beyond all others. The snapshot is
//! written last, and makes the earlier segments obsolete. Until then a start finds the same damage
//! again.

use std::ops::Range;
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::message::Position;
use laconic_raft::{Fragment, Incarnation, Loss, Stored, Unstored};

use super::fragment_scan::{Salvage, read_fragments};
use super::page_reconstruction::BatchChain;
use crate::batch::{self, Batch, Extension};
use crate::names::{FRAGMENTS, SEGMENT};
use crate::segment::{self, HEADER_BYTES, Header};
use crate::{Files, Owner, Snapshot, Store, StoreError, aside, state_of, torn};

/// A log that is ready to replace a damaged one.
#[derive(Debug)]
pub struct RebuiltLog {
    owner: Owner,
    id: u64,
    /// The state, with the entries up to the first gap.
    stored: Stored,
    incarnation: u32,
    incarnations: Arc<[Incarnation]>,
    loss: Option<Loss>,
    /// The highest number of a segment or a snapshot.
    last_number: u64,
    /// The segments in which the damaged log could seem to end, each with the bytes that look like
    /// the log's end.
    open_ends: Vec<(u64, Range<usize>)>,
}

/// For each unbroken run of `batches`, the log entries as they were at the end of that run.
fn fragments_of(batches: &[Batch]) -> Vec<Fragment> {
    let mut fragments: Vec<Fragment> = Vec::new();
    let mut before = None;
    for batch in batches {
        let Unstored { after, commit, ref entries, .. } = batch.unstored;
        let follows = before.replace(batch.checksum) == Some(batch.previous_checksum);
        // A batch skips entries where a snapshot was installed.
        match fragments.last_mut().filter(|last| follows && after <= last.last_index()) {
            Some(last) => {
                last.entries.truncate(after.saturating_sub(last.after) as usize);
                last.after = last.after.min(after);
                last.entries.extend_from_slice(entries);
                last.commit = commit;
            }
            None => fragments.push(Fragment { after, entries: entries.to_vec(), commit }),
        }
    }
    fragments
}

/// Raises each fragment's commit index with the help of the later fragments.
///
/// A leader never replaces its own entries. So if a later fragment begins in the term of an earlier
/// fragment's entry, no lost batch has replaced that entry, and the later commit index covers it.
fn propagate_commit_indexes(fragments: &mut [Fragment]) {
    for split in (1..fragments.len()).rev() {
        let (earlier, rest) = fragments.split_at_mut(split);
        let later = &rest[0];
        let Some(first) = later.entries.first() else { continue };
        for fragment in earlier {
            let before_later = (fragment.after + 1..=later.after).zip(&fragment.entries);
            let same_term = before_later.filter(|(_, entry)| entry.term == first.term);
            if let Some((index, _)) = same_term.last() {
                fragment.commit = fragment.commit.max(index.min(later.commit));
            }
        }
    }
}

/// Appends `fragment` to the committed log in `stored`. Returns false if there is a gap between
/// them. A fragment that the log contains or contradicts is obsolete, and leaves no gap.
fn append(stored: &mut Stored, fragment: &Fragment) -> bool {
    let Some(rest) = fragment.entries_after(&stored.log, stored.commit) else {
        return fragment.after < stored.log.last_index();
    };
    for entry in rest {
        stored.log.push(entry.clone());
    }
    stored.commit = stored.commit.max(fragment.commit.min(stored.log.last_index()));
    true
}

impl Salvage {
    /// Rebuilds the log that continues `base`, the compacted log of the member's state file. `None`
    /// if both the end of the log and the term file are lost, so that the member cannot know its
    /// term, its vote and its promises.
    pub fn rebuild(mut self, base: Log, joined_in: u32) -> Option<RebuiltLog> {
        let mut stored = Stored { joined_in, ..Stored::of_cleaned(base) };
        let (incarnation, mut lost_through) = self.restore_term(&mut stored)?;
        let has_earlier_loss = self.has_end && lost_through > Position::default();

        let (mut fragments, newest) = self.extend(&mut stored);
        if let Some(newest) = newest {
            let term = newest.entries.last().map_or(stored.term, |entry| entry.term);
            lost_through = lost_through.max(Position { term, index: newest.last_index() });
            fragments.push(newest);
        }

        // An earlier repair may have been interrupted. The entries that it saved stay valid as long
        // as the loss that it recorded.
        for mut fragment in std::mem::take(&mut self.earlier_fragments) {
            if !has_earlier_loss {
                fragment.keep_committed();
            }
            if !fragments.contains(&fragment) {
                fragments.push(fragment);
            }
        }
        fragments.sort_by_key(|fragment| fragment.after);

        let has_loss = stored.log.last() < lost_through;
        let mut incarnations = self.known_incarnations();
        let own = Arc::make_mut(&mut incarnations).get_mut(self.owner.member().rank());
        if let Some(own) = own.filter(|_| !self.has_end || !self.knows_incarnations()) {
            // A lost batch may have recorded a later incarnation that this member announced
            // (rule R80).
            *own = Incarnation::default();
        }
        Some(RebuiltLog {
            owner: self.owner,
            id: self.id,
            stored,
            // The repair counts as a start, so that the term file no longer describes this log.
            incarnation: incarnation + 1,
            incarnations,
            loss: has_loss.then_some(Loss { through: lost_through, fragments }),
            last_number: self.last_number,
            open_ends: self.open_ends,
        })
    }

    /// The last entry before the first gap, in the log that continues `base`.
    pub fn readable_end(&self, base: Log) -> Position {
        let mut stored = Stored::of_cleaned(base);
        self.extend(&mut stored);
        stored.log.last()
    }

    /// Appends all entries up to the first gap to `stored`. Returns the fragments behind that gap:
    /// the earlier ones, which are committed, and the newest.
    fn extend(&self, stored: &mut Stored) -> (Vec<Fragment>, Option<Fragment>) {
        let mut fragments = fragments_of(&self.batches);
        if let Some(first) = fragments.first_mut().filter(|_| self.has_beginning) {
            // The log's snapshot covers all earlier entries, so they are committed even if no batch
            // has recorded that.
            first.commit = first.commit.max(first.after);
        }
        propagate_commit_indexes(&mut fragments);
        let newest = fragments.pop();
        // The lost batches may have replaced any entry that was not committed.
        fragments.iter_mut().for_each(Fragment::keep_committed);
        fragments.retain(|fragment| !fragment.entries.is_empty());
        fragments.retain(|fragment| !append(stored, fragment));
        (fragments, newest.filter(|newest| !append(stored, newest)))
    }

    /// Whether no batch is lost between the latest readable incarnations and the last batch.
    fn knows_incarnations(&self) -> bool {
        let latest = self.batches.iter().rposition(|batch| !batch.incarnations.is_empty());
        let since = &self.batches[latest.unwrap_or(0)..];
        since.windows(2).all(|pair| pair[0].checksum == pair[1].previous_checksum)
    }

    /// The latest readable incarnations of the others. If those are lost, an unknown one takes
    /// their place, so that the next repair still knows that this member is not alone.
    fn known_incarnations(&self) -> Arc<[Incarnation]> {
        match self.batches.iter().rfind(|batch| !batch.incarnations.is_empty()) {
            Some(batch) => batch.incarnations.clone(),
            None if self.has_peers() => Arc::new([Incarnation::default()]),
            None => Arc::default(),
        }
    }

    /// Sets the term, the vote and the promise. Returns the last incarnation, and a position that
    /// the log must reach even if it has no gap.
    fn restore_term(&self, stored: &mut Stored) -> Option<(u32, Position)> {
        let last = self.batches.last();
        if let Some(last) = last.filter(|_| self.has_end) {
            stored.term = last.unstored.term;
            stored.voted_for = last.unstored.voted_for;
            stored.longest_promise = last.unstored.longest_promise;
            let extension = self.batches.iter().rfind(|batch| !batch.closes_segment)?.extension;
            let earlier_loss = extension.and_then(|extension| extension.lost_through);
            return Some((last.incarnation, earlier_loss.unwrap_or_default()));
        }
        // An earlier version may have run since the file was written.
        let is_current = |incarnation| last.is_none_or(|last| last.incarnation <= incarnation);
        let file = self.term_file.filter(|file| is_current(file.incarnation))?;
        // The file may have lost a write too.
        let in_batches = last.map_or(0, |last| last.unstored.term);
        stored.term = file.term.max(in_batches).max(stored.log.last().term);
        let end = if stored.term > file.term { Loss::end_of_term(stored.term) } else { file.end };
        // The member may have voted, so record a vote for itself, which denies all others a vote in
        // this term.
        stored.voted_for = Some(self.owner.member());
        stored.longest_promise = file.longest_promise;
        // A member in term 0 has had no leader, and so no entries.
        Some((file.incarnation, if stored.term > 0 { end } else { Position::default() }))
    }
}

impl RebuiltLog {
    /// The entries up to the first gap.
    pub const fn log(&self) -> &Log {
        &self.stored.log
    }

    /// The entries that the new log lacks, and that the damaged log may have had.
    pub const fn loss(&self) -> Option<&Loss> {
        self.loss.as_ref()
    }

    /// Replaces the damaged log. The new segment gets a number above `used`, and at least
    /// `segment_bytes`. A crash leaves either log.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn write(
        &self,
        files: &mut Box<dyn Files>,
        used: u64,
        segment_bytes: usize,
    ) -> Result<(), StoreError> {
        if let Some(loss) = &self.loss {
            let written = aside::replace(files, FRAGMENTS, &self.encode_fragments(loss));
            written.map_err(|source| files.error(FRAGMENTS, source))?;
        }
        let page = files.page_bytes();
        let mut content = self.encode_batches(segment::first_batch(page), segment_bytes as u64);
        let size = segment_bytes.max(content.len() + batch::CLOSING_BYTES);
        content.resize(size.next_multiple_of(page), 0);
        let header = Header {
            owner: self.owner.clone(),
            id: self.id,
            // One number is left out, so that the damaged log cannot seem to continue here.
            segment: self.last_number.max(used) + 2,
            first: (1, 0),
            joined_in: self.stored.joined_in,
            size: content.len() as u32,
            parity_page_bytes: page,
        };
        content[..HEADER_BYTES].copy_from_slice(&header.encode());
        BatchChain::of(&header, &content).store_parity(&mut content);
        let name = SEGMENT.name(header.segment);
        aside::replace(files, &name, &content).map_err(|source| files.error(&name, source))?;
        let rows = self.stored.log.cleaned().map(|(through, entry)| (through, entry.clone()));
        Snapshot { header, rows: rows.collect() }.write(files)?;
        // Old segments stay for their values. If all newer files are lost, the old ones must not be
        // mistaken for a complete log, whose term and vote would be outdated.
        for (number, evidence) in &self.open_ends {
            let name = SEGMENT.name(*number);
            let spoilt = files.write(&name, evidence.start, &vec![0xFF; evidence.len()]);
            spoilt.and_then(|()| files.sync(&name)).map_err(|error| files.error(&name, error))?;
        }
        Ok(())
    }

    /// A batch that stores `unstored`, as the first of a log.
    fn first_batch(&self, unstored: Unstored) -> Batch {
        Batch {
            incarnation: self.incarnation,
            number: 1,
            previous_checksum: 0,
            unstored,
            incarnations: self.incarnations.clone(),
            closes_segment: false,
            extension: Some(Extension { lost_through: self.loss.as_ref().map(|it| it.through) }),
            checksum: 0,
        }
    }

    fn encode_fragments(&self, loss: &Loss) -> Vec<u8> {
        let mut content = Vec::new();
        let mut encoded = Vec::new();
        for Fragment { after, entries, commit } in &loss.fragments {
            let state = state_of(&self.stored);
            let entries = entries[..].into();
            let unstored = Unstored { commit: *commit, after: *after, entries, ..state };
            self.first_batch(unstored).encode(self.id, &mut encoded, |_| {});
            content.extend(&encoded);
        }
        content
    }

    /// The log in batches of about `batch_bytes`, from the offset `first` on. The last batch has no
    /// entries, so damage to an entry cannot look like a torn write.
    fn encode_batches(&self, first: usize, batch_bytes: u64) -> Vec<u8> {
        let log = &self.stored.log;
        let mut content = vec![0; first];
        let mut encoded = Vec::new();
        let mut batch = self.first_batch(state_of(&self.stored));
        let mut after = log.cleaned_through();
        loop {
            let is_last = after == log.last_index();
            let last =
                if is_last { after } else { log.cut(after + 1, log.last_index(), batch_bytes) };
            batch.unstored.after = after;
            batch.unstored.entries = log.range(after + 1, last);
            batch.unstored.commit = self.stored.commit.min(last);
            let at = content.len();
            batch.previous_checksum =
                batch.encode(self.id, &mut encoded, |it| torn::write_zero_count(it, at));
            batch.number += 1;
            content.extend(&encoded);
            if is_last {
                return content;
            }
            after = last;
        }
    }
}

impl<F: Files> Store<F> {
    /// The position that the log must reach, while it lacks entries.
    pub fn lost_through(&self) -> Option<Position> {
        self.extension?.lost_through
    }

    /// Sets the position that the log must reach to recover. The next write stores it.
    pub const fn set_lost_through(&mut self, lost_through: Option<Position>) {
        self.extension = Some(Extension { lost_through });
    }

    /// The entries that the log has lost, with the fragments that its repair has saved.
    pub fn read_loss(&mut self) -> Option<Loss> {
        let through = self.lost_through()?;
        Some(Loss { through, fragments: read_fragments(&mut self.files, self.header.id) })
    }
}

#[cfg(test)]
mod tests {
    use laconic_raft::{Entry, Index};

    use super::*;

    fn commits(fragments: &[(Index, &[u64], Index)]) -> Vec<Index> {
        let fragment = |&(after, terms, commit): &(Index, &[u64], Index)| {
            let entries = terms.iter().map(|&term| Entry { term, command: Arc::default() });
            Fragment { after, entries: entries.collect(), commit }
        };
        let mut fragments = Vec::from_iter(fragments.iter().map(fragment));
        propagate_commit_indexes(&mut fragments);
        fragments.iter().map(|fragment| fragment.commit).collect()
    }

    #[test]
    fn r67_entries_before_a_gap_are_committed_only_if_their_term_goes_on_behind_it() {
        assert_eq!(commits(&[(0, &[1, 2, 2], 1), (4, &[2, 3], 6)]), [3, 6]);
        assert_eq!(commits(&[(0, &[1, 2, 2], 1), (4, &[2, 3], 2)]), [2, 2]);
        assert_eq!(commits(&[(0, &[1, 2, 2], 1), (4, &[3, 3], 6)]), [1, 6]);
        assert_eq!(commits(&[(0, &[1], 0), (2, &[1, 2], 0), (5, &[2], 6)]), [1, 4, 6]);
    }
}
