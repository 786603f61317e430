//! `laconic trace --endpoints`: the members' latest records, on one clock.

use std::collections::BTreeMap;
use std::time::Duration;

use laconic_instruments::trace::SpanFile;
use laconic_raft::{Member, Micros};
use laconic_records::Record;
use laconic_store_budget::{Observation, Span, offsets};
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
    /// The time that all members still remember.
    pub length: Micros,
    pub problems: Vec<String>,
}

/// The spans of a member as tracing-chrome writes them. Those on one track must not overlap.
fn span_file(one: &Observation, at: impl Fn(Micros) -> Option<Micros>) -> Option<SpanFile> {
    let args = json!({"rank": one.rank.to_string(), "clock_us": "0"});
    let anchor = json!({"ph": "i", "name": "anchor", "args": args});
    let (mut text, mut free_at) = (format!("[\n{anchor}\n"), Micros(0));
    let mut mark = |phase, name: &str, at: Micros| {
        text += &format!("{}\n", json!({"ph": phase, "name": name, "ts": at.0, "args": {}}))
    };
    for Span { name, began, took, stages } in &one.spans {
        let Some(mut time) = at(*began).filter(|began| *began >= free_at) else { continue };
        free_at = time + *took;
        mark("B", name, time);
        for (stage, spent) in stages.iter().filter(|(_, spent)| *spent > Micros(0)) {
            if time + *spent < free_at {
                mark("B", stage, time);
                time += *spent;
                mark("E", stage, time);
            }
        }
        mark("E", name, free_at);
    }
    SpanFile::open(Box::new(std::io::Cursor::new(text)), 0).ok().flatten()
}

pub fn trace(endpoints: &Endpoints, last: Duration) -> Result<Recent, Failure> {
    let remote = find(endpoints)?;
    let ((rings, problems), (all, _)) = (remote.records(), remote.observe(true, None));
    let guesses =
        BTreeMap::from_iter(all.iter().map(|one| (Member(one.rank), one.started_us as i64)));
    let offsets = offsets(&rings.concat(), &guesses);
    let aligned = |source, at: Micros| Some(at.0 as i64 + offsets.get(&source)?);
    let end = all.iter().filter_map(|one| aligned(Member(one.rank), one.until)).max();
    let end = end.ok_or_else(|| Failure::environment(problems.join("; ")))?;
    // A full ring has lost the other ends of older messages. A member's first record is its start.
    let firsts = || rings.iter().filter_map(|ring| ring.first());
    let has_wrapped =
        |record: &&Record| !matches!(record.fact, laconic_records::Fact::Began { .. });
    let known =
        firsts().filter(has_wrapped).filter_map(|first| aligned(first.source, first.at)).max();
    let known = known.or(firsts().filter_map(|first| aligned(first.source, first.at)).min());
    let start = (end - last.as_micros() as i64).max(known.unwrap_or(end));
    let shifted = |source, at| Some(Micros((aligned(source, at)? - start).try_into().ok()?));
    let records = rings
        .iter()
        .flatten()
        .filter_map(|record| Some(Record { at: shifted(record.source, record.at)?, ..*record }));
    let mut records = Vec::from_iter(records);
    records.sort_by_key(|record| (record.at, record.source));
    let spans = all.iter().filter_map(|one| span_file(one, |at| shifted(Member(one.rank), at)));
    Ok(Recent {
        records,
        names: all.iter().map(|one| (one.rank, one.name())).collect(),
        spans: spans.collect(),
        length: Micros((end - start).max(0) as u64),
        problems,
    })
}
