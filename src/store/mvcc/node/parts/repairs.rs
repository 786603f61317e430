//! The requests for copies of damaged values: this member's own, and those of the others.

use std::collections::BTreeMap;

use laconic_raft::{Index, Member, MemberSet, Micros};

use crate::frame::{DamagedVersion, FetchRequest};
use crate::values::Version;

/// The time until copies of lost values are requested again. It doubles after each attempt, up to
/// `MAX_RETRY_DELAY`.
const INITIAL_RETRY_DELAY: Micros = Micros::from_seconds(2);
const MAX_RETRY_DELAY: Micros = Micros::from_seconds(3_600);

/// One request for copies, sent to all other members.
#[derive(Debug)]
pub struct FetchRound {
    number: u64,
    pub versions: Vec<Version>,
    /// The members that have not answered.
    pub awaited_members: MemberSet,
    /// The members that have answered, each with its applied index.
    pub applied_indexes: Vec<(Member, Index)>,
    /// When the request ends even if some members have not answered.
    deadline: Micros,
}

impl FetchRound {
    fn fetch(&self) -> FetchRequest {
        FetchRequest {
            round: self.number,
            versions: self.versions.iter().map(DamagedVersion::of).collect(),
        }
    }
}

/// How long a member goes on asking the others for copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchPolicy {
    Always,
    /// The member is stopping, so it gives up when a round times out.
    UntilFirstTimeout,
    /// The member has stopped asking. It asks for the missing values again after its next start.
    GivenUp,
}

/// The requests and the job in progress that repair damaged values.
#[derive(Debug)]
pub struct Repairs {
    round: Option<FetchRound>,
    last_round: u64,
    fetch_policy: FetchPolicy,
    /// When the lost values are asked for again, and the pause after that.
    retry_at: Micros,
    retry_pause: Micros,
    /// The latest request of each other member, until a job reads its values.
    peer_requests: BTreeMap<Member, FetchRequest>,
    is_job_running: bool,
}

impl Repairs {
    /// Creates the idle state. `seed` must differ between starts, so that request numbers of an
    /// earlier start are not reused.
    pub const fn new(seed: u64) -> Repairs {
        Repairs {
            round: None,
            last_round: seed / 2,
            fetch_policy: FetchPolicy::Always,
            retry_at: Micros::NEVER,
            retry_pause: INITIAL_RETRY_DELAY,
            peer_requests: BTreeMap::new(),
            is_job_running: false,
        }
    }

    pub const fn has_round(&self) -> bool {
        self.round.is_some()
    }

    /// The member is about to stop, and must not wait for members that do not answer.
    pub fn on_stopping(&mut self) {
        if self.fetch_policy == FetchPolicy::Always {
            self.fetch_policy = FetchPolicy::UntilFirstTimeout;
        }
    }

    pub fn has_given_up(&self) -> bool {
        self.fetch_policy == FetchPolicy::GivenUp
    }

    /// Begins a round, and returns what to send to the `others`.
    pub fn begin_round(
        &mut self,
        versions: Vec<Version>,
        others: MemberSet,
        until: Micros,
    ) -> FetchRequest {
        assert!(!self.has_round(), "two rounds are in progress");
        self.last_round += 1;
        let number = self.last_round;
        self.round
            .insert(FetchRound {
                number,
                versions,
                awaited_members: others,
                applied_indexes: Vec::new(),
                deadline: until,
            })
            .fetch()
    }

    /// The request that `member` has not answered yet.
    pub fn unanswered_fetch(&self, member: Member) -> Option<FetchRequest> {
        self.round
            .as_ref()
            .filter(|round| round.awaited_members.contains(member))
            .map(FetchRound::fetch)
    }

    /// Records that `from` has answered the round `number`, and had applied the log up to
    /// `applied`.
    pub fn on_answer(&mut self, from: Member, number: u64, applied: Index) {
        let Some(round) = self.round.as_mut().filter(|round| round.number == number) else {
            return;
        };
        if round.awaited_members.contains(from) {
            round.awaited_members.remove(from);
            round.applied_indexes.push((from, applied));
        }
    }

    /// Takes the round if it is over. `is_open` tells whether a version still needs a copy.
    pub fn end_round(
        &mut self,
        now: Micros,
        is_open: impl Fn(&Version) -> bool,
    ) -> Option<FetchRound> {
        let round = self.round.take_if(|round| {
            round.awaited_members.is_empty()
                || now >= round.deadline
                || !round.versions.iter().any(is_open)
        })?;
        if now >= round.deadline && self.fetch_policy == FetchPolicy::UntilFirstTimeout {
            self.fetch_policy = FetchPolicy::GivenUp;
        }
        Some(round)
    }

    /// Drops the pending request, because a snapshot has replaced the state that it was meant to
    /// repair.
    pub fn on_snapshot_installed(&mut self) {
        self.round = None;
    }

    /// A value is lost, so it must be asked for again later.
    pub fn plan_retry(&mut self, now: Micros) {
        self.retry_at = self.retry_at.min(now + self.retry_pause);
    }

    /// Brings the next retry forward, because a member has come back.
    pub fn expedite_retry(&mut self, now: Micros) {
        self.retry_pause = INITIAL_RETRY_DELAY;
        if self.retry_at != Micros::NEVER {
            self.retry_at = now;
        }
    }

    /// Whether it is time to request the lost values again. Returns true only once for each planned
    /// retry.
    pub fn take_retry(&mut self, now: Micros) -> bool {
        if now < self.retry_at {
            return false;
        }
        self.retry_at = Micros::NEVER;
        self.retry_pause = (self.retry_pause + self.retry_pause).min(MAX_RETRY_DELAY);
        true
    }

    pub fn on_fetch(&mut self, from: Member, fetch: FetchRequest) {
        self.peer_requests.insert(from, fetch);
    }

    pub fn take_fetch(&mut self) -> Option<(Member, FetchRequest)> {
        self.peer_requests.pop_first()
    }

    pub const fn is_job_running(&self) -> bool {
        self.is_job_running
    }

    pub fn begin_job(&mut self) {
        assert!(!self.is_job_running, "two repair jobs are in progress");
        self.is_job_running = true;
    }

    pub fn end_job(&mut self) {
        assert!(self.is_job_running, "only a job that has begun can end");
        self.is_job_running = false;
    }

    /// When the round ends at the latest, or a retry begins.
    pub fn deadline(&self) -> Micros {
        self.round.as_ref().map_or(Micros::NEVER, |round| round.deadline).min(self.retry_at)
    }
}
