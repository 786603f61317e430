//! Why a member cannot start on its files, and what it does then (rules R67, R80 and R82). The
//! server and the simulator both follow [`StartupFailure::next_step`].

use laconic_raft::log::Log;
use laconic_raft::{Index, Loss, Member, Micros, Raft, Term};
use laconic_wal::repair::fragment_scan::restore_term_file;
use laconic_wal::{Flag, Owner, StoreError};
use prost::Message;

use super::opening::{owner_of, writable_files};
use crate::apply::replay;
use crate::state::{Members, Revision, State};
use crate::values::ValueFiles;

/// The most starts that a member is assumed to have made without reaching another member.
const MAX_UNSEEN_STARTS: u32 = 1_024;

/// Whether a member that joined in the incarnation `since` may have used the number `incarnation`
/// before. That is possible only after it took its incarnation from a [`TermBound`], which misses
/// any start that no other member has stored.
pub(crate) const fn may_reuse_incarnation(incarnation: u32, since: u32) -> bool {
    incarnation > since + MAX_UNSEEN_STARTS
}

/// Why a member cannot start on its files.
#[derive(Debug)]
pub enum StartupFailure {
    /// The start failed for a reason other than damage.
    Failed(StoreError),
    /// Entries are lost, and the member is alone in its cluster.
    LostOnlyCopy {
        /// The damage.
        cause: StoreError,
        /// The data that is left without the lost entries.
        intact: IntactPrefix,
    },
    /// Both the end of the log and the term file are lost. The member may have voted in any term,
    /// so it needs the [`TermBound`] of all others.
    TermLost(StoreError),
    /// Another member knows of a later start, so the data directory is an old copy. This member
    /// then also needs the others' [`TermBound`] (rule R80).
    Outdated,
    /// The data directory is an old copy, and its log may have diverged from the cluster's.
    Forked,
}

/// The next step of a member after a [`StartupFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// The member waits for the [`TermBound`] of all other members, and opens its files with that.
    AskOthers,
    /// The member opens its files with [`TermBound::FOR_SOLE_MEMBER`].
    ContinueAlone,
    /// The member exits, and tells the operator what would start it.
    Exit,
}

impl StartupFailure {
    /// The next step for the member that `restart` describes.
    pub const fn next_step(&self, restart: Restart<'_>) -> RecoveryStep {
        match self {
            StartupFailure::TermLost(_) if restart.accepts_loss => RecoveryStep::ContinueAlone,
            StartupFailure::TermLost(_) | StartupFailure::Outdated => RecoveryStep::AskOthers,
            StartupFailure::Failed(_)
            | StartupFailure::LostOnlyCopy { .. }
            | StartupFailure::Forked => RecoveryStep::Exit,
        }
    }
}

/// The part of its data that a member keeps if it gives up the entries that its log has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntactPrefix {
    /// The last index before the damage. 0 means that nothing is left.
    pub index: Index,
    /// The revision at that index.
    pub revision: Revision,
    /// The number of keys at that revision.
    pub keys: usize,
    /// How many entries the member gives up; `None` if the end of the log is unknown.
    pub lost_entries: Option<u64>,
}

impl IntactPrefix {
    /// Computes the data that is left from `state`, the `log` that continues it, and that log's
    /// `loss`.
    pub fn of(state: State, log: &Log, loss: &Loss) -> IntactPrefix {
        let entries = log.range(state.index + 1, log.last_index());
        let State { index, keys, .. } = replay(state, entries);
        let end = Some(loss.through.index).filter(|end| *end < Index::MAX);
        let lost_entries = end.map(|end| end.saturating_sub(index));
        IntactPrefix { index, revision: keys.revision(), keys: keys.count(), lost_entries }
    }
}

impl From<StoreError> for StartupFailure {
    fn from(error: StoreError) -> StartupFailure {
        StartupFailure::Failed(error)
    }
}

/// The parameters for restarting a member on its existing files.
#[derive(Clone, Copy, Debug)]
pub struct Restart<'a> {
    /// The member's rank.
    pub me: Member,
    /// The member's first incarnation.
    pub first_incarnation: u32,
    /// The members that founded the cluster.
    pub initial_members: &'a Members,
    /// Whether the member has had other members, and all of them were removed.
    pub is_last_member: bool,
    /// Whether the operator allows the member to continue alone, with whatever data it has left.
    pub accepts_loss: bool,
}

impl Restart<'_> {
    pub(super) fn owner(&self) -> Owner {
        owner_of(self.me)
    }
}

/// Upper bounds, reported by the other members, for a member that has lost its term file. Every
/// term begins with a candidate that persists it, so the highest term of all others is at least the
/// lost term.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TermBound {
    #[prost(uint64, tag = "1")]
    term: Term,
    /// The latest known incarnation of the member that has lost its term.
    #[prost(uint32, tag = "2")]
    incarnation: u32,
    /// The longest promise not to vote that the other members ask for as leaders.
    #[prost(uint64, tag = "3")]
    promise_us: u64,
}

impl TermBound {
    /// The bounds for a member that continues alone. No other member relies on its votes then.
    pub const FOR_SOLE_MEMBER: TermBound = TermBound { term: 1, incarnation: 0, promise_us: 0 };

    /// The bounds that `raft` can report for `member`.
    pub fn of(raft: &Raft, member: Member) -> TermBound {
        let tuning = raft.tuning();
        TermBound {
            term: raft.term(),
            incarnation: raft.lives().get(member.rank()).map_or(0, |known| known.number),
            promise_us: tuning.promise().max(tuning.promise_under_load()).0,
        }
    }

    /// Combines the bounds of two members by taking the maximum of each.
    #[must_use]
    pub fn merge(self, other: TermBound) -> TermBound {
        TermBound {
            term: self.term.max(other.term),
            incarnation: self.incarnation.max(other.incarnation),
            promise_us: self.promise_us.max(other.promise_us),
        }
    }

    /// Writes a new term file from these bounds, which must combine the reports of all other
    /// members. `id` is a random number.
    pub(super) fn store(
        self,
        values: &ValueFiles,
        restart: Restart<'_>,
        id: u64,
    ) -> Result<(), StoreError> {
        let incarnation = self.incarnation.max(restart.first_incarnation) + MAX_UNSEEN_STARTS;
        let promised = (self.term, Micros(self.promise_us));
        let mut files = writable_files(values)?;
        restore_term_file(&mut files, &restart.owner(), id, incarnation, promised)?;
        Flag::Outdated.clear(&mut files).map_err(|source| files.error("", source))
    }
}
