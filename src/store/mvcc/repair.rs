//! The parts of a repair that read the disk, and so run on a thread of their own (rule R61).

use std::collections::BTreeSet;

use laconic_raft::Member;

use crate::api::Bytes;
use crate::disk::{check_files, versions_in};
use crate::frame::{FetchRequest, FetchResponse, ValueCopy};
use crate::state::{Revision, State};
use crate::values::{FileId, ValueStorage, Version};

/// An event about damaged data on this member's disk, for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DamageEvent {
    /// A file is damaged. The text names it, and says how.
    DamageFound(String),
    /// Damaged values were repaired with copies from a member. That is this member itself if the
    /// copies were in its memory.
    Repaired {
        /// The member's rank.
        from: u8,
        /// The number of repaired values.
        values: u64,
    },
    /// No member that answered has the value of this version.
    ValueLost {
        /// The version's key.
        key: Vec<u8>,
        /// The version's revision.
        revision: Revision,
    },
    /// An entry is applied without a lost value that it depends on.
    AppliedWithoutValue {
        /// The entry.
        index: u64,
        /// The key of the value.
        key: Vec<u8>,
    },
    /// An entry needs a value that no member has any more, so this member installs another member's
    /// state.
    InstalledPeerState {
        /// The member's rank.
        from: u8,
    },
    /// Another member has an outdated directory.
    PeerOutdated {
        /// The member's rank.
        rank: u8,
    },
    /// The leader lacks entries that this member has committed.
    Diverged {
        /// This member's commit index.
        commit: u64,
    },
}

/// One step of the scrub, the background check that reads all data that a member has stored.
#[derive(Clone, Debug)]
pub(crate) struct ScrubStep {
    pub start: Bytes,
    pub keys: usize,
    /// Whether to check the state file and the log too.
    pub checks_files: bool,
}

#[derive(Debug)]
pub(crate) enum RepairJobKind {
    /// Read the values that another member has asked for.
    ServeCopies(Member, FetchRequest),
    /// Check all values in these damaged files.
    CheckFiles(BTreeSet<FileId>),
    Scrub(ScrubStep),
}

/// A job that reads values from disk: to serve another member's repair, to check damaged files, or
/// to scrub.
#[derive(Debug)]
pub struct RepairJob {
    pub(crate) me: Member,
    pub(crate) state: State,
    pub(crate) task: RepairJobKind,
}

/// The result of a [`RepairJob`]. The damage that it has found is reported already.
#[derive(Debug)]
pub struct RepairResult(pub(crate) TaskResult);

#[derive(Debug)]
pub(crate) enum TaskResult {
    CopiesServed(Member, FetchResponse),
    FilesChecked,
    /// The next step begins at this key.
    Scrubbed(Bytes),
}

impl RepairJob {
    /// The name of the job's task. `None` for a step of the scrub, which is routine.
    pub const fn repair_task(&self) -> Option<&'static str> {
        match self.task {
            RepairJobKind::ServeCopies(..) => Some("serve_copies"),
            RepairJobKind::CheckFiles(_) => Some("check_files"),
            RepairJobKind::Scrub(_) => None,
        }
    }

    /// Does the job. It writes nothing.
    pub fn run(self) -> RepairResult {
        let keys = &self.state.keys;
        let storage = keys.values().storage().expect("a member's state has files");
        RepairResult(match &self.task {
            RepairJobKind::ServeCopies(member, fetch) => {
                TaskResult::CopiesServed(*member, self.copies_for(fetch))
            }
            RepairJobKind::CheckFiles(files) => {
                let versions = versions_in(keys, files).into_iter().map(|(_, version)| version);
                storage.check_all(versions.collect());
                TaskResult::FilesChecked
            }
            RepairJobKind::Scrub(step) => TaskResult::Scrubbed(self.scrub(storage, step)),
        })
    }

    fn copies_for(&self, fetch: &FetchRequest) -> FetchResponse {
        let keys = &self.state.keys;
        let copies = fetch.versions.iter().filter_map(|wanted| {
            let version = keys.find(&wanted.key, wanted.revision, wanted.digest)?;
            let value = keys.values().read(version).ok()?;
            Some(ValueCopy { revision: wanted.revision, digest: wanted.digest, value })
        });
        FetchResponse {
            round: fetch.round,
            applied_index: self.state.index,
            copies: copies.collect(),
        }
    }

    /// Checks the values of one step of the scrub. Returns the key at which the next step begins.
    fn scrub(&self, storage: &ValueStorage, step: &ScrubStep) -> Bytes {
        let (versions, next) = self.state.keys.versions_of_keys(&step.start, step.keys);
        let files = versions.iter().filter_map(|version| Some(version.location()?.file()));
        // A deleted file can still be read while it is open, but not after the next start.
        for file in BTreeSet::from_iter(files) {
            let volume = storage.files().volume();
            let is_used = |version: &&Version| is_in(version, file);
            if let Err(error) = volume.size(&file.name())
                && versions.iter().any(is_used)
            {
                let finding = format!("{}: {error}", volume.path_of(&file.name()));
                storage.damage().mark_bad(file, finding);
            }
        }
        storage.check_all(versions);
        if step.checks_files {
            check_files(storage, self.me);
        }
        Bytes::copy_from_slice(next.unwrap_or_default())
    }
}

/// Whether the value of `version` is in `file`. Garbage collection may move the value at any time.
fn is_in(version: &Version, file: FileId) -> bool {
    version.location().is_some_and(|place| place.file() == file)
}
