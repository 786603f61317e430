//! Where the time of each answered request went. Each stage begins where the one before it ends, so
//! the stages add up to the latency exactly.
//!
//! - `request`: from the client's sending until a replica receives it;
//! - `queued`: until it is in a leader's log (for a read, until the round that proves it begins);
//! - `batched`: until its batch is sent;
//! - `hop 1` and so on: the way of the first acknowledgement that covers it, there and back;
//! - `quorum wait`: until enough others have acknowledged, resends included;
//! - `synced`, if replicas have disks: time spent waiting for syncs, subtracted from the stages
//!   above;
//! - `applied`: until it is answered. That happens in the step of the commit, so it takes 0 by that
//!   step's clock, unless answers are paced (rule R27);
//! - `answered`: until the client reads the answer.

mod stages;

use std::collections::BTreeMap;
use std::rc::Rc;

use laconic_raft::{Kind, Member, Micros};
use laconic_records::{AnswerKind, ClientRequest, Fact, Record, RequestId};
use laconic_util::percentile;
use laconic_util::words::time;
use rustc_hash::FxHashMap;

use super::disks::Disks;
use super::leaderships::{EntryTrack, Leaderships};
use super::message::Hop;
use super::report::{Distribution, LatencyRow, RequestStory, StageRow};
use stages::{Stage, Stages, Trace};

/// The state of a request during the analysis.
#[derive(Clone, Copy, Debug)]
struct Request {
    /// When and where it was last received. If only its answer was recorded, the answer's time and
    /// replica.
    asked: (Micros, Member),
    /// The place of the latest answer to it.
    latest: Option<usize>,
}

/// Follows requests through the records.
#[derive(Debug, Default)]
pub struct Requests {
    /// A single map, because cache misses in lookups dominate the cost of a long run.
    requests: FxHashMap<RequestId, Request>,
    /// All answers, each with the place of the one before it to the same request.
    traces: Vec<(Trace, Option<usize>)>,
    /// By replica: the message with which its current step began.
    handling: Vec<Option<Rc<Hop>>>,
}

impl Requests {
    /// For a run of `replicas` replicas.
    pub fn new(replicas: usize) -> Requests {
        Requests { handling: vec![None; replicas], ..Requests::default() }
    }

    /// Notes that a step of `by` begins.
    pub fn begin_step(&mut self, by: Member) {
        self.handling[by.rank()] = None;
    }

    /// Notes that the step began with this message.
    pub fn on_delivery(&mut self, hop: &Rc<Hop>) {
        self.handling[hop.to.rank()] = Some(hop.clone());
    }

    /// Processes a record of a replica.
    pub fn record(&mut self, record: &Record, leaderships: &Leaderships) {
        match record.fact {
            Fact::Asked { request, .. } => {
                let asked = (record.at, record.source);
                let request = self.requests.entry(request);
                request
                    .and_modify(|request| request.asked = asked)
                    .or_insert(Request { asked, latest: None });
            }
            Fact::Answered { request, outcome, index, term, .. } => {
                let untold = Request { asked: (record.at, record.source), latest: None };
                let request = self.requests.entry(request).or_insert(untold);
                let before = request.latest.replace(self.traces.len());
                let (asked_at, asked_of) = request.asked;
                let handling = &self.handling[record.source.rank()];
                let mut entry = EntryTrack::default();
                if let Some(tracked) = leaderships.entry(term, index) {
                    entry = tracked.clone();
                    if entry.committed_at.is_none() {
                        // A leader answers before it records the commit, in the same step.
                        entry.committing.clone_from(handling);
                    }
                } else if index == 0 && outcome == AnswerKind::Ok {
                    // A read that waited was released by the answer that this step handles.
                    entry.first_answer = handling.clone().filter(|hop| {
                        hop.sending.kind == Kind::AppendReply && hop.received_at > asked_at
                    });
                }

                let (answered_at, answered_by, place) = (record.at, record.source, (term, index));
                let trace =
                    Trace { asked_at, asked_of, answered_at, answered_by, outcome, place, entry };
                self.traces.push((trace, before));
            }
            _ => {}
        }
    }

