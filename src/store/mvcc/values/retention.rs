//! Keeps unused files while a view of the state could still read them (rule R60).
//!
//! Views are not tracked file by file. Each holds the [`Generation`] of its state. A single view
//! keeps all unused files if it has had fewer sweeps than the saved state, or has another lineage.

use std::sync::{Arc, Weak};

use super::place::FileId;

/// How far a state has come in dropping compacted versions. Only a sweep drops a version that
/// earlier views can read, so each sweep begins a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// A new lineage begins with each state that is read from a disk or received from a leader.
    /// States of different lineages have their values in different places.
    lineage: u64,
    /// How many sweeps this lineage has had.
    sweeps: u64,
}

impl Generation {
    /// Whether a view of this generation may need a file that the state `saved` does not.
    fn may_need_more_than(self, saved: Generation) -> bool {
        self.lineage != saved.lineage || self.sweeps < saved.sweeps
    }
}

/// The files that a saved snapshot does not need, and the generation of its state.
#[derive(Debug)]
struct Unused {
    saved: Generation,
    files: Vec<FileId>,
}

/// The unused files, and the views that keep them.
#[derive(Debug, Default)]
pub struct Retention {
    last_lineage: u64,
    /// A view holds its generation in an `Arc`. So it is in use while that can be upgraded.
    generations: Vec<Weak<Generation>>,
    unused: Option<Unused>,
}

impl Retention {
    /// The generation of a state that does not descend from any other.
    pub fn begin_lineage(&mut self) -> Arc<Generation> {
        self.last_lineage += 1;
        self.track(Generation { lineage: self.last_lineage, sweeps: 0 })
    }

    /// The generation of a state that was of the generation `before`, and has dropped versions.
    pub fn after_sweep(&mut self, before: Generation) -> Arc<Generation> {
        self.track(Generation { sweeps: before.sweeps + 1, ..before })
    }

    fn track(&mut self, generation: Generation) -> Arc<Generation> {
        self.generations.retain(|held| held.strong_count() > 0);
        let generation = Arc::new(generation);
        self.generations.push(Arc::downgrade(&generation));
        generation
    }

    /// A state of the generation `saved` is on disk, and needs none of these `files`. They replace
    /// the earlier list: each snapshot lists all unused files again.
    pub fn set_unused(&mut self, saved: Generation, files: Vec<FileId>) {
        self.unused = (!files.is_empty()).then_some(Unused { saved, files });
    }

    /// Whether there are unused files that a view may still read.
    pub fn is_held_back(&self) -> bool {
        let Some(unused) = &self.unused else { return false };
        let mut in_use = self.generations.iter().filter_map(Weak::upgrade);
        in_use.any(|generation| generation.may_need_more_than(unused.saved))
    }

    /// Takes the unused files for deletion. No view may need them.
    pub fn take_unused(&mut self) -> Vec<FileId> {
        assert!(!self.is_held_back(), "a file would be deleted under its reader");
        self.unused.take().map_or_else(Vec::new, |unused| unused.files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [FileId; 2] = [FileId::segment(1), FileId::copies(1)];

    #[test]
    fn r60_an_older_view_keeps_the_unused_files_until_it_ends() {
        let mut retention = Retention::default();
        let view = retention.begin_lineage();
        let saved = retention.after_sweep(*view);
        let _newer_view = retention.after_sweep(*saved);
        retention.set_unused(*saved, FILES.into());
        assert!(retention.is_held_back());

        drop(view);
        assert!(!retention.is_held_back());
        assert_eq!(retention.take_unused(), FILES);
        assert_eq!(retention.take_unused(), []);
    }

    #[test]
    fn r60_a_snapshot_that_is_still_arriving_keeps_the_unused_files() {
        let mut retention = Retention::default();
        let saved = retention.begin_lineage();
        let _arriving = retention.begin_lineage();
        retention.set_unused(*saved, FILES.into());
        assert!(retention.is_held_back());
    }
}
