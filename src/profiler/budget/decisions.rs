//! What the controllers of a run's replicas decided.

use laconic_raft::{Event, Member, MemberSet};
use laconic_records::{Decision, Fact, Reason, Record};
use laconic_util::words::{percent, time};

use super::report::DecisionRow;

/// The maximum number of decisions that are kept for the report.
const MAX_DECISIONS: usize = 1_000;

/// The fold over the decisions of a run.
#[derive(Debug, Default)]
pub struct Decisions {
    rows: Vec<DecisionRow>,
    left_out: u64,
    /// The replicas that have led so far.
    led: MemberSet,
}

impl Decisions {
    /// Processes a record of a replica.
    pub fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::State(Event::BecameLeader { .. }) => self.led.insert(record.source),
            Fact::Decided(_) if self.rows.len() == MAX_DECISIONS => self.left_out += 1,
            Fact::Decided(Decision { setting, before, after, reason, measured }) => {
                self.rows.push(DecisionRow {
                    at_us: record.at.0,
                    member: record.source.0,
                    led: false,
                    setting: setting.name(),
                    before: setting.of_number(before),
                    after: setting.of_number(after),
                    reason: reason.name(),
                    measured,
                    because: because(reason, measured),
                });
            }
            _ => {}
        }
    }

    /// The decisions by time, and how many there are beyond them.
    pub fn finish(self) -> (Vec<DecisionRow>, u64) {
        let led = |member| self.led.contains(Member(member));
        let rows = self.rows.into_iter().map(|row| DecisionRow { led: led(row.member), ..row });
        (rows.collect(), self.left_out)
    }
}

/// A reason and its number in words.
fn because(reason: Reason, measured: u64) -> String {
    match reason {
        Reason::Always => "better at any load".to_owned(),
        Reason::Arrivals => format!("arrivals, at {} per message", time(measured as f64)),
        Reason::Loss => format!("{} lost", percent(measured as f64 / 1e6)),
        Reason::Spending => format!("{measured} messages per 100 commits, or per idle minute"),
        Reason::RoundTrip => format!("a round trip of {}", time(measured as f64)),
    }
}
