//! Does one run with the engine that was asked for.

use std::path::{Path, PathBuf};
use std::time::Duration;

use laconic_budget::html::html_with;
use laconic_budget::outages;
use laconic_budget::report::LimitRow;
use laconic_budget::{Analysis, BudgetReport};
use laconic_instruments::metrics::{OpenMetrics, ended_now};
use laconic_model::faults::{APPLIED_FAULTS, AppliedFault};
use laconic_model::run_info::RunInfo;
use laconic_model::tuning_file;
use laconic_model::tuning_file::Profile;
use laconic_raft::Tuning;
use laconic_records::archive::RunRecords;
use laconic_records::{Record, Sink};
use laconic_sim::delays::Delays;
use laconic_sim::directory::{self, Tuned};
use laconic_sim::outcome::{RunMeasurements, RunOutcome, Setup, judge};
use laconic_sim::real::{self, RealError, RealOptions, RealRun};
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_sim::virtual_time::{Keep, VirtualOptions, VirtualRun, run_observed};
use laconic_tune::{Experiment, budget_table, thorough_seeds};
use laconic_util::text_file::shell_word;
use rustix::fs::{Access, access};
use serde::Serialize;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::arguments::{Job, SimArguments};
use crate::cli::budget::{Plan, Results, Throughput, analyse};
use crate::cli::failure::Failure;
use crate::cli::import::course::{LexiconFile, explain};
use crate::cli::output::{complain, file_name, write};
use crate::cli::overrides::{OVERRIDES, Overrides};

/// What an engine hands over, and the records if they are in memory.
type Ended = (RunMeasurements, Vec<Record>);

/// How runs are done.
pub struct Engine {
    profile: Profile,
    setup: Setup,
    delays: Delays,
    /// Options of real runs. Each job sets its own seed and directory.
    real: Option<RealOptions>,
    /// Whether each run's budget is analysed even if no limits are stated.
    analyses: bool,
    /// The file for the metrics of a virtual run.
    open_metrics: Option<PathBuf>,
    /// How another program writes its messages; `None`: as its datagrams show it.
    lexicon: Option<LexiconFile>,
    overrides: Overrides,
    /// The scenarios as the user has named them.
    scenarios: Vec<String>,
    /// Real replicas read the settings of `--set` from this temporary file.
    _profile_file: Option<NamedTempFile>,
}

/// A run that has ended.
pub struct Done {
    /// How it was judged.
    pub outcome: RunOutcome,
    /// Its budget, if it was asked for or limits are stated.
    pub budget: Option<BudgetReport>,
    /// Its throughput, if its clients wait for their answers.
    pub throughput: Option<Throughput>,
}

impl Done {
    fn new(job: &Job, outcome: RunOutcome, budget: Option<BudgetReport>) -> Done {
        let clients = job.scenario.clients;
        let requests = clients.map(|_| directory::client_requests(&outcome.conclusion.history));
        let throughput = requests.and_then(|requests| Throughput::of(clients, &requests));
        Done { outcome, budget, throughput }
    }

    /// Whether the user interrupted it.
    pub fn is_interrupted(&self) -> bool {
        self.outcome.conclusion.over.is_none()
    }

    /// Whether a limit was exceeded, or had no load.
    pub fn exceeds_budget(&self) -> bool {
        self.budget.iter().flat_map(|report| &report.limits).any(LimitRow::is_missed)
    }

    /// The run, and what it spent of the limits that it exceeded; `None` if it kept them all.
    pub fn exceeded(&self) -> Option<String> {
        let report = self.budget.as_ref().filter(|_| self.exceeds_budget())?;
        let told = report.findings.iter().find(|finding| finding.name == "budget_exceeded")?;
        Some(format!("{} seed {}: {}", report.run.scenario, report.run.seed, told.summary))
    }

