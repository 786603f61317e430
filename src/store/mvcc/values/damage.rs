//! The values that a member could not read, on their way to being repaired (rule R61).
//!
//! Any thread that reads a value may find damage, and reports it here. The node then asks the other
//! members for a copy. A good copy is served from memory until the next snapshot has stored it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use laconic_util::lock::locked;

use super::location::FileId;
use super::version::{Revision, Version};
use crate::api::Bytes;

/// The reason why a value cannot be read now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnavailableReason {
    /// The other members are being asked for the value. Try again soon.
    Repairing,
    /// The other members were asked, and none that answered has the value.
    Lost,
}

/// Whether a request or a log entry waits for a damaged value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    Awaited,
    Background,
}

/// Identifies a key version by its revision and its digest.
type VersionId = (Revision, u64);

fn id_of(version: &Version) -> VersionId {
    (version.revision(), version.digest())
}

/// Each damaged value is in exactly one of the four maps.
#[derive(Debug, Default)]
struct DamagedValues {
    awaited: BTreeMap<VersionId, Version>,
    background: BTreeMap<VersionId, Version>,
    lost: BTreeMap<VersionId, Version>,
    repaired: BTreeMap<VersionId, (Version, Bytes)>,
    /// The values that were given up as lost, including those that are being requested again.
    ever_lost: BTreeSet<VersionId>,
    /// The size of the repaired values.
    repaired_bytes: usize,
    /// The files with damage. The next snapshot moves all values out of them.
    bad_files: BTreeSet<FileId>,
    /// The damaged files whose other values have not been checked yet.
    unchecked_files: BTreeSet<FileId>,
    /// A description of the damage for each newly damaged file, until the node has reported it.
    findings: Vec<String>,
}

impl DamagedValues {
    fn mark_bad(&mut self, file: FileId, finding: String) {
        if self.bad_files.insert(file) {
            self.unchecked_files.insert(file);
            self.findings.push(finding);
        }
    }

    /// Forgets the lost versions that no state has any more. They are compacted, so no data is lost
    /// with them.
    fn forget_compacted(&mut self) {
        let DamagedValues { lost, ever_lost, .. } = self;
        lost.retain(|name, version| {
            let is_stored = version.is_shared();
            if !is_stored {
                ever_lost.remove(name);
            }
            is_stored
        });
    }

    fn take_unrepaired(&mut self, name: &VersionId) -> Option<Version> {
        let wanted = self.awaited.remove(name).or_else(|| self.background.remove(name));
        wanted.or_else(|| self.lost.remove(name))
    }
}

/// Tracks the damaged values of a state and of the states that descend from it.
#[derive(Debug, Default)]
pub struct DamageTracker(Mutex<DamagedValues>);

impl DamageTracker {
    /// Reports that `version` cannot be read. `finding` is the file that has failed, and why; it is
    /// `None` if no file has the value. Returns the value if it is repaired already.
    pub(super) fn report(
        &self,
        version: &Version,
        finding: Option<(FileId, String)>,
        urgency: Urgency,
    ) -> Result<Bytes, UnavailableReason> {
        let name = id_of(version);
        let mut cases = locked(&self.0);
        if let Some((_, value)) = cases.repaired.get(&name) {
            return Ok(value.clone());
        }
        if cases.lost.contains_key(&name) {
            return Err(UnavailableReason::Lost);
        }
        // Do not record damage if the value is now in another file. A snapshot may have moved the
        // repaired value since the read failed.
        let failed_file = finding.as_ref().map(|(file, _)| *file);
        if version.location().map(|location| location.file()) != failed_file {
            return Err(UnavailableReason::Repairing);
        }
        let was_awaited = cases.awaited.contains_key(&name);
        let was_known = cases.take_unrepaired(&name).is_some();
        if let Some((file, text)) = finding.filter(|_| !was_known) {
            cases.mark_bad(file, text);
        }
        if was_awaited || urgency == Urgency::Awaited {
            cases.awaited.insert(name, version.clone());
        } else {
            cases.background.insert(name, version.clone());
        }
        Err(UnavailableReason::Repairing)
    }

    /// Reports that `file` is missing, short or damaged, as the `finding` says.
    pub fn mark_bad(&self, file: FileId, finding: String) {
        locked(&self.0).mark_bad(file, finding);
    }

    /// Reports damage (a `finding`) whose repair needs no snapshot.
    pub fn report_finding(&self, finding: String) {
        locked(&self.0).findings.push(finding);
    }

    /// Records that `version` was read and is intact, so an earlier failure was temporary.
    pub(super) fn on_verified(&self, version: &Version) {
        let name = id_of(version);
        let mut cases = locked(&self.0);
        cases.take_unrepaired(&name);
        cases.ever_lost.remove(&name);
    }

    /// Asks for `version` next, even if it counts as lost. Returns false if it is repaired.
    pub fn expedite(&self, version: &Version) -> bool {
        let name = id_of(version);
        let mut cases = locked(&self.0);
        let Some(version) = cases.take_unrepaired(&name) else { return false };
        cases.awaited.insert(name, version);
        true
    }

    /// The next damaged values to request from other members, as long as `fits` accepts them.
    /// Values that a request waits for come first.
    pub fn versions_to_fetch(&self, mut fits: impl FnMut(&Version) -> bool) -> Vec<Version> {
        let cases = locked(&self.0);
        let all = cases.awaited.values().chain(cases.background.values());
        all.take_while(|version| fits(version)).cloned().collect()
    }

