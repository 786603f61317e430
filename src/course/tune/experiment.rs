//! Reruns a scenario in virtual time, either with a full analysis or cheaply enough for a search.

use laconic_budget::report::BudgetReport;
use laconic_budget::{Analysis, Phases};
use laconic_model::run_info::RunInfo;
use laconic_raft::{Micros, Tuning};
use laconic_records::{ClientRequest, Record, Sink};
use laconic_sim::directory::{Tuned, client_requests, run_json};
use laconic_sim::outcome::{RunMeasurements, RunOutcome, Setup, judge};
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{
    Keep, Observer, Retuning, VirtualOptions, VirtualRun, run_observed,
};

use super::objective::RunFigures;

/// What is repeated, and how.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The scenario.
    pub scenario: Scenario,
    /// The run's own settings.
    pub tuning: Tuning,
    /// Whether events fire exactly when they are due.
    pub precise: bool,
    /// The seeds.
    pub seeds: Vec<u64>,
}

impl Experiment {
    /// Does one run with `tuning`, judges and analyses it.
    ///
    /// # Errors
    /// If its data cannot be analysed.
    pub fn run(&self, tuning: &Tuning, seed: u64) -> Result<Rerun, String> {
        let options = self.options(tuning, seed, Keep::Memory);
        self.analyse(tuning, self.simulate(&options, None, &mut ()))
    }

    /// Does one run whose `options` ask for no files.
    pub(super) fn simulate(
        &self,
        options: &VirtualOptions,
        retuning: Option<&Retuning>,
        observer: &mut dyn Observer,
    ) -> VirtualRun {
        let run = run_observed(&self.scenario, options, retuning, observer);
        run.expect("only a run that writes files can fail")
    }

    /// Judges and analyses a run of this scenario that began with `tuning` and whose records were
    /// kept in memory.
    ///
    /// # Errors
    /// If its data cannot be analysed.
    pub fn analyse(&self, tuning: &Tuning, run: VirtualRun) -> Result<Rerun, String> {
        let (outcome, records) = self.judge(run);
        let tuned = Tuned { tuning: Some(tuning), budget: &Default::default() };
        let facts = RunInfo::from_json(&run_json(&self.scenario, tuned, &outcome))?;
        let mut analysis = Analysis::new(facts).with_clients(self.scenario.clients);
        analysis.take_in(records);
        let requests = client_requests(&outcome.conclusion.history);
        let report = analysis.finish(&requests, Vec::new());
        Ok(Rerun { report, outcome, requests })
    }

    /// Does one run with `tuning`, and keeps of it only a few numbers. A `retuning` gives it other
    /// settings from a moment on.
    pub fn measure(&self, tuning: &Tuning, retuning: Option<&Retuning>, seed: u64) -> RunFigures {
        let mut phases = Phases::new(self.scenario.replicas);
        let options = self.options(tuning, seed, Keep::Nothing);
        let run = self.simulate(&options, retuning, &mut OnRecord(|it: &Record| phases.record(it)));
        let (outcome, _) = self.judge(run);
        let (_, leaderless) = phases.finish(outcome.conclusion.ended_at);
        figures(&outcome, leaderless)
    }

    /// For closed-loop clients, `requests` is only a limit. Messages can be compared only if all
    /// settings get the same work, so this lowers the limit to the requests of the first run.
    pub fn with_equal_work(mut self) -> Experiment {
        if self.scenario.clients.is_none() {
            return self;
        }
        let options = self.options(&self.tuning, self.seeds[0], Keep::Nothing);
        let run = self.simulate(&options, None, &mut ());
        if run.conclusion.checks.iter().all(|check| check.passed) {
            let sent = run.conclusion.waits.len() + run.conclusion.unanswered.len();
            self.scenario.requests = self.scenario.requests.min(sent as u64);
        }
        self
    }

    /// How a run of this experiment is done.
    pub fn options(&self, tuning: &Tuning, seed: u64, records: Keep) -> VirtualOptions {
        let usual = VirtualOptions::new(seed, tuning.clone());
        VirtualOptions { precise: self.precise, records, ..usual }
    }

