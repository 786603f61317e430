//! `laconic trace DIR`: the members' Chrome traces, on one clock.

use std::collections::{BTreeMap, BTreeSet};

use laconic_instruments::trace::ClosedSpan;
use laconic_raft::{Member, Micros};
use laconic_records::{Fact, Record};

use super::clocks::{Landmarks, corrections};
use super::files::{MemberFile, MemberFiles};
use super::timeline::{Recent, align, complete_from, records_since, span_rows};
use crate::cli::failure::Failure;

/// A span after its stages.
type Tree = Vec<ClosedSpan>;

impl MemberFiles {
    /// Merges the files. Also returns what the trace lacks although nothing is damaged, one line
    /// each.
    ///
    /// # Errors
    /// If the files cannot be of one cluster, or have nothing to draw.
    pub fn merge(self) -> Result<(Recent, Vec<String>), Failure> {
        let MemberFiles { mut files, problems, .. } = self;
        files.sort_by_key(|file| file.trace.records.first().map(|first| first.at));
        let names = names_of(&files);
        let mut notes = Vec::from_iter(note_on_old_files(&files));
        let mut rings = rings_of(&files)?;
        notes.extend(note_on_missing_members(&rings, &names));
        let damaged = with_damaged_start(&rings, &files);
        let offsets = corrections(&rings);
        align(&mut rings, &offsets);
        let first_path = files.first().map(|file| file.path.clone()).unwrap_or_default();
        let mut spans = spans_of(files, &names, &offsets);

        let times = || spans.values().flatten().flatten().map(|span| &span.time);
        let first_span = times().map(|time| Micros(time.start / 1_000)).min();
        let start = complete_from(&rings, &damaged).or(first_span);
        let start = start.ok_or_else(|| Failure::input_at(&first_path, "has no spans yet"))?;
        let last_span = times().map(|time| Micros(time.end / 1_000)).max();
        let last_records = rings.iter().filter_map(|ring| Some(ring.last()?.at));
        let end = last_records.chain(last_span).max().unwrap_or(start);
        for trees in spans.values_mut() {
            trees.retain_mut(|tree| shift(tree, -(start.0 as i64)));
        }
        let recent = Recent {
            records: records_since(start, rings),
            names,
            spans: spans.into_iter().flat_map(|(rank, trees)| span_rows(rank, trees)).collect(),
            start,
            length: end.since(start),
            problems,
        };
        Ok((recent, notes))
    }
}

/// The members' names, by rank. A member that has left no records gets a free rank.
fn names_of(files: &[MemberFile]) -> BTreeMap<u8, String> {
    let traces = || files.iter().map(|file| &file.trace);
    let of_peers = traces().flat_map(|trace| (0..u8::MAX).zip(trace.names.iter().cloned()));
    let own = traces().filter_map(|it| Some((it.records.first()?.source.0, it.name.clone())));
    // A member's own name comes last, because the others may not have learned it yet.
    let mut names: BTreeMap<u8, String> = of_peers.chain(own).collect();
    for trace in traces().filter(|trace| trace.records.is_empty()) {
        let is_known = names.values().any(|name| *name == trace.name);
        let free = (0..u8::MAX).find(|rank| !names.contains_key(rank));
        if let Some(rank) = free.filter(|_| !is_known) {
            names.insert(rank, trace.name.clone());
        }
    }
    names
}

