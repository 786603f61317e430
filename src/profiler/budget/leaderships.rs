//! What leaders did with their entries, term by term: when each came into the log, with which batch
//! it was sent, whose acknowledgement came first, and when it was committed. A term has one leader
//! (§5.2), so a term names a leadership.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use laconic_model::bounds::{LedSpan, Wait};
use laconic_raft::{Cause, Event, Index, Member, MemberSet, Micros, Term, Why};
use laconic_records::{Fact, Record};

use super::message::{Hop, Sending, last_index};

/// How many entries and batches of a leadership are remembered below its commit index. Late answers
/// still name them.
const REMEMBERED: usize = 1 << 16;

/// The tracked state of an entry.
#[derive(Clone, Debug, Default)]
pub struct EntryTrack {
    /// Its place in the list of all arrivals.
    pub arrival: usize,
    /// When it came into the leader's log.
    pub appended_at: Micros,
    /// When its batch was sent.
    pub batched_at: Option<Micros>,
    /// The first acknowledgement that covers it, with the hops that led to it.
    pub first_answer: Option<Rc<Hop>>,
    /// When the leader committed it.
    pub committed_at: Option<Micros>,
    /// The acknowledgement that committed it; `None` if the leader's own sync did.
    pub committing: Option<Rc<Hop>>,
}

/// The tracked state of a batch.
#[derive(Clone, Debug, Default)]
struct BatchTrack {
    last: Index,
    batch: Batch,
    /// The paths of the acknowledgements from the first f followers, and the members on them.
    ways: Vec<Rc<Hop>>,
    acknowledged_by: MemberSet,
    is_committed: bool,
}

/// The acknowledgement paths that committed a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    /// Number of hops of the longest way, there and back.
    pub hops: u64,
    /// Messages on these ways that are not counted as sent for the batch: those of other batches,
    /// heartbeats, and rounds for reads.
    pub others: u64,
}

/// What a batch has cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Messages sent for it: its appends, relays, resends, and their answers.
    pub messages: u64,
    /// What committed it; `None` if it was not committed, or part of that was not recorded.
    pub proof: Option<Proof>,
}

/// One leader's term.
#[derive(Debug)]
struct Leadership {
    leader: Member,
    since: Micros,
    until: Option<Micros>,
    /// Index of the first entry in `entries`.
    base: Index,
    entries: VecDeque<EntryTrack>,
    batches: VecDeque<BatchTrack>,
    /// The newest acknowledgement.
    answer: Option<Rc<Hop>>,
    answered_through: Index,
    committed_through: Index,
    batched_through: Index,
}

/// All leaderships of a run.
#[derive(Debug, Default)]
pub struct Leaderships {
    replicas: usize,
    leaderships: BTreeMap<Term, Leadership>,
    /// The term that each present leader leads.
    leading: BTreeMap<Member, Term>,
    arrivals: Vec<PutArrival>,
    batches: Vec<Batch>,
    /// From each time on: the replicas that live, and the majority side of the partition (empty: no
    /// partition).
    reach: Vec<(Micros, MemberSet, MemberSet)>,
}

/// A put that came into a leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PutArrival {
    /// When it came into the log.
    pub at: Micros,
    /// When its batch was sent, if it was.
    pub sent_at: Option<Micros>,
    /// When this leader committed it, if it did.
    pub committed_at: Option<Micros>,
}

impl Leaderships {
    /// For `replicas` replicas that all live.
    pub fn new(replicas: usize) -> Leaderships {
        let reach = vec![(Micros(0), MemberSet::all(replicas), MemberSet::EMPTY)];
        Leaderships { replicas, reach, ..Leaderships::default() }
    }

