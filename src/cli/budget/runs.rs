//! Reads the directory of a simulated or imported run, analyses it, and repeats it.

use std::path::{Path, PathBuf};

use laconic_advice::Frontier;
use laconic_budget::brief::brief;
use laconic_budget::external::{has_gaps, is_external, mark_unknown};
use laconic_budget::html::html_with;
use laconic_budget::outages;
use laconic_budget::report::Model;
use laconic_budget::{Analysis, BudgetReport, Chart, chart, document};
use laconic_import::Program;
use laconic_model::faults::AppliedFault;
use laconic_model::message_times;
use laconic_model::message_times::{MessageTime, TimeSamples};
use laconic_model::run_info::RunInfo;
use laconic_raft::Micros;
use laconic_records::Sink;
use laconic_records::archive::RunRecords;
use laconic_sim::course::Over;
use laconic_tune::{
    AcceptedPrice, Choice, Detail, Experiment, advised_profile, model, rebuilt_scenario,
    thorough_seeds,
};
use laconic_util::blocks::Block;
use laconic_util::text_file::shell_word;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tempfile::TempDir;

use super::arguments::{BudgetArguments, Format};
use super::experiments::{Extent, Plan, Results};
use super::show::{Budget, FRONTIER, status};
use super::throughput::Throughput;
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::complain;
use crate::cli::overrides::Overrides;
use crate::cli::saved_run::{SavedRun, is_scenario, read_facts};
use crate::cli::subject::{Subject, experiment_of, scenario_of};
use crate::cli::trace::open_spans;

/// Unless `--verify` has `--seeds`, the findings are verified on this many seeds.
const VERIFIED_SEEDS: u64 = 10;

/// The budget of a run. It adds the reruns and the spans to the analysis of the records.
#[derive(Serialize)]
pub struct RunBudget {
    #[serde(flatten)]
    pub report: BudgetReport,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    message_times: Vec<MessageTime>,
    #[serde(flatten)]
    results: Results,
    #[serde(flatten)]
    pub throughput: Option<Throughput>,
    /// The run's directory or the scenario, as the user has named it.
    #[serde(skip)]
    path: PathBuf,
    #[serde(skip)]
    pub run: SavedRun,
    #[serde(skip)]
    info: RunInfo,
    /// The directory, if the run was done only for this report.
    #[serde(skip)]
    scratch: Option<TempDir>,
}

impl RunBudget {
    /// Only the analysis of the run in `directory`.
    pub fn plain(directory: &Path) -> Result<RunBudget, Failure> {
        let mut problems = Vec::new();
        let (run, info) = read_facts(directory, &mut problems)?;
        // The replicas of a killed run outlive the simulator briefly. Ignore those records.
        let end = if problems.is_empty() { Micros::NEVER } else { info.ended_at };
        let mut records = RunRecords::open(directory).map_err(Failure::input)?;
        let requests = run.requests();
        problems.extend(requests.as_ref().err().map(ToString::to_string));

        let clients = run.json()["scenario"]["clients"].as_u64();
        let faults = AppliedFault::all_of(run.json());
        let mut analysis = Analysis::new(info.clone()).with_faults(&faults).with_clients(clients);
        if let Ok(program) = Program::deserialize(&run.json()["program"]) {
            analysis = analysis.of_program(program);
        }
        let counted = run.complete(&mut records).filter(|record| record.at <= end);
        counted.for_each(|record| analysis.record(&record));

        problems.extend_from_slice(run.problems());
        problems.extend_from_slice(records.problems());
        problems.iter().for_each(complain);
        let mut report = analysis.finish(requests.as_deref().unwrap_or_default(), problems);
        report.run.command = Overrides::of_run(run.json()).add_to(&report.run.command);
        Ok(RunBudget {
            throughput: requests.ok().and_then(|requests| Throughput::of(clients, &requests)),
            report,
            message_times: Vec::new(),
            results: Results::default(),
            path: directory.to_owned(),
            run,
            info,
            scratch: None,
        })
    }

    /// The budget of the scenario or the run in `path`, with the changes and the reruns that
    /// `arguments` ask for.
    pub fn of(path: &Path, arguments: &BudgetArguments) -> Result<RunBudget, Failure> {
        let changes = Overrides::new(&arguments.parsed_changes()?);
        let mut budget = if is_scenario(path) || !changes.is_empty() {
            let scratch = Subject::of(path, &arguments.scenario)?.with(&changes)?.save()?;
            let plain = RunBudget::plain(scratch.path())?;
            RunBudget { path: path.to_owned(), scratch: Some(scratch), ..plain }
        } else {
            arguments.scenario.refuse()?;
            RunBudget::plain(path)?
        };

        budget.measure(arguments)?;
        if arguments.model {
            budget.report.model = Some(budget.model()?);
        }
        let directory = budget.scratch.as_ref().map_or(path, TempDir::path);
        budget.message_times = message_times_of(directory, &budget.report)?;
        Ok(budget)
    }

