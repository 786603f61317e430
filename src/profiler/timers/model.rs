//! What etcd 3.4 to 3.7 does with its timers.
//!
//! One loop ticks the timers, sends the messages and syncs the WAL. So a leader is silent for as
//! long as a sync of its WAL takes. Commits of the database run beside that loop, and delay no
//! heartbeat. But a disk can also stall in the write before a sync, which no metric times. Then
//! those commits are the only sign of how long the stall was.
//!
//! A follower counts ticks of one heartbeat interval. It starts an election after a random number
//! of ticks, from one election timeout to just under two. With pre-vote, that harms the leader only
//! if its silence lasts one more round trip. A follower keeps its number for the whole term. So a
//! term with high numbers lasts longer, and stalls of just over the timeout soon cause no more
//! elections.

use laconic_model::etcd::{ElectionCause, Place};
use laconic_raft::Micros;
use serde::Serialize;

const SECONDS_PER_DAY: f64 = 86_400.0;
/// How many terms stand for all draws of the followers' timeouts.
const DRAWS: u32 = 64;
/// A term is taken to end after this many days in any case, as by a restart or an unseen stall.
const LONGEST_TERM_DAYS: f64 = 1.0;

/// A pair of etcd's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Timers {
    /// `--heartbeat-interval`.
    #[serde(rename = "heartbeat_interval_us")]
    pub heartbeat: Micros,
    /// `--election-timeout`.
    #[serde(rename = "election_timeout_us")]
    pub timeout: Micros,
}

impl Timers {
    /// etcd's defaults.
    pub const DEFAULT: Timers = Timers::with_timeout(Micros::from_seconds(1));
    /// etcd does not start with a longer timeout.
    pub const MAX_TIMEOUT: Micros = Micros::from_seconds(50);
    /// Nor does it start with fewer heartbeats in a timeout.
    pub const MIN_TICKS: u64 = 5;

    /// This `timeout`, with ten heartbeats in it as by default.
    pub const fn with_timeout(timeout: Micros) -> Timers {
        Timers { heartbeat: Micros(timeout.0 / 10), timeout }
    }

    /// Whether etcd starts with these timers.
    pub fn are_valid(self) -> bool {
        let longest_interval = Micros(self.timeout.0 / Timers::MIN_TICKS);
        (Micros(1)..=longest_interval).contains(&self.heartbeat)
            && self.timeout <= Timers::MAX_TIMEOUT
    }

    /// The timeout in whole ticks.
    const fn ticks(self) -> u64 {
        self.timeout.0 / self.heartbeat.0
    }

    /// etcd lengthens a lease to one and a half timeouts, in whole seconds.
    pub const fn shortest_lease(self) -> Micros {
        Micros((self.ticks() * 3 / 2 * self.heartbeat.0).next_multiple_of(1_000_000))
    }

    /// A request that gets no answer fails after this time.
    pub const fn request_timeout(self) -> Micros {
        Micros(5_000_000 + 2 * self.ticks() * self.heartbeat.0)
    }
}

/// How the present timers are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// From the members' logs or command lines, or from the user.
    Known,
    /// The command lines lack the timeout, but a variable or a file may set it.
    NotOnCommandLine,
    /// The source does not show the timeout.
    Assumed,
}

/// What is known to have followed some stalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Each has cost its member the leadership.
    Election,
    /// None has.
    NoElection,
    /// The source has no times, so only the counts can be compared.
    Unknown,
}

/// Times in which a leader would have sent nothing. Their lengths are spread evenly.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Stalls {
    /// The member that had them; empty if that is not known.
    pub member: String,
    /// How many were seen.
    pub count: u64,
    /// They took longer than this.
    #[serde(rename = "above_us")]
    pub above: Micros,
    /// The longest took about this long.
    #[serde(rename = "up_to_us")]
    pub up_to: Micros,
    /// How many of them hit a leader in a day, if every member leads equally long.
    pub per_day: f64,
    /// Whether the member waited for its disk.
    pub is_of_disk: bool,
    /// What has followed them.
    pub outcome: Outcome,
}

impl Stalls {
    /// The share of them that last longer than these `seconds`.
    fn share_above(&self, seconds: f64) -> f64 {
        let width = self.up_to.since(self.above).max(Micros(1)).as_seconds();
        ((self.up_to.as_seconds() - seconds) / width).clamp(0.0, 1.0)
    }

    /// The rate in a day, for `count` events in `period`.
    pub fn daily(count: u64, period: Micros) -> f64 {
        count as f64 * SECONDS_PER_DAY / period.as_seconds().max(1.0)
    }
}

/// A change of leader whose time is known.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Election {
    /// Its Unix time, which is as exact as the source is.
    #[serde(rename = "at_us")]
    pub at: Micros,
    /// The former leader; empty if that is not known.
    pub former: String,
    /// Its cause.
    pub cause: ElectionCause,
    /// For about how long the former leader was silent, if that was measured.
    #[serde(rename = "silence_us")]
    pub silence: Option<Micros>,
}

