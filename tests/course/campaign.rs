//! Runs a thousand random clusters with faults, as `laconic campaign` does, and checks the
//! campaign's own reports.
//!
//! A failing seed is printed. `laconic campaign --seed N` reruns it and prints its records.

use std::path::PathBuf;

use laconic_campaign::results::{BLOCK, Failure, Plan};
use laconic_campaign::test_seeds;
use laconic_raft::{Mark, Micros};
use laconic_sim::campaign::draw::draw;
use laconic_sim::campaign::library::{Found, Watcher, merge, open, run_all};
use laconic_sim::campaign::shrink::{Shrunk, shrink, size};
use laconic_sim::campaign::{Case, Options, ViolationKind, story, try_case, try_seed};
use laconic_sim::scenario::{Fault, FaultKind};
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

struct Nobody;

impl Watcher for Nobody {
    fn on_run(&self) {}
    fn on_failure(&self, _: &Failure, _: Option<&Shrunk>) {}
    fn is_stopped(&self) -> bool {
        false
    }
}

#[test]
fn random_clusters_stay_safe_and_serve_again_when_their_faults_are_over() {
    let runs = test_seeds::count(1_000);
    let plan = Plan { seeds: 1..runs + 1, shard: Shard::WHOLE };
    let found = run_all(&plan, &Options::embedded(), None, Vec::new(), &Nobody).unwrap();
    assert_eq!(found.failures, [], "laconic campaign --seed N tells the story of one");
    assert_eq!(found.tally.runs, runs);
    if test_seeds::tries_all() {
        for mark in SHOWN {
            assert!(found.tally.count(mark) > 0, "{}", mark.name());
        }
    }
}

/// Each of these bugs also has a test under its rule. The seeds stay useful while the generator is
/// unchanged, because such cases occur once in a hundred thousand runs.
#[test]
fn seeds_that_once_found_a_fault_find_none() {
    let options = Options::embedded();
    // In order: too many bytes when a term opens; candidates that refuse each other forever (three)
    // or ask only dead members; duplicates that multiply along a chain; answers sent into a full
    // socket (five); an overtaken promise; a returning leader that never learned of the new one.
    // The next two are not bugs: replica messages filled the socket, and an answer went out anyway.
    // Then: members that never learned of their removal (five); a chain's reply from a former life
    // (two); a membership change before the term's first commit; a request to a replica that was
    // just down; a learner that another replaced; an undone membership change that was not
    // reported; two elections without pre-votes that asked dead members first; a controller that
    // kept running after it was turned off, except on a restarted replica.
    // The first two: a suspect that campaigned waited for a rare probe; a quiet leader that lost
    // its disk was never readmitted.
    let seeds = [
        600_317_441,
        500_086_495,
        23_192,
        113_521,
        201_219,
        201_410,
        365_547,
        334_339,
        169_435,
        643_028,
        976_936,
        748_024,
        570_374,
        957_737,
        2_043_282,
        5_302_524,
        5_659_791,
        40_013_549,
        40_013_995,
        60_014_111,
        70_030_139,
        100_180_160,
        70_012_361,
        70_043_501,
        40_000_705,
        100_784_690,
        200_388_840,
        300_090_319,
        300_296_172,
        300_327_699,
        300_600_920,
    ];
    for seed in seeds {
        assert_eq!(try_seed(seed, &options).err(), None, "laconic campaign --seed {seed}");
    }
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
    let refused = |plan: &Plan| open(&path, plan, false).unwrap_err().to_string();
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

#[test]
fn a_failing_run_is_made_smaller_keeps_its_kind_and_is_told() {
    let options = Options::embedded();
    let case = stopped_early(3, &options);
    let violation = try_case(&case, &options).unwrap_err();
    let shrunk = shrink(&case, &violation, &options, 1_000);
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