    /// Processes a record of a replica.
    pub fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::State(event) => self.on_state(record.at, record.source, event),
            Fact::Taken { index, term, .. } if self.led_by(record.source) == Some(term) => {
                self.on_taken(record.at, term, index);
            }
            Fact::Sent { to, kind, why, term, first, entries, .. } => {
                let receivers = to.receivers(record.source, self.replicas).len() as u64;
                let through = last_index(kind, first, entries);
                self.on_sent(why, term, through, receivers);
            }
            Fact::Killed { member, .. } => {
                self.end(member, record.at);
                self.turn(record.at, |living, _| living.remove(member));
            }
            Fact::Began { .. } => self.turn(record.at, |living, _| living.insert(record.source)),
            Fact::Partitioned { majority } => self.turn(record.at, |_, side| *side = majority),
            _ => {}
        }
    }

    /// The term that `member` leads; `None` if it does not lead.
    pub fn led_by(&self, member: Member) -> Option<Term> {
        self.leading.get(&member).copied()
    }

    /// The index up to which `term`'s leader has committed.
    pub fn committed_through(&self, term: Term) -> Index {
        self.leaderships.get(&term).map_or(0, |leadership| leadership.committed_through)
    }

    /// The tracked state of an entry.
    pub fn entry(&self, term: Term, index: Index) -> Option<&EntryTrack> {
        let leadership = self.leaderships.get(&term)?;
        leadership.entries.get(index.checked_sub(leadership.base)? as usize)
    }

    /// Notes that a message was received. An acknowledgement may be the first for some entries.
    pub fn on_delivery(&mut self, hop: &Rc<Hop>) {
        let Sending { why, term, .. } = hop.sending;
        let is_for_leader = matches!(why, Why::Ack(_)) && self.led_by(hop.to) == Some(term);
        let Some(leadership) = self.leaderships.get_mut(&term).filter(|_| is_for_leader) else {
            return;
        };
        leadership.answer = Some(hop.clone());
        let through = hop.sending.through().min(leadership.batched_through);
        let first = (leadership.answered_through + 1).max(leadership.base);
        for entry in leadership.tracked(first, through) {
            entry.first_answer = Some(hop.clone());
        }
        leadership.answered_through = leadership.answered_through.max(through);

        let covered = leadership.batches.partition_point(|track| track.last <= through);
        let newest_first = leadership.batches.range_mut(..covered).rev();
        for track in newest_first.take_while(|track| !track.is_committed) {
            track.acknowledge(hop, self.replicas / 2);
        }
    }

    fn on_state(&mut self, at: Micros, source: Member, event: Event) {
        match event {
            Event::BecameLeader { term, opened, .. } => {
                self.leaderships.insert(term, Leadership::new(source, at, opened));
                self.leading.insert(source, term);
            }
            Event::SteppedDown { .. } => self.end(source, at),
            Event::BatchSent { first, last } => self.on_batch(at, source, first, last),
            Event::Committed { through } => self.on_committed(at, source, through),
            _ => {}
        }
    }

    fn end(&mut self, leader: Member, at: Micros) {
        let leadership =
            self.leading.remove(&leader).and_then(|term| self.leaderships.get_mut(&term));
        if let Some(leadership) = leadership {
            leadership.until = Some(at);
            self.batches.extend(leadership.batches.drain(..).map(|track| track.batch));
        }
    }

    fn turn(&mut self, at: Micros, change: impl Fn(&mut MemberSet, &mut MemberSet)) {
        if let Some((_, mut living, mut side)) = self.reach.last().copied() {
            change(&mut living, &mut side);
            self.reach.push((at, living, side));
        }
    }

    fn on_taken(&mut self, at: Micros, term: Term, index: Index) {
        let Some(leadership) = self.leaderships.get_mut(&term) else {
            return;
        };
        if index != leadership.base + leadership.entries.len() as Index {
            // Records are missing, so what was known about earlier entries is of no use.
            leadership.entries.clear();
            leadership.base = index;
        }
        let entry = EntryTrack { arrival: self.arrivals.len(), appended_at: at, ..<_>::default() };
        leadership.entries.push_back(entry);
        self.arrivals.push(PutArrival { at, sent_at: None, committed_at: None });
        if leadership.entries.len() > REMEMBERED {
            leadership.entries.pop_front();
            leadership.base += 1;
        }
    }

    fn on_batch(&mut self, at: Micros, leader: Member, first: Index, last: Index) {
        let Some(leadership) = self.led_by(leader).and_then(|it| self.leaderships.get_mut(&it))
        else {
            return;
        };
        for entry in leadership.tracked(first, last) {
            entry.batched_at = Some(at);
            self.arrivals[entry.arrival].sent_at = Some(at);
        }
        leadership.batched_through = last;
        leadership.batches.push_back(BatchTrack { last, ..BatchTrack::default() });
        if leadership.batches.len() > REMEMBERED {
            self.batches.extend(leadership.batches.pop_front().map(|track| track.batch));
        }
    }

    fn on_committed(&mut self, at: Micros, leader: Member, through: Index) {
        let Some(leadership) = self.led_by(leader).and_then(|it| self.leaderships.get_mut(&it))
        else {
            return;
        };
        // All of a step happens at one time.
        let committing = leadership.answer.clone().filter(|hop| hop.received_at == at);
        for entry in leadership.tracked(leadership.committed_through + 1, through) {
            entry.committed_at = Some(at);
            entry.committing.clone_from(&committing);
            self.arrivals[entry.arrival].committed_at = Some(at);
        }
        leadership.committed_through = through;
        let covered = leadership.batches.partition_point(|track| track.last <= through);
        let newest_first = leadership.batches.range_mut(..covered).rev();
        for track in newest_first.take_while(|track| !track.is_committed) {
            track.is_committed = true;
            track.batch.proof = track.prove(self.replicas / 2);
        }
    }

    /// A message was sent for a batch if its range, or the range that it answers, ends where the
    /// batch does.
    fn on_sent(&mut self, why: Why, term: Term, through: Index, receivers: u64) {
        if !is_for_batches(why) {
            return;
        }
        if let Some(leadership) = self.leaderships.get_mut(&term) {
            let place = leadership.batches.partition_point(|batch| batch.last < through);
            if let Some(track) = leadership.batches.get_mut(place).filter(|it| it.last == through) {
                track.batch.messages += receivers;
            }
        }
    }

    /// The run is over at `end`.
    pub fn finish(mut self, end: Micros) -> PastLeaderships {
        for leadership in self.leaderships.values_mut() {
            self.batches.extend(leadership.batches.drain(..).map(|track| track.batch));
        }
        PastLeaderships { spans: self.spans(end), arrivals: self.arrivals, batches: self.batches }
    }

    /// The periods with one leader and a fixed set of reachable replicas. A crash or partition
    /// splits a period. A leadership ends when the next one begins, even if its leader does not
    /// know that yet.
    fn spans(&self, end: Micros) -> Vec<LedSpan> {
        let mut spans = Vec::new();
        let mut leaderships = self.leaderships.values().peekable();
        while let Some(leadership) = leaderships.next() {
            let next = leaderships.peek().map_or(end, |next| next.since);
            let until = leadership.until.unwrap_or(end).min(next).min(end);
            for (place, (begin, living, side)) in self.reach.iter().enumerate() {
                let over = self.reach.get(place + 1).map_or(end, |(at, _, _)| *at);
                let (from, to) = (leadership.since.max(*begin), until.min(over));
                if from < to {
                    let listeners = listeners(leadership.leader, *living, *side);
                    spans.push(LedSpan { from, to, listeners });
                }
            }
        }
        spans
    }
}