    /// The outcome of a `run` of this scenario, whose profile has no name, and the run's records.
    pub fn judge(&self, run: VirtualRun) -> (RunOutcome, Vec<Record>) {
        let (evidence, records) = RunMeasurements::of_virtual(run);
        let timing = if self.precise { "precise" } else { "course" };
        let setup = Setup { engine: "virtual", timing, profile: String::new(), foreign: false };
        (judge(&self.scenario, setup, evidence), records)
    }
}

/// The figures of a run that had no leader for the time `leaderless`.
pub(super) fn figures(outcome: &RunOutcome, leaderless: Micros) -> RunFigures {
    let run = &outcome.conclusion;
    let mut waits = run.waits.clone();
    waits.sort_unstable();
    // Requests without any answer have waited for the whole run.
    let unanswered = if run.history.is_empty() { Micros(0) } else { run.ended_at };
    let latency = |share: usize| waits.get(waits.len() * share / 100).unwrap_or(&unanswered).0;
    RunFigures {
        messages: outcome.messages.total,
        puts: outcome.messages.committed_puts,
        p50_latency_us: latency(50),
        p99_latency_us: latency(99),
        leaderless_us: leaderless.0,
        failed_checks: failed_checks(outcome).len() as u64,
        unanswered: run.unanswered.len() as u64,
        second_answers: run.duplicates.len() as u64,
    }
}

/// The checks that a run failed, of those that a replica can pass.
pub fn failed_checks(outcome: &RunOutcome) -> Vec<&'static str> {
    let forgiven = outcome.failed_by_chance_alone;
    let failed = outcome.conclusion.checks.iter().filter(|check| !check.passed && !forgiven);
    failed.map(|check| check.name).collect()
}

/// An observer that calls a function for each record.
pub(super) struct OnRecord<F>(pub F);

impl<F: FnMut(&Record)> Sink for OnRecord<F> {
    fn record(&mut self, record: &Record) {
        self.0(record);
    }
}

impl<F: FnMut(&Record)> Observer for OnRecord<F> {}

/// One rerun.
#[derive(Debug)]
pub struct Rerun {
    /// Its analysis.
    pub report: BudgetReport,
    /// How it was judged. The profile has no name.
    pub outcome: RunOutcome,
    /// What the clients saw.
    pub requests: Vec<ClientRequest>,
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use laconic_model::tuning_file;
    use laconic_records::AnswerKind;
    use laconic_sim::history::ClientOperation;

    /// The sorted waits for each `ok`, computed from the history. A redirected client retries at
    /// once.
    fn waits(history: &[ClientOperation]) -> Vec<Micros> {
        let (mut sent_on, mut waits) = (HashMap::new(), Vec::new());
        for operation in history {
            let ClientOperation { client, key, invoked_at, .. } = operation;
            let since = sent_on.remove(&(*client, key, *invoked_at)).unwrap_or(*invoked_at);
            match operation.answered {
                Some((at, AnswerKind::Ok)) => waits.push(at.since(since)),
                Some((at, _)) => {
                    sent_on.insert((*client, key, at), since);
                }
                None => {}
            }
        }
        waits.sort_unstable();
        waits
    }

    /// The cheap figures equal those of the full analysis. Only latencies differ: a redirect is an
    /// answer, but does not end the client's wait.
    #[test]
    fn the_cheap_numbers_are_those_of_the_analysis() {
        for (name, profile) in
            [("simple-2", "course"), ("crash-3", "textbook"), ("advanced-3", "quiet")]
        {
            let tuning = tuning_file::load(profile).unwrap().tuning;
            let scenario = Scenario::load(name).unwrap();
            let (precise, seeds) = (false, vec![3]);
            let experiment = Experiment { scenario, tuning: tuning.clone(), precise, seeds };
            let whole = experiment.run(&tuning, 3).unwrap();
            let cheap = experiment.measure(&tuning, None, 3);
            let run = &whole.report.run;
            let failed = failed_checks(&whole.outcome).len() as u64;
            let said = [run.messages, run.puts, run.leaderless_us, failed];
            let measured = [cheap.messages, cheap.puts, cheap.leaderless_us, cheap.failed_checks];
            assert_eq!(measured, said, "{name}");
            let waits = waits(&whole.outcome.conclusion.history);
            let latencies = [cheap.p50_latency_us, cheap.p99_latency_us];
            let [p50, p99] = [50, 99].map(|share| waits[waits.len() * share / 100].0);
            assert_eq!(latencies, [p50, p99], "{name}");
        }
    }
}
