//! Compares inferred causes with those that our replicas recorded, in all course scenarios and with
//! every profile.
//!
//! Three pairs of causes cannot be told apart from outside, and count as one:
//! - an empty append to a silent member can be a `probe` or a `heartbeat`;
//! - an empty append repeated after a silence can be a `resend` or a `probe`;
//! - after a silence entries go to a member that has not had them: as a substitute for the silent
//!   one
//!   (`replicate`), or because a chain that should have reached it broke (`resend`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use laconic_import::Ground;
use laconic_import::infer::{Inference, Inferred, Timing};
use laconic_import::log::Line;
use laconic_import::observe::observe;
use laconic_model::tuning_file;
use laconic_raft::Cause;
use laconic_records::{Fact, OperationKind, Record};
use laconic_sim::outcome::RunMeasurements;
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_sim::virtual_time::{Keep, VirtualOptions, run};

/// The rules were developed on seed 1, so they are tested on another.
const SEED: u64 = 4242;

/// How many messages of one cause were taken for another.
type Matrix = BTreeMap<(Cause, Cause), u64>;

fn is_one(truth: Cause, found: Inferred) -> bool {
    use Cause::{Heartbeat, Probe, Replicate, Resend};
    let guess = found.why.cause();
    truth == guess
        || matches!((truth, guess), (Probe, Heartbeat | Resend) | (Heartbeat | Resend, Probe))
        || matches!((truth, guess, found.ground), (Replicate, Resend, Ground::AnotherWay))
}

/// Infers the causes of `lines`, ignoring their stated causes. Returns how many are right.
fn infer(lines: &[Line], replicas: usize, matrix: &mut Matrix) -> u64 {
    let mut inference = Inference::new(replicas, Timing::EXACT);
    let mut under_way = BinaryHeap::new();
    let mut found_for: BTreeMap<usize, Inferred> = BTreeMap::new();
    let mut right = 0;
    for (place, line) in lines.iter().enumerate() {
        while let Some(Reverse((at, place))) = under_way.pop() {
            if at > line.at() {
                under_way.push(Reverse((at, place)));
                break;
            }
            if let Line::Message(message) = &lines[place] {
                inference.on_received(at, message, found_for[&place]);
            }
        }
        match line {
            Line::Message(message) => {
                let truth = message.why.unwrap().cause();
                let blind = laconic_import::message::SeenMessage {
                    why: None,
                    answers: None,
                    number: None,
                    ..message.clone()
                };
                let found = inference.on_sent(&blind);
                right += u64::from(is_one(truth, found));
                *matrix.entry((truth, found.why.cause())).or_default() += 1;
                found_for.insert(place, found);
                if let Some(at) = message.ended_at.filter(|_| message.is_received()) {
                    under_way.push(Reverse((at, place)));
                }
            }
            Line::Fact(Record { at, source, fact: Fact::Asked { operation, .. } }) => {
                inference.on_request(*at, *source, *operation);
            }
            Line::Fact(Record { source, fact: Fact::Answered { index: 0, .. }, .. }) => {
                inference.on_answered(*source, OperationKind::Get);
            }
            _ => {}
        }
    }
    right
}

fn lines_of(scenario: &Scenario, profile: &str, seed: u64) -> Vec<Line> {
    let tuning = tuning_file::load(profile).unwrap().tuning;
    let options = VirtualOptions { records: Keep::Memory, ..VirtualOptions::new(seed, tuning) };
    let (_, mut records) = RunMeasurements::of_virtual(run(scenario, &options).unwrap());
    records.sort_by_key(|record| (record.at, record.source));
    observe(scenario.replicas, records)
}

/// Prints the matrix: a row for each true cause, a column for each inferred one.
fn show(matrix: &Matrix) {
    print!("{:10}", "");
    Cause::ALL.iter().for_each(|cause| print!("{:>10}", cause.name()));
    println!();
    for truth in Cause::ALL {
        print!("{:10}", truth.name());
        for guess in Cause::ALL {
            print!("{:>10}", matrix.get(&(truth, guess)).copied().unwrap_or_default());
        }
        println!();
    }
}

#[test]
fn the_causes_of_a_run_with_crashes_are_inferred() {
    let scenario = Scenario::load("crash-4").unwrap();
    let lines = lines_of(&scenario, "course", SEED);
    let all = lines.iter().filter(|line| matches!(line, Line::Message(_))).count() as u64;
    let right = infer(&lines, scenario.replicas, &mut Matrix::new());
    assert!(all > 500 && right * 100 >= all * 95, "{right} of {all}");
}

/// 99 % of the causes are right without faults, and 95 % with faults.
#[test]
#[ignore = "slow"]
fn slow_causes_are_inferred_from_messages() {
    let mut matrix = Matrix::new();
    for profile in ["course", "fast", "textbook", "eager", "quiet", "lossy", "wan", "adaptive"] {
        let (mut all_well, mut right_well) = (0, 0);
        for name in COURSE {
            let scenario = Scenario::load(name).unwrap();
            let lines = lines_of(&scenario, profile, SEED);
            let all = lines.iter().filter(|line| matches!(line, Line::Message(_))).count() as u64;
            let right = infer(&lines, scenario.replicas, &mut matrix);
            if name.starts_with("simple") {
                (all_well, right_well) = (all_well + all, right_well + right);
            }
            assert!(right * 100 >= all * 95, "{profile} in {name}: {right} of {all}");
        }
        assert!(right_well * 100 >= all_well * 99, "{profile}: {right_well} of {all_well}");
    }
    show(&matrix);
    let all: u64 = matrix.values().sum();
    assert!(all > 100_000, "{all}");
    assert!(Cause::ALL.iter().all(|cause| matrix.contains_key(&(*cause, *cause))));
}
