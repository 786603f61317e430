//! Runs a thousand random clusters with faults, as `laconic campaign` does, and checks the
//! campaign's own reports.
//!
//! A failing seed is printed. `laconic campaign --seed N` reruns it and prints its records.

use std::path::PathBuf;

use laconic_campaign::results::{BLOCK, Failure, Plan, Shards, open};
use laconic_campaign::runner::{Progress, run_all};
use laconic_campaign::{Shrinker, ShrunkOf, test_seeds};
use laconic_raft::{Mark, Member, Micros};
use laconic_records::Address;
use laconic_sim::campaign::draw::draw;
use laconic_sim::campaign::judge::judge;
use laconic_sim::campaign::shrink::size;
use laconic_sim::campaign::{Case, Options, Tally, ViolationKind, story, try_case, try_seed};
use laconic_sim::course::score::Unanswered;
use laconic_sim::scenario::{Fault, FaultKind};
use laconic_sim::virtual_time::{Keep, Outage, VirtualRun};
use laconic_util::journal::Shard;
use rayon::prelude::*;

/// Marks that a thousand seeds must cover. They include all marks that are derived from records.
const SHOWN: [Mark; 20] = [
    Mark::CampaignWithoutPreVote,
    Mark::LeaderGivenUp,
    Mark::AnswerOverdue,
    Mark::FollowerSuspected,
    Mark::SuspectTrusted,
    Mark::Retuned,
    Mark::RetunedWhileLeading,
    Mark::DeposedByTerm,
    Mark::DeposedTwice,
    Mark::DeposedByQuorum,
    Mark::ElectedTwice,
    Mark::LogTruncated,
    Mark::OldTermCommitted,
    Mark::CommitHeldBack,
    Mark::ChainBroken,
    Mark::WatcherReplaced,
    Mark::LeaseLapsed,
    Mark::VoteRefusedByPromise,
    Mark::VoteHintUsed,
    Mark::RetunedUnderPromise,
];

type Found = laconic_campaign::results::Found<Tally>;

struct Nobody;

impl Progress<Options> for Nobody {
    fn on_run(&self) {}
    fn on_failure(&self, _: &Failure, _: Option<&ShrunkOf<Options>>) {}
    fn is_stopped(&self) -> bool {
        false
    }
}

fn check_random_clusters(runs: u64) {
    let plan = Plan { seeds: 1..runs + 1, shard: Shard::WHOLE };
    let found = run_all(&plan, &Options::embedded(), None, Vec::new(), &Nobody).unwrap();
    assert_eq!(found.failures, [], "laconic campaign --seed N tells the story of one");
    assert_eq!(found.tally.runs, runs);
    if runs >= 1_000 {
        for mark in SHOWN {
            assert!(found.tally.count(mark) > 0, "{}", mark.name());
        }
    }
}

#[test]
fn random_clusters_stay_safe_and_serve_again_when_their_faults_are_over() {
    check_random_clusters(10);
}

#[test]
#[ignore = "slow"]
fn slow_random_clusters_stay_safe_and_serve_again_when_their_faults_are_over() {
    check_random_clusters(test_seeds::count(1_000));
}

#[test]
fn a_seed_is_one_run() {
    let options = Options::embedded();
    let twice = |seed: u64| [try_seed(seed, &options), try_seed(seed, &options)];
    let runs: Vec<_> = (1..=20u64).into_par_iter().map(twice).collect();
    assert!(runs.iter().all(|[one, other]| one == other));
    assert_ne!(runs[0][0], runs[1][0]);
}