    /// The run as one line of JSON: its outcome, and the stated limits, if there are any.
    pub fn json_line(&self) -> String {
        /// The outcome's own keys, and those of stated limits and of closed-loop clients.
        #[derive(Serialize)]
        struct Line<'a> {
            #[serde(flatten)]
            outcome: &'a RunOutcome,
            #[serde(skip_serializing_if = "<[LimitRow]>::is_empty")]
            limits: &'a [LimitRow],
            #[serde(flatten)]
            throughput: Option<Throughput>,
        }
        let limits = self.budget.as_ref().map_or(&[][..], |report| &report.limits);
        let line = Line { outcome: &self.outcome, limits, throughput: self.throughput };
        // Numbers, strings and lists of them always serialize.
        serde_json::to_string(&line).unwrap_or_default() + "\n"
    }
}

impl Engine {
    /// The engine that `arguments` ask for.
    pub fn new(arguments: &SimArguments, analyses: bool) -> Result<Engine, Failure> {
        let overrides = Overrides::new(&arguments.set);
        let mut profile = tuning_file::load(&arguments.profile).map_err(Failure::input)?;
        profile.tuning = overrides.tuning(&arguments.profile, &profile.tuning)?;
        let needs_file = arguments.real && !overrides.settings.is_empty();
        let profile_file = needs_file.then(|| temporary_profile(&profile)).transpose()?;
        let path = profile_file.as_ref().map(|file| file.path().display().to_string());

        match &arguments.replica {
            // Checked once here. Otherwise each run would fail for the same reason.
            Some(program) => check_program(program)?,
            None if arguments.real => laconic_process::check_inherited().map_err(Failure::input)?,
            None => {}
        }
        if arguments.replica.is_some() && profile.tuning != Tuning::course() {
            complain(
                "--profile does not change the settings of a --replica program: for Laconic's \
                 4730kvstore, set LACONIC_PROFILE",
            );
        }
        let foreign = arguments.replica.as_deref().map(file_name);
        let setup = Setup {
            engine: if arguments.real { "real" } else { "virtual" },
            timing: if arguments.precise { "precise" } else { "course" },
            foreign: foreign.is_some(),
            profile: foreign.unwrap_or_else(|| file_name(Path::new(&arguments.profile))),
        };
        let real = arguments.real.then(|| RealOptions {
            program: arguments.replica.clone(),
            foreign: setup.foreign,
            profile: Some(path.unwrap_or_else(|| arguments.profile.clone())),
            precise: arguments.precise,
            silence: arguments.silence,
            progress: true,
            discovery: arguments.metrics.clone(),
            hold: Duration::from_secs(arguments.hold),
            ..RealOptions::default()
        });
        let delays = Delays::embedded();
        let open_metrics = arguments.open_metrics.clone();
        let lexicon = arguments.lexicon.as_deref().map(LexiconFile::load).transpose()?;
        Ok(Engine {
            profile,
            setup,
            delays,
            real,
            analyses,
            open_metrics,
            lexicon,
            overrides,
            scenarios: arguments.scenarios.clone(),
            _profile_file: profile_file,
        })
    }

    /// Whether runs can be done in parallel. Virtual ones can.
    pub fn is_parallel(&self) -> bool {
        self.real.is_none()
    }

