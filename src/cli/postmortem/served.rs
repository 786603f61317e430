//! The boxes of `laconic serve`. They can be read while the cluster runs, so the box that ends
//! first need not show a failure.

use laconic_instruments::recorder::ReadBox;
use laconic_raft::{Event, To};
use laconic_records::{Fact, Record};

/// A message that has not arrived after this time shows that its receiver is gone.
const LONGEST_FLIGHT_US: u64 = 1_000_000;

/// Whether another member has missed the one whose box ends first.
pub(super) fn is_anyone_missed(boxes: &[(String, ReadBox)]) -> bool {
    let at = |read: &ReadBox, record: &Record| read.header.clock_start_us + record.at.0;
    let ends = boxes
        .iter()
        .filter_map(|(_, read)| Some((at(read, read.records.last()?), read.header.source)));
    let (Some((ended_us, first)), Some((newest_us, _))) = (ends.clone().min(), ends.max()) else {
        return false;
    };
    boxes.iter().any(|(_, read)| {
        let mut later = read.records.iter().filter(|record| at(read, record) > ended_us);
        later.any(|record| match record.fact {
            Fact::State(Event::Suspected { member })
            | Fact::State(Event::LeaderGivenUp { leader: member, .. }) => member == first,
            Fact::State(Event::TermStarted { .. } | Event::BecamePreCandidate { .. }) => true,
            Fact::Sent { to, .. } => {
                to == To::Member(first) && at(read, record) + LONGEST_FLIGHT_US < newest_us
            }
            _ => false,
        })
    })
}