#[test]
fn the_swarm_leaves_kinds_of_faults_out_and_overdoes_others() {
    let options = Options::embedded();
    let cases: Vec<_> = (1..=2_000).map(|seed| draw(seed, &options)).collect();
    let with = |has: fn(&FaultKind) -> bool| {
        let faulty = |faults: &[Fault]| faults.iter().any(|fault| has(&fault.kind));
        cases.iter().filter(|case| faulty(&case.scenario.network.faults)).count()
    };
    let kinds: [fn(&FaultKind) -> bool; 10] = [
        |kind| matches!(kind, FaultKind::Loss { .. }),
        |kind| matches!(kind, FaultKind::Delay { .. }),
        |kind| matches!(kind, FaultKind::Duplicates { .. }),
        |kind| matches!(kind, FaultKind::Cut { .. }),
        |kind| matches!(kind, FaultKind::Split { .. }),
        |kind| matches!(kind, FaultKind::Mute { .. }),
        |kind| matches!(kind, FaultKind::Deaf { .. }),
        |kind| matches!(kind, FaultKind::Pause { .. }),
        |kind| matches!(kind, FaultKind::Slow { .. }),
        |kind| matches!(kind, FaultKind::SmallSocket { .. }),
    ];
    for (number, kind) in kinds.into_iter().enumerate() {
        let count = with(kind);
        assert!((200..1_000).contains(&count), "kind {number}: {count} of 2,000");
    }
    assert!(cases.iter().all(|case| case.is_fair()), "every seed is held to its recovery");
    let broken = cases.iter().filter(|case| case.breaks_leases()).count();
    assert!((100..1_000).contains(&broken), "{broken}");
    let shortens = |case: &Case| {
        let after = case.retuning.as_ref().map(|retuning| retuning.tuning.promise_us);
        after.is_some_and(|after| after < case.tuning.promise_us)
    };
    let shortened = cases.iter().filter(|case| shortens(case)).count();
    assert!(shortened > 20, "{shortened} retunings make promises shorter");
    let bare = cases.iter().filter(|case| !case.tuning.pre_vote && case.tuning.promise_us > 0);
    assert!(bare.count() > 20, "promises without pre-votes");
    for replicas in [3, 4, 5, 6, 7, 8, 9, 21] {
        assert!(cases.iter().any(|case| case.scenario.replicas == replicas), "{replicas}");
    }
}

/// A run that ends before its cluster has answered: the simulator stops after a few messages.
fn stopped_early(seed: u64, options: &Options) -> Case {
    let mut case = draw(seed, options);
    case.scenario.max_packets = 150;
    case
}

#[test]
fn a_late_answer_is_found_unless_the_run_leaves_no_time() {
    let options = Options::embedded();
    let mut case = stopped_early(1, &options);
    assert!(case.is_fair());
    let violation = try_case(&case, &options).unwrap_err();
    assert_eq!(violation.kind, ViolationKind::Unanswered, "{violation}");
    case.scenario.end_wait = Micros(1_000_000);
    assert!(!case.is_fair(), "who is given no time to recover is not held to it");
    assert_eq!(try_case(&case, &options).map(|_| ()), Ok(()));
}

/// A case without faults and its run, to which an unanswered request for replica 0 is added.
fn with_unanswered_request(answer_window: u64, created_at: Micros) -> (Case, VirtualRun) {
    let options = Options::embedded();
    let mut case = Case { retuning: None, ..draw(1, &options) };
    case.scenario.network.faults.clear();
    case.scenario.events.clear();
    case.scenario.value_bytes = 10;
    case.tuning.answer_window = answer_window;

    let mut run = case.run(&options, Keep::Memory);
    assert_eq!(judge(&case, &run), Ok(false));
    run.conclusion.unanswered.push(Unanswered {
        client: Address(30),
        mid: "lost".into(),
        key: "key".into(),
        is_put: false,
        created_at,
        sent_to: Address(0),
        killed_at: None,
        ended_at: None,
    });
    (case, run)
}

/// If messages between replicas fill the socket, an answer goes out all the same (rule R27).
#[test]
fn a_lost_answer_is_excused_only_if_a_replica_had_no_room_for_its_answers() {
    for (answer_window, is_excused) in [(1, true), (128, false)] {
        let (case, mut run) = with_unanswered_request(answer_window, Micros::from_seconds(3));
        run.lost_answers.push("lost".into());
        assert_eq!(judge(&case, &run).is_ok(), is_excused, "a window of {answer_window}");
    }
}

/// The simulator's turn may have begun while the replica was down, and a burst makes a turn long.
#[test]
fn a_request_just_after_a_restart_may_stay_unanswered() {
    let (from, until) = (Micros::from_seconds(2), Micros::from_seconds(3));
    for (millis, is_excused) in [(30, true), (50, false)] {
        let (case, mut run) = with_unanswered_request(128, until + Micros::from_millis(millis));
        run.outages.push(Outage { member: Member(0), from, until });
        assert_eq!(judge(&case, &run).is_ok(), is_excused, "after {millis} ms");
    }
}

/// A scenario with too many replicas is a programming error, and panics.
#[test]
fn a_panic_is_a_violation_and_does_not_end_the_campaign() {
    let options = Options::embedded();
    let mut case = draw(1, &options);
    case.scenario.replicas = 99;
    let violation = try_case(&case, &options).unwrap_err();
    assert_eq!(violation.kind, ViolationKind::Panicked, "{violation}");
    assert!(!violation.detail.is_empty());
    let told = story::tell(&case, &violation, &options);
    assert!(told.starts_with("# panicked: ") && told.contains("99 replicas"), "{told}");
}

