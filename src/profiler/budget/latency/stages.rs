//! The stages of one request: what was recorded of it, cut at its milestones.

use laconic_raft::{Index, Member, Micros, Term, Why};
use laconic_records::AnswerKind;
use strum::Display;

use crate::disks::Disks;
use crate::leaderships::EntryTrack;
use crate::message::Hop;

/// What replicas recorded of one request and its answer.
#[derive(Clone, Debug)]
pub struct Trace {
    pub asked_at: Micros,
    pub asked_of: Member,
    pub answered_at: Micros,
    pub answered_by: Member,
    pub outcome: AnswerKind,
    /// Term and index of the put's entry; (0, 0) if it is not a put that was answered `ok`.
    pub place: (Term, Index),
    /// The put's entry, if it is known. A read that waited has only the `first_answer`, which is
    /// the answer that released it.
    pub entry: EntryTrack,
}

impl Trace {
    /// The hops of the first acknowledgement, from the leader and back.
    pub fn way(&self) -> Vec<&Hop> {
        self.entry.first_answer.as_deref().map(Hop::way).unwrap_or_default()
    }
}

/// One stage of a latency, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
#[strum(serialize_all = "lowercase")]
pub enum Stage {
    Request,
    Queued,
    Batched,
    /// A hop of the acknowledgement's way, counted from 1.
    #[strum(to_string = "hop {0}")]
    Hop(u64),
    #[strum(to_string = "quorum wait")]
    QuorumWait,
    /// Time spent waiting for syncs. It is subtracted from the earlier stages.
    Synced,
    Applied,
    Answered,
}

/// The time of each stage, in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stages {
    pub request: i64,
    pub queued: i64,
    pub batched: i64,
    pub hops: Vec<i64>,
    pub quorum_wait: i64,
    /// `None`: no replica of the run has a disk.
    pub synced: Option<i64>,
    pub applied: i64,
    pub answered: i64,
}

/// A replica that a request waits for, from when until when.
type Wait = (Member, Micros, Micros);

/// The replicas that a message waited for: its sender until it left, then its receiver. A leader's
/// own appends leave before it syncs (rule R35), so they do not wait for the sender.
fn waits(hop: &Hop, disks: &Disks) -> [Wait; 2] {
    let Hop { from, to, left_by, received_at, .. } = *hop;
    let since = hop.before.as_ref().map_or(hop.sending.at, |before| before.received_at);
    let until = match hop.sending.why {
        Why::Own(_) => since,
        _ => disks.stored_at(from, hop.sending.at).map_or(left_by, |stored| stored.min(left_by)),
    };
    [(from, since, until), (to, left_by, received_at)]
}

impl Stages {
    /// Each stage begins where the previous one ends. An unknown or out-of-order milestone takes no
    /// time. A replica does nothing else while it syncs, so time spent waiting for a syncing
    /// replica counts as `synced`.
    pub fn of(invoked_at: Micros, trace: &Trace, answered_at: Micros, disks: &Disks) -> Stages {
        let (mut reached, mut synced) = (invoked_at, 0);
        let mut until = |milestone: Option<Micros>, waits: &[Wait]| {
            let milestone = milestone.unwrap_or(reached).clamp(reached, answered_at);
            let took = milestone.since(reached).0 as i64;
            let syncing = |(member, from, to): &Wait| {
                disks.syncing(*member, reached.max(*from), milestone.min(*to)).0 as i64
            };
            // Clocks that disagree could let two waits overlap.
            let of_disks = waits.iter().map(syncing).sum::<i64>().min(took);
            synced += of_disks;
            reached = milestone;
            took - of_disks
        };
        let way = trace.way();
        let began_at = way.first().map(|hop| hop.sending.at);
        let asked = [(trace.asked_of, invoked_at, trace.asked_at)];
        let mut stages =
            Stages { request: until(Some(trace.asked_at), &asked), ..Stages::default() };
        if trace.place.1 > 0 {
            stages.queued = until(Some(trace.entry.appended_at), &[]);
            stages.batched = until(trace.entry.batched_at, &[]);
            stages.quorum_wait = until(began_at, &[]);
        } else {
            stages.queued = until(began_at.or(Some(trace.answered_at)), &[]);
        }
        let hop = |hop: &&Hop| until(Some(hop.received_at), &waits(hop, disks));
        stages.hops = way.iter().map(hop).collect();
        let committed_at = trace.entry.committed_at.unwrap_or(trace.answered_at);
        let rest = match trace.entry.committing.as_deref().filter(|_| disks.syncs > 0) {
            Some(last) => last.way().into_iter().flat_map(|hop| waits(hop, disks)).collect(),
            None => vec![(trace.answered_by, invoked_at, committed_at)],
        };
        stages.quorum_wait += until(Some(committed_at), &rest);
        stages.applied = until(Some(trace.answered_at), &[]);
        stages.answered = until(Some(answered_at), &[]);
        stages.synced = (disks.syncs > 0).then_some(synced);
        stages
    }

