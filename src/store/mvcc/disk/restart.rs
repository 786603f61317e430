//! Why a member cannot start on its files, and what it does then (rules R67, R80 and R82). The
//! server and the simulator both follow [`StartupFailure::next_step`].

use laconic_raft::log::Log;
use laconic_raft::{Index, Loss, Member, Micros, Raft, Term};
use laconic_wal::repair::fragment_scan::restore_term_file;
use laconic_wal::{Flag, Owner, StoreError};
use prost::Message;

use super::opening::{handle, owner_of};
use super::writing::failed;
use crate::apply::replay;
use crate::state::{Members, Revision, State};
use crate::values::ValueFiles;

/// A member may have started this often without reaching another.
const MAX_UNSEEN_STARTS: u32 = 1_024;

/// Whether a member that has joined in the incarnation `since` may have used `incarnation` before.
/// That needs a [`TermBound`], which misses a start that no other member has stored.
pub(crate) const fn may_reuse_incarnation(incarnation: u32, since: u32) -> bool {
    incarnation > since + MAX_UNSEEN_STARTS
}

/// Why a member cannot start on its files.
#[derive(Debug)]
pub enum StartupFailure {
    /// For a reason other than damage.
    Failed(StoreError),
    /// Entries are lost, and the member is alone in its cluster.
    LostOnlyCopy {
        /// The damage.
        cause: StoreError,
        /// What is left without those entries.
        intact: IntactPrefix,
    },
    /// Both the end of the log and the term file are lost. The member may have voted in any term,
    /// so it needs the [`TermBound`] of all others.
    TermLost(StoreError),
    /// Another member has known a later start. This one needs the [`TermBound`] too (rule R80).
    Outdated,
    /// The directory is outdated, and may have another history than the cluster.
    Forked,
}

/// What a member does whose files are [`StartupFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// The member waits for the [`TermBound`] of all other members, and opens its files with that.
    AskOthers,
    /// The member opens its files with [`TermBound::ALONE`].
    ContinueAlone,
    /// The member exits, and tells the operator what would start it.
    Exit,
}

impl StartupFailure {
    /// What the member of `restart` does next.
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

/// What a member keeps if it gives up the entries that its log has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntactPrefix {
    /// The last index before the damage. 0: nothing is left.
    pub index: Index,
    /// The revision at that index.
    pub revision: Revision,
    /// The number of keys at that revision.
    pub keys: usize,
    /// How many entries the member gives up; `None` if the end of the log is unknown.
    pub lost_entries: Option<u64>,
}

impl IntactPrefix {
    /// What is left of `state`, the `log` that continues it, and that log's `loss`.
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

/// A member that has run on its files before.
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
    /// Whether the operator lets it go on alone, with whatever it has left.
    pub accepts_loss: bool,
}

impl Restart<'_> {
    pub(super) fn owner(&self) -> Owner {
        owner_of(self.me)
    }
}

/// What other members know that bounds the past of one that has lost its term. Every term begins
/// with a candidate that stores it, so the highest term of all others is at least its own.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TermBound {
    #[prost(uint64, tag = "1")]
    term: Term,
    /// The latest known incarnation of that member.
    #[prost(uint32, tag = "2")]
    incarnation: u32,
    /// The longest promise that they ask for.
    #[prost(uint64, tag = "3")]
    promise_us: u64,
}

impl TermBound {
    /// What a member assumes that goes on alone. No other member relies on its votes then.
    pub const ALONE: TermBound = TermBound { term: 1, incarnation: 0, promise_us: 0 };

    /// What `raft` knows about `member`.
    pub fn of(raft: &Raft, member: Member) -> TermBound {
        let tuning = raft.tuning();
        TermBound {
            term: raft.term(),
            incarnation: raft.lives().get(member.rank()).map_or(0, |known| known.number),
            promise_us: tuning.promise().max(tuning.promise_under_load()).0,
        }
    }

    /// What two members know together.
    #[must_use]
    pub fn merge(self, other: TermBound) -> TermBound {
        TermBound {
            term: self.term.max(other.term),
            incarnation: self.incarnation.max(other.incarnation),
            promise_us: self.promise_us.max(other.promise_us),
        }
    }

    /// Replaces the lost term file. This must be what all other members know. `id` is a random
    /// number.
    pub(super) fn store(
        self,
        values: &ValueFiles,
        restart: Restart<'_>,
        id: u64,
    ) -> Result<(), StoreError> {
        let incarnation = self.incarnation.max(restart.first_incarnation) + MAX_UNSEEN_STARTS;
        let promised = (self.term, Micros(self.promise_us));
        let mut files = handle(values)?;
        restore_term_file(&mut files, &restart.owner(), id, incarnation, promised)?;
        Flag::Outdated.clear(&mut files).map_err(|source| failed(&files, "", source))
    }
}
