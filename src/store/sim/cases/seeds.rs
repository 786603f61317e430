//! A small campaign.

use laconic_campaign::test_seeds;

use crate::case::Case;

#[test]
fn a_random_cluster_survives_random_faults() {
    Case::draw(3).run().unwrap();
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
