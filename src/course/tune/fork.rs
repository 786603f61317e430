//! What-if analysis: repeats a virtual run twice, once unchanged and once with new settings from a
//! given moment.

use laconic_budget::BudgetReport;
use laconic_raft::Micros;
use laconic_raft::tuning::Control;
use laconic_records::Record;
use laconic_sim::virtual_time::{Keep, Retuning};

use super::experiment::Experiment;

/// The first difference between a saved run and its rerun.
#[derive(Debug, thiserror::Error)]
#[error(
    "this version of the program does not repeat the run: at {at} s it was {kept:?}, and is \
     {repeated:?}"
)]
pub struct ForkError {
    at: Micros,
    kept: String,
    repeated: String,
}

/// Repeats the saved run of `experiment` and `seed`, unchanged and retuned. Up to the retuning,
/// each source's records must equal those in `kept`.
///
/// # Errors
/// If it is another run.
pub fn fork(
    experiment: &Experiment,
    seed: u64,
    retuning: &Retuning,
    kept: impl Iterator<Item = Record>,
) -> Result<[BudgetReport; 2], ForkError> {
    let tuning = &experiment.tuning;
    let options = experiment.options(tuning, seed, Keep::Memory);
    let without = experiment.simulate(&options, None, &mut ());
    check_same(kept, &without.records, retuning.at)?;

    // Even a retuning that changes nothing costs each replica a turn, so skip it.
    let is_same = retuning.tuning == *tuning && tuning.control == Control::Static;
    let retuning = (!is_same).then_some(retuning);
    let with = experiment.simulate(&options, retuning, &mut ());
    let analyse = |run| experiment.analyse(tuning, run).expect("the scenario is valid").report;
    Ok([without, with].map(analyse))
}

/// Checks that each source's records before `until` are the same.
fn check_same(
    kept: impl Iterator<Item = Record>,
    repeated: &[Record],
    until: Micros,
) -> Result<(), ForkError> {
    let [kept, repeated] = [Vec::from_iter(kept), repeated.to_vec()].map(|mut records| {
        records.retain(|record| record.at < until);
        records.sort_by_key(|record| (record.at, record.source));
        records
    });
    if kept == repeated {
        return Ok(());
    }

    let same = kept.iter().zip(&repeated).take_while(|(one, other)| one == other).count();
    let first = [kept.get(same), repeated.get(same)];
    let at = first.iter().flatten().map(|record| record.at).min().unwrap_or(until);
    let [kept, repeated] = first.map(|record| record.map_or("nothing".into(), Record::to_string));
    Err(ForkError { at, kept, repeated })
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_model::tuning_file;
    use laconic_raft::{Event, Tuning};
    use laconic_records::Fact;
    use laconic_sim::scenario::Scenario;

    fn experiment() -> Experiment {
        let tuning = tuning_file::load("fast").unwrap().tuning;
        let scenario = Scenario::load("crash-4").unwrap();
        Experiment { scenario, tuning, precise: false, seeds: Vec::new() }
    }

    fn records(experiment: &Experiment, retuning: Option<&Retuning>) -> Vec<Record> {
        let options = experiment.options(&experiment.tuning, 4, Keep::Memory);
        experiment.simulate(&options, retuning, &mut ()).records
    }

    /// Up to the moment both runs are one. From there on each living replica has the settings.
    #[test]
    fn a_fork_is_the_same_run_up_to_its_moment_and_another_one_after_it() {
        let experiment = experiment();
        let at = Micros::from_seconds(15);
        let tuning = Tuning { linger_us: 4_000, ..experiment.tuning.clone() };
        let without = records(&experiment, None);
        let with = records(&experiment, Some(&Retuning { at, tuning }));
        check_same(with.iter().copied(), &without, at).unwrap();
        let later = Micros::from_seconds(16);
        assert!(check_same(with.iter().copied(), &without, later).is_err());
        let retuned: Vec<&Record> =
            with.iter().filter(|record| matches!(record.fact, Fact::Retuned { .. })).collect();
        // One was killed before.
        assert_eq!(retuned.len(), 4);
        assert!(retuned.iter().all(|record| record.fact == Fact::Retuned { settings: 1 }));
        assert!(retuned.iter().all(|record| record.at.since(at) < Micros::from_millis(1)));
        let batches = |records: &[Record]| {
            let is_batch = |record: &&Record| {
                record.at > at && matches!(record.fact, Fact::State(Event::BatchSent { .. }))
            };
            records.iter().filter(is_batch).count()
        };
        assert!(batches(&with) < batches(&without), "company came in time");
    }

    #[test]
    fn a_run_that_is_another_one_is_refused_with_the_first_difference() {
        let experiment = experiment();
        let at = Micros::from_millis(12_500);
        let retuning = Retuning { at, tuning: experiment.tuning.clone() };
        let kept = records(&experiment, None);
        let forked =
            |kept: &[Record]| fork(&experiment, 4, &retuning, kept.iter().copied()).map(drop);
        forked(&kept).unwrap();
        let place = kept.iter().position(|record| record.at > Micros::from_seconds(9)).unwrap();
        let mut other = kept.clone();
        let gone = other.remove(place);
        let refused = forked(&other).unwrap_err();
        assert_eq!(refused.at, gone.at, "{refused}");
        assert!(refused.to_string().contains("does not repeat the run"), "{refused}");
        // Later records may differ.
        let after = kept.iter().position(|record| record.at > at).unwrap();
        let mut other = kept.clone();
        other.truncate(after);
        forked(&other).unwrap();
    }
}
