//! Lets a leader batch its writes, and keep its cluster's budget within the goals (rules R59 and
//! R85).

use laconic_raft::Micros;
use laconic_records::{Decision, Fact, Knob, Reason};

use super::Node;
use super::action::Action;
use crate::control::{Bounds, Budget, Pace, Steering};
use crate::frame::{DiskMeter, Frame};

impl Node {
    /// The state of the budget, if this member leads and has one.
    pub fn steering(&self) -> Option<&Steering> {
        self.leadership.steering.as_deref().filter(|_| !self.settings.goals.budget.is_empty())
    }

    /// How long a batch can wait for more writes, plus the usual time of a sync here.
    pub fn batch_time(&self) -> Micros {
        self.longest_wait(Micros(0)) + self.timers.sync()
    }

    /// The controller of a leader that is elected now; `None` if no write may wait.
    pub(super) fn new_steering(&self) -> Option<Box<Steering>> {
        let goals = self.settings.goals;
        let may_wait = goals.batch_wait > Micros(0) || !goals.budget.is_empty();
        let pace = Pace { gap: self.last_gap, longest_wait: self.longest_wait(Micros(0)) };
        may_wait.then(|| Box::new(Steering::new(self.now, goals.budget, pace)))
    }

    /// The kernel has counted this for the process. Under a budget, call it several times a second.
    pub const fn on_disk_counted(&mut self, counted: DiskMeter) {
        self.measures.on_disk_counted(counted);
    }

    /// Counts a leader's frame, and lets it carry the gap. A follower's frame carries its figures.
    pub(super) fn charge(&mut self, frame: &mut Frame) {
        if let Some(steering) = &mut self.leadership.steering {
            steering.spending.on_message(&frame.body);
            frame.annex.gap_us = steering.pacer.pace.gap.0;
        } else if !self.settings.goals.budget.is_empty() {
            frame.annex.meter = Some(self.measures.disk_meter());
        }
    }

    /// Ends a window if that is due. It needs no timer, because heartbeats wake the leader.
    pub(super) fn keep_budget(&mut self) {
        let Some(mut steering) = self.leadership.steering.take() else { return };
        let me = self.origin.member;
        steering.spending.on_meter(self.now, me, self.measures.disk_meter());
        if self.leadership.proposals.is_idle() {
            steering.spending.on_idle(self.now);
        }
        if steering.is_due(self.now, me) {
            let before = steering.wait();
            for news in steering.decide(self.now, self.bounds()) {
                self.outbox.push(Action::Budget(Box::new(news)));
            }
            self.record_wait(before, steering.wait());
            self.last_gap = steering.pacer.pace.gap;
        }
        self.leadership.steering = Some(steering);
    }

    fn bounds(&self) -> Bounds {
        let delays = self.delays().unwrap_or_default();
        let planned = self.plan_for_goal().filter(|_| self.settings.goals.heartbeat.is_none());
        Bounds {
            longest_wait: self.longest_wait(delays.round_trip),
            plan: planned.map(|(_, plan)| plan),
            shortest_timeout: delays.shortest_timeout(&self.settings.tuning),
            followers: self.raft.followers().count(),
        }
    }

    fn longest_wait(&self, round_trip: Micros) -> Micros {
        if self.settings.goals.budget.is_empty() {
            return self.settings.goals.batch_wait;
        }
        let goal = self.settings.latency_goal;
        // A write at a follower takes two round trips, and may wait for the sync before its own.
        let commit = Micros(2 * (round_trip + self.timers.sync()).0);
        let for_latency = goal.since(commit).min(Micros(goal.0 / 2));
        // A client that waits longer would make its member check on the leader.
        let for_stability = Micros(self.settings.patience().0 / 2);
        let stated = Some(self.settings.goals.batch_wait).filter(|wait| *wait > Micros(0));
        for_latency.min(for_stability).min(stated.unwrap_or(Budget::MAX_WAIT))
    }

    fn record_wait(&mut self, Micros(before): Micros, Micros(after): Micros) {
        if before != after {
            let reason = Reason::Arrivals;
            let decision = Decision { knob: Knob::LingerUs, before, after, reason, measured: 0 };
            self.record(Fact::Decided(decision));
        }
    }
}
