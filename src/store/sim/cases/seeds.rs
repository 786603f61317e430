//! A small campaign.

use expect_test::expect_file;
use laconic_campaign::test_seeds;

use crate::case::Case;

/// A needless message or sync breaks no rule, so it shows only as a difference in these counts.
#[test]
fn random_clusters_survive_random_faults_at_the_expected_cost() {
    let mut lines = String::new();
    // Seeds 2 and 7 would take longer than these together.
    for seed in [1, 3, 4, 5, 6, 8] {
        for (name, count) in Case::draw(seed).run().unwrap() {
            lines += &format!("seed {seed}, {name}: {count}\n");
        }
    }
    expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/cases/seeds.txt")].assert_eq(&lines);
}

#[test]
#[ignore = "slow"]
fn slow_random_clusters_survive_random_faults() {
    let run = |seed| Case::draw(seed).run().unwrap_or_else(|one| panic!("seed {seed}: {one:?}"));
    let runs: Vec<_> = (1..=test_seeds::count(30)).map(run).collect();
    // A few seeds need not meet everything.
    if !test_seeds::tries_all() {
        return;
    }
    let of_faults = ["snapshots installed", "leases expired", "ranks reused", "strains"];
    let of_reads = ["watch events", "repairs of values", "stopped backups", "nearly full disks"];
    let of_users = ["writes of users allowed", "writes of users denied", "tokens refused"];
    let of_distance = ["early commits at followers", "traps on long links"];
    for name in of_faults.into_iter().chain(of_distance).chain(of_reads).chain(of_users) {
        assert!(runs.iter().any(|counts| counts.get(name) > Some(&0)), "no {name}");
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    assert!(Case::draw(3).story() == Case::draw(3).story());
}
