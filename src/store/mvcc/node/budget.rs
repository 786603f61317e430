//! Lets a leader batch its writes, and keep its cluster's budget within the goals (rules R59 and
//! R85).

use laconic_raft::Micros;
use laconic_records::{Decision, Fact, Reason, Setting};

use super::Node;
use super::action::Action;
use crate::admission::WritePath;
use crate::control::{BatchRate, Budget, BudgetController, GoalBounds};
use crate::frame::{DiskCounters, Frame};

impl Node {
    /// The state of the budget, if this member leads and has one.
    pub fn budget_controller(&self) -> Option<&BudgetController> {
        self.leadership
            .budget_controller
            .as_deref()
            .filter(|_| !self.settings.goals.budget.is_empty())
    }

    /// The path that this member's writes now take.
    pub fn write_path(&self) -> WritePath {
        WritePath {
            batch_time: self.longest_wait(Micros(0)) + self.timers.sync_time(),
            links: if self.raft.is_leader() { 1 } else { 2 },
        }
    }

    /// Creates the budget controller for a newly elected leader. `None` if no write may be delayed.
    pub(super) fn new_budget_controller(&self) -> Option<Box<BudgetController>> {
        let goals = self.settings.goals;
        let may_wait = goals.batch_wait > Micros(0) || !goals.budget.is_empty();
        let rate =
            BatchRate { gap: self.last_batch_gap, longest_wait: self.longest_wait(Micros(0)) };
        may_wait.then(|| Box::new(BudgetController::new(self.now, goals.budget, rate)))
    }

    /// Passes in the kernel's disk counters for this process. With a budget, call this several
    /// times a second.
    pub const fn on_disk_counted(&mut self, counted: DiskCounters) {
        self.stats.on_disk_counted(counted);
    }

    /// On a leader, counts an outgoing frame and adds the gap between batches to it. On a follower,
    /// adds the member's disk counters.
    pub(super) fn account_frame(&mut self, frame: &mut Frame) {
        if let Some(budget_controller) = &mut self.leadership.budget_controller {
            budget_controller.spending.on_message(&frame.body);
            frame.extension.batch_gap_us = budget_controller.pacer.rate.gap.0;
        } else if !self.settings.goals.budget.is_empty() {
            frame.extension.disk_counters = Some(self.stats.disk_meter());
        }
    }

    /// Ends the budget's measurement window if that is due. No timer is needed, because heartbeats
    /// wake the leader.
    pub(super) fn enforce_budget(&mut self) {
        let Some(mut budget_controller) = self.leadership.budget_controller.take() else { return };
        let me = self.origin.member;
        budget_controller.spending.on_disk_counters(self.now, me, self.stats.disk_meter());
        if self.leadership.proposals.is_idle() {
            budget_controller.spending.on_idle(self.now);
        }
        if budget_controller.is_window_over(self.now, me) {
            let before = budget_controller.max_batch_wait();
            for news in budget_controller.decide(self.now, self.goal_bounds()) {
                self.outbox.push(Action::Budget(Box::new(news)));
            }
            self.record_wait(before, budget_controller.max_batch_wait());
            self.last_batch_gap = budget_controller.pacer.rate.gap;
        }
        self.leadership.budget_controller = Some(budget_controller);
    }

    fn goal_bounds(&self) -> GoalBounds {
        let delays = self.delays().unwrap_or_default();
        let planned = self.plan_for_goal().filter(|_| self.settings.goals.heartbeat.is_none());
        GoalBounds {
            longest_wait: self.longest_wait(delays.round_trip),
            timer_plan: planned.map(|(_, plan)| plan),
            shortest_timeout: delays.shortest_timeout(&self.settings.tuning),
            followers: self.raft.followers().count(),
        }
    }

    fn longest_wait(&self, round_trip: Micros) -> Micros {
        if self.settings.goals.budget.is_empty() {
            return self.settings.goals.batch_wait;
        }
        let goal = self.settings.latency_goal;
        // Allow for two round trips and two fsyncs: a write at a follower is first forwarded, and
        // may have to wait for the previous fsync.
        let commit = Micros(2 * (round_trip + self.timers.sync_time()).0);
        let for_latency = goal.since(commit).min(Micros(goal.0 / 2));
        // If a client waited longer, its member would begin to suspect that the leader is down.
        let for_stability = Micros(self.settings.leader_check_delay().0 / 2);
        let stated = Some(self.settings.goals.batch_wait).filter(|wait| *wait > Micros(0));
        for_latency.min(for_stability).min(stated.unwrap_or(Budget::MAX_WAIT))
    }

    fn record_wait(&mut self, Micros(before): Micros, Micros(after): Micros) {
        if before != after {
            let reason = Reason::Arrivals;
            let decision =
                Decision { setting: Setting::LingerUs, before, after, reason, measured: 0 };
            self.record(Fact::Decided(decision));
        }
    }
}
