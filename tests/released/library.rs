//! A program as somebody outside would have written it against 8602ab7. It is never changed: that
//! it compiles and runs is the promise to those who build on the library
//! (`docs/reference/promises.md`).

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;

use laconic::budget::{self, Analysis, Limits, RunInfo, StatedBy, report::FindingVerdict};
use laconic::interface::{Address, Operation, OperationKind, Outcome, Request};
use laconic::raft::tuning::{FanOut, Reads};
use laconic::raft::{
    Cause, Disposition, Handled, Input, Kind, Member, Message, Micros, Output, Raft, RoleName, To,
    Tuning, Why,
};
use laconic::record::{AnswerKind, Fact, Record, SIMULATOR, Sink};
use laconic::replica::{Arrival, Replica};
use laconic::sim::delays::Delays;
use laconic::sim::folder::{Tuned, client_requests, run_json};
use laconic::sim::history::{self, Action};
use laconic::sim::outcome::{RunMeasurements, Setup, judge};
use laconic::sim::scenario::{Event, EventKind, Fault, FaultKind, Network, Scenario, Whom};
use laconic::sim::virtual_time::{Keep, Observer, Retuning, VirtualOptions, VirtualRun};
use laconic::sim::virtual_time::{run_observed, run_retuned};
use laconic::tuning_file::{self, Profile};
use laconic::wire::{Membership, Payload, encode};

type Checked = Result<(), Box<dyn Error>>;

fn tuning() -> Result<Tuning, Box<dyn Error>> {
    let Profile { tuning, budget } = tuning_file::load("fast")?;
    assert!(budget.is_empty());
    let mine = Tuning { fan_out: FanOut::Star, reads: Reads::Confirm, linger_us: 500, ..tuning };
    mine.check()?;
    Ok(mine)
}

/// Three members of the core, whose messages are queued, and every tenth is lost.
#[test]
fn the_core_with_a_transport_of_ones_own() -> Checked {
    let (count, tuning) = (3, tuning()?);
    let start = |rank| Raft::new(Member(rank), count, tuning.clone(), 7, Micros(0));
    let mut rafts: Vec<Raft> = (0..3).map(start).collect();
    let mut network: VecDeque<(Member, Member, Message)> = VecDeque::new();
    let (mut now, mut sent, mut reads, mut asked) = (Micros(0), 0, 0, 0);
    while reads < 5 {
        assert!(now < Micros::from_seconds(60), "{sent} messages, {asked} asked");
        let mut outputs = Vec::new();
        let leader = rafts.iter().position(|raft| raft.status().role == RoleName::Leader);
        let (me, input) = if let Some((from, to, message)) = network.pop_front() {
            (to.rank(), Input::Message { from, message })
        } else if let Some(leader) = leader.filter(|_| asked < 20) {
            asked += 1;
            let command = vec![asked; 3].into();
            let (put, read) = (Input::Propose { ticket: 1, command }, Input::Read { ticket: 2 });
            (leader, if asked % 2 == 0 { put } else { read })
        } else {
            let next = (0..count).min_by_key(|rank| rafts[*rank].deadline()).unwrap();
            now = now.max(rafts[next].deadline());
            (next, Input::Wake)
        };
        match rafts[me].step(now, input, &mut outputs) {
            Some(Handled::Message(Disposition::Implausible)) => panic!("{now}: no liars here"),
            Some(Handled::Message(_)) | None => {}
            Some(Handled::Put(index)) => assert_eq!(index, rafts[me].log().last().index),
        }
        for output in outputs {
            match output {
                Output::Send { to, message, why } => {
                    let is_answer = matches!(why, Why::Ack(_) | Why::Reject(_));
                    let answers = [Kind::AppendReply, Kind::PreVoteReply, Kind::VoteReply];
                    assert_eq!(answers.contains(&message.kind()), is_answer);
                    let receivers = match to {
                        To::Member(member) => vec![member],
                        To::Everyone => to.receivers(Member(me as u8), count).iter().collect(),
                    };
                    for to in receivers {
                        sent += 1;
                        if sent % 10 != 0 {
                            network.push_back((Member(me as u8), to, message.clone()));
                        }
                    }
                }
                Output::Commit { through } => assert!(rafts[me].log().entry(through).is_some()),
                Output::ReadReady(ticket) => reads += ticket / 2,
                Output::Refused(_, leader) => assert_ne!(leader, Some(Member(me as u8))),
                Output::Event(_) => {}
            }
        }
    }
    Ok(())
}

