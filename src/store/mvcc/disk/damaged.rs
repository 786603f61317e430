//! What a repair at a member's start leaves behind: a report, and copies of the damaged files.

use std::{fmt, io};

use laconic_wal::names::STATE;
use laconic_wal::{Files, aside};

use crate::values::{FileId, ValueFiles};

/// A member that has recovered keeps damaged files up to the size of this many minimal segments.
/// Together with the member's small files, this is the part of the allowed disk overhead that
/// garbage collection ignores (rule R65).
const QUARANTINE_SEGMENTS: u64 = 7;

/// Damage that a member has found and repaired at its start. Each variant holds a line that
/// describes the damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Damage in a log segment, the log's snapshot or the term file.
    Log(String),
    /// Damage in the state file.
    StateFile(String),
    /// Damage in one of the two files that hold the member's identity.
    Identity(String),
}

impl Repair {
    /// The metric label under which the repair is counted.
    pub const fn kind(&self) -> &'static str {
        match self {
            Repair::Log(_) => "log",
            Repair::StateFile(_) => "index",
            Repair::Identity(_) => "identity",
        }
    }
}

impl fmt::Display for Repair {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Repair::Log(line) | Repair::StateFile(line) | Repair::Identity(line)) = self;
        out.write_str(line)
    }
}

/// How much of the damaged files a member keeps once it has recovered.
pub(super) const fn max_quarantine_bytes(values: &ValueFiles) -> u64 {
    QUARANTINE_SEGMENTS * values.segment_bytes() as u64
}

/// Removes most of the quarantined files, and the data that was needed only while the log had lost
/// entries.
pub(super) fn remove_repair_leftovers(values: &ValueFiles) -> io::Result<()> {
    aside::trim(values.volume(), max_quarantine_bytes(values))
}

/// Keeps all files with data until the operator deletes them. Returns the path of their directory.
pub(crate) fn quarantine_all_data(files: &mut dyn Files) -> io::Result<String> {
    let has_data = |name: &str| FileId::of(name).is_some() || STATE.number(name).is_some();
    aside::quarantine_permanently(files, has_data)
}
