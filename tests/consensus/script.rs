//! Runs the protocol scenarios in `tests/consensus/scripts/`.
//!
//! A script sends messages to replica 0 of five. Each command is followed by its expected output,
//! indented. `UPDATE_EXPECT=1 cargo test --test consensus` rewrites the output.
//!
//! | command | arguments |
//! | --- | --- |
//! | `start` | `log`: starts a new follower that got these entries from replica 1 |
//! | `append` | `from`, `term`, `previous`; optionally `entries`, `commit`, `round`, `cause` |
//! | `vote`, `pre_vote` | `from`, `term`, `last` |
//!
//! `log` and `entries` list the entries' terms. `previous` and `last` are `TERM,INDEX`.

use std::collections::BTreeMap;
use std::fs;

use expect_test::expect_file;
use laconic_raft::message::{Append, AppendReply};
use laconic_raft::{Event, Message, Term};
use laconic_records::Fact;
use laconic_replica::wire::{Datagram, Payload};

use crate::cluster::each_answered;
use crate::solo::{Solo, append, pre_vote_request, vote_request};

/// Runs the script `name` and compares its output.
pub fn run(name: &str) {
    let path = format!("{}/scripts/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let expected = fs::read_to_string(&path).expect("a script");
    let mut solo = Solo::new(5, each_answered());
    let mut actual = String::new();
    for line in expected.lines().filter(|line| !line.starts_with(' ')) {
        actual += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            actual.extend(execute(&mut solo, line).iter().map(|output| format!("    {output}\n")));
        }
    }
    expect_file![path].assert_eq(&actual);
}

/// The `key=value` arguments of a command that have not been used yet.
struct Arguments<'a>(BTreeMap<&'a str, &'a str>);

impl Arguments<'_> {
    fn list(&mut self, key: &str) -> Vec<u64> {
        let items = self.0.remove(key).into_iter().flat_map(|value| value.split(','));
        items.map(|item| item.parse().expect("a number")).collect()
    }

    fn number(&mut self, key: &str) -> Option<u64> {
        self.0.remove(key).map(|value| value.parse().expect("a number"))
    }

    fn position(&mut self, key: &str) -> (u64, u64) {
        let [term, index] = self.list(key)[..] else { panic!("{key} must be TERM,INDEX") };
        (term, index)
    }
}

/// Runs one command and returns its lines of output.
fn execute(solo: &mut Solo, line: &str) -> Vec<String> {
    let (command, rest) = line.split_once(' ').expect("a command with arguments");
    let pairs = rest.split(' ').map(|pair| pair.split_once('=').expect("key=value"));
    let mut arguments = Arguments(pairs.collect());
    let mut output = Vec::new();
    if command == "start" {
        let log = arguments.list("log");
        *solo = Solo::new(5, each_answered());
        solo.hear(1, Message::Append(append(1, *log.last().expect("a log"), (0, 0), &log)));
    } else {
        let from = arguments.number("from").expect("a sender") as u8;
        let sent = solo.hear(from, message(command, from, &mut arguments));
        output.push(solo.disposition().name().to_owned());
        output.extend(sent.iter().map(describe));
    }
    assert!(arguments.0.is_empty(), "unknown arguments in {line:?}");
    for record in solo.records.drain(..) {
        if let Fact::State(Event::Truncated { first, last }) = record.fact {
            output.push(format!("truncates {first} to {last}"));
        }
    }
    let log: Vec<Term> = solo.raft().log().entries().iter().map(|entry| entry.term).collect();
    let (commit, heard) = (solo.raft().commit(), solo.replica.status().heard_commit);
    output.push(format!("log={log:?} commit={commit} heard_commit={heard}"));
    output
}

fn message(command: &str, from: u8, arguments: &mut Arguments) -> Message {
    let term = arguments.number("term").expect("a term");
    match command {
        "append" => Message::Append(Append {
            commit: arguments.number("commit").unwrap_or(0),
            round: arguments.number("round").unwrap_or(1),
            cause: arguments.0.remove("cause").unwrap_or("replicate").parse().expect("a cause"),
            ..append(from, term, arguments.position("previous"), &arguments.list("entries"))
        }),
        "vote" => vote_request(term, arguments.position("last")),
        "pre_vote" => pre_vote_request(term, arguments.position("last")),
        _ => panic!("unknown command {command:?}"),
    }
}

fn describe(datagram: &Datagram) -> String {
    let Payload::Peer { message, .. } = &datagram.payload else { return format!("{datagram:?}") };
    let details = match message {
        Message::AppendReply(AppendReply { refusal: Some(refusal), .. }) => {
            format!("refused={}", refusal.refused)
        }
        Message::AppendReply(reply) if reply.repeated.is_none() => {
            let AppendReply { round, cause, through, members, .. } = reply;
            let members: Vec<u8> = members.iter().map(|member| member.0).collect();
            format!("round={round} cause={} through={through} members={members:?}", cause.name())
        }
        Message::VoteReply(reply) => format!("granted={}", reply.granted),
        Message::PreVoteReply(reply) => format!("granted={}", reply.granted),
        other => format!("{other:?}"),
    };
    let (kind, to, term) = (message.kind().name(), datagram.destination.0, message.term());
    format!("sends {kind} to={to} term={term} {details}")
}
