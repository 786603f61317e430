//! Profile your own protocol. Record the kind and cause of each message, and the analysis compares
//! their number with the theoretical minimum. Here a leader sends each of ten puts to both
//! followers, and both reply.
//!
//!     cargo run --example budget

use std::error::Error;

use laconic::budget::{Analysis, RunInfo, document, markdown};
use laconic::interface::Address;
use laconic::raft::{Cause, Disposition, Event, Index, Kind, Member, Micros, To, Why};
use laconic::record::{AnswerKind, Fact, Fate, Record, SIMULATOR};
use laconic::tuning_file;

const LEADER: Member = Member(0);
const FOLLOWERS: [Member; 2] = [Member(1), Member(2)];
const TERM: u64 = 1;

/// The replicas' records, and how many messages each has sent.
#[derive(Default)]
struct Told {
    records: Vec<Record>,
    sent: [u64; 3],
}

impl Told {
    fn tell(&mut self, at: u64, source: Member, fact: Fact) {
        self.records.push(Record { at: Micros(at), source, fact });
    }

    /// Records a message about entry `index` that arrives half a millisecond later. The network
    /// records it too, so that losses would be visible.
    fn send(&mut self, at: u64, from: Member, to: Member, why: Why, index: Index) {
        self.sent[from.rank()] += 1;
        let (number, term, bytes) = (self.sent[from.rank()], TERM, 200);
        let (kind, entries) = match why {
            Why::Ack(_) => (Kind::AppendReply, 0),
            _ => (Kind::Append, 1),
        };
        let (first, receiver) = (index, To::Member(to));
        let sent = Fact::Sent { to: receiver, number, kind, why, term, first, entries, bytes };
        self.tell(at, from, sent);
        let fate = Fate::Delivered;
        self.tell(at + 250, SIMULATOR, Fact::Routed { from, to, number, fate, bytes });
        let disposition = Disposition::Accepted;
        self.tell(at + 500, to, Fact::Received { from, number, kind, why, term, disposition });
    }

    /// A client's put becomes entry `index`, goes to both followers, and is answered.
    fn put(&mut self, at: u64, index: Index) {
        let (client, request) = (Address(20), index);
        self.tell(at, LEADER, Fact::Taken { client, request, index, term: TERM });
        self.tell(at, LEADER, Fact::State(Event::BatchSent { first: index, last: index }));
        for follower in FOLLOWERS {
            self.send(at, LEADER, follower, Why::Own(Cause::Replicate), index);
            self.send(at + 500, follower, LEADER, Why::Ack(Cause::Replicate), index);
        }
        self.tell(at + 1_000, LEADER, Fact::State(Event::Committed { through: index }));
        let outcome = AnswerKind::Ok;
        let answered = Fact::Answered { client, request, outcome, index, term: TERM };
        self.tell(at + 1_000, LEADER, answered);
    }
}

pub(crate) fn main() -> Result<(), Box<dyn Error>> {
    let mut told = Told::default();
    let elected = Event::BecameLeader { term: TERM, heard_commit: 0, opened: 1 };
    told.tell(0, LEADER, Fact::State(elected));
    (1..=10).for_each(|put| told.put(put * 100_000, 1 + put));
    let mut analysis = Analysis::new(RunInfo {
        scenario: "mine".into(),
        own_scenario: true,
        seed: 0,
        engine: "real".into(),
        timing: "precise".into(),
        profile: "textbook".into(),
        replicas: 3,
        ended_at: Micros::from_seconds(2),
        requests: 10,
        mix: 0.0,
        drops: 0.0,
        maximum_appends_batched_fraction: 0.5,
        tuning: tuning_file::load("textbook")?.tuning,
        counted: told.sent.iter().sum(),
        limits: Vec::new(),
        verdict: None,
        ran_by: "a replica of mine".into(),
    });
    analysis.take_in(told.records);
    let report = analysis.finish(&[], Vec::new());
    println!("{}", markdown(&document(&report)));
    Ok(())
}
