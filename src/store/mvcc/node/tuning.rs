//! Runs the controller, and records its decisions (rules R58 and R59).

use laconic_raft::{Input, Member, MemberSet, Message, Micros, Tuning};
use laconic_records::{Decision, Fact, Knob, Reason};

use super::parts::{Action, Adjustment, Node};
use crate::control::{Delays, Goals, Plan, Timers};

impl Node {
    /// The controller's goals.
    pub const fn goals(&self) -> Goals {
        self.settings.goals
    }

    /// The other voters.
    fn voters_but_me(&self) -> MemberSet {
        self.raft.configuration().voters.without(MemberSet::only(self.raft.member()))
    }

    /// The usual round trip to `member`, as this member measured it when it led.
    pub fn round_trip(&self, member: Member) -> Option<Micros> {
        self.timers.round_trip(member)
    }

    /// What a leader with a failover goal has measured, and the timers that it aims at.
    pub fn plan(&self) -> Option<(Delays, Plan)> {
        let (goals, tuning) = (self.settings.goals, &self.settings.tuning);
        let delays = self.timers.delays(self.now, self.voters_but_me());
        let (goal, delays) = goals.failover.zip(delays).filter(|_| self.raft.is_leader())?;
        Some((delays, Plan::new(goal, goals.heartbeat, delays, tuning)))
    }

    /// Lets a leader's controller decide. It needs no timer, because heartbeats wake the leader.
    pub(super) fn tune(&mut self) {
        let (now, goals) = (self.now, self.settings.goals);
        if !self.timers.is_due(now) {
            return;
        }
        let Some((delays, plan)) = self.plan() else { return };
        if let Some(next) = self.timers.step(now, plan, self.raft.tuning(), &goals) {
            let (timeout, heartbeat) = (next.election_timeout_min(), next.heartbeat_interval());
            self.retune(next, delays.round_trip);
            let plan = Plan { timeout, heartbeat, ..plan };
            self.actions.push(Action::Adjusted(Adjustment::Timers(delays, plan)));
        }
    }

    /// A follower that is left out of the quorums gets only commit notices. Without a question, the
    /// leader would never learn that it has become fast again.
    pub(super) fn time_spare_follower(&mut self, member: Member) {
        let now = self.now;
        if self.raft.is_left_out(member) && self.timers.is_stale(now, member) {
            self.drive(|raft, out| raft.probe(now, member, out));
        }
    }

    /// Takes what a message says about the timers. A follower keeps its leader's timeout, so that
    /// the next election runs at the pace of this network.
    pub(super) fn learn_timers(&mut self, from: Member, message: &Message) {
        match message {
            Message::AppendReply(reply) if reply.term == self.raft.term() => {
                self.timers.on_answer(self.now, from, reply.round);
            }
            Message::Append(append)
                if self.settings.goals.failover.is_some()
                    && append.term >= self.raft.term()
                    && append.election_timeout <= Goals::MAX_FAILOVER
                    && append.election_timeout != self.raft.tuning().election_timeout_min() =>
            {
                let (tuning, goals) = (self.raft.tuning(), &self.settings.goals);
                let next = Timers::with_timeout(tuning, append.election_timeout, goals);
                if next.check().is_ok() {
                    self.step(Input::Retune(next));
                }
            }
            _ => {}
        }
    }

    fn retune(&mut self, next: Tuning, round_trip: Micros) {
        let of = |tuning: &Tuning| [tuning.election_timeout_min_us, tuning.heartbeat_interval_us];
        let changes = of(self.raft.tuning()).into_iter().zip(of(&next));
        let knobs = [Knob::ElectionTimeoutMinUs, Knob::HeartbeatIntervalUs];
        for (knob, (before, after)) in knobs.into_iter().zip(changes) {
            let (reason, measured) = (Reason::RoundTrip, round_trip.0);
            if before != after {
                self.record(Fact::Decided(Decision { knob, before, after, reason, measured }));
            }
        }
        self.step(Input::Retune(next));
    }

    /// Whether the queued writes should wait for more. A full batch does not.
    pub(super) fn waits_for_company(&mut self) -> bool {
        let (leading, tuning) = (&mut self.leading, &self.settings.tuning);
        let is_full = || {
            let bytes: usize = leading.queue.iter().map(|queued| queued.command.len()).sum();
            leading.queue.len() as u64 >= tuning.batch_most_entries
                || bytes as u64 >= tuning.batch_most_bytes
        };
        if leading.batching.due_at().is_some_and(|at| self.now < at && !is_full()) {
            return true;
        }
        leading.batching.close(self.now);
        let is_on = leading.batching.is_on();
        if std::mem::replace(&mut leading.is_batching, is_on) != is_on {
            let wait = |is_on| if is_on { self.settings.goals.batch_wait.0 } else { 0 };
            let (knob, before, after) = (Knob::LingerUs, wait(!is_on), wait(is_on));
            let reason = Reason::Arrivals;
            self.record(Fact::Decided(Decision { knob, before, after, reason, measured: 0 }));
            self.actions.push(Action::Adjusted(Adjustment::BatchWait(Micros(after))));
        }
        false
    }
}
