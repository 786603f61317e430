//! Drops old versions. A compaction can concern millions of them, so it has three steps:
//!
//! 1. [`Keys::compact`] only moves a number, when its entry is applied. From then on, reads of
//!    earlier revisions fail.
//! 2. [`Keys::release_history`] follows a second later. From then on, watchers that still need
//!    earlier revisions are cancelled.
//! 3. [`Keys::sweep`] frees memory, a little at the end of each apply job. After step 1 it drops
//!    the replaced versions, and after step 2 the old changes.
//!
//! None of them touches a file. The next snapshot frees the disk space: see [`crate::values`].

use super::{Change, Keys, quota_bytes, record_bytes};
use crate::error::Error;
use crate::values::Revision;

impl Keys {
    /// Hides the versions that were replaced at or before `revision`.
    ///
    /// # Errors
    /// If `revision` is compacted already, or is in the future.
    pub fn compact(&mut self, revision: Revision) -> Result<(), Error> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }

        self.resolve_revision(revision)?;
        self.compacted = revision;
        Ok(())
    }

    /// Hides the changes before the compacted `revision`. This is separate from compaction, so that
    /// a watcher which is only a moment behind is not cancelled.
    pub fn release_history(&mut self, revision: Revision) {
        assert!(revision <= self.compacted, "history is released before its compaction");
        if revision > self.history_from {
            self.history_from = revision;
            // Start a new generation of the state, because it no longer needs the previous values
            // of the changes at `revision`.
            self.values.next_generation();
        }
    }

    /// Whether compacted versions are still being freed, so that they still count towards
    /// [`Keys::bytes`].
    pub fn is_compacting(&self) -> bool {
        self.next_compacted_change().is_some()
    }

    /// Whether any compacted version or released change has not been freed yet.
    pub fn needs_sweep(&self) -> bool {
        self.is_compacting() || self.has_released_change()
    }

    /// Frees up to `steps` compacted versions and released changes. Small steps let writes run in
    /// between.
    pub fn sweep(&mut self, steps: usize) {
        if !self.needs_sweep() {
            return;
        }

        for _ in 0..steps {
            // Drop the compacted versions before the history's changes, because the changes
            // identify the versions to drop.
            if let Some(change) = self.next_compacted_change() {
                let is_deletion = change.new.metadata().is_deletion();
                let deletion_bytes = if is_deletion { quota_bytes(&change.new) } else { 0 };
                if let Some(position) = self.position_replaced_by(change) {
                    let old = self.replaced_versions.remove(position);
                    self.count_dropped(&old.version);
                }

                self.compacted_deletion_bytes += deletion_bytes;
                self.swept_changes += 1;
            } else if self.has_released_change() {
                assert!(
                    self.swept_changes > 0,
                    "a change is dropped before the version that it replaced"
                );
                let Change { new, .. } = self.history.remove(0);
                if new.metadata().is_deletion() {
                    self.quota_bytes -= quota_bytes(&new);
                    self.compacted_deletion_bytes -= quota_bytes(&new);
                    self.state_file_bytes -= record_bytes(&new);
                }
                self.swept_changes -= 1;
            } else {
                break;
            }
        }

        self.values.next_generation();
    }

    /// The first change that is compacted, but whose old version may still be stored.
    fn next_compacted_change(&self) -> Option<&Change> {
        self.history.get(self.swept_changes).filter(|change| change.revision() <= self.compacted)
    }

    fn has_released_change(&self) -> bool {
        self.history.first().is_some_and(|change| change.revision() < self.history_from)
    }

    /// Where `replaced_versions` has the old version of `change`. `None` if the key was new, or if
    /// an earlier change of the same transaction has named that version too.
    fn position_replaced_by(&self, change: &Change) -> Option<usize> {
        let old = change.old.as_ref()?;
        let (position, found) = self.find_replaced(old.key(), change.revision());
        found.is_some().then_some(position)
    }
}

#[cfg(test)]
mod tests {
    use crate::api::{DeleteRangeRequest, PutRequest, Request};
    use crate::command::Write;
    use crate::state::{Members, State};

    /// A size that is too low would underflow when more versions are dropped.
    #[test]
    fn a_swept_deletion_leaves_the_sizes_as_they_were_before_its_key_existed() {
        let put =
            |key: &'static str| Request::Put(PutRequest { key: key.into(), ..<_>::default() });
        let delete = Request::DeleteRange(DeleteRangeRequest { key: "a".into(), ..<_>::default() });
        let sizes_after = |requests: &[Request]| {
            let mut state = State::new(Members::default());
            for request in requests {
                state.apply(Write::Keys(request.clone().into())).unwrap();
            }
            let revision = state.keys.revision();
            state.apply(Write::Compact(revision)).unwrap();
            state.keys.release_history(revision);
            state.keys.sweep(usize::MAX);
            (state.size(), state.keys.state_file_bytes())
        };
        assert_eq!(sizes_after(&[put("a"), delete, put("b")]), sizes_after(&[put("b")]));
    }
}