/// Whether messages sent for this reason serve batches.
fn is_for_batches(why: Why) -> bool {
    !matches!(why, Why::Reject(_)) && matches!(why.cause(), Cause::Replicate | Cause::Resend)
}

/// How many of `living` could hear `leader` during the partition with the majority `side`.
fn listeners(leader: Member, living: MemberSet, side: MemberSet) -> u64 {
    let hears = |member: &Member| {
        *member != leader && (side.is_empty() || side.contains(*member) == side.contains(leader))
    };
    living.iter().filter(hears).count() as u64
}

/// What all leaders did in the run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PastLeaderships {
    /// The times in which one replica led, in order.
    pub spans: Vec<LedSpan>,
    /// All puts that came into a leader's log, in order.
    pub arrivals: Vec<PutArrival>,
    /// All batches.
    pub batches: Vec<Batch>,
}

impl PastLeaderships {
    /// How long each put could wait for its batch with this `linger`. A put that found the pipeline
    /// full has waited longer, and could share a batch with the others that waited.
    pub fn waits(&self, linger: Micros) -> Vec<Wait> {
        let wait = |put: &PutArrival| {
            let until = put.sent_at.unwrap_or(put.at).max(put.at + linger);
            Wait { from: put.at, until }
        };
        self.arrivals.iter().map(wait).collect()
    }
}

impl Leadership {
    fn new(leader: Member, since: Micros, opened: Index) -> Leadership {
        Leadership {
            leader,
            since,
            until: None,
            base: opened + 1,
            entries: VecDeque::new(),
            batches: VecDeque::new(),
            answer: None,
            answered_through: opened,
            committed_through: 0,
            batched_through: opened,
        }
    }

    /// The tracked entries from index `first` to `last`. The range may be much larger than the
    /// tracked part.
    fn tracked(&mut self, first: Index, last: Index) -> impl Iterator<Item = &mut EntryTrack> {
        let known = self.entries.len();
        let place = |index: Index| (index.saturating_sub(self.base) as usize).min(known);
        let (from, to) = (place(first), place(last + 1));
        self.entries.range_mut(from.min(to)..to)
    }
}

impl BatchTrack {
    /// Notes an acknowledgement that covers the batch. All members on its way hold the batch.
    fn acknowledge(&mut self, last: &Rc<Hop>, others_needed: usize) {
        let began_here = last.first().from == last.to;
        if !began_here || self.acknowledged_by.len() >= others_needed {
            return;
        }
        let before = self.acknowledged_by.len();
        let others = last.back().map(|hop| hop.to).filter(|member| *member != last.to);
        others.for_each(|member| self.acknowledged_by.insert(member));
        if self.acknowledged_by.len() > before {
            self.ways.push(last.clone());
        }
    }

    /// What committed the batch. Each of the f others was reached by a message of the ways, and
    /// each way ends with one more message. Together with those sent for the batch they are never
    /// fewer than the floor of design §3 for the longest way.
    fn prove(&mut self, others_needed: usize) -> Option<Proof> {
        let ways = std::mem::take(&mut self.ways);
        if self.acknowledged_by.len() < others_needed {
            return None;
        }
        let ways: Vec<Vec<&Hop>> = ways.iter().map(|last| last.way()).collect();
        let hops = ways.iter().map(Vec::len).max()? as u64;
        let others = ways.iter().flatten().filter(|hop| !self.is_sent_for(&hop.sending));
        let others: BTreeSet<_> = others.map(|hop| hop.id()).collect();
        Some(Proof { hops, others: others.len() as u64 })
    }

    /// Whether a message of its leadership is counted as sent for the batch.
    fn is_sent_for(&self, sending: &Sending) -> bool {
        is_for_batches(sending.why) && sending.through() == self.last
    }
}

#[cfg(test)]
mod tests;