#[test]
#[ignore = "slow"]
fn slow_shards_are_all_seeds_once_and_merge_to_the_whole() {
    let options = Options::embedded();
    let directory = tempfile::tempdir().unwrap();
    let whole = Plan { seeds: 1..BLOCK * 2 + 11, shard: Shard::WHOLE };
    let alone = run_all(&whole, &options, None, Vec::new(), &Nobody).unwrap();
    let mut paths: Vec<PathBuf> = Vec::new();
    let mut counted = 0;
    for number in 1..=2 {
        let plan = Plan { shard: Shard { number, of: 2 }, ..whole.clone() };
        let seeds: u64 = plan.blocks().map(|block| block.end - block.start).sum();
        assert_eq!(seeds, plan.count());
        counted += seeds;
        let path = directory.path().join(format!("found.{number}-of-2.jsonl"));
        let (journal, done) = open(&path, &plan, false).unwrap();
        run_all(&plan, &options, Some(&journal), done, &Nobody).unwrap();
        paths.push(path);
    }
    assert_eq!(counted, whole.count());
    let endless = Plan { seeds: 1..u64::MAX, shard: Shard::WHOLE };
    assert!(endless.count() > u64::MAX / 2, "minutes end it");
    let merge = |paths: &[PathBuf]| Shards::read(paths)?.merge::<Tally>();
    let (found, missing) = merge(&paths).unwrap();
    assert_eq!((found, missing), (alone, 0));
    let (_, missing) = merge(&paths[..1]).unwrap();
    assert_eq!(missing, BLOCK);
    let twice = merge(&[paths[0].clone(), paths[0].clone()]).unwrap_err().to_string();
    assert!(twice.contains("repeats the block of seed "), "{twice}");
}

/// A campaign that was stopped goes on from its file, and a torn last line is done again.
#[test]
#[ignore = "slow"]
fn slow_a_campaign_goes_on_from_what_it_has_kept() {
    let options = Options::embedded();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("found.jsonl");
    let plan = Plan { seeds: 1..BLOCK + 51, shard: Shard::WHOLE };
    let (journal, done) = open(&path, &plan, false).unwrap();
    let first = run_all(&plan, &options, Some(&journal), done, &Nobody).unwrap();
    drop(journal);
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, &text[..text.len() - 20]).unwrap();
    let (journal, done) = open(&path, &plan, false).unwrap();
    assert_eq!(done.len(), 1);
    let again = run_all(&plan, &options, Some(&journal), done, &Nobody).unwrap();
    assert_eq!(again, first);
    drop(journal);
    let refused = |plan: &Plan| open::<Tally>(&path, plan, false).unwrap_err().to_string();
    let other = Plan { seeds: 1..99, ..plan.clone() };
    assert!(refused(&other).contains("another range of seeds (--seeds)"), "{}", refused(&other));
    let twice = text.clone() + text.lines().last().unwrap() + "\n";
    std::fs::write(&path, twice).unwrap();
    assert!(refused(&plan).contains("repeats the block of seed "), "{}", refused(&plan));
}

#[test]
fn only_a_long_campaign_fails_for_what_it_never_saw() {
    let mut found = Found::default();
    found.tally.runs = 9_999;
    assert!(!found.is_too_weak());
    found.tally.runs += 1;
    assert!(found.is_too_weak());
}

fn check_shrinking(max_runs: u64) {
    let options = Options::embedded();
    let case = stopped_early(3, &options);
    let violation = try_case(&case, &options).unwrap_err();
    let shrunk = Shrinker::shrink(&options, case.clone(), violation.clone(), max_runs);
    assert_eq!(shrunk.violation.kind, violation.kind);
    let (before, after) = (size(&case), size(&shrunk.case));
    assert!(after * 2 < before, "{after} of {before}");
    assert!(shrunk.case.is_fair());
    assert_eq!(try_case(&shrunk.case, &options), Err(shrunk.violation.clone()));
    let told = story::tell(&shrunk.case, &shrunk.violation, &options);
    assert!(told.starts_with("# unanswered: "), "{told}");
    assert!(told.contains("# found by: laconic campaign --seed 3\n"), "{told}");
    assert!(told.contains(" is asked by "), "{told}");
}

#[test]
fn a_failing_run_is_made_smaller_keeps_its_kind_and_is_told() {
    check_shrinking(100);
}

#[test]
#[ignore = "slow"]
fn slow_a_failing_run_is_made_smaller_keeps_its_kind_and_is_told() {
    check_shrinking(1_000);
}