    /// The stages of every answered request, the story of the one at the 99th percentile, and how
    /// many answered requests have no records.
    pub fn finish(
        &self,
        requests: &[ClientRequest],
        disks: &Disks,
    ) -> (Vec<LatencyRow>, Option<RequestStory>, u64) {
        let mut told = Vec::new();
        let mut untraced = 0;
        // The last one first: see `trace`.
        let mut reached = FxHashMap::default();
        for request in requests.iter().rev() {
            let Some((answered_at, answer)) = request.answered() else {
                continue;
            };
            match self.trace(request, answered_at, answer, &mut reached) {
                Some(trace) => told.push(TracedRequest {
                    request,
                    trace,
                    stages: Stages::of(request.invoked_at(), trace, answered_at, disks),
                    latency: answered_at.since(request.invoked_at()),
                }),
                None => untraced += 1,
            }
        }
        told.reverse();
        let kinds = ["all", "put", "get", "sent on"];
        let rows = kinds.into_iter().filter_map(|kind| row(kind, &told));
        let rows = rows.collect();
        told.sort_by_key(|told| told.latency);
        let story = told.get(percentile::place(told.len(), 0.99)).map(TracedRequest::story);
        (rows, story, untraced)
    }

    /// The trace of the answer that the client read: the latest one given until `by`. Many requests
    /// may share an ID, so `reached` remembers where the last search for each ID ended.
    fn trace(
        &self,
        request: &ClientRequest,
        by: Micros,
        answer: AnswerKind,
        reached: &mut FxHashMap<RequestId, (Micros, usize)>,
    ) -> Option<&Trace> {
        let latest = self.requests.get(&request.request)?.latest?;
        let known = reached.get(&request.request).filter(|(until, _)| by <= *until);
        let from = known.map_or(latest, |(_, place)| *place);
        let before = |place: &usize| self.traces[*place].1;
        let in_time = std::iter::successors(Some(from), before)
            .find(|place| self.traces[*place].0.answered_at <= by);
        if let Some(place) = in_time.filter(|place| *place != latest) {
            reached.insert(request.request, (by, place));
        }
        let fits = |place: &usize| self.traces[*place].0.outcome == answer;
        let read = std::iter::successors(in_time, before).find(fits);
        Some(&self.traces[read.unwrap_or(latest)].0)
    }
}

/// A request with all that is known about it.
struct TracedRequest<'a> {
    request: &'a ClientRequest,
    trace: &'a Trace,
    stages: Stages,
    latency: Micros,
}

impl TracedRequest<'_> {
    fn kind(&self) -> &'static str {
        match self.trace.outcome {
            AnswerKind::Ok => self.request.operation.name(),
            _ => "sent on",
        }
    }

    fn story(&self) -> RequestStory {
        let TracedRequest { request, trace, stages, latency } = self;
        let what = request.operation.name();
        let told = |us: i64| time(us as f64);
        let mut lines = vec![
            format!(
                "Client {} sent the {what} {:016x} at {} s and got its {} after {}.",
                request.client,
                request.request,
                request.invoked_at(),
                trace.outcome.name(),
                time(latency.0 as f64)
            ),
            format!("Replica {} received it after {}.", trace.asked_of, told(stages.request)),
        ];
        if stages.queued > 0 {
            lines.push(format!("It waited there {} to be served.", told(stages.queued)));
        }
        if trace.place.1 > 0 {
            let (term, index) = trace.place;
            lines.push(format!(
                "It was appended at index {index}, term {term}, and waited {} for its batch.",
                told(stages.batched)
            ));
        }
        for (hop, took) in trace.way().iter().zip(&stages.hops) {
            let why = hop.sending.why.words();
            lines.push(format!("{} to {} ({why}): {}.", hop.from, hop.to, told(*took)));
        }
        if stages.quorum_wait > 0 {
            lines.push(format!("The rest of the quorum took {}.", told(stages.quorum_wait)));
        }
        if let Some(synced @ 1..) = stages.synced {
            lines.push(format!("Disk syncs delayed it by {}.", told(synced)));
        }
        let by = trace.answered_by;
        let answered = told(stages.answered);
        lines.push(format!("The answer of {by} took {answered} to the client."));
        RequestStory {
            request: format!("{:016x}", request.request),
            latency_us: latency.0,
            stages: stages.each().map(|(stage, took)| (stage.to_string(), took)).collect(),
            lines,
        }
    }
}