    /// Does one run, judges it, writes its directory and analyses its budget.
    pub fn run(&self, job: &Job) -> Result<Done, Failure> {
        if self.setup.foreign && job.out.is_none() {
            // Another program is analysed from its saved datagrams, so it needs a directory.
            let scratch = directory::scratch().map_err(Failure::environment)?;
            let out = Some(scratch.path().to_owned());
            return self.run(&Job { out, ..job.clone() });
        }
        let limited = !self.profile.budget.is_empty() || !job.scenario.budget.is_empty();
        let analyses = (self.analyses || limited) && !self.setup.foreign;
        let tuned = Tuned {
            tuning: (!self.setup.foreign).then_some(&self.profile.tuning),
            budget: &self.profile.budget,
        };
        if let Some(out) = &job.out {
            let mut run = directory::run_json_before(&job.scenario, tuned, &self.setup, job.seed);
            self.complete(&mut run, job, &[]);
            directory::begin(out, &run).map_err(Failure::environment)?;
        }
        let ((evidence, records), faults) = match &self.real {
            Some(options) => (run_real(job, options)?, Vec::new()),
            None => self.run_virtual(job, analyses)?,
        };
        let outcome = judge(&job.scenario, self.setup.clone(), evidence);
        if job.out.is_none() && !analyses {
            return Ok(Done::new(job, outcome, None));
        }
        let mut run = directory::run_json(&job.scenario, tuned, &outcome);
        self.complete(&mut run, job, &faults);
        let requests = directory::client_requests(&outcome.conclusion.history);
        if let Some(out) = &job.out {
            directory::finish(out, &run, &requests).map_err(Failure::environment)?;
        }
        if let Some(out) = job.out.as_deref().filter(|_| self.setup.foreign) {
            explain(out, self.lexicon.as_ref(), &self.command(job))?;
            return Ok(Done::new(job, outcome, Some(analyse(out)?)));
        }
        if !analyses {
            return Ok(Done::new(job, outcome, None));
        }
        let facts = RunInfo::from_json(&run).map_err(Failure::environment)?;
        let mut analysis =
            Analysis::new(facts).with_faults(&faults).with_clients(job.scenario.clients);
        let problems = feed(&mut analysis, records, job.out.as_deref())?;
        let mut report = analysis.finish(&requests, problems);
        report.run.command = self.overrides.add_to(&report.run.command);
        Ok(Done::new(job, outcome, Some(report)))
    }

    /// Adds the overrides and the applied `faults` to the content of `run.json`.
    fn complete(&self, run: &mut Value, job: &Job, faults: &[AppliedFault]) {
        if !faults.is_empty() {
            run[APPLIED_FAULTS] = json!(faults);
        }
        if !self.overrides.is_empty() {
            run[OVERRIDES] = json!(self.overrides);
            run["own_scenario"] = json!(!self.is_built_in(&job.scenario));
        }
    }

    /// Whether `scenario` was a built-in one before `--set` changed it.
    fn is_built_in(&self, scenario: &Scenario) -> bool {
        let name = scenario.name.as_str();
        let is_named = |given: &String| given == name || (given == "all" && COURSE.contains(&name));
        scenario.is_built_in()
            || (Scenario::embedded(name).is_some() && self.scenarios.iter().any(is_named))
    }

    /// Measures the advice and the curves for the `report` of `job`. Returns the report's page, and
    /// what the reruns have shown.
    pub fn page(
        &self,
        job: &Job,
        outcome: &RunOutcome,
        report: &mut BudgetReport,
    ) -> Result<(String, Results), Failure> {
        let requests = directory::client_requests(&outcome.conclusion.history);
        let mut results = Results::default();
        let mut last = Vec::new();

        // After Ctrl-C, the user should not have to wait for reruns.
        if !self.setup.foreign && outcome.conclusion.over.is_some() {
            let places = 0..thorough_seeds(&job.scenario);
            let experiment = Experiment {
                scenario: Scenario::clone(&job.scenario),
                tuning: self.profile.tuning.clone(),
                precise: self.setup.timing == "precise",
                seeds: places.map(|place| job.seed.wrapping_add(place)).collect(),
            };
            results = Plan::PAGE.run(report, experiment, self.profile.budget, job.out.as_deref());
            last = outages::document(report, &requests);
        }

        let throughput = Throughput::of(job.scenario.clients, &requests);
        let additions = results.additions(report, throughput, last);
        Ok((html_with(std::slice::from_ref(report), &[additions]), results))
    }

    /// The command line that repeats a run of another program.
    fn command(&self, job: &Job) -> String {
        let scenario = &job.scenario;
        let program = shell_word(&format!("./{}", self.setup.profile));
        let file = if self.is_built_in(scenario) { "" } else { ".json" };
        let name = shell_word(&format!("{}{file}", scenario.name));
        format!("laconic sim {name} --seed {} --real --replica {program}", job.seed)
    }

