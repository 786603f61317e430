//! Runs the controller, and records its decisions (rules R58, R59 and R90).

use laconic_raft::message::Append;
use laconic_raft::{Cause, Input, Member, Message, Micros, Round, Tuning};
use laconic_records::{Decision, Fact, Reason, Setting};

use super::Node;
use super::action::{Action, TuningChange};
use crate::control::{BudgetController, Delays, Goals, TimerController, TimerPlan};
use crate::frame::Body;
use crate::measure::ExtraFollowerReason;

impl Node {
    /// The controller's goals.
    pub const fn goals(&self) -> Goals {
        self.settings.goals
    }

    /// The usual round trip to `member`, as this member measured it when it led.
    pub fn round_trip(&self, member: Member) -> Option<Micros> {
        self.timers.round_trip(member)
    }

    /// This process has not run for `length`. Call this before passing in what arrived meanwhile.
    pub fn on_pause(&mut self, now: Micros, length: Micros) {
        self.timers.on_pause(now, length);
        self.placement.on_delay(now, length);
        self.stats.evidence_mut().on_pause(now, length);
        // Tell all members about a long pause, because any of them may be the next leader or start
        // an election. A short pause cannot trigger a timeout.
        let matters = length.0 >= self.settings.tuning.election_timeout_min_us / 4;
        if matters && self.settings.goals.failover.is_some() {
            self.now = now;
            for member in self.other_members().iter() {
                self.send(member, Body::Paused(length));
            }
        }
    }

    /// Raises the allowed silence, so that a process pause like the recent ones is not mistaken for
    /// a crash or a stalled disk.
    pub(super) fn allow_for_pauses(&mut self) {
        if self.settings.goals.failover.is_some() {
            self.settings.tolerated_silence =
                TimerPlan::max_silence_after(self.timers.longest_pause(self.now));
        }
    }

    /// The delays that a leader with a failover goal has measured, and the timers that it aims at.
    pub fn timer_plan(&self) -> Option<(Delays, TimerPlan)> {
        let (delays, plan) = self.plan_for_goal()?;
        let speedup = self.budget_controller().map_or(1, BudgetController::heartbeat_speedup);
        Some((delays, plan.sped_up(speedup, delays.shortest_timeout(&self.settings.tuning))))
    }

    /// The delays of an election among the other voters; `None` if none of them was timed.
    pub(super) fn delays(&self) -> Option<Delays> {
        self.timers.delays(self.now, self.other_voters())
    }

    /// The slowest timers that meet the failover goal.
    pub(super) fn plan_for_goal(&self) -> Option<(Delays, TimerPlan)> {
        if !self.raft.is_leader() {
            return None;
        }
        let goals = self.settings.goals;
        let failover = goals.failover?;
        let delays = self.delays()?;
        Some((delays, TimerPlan::new(failover, goals.heartbeat, delays, &self.settings.tuning)))
    }

    /// Lets a leader's controller decide. It needs no timer, because heartbeats wake the leader.
    pub(super) fn run_tuning_controller(&mut self) {
        if !self.timers.is_due(self.now) {
            return;
        }
        let Some((delays, plan)) = self.timer_plan() else { return };
        let goals = self.settings.goals;
        let Some(next) = self.timers.step(self.now, plan, self.raft.tuning(), &goals) else {
            return;
        };
        // Report the timers of this step to the operator. They may be only part of the way to the
        // planned timers.
        let step = TimerPlan {
            timeout: next.election_timeout_min(),
            heartbeat: next.heartbeat_interval(),
            failover: plan.failover,
        };
        self.retune(next, delays.round_trip);
        self.outbox.push(Action::TuningChanged(TuningChange::Timers(delays, step)));
    }

    /// Probes a follower that is left out of the quorums as too slow. Such a follower gets only
    /// commit notices, so the leader would otherwise never learn that it has become fast again.
    pub(super) fn probe_excluded_follower(&mut self, member: Member) {
        let now = self.now;
        if self.raft.is_excluded_as_slow(member) && self.timers.is_stale(now, member) {
            self.call_core(|raft, out| raft.probe(now, member, out));
        }
    }

    /// Lets the core ask one spare follower for each follower that has replied late, if the budget
    /// allows that.
    pub(super) fn choose_spares(&mut self) {
        let present = self.raft.tuning().quorum_spares;
        let mut wanted = self.leadership.spare_followers.recently_late_followers().len() as u64;
        if !self.settings.uses_spare_followers || !self.can_afford_followers(wanted <= present) {
            wanted = 0;
        }
        if wanted != present {
            self.step(Input::Retune(Tuning {
                quorum_spares: wanted,
                ..self.raft.tuning().clone()
            }));
        }
    }

