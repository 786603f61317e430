//! Chooses the longest election timeout that meets the failover goal, because that needs the fewest
//! heartbeats (rule R58).

use laconic_raft::{Member, MemberSet, Micros, Round, Tuning};
use serde::{Deserialize, Serialize};

use super::goals::Goals;
use super::pauses::ProcessPauses;
use crate::state::RANKS;

/// The longest election timeout and the heartbeat interval, each in percent of the shortest
/// election timeout.
const MAX_TIMEOUT_PERCENT: u64 = 112;
const HEARTBEAT_PERCENT: u64 = 70;
/// The longest delay that the timers allow for. A longer one is a fault, and not a property of the
/// network or the disk.
const LONGEST_DELAY: Micros = Micros::from_seconds(1);
/// Shorter measured delays are rounded up to this, so that noise changes no timer.
const SHORTEST_DELAY: Micros = Micros::from_millis(8);
const WINDOW: Micros = Micros::from_seconds(1);

/// The usual value of a delay: the smallest sample in the last two windows that had any.
#[derive(Clone, Copy, Debug, Default)]
struct WindowedMinimum {
    current_min: Option<Micros>,
    previous_min: Option<Micros>,
    window_ends: Micros,
}

impl WindowedMinimum {
    fn add(&mut self, now: Micros, sample: Micros) {
        if now >= self.window_ends {
            self.previous_min = self.current_min.take();
            self.window_ends = now + WINDOW;
        }
        self.current_min = Some(self.current_min.map_or(sample, |least| least.min(sample)));
    }

    fn get(&self) -> Option<Micros> {
        self.current_min.into_iter().chain(self.previous_min).min()
    }
}

/// The measured delays from which the timers are chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delays {
    /// The round trip to the slowest follower that an election would need.
    pub round_trip: Micros,
    /// Whether the round trip was measured under load, so that it includes a sync.
    pub is_loaded: bool,
    /// The duration of an fsync on this member.
    pub sync: Micros,
    /// The longest recent time in which a member's process did not run.
    pub pause: Micros,
}

impl Delays {
    /// The shortest election timeout that these round trips and syncs allow.
    pub fn shortest_timeout(self, tuning: &Tuning) -> Micros {
        let bounded = |delay: Micros| delay.clamp(SHORTEST_DELAY, LONGEST_DELAY).0;
        Micros((4 * (bounded(self.round_trip) + bounded(self.sync))).max(tuning.promise_us))
    }
}

/// The election timeout and heartbeat interval that suit the measured delays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimerPlan {
    /// The shortest election timeout.
    pub timeout: Micros,
    /// The heartbeat interval.
    pub heartbeat: Micros,
    /// The longest time from the death of the leader until the next one commits.
    pub failover: Micros,
}

impl TimerPlan {
    /// How long a member may stay silent without a fault, if `pause` is the longest so far.
    pub const fn max_silence_after(pause: Micros) -> Micros {
        Micros(pause.0 * 3 / 2)
    }

    /// Chooses the timers that meet the failover `goal`, or else the shortest timers that cause no
    /// needless elections.
    pub fn new(goal: Micros, pinned: Option<Micros>, delays: Delays, tuning: &Tuning) -> TimerPlan {
        let trip = delays.round_trip.clamp(SHORTEST_DELAY, LONGEST_DELAY).0;
        let sync = delays.sync.clamp(SHORTEST_DELAY, LONGEST_DELAY).0;
        // A round trip that was measured under load includes a sync already.
        let trip_with_sync = if delays.is_loaded { trip } else { trip + sync };
        // Two followers ask the old leader, one after the other (rule R28). Then come the pre-vote,
        // the vote with two syncs, and the first append with its sync. Delays vary, so half a round
        // trip and half a sync are added. Candidate and voter also sync their term files.
        let inquiry = tuning.resend_timeout_us.max(trip * 3 / 2) * 5 / 4;
        let election = 2 * inquiry + 7 * trip_with_sync / 2 + 2 * sync;
        let for_pinned_heartbeat =
            pinned.map_or(0, |interval| (interval.0 * 100).div_ceil(HEARTBEAT_PERCENT));
        // A pause may begin just before a heartbeat is due. Stability comes before the goal.
        let silence = TimerPlan::max_silence_after(delays.pause).0;
        let for_pause = pinned.map_or(silence * 4 / 3, |interval| interval.0 + silence);
        let shortest = delays.shortest_timeout(tuning).0.max(for_pinned_heartbeat).max(for_pause);
        let timeout = (goal.0.saturating_sub(election) * 100 / MAX_TIMEOUT_PERCENT).max(shortest);
        let heartbeat = (timeout * HEARTBEAT_PERCENT / 100).min(timeout - silence);
        let heartbeat = pinned.unwrap_or(Micros(heartbeat));
        let failover = Micros(timeout * MAX_TIMEOUT_PERCENT / 100 + election);
        TimerPlan { timeout: Micros(timeout), heartbeat, failover }
    }

    /// These timers with up to `speedup` times as many heartbeats. The election timeout shrinks by
    /// as much time as the heartbeat interval does, so the margin for a late heartbeat stays the
    /// same (rule R85).
    #[must_use]
    pub fn sped_up(self, speedup: u64, shortest_timeout: Micros) -> TimerPlan {
        let wanted = self.heartbeat.since(Micros(self.heartbeat.0 / speedup));
        let gain = wanted.min(self.timeout.since(shortest_timeout));
        let failover = self.failover.since(Micros(gain.0 * MAX_TIMEOUT_PERCENT / 100));
        let heartbeat = self.heartbeat.since(gain);
        TimerPlan { timeout: self.timeout.since(gain), heartbeat, failover }
    }
}

