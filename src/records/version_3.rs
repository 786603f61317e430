//! Upgrades records of version 3. Their frames have today's layout, with these differences:
//!
//! - The effects of a message came before its `received`, which now starts the step.
//! - Wake-ups were not recorded.
//! - An implausible message was recorded a second time, as garbage.
//! - `became_leader` did not name the entry that opens the term: it is the next one appended;
//! - The entry of a put was not recorded. All later entries of a leader are puts, and held puts
//!   entered its log in order of arrival.
//!
//! Facts that version 3 lacks stay unknown, such as why a request was refused.

use std::collections::VecDeque;

use laconic_raft::{Event, Index, Kind, Member};

use super::address::Address;
use super::fact::{Fact, Record, SIMULATOR};
use super::frame::VERSION;
use super::garbage::Garbage;
use super::request::{OperationKind, RequestId};

/// Turns the records of a file into today's.
#[derive(Debug, Default)]
pub struct Upgrade {
    /// Whether they are today's already. What a simulator records has not changed.
    is_current: bool,
    /// What has been read of a step that may go on.
    step: Vec<Record>,
    /// Complete steps.
    ready: VecDeque<Record>,
    /// Puts that wait until a leader is known.
    held: VecDeque<(Address, RequestId)>,
}

impl Upgrade {
    /// For a file of `version` with the records of `source`; `None` if this program cannot read it.
    pub fn of(version: u32, source: Member) -> Option<Upgrade> {
        // Version 5 has facts that 4 lacks, and nothing else has changed.
        let is_current = version > 3 || source == SIMULATOR;
        (3..=VERSION).contains(&version).then(|| Upgrade { is_current, ..Upgrade::default() })
    }

    /// The next record. `frames` has those that follow in the file.
    pub fn next(&mut self, frames: &mut impl Iterator<Item = Record>) -> Option<Record> {
        if self.is_current {
            return frames.next();
        }
        while self.ready.is_empty() {
            let told_again = Fact::Garbage { reason: Garbage::Contradiction, bytes: 0 };
            let frame = frames.find(|record| record.fact != told_again);
            if !frame.is_some_and(|record| goes_on(&self.step, &record)) {
                self.end_step();
            }
            match frame {
                Some(record) => self.step.push(record),
                None => break,
            }
        }
        self.ready.pop_front()
    }

    /// The step that was read is complete.
    fn end_step(&mut self) {
        let mut step = std::mem::take(&mut self.step);
        match step.iter().position(|record| record.fact.begins_step()) {
            Some(place) => step[..=place].rotate_right(1),
            None => {
                let woken = step.first().map(|first| Record { fact: Fact::Woken, ..*first });
                step.splice(..0, woken);
            }
        }
        // The put that is asked for, and the place of a leader that has not opened its term.
        let (mut asked, mut elected) = (None, None);
        let follows = matches!(
            step[..],
            [Record { fact: Fact::Received { kind: Kind::Append, .. }, .. }, ..]
        );
        for record in step {
            self.ready.push_back(record);
            match record.fact {
                Fact::Asked { client, request, operation: OperationKind::Put } => {
                    asked = Some((client, request));
                }
                Fact::Held { .. } => self.held.extend(asked.take()),
                Fact::Answered { request, .. } => self.held.retain(|held| held.1 != request),
                Fact::State(Event::BecameLeader { .. }) => elected = Some(self.ready.len() - 1),
                Fact::State(Event::Appended { first, term, .. }) if !follows => {
                    if let Some(place) = elected.take() {
                        self.open(place, first);
                    } else if let Some(put) = asked.take().or_else(|| self.held.pop_front()) {
                        let (client, request) = put;
                        let fact = Fact::Taken { client, request, index: first, term };
                        self.ready.push_back(Record { fact, ..record });
                    }
                }
                _ => {}
            }
        }
    }

    /// The entry `index` opens the term of the leader whose election stands at `place`.
    fn open(&mut self, place: usize, index: Index) {
        if let Fact::State(Event::BecameLeader { opened, .. }) = &mut self.ready[place].fact {
            *opened = index;
        }
    }
}