    /// Whether the budget, if there is one, allows sending to more followers than a quorum needs.
    /// That at most doubles the usage. If those followers `are_asked` already, the present usage
    /// includes them.
    pub(super) fn can_afford_followers(&self, are_asked: bool) -> bool {
        let factor = if are_asked { 1.0 } else { 2.0 };
        self.budget_controller()
            .is_none_or(|budget_controller| budget_controller.has_headroom_for(factor))
    }

    /// Starts to time an `append` to `to` that wants a reply.
    pub(super) fn time_append(&mut self, to: Member, append: &Append) {
        let spares = &mut self.leadership.spare_followers;
        self.timers.on_append_sent(self.now, to, append.round);
        spares.on_append_sent(self.now, to, append.round);

        let has_spares = self.raft.tuning().quorum_spares > 0;
        let surplus = match append.cause {
            Cause::Replicate if self.leadership.early_commits.sends_third_copy => {
                ExtraFollowerReason::ThirdCopy
            }
            Cause::Replicate | Cause::Confirm if has_spares => ExtraFollowerReason::Spares,
            _ => return,
        };
        let place = spares.count_request(self.now, to, append.round, surplus);
        self.stats.on_fan_out(&self.raft, surplus, place);
    }

    fn time_answer(&mut self, from: Member, round: Round) {
        let spares = &mut self.leadership.spare_followers;
        self.timers.on_answer(self.now, from, round);
        if let Some((surplus, place)) = spares.count_answer(round) {
            self.stats.on_fan_out(&self.raft, surplus, place);
        }

        // Lateness is not tracked for a learner or for a follower that is excluded as slow, because
        // no client waits for them.
        spares.on_answer(self.now, from, round, || {
            let voter = self.raft.followers().find(|follower| follower.member == from)?;
            voter.round_trip.filter(|_| !self.raft.is_excluded_as_slow(from))
        });
    }

    /// Updates the timing measurements and the advised timeout from a message of `from`.
    pub(super) fn learn_timers(&mut self, from: Member, message: &Message) {
        match message {
            Message::AppendReply(reply) if reply.term == self.raft.term() => {
                self.time_answer(from, reply.round);
            }
            Message::Append(append) if append.term >= self.raft.term() => {
                self.adopt_timeout(append.election_timeout);
            }
            _ => {}
        }
    }

    /// A follower keeps its leader's timeout, so that the next election runs at the pace of this
    /// network.
    fn adopt_timeout(&mut self, timeout: Micros) {
        let is_pinned = self.settings.goals.failover.is_none();
        let is_new = timeout != self.raft.tuning().election_timeout_min();
        if is_pinned || !is_new || timeout > Goals::MAX_FAILOVER {
            return;
        }
        let next = TimerController::with_timeout(self.raft.tuning(), timeout, &self.settings.goals);
        // The leader may have other goals, and its timeout may not fit this member's other
        // settings.
        if next.check().is_ok() {
            self.step(Input::Retune(next));
        }
    }

    fn retune(&mut self, next: Tuning, round_trip: Micros) {
        let present = self.raft.tuning();
        let changes = [
            (
                Setting::ElectionTimeoutMinUs,
                present.election_timeout_min_us,
                next.election_timeout_min_us,
            ),
            (
                Setting::HeartbeatIntervalUs,
                present.heartbeat_interval_us,
                next.heartbeat_interval_us,
            ),
        ];
        for (setting, before, after) in changes {
            if before != after {
                let reason = Reason::RoundTrip;
                let decision = Decision { setting, before, after, reason, measured: round_trip.0 };
                self.record(Fact::Decided(decision));
            }
        }
        self.step(Input::Retune(next));
    }

    /// Reports that writes have begun, or have stopped, to wait for others.
    pub(super) fn on_batching_changed(&mut self, is_on: bool) {
        let wait = self.settings.goals.batch_wait.0;
        let before = if is_on { 0 } else { wait };
        let after = if is_on { wait } else { 0 };
        let decision = Decision {
            setting: Setting::LingerUs,
            before,
            after,
            reason: Reason::Arrivals,
            measured: 0,
        };
        self.record(Fact::Decided(decision));
        self.outbox.push(Action::TuningChanged(TuningChange::BatchWait(Micros(after))));
    }
}