    /// Measures the advice. A plain report of a run that cannot be repeated keeps its estimates.
    fn measure(&mut self, arguments: &BudgetArguments) -> Result<(), Failure> {
        let demanded = arguments.demanding_flag();
        let subject = match (demanded, self.experiment(demanded.unwrap_or_default(), arguments)) {
            (None, Err(_)) => return Ok(()),
            (None, _) if arguments.chart.as_ref().is_some_and(|name| name != FRONTIER) => {
                return Ok(());
            }
            (_, subject) => subject?,
        };
        if demanded.is_some() {
            self.warn_if_run_differs(&subject);
        }

        let verified_seeds = arguments.seeds.filter(|_| arguments.verify).unwrap_or(VERIFIED_SEEDS);
        let searches = arguments.runs.len() == 1 || demanded.is_some() || arguments.accept_price;
        let plan = Plan {
            accepted: if arguments.accept_price { AcceptedPrice::Any } else { AcceptedPrice::Low },
            verified_seeds: demanded.map(|_| verified_seeds),
            extent: match arguments.format() {
                _ if !searches => Extent::Findings,
                Format::Html => Extent::Page,
                Format::Text if !arguments.full => Extent::Advice,
                _ => Extent::Frontier,
            },
        };
        let kept = self.scratch.is_none().then_some(self.path.as_path());
        self.results = plan.run(&mut self.report, subject, self.info.profile_limits(), kept);

        let Some(advice) = &mut self.results.advice else { return Ok(()) };
        if is_external(&self.report.run) {
            advice.notes.push("The reruns use a scenario that is rebuilt from the records.".into());
        }
        if self.run.json()["outcome"]["over"] == json!(Over::MaxPackets) {
            advice.notes.push("The run stopped at max_packets, but the reruns go on.".into());
        }
        Ok(())
    }

    /// The run as an experiment. An error names the `user` that needs it.
    fn experiment(&self, user: &str, arguments: &BudgetArguments) -> Result<Experiment, Failure> {
        let refused = |words| Err(Failure::input_at(&self.path, format!("{user} {words}")));
        if arguments.seeds == Some(0) {
            return refused("needs reruns, which --seeds 0 skips");
        }
        if self.report.program.is_some() {
            return refused("cannot repeat a run of another program");
        }
        if has_gaps(&self.report.run) {
            return refused("needs the records and the last metrics of all replicas");
        }

        let scenario = match &self.run {
            SavedRun::External(run) => {
                rebuilt_scenario(&self.report, &run.requests).map_err(Failure::input)?
            }
            described => scenario_of(&self.path, described, &self.info)?,
        };
        let seeds = arguments.seeds.unwrap_or_else(|| thorough_seeds(&scenario));
        experiment_of(&self.path, scenario, &self.info, seeds)
    }

    fn warn_if_run_differs(&self, subject: &Experiment) {
        let run = &self.report.run;
        let again = || subject.measure(&subject.tuning, None, run.seed);
        if run.engine == "virtual" && again().messages != run.messages {
            let words = "this version of the program does not repeat the run exactly; verifying \
                         its settings with the current replicas";
            complain(format!("{}: {words}", self.path.display()));
        }
    }

    /// Replays the requests on the model of etcd.
    fn model(&self) -> Result<Model, Failure> {
        if self.report.run.engine != "imported" {
            let words = "--model is for imported runs: use --verify for Laconic's own runs";
            return Err(Failure::input_at(&self.path, words));
        }
        if laconic_budget::foreign::is_unknown(&self.report, laconic_import::Unknown::Puts) {
            return Err(Failure::input_at(&self.path, "--model needs the puts, which TLS hides"));
        }
        let requests = self.run.requests().map_err(Failure::input)?;
        model(&self.report, &self.info.tuning, &requests).map_err(Failure::environment)
    }

    fn recommended(&self) -> Option<&Choice> {
        self.results.advice.as_ref()?.recommended.as_ref()
    }

    /// A sentence that says that the savings are estimates, if they are.
    fn caveat(&self) -> Option<Block> {
        let has_savings = self.report.findings.iter().any(|finding| finding.expected_saving > 0.0);
        let words = "The savings are estimates, because this run was not repeated.";
        (has_savings && self.results.advice.is_none()).then(|| Block::Paragraph(words.to_owned()))
    }

