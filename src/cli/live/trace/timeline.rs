//! Puts the latest records and spans of several members onto one timeline.
//!
//! A *ring* has the latest records of one member, in order. All times are Unix times on one clock.

use std::collections::BTreeMap;

use laconic_instruments::trace::{ClosedSpan, SpanFile};
use laconic_raft::{Event, Kind, Member, Micros};
use laconic_records::{Fact, Record};

/// What a cluster did recently. The time starts at 0.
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

/// Adds its member's offset to the time of each record. A member without one is left out.
pub fn align(rings: &mut Vec<Vec<Record>>, offsets: &BTreeMap<Member, i64>) {
    rings.retain(|ring| ring.first().is_some_and(|first| offsets.contains_key(&first.source)));
    for record in rings.iter_mut().flatten() {
        let offset = offsets.get(&record.source).copied().unwrap_or_default();
        record.at = Micros(record.at.0.saturating_add_signed(offset));
    }
}

/// Whether a ring that begins with the record `first` has lost older ones.
const fn has_wrapped(first: &Record) -> bool {
    !matches!(first.fact, Fact::Began { .. })
}

/// From when on no ring has lost a record. Before that, messages would lack one of their ends.
///
/// The rings of the `damaged` members do not count, because a damaged line must not hide what the
/// other members recorded.
pub fn complete_from(rings: &[Vec<Record>], damaged: &[Member]) -> Option<Micros> {
    let firsts = || rings.iter().filter_map(|ring| ring.first());
    let wrapped = firsts().filter(|first| has_wrapped(first) && !damaged.contains(&first.source));
    let latest = wrapped.map(|first| first.at).max();
    latest.or_else(|| firsts().map(|first| first.at).min())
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

/// All records from `start` on, in order, with times that count from there.
pub fn records_since(start: Micros, rings: Vec<Vec<Record>>) -> Vec<Record> {
    let mut records = Vec::new();
    for ring in rings {
        let Some(oldest) = ring.first() else { continue };
        let first = ring.partition_point(|record| record.at < start);
        let lacks_its_start = first > 0 || has_wrapped(oldest);
        if let Some(role) = role_before(&ring, first).filter(|_| lacks_its_start) {
            let facts = [Fact::Woken, Fact::State(role)];
            records.extend(facts.map(|fact| Record { at: Micros(0), source: oldest.source, fact }));
        }
        let shifted = |record: &Record| Record { at: record.at.since(start), ..*record };
        records.extend(ring[first..].iter().map(shifted));
    }
    records.sort_by_key(|record| (record.at, record.source));
    records
}

/// Sorts the spans of the member with this `rank` onto rows, because those on one row must not
/// overlap. Each of `trees` has the stages of a span, and then the span.
pub fn span_rows(rank: u8, mut trees: Vec<Vec<ClosedSpan>>) -> Vec<SpanFile> {
    let begin = |tree: &[ClosedSpan]| tree.last().map_or(0, |span| span.time.start);
    // A span that took no time is still drawn.
    let end = |row: &[ClosedSpan]| row.last().map_or(0, |it| it.time.end.max(it.time.start + 1));
    trees.sort_by_key(|tree| begin(tree));
    let mut rows = Vec::<Vec<ClosedSpan>>::new();
    for tree in trees {
        match rows.iter_mut().find(|row| end(row) <= begin(&tree)) {
            Some(row) => row.extend(tree),
            None => rows.push(tree),
        }
    }
    rows.into_iter().map(|row| SpanFile::of(rank, row)).collect()
}
