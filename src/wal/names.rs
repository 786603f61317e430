//! The names of all files that a member of the store has. The course's replica has only the
//! segments and the snapshots of its log.

/// A kind of file whose name ends with a number.
#[derive(Clone, Copy, Debug)]
pub struct Numbered {
    /// The part of the name before the number.
    pub prefix: &'static str,
    digits: usize,
}

impl Numbered {
    /// The name of the file with this `number`.
    pub fn name(self, number: u64) -> String {
        format!("{}{number:0digits$}", self.prefix, digits = self.digits)
    }

    /// The number in `name`, if [`Numbered::name`] gives exactly that name. So `log-1` has none.
    pub fn number(self, name: &str) -> Option<u64> {
        let number = name.strip_prefix(self.prefix)?.parse().ok()?;
        (self.name(number) == name).then_some(number)
    }

    /// The numbers of the files of this kind among `names`, in rising order.
    pub fn numbers(self, names: &[String]) -> Vec<u64> {
        let mut numbers = Vec::from_iter(names.iter().filter_map(|name| self.number(name)));
        numbers.sort_unstable();
        numbers
    }
}

/// The directory with all of a member's files, inside its data directory.
pub const SUBDIRECTORY: &str = "laconic";
/// A marker in the data directory has this name until it is complete.
pub const UNFINISHED_MARKER: &str = ".laconic-unfinished-marker";
/// etcd keeps its data in a directory of this name. A marker of this name keeps etcd from starting.
pub const ETCD_DATA: &str = "member";

/// A segment of the log.
pub const SEGMENT: Numbered = Numbered { prefix: "log-", digits: 8 };
/// The front of the log, which replaces all segments before its number.
pub const SNAPSHOT: Numbered = Numbered { prefix: "snapshot-", digits: 8 };
/// The state after the entry whose index is the number.
pub const STATE: Numbered = Numbered { prefix: "state-", digits: 20 };
/// Values that were copied out of other files. Such a file has no header.
pub const VALUES: Numbered = Numbered { prefix: "values-", digits: 8 };

/// The file with the member's identity. In the data directory, a marker of this name keeps versions
/// up to 0.3 from starting.
pub const IDENTITY: &str = "identity";
/// No other member can say which cluster a directory belongs to, so the directory has the identity
/// twice.
pub const IDENTITY_COPY: &str = "identity.copy";
/// The first bytes of both identity files.
pub const IDENTITY_MAGIC: &[u8] = b"laconic member 1\n";
/// The file with the term and the other state that a member must still know if the end of its log
/// is lost.
pub const TERM: &str = "term";
/// The file with the member's history of statistics, for the doctor.
pub const HISTORY: &str = "history";
/// The first bytes of the history.
pub const HISTORY_MAGIC: &[u8; 4] = b"LHm1";
/// The file that records when each token was last used.
pub const TOKENS: &str = "tokens";
/// The file that reserves disk space, and is deleted when the disk is full.
pub const RESERVE: &str = "reserve";
/// The file with the readable entries behind a gap in the log.
pub const FRAGMENTS: &str = "salvage";
/// The copy of a deleted file has this name until it is complete.
pub const COPIED_BACK: &str = "copy.new";

/// The file of [`Flag::DroppedTornWrite`](crate::Flag::DroppedTornWrite), which marks a dropped
/// torn write.
pub const DOUBT: &str = "doubt";
/// The file of [`Flag::Outdated`](crate::Flag::Outdated), which marks an old copy.
pub const OUTDATED: &str = "outdated";
/// The file of [`Flag::Forked`](crate::Flag::Forked), which marks a history that may differ.
pub const FORKED: &str = "forked";

/// The prefix of the name of a quarantined damaged file.
pub const DAMAGED: &str = "damaged-";
/// A subdirectory with files that were set aside has this name, and a number.
pub const ASIDE: &str = "aside";
/// The suffix of a file's name until the file is complete.
pub const UNFINISHED: &str = ".new";
