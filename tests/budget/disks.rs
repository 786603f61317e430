//! Reports mention disks only if the replicas have them.

use laconic_budget::BudgetReport;
use laconic_campaign::test_seeds;
use laconic_raft::tuning::FanOut;
use laconic_raft::{Member, Micros, Tuning};
use laconic_sim::scenario::{Fault, FaultKind, FaultTarget, Found, Scenario};

use crate::accounting::assert_accounted_for;
use crate::{analysed, scenario, tuning};

/// The same, where replicas have disks: one fails and comes back when no more requests are made.
pub fn with_disks(mut scenario: Scenario) -> Scenario {
    let whom = FaultTarget::Replica(Member(0));
    let kind = FaultKind::Restart { whom, found: Found::Kept, told: false };
    let (at, lasts) = (scenario.lifetime, Micros::from_millis(100));
    scenario.network.faults = vec![Fault { kind, at, lasts }];
    scenario
}

/// The median time of a stage of puts, in microseconds; `None` if they have no such stage.
fn of_puts(report: &BudgetReport, stage: &str) -> Option<u64> {
    let puts = report.latency.iter().find(|row| row.kind == "put").unwrap();
    let stage = puts.stages.iter().find(|row| row.stage == stage)?;
    Some(stage.time.p50_us)
}

/// The virtual disk takes 120 µs or longer, and a put waits for two followers, one after the other.
#[test]
fn the_wait_for_syncs_is_a_stage_and_latencies_add_up() {
    for seed in 1..=test_seeds::count(5) {
        let restarts =
            scenario(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/restarts.json"));
        let report = analysed(&restarts, &tuning("course"), false, seed).report;
        assert_accounted_for(&report, &format!("seed {seed}"));
        let synced = of_puts(&report, "synced").unwrap();
        assert!((240..5_000).contains(&synced), "seed {seed}: {synced}");
        let without = analysed(&scenario("simple-2"), &tuning("course"), false, seed).report;
        assert_eq!(of_puts(&without, "synced"), None);
    }
}

/// Checks the advice of the finding `waits_for_disks`.
#[test]
fn followers_that_sync_at_the_same_time_keep_puts_waiting_less() {
    let scenario = with_disks(scenario("simple-2"));
    for seed in 1..=test_seeds::count(5) {
        let synced = |fan_out| {
            let tuning = Tuning { fan_out, ..tuning("fast") };
            of_puts(&analysed(&scenario, &tuning, false, seed).report, "synced").unwrap()
        };
        let (chain, thrifty) = (synced(FanOut::Chain), synced(FanOut::Thrifty));
        assert!(thrifty < chain, "seed {seed}: {thrifty} {chain}");
    }
}