/// The records of each member. `files` are in the order of their first records.
fn rings_of(files: &[MemberFile]) -> Result<Vec<Vec<Record>>, Failure> {
    let mut rings = BTreeMap::<Member, (&MemberFile, Vec<Record>)>::new();
    for file in files {
        let Some(first) = file.trace.records.first() else { continue };
        let (earlier, ring) = rings.entry(first.source).or_insert((file, Vec::new()));
        let is_restart = earlier.trace.started_at != file.trace.started_at;
        let is_copy = !ring.is_empty() && earlier.trace.records.first() == Some(first);
        if is_copy || is_restart && ring.last().is_some_and(|last| last.at > first.at) {
            let other = earlier.path.display();
            let reason = format!("covers the same member and time as {other}: give only one");
            return Err(Failure::input_at(&file.path, reason));
        }
        // With an empty data directory, a member numbers its messages from the beginning again.
        if matches!(first.fact, Fact::Began { life: 1, .. }) {
            ring.clear();
        }
        ring.extend(&file.trace.records);
        *earlier = file;
    }
    Ok(rings.into_values().map(|(_, ring)| ring).collect())
}

/// The members whose ring begins after a damaged line.
fn with_damaged_start(rings: &[Vec<Record>], files: &[MemberFile]) -> Vec<Member> {
    let damaged = files.iter().filter(|file| file.trace.has_damaged_start);
    let firsts = damaged.filter_map(|file| file.trace.records.first());
    let begins_a_ring = |first: &&Record| rings.iter().any(|ring| ring.first() == Some(first));
    firsts.filter(begins_a_ring).map(|first| first.source).collect()
}

/// The spans of each member, by rank, with Unix times.
fn spans_of(
    mut files: Vec<MemberFile>,
    names: &BTreeMap<u8, String>,
    offsets: &BTreeMap<Member, i64>,
) -> BTreeMap<u8, Vec<Tree>> {
    files.sort_by_key(|file| file.trace.started_at.is_none());
    let mut landmarks = Landmarks::default();
    let mut spans = BTreeMap::<u8, Vec<Tree>>::new();
    for MemberFile { mut trace, modified, .. } in files {
        let by_name = names.iter().find(|(_, name)| **name == trace.name).map(|(rank, _)| *rank);
        let by_records = trace.records.first().map(|first| first.source.0);
        let Some(rank) = by_records.or(by_name) else { continue };
        let offset = offsets.get(&Member(rank)).copied().unwrap_or_default();
        let known = trace.started_at.map(|started| Micros(started.0.saturating_add_signed(offset)));
        let length_ns = trace.spans.iter().flatten().map(|span| span.time.end).max();
        let by_last_write = modified.since(Micros(length_ns.unwrap_or_default() / 1_000));
        let started = known.or_else(|| landmarks.start_of(&trace)).unwrap_or(by_last_write);
        landmarks.learn(&trace, started);
        trace.spans.retain_mut(|tree| shift(tree, started.0 as i64));
        spans.entry(rank).or_default().append(&mut trace.spans);
    }
    spans
}

/// Moves a span and its stages in time. Returns false if they would begin before time 0.
fn shift(tree: &mut Tree, by_us: i64) -> bool {
    let moved = |ns: u64| ns.checked_add_signed(by_us.checked_mul(1_000)?);
    for span in tree {
        let Some((start, end)) = moved(span.time.start).zip(moved(span.time.end)) else {
            return false;
        };
        span.time = start..end;
    }
    true
}

fn note_on_old_files(files: &[MemberFile]) -> Option<String> {
    let old = files.iter().find(|file| file.trace.started_at.is_none())?;
    Some(format!(
        "{}: files of version 0.3.0 have only spans, so they give no roles or arrows, and their \
         clocks are estimated",
        old.path.display()
    ))
}

fn note_on_missing_members(rings: &[Vec<Record>], names: &BTreeMap<u8, String>) -> Option<String> {
    let mut senders = BTreeSet::new();
    for record in rings.iter().flatten() {
        if let Fact::Received { from, .. } = record.fact {
            senders.insert(from);
        }
    }
    for first in rings.iter().filter_map(|ring| ring.first()) {
        senders.remove(&first.source);
    }
    let missing: Vec<&str> = senders.iter().filter_map(|it| Some(&**names.get(&it.0)?)).collect();
    let note = format!("no file has records of {}, so the trace lacks arrows", missing.join(", "));
    (!missing.is_empty()).then_some(note)
}