    /// Takes another member's copy of the version with this `revision` and `digest`. Returns
    /// whether that was needed, and is the right value.
    pub fn repair(&self, revision: Revision, digest: u64, value: Bytes) -> bool {
        let name = (revision, digest);
        let mut cases = locked(&self.0);
        let known = [&cases.awaited, &cases.background, &cases.lost];
        let version = known.into_iter().find_map(|versions| versions.get(&name));
        if !version.is_some_and(|version| version.has_value(&value)) {
            return false;
        }
        let version = cases.take_unrepaired(&name).expect("the version was just found");
        cases.ever_lost.remove(&name);
        cases.repaired_bytes += value.len();
        cases.repaired.insert(name, (version, value));
        true
    }

    /// Whether the good copy of `version` is only in memory.
    pub fn is_repaired(&self, version: &Version) -> bool {
        locked(&self.0).repaired.contains_key(&id_of(version))
    }

    /// Whether `version` is neither repaired nor given up.
    pub fn is_wanted(&self, version: &Version) -> bool {
        let name = id_of(version);
        let cases = locked(&self.0);
        cases.awaited.contains_key(&name) || cases.background.contains_key(&name)
    }

    /// Marks `version` as lost, unless it is repaired. Returns whether that is new.
    pub fn mark_lost(&self, version: &Version) -> bool {
        let name = id_of(version);
        let mut cases = locked(&self.0);
        let Some(version) = cases.take_unrepaired(&name) else { return false };
        cases.lost.insert(name, version);
        cases.ever_lost.insert(name)
    }

    /// Asks for the lost values again. Requests for them wait meanwhile.
    pub fn retry_lost(&self) {
        let mut cases = locked(&self.0);
        cases.forget_compacted();
        let mut lost = std::mem::take(&mut cases.lost);
        cases.background.append(&mut lost);
    }

    /// The versions of which no member has had a good copy, oldest first.
    pub fn lost_versions(&self) -> Vec<Version> {
        let mut cases = locked(&self.0);
        cases.forget_compacted();
        let all = [&cases.lost, &cases.awaited, &cases.background];
        let find = |name| all.iter().find_map(|versions| versions.get(name));
        cases.ever_lost.iter().filter_map(find).cloned().collect()
    }

    /// The repaired values, which the next snapshot must store.
    pub fn repaired_values(&self) -> Vec<(Version, Bytes)> {
        locked(&self.0).repaired.values().cloned().collect()
    }

    /// Records that these repaired values are in a file now.
    pub fn on_stored(&self, stored: &[(Version, Bytes)]) {
        let mut cases = locked(&self.0);
        for (version, value) in stored {
            if cases.repaired.remove(&id_of(version)).is_some() {
                cases.repaired_bytes -= value.len();
            }
        }
    }

    /// The damaged files that the next snapshot must empty.
    pub fn bad_files(&self) -> BTreeSet<FileId> {
        locked(&self.0).bad_files.clone()
    }

    /// Records that all readable values have been copied out of these damaged `files`.
    pub fn on_emptied(&self, files: impl Iterator<Item = FileId>) {
        let mut cases = locked(&self.0);
        for file in files {
            cases.bad_files.remove(&file);
        }
    }

    /// Takes the damaged files whose other values must be checked, because a file with one bad
    /// value often has more.
    pub fn take_unchecked(&self) -> BTreeSet<FileId> {
        std::mem::take(&mut locked(&self.0).unchecked_files)
    }

    /// Takes the texts that name each newly damaged file.
    pub fn take_findings(&self) -> Vec<String> {
        std::mem::take(&mut locked(&self.0).findings)
    }

    /// A summary of the repair work that is left.
    pub fn summary(&self) -> DamageSummary {
        let cases = locked(&self.0);
        DamageSummary {
            has_findings: !cases.findings.is_empty(),
            has_unchecked_files: !cases.unchecked_files.is_empty(),
            has_awaited_repairs: !cases.awaited.is_empty(),
            has_background_repairs: !cases.background.is_empty(),
            has_bad_files: !cases.bad_files.is_empty(),
            repaired_bytes: cases.repaired_bytes,
        }
    }
}

/// A summary of [`DamageTracker`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageSummary {
    pub has_findings: bool,
    pub has_unchecked_files: bool,
    pub has_awaited_repairs: bool,
    pub has_background_repairs: bool,
    pub has_bad_files: bool,
    pub repaired_bytes: usize,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::ValueLocation;

    /// Otherwise the file's other values stay unchecked, while the peers may lose their copies too.
    #[test]
    fn r61_the_first_failed_read_of_a_value_marks_its_file_as_bad() {
        let file = FileId::copies(1);
        let location = ValueLocation::new(file, 0);
        let version = Version::new(b"a", 2, <_>::default(), 7, Some(location));
        let damage = DamageTracker::default();

        let read = damage.report(&version, Some((file, "unreadable".into())), Urgency::Awaited);
        assert_eq!(read, Err(UnavailableReason::Repairing));
        let summary = damage.summary();
        assert!(summary.has_bad_files && summary.has_unchecked_files);
        assert_eq!(damage.take_findings(), ["unreadable"]);
    }
}
