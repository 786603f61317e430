//! Infers the members' logs from their messages, because imported records do not describe logs.

use std::collections::VecDeque;

use laconic_raft::{Disposition, Event, Index, Kind, Member, Term};
use laconic_records::{Fact, Record};

/// How many appends of each sender are remembered until they are received.
const REMEMBERED: usize = 4_096;

/// An append with entries: its number, its first and last index, and its term.
type Carried = (u64, Index, Index, Term);

/// Tracks the inferred end of each member's log.
#[derive(Debug)]
pub struct SeenLogs {
    /// By sender.
    sent: Vec<VecDeque<Carried>>,
    /// By member: the last index that it is known to have.
    held: Vec<Index>,
}

impl SeenLogs {
    /// For `replicas` replicas of which nothing is known.
    pub fn new(replicas: usize) -> SeenLogs {
        SeenLogs { sent: vec![VecDeque::new(); replicas], held: vec![0; replicas] }
    }

    /// The log append that `record` implies. A replica that sends or accepts entries has them.
    pub fn shown_by(&mut self, record: &Record) -> Option<Record> {
        let carried = match record.fact {
            Fact::Sent { number, kind: Kind::Append, term, first, entries, .. } if entries > 0 => {
                let carried = (number, first, first + Index::from(entries) - 1, term);
                let sent = self.sent.get_mut(record.source.rank())?;
                sent.push_back(carried);
                if sent.len() > REMEMBERED {
                    sent.pop_front();
                }
                carried
            }
            Fact::Received {
                from,
                number,
                kind: Kind::Append,
                disposition: Disposition::Accepted,
                ..
            } => self.carried(from, number)?,
            _ => return None,
        };
        let (_, first, last, term) = carried;
        let held = self.held.get_mut(record.source.rank())?;
        let first = first.max(*held + 1);
        *held = last.max(*held);
        let fact = Fact::State(Event::Appended { first, last, term });
        (first <= last).then_some(Record { fact, ..*record })
    }

    fn carried(&self, from: Member, number: u64) -> Option<Carried> {
        let sent = self.sent.get(from.rank())?;
        let place = sent.binary_search_by_key(&number, |(number, ..)| *number).ok()?;
        sent.get(place).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_raft::{Cause, Micros, To, Why};

    #[test]
    fn a_replica_that_sends_or_accepts_entries_has_them_once() {
        let (from, to, kind, term) = (Member(0), Member(1), Kind::Append, 3);
        let why = Why::Own(Cause::Replicate);
        let at = |source, fact| Record { at: Micros(1), source, fact };
        let sent = |number, first, entries| {
            let to = To::Member(to);
            at(from, Fact::Sent { to, number, kind, why, term, first, entries, bytes: 1 })
        };
        let received = |number, disposition| {
            at(to, Fact::Received { from, number, kind, why, term, disposition })
        };
        let mut logs = SeenLogs::new(3);
        let mut shown = |record: Record| match logs.shown_by(&record)?.fact {
            Fact::State(Event::Appended { first, last, term: 3 }) => Some((first, last)),
            other => panic!("{other:?}"),
        };
        assert_eq!(shown(sent(1, 5, 3)), Some((5, 7)));
        assert_eq!(shown(sent(2, 6, 3)), Some((8, 8)));
        assert_eq!(shown(sent(3, 9, 0)), None);
        assert_eq!(shown(received(1, Disposition::Rejected)), None);
        assert_eq!(shown(received(1, Disposition::Accepted)), Some((5, 7)));
        assert_eq!(shown(received(1, Disposition::Accepted)), None);
        assert_eq!(shown(received(9, Disposition::Accepted)), None);
    }
}
