//! A small campaign.

use crate::campaign::{story, try_seed};

#[test]
fn random_clusters_survive_random_faults() {
    let run = |seed| try_seed(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    let runs: Vec<_> = (1..=20).map(run).collect();
    for name in ["snapshots installed", "leases expired", "ranks reused", "watch events"] {
        assert!(runs.iter().any(|counts| counts.get(name) > Some(&0)), "no {name}");
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    assert!(story(3) == story(3));
}
