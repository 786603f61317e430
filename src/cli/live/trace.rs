//! `laconic trace --endpoints`: the members' latest records, on one clock.

use std::collections::BTreeMap;
use std::time::Duration;

use laconic_history::Detail;
use laconic_history::counts::Span;
use laconic_instruments::trace::{ClosedSpan, SpanFile};
use laconic_raft::{Event, Kind, Member, Micros};
use laconic_records::{Fact, Record};
use laconic_store_budget::offsets;
use serde_json::json;

use super::endpoints::find;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;

/// What a running cluster did recently. The time starts at 0.
pub struct Recent {
    pub records: Vec<Record>,
    /// The members' names, by rank.
    pub names: BTreeMap<u8, String>,
    pub spans: Vec<SpanFile>,
    /// The Unix time of the start.
    pub start: Micros,
    /// The time that all members still remember.
    pub length: Micros,
    pub problems: Vec<String>,
}

/// Sorts requests onto tracks, because those on one track must not overlap.
fn tracks(spans: &[Span]) -> Vec<Vec<&Span>> {
    let mut tracks = Vec::<Vec<&Span>>::new();
    let mut spans = Vec::from_iter(spans);
    spans.sort_by_key(|span| span.began);
    for span in spans {
        let is_free = |last: &&Span| last.began + last.took <= span.began;
        match tracks.iter_mut().find(|track| track.last().is_some_and(is_free)) {
            Some(track) => track.push(span),
            None => tracks.push(vec![span]),
        }
    }
    tracks
}

/// Each time that a thread has worked on a request. These can cross the end of a stage, so they
/// get their own tracks.
fn runs_of(request: &Span) -> impl Iterator<Item = Span> {
    request.runs.iter().map(|&(began, ended)| Span {
        name: format!("working on {}", request.name),
        began,
        took: ended.since(began),
        stages: Vec::new(),
        runs: Vec::new(),
    })
}

/// One track of the member with this `rank`. `None` if it is empty.
fn span_file(rank: u8, spans: &[&Span], at: impl Fn(Micros) -> Option<Micros>) -> Option<SpanFile> {
    let closed = |name: &str, from: Micros, until: Micros| ClosedSpan {
        name: name.to_owned(),
        fields: json!({}),
        time: from.0 * 1_000..until.0 * 1_000,
    };
    let mut track = Vec::new();
    for Span { name, began, took, stages, .. } in spans {
        let Some(start) = at(*began) else { continue };
        let end = start + *took;
        let mut time = start;
        for (stage, spent) in stages.iter().filter(|(_, spent)| *spent > Micros(0)) {
            let next = end.min(time + *spent);
            track.push(closed(stage, time, next));
            time = next;
        }
        track.push(closed(name, start, end));
    }
    (!track.is_empty()).then(|| SpanFile::of(rank, track))
}

/// An event that gives a member the role that it had before the record `first` of its `ring`. The
/// real one may be long gone, but appends show the role too.
fn role_before(ring: &[Record], first: usize) -> Option<Event> {
    let (before, after) = ring.split_at(first);
    before.iter().rev().chain(after).find_map(|record| match record.fact {
        Fact::Sent { kind: Kind::Append, term, .. } => {
            Some(Event::BecameLeader { term, heard_commit: 0, opened: 0 })
        }
        Fact::Received { kind: Kind::Append, term, .. }
        | Fact::State(Event::TermStarted { term } | Event::SteppedDown { term, .. }) => {
            Some(Event::TermStarted { term })
        }
        Fact::State(event @ Event::BecameCandidate { .. }) => Some(event),
        _ => None,
    })
}

pub fn trace(endpoints: &Endpoints, last: Duration) -> Result<Recent, Failure> {
    let remote = find(endpoints)?;
    // The records are fetched last, so that they cover all spans.
    let (all, _) = remote.observe(Detail::Full, None);
    let (rings, problems) = remote.records();
    let guesses =
        BTreeMap::from_iter(all.iter().map(|one| (Member(one.rank), one.started_us as i64)));
    let offsets = offsets(&rings.concat(), &guesses);
    let aligned = |source, at: Micros| Some(at.0 as i64 + offsets.get(&source)?);
    let end = all.iter().filter_map(|one| aligned(Member(one.rank), one.until)).max();
    let end = end.ok_or_else(|| Failure::environment(problems.join("; ")))?;
    // A full ring has lost the other ends of older messages. A member's first record is its start.
    let firsts = || rings.iter().filter_map(|ring| ring.first());
    let has_wrapped = |record: &&Record| !matches!(record.fact, Fact::Began { .. });
    let known =
        firsts().filter(has_wrapped).filter_map(|first| aligned(first.source, first.at)).max();
    let known = known.or(firsts().filter_map(|first| aligned(first.source, first.at)).min());
    let start = (end - last.as_micros() as i64).max(known.unwrap_or(end));
    let shifted = |source, at| Some(Micros((aligned(source, at)? - start).try_into().ok()?));
    let records = rings
        .iter()
        .flatten()
        .filter_map(|record| Some(Record { at: shifted(record.source, record.at)?, ..*record }));
    let roles = rings.iter().filter_map(|ring| {
        let first = ring.partition_point(|record| shifted(record.source, record.at).is_none());
        let source = ring.first().filter(|it| first > 0 || has_wrapped(it))?.source;
        let facts = [Fact::Woken, Fact::State(role_before(ring, first)?)];
        Some(facts.map(|fact| Record { at: Micros(0), source, fact }))
    });
    let mut records = Vec::from_iter(roles.flatten().chain(records));
    records.sort_by_key(|record| (record.at, record.source));
    let spans = all.iter().flat_map(|one| {
        let at = |at| shifted(Member(one.rank), at);
        let runs = Vec::from_iter(one.spans.iter().flat_map(runs_of));
        let all = tracks(&one.spans).into_iter().chain(tracks(&runs));
        Vec::from_iter(all.filter_map(|track| span_file(one.rank, &track, at)))
    });
    Ok(Recent {
        records,
        names: all.iter().map(|one| (one.rank, one.name())).collect(),
        spans: spans.collect(),
        start: Micros(start.max(0) as u64),
        length: Micros((end - start).max(0) as u64),
        problems,
    })
}