/// What was measured of a cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Conditions {
    /// The members that vote.
    pub voters: u64,
    /// Those of them whose stalls are not known.
    pub unmeasured_voters: u64,
    /// For how long a majority of them was measured.
    #[serde(rename = "period_us")]
    pub period: Micros,
    /// The usual round trip of the longest link; `None` if none was measured.
    #[serde(rename = "round_trip_us")]
    pub round_trip: Option<Micros>,
    /// The usual time of a sync.
    #[serde(rename = "sync_us")]
    pub sync: Micros,
    /// The long syncs, and the long gaps between heartbeats.
    pub stalls: Vec<Stalls>,
    /// The long commits of the database whose time is not known.
    pub long_commits: Vec<Stalls>,
    /// The stalls that several members had at once, and that caused no election. They are not among
    /// the others, because the followers' timers stood still too.
    pub shared_stalls: u64,
    /// The changes of leader in the period that may have replaced a leader which was alive.
    pub elections: u64,
    /// The other changes of leader, such as those of a rollout.
    pub other_changes: u64,
    /// Those changes of either kind whose time is known, in order.
    pub history: Vec<Election>,
    /// The heartbeats that left more than an interval late, if only a counter shows them.
    pub late_heartbeats: u64,
    /// Whether the members use pre-vote.
    pub has_pre_vote: bool,
    /// The timers in that period.
    #[serde(skip)]
    pub timers: Timers,
    /// How those timers are known.
    #[serde(rename = "timers_origin")]
    pub origin: Origin,
    /// Whether the heartbeat interval is known, even if the timeout is not.
    pub is_heartbeat_known: bool,
    /// Where the members get the heartbeat interval and the timeout, if that is known.
    pub places: Option<[Place; 2]>,
}

impl Conditions {
    pub(crate) const fn followers(&self) -> u64 {
        self.voters.saturating_sub(1)
    }

    fn round_trip_seconds(&self) -> f64 {
        self.round_trip.unwrap_or_default().as_seconds()
    }

    /// With a shorter timeout, a candidate often gives up before its votes arrive, and a new leader
    /// before its first answers do. A vote takes a round trip, and a sync at both ends.
    pub fn shortest_timeout(&self) -> Micros {
        let vote = self.round_trip.unwrap_or_default().0.saturating_add(2 * self.sync.0);
        Micros(vote.saturating_mul(2))
    }

    /// For each of some equally likely terms, the seconds of silence that end that term.
    fn fatal_silences(&self, timers: Timers) -> impl Iterator<Item = f64> {
        let timeout = timers.timeout.as_seconds();
        let grace = if self.has_pre_vote { self.round_trip_seconds() } else { 0.0 };
        let shortest = timeout - timers.heartbeat.as_seconds() + grace;

        // The first follower to time out decides.
        let exponent = 1.0 / self.followers() as f64;
        (0..DRAWS).map(move |draw| {
            let share_of_terms = (f64::from(draw) + 0.5) / f64::from(DRAWS);
            shortest + timeout * (1.0 - share_of_terms.powf(exponent))
        })
    }

    /// The share of `stalls` that would cause an election, if each met a new term.
    pub(crate) fn share_of_elections(&self, timers: Timers, stalls: &Stalls) -> f64 {
        let shares = self.fatal_silences(timers).map(|seconds| stalls.share_above(seconds));
        shares.sum::<f64>() / f64::from(DRAWS)
    }

    /// The terms that end in an election, divided by the days that all terms last.
    pub(crate) fn modelled_per_day(&self, timers: Timers, stalls: &[Stalls]) -> f64 {
        // Each change that has another cause makes the followers draw their timeouts again.
        let renewals_per_day = Stalls::daily(self.other_changes.saturating_add(1), self.period);
        let longest_term_days = LONGEST_TERM_DAYS.min(1.0 / renewals_per_day);

        let (mut elections, mut days) = (0.0, 0.0);
        for seconds in self.fatal_silences(timers) {
            let per_day: f64 = stalls.iter().map(|it| it.per_day * it.share_above(seconds)).sum();
            if per_day > 0.0 {
                let chance = -(-per_day * longest_term_days).exp_m1();
                elections += chance;
                days += chance / per_day;
            } else {
                days += longest_term_days;
            }
        }
        elections / days
    }

    /// The mean time from the death of a leader until the next one commits, in seconds.
    pub(crate) fn failover_seconds(&self, timers: Timers) -> f64 {
        let (trip, sync) = (self.round_trip_seconds(), self.sync.as_seconds());
        let timeout = timers.timeout.as_seconds();
        let followers = self.followers() as f64;

        // The first of several even draws comes after this share of their range.
        let first_timeout = timeout - timers.heartbeat.as_seconds() + timeout / (followers + 1.0);
        let pre_vote = if self.has_pre_vote { trip } else { 0.0 };
        let attempt = first_timeout + pre_vote;

        // The vote is split if a second follower starts before it has heard of the first.
        let unaware = trip / 2.0 + if self.has_pre_vote { 0.0 } else { sync };
        let split = (1.0 - (1.0 - (unaware / timeout).min(1.0)).powf(followers)).min(0.9);
        let vote_and_commit = 2.0 * trip + 3.0 * sync;
        trip / 2.0 + attempt / (1.0 - split) + vote_and_commit
    }
}
