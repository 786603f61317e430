//! Finds one clock for the members' Chrome traces.

use std::collections::{BTreeMap, HashMap};

use laconic_raft::{Member, Micros};
use laconic_records::{Fact, Record};
use laconic_server::MemberTrace;
use laconic_store_budget::offsets;
use laconic_util::percentile::median;

/// What to add to each member's Unix times. On one machine that is 0, which is more exact than an
/// estimate from messages. So they are only used if one has arrived before it was sent.
pub fn corrections(rings: &[Vec<Record>]) -> BTreeMap<Member, i64> {
    let none = rings.iter().filter_map(|ring| Some((ring.first()?.source, 0))).collect();
    if has_skew(rings) { offsets(&rings.concat(), &none) } else { none }
}

fn has_skew(rings: &[Vec<Record>]) -> bool {
    let sending = |record: &Record| match record.fact {
        Fact::Sent { number, .. } => Some(((record.source, number), record.at)),
        _ => None,
    };
    let sent_at: HashMap<(Member, u64), Micros> =
        rings.iter().flatten().filter_map(sending).collect();
    rings.iter().flatten().any(|record| match record.fact {
        Fact::Received { from, number, .. } => {
            sent_at.get(&(from, number)).is_some_and(|sent_at| *sent_at >= record.at)
        }
        _ => false,
    })
}

/// The Unix times of spans that end on all members within milliseconds: the election of a term, and
/// the sync of an entry. They place the files of version 0.3.0, which have no clock.
#[derive(Default)]
pub struct Landmarks(HashMap<String, Micros>);

/// The landmarks in `trace`, with times that count from its start.
fn landmarks_in(trace: &MemberTrace) -> impl Iterator<Item = (String, Micros)> {
    trace.spans.iter().flatten().filter_map(|span| {
        let number = match span.name.as_str() {
            "election" => span.fields.get("term")?,
            "sync" => span.fields.get("index")?,
            _ => return None,
        };
        Some((format!("{} {number}", span.name), Micros(span.time.end / 1_000)))
    })
}

impl Landmarks {
    /// Learns the landmarks of a `trace` that began at the Unix time `started`.
    pub fn learn(&mut self, trace: &MemberTrace, started: Micros) {
        for (landmark, at) in landmarks_in(trace) {
            self.0.entry(landmark).or_insert(started + at);
        }
    }

    /// When `trace` began, if it has a known landmark.
    pub fn start_of(&self, trace: &MemberTrace) -> Option<Micros> {
        let start = |(landmark, at)| Some(self.0.get(&landmark)?.since(at));
        median(landmarks_in(trace).filter_map(start))
    }
}