/// A store of one's own around the replica: what it sends goes out as bytes, and comes in again.
#[test]
fn a_replica_answers_a_client() -> Checked {
    let ids: Vec<Address> = (1..=3).map(Address).collect();
    let mut replicas = Vec::new();
    for me in &ids {
        let others: Vec<Address> = ids.iter().copied().filter(|id| id != me).collect();
        replicas.push(Replica::new(Membership::new(*me, &others)?, tuning()?, 1, Micros(0)));
    }
    let mut records: Vec<Record> = Vec::new();
    let (mut now, mut answer) = (Micros(0), None);
    while answer.is_none() {
        let mut out = Vec::new();
        let next = (0..3).min_by_key(|place| replicas[*place].deadline()).unwrap();
        now = now.max(replicas[next].deadline());
        replicas[next].step(now, Arrival::Wake, &mut out, &mut records);
        if let Some(leader) = replicas.iter().position(|replica| replica.raft().is_leader()) {
            let (client, mid, key, value) = (Address(9), "m".into(), "k".into(), "v".into());
            let operation = Operation::Put { key, value };
            let leader_known = ids[leader];
            let request = Request { client, leader: leader_known, mid, operation };
            replicas[leader].step(now, Arrival::Request(request), &mut out, &mut records);
        }
        while let Some(sent) = (!out.is_empty()).then(|| out.remove(0)) {
            if let Payload::Answer { outcome, .. } = &sent.datagram.payload {
                answer = Some(outcome.clone());
            }
            let from = ids.iter().position(|id| *id == sent.datagram.source).unwrap();
            let mut bytes = Vec::new();
            encode(replicas[from].members(), &sent.datagram, &mut bytes);
            let to = sent.datagram.destination;
            let reached = |id: &Address| *id == to || (to == Address::EVERYONE && *id != ids[from]);
            for place in (0..3).filter(|place| reached(&ids[*place])) {
                let arrival = Arrival::of(replicas[place].members(), &bytes);
                replicas[place].step(now, arrival, &mut out, &mut records);
            }
        }
    }
    assert_eq!(answer, Some(Outcome::Ok(None)));
    let is_put = |fact| matches!(fact, Fact::Asked { operation: OperationKind::Put, .. });
    assert!(records.iter().any(|record| is_put(record.fact)));
    Ok(())
}

/// Counts messages by cause while a run goes on.
#[derive(Default)]
struct Watch(BTreeMap<&'static str, u64>);

impl Sink for Watch {
    fn record(&mut self, record: &Record) {
        if let Fact::Sent { why, .. } = record.fact {
            *self.0.entry(why.cause().name()).or_default() += 1;
        }
    }
}

impl Observer for Watch {
    fn join(&mut self, _: &Replica) {}
    fn sample(&mut self, _: Micros, _: Micros, _: &Replica) {}
}

fn scenario() -> Result<Scenario, Box<dyn Error>> {
    let (at, lasts) = (Micros::from_seconds(3), Micros::from_seconds(1));
    let mute = Fault { kind: FaultKind::Mute { whom: Whom::Leader }, at, lasts };
    Ok(Scenario {
        name: "mine".into(),
        lifetime: Micros::from_seconds(6),
        requests: 100,
        drops: 0.02,
        events: vec![Event { kind: EventKind::KillNonLeader, at: Micros::from_seconds(1) }],
        network: Network { faults: vec![mute], ..Network::default() },
        ..Scenario::load("simple-2")?
    })
}

fn options(records: Keep) -> Result<VirtualOptions, Box<dyn Error>> {
    Ok(VirtualOptions {
        seed: 3,
        tuning: tuning()?,
        precise: true,
        through_codec: false,
        delays: Delays::embedded(),
        records,
    })
}

#[test]
fn a_scenario_in_virtual_time() -> Checked {
    let (scenario, options) = (scenario()?, options(Keep::Nothing)?);
    let mut watch = Watch::default();
    let run: VirtualRun = run_observed(&scenario, &options, &mut watch)?;
    assert!(run.broken.is_none() && watch.0["replicate"] > 0);
    let history = &run.conclusion.history;
    assert!(history::judge(history).is_linearizable());
    let is_get = |action: &Action| matches!(action, Action::Get { value: Some(_) });
    assert!(history.iter().any(|operation| is_get(&operation.action)));
    let at = Micros::from_seconds(5);
    let other = Retuning { at, tuning: Tuning { fan_out: FanOut::Thrifty, ..tuning()? } };
    let retuned = run_retuned(&scenario, &options, &other)?;
    assert!(retuned.fold.table.total() < run.fold.table.total());
    Ok(())
}

#[test]
fn a_budget() -> Checked {
    let (scenario, tuning) = (scenario()?, tuning()?);
    let mut nobody = ();
    let run = run_observed(&scenario, &options(Keep::Memory)?, &mut nobody)?;
    let (measured, records) = RunMeasurements::of_virtual(run);
    let setup =
        Setup { engine: "virtual", timing: "precise", profile: "mine".into(), foreign: false };
    let outcome = judge(&scenario, setup, measured);
    let tuned = Tuned { tuning: Some(&tuning), budget: &Limits::default() };
    let limits = Limits { messages_per_commit: Some(1.0), ..Limits::default() };
    let info = RunInfo {
        limits: vec![(StatedBy::Profile, limits)],
        ..RunInfo::from_json(&run_json(&scenario, tuned, &outcome))?
    };
    let is_ok = |fact| matches!(fact, Fact::Answered { outcome: AnswerKind::Ok, .. });
    assert!(records.iter().any(|record| is_ok(record.fact) && record.source != SIMULATOR));
    let mut analysis = Analysis::new(info);
    analysis.take_in(records);
    let requests = client_requests(&outcome.conclusion.history);
    let report = analysis.finish(&requests, Vec::new());
    assert!(report.books.faults.is_empty() && report.limits[0].exceeded);
    let charged = report.table.iter().filter(|row| row.cause == Cause::Replicate.name());
    assert!(charged.map(|row| row.count).sum::<u64>() > 0);
    for finding in report.findings.iter().filter(|found| found.verdict == FindingVerdict::Found) {
        let turned = budget::apply(&tuning, &finding.changes);
        println!("{}: {}, {:?}", finding.title, finding.expected_saving, turned.is_ok());
    }
    assert!(budget::text(&budget::document(&report)).contains(report.figures[0].title));
    assert_eq!(budget::diff(&report, &report).words.len(), 1);
    Ok(())
}
