//! The values that a member could not read, on their way to being repaired (rule R61).
//!
//! Any thread that reads a value may find damage, and reports it here. The node then asks the other
//! members for a copy. A good copy is served from memory until the next save has stored it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::location::FileId;
use super::version::{Revision, Version};
use crate::api::Bytes;
use crate::lock::locked;

/// Why a value cannot be had now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The other members are being asked for the value. Try again soon.
    Repairing,
    /// The other members were asked, and none that answered has the value.
    Lost,
}

/// Whether anyone waits for a damaged value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    Awaited,
    Background,
}

/// Tells a version from all others: its revision and its digest.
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
    /// The lost values, and those of them that are being asked for again.
    ever_lost: BTreeSet<VersionId>,
    /// The size of the repaired values.
    repaired_bytes: usize,
    /// The files with damage. The next save moves all values out of them.
    bad_files: BTreeSet<FileId>,
    /// Those of them whose other values are not checked yet.
    unchecked_files: BTreeSet<FileId>,
    /// What was wrong with each file that was newly marked as bad, until the node has passed that
    /// on.
    findings: Vec<String>,
}

impl DamagedValues {
    fn mark_bad(&mut self, file: FileId, finding: String) {
        if self.bad_files.insert(file) {
            self.unchecked_files.insert(file);
            self.findings.push(finding);
        }
    }

    /// A version that no state has any more is compacted, so nothing is lost with it.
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

/// The damage to the values of one lineage of states.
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
    ) -> Result<Bytes, Unavailable> {
        let name = id_of(version);
        let mut cases = locked(&self.0);
        if let Some((_, value)) = cases.repaired.get(&name) {
            return Ok(value.clone());
        }
        if cases.lost.contains_key(&name) {
            return Err(Unavailable::Lost);
        }
        // A save may have stored the repair since the read failed.
        let failed_file = finding.as_ref().map(|(file, _)| *file);
        if version.location().map(|location| location.file()) != failed_file {
            return Err(Unavailable::Repairing);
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
        Err(Unavailable::Repairing)
    }

    /// Reports that `file` is missing, short or damaged, as the `finding` says.
    pub fn mark_bad(&self, file: FileId, finding: String) {
        locked(&self.0).mark_bad(file, finding);
    }

    /// Reports a `finding` whose repair needs no save.
    pub fn report_finding(&self, finding: String) {
        locked(&self.0).findings.push(finding);
    }

    /// `version` was read and is sound, so an earlier failure has passed.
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

    /// The first values to ask for, while they `fit`. The awaited ones come first.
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

    /// The repaired values, which a save must store.
    pub fn repaired_values(&self) -> Vec<(Version, Bytes)> {
        locked(&self.0).repaired.values().cloned().collect()
    }

    /// These repaired values are in a file now.
    pub fn on_stored(&self, stored: &[(Version, Bytes)]) {
        let mut cases = locked(&self.0);
        for (version, value) in stored {
            if cases.repaired.remove(&id_of(version)).is_some() {
                cases.repaired_bytes -= value.len();
            }
        }
    }

    /// The files that the next save must empty.
    pub fn bad_files(&self) -> BTreeSet<FileId> {
        locked(&self.0).bad_files.clone()
    }

    /// Nothing more can be rescued from these bad `files`.
    pub fn on_emptied(&self, files: impl Iterator<Item = FileId>) {
        let mut cases = locked(&self.0);
        for file in files {
            cases.bad_files.remove(&file);
        }
    }

    /// Takes the files whose values must be checked, because one failure seldom comes alone.
    pub fn take_unchecked(&self) -> BTreeSet<FileId> {
        std::mem::take(&mut locked(&self.0).unchecked_files)
    }

    /// Takes the texts that name each newly damaged file.
    pub fn take_findings(&self) -> Vec<String> {
        std::mem::take(&mut locked(&self.0).findings)
    }

    /// What is left to do.
    pub fn summary(&self) -> DamageSummary {
        let cases = locked(&self.0);
        DamageSummary {
            has_findings: !cases.findings.is_empty(),
            has_unchecked: !cases.unchecked_files.is_empty(),
            has_awaited: !cases.awaited.is_empty(),
            has_background: !cases.background.is_empty(),
            has_bad_files: !cases.bad_files.is_empty(),
            repaired_bytes: cases.repaired_bytes,
        }
    }
}

/// A summary of [`DamageTracker`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageSummary {
    pub has_findings: bool,
    pub has_unchecked: bool,
    pub has_awaited: bool,
    pub has_background: bool,
    pub has_bad_files: bool,
    pub repaired_bytes: usize,
}