/// Whether `next` belongs to the step that began with `step`. All records of a step have one time.
/// Steps that share a microsecond are told apart by what begins or ends them; what a replica did
/// for requests that it held, after a message, then counts as a wake-up.
fn goes_on(step: &[Record], next: &Record) -> bool {
    let Some(first) = step.first() else {
        return true;
    };
    let is_over = step
        .iter()
        .any(|record| matches!(record.fact, Fact::Received { .. } | Fact::Garbage { .. }));
    next.at == first.at
        && match (first.fact, next.fact) {
            (_, Fact::Asked { .. } | Fact::Garbage { .. }) => false,
            (
                Fact::Asked { request: asked, .. },
                Fact::Held { request, .. } | Fact::Answered { request, .. },
            ) => request == asked,
            (Fact::Asked { .. }, Fact::State(Event::Appended { .. })) => step.len() == 1,
            (Fact::Asked { .. }, _) => false,
            _ => !is_over,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::AnswerKind;
    use laconic_raft::{Cause, Disposition, Micros, Why};

    const CLIENT: Address = Address(0x15);

    fn received(kind: Kind, disposition: Disposition) -> Fact {
        let why = Why::Ack(Cause::Replicate);
        Fact::Received { from: Member(1), number: 9, kind, why, term: 2, disposition }
    }

    fn asked(request: RequestId, operation: OperationKind) -> Fact {
        Fact::Asked { client: CLIENT, request, operation }
    }

    fn appended(first: Index) -> Fact {
        Fact::State(Event::Appended { first, last: first, term: 2 })
    }

    /// What becomes of `steps`, each of which has a microsecond to itself.
    fn upgraded(steps: &[&[Fact]]) -> Vec<Vec<Fact>> {
        let source = Member(0);
        let at = |(at, step): (u64, &&[Fact])| {
            let record = move |fact: &Fact| Record { at: Micros(at), source, fact: *fact };
            step.iter().map(record).collect::<Vec<_>>()
        };
        let mut frames = (1..).zip(steps).flat_map(at);
        let mut upgrade = Upgrade::of(3, source).unwrap();
        let records: Vec<Record> = std::iter::from_fn(|| upgrade.next(&mut frames)).collect();
        let steps = records.chunk_by(|one, next| one.at == next.at);
        steps.map(|step| step.iter().map(|record| record.fact).collect()).collect()
    }

    #[test]
    fn a_step_begins_with_what_brought_it_about() {
        let committed = Fact::State(Event::Committed { through: 3 });
        let reply = received(Kind::AppendReply, Disposition::Accepted);
        let senseless = received(Kind::Append, Disposition::Implausible);
        let told_again = Fact::Garbage { reason: Garbage::Contradiction, bytes: 0 };
        let batch = Fact::State(Event::BatchSent { first: 4, last: 4 });
        let steps = upgraded(&[&[committed, reply], &[senseless, told_again], &[batch]]);
        assert_eq!(steps, [vec![reply, committed], vec![senseless], vec![Fact::Woken, batch]]);
    }

    #[test]
    fn a_leaders_entries_are_its_opening_and_then_puts() {
        let (get, put) = (OperationKind::Get, OperationKind::Put);
        let held = |request| Fact::Held { client: CLIENT, request };
        let taken = |request, index| Fact::Taken { client: CLIENT, request, index, term: 2 };
        let redirected = |request| {
            let outcome = AnswerKind::Redirect;
            Fact::Answered { client: CLIENT, request, outcome, index: 0, term: 0 }
        };
        let elected =
            |opened| Fact::State(Event::BecameLeader { term: 2, heard_commit: 0, opened });
        let vote = received(Kind::VoteReply, Disposition::Accepted);
        let append = received(Kind::Append, Disposition::Accepted);
        let steps = upgraded(&[
            &[appended(4), append],
            &[asked(1, put), held(1)],
            &[asked(2, get), held(2)],
            &[asked(3, put), held(3)],
            &[asked(4, put), held(4)],
            &[redirected(3)],
            &[elected(0), appended(5), vote, appended(6), appended(7)],
            &[asked(5, put), appended(8)],
        ]);
        assert_eq!(steps[0], [append, appended(4)]);
        let served = [appended(6), taken(1, 6), appended(7), taken(4, 7)];
        let won = [&[vote, elected(5), appended(5), Fact::Woken], &served[..]].concat();
        assert_eq!(steps[6], won);
        assert_eq!(steps[7], [asked(5, put), appended(8), taken(5, 8)]);
    }

    #[test]
    fn only_versions_3_and_today_are_read() {
        let is_read = |version| Upgrade::of(version, Member(0)).is_some();
        assert_eq!([2, 3, 4, VERSION, VERSION + 1].map(is_read), [false, true, true, true, false]);
    }
}