    /// Each stage with its time in microseconds, in order.
    pub fn each(&self) -> impl Iterator<Item = (Stage, i64)> {
        let first = [
            (Stage::Request, self.request),
            (Stage::Queued, self.queued),
            (Stage::Batched, self.batched),
        ];
        let hops = self.hops.iter().zip(1..).map(|(took, hop)| (Stage::Hop(hop), *took));
        let synced = self.synced.map(|took| (Stage::Synced, took));
        let last = [(Stage::Applied, self.applied), (Stage::Answered, self.answered)];
        let quorum = [(Stage::QuorumWait, self.quorum_wait)];
        first.into_iter().chain(hops).chain(quorum).chain(synced).chain(last)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::disks::example as disks;
    use crate::message::example::hop;

    fn trace(times: [u64; 8], place: (Term, Index)) -> Trace {
        let [asked, taken, batched, sent, there, back, committed, answered] = times;
        Trace {
            asked_at: Micros(asked),
            asked_of: Member(0),
            answered_at: Micros(answered),
            answered_by: Member(0),
            outcome: AnswerKind::Ok,
            place,
            entry: EntryTrack {
                appended_at: Micros(taken),
                batched_at: Some(Micros(batched)),
                first_answer: Some(hop(there, back, Some(hop(sent, there, None)))),
                committed_at: Some(Micros(committed)),
                ..EntryTrack::default()
            },
        }
    }

    const TIMES: [u64; 8] = [110, 125, 130, 131, 160, 200, 250, 250];

    #[test]
    fn each_stage_takes_what_lies_between_its_milestones() {
        let stages = Stages::of(Micros(100), &trace(TIMES, (1, 1)), Micros(270), &Disks::default());
        let wanted = Stages {
            request: 10,
            queued: 15,
            batched: 5,
            hops: vec![29, 40],
            quorum_wait: 51,
            synced: None,
            applied: 0,
            answered: 20,
        };
        assert_eq!(stages, wanted);
    }

    #[test]
    fn syncs_of_who_had_to_act_next_are_a_stage_of_their_own() {
        // The request finds the leader syncing. While its own copy is synced the append is on its
        // way and synced there; the answer comes when the leader syncs still. What the follower
        // syncs after it has answered delays nobody.
        let leader = [(0, 95, 108), (0, 131, 190)];
        let follower = [(1, 161, 175), (1, 176, 199)];
        let of_ways = disks(&[leader, follower].concat());
        let told = |trace: &Trace, disks: &Disks| {
            let stages = Stages::of(Micros(100), trace, Micros(270), disks);
            (stages.request, stages.hops, stages.quorum_wait, stages.synced)
        };
        let mut trace = trace(TIMES, (1, 1));
        assert_eq!(told(&trace, &of_ways), (2, vec![29, 16], 51, Some(8 + 14 + 10)));
        // What the quorum lacked was the leader's own copy, or the answer of one that synced.
        let late = disks(&[(0, 205, 230), (1, 220, 240)]);
        assert_eq!(told(&trace, &late), (10, vec![29, 40], 51 - 25, Some(25)));
        trace.entry.committing = Some(hop(210, 250, Some(hop(201, 210, None))));
        assert_eq!(told(&trace, &late), (10, vec![29, 40], 51 - 10, Some(10)));
    }

    proptest! {
        /// This holds for any order of the milestones, also with clocks that disagree.
        #[test]
        fn stages_add_up_to_the_latency(
            times in prop::array::uniform8(0..1_000u64),
            index in 0..2u64,
            invoked in 0..1_000u64,
            latency in 0..1_000u64,
            syncs in prop::collection::vec((0..2u8, 0..100u64, 0..100u64), 0..20),
        ) {
            let answered = Micros(invoked + latency);
            let mut over = [0; 2];
            let syncs = syncs.into_iter().map(|(member, pause, took)| {
                let from = over[usize::from(member)] + pause;
                over[usize::from(member)] = from + took;
                (member, from, from + took)
            });
            let disks = disks(&syncs.collect::<Vec<_>>());
            let stages = Stages::of(Micros(invoked), &trace(times, (1, index)), answered, &disks);
            prop_assert!(stages.each().all(|(_, took)| took >= 0));
            prop_assert_eq!(stages.each().map(|(_, took)| took).sum::<i64>(), latency as i64);
        }
    }
}