    /// The parts at the end of the whole report.
    fn appendix(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        if let Some(caveat) = self.caveat() {
            blocks.extend([Block::Heading("Estimates".to_owned()), caveat]);
        }
        let is_ours = self.report.program.is_none() && !has_gaps(&self.report.run);
        if is_ours && let Ok(requests) = self.run.requests() {
            blocks.extend(outages::document(&self.report, &requests));
        }
        blocks.extend(message_times::document(&self.message_times));
        blocks
    }
}

impl Budget for RunBudget {
    fn json(&self) -> serde_json::Result<String> {
        if !is_external(&self.report.run) && self.report.program.is_none() {
            return serde_json::to_string(self);
        }
        let mut json = serde_json::to_value(self)?;
        match self.report.program {
            Some(_) => laconic_budget::foreign::mark_unknown(&self.report, &mut json),
            None => mark_unknown(&self.report.run, &mut json),
        }
        Ok(json.to_string())
    }

    fn brief(&self, ending: &[Block]) -> Vec<Block> {
        let advice = self.results.searched(Detail::Brief);
        let ending = [Vec::from_iter(self.caveat()), ending.to_vec()].concat();
        let throughput = self.throughput.map(Throughput::paragraph);
        brief(&self.report, throughput.as_slice(), advice.as_deref(), &ending)
    }

    fn document(&self) -> Vec<Block> {
        let mut blocks = document(&self.report);
        if let Some(throughput) = self.throughput {
            blocks.extend([Block::Heading("Throughput".to_owned()), throughput.paragraph()]);
        }
        blocks.extend(self.appendix());
        blocks.extend(self.results.advice.iter().flat_map(|advice| advice.document(Detail::Full)));
        blocks.extend(self.results.frontier.iter().flat_map(Frontier::tables));
        blocks
    }

    fn frontier(&self) -> Option<Frontier> {
        self.results.frontier.clone()
    }

    fn chart(&self, name: &str) -> Option<Chart> {
        chart(&self.report, name)
    }

    fn page(all: &[Self]) -> Result<String, Failure> {
        let reports = Vec::from_iter(all.iter().map(|one| one.report.clone()));
        let additions = all
            .iter()
            .map(|one| one.results.additions(&one.report, one.throughput, one.appendix()));
        Ok(html_with(&reports, &Vec::from_iter(additions)))
    }

    fn status(&self) -> ExitStatus {
        let BudgetReport { run, books, limits, .. } = &self.report;
        status(&run.problems, !books.faults.is_empty(), limits)
    }

    fn advises_settings(&self) -> bool {
        self.recommended().is_some()
    }

    fn profile(&self) -> Result<String, Failure> {
        Ok(advised_profile(&self.info, self.recommended()))
    }

    fn use_of_profile(&self, name: &str) -> String {
        let directory = self.path.to_string_lossy();
        let directory = directory.trim_end_matches('/');
        let [before, after] = [directory, &format!("{directory}-2")].map(shell_word);
        let again = if is_external(&self.report.run) {
            let variables = format!("LACONIC_PROFILE={name} LACONIC_OUT={after}");
            format!("Run again with `{variables}`")
        } else {
            // The profile already has the settings of `--set`.
            let overrides =
                Overrides { settings: Vec::new(), ..Overrides::of_run(self.run.json()) };
            let command = overrides.add_to(&self.info.command_without_profile());
            if self.scratch.is_some() {
                return format!("Try it with `{command} --profile {name}`.");
            }
            format!("Try it with `{command} --profile {name} --out {after}`")
        };
        format!("{again}, and compare with `laconic budget diff {before} {after}`.")
    }
}

/// The analysis of the run in `directory`.
pub fn analyse(directory: &Path) -> Result<BudgetReport, Failure> {
    RunBudget::plain(directory).map(|budget| budget.report)
}

/// The time of each type of message in `report`, if the run in `directory` has span files.
fn message_times_of(directory: &Path, report: &BudgetReport) -> Result<Vec<MessageTime>, Failure> {
    let start_us = RunRecords::open(directory).map_err(Failure::input)?.start_us();
    let mut problems = Vec::new();
    let mut samples = TimeSamples::default();
    for file in open_spans(directory, start_us, &mut problems) {
        file.time_messages(&mut samples);
    }
    problems.iter().for_each(complain);
    Ok(samples.beside(&Vec::from_iter(report.table.iter().map(|row| (row.kind, row.count)))))
}
