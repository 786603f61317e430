//! Data for the findings that the ledger does not have: needless heartbeats, early resends and
//! redundant replies. It is a fold over the same records, by link.

use std::rc::Rc;

use laconic_model::bounds::ample_lag;
use laconic_raft::{Cause, Deposed, Event, Index, Kind, Member, Micros, Term, Tuning, Why};
use laconic_records::{Fact, Record};
use laconic_util::percentile::of_unsorted;
use rustc_hash::{FxHashMap, FxHashSet};

use super::heartbeat_model::{HeartbeatModel, Variation};
use super::leaderships::Leaderships;
use super::message::{Hop, last_index};
use super::phases::{Phase, Phases};
use super::settings::longest_heartbeat_us;

/// A resend is classified as needed or early after this time. All replies have arrived by then.
const SETTLED_AFTER: Micros = Micros::from_seconds(5);
/// The maximum number of samples of delays that are kept.
const MAX_SAMPLES: usize = 1 << 17;

/// A resend of which it is not known yet whether it was needed.
#[derive(Clone, Debug)]
struct Resend {
    term: Term,
    number: u64,
    to: Member,
    through: Index,
    at: Micros,
    /// Messages that the resend caused: itself and its answer.
    messages: u64,
    /// Whether the answer to an earlier sending came after the resend.
    early: bool,
}

/// What was seen in the run's records.
#[derive(Debug, Default)]
pub struct Evidence {
    heartbeat_interval: Micros,
    replicas: usize,
    /// The models of the run and of its alternatives.
    models: [HeartbeatModel; 5],
    /// Catch-up messages for a small lag that have not been received yet.
    needless: FxHashSet<(Member, u64, Member)>,
    resends: Vec<Resend>,
    /// By leader and follower: when the newest message that the follower answered was sent.
    answered: Vec<Vec<Micros>>,
    /// Catch-up messages for a lag that the rotation would have made up for, and their answers.
    pub needless_catch_ups: u64,
    /// Heartbeats sent.
    pub heartbeats: u64,
    /// Answers to heartbeats.
    pub heartbeat_answers: u64,
    /// Heartbeat replies that the leader did not need.
    pub surplus_answers: u64,
    /// Resends that were not needed: the first copy had arrived, and its answer came later.
    pub early_resends: u64,
    /// Messages that early resends caused, themselves included.
    pub early_resend_messages: u64,
    /// Resends that were needed: the message or its answer was lost.
    pub needed_resends: u64,
    /// The 99.9th percentile of the round-trip time, in microseconds.
    pub long_round_trip_us: u64,
    /// The median time from a message's sending to its arrival, in microseconds.
    pub one_way_us: u64,
    /// The shortest such time.
    pub fastest_way: Option<Micros>,
    round_trips_us: Vec<u64>,
    one_ways_us: Vec<u64>,
    /// Candidacies that asked for pre-votes.
    pub pre_candidacies: u64,
    /// Candidacies that asked for votes.
    pub candidacies: u64,
    /// Elections won.
    pub elections: u64,
    /// Whether the first of those had no candidacy before it.
    pub begins_with_leader: bool,
    /// Leaders deposed by a higher term while there was no other leader.
    pub disrupted: u64,
    /// Entries sent again to a receiver that had been sent them before, in the same term.
    pub entries_sent_again: u64,
    sent_through: FxHashMap<(Term, Member), Index>,
}

impl Evidence {
    /// For a run with these settings.
    pub fn new(replicas: usize, tuning: &Tuning) -> Evidence {
        let variations = [
            Variation::Nothing,
            Variation::Interval(Micros(longest_heartbeat_us(tuning))),
            Variation::Without(Cause::Confirm),
            Variation::Without(Cause::Commit),
            Variation::Rotation,
        ];
        Evidence {
            heartbeat_interval: tuning.heartbeat_interval(),
            replicas,
            models: variations
                .map(|it| HeartbeatModel::new(replicas, tuning.heartbeat_interval(), it)),
            answered: vec![vec![Micros(0); replicas]; replicas],
            ..Evidence::default()
        }
    }

    /// Processes a record of a replica.
    pub fn record(&mut self, record: &Record, phases: &Phases) {
        match record.fact {
            Fact::Sent { to, kind: Kind::Append, .. } => {
                for to in to.receivers(record.source, self.replicas).iter() {
                    self.on_append(record, to, phases.now());
                }
            }
            Fact::State(event) => self.on_state(record.source, event, phases),
            _ => {}
        }
    }

    fn on_append(&mut self, record: &Record, to: Member, phase: Phase) {
        let Fact::Sent { number, why, term, first, entries, .. } = record.fact else { return };
        let (at, from) = (record.at, record.source);
        let through = last_index(Kind::Append, first, entries);
        let is_small_lag = (1..=ample_lag(self.replicas)).contains(&entries.into());
        match why {
            Why::Own(Cause::Heartbeat) => self.heartbeats += 1,
            Why::Own(Cause::CatchUp) if phase == Phase::Steady && is_small_lag => {
                self.needless_catch_ups += 1;
                self.needless.insert((from, number, to));
            }
            Why::Own(Cause::Resend) => {
                self.settle_before(at);
                let (messages, early) = (1, false);
                self.resends.push(Resend { term, number, to, through, at, messages, early });
            }
            _ => {}
        }
        if entries > 0 {
            let before = self.sent_through.entry((term, to)).or_default();
            self.entries_sent_again +=
                (*before + 1).saturating_sub(first).min(Index::from(entries));
            *before = through.max(*before);
        }
        if why != Why::Own(Cause::Heartbeat) {
            for model in &mut self.models {
                model.append(at, from, to, term, why.cause());
            }
        }
    }