    fn run_virtual(
        &self,
        job: &Job,
        analyses: bool,
    ) -> Result<(Ended, Vec<AppliedFault>), Failure> {
        let options = VirtualOptions {
            seed: job.seed,
            tuning: self.profile.tuning.clone(),
            precise: self.setup.timing == "precise",
            through_codec: false,
            delays: self.delays.clone(),
            records: match &job.out {
                Some(out) => Keep::Folder(out.clone()),
                None if analyses => Keep::Memory,
                None => Keep::Nothing,
            },
        };
        let mut run = match &self.open_metrics {
            Some(path) => self.run_measured(job, &options, path)?,
            None => run_observed(&job.scenario, &options, None, &mut ())
                .map_err(Failure::environment)?,
        };
        let faults = std::mem::take(&mut run.applied_faults);
        Ok((RunMeasurements::of_virtual(run), faults))
    }

    fn run_measured(
        &self,
        job: &Job,
        options: &VirtualOptions,
        path: &Path,
    ) -> Result<VirtualRun, Failure> {
        let began = ended_now(job.scenario.duration());
        let mut metrics = OpenMetrics::new(&job.scenario.name, self.profile.budget).begun_at(began);
        let run = run_observed(&job.scenario, options, None, &mut metrics);
        write(path, &metrics.render())?;
        run.map_err(Failure::environment)
    }
}

/// Writes all of `profile` into a temporary file.
fn temporary_profile(profile: &Profile) -> Result<NamedTempFile, Failure> {
    let settings = json!(profile.tuning);
    let settings = settings.as_object().into_iter().flatten();
    let text = String::from_iter(settings.map(|(name, value)| format!("{name} = {value}\n")));

    let file = NamedTempFile::new().map_err(Failure::environment)?;
    write(file.path(), &(text + &budget_table(&profile.budget)))?;
    Ok(file)
}

/// Hands the records to the analysis in time order, from memory or, if the run wrote files, from
/// its directory. Returns what could not be read.
fn feed(
    analysis: &mut Analysis,
    records: Vec<Record>,
    out: Option<&Path>,
) -> Result<Vec<String>, Failure> {
    if let Some(out) = out.filter(|_| records.is_empty()) {
        let mut records = RunRecords::open(out).map_err(Failure::environment)?;
        records.by_ref().for_each(|record| analysis.record(&record));
        return Ok(records.problems().to_vec());
    }
    analysis.take_in(records);
    Ok(Vec::new())
}

/// Does a real run that must be complete to be of use.
pub(in crate::cli) fn whole_real_run(
    scenario: &Scenario,
    options: &RealOptions,
) -> Result<RealRun, Failure> {
    let run = real::run(scenario, options).map_err(real_failure)?;
    match run.conclusion.over {
        None => Err(Failure::interrupted("interrupted")),
        Some(_) => Ok(run),
    }
}

fn run_real(job: &Job, options: &RealOptions) -> Result<Ended, Failure> {
    let options = RealOptions { seed: job.seed, out: job.out.clone(), ..options.clone() };
    let run = real::run(&job.scenario, &options).map_err(real_failure)?;
    let RealRun { conclusion, fold, balances, by_type, records, .. } = run;
    let by_type = if options.foreign { by_type } else { Vec::new() };
    Ok((RunMeasurements { conclusion, fold, balances, invariants: None, by_type }, records))
}

/// Checks that `program` exists and can be launched.
fn check_program(program: &Path) -> Result<(), Failure> {
    let found = program.metadata().and_then(|_| Ok(access(program, Access::EXEC_OK)?));
    found.map_err(|source| {
        Failure::environment(RealError::Launch { program: program.to_owned(), source })
    })
}

/// Why a real run could not be done, with the exit status.
fn real_failure(error: RealError) -> Failure {
    match error {
        RealError::Interrupted => Failure::interrupted(error),
        error => Failure::environment(error),
    }
}
