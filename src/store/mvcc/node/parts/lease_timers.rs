//! The leader's timers for the leases of clients (rule R50). They are not replicated: a new leader
//! gives every lease its full time again.

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::{Index, Micros};

use crate::command::Lease;
use crate::state::{Leases, State};

/// The timer of one lease.
#[derive(Clone, Copy, Debug)]
pub enum LeaseTimer {
    /// The lease runs out at this time, unless it is renewed.
    Running(Micros),
    /// The lease's expiry is being committed, so it can no longer be renewed.
    Expired,
}

/// The most timers that start in one turn. A million would delay the heartbeats (rule R64).
const MAX_TIMER_STARTS_PER_TURN: usize = 10_000;

/// How far a new leader has come with starting the timers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum TimerStartup {
    /// The term's first entry is not applied yet, so the state may lack leases.
    #[default]
    NotBegun,
    /// The leases from this ID on may still lack their timers.
    FromLease(i64),
    Done,
}

/// When each lease runs out.
#[derive(Debug, Default)]
pub struct LeaseTimers {
    startup: TimerStartup,
    timers: BTreeMap<i64, (Lease, LeaseTimer)>,
    /// The running timers, the earliest first.
    deadlines: BTreeSet<(Micros, i64)>,
    /// Whether some leases have run out, and their expiry waits for a quorum to confirm the leader.
    is_expiry_waiting: bool,
    /// The index of each lease's latest revocation, until that is applied.
    revocations: BTreeMap<i64, Index>,
    /// The leases that this leader has renewed.
    renewed_leases: BTreeSet<i64>,
}

impl LeaseTimers {
    /// Whether every lease has its timer.
    pub fn is_started(&self) -> bool {
        self.startup == TimerStartup::Done
    }

    /// Starts the timers of the next group of `leases` with their full TTL, counted from `start`.
    pub fn start_next_timers(&mut self, leases: &Leases, start: Micros) {
        let first = match self.startup {
            TimerStartup::NotBegun => i64::MIN,
            TimerStartup::FromLease(id) => id,
            TimerStartup::Done => unreachable!("the timers of the leases start twice in a term"),
        };
        let mut rest = leases.iter_from(first);
        for lease in rest.by_ref().take(MAX_TIMER_STARTS_PER_TURN) {
            // A lease that was granted meanwhile already has its timer, and may even have run out.
            if self.get(lease.id).is_none() {
                self.restart(lease, start);
            }
        }
        self.startup =
            rest.next().map_or(TimerStartup::Done, |next| TimerStartup::FromLease(next.id));
    }

    /// Restarts the timer of `lease` with its full TTL, counted from `start`.
    pub fn restart(&mut self, lease: Lease, start: Micros) {
        let deadline = start + Micros::from_seconds(lease.ttl.max(0) as u64);
        self.remove(lease.id);
        self.timers.insert(lease.id, (lease, LeaseTimer::Running(deadline)));
        self.deadlines.insert((deadline, lease.id));
    }

    /// A client renews `lease`.
    pub fn renew(&mut self, lease: Lease, now: Micros) {
        self.restart(lease, now);
        self.renewed_leases.insert(lease.id);
    }

    pub fn was_renewed(&self, id: i64) -> bool {
        self.renewed_leases.contains(&id)
    }

    fn remove(&mut self, id: i64) {
        self.renewed_leases.remove(&id);
        if let Some((_, LeaseTimer::Running(deadline))) = self.timers.remove(&id) {
            let was_listed = self.deadlines.remove(&(deadline, id));
            assert!(was_listed, "a running timer has no deadline");
        }
    }

    /// A lease and its timer.
    pub fn get(&self, id: i64) -> Option<(Lease, LeaseTimer)> {
        self.timers.get(&id).copied()
    }

    /// A client's revocation of the lease `id` is in the log at `index`.
    pub fn on_revocation_proposed(&mut self, id: i64, index: Index) {
        self.revocations.insert(id, index);
    }

    /// Whether an entry that is not applied yet revokes the lease `id`.
    pub fn has_unapplied_revocation(&self, id: i64) -> bool {
        self.revocations.contains_key(&id)
    }

    /// Updates the timers after an apply job, which has led to `state` and may have `changed` these
    /// leases.
    pub fn on_applied(&mut self, now: Micros, state: &State, changed: &[i64]) {
        self.revocations.retain(|_, index| *index > state.index);
        if self.startup == TimerStartup::NotBegun {
            return;
        }
        for &id in changed {
            let timed = self.get(id).map(|(lease, _)| lease);
            match state.leases.get(id) {
                // The lease is unchanged, so the write has failed, for example as a duplicate grant
                // of the same ID. Do not restart the timer.
                Some(lease) if timed == Some(lease) => {}
                Some(lease) => self.restart(lease, now),
                None => self.remove(id),
            }
        }
    }

    /// Whether some timers have started, and others not yet.
    pub const fn is_starting(&self) -> bool {
        matches!(self.startup, TimerStartup::FromLease(_))
    }

    /// When to begin the next expiry.
    pub fn deadline(&self) -> Micros {
        match self.deadlines.first() {
            Some((deadline, _)) if !self.is_expiry_waiting => *deadline,
            _ => Micros::NEVER,
        }
    }

    /// Begins to expire leases. The leader first confirms its leadership with a quorum, and then
    /// calls [`LeaseTimers::end_expiry`].
    pub fn begin_expiry(&mut self) {
        assert!(!self.is_expiry_waiting, "two expiries wait for a confirmation");
        self.is_expiry_waiting = true;
    }

    /// Expires and returns at most `max` of the leases that had run out at `time`. Those that were
    /// renewed during the confirmation are not among them.
    pub fn end_expiry(&mut self, time: Micros, max: usize) -> Vec<Lease> {
        assert!(self.is_expiry_waiting, "leases expire without a confirmation");
        self.is_expiry_waiting = false;
        let mut expired = Vec::new();
        while expired.len() < max
            && let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= time
        {
            self.deadlines.pop_first();
            let (lease, timer) = self.timers.get_mut(&id).expect("a deadline has a timer");
            *timer = LeaseTimer::Expired;
            expired.push(*lease);
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r64_a_new_leader_starts_many_timers_in_several_turns() {
        let ids = -15_000..10_000;
        let leases: Leases = ids.clone().map(|id| Lease { id, ttl: 5, granted: 1 }).collect();
        let mut timers = LeaseTimers::default();
        for _ in 0..3 {
            assert!(!timers.is_started());
            timers.start_next_timers(&leases, Micros(0));
        }
        assert!(timers.is_started() && ids.into_iter().all(|id| timers.get(id).is_some()));
    }
}
