//! Finds acknowledged puts that a later leader lacks.

use laconic_raft::{Member, Micros};
use laconic_records::Address;
use laconic_util::words::counted;

use super::symptom::{Symptom, SymptomKind, seconds, symptom};
use crate::log::Request;

/// One replica's time as the leader.
#[derive(Clone, Copy, Debug)]
struct Leadership {
    leader: Member,
    since: Micros,
    /// Whether it acknowledged a put. A leader that did not may have overwritten nothing.
    has_served: bool,
}

/// A put that was acknowledged before a majority had it.
#[derive(Clone, Debug)]
struct ExposedPut {
    client: Address,
    answered_at: Micros,
    /// The place of the leadership that acknowledged it.
    leadership: usize,
    /// The replicas that ever received its entry, and when.
    got: Vec<(Micros, Member)>,
}

/// Follows the puts that only a minority had.
#[derive(Clone, Debug, Default)]
pub(super) struct Lost {
    leaderships: Vec<Leadership>,
    exposed: Vec<ExposedPut>,
}

impl Lost {
    pub fn on_leader(&mut self, since: Micros, leader: Member) {
        self.leaderships.push(Leadership { leader, since, has_served: false });
    }

    /// `by` has acknowledged a put. `is_safe` says whether a majority was seen to have it.
    pub fn on_put(&mut self, answered_at: Micros, by: Member, request: &Request, is_safe: bool) {
        let Some(leadership) = self.leaderships.iter().rposition(|led| led.leader == by) else {
            return;
        };
        self.leaderships[leadership].has_served = true;
        if !is_safe {
            let got = request.entry.as_ref().map(|entry| entry.got.clone()).unwrap_or_default();
            self.exposed.push(ExposedPut { client: request.client, answered_at, leadership, got });
        }
    }

    /// The next leader that served clients, if it was elected without `put` in its log.
    fn successor_without(&self, put: &ExposedPut) -> Option<&Leadership> {
        let next = self.leaderships[put.leadership + 1..].iter().find(|led| led.has_served)?;
        let is_own = next.leader == self.leaderships[put.leadership].leader;
        let had_it = put.got.iter().any(|(at, to)| *to == next.leader && *at <= next.since);
        (!is_own && !had_it).then_some(next)
    }

    /// The finding, if any put was lost.
    pub fn finish(&self) -> Option<Symptom> {
        let mut lost =
            self.exposed.iter().filter_map(|put| Some((put, self.successor_without(put)?)));
        let (put, next) = lost.next()?;
        let puts = counted(1 + lost.count() as u64, "acknowledged put is", "acknowledged puts are");
        let what = format!("{puts} missing from the next leader's log.");
        let example = format!(
            "At {} {} answered ok to a put of client {}. {} was elected at {} without that \
                 entry.",
            seconds(put.answered_at),
            self.leaderships[put.leadership].leader,
            put.client,
            next.leader,
            seconds(next.since)
        );
        let change = "Answer a put only when a majority has confirmed its entry.";
        Some(symptom(SymptomKind::LostPuts, what, &[example], change))
    }
}
