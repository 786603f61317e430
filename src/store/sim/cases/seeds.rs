//! A small campaign.

use crate::case::Case;

#[test]
fn random_clusters_survive_random_faults() {
    let run = |seed| Case::draw(seed).run().unwrap_or_else(|one| panic!("seed {seed}: {one:?}"));
    let runs: Vec<_> = (1..=20).map(run).collect();
    for name in ["snapshots installed", "leases expired", "ranks reused", "watch events", "strains"]
    {
        assert!(runs.iter().any(|counts| counts.get(name) > Some(&0)), "no {name}");
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    assert!(Case::draw(3).story() == Case::draw(3).story());
}
