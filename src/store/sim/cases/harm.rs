//! The search for harm (rule R96). `tests/planted/store/harm_*` show what it finds.

use std::ops::RangeInclusive;

use crate::Case;
use crate::harm::{Environment, Optimisation, RUN_PAIRS, find_harm, observe_clients};

fn assert_no_harm(seeds: RangeInclusive<u64>) {
    let harm = |seed| Case::draw(seed).run_pairs().err().map(|text| format!("seed {seed}: {text}"));
    let found = Vec::from_iter(seeds.filter_map(harm).inspect(|line| println!("{line}")));
    assert!(found.is_empty(), "{found:#?}");
}

/// Compares each cluster with itself under other random delays, and allows no price.
fn assert_margins_cover_chance(seeds: RangeInclusive<u64>) {
    for seed in seeds {
        let environment = Environment::draw(seed);
        let pair =
            |delays| [delays, delays + RUN_PAIRS].map(|it| observe_clients(&environment, &[], it));
        let harm = find_harm(Optimisation::BareQuorum, pair, |_, _, _| 0);
        assert!(harm.is_none(), "seed {seed}: {harm:?}");
    }
}

#[test]
fn r96_no_optimisation_harms_the_clients() {
    assert_no_harm(1..=1);
}

#[test]
fn r96_chance_alone_is_no_harm() {
    assert_margins_cover_chance(1..=1);
}

#[test]
#[ignore = "minutes; run it after a change of the margins or of the environments"]
fn r96_the_margins_cover_chance_in_many_environments() {
    assert_margins_cover_chance(1..=1_000);
}

#[test]
#[ignore = "a quarter of an hour; `laconic campaign --store` runs these seeds with their faults"]
fn r96_the_pairs_of_5_000_seeds_show_no_harm() {
    assert_no_harm(1..=5_000);
}
