//! Traces of a served cluster: the members' latest records and spans, on one clock.
//!
//! This file fetches them for `laconic trace --endpoints`. `files` reads them from the members'
//! Chrome traces instead, and `merge` joins those with the help of `clocks`. Both ways use
//! `timeline`.

mod clocks;
mod files;
mod merge;
mod timeline;

use std::collections::BTreeMap;
use std::time::Duration;

use laconic_history::StatsDetailLevel;
use laconic_history::counts::Span;
use laconic_instruments::trace::ClosedSpan;
use laconic_raft::{Member, Micros};
use laconic_store_budget::offsets;
use serde_json::json;

use super::endpoints::find;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;
pub use files::MemberFiles;
pub use timeline::Recent;
use timeline::{align, complete_from, records_since, span_rows};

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

/// The stages of `span` and then the span itself, if it began at `start`.
fn tree_of(span: &Span, start: Micros) -> Vec<ClosedSpan> {
    let closed = |name: &str, from: Micros, until: Micros| ClosedSpan {
        name: name.to_owned(),
        fields: json!({}),
        time: from.0 * 1_000..until.0 * 1_000,
    };
    let mut tree = Vec::new();
    let end = start + span.took;
    let mut time = start;
    for (stage, spent) in span.stages.iter().filter(|(_, spent)| *spent > Micros(0)) {
        let next = end.min(time + *spent);
        tree.push(closed(stage, time, next));
        time = next;
    }
    tree.push(closed(&span.name, start, end));
    tree
}

pub fn trace(endpoints: &Endpoints, last: Duration) -> Result<Recent, Failure> {
    let remote = find(endpoints)?;
    // The records are fetched last, so that they cover all spans.
    let (all, _) = remote.observe(StatsDetailLevel::Full, None);
    let (mut rings, problems) = remote.records();
    let guesses =
        BTreeMap::from_iter(all.iter().map(|one| (Member(one.rank), one.started_us as i64)));
    let offsets = offsets(&rings.concat(), &guesses);
    align(&mut rings, &offsets);
    let aligned =
        |rank, at: Micros| Some(Micros(at.0.checked_add_signed(*offsets.get(&Member(rank))?)?));
    let end = all.iter().filter_map(|one| aligned(one.rank, one.until)).max();
    let end = end.ok_or_else(|| Failure::environment(problems.join("; ")))?;
    let wanted_start = end.since(Micros(last.as_micros() as u64));
    let start = wanted_start.max(complete_from(&rings, &[]).unwrap_or(end));
    let mut spans = Vec::new();
    for one in &all {
        let tree = |span: &Span| {
            let began = aligned(one.rank, span.began).filter(|began| *began >= start)?;
            Some(tree_of(span, began.since(start)))
        };
        let runs = Vec::from_iter(one.spans.iter().flat_map(runs_of));
        for list in [&one.spans, &runs] {
            spans.extend(span_rows(one.rank, list.iter().filter_map(tree).collect()));
        }
    }
    Ok(Recent {
        records: records_since(start, rings),
        names: all.iter().map(|one| (one.rank, one.name())).collect(),
        spans,
        start,
        length: end.since(start),
        problems,
    })
}
