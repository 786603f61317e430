//! Keeps unused files while a view (a clone of the state) could still read them (rule R60).
//!
//! Most views are short-lived, and are not tracked file by file. Each holds the [`Generation`] of
//! its state. A view retains all unused files if it has dropped fewer compacted versions than the
//! saved state, or does not descend from the same state. A long-lived view, such as a backup, is
//! *pinned* instead: it retains only its own files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Weak};

use super::location::{FileId, ValueLocation};
use super::version::{Revision, Version};

/// Identifies how far a state has come in dropping compacted versions. Only a sweep drops a version
/// that earlier clones can read, so each sweep begins a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// A new lineage begins with each state that is read from a disk or received from a leader.
    /// States of different lineages have their values in different locations.
    lineage: u64,
    /// How many times the states of this lineage have dropped compacted versions.
    sweeps: u64,
}

impl Generation {
    /// Whether a view of this generation may need a file that the state `saved` does not.
    fn may_need_more_than(self, saved: Generation) -> bool {
        self.lineage != saved.lineage || self.sweeps < saved.sweeps
    }
}

/// A long-lived clone of the state, such as a backup, that retains only its own files.
pub trait PinnedView: Debug + Send + Sync {
    /// The files that hold the view's values. This visits all its versions.
    fn files(&self) -> BTreeSet<FileId>;
}

/// The files that a saved snapshot does not need.
#[derive(Debug)]
pub struct UnusedFiles {
    /// The generation of the saved snapshot.
    pub snapshot_generation: Generation,
    pub files: Vec<FileId>,
    /// The pinned views that were found to need all of these files; empty if none was asked.
    pub pinning_views: Vec<Weak<dyn PinnedView>>,
}

/// The unused files, and the views that keep them.
#[derive(Debug, Default)]
pub struct Retention {
    last_lineage: u64,
    /// The generations that were handed out. A view holds its generation in an `Arc`, so a
    /// generation is in use while its `Weak` can be upgraded.
    generations: Vec<Weak<Generation>>,
    pinned_views: Vec<Weak<dyn PinnedView>>,
    /// The files in which a new version has taken over the location of an old one, each with the
    /// latest such revision. An earlier snapshot does not know that they are in use.
    shared_files: BTreeMap<FileId, Revision>,
    unused_files: Option<UnusedFiles>,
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

    pub fn pin(&mut self, view: Weak<dyn PinnedView>) {
        self.pinned_views.retain(|held| held.strong_count() > 0);
        self.pinned_views.push(view);
    }

    pub fn pinned_views(&self) -> Vec<Arc<dyn PinnedView>> {
        self.pinned_views.iter().filter_map(Weak::upgrade).collect()
    }

    /// The location of `old`, for a version of `revision` that has the same value.
    pub fn share_location(&mut self, old: &Version, revision: Revision) -> Option<ValueLocation> {
        let location = old.location()?;
        let latest = self.shared_files.entry(location.file()).or_default();
        *latest = revision.max(*latest);
        Some(location)
    }

    /// A state of `snapshot_generation` at `revision` is on disk, and needs none of these `files`.
    /// These files replace the earlier list: each snapshot lists all unused files again.
    pub fn set_unused(
        &mut self,
        snapshot_generation: Generation,
        revision: Revision,
        mut files: Vec<FileId>,
    ) {
        self.shared_files.retain(|_, latest| *latest > revision);
        // Keep the files that newer versions share. The snapshot has moved all its values out of
        // the other files, so no version can share those any more.
        files.retain(|file| !self.shared_files.contains_key(file));
        let unused = UnusedFiles { snapshot_generation, files, pinning_views: Vec::new() };
        self.unused_files = (!unused.files.is_empty()).then_some(unused);
    }

    /// Forgets the unused files, until the next snapshot lists them again.
    pub fn clear_unused(&mut self) {
        self.unused_files = None;
    }

    /// The unused files that are still there.
    pub fn unused_files(&self) -> &[FileId] {
        self.unused_files.as_ref().map_or(&[], |unused| &unused.files)
    }

    /// Whether there are unused files that a view without a pin may still read.
    pub fn is_retained_by_view(&self) -> bool {
        let Some(unused) = &self.unused_files else { return false };
        let mut in_use = self.generations.iter().filter_map(Weak::upgrade);
        in_use.any(|generation| generation.may_need_more_than(unused.snapshot_generation))
    }

    /// Whether all unused files are known to be needed by pinned views that still exist.
    pub fn is_pinned(&self) -> bool {
        let Some(UnusedFiles { pinning_views: holders, .. }) = &self.unused_files else {
            return false;
        };
        !holders.is_empty() && holders.iter().all(|view| view.strong_count() > 0)
    }

    /// Takes the unused files. Only pinned views may need them.
    pub fn take_unused(&mut self) -> Option<UnusedFiles> {
        assert!(!self.is_retained_by_view(), "a file would be deleted under its reader");
        self.unused_files.take()
    }

    /// Puts back the files that pinned views need.
    pub fn keep_unused(&mut self, unused: UnusedFiles) {
        assert!(
            self.unused_files.is_none(),
            "an outdated list of unused files replaces a newer one"
        );
        self.unused_files = Some(unused);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::version::VersionMetadata;

    const FILES: [FileId; 2] = [FileId::segment(1), FileId::copies(1)];

    #[test]
    fn r60_an_older_view_keeps_the_unused_files_until_it_ends() {
        let mut retention = Retention::default();
        let view = retention.begin_lineage();
        let saved = retention.after_sweep(*view);
        let _newer_view = retention.after_sweep(*saved);
        retention.set_unused(*saved, 1, FILES.into());
        assert!(retention.is_retained_by_view());

        drop(view);
        assert!(!retention.is_retained_by_view());
        assert_eq!(retention.take_unused().unwrap().files, FILES);
        assert!(retention.take_unused().is_none());
    }

    #[test]
    fn r60_a_snapshot_that_is_still_arriving_keeps_the_unused_files() {
        let mut retention = Retention::default();
        let saved = retention.begin_lineage();
        let _arriving = retention.begin_lineage();
        retention.set_unused(*saved, 1, FILES.into());
        assert!(retention.is_retained_by_view());
    }

    #[test]
    fn r60_a_file_stays_for_a_later_version_that_shares_a_place_in_it() {
        let mut retention = Retention::default();
        let saved = retention.begin_lineage();
        let location = Some(ValueLocation::new(FILES[0], 100));
        let old = Version::new(b"key", 2, VersionMetadata::default(), 0, location);
        retention.share_location(&old, 8);
        retention.set_unused(*saved, 7, FILES.into());
        assert_eq!(retention.unused_files(), [FILES[1]]);
        retention.set_unused(*saved, 8, FILES.into());
        assert_eq!(retention.unused_files(), FILES);
    }
}