/// Measures a member's round trips, fsyncs and pauses, and chooses the timers while the member
/// leads.
#[derive(Debug, Default)]
pub struct TimerController {
    round_trips: [WindowedMinimum; RANKS],
    /// The oldest unanswered round of each follower that is being timed, and when it left.
    pending_rounds: [Option<(Round, Micros)>; RANKS],
    sync: WindowedMinimum,
    synced_at: Micros,
    pauses: ProcessPauses,
    /// When the controller decides next.
    next_decision_at: Micros,
}

impl TimerController {
    /// `tuning` with this election timeout, and with the heartbeats that go with it.
    pub fn with_timeout(tuning: &Tuning, timeout: Micros, goals: &Goals) -> Tuning {
        let heartbeat =
            goals.heartbeat.map_or(timeout.0 * HEARTBEAT_PERCENT / 100, |pinned| pinned.0);
        Tuning {
            election_timeout_min_us: timeout.0,
            election_timeout_max_us: timeout.0 * MAX_TIMEOUT_PERCENT / 100,
            heartbeat_interval_us: heartbeat.min(10_000_000),
            ..tuning.clone()
        }
    }

    /// Stops timing the pending rounds of `members`, which may never answer them.
    pub fn forget_rounds(&mut self, members: MemberSet) {
        for member in members.iter() {
            self.pending_rounds[member.rank()] = None;
        }
    }

    /// Records that an append which wants a reply was sent.
    pub fn on_append_sent(&mut self, now: Micros, to: Member, round: Round) {
        self.pending_rounds[to.rank()].get_or_insert((round, now));
    }

    /// A follower has answered `round`.
    pub fn on_answer(&mut self, now: Micros, from: Member, round: Round) {
        if let Some((_, since)) =
            self.pending_rounds[from.rank()].take_if(|(timed, _)| *timed <= round)
        {
            self.round_trips[from.rank()].add(now, now.since(since));
        }
    }

    /// Whether `member` has not been timed for two windows.
    pub fn is_stale(&self, now: Micros, member: Member) -> bool {
        let is_being_timed = self.pending_rounds[member.rank()].is_some();
        !is_being_timed && now > self.round_trips[member.rank()].window_ends + WINDOW
    }

    /// A sync has ended.
    pub fn on_synced(&mut self, now: Micros, took: Micros) {
        self.sync.add(now, took);
        self.synced_at = now;
    }

    /// A member's process has not run for `length`.
    pub fn on_pause(&mut self, now: Micros, length: Micros) {
        self.pauses.record(now, length);
    }

    /// The longest recent pause of any member.
    pub fn longest_pause(&self, now: Micros) -> Micros {
        self.pauses.longest(now)
    }

    /// The usual time of a sync here.
    pub fn sync_time(&self) -> Micros {
        self.sync.get().unwrap_or_default()
    }

    /// The usual round trip to `member`. Under load it includes a sync there.
    pub fn round_trip(&self, member: Member) -> Option<Micros> {
        self.round_trips[member.rank()].get()
    }

    /// The delays of an election among `followers`; `None` if none of them was timed.
    pub fn delays(&self, now: Micros, followers: MemberSet) -> Option<Delays> {
        let mut trips = Vec::from_iter(followers.iter().flat_map(|one| self.round_trip(one)));
        trips.sort();
        // If this leader fails, the followers alone must supply a majority of all voters. Use the
        // round trip of the slowest follower in that majority.
        let round_trip = *trips.get(followers.len().div_ceil(2)).or(trips.last())?;
        let pause = self.longest_pause(now);
        let is_loaded = now < self.synced_at + WINDOW + WINDOW;
        Some(Delays { round_trip, is_loaded, sync: self.sync_time(), pause })
    }

    /// Whether it is time to [`TimerController::step`].
    pub fn is_due(&self, now: Micros) -> bool {
        now >= self.next_decision_at
    }

    /// The next settings on the way to `plan`. `None` if the present settings are close enough.
    pub fn step(
        &mut self,
        now: Micros,
        plan: TimerPlan,
        tuning: &Tuning,
        goals: &Goals,
    ) -> Option<Tuning> {
        let timeout = tuning.election_timeout_min_us;
        let heartbeat = tuning.heartbeat_interval_us;
        self.next_decision_at = now + Micros(WINDOW.0 / 4);
        // Shorten the election timeout by at most a fifth per step. The leader steps down if it
        // hears nothing for one timeout, so the timeout must stay above the heartbeat interval that
        // the followers still know.
        let wanted = Micros(plan.timeout.0.max(timeout * 4 / 5));
        let mut next = TimerController::with_timeout(tuning, wanted, goals);
        // Under a message budget, heartbeats must become frequent before the timeout becomes short.
        if wanted == plan.timeout || goals.budget.messages_per_second.is_some() {
            next.heartbeat_interval_us = next.heartbeat_interval_us.min(plan.heartbeat.0);
        }
        // A timer that is up to 4 % too short meets the goal, and is not worth a change.
        let is_near = |present: u64, wanted: u64| (present..=present * 26 / 25).contains(&wanted);
        if is_near(timeout, wanted.0) && is_near(heartbeat, next.heartbeat_interval_us) {
            return None;
        }
        // The followers must learn of this change before the next one. The change also ends early
        // heartbeats, so that can take the usual fraction of the timeout that the followers still
        // use.
        self.next_decision_at = now + Micros(heartbeat.max(timeout * HEARTBEAT_PERCENT / 100));
        next.check().is_ok().then_some(next)
    }
}
