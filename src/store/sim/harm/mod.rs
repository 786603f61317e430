//! Checks that no optimisation makes a cluster worse for its clients (rule R96).
//!
//! Each seed generates an `environment`. A cluster makes one `run` there with all optimisations,
//! and further runs that each lack one `optimisation`. The seed fails if the clients are clearly
//! better off without an optimisation, by more than the cost that the manual documents for it.

mod environment;
mod optimisation;
mod run;

use laconic_raft::Micros;
use strum::VariantArray;

pub use environment::Environment;
pub use optimisation::{Measure, Optimisation};
pub use run::RUN_PAIRS;
use run::{ClientObservations, Run, Variant};

use crate::cluster::Cluster;

/// A measure in which one configuration is clearly worse than another.
#[derive(Clone, Copy, Debug)]
pub struct Harm {
    pub measure: Measure,
    pub value_with: u64,
    pub value_without: u64,
}

/// Looks for a measure that `optimisation` makes clearly worse. For each seed of random delays,
/// `pair` returns one run with the optimisation and one without. `price` gives the documented
/// amount by which the first may be worse, from the measure, its value in the second, and the
/// leaders that the incident has left in both.
pub fn find_harm(
    optimisation: Optimisation,
    mut pair: impl FnMut(u64) -> [ClientObservations; 2],
    price: impl Fn(Measure, u64, [Option<usize>; 2]) -> u64,
) -> Option<Harm> {
    let mut harms: Option<Vec<Harm>> = None;
    for delays in 0..RUN_PAIRS {
        let [with, without] = pair(delays);
        let unknown =
            |measure: &Measure| Harm { measure: *measure, value_with: u64::MAX, value_without: 0 };
        let harms = harms.get_or_insert_with(|| with.values.keys().map(unknown).collect());

        harms.retain_mut(|harm| {
            let measure = harm.measure;
            harm.value_with = harm.value_with.min(with.values[&measure]);
            harm.value_without = harm.value_without.max(without.values[&measure]);

            let noise = harm.value_without + measure.margin(harm.value_without);
            let successors = [with.successor, without.successor];
            let limit = noise.saturating_add(price(measure, harm.value_without, successors));
            let is_comparable =
                with.leader == without.leader || optimisation.explains_across_leaders(measure);
            is_comparable && harm.value_with > limit
        });
        if harms.is_empty() {
            return None;
        }
    }
    harms?.first().copied()
}

/// What the clients observe in a run that lacks the optimisations `without`.
pub fn observe_clients(
    environment: &Environment,
    without: &[Optimisation],
    delays: u64,
) -> ClientObservations {
    Run::of(environment, Variant { without, delays, has_story: false }).observations
}

/// Whether `optimisation` has done anything in `cluster`. Otherwise a run without it is the same.
fn has_acted(optimisation: Optimisation, cluster: &Cluster) -> bool {
    match optimisation {
        Optimisation::BareQuorum => true,
        Optimisation::QuickFailover => cluster.count_of("refused calls") > 0,
        Optimisation::Placement => cluster.count_of("messages of surveys") > 0,
        Optimisation::EarlyAnswer => cluster.count_of("appends of announcing leaders") > 0,
        Optimisation::Budget => !cluster.setup.settings.goals.budget.is_empty(),
    }
}

/// Compares `first`, which has all optimisations, with runs that lack `optimisation`.
fn harm_of(optimisation: Optimisation, environment: &Environment, first: &Run) -> Option<Harm> {
    let run = |without: &[Optimisation], delays| {
        if without.is_empty() && delays == 0 {
            first.observations.clone()
        } else {
            observe_clients(environment, without, delays)
        }
    };
    let pair = |delays| [run(&[], delays), run(&[optimisation], delays)];
    let price_of = |priced: Optimisation| {
        move |measure, value, successors| {
            let failover = priced.failover_cost(measure, successors, environment);
            priced.allowed_cost(measure, value, environment).saturating_add(failover)
        }
    };
    let harm = find_harm(optimisation, pair, price_of(optimisation))?;

    // A change in the timing can decide whether another optimisation charges its price. That is the
    // explanation only if the harm is within that price, and ends when both runs lack the other.
    let is_explained_by = |other: Optimisation| {
        let plain_pair = |delays| [run(&[other], delays), run(&[other, optimisation], delays)];
        find_harm(optimisation, pair, price_of(other)).is_none()
            && find_harm(optimisation, plain_pair, price_of(optimisation)).is_none()
    };
    let mut others = Optimisation::VARIANTS.iter().copied().filter(|other| *other != optimisation);
    (!others.any(is_explained_by)).then_some(harm)
}

/// Replaces `cluster` with one in the environment of `seed`, and checks that no optimisation harms
/// its clients.
pub fn check(cluster: &mut Cluster, seed: u64) {
    let environment = Environment::draw(seed);
    let has_story = cluster.event_log.is_some();
    let first = Run::of(&environment, Variant { without: &[], delays: 0, has_story });
    let mut compared = Optimisation::VARIANTS.to_vec();
    compared.retain(|it| has_acted(*it, &first.cluster));
    let found = compared.iter().find_map(|it| Some((*it, harm_of(*it, &environment, &first)?)));

    if let (Some(story), Some(more)) = (&mut cluster.event_log, &first.cluster.event_log) {
        *story += "A new cluster is compared with others that lack an optimisation.\n";
        *story += more;
    }
    *cluster.counts.entry("optimisations compared").or_default() += compared.len() as u64;

    if let Some((optimisation, Harm { measure, value_with, value_without })) = found {
        let shown = |value| {
            if measure.is_time() { format!("{} s", Micros(value)) } else { value.to_string() }
        };
        let [with, without] = [value_with, value_without].map(shown);
        panic!("{optimisation:?} harms the clients: {measure:?} is {with} instead of {without}");
    }
}