    fn on_state(&mut self, source: Member, event: Event, phases: &Phases) {
        match event {
            Event::BecamePreCandidate { .. } => self.pre_candidacies += 1,
            Event::BecameCandidate { .. } => self.candidacies += 1,
            Event::BecameLeader { .. } => {
                self.begins_with_leader |= self.elections == 0 && self.candidacies == 0;
                self.elections += 1;
                self.answered[source.rank()].fill(Micros(0));
            }
            Event::SteppedDown { reason: Deposed::HigherTerm, .. }
                if !phases.has_other_leader(source) =>
            {
                self.disrupted += 1;
            }
            _ => {}
        }
    }

    /// Notes that an answer or a relay was sent for a message.
    pub fn on_sent_for(&mut self, hop: &Hop) {
        let number = hop.sending.number;
        match hop.sending.why {
            Why::Own(Cause::CatchUp) => {
                let needless = self.needless.remove(&(hop.from, number, hop.to));
                self.needless_catch_ups += u64::from(needless);
            }
            Why::Own(Cause::Heartbeat) => self.heartbeat_answers += 1,
            Why::Own(Cause::Resend) => {
                let sent = (hop.sending.term, number, hop.to);
                let same = |resend: &&mut Resend| (resend.term, resend.number, resend.to) == sent;
                if let Some(resend) = self.resends.iter_mut().find(same) {
                    resend.messages += 1;
                }
            }
            _ => {}
        }
    }

    /// Samples a message's one-way delay.
    pub fn note_way(&mut self, hop: &Hop) {
        let took = hop.received_at.since(hop.sending.at);
        self.fastest_way = Some(self.fastest_way.map_or(took, |fastest| fastest.min(took)));
        if self.one_ways_us.len() < MAX_SAMPLES {
            self.one_ways_us.push(took.0);
        }
    }

    /// Notes that a message was received.
    pub fn on_delivery(&mut self, hop: &Rc<Hop>, leaderships: &Leaderships) {
        self.note_way(hop);
        if let Why::Ack(of) = hop.sending.why
            && hop.sending.kind == Kind::AppendReply
        {
            self.on_acknowledgement(of, hop, leaderships);
        }
    }

    fn on_acknowledgement(&mut self, of: Cause, hop: &Rc<Hop>, leaderships: &Leaderships) {
        let leader = hop.to;
        if leaderships.led_by(leader) != Some(hop.sending.term) {
            return;
        }
        let began = hop.first().sending;
        if self.round_trips_us.len() < MAX_SAMPLES {
            self.round_trips_us.push(hop.received_at.since(began.at).0);
        }
        let is_on_the_way = |member: Member| hop.back().any(|hop| hop.to == member);
        let through = hop.sending.through();
        for resend in &mut self.resends {
            resend.early |= resend.term == began.term
                && began.number < resend.number
                && through >= resend.through
                && is_on_the_way(resend.to);
        }
        let committed = leaderships.committed_through(hop.sending.term);
        if of == Cause::Heartbeat && through <= committed && self.is_fresh(leader, began.at) {
            self.surplus_answers += 1;
        }
        let answered = &mut self.answered[leader.rank()];
        for hop in hop.back().filter(|hop| hop.to != leader) {
            let at = &mut answered[hop.to.rank()];
            *at = began.at.max(*at);
        }
    }

    /// Whether a quorum answered `leader` so recently that a heartbeat at `at` needed no reply.
    fn is_fresh(&self, leader: Member, at: Micros) -> bool {
        let mut newest = self.answered[leader.rank()].clone();
        newest.sort_unstable_by(|one, other| other.cmp(one));
        let quorum_at = newest.get(self.replicas / 2 - 1).copied().unwrap_or_default();
        quorum_at > Micros(0) && at <= quorum_at + Micros(self.heartbeat_interval.0 / 2)
    }

    /// Counts the resends to which all answers have arrived at `now`.
    fn settle_before(&mut self, now: Micros) {
        let settled = self.resends.partition_point(|resend| now.since(resend.at) > SETTLED_AFTER);
        for resend in self.resends.drain(..settled) {
            if resend.early {
                self.early_resends += 1;
                self.early_resend_messages += resend.messages;
            } else {
                self.needed_resends += 1;
            }
        }
    }

    /// How many heartbeats are needed in addition to the appends, in this `variation` of the run.
    pub fn needed_heartbeats(&self, variation: Variation) -> u64 {
        let model = self.models.iter().find(|model| model.different == variation);
        model.expect("each variation that a check asks for has a model").heartbeats
    }

    /// The run is over at `end`.
    pub fn finish(&mut self, end: Micros) {
        self.settle_before(Micros::NEVER);
        for model in &mut self.models {
            model.finish(end);
        }
        self.long_round_trip_us = of_unsorted(&mut self.round_trips_us, 0.999).unwrap_or(0);
        self.one_way_us = of_unsorted(&mut self.one_ways_us, 0.5).unwrap_or(0);
    }
}

#[cfg(test)]
mod tests;