/// Where the time of the requests of `kind` went; `None` if there are none.
fn row(kind: &'static str, told: &[TracedRequest<'_>]) -> Option<LatencyRow> {
    let of_kind: Vec<&TracedRequest<'_>> =
        told.iter().filter(|told| kind == "all" || told.kind() == kind).collect();
    let total = distribution(of_kind.iter().map(|told| told.latency.0).collect())?;
    let mut by_stage: BTreeMap<Stage, Vec<u64>> = BTreeMap::new();
    for (stage, took) in of_kind.iter().flat_map(|told| told.stages.each()) {
        let times = by_stage.entry(stage).or_insert_with(|| Vec::with_capacity(of_kind.len()));
        times.push(took as u64);
    }
    let stages = by_stage.into_iter().filter_map(|(stage, mut times)| {
        // Requests without this hop spent no time in it.
        times.resize(of_kind.len(), 0);
        Some(StageRow { stage: stage.to_string(), time: distribution(times)? })
    });
    Some(LatencyRow { kind, count: of_kind.len() as u64, total, stages: stages.collect() })
}

/// The distribution of `times`; `None` if there are none.
fn distribution(mut times: Vec<u64>) -> Option<Distribution> {
    Some(Distribution {
        mean_us: times.iter().sum::<u64>() as f64 / times.len() as f64,
        p50_us: percentile::of_unsorted(&mut times, 0.5)?,
        p90_us: percentile::of_unsorted(&mut times, 0.9)?,
        p99_us: percentile::of_unsorted(&mut times, 0.99)?,
        max_us: times.into_iter().max()?,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::message::{Sending, example};
    use laconic_records::{Address, OperationKind};

    /// How a read at `asked_at` was confirmed, if member 1 receives this kind of message at 50,
    /// takes the given steps, and answers at 60.
    fn proved(kind: Kind, asked_at: u64, steps: usize, outcome: AnswerKind) -> bool {
        let by = Member(1);
        let mut requests = Requests::new(3);
        let record = |at, fact| Record { at: Micros(at), source: by, fact };
        let (client, request) = (Address(0x100), 7);
        let operation = OperationKind::Get;
        let led = Leaderships::new(3);
        requests.record(&record(asked_at, Fact::Asked { client, request, operation }), &led);
        let taken_in = example::hop(40, 50, None);
        let sending = Sending { kind, ..taken_in.sending };
        requests.on_delivery(&Rc::new(Hop { sending, ..(*taken_in).clone() }));
        (0..steps).for_each(|_| requests.begin_step(by));
        let (index, term) = (0, 0);
        let answered = Fact::Answered { client, request, outcome, index, term };
        requests.record(&record(60, answered), &led);
        requests.traces[0].0.entry.first_answer.is_some()
    }

    /// Only the answer to an append that begins the step can have released a read, and only one
    /// that has waited.
    #[test]
    fn a_read_was_proved_by_the_acknowledgement_in_whose_step_it_is_answered() {
        let ok = AnswerKind::Ok;
        assert!(proved(Kind::AppendReply, 45, 0, ok));
        assert!(!proved(Kind::AppendReply, 45, 1, ok), "it waited for something else");
        assert!(!proved(Kind::VoteReply, 45, 0, ok));
        assert!(!proved(Kind::AppendReply, 55, 0, ok), "it was asked later");
        assert!(!proved(Kind::AppendReply, 45, 0, AnswerKind::Redirect), "it was sent on");
    }

    proptest! {
        #[test]
        fn quantiles_are_those_of_the_sorted_times(
            times in prop::collection::vec(0..50u64, 0..300),
        ) {
            let mut sorted = times.clone();
            sorted.sort_unstable();
            let at = |q| sorted[percentile::place(sorted.len(), q)];
            let wanted = sorted.last().map(|max_us| (at(0.5), at(0.9), at(0.99), *max_us));
            let seen = distribution(times).map(|d| (d.p50_us, d.p90_us, d.p99_us, d.max_us));
            prop_assert_eq!(seen, wanted);
        }
    }
}
