//! Disks that are slow, full or rotten (`scenarios/disks.json`), and the limits of a run.

use laconic_raft::{Member, Micros, Tuning};
use laconic_records::Fact;
use laconic_replica::Replica;
use laconic_replica::wire::fit_appends;
use laconic_sim::course::Over;
use laconic_sim::scenario::{Fault, FaultKind, FaultTarget, Found, Scenario};
use laconic_sim::virtual_time::*;

/// A run of `scenarios/disks.json` with these faults alone.
fn run_with(faults: Vec<Fault>, seed: u64) -> VirtualRun {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/disks.json");
    let mut scenario = Scenario::load(file).unwrap();
    scenario.network.faults = faults;
    let tuning = laconic_model::tuning_file::load("course").unwrap().tuning;
    let options = VirtualOptions { precise: true, ..VirtualOptions::new(seed, tuning) };
    let run = run(&scenario, &options).unwrap();
    assert_eq!(run.broken, None, "seed {seed}");
    run
}

fn fault(kind: FaultKind) -> Fault {
    Fault { kind, at: Micros::from_seconds(5), lasts: Micros::from_seconds(10) }
}

/// Whether the log of replica 1 lacks more at the end than a follower of an idle leader may lack.
fn is_behind(run: &VirtualRun) -> bool {
    let end = |replica: &Replica| replica.raft().log().last_index();
    let lag = run.replicas[1].raft().tuning().lag_most_entries;
    run.replicas.iter().any(|replica| end(&run.replicas[1]) + lag < end(replica))
}

#[test]
fn a_full_disk_ends_a_replica_until_there_is_room_again() {
    let whom = FaultTarget::Replica(Member(1));
    let run = run_with(vec![fault(FaultKind::FullDisk { whom })], 1);
    let [outage] = run.outages[..] else {
        panic!("{:?}", run.outages);
    };
    let second = |at: Micros| at.0 / 1_000_000;
    assert_eq!((outage.member, second(outage.until)), (Member(1), 18));
    assert!((8..10).contains(&second(outage.from)), "at the first write: {outage:?}");
    assert!(!is_behind(&run));
}

/// Faults of these `kinds` from 5 to 15 s, and from 7 to 9 s.
fn nested(kinds: [FaultKind; 2]) -> Vec<Fault> {
    let (at, lasts) = (Micros::from_seconds(7), Micros::from_seconds(2));
    vec![fault(kinds[0]), Fault { kind: kinds[1], at, lasts }]
}

#[test]
fn a_replica_is_down_until_its_last_outage_ends() {
    let whom = FaultTarget::Replica(Member(1));
    let restart = |found| FaultKind::Restart { whom, found, told: false };
    let (crash, full) = (FaultKind::Crash { whom }, FaultKind::FullDisk { whom });
    let kept = restart(Found::Kept);
    for kinds in
        [[kept, kept], [crash, crash], [crash, kept], [kept, crash], [kept, full], [full, full]]
    {
        let run = run_with(nested(kinds), 1);
        let ends = Vec::from_iter(run.outages.iter().map(|outage| outage.until));
        assert_eq!(ends, [Micros::from_seconds(18)], "{kinds:?}");
    }

    let rotten = nested([kept, restart(Found::Rotten)]);
    let refuses = |seed| run_with(rotten.clone(), seed).outages[0].until == Micros::NEVER;
    assert!((1..=8).any(refuses), "the shorter outage damages the disk too");
}

#[test]
fn a_crash_that_lasts_no_time_ends_each_outage() {
    let leader = FaultKind::Crash { whom: FaultTarget::Leader };
    let whom = FaultTarget::Replica(run_with(vec![fault(leader)], 1).outages[0].member);
    let at = Micros::from_seconds(7);
    let revival = Fault { kind: FaultKind::Crash { whom }, at, lasts: Micros(0) };
    for kind in [leader, FaultKind::RestartAll { found: Found::Kept }] {
        let run = run_with(vec![fault(kind), revival], 1);
        let early = run.outages.iter().filter(|it| it.until == Micros::from_seconds(10));
        assert_eq!(Vec::from_iter(early.map(|it| FaultTarget::Replica(it.member))), [whom]);
    }
}

#[test]
fn a_replica_stays_slow_when_a_shorter_fault_ends() {
    let turn = Micros::from_millis(20);
    let all = (0..5).map(|rank| FaultKind::Slow { whom: FaultTarget::Replica(Member(rank)), turn });
    let latency = |faults| run_with(faults, 1).conclusion.mean_latency.unwrap();
    let alone = latency(all.clone().map(fault).collect());
    assert_eq!(latency(all.flat_map(|slow| nested([slow, slow])).collect()), alone);
}

#[test]
fn a_replica_whose_disk_has_rotted_refuses_to_begin_or_has_lost_nothing() {
    let whom = FaultTarget::Replica(Member(1));
    let kind = FaultKind::Restart { whom, found: Found::Rotten, told: false };
    let mut refused = 0;
    for seed in 1..=8 {
        let run = run_with(vec![fault(kind)], seed);
        let is_out = run.outages[0].until == Micros::NEVER;
        refused += u32::from(is_out);
        assert_eq!(is_behind(&run), is_out, "seed {seed}");
    }
    assert!(refused > 0);
}

#[test]
fn a_write_to_a_slow_disk_takes_longer() {
    let latency = |sync| {
        let slow = |rank| FaultKind::SlowDisk { whom: FaultTarget::Replica(Member(rank)), sync };
        let run = run_with((0..5).map(|rank| fault(slow(rank))).collect(), 1);
        run.conclusion.mean_latency.unwrap()
    };
    let (usual, slow) = (latency(Micros(0)), latency(Micros::from_millis(100)));
    assert!(slow > usual + 0.01, "{usual} s, {slow} s");
}

fn run_of(scenario: &Scenario, tuning: Tuning, records: Keep) -> VirtualRun {
    let options = VirtualOptions { records, ..VirtualOptions::new(1, tuning) };
    run(scenario, &options).unwrap()
}

#[test]
fn a_long_catch_up_fits_the_default_send_buffer_of_macos() {
    let text = r#"{"lifetime": 10, "replicas": 5, "requests": 600, "mix": 0,
        "events": [{"type": "part_easy", "time": 1}, {"type": "part_end", "time": 8}]}"#;
    let scenario = Scenario::parse("own", "own.json", text).unwrap();
    let longest_datagram = |buffer_bytes| {
        let mut tuning = laconic_model::tuning_file::load("course").unwrap().tuning;
        fit_appends(&mut tuning, buffer_bytes);
        let run = run_of(&scenario, tuning, Keep::Memory);
        assert!(run.conclusion.passed());
        let lengths = run.records.iter().filter_map(|record| match record.fact {
            Fact::Routed { bytes, .. } => Some(bytes),
            _ => None,
        });
        lengths.max().unwrap()
    };
    assert!(longest_datagram(212_992) > 9_216);
    assert!(longest_datagram(9_216) <= 9_216);
}

#[test]
#[ignore = "slow"]
fn slow_clients_that_retry_without_end_stop_the_run() {
    let text = r#"{"lifetime": 2000, "replicas": 3, "requests": 100000, "max_packets": 900000,
        "events": [{"type": "kill_leader", "time": 1}, {"type": "kill_leader", "time": 5}]}"#;
    let scenario = Scenario::parse("own", "own.json", text).unwrap();
    let run = run_of(
        &scenario,
        laconic_model::tuning_file::load("course").unwrap().tuning,
        Keep::Nothing,
    );
    assert_eq!(run.conclusion.over, Some(Over::MaxRequests));
}
