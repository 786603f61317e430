//! `laconic budget`: a run's messages by cause, their floors, and suggested changes.

mod runs;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use laconic_budget::html::html_with;
use laconic_budget::message_times::{self, MessageTime};
use laconic_budget::report::LimitRow;
use laconic_budget::{
    self as budget, Block, BudgetReport, Chart, Difference, chart, chart_names, document, markdown,
    read_run, text,
};
use laconic_sim::folder::files_of_a_run;
use serde::Serialize;

use super::endpoints::{Endpoints, parse_period};
use super::failure::{ExitStatus, Failure};
use super::output::{check_files, open, print, print_styled, write};
use super::period::PeriodFlags;
pub(super) use runs::{analyse, experiment_of};
use runs::{message_times_of, model_of, verify_by_rerun};

/// Analyse a run's messages, compare them with the minimum, and suggest changes
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  laconic budget --endpoints localhost:2379 a running cluster, for 30 s
  laconic budget --endpoints URL --since 2h what it remembers, at once
  laconic budget data                       what `laconic cluster data` spent
  laconic sim simple-2 --seed 1 --out run
  laconic budget run                        the report, in the terminal
  laconic budget run --format html -o run.html
  laconic budget run --format svg --chart seconds -o seconds.svg
  laconic budget run --verify               rerun with each suggested change
  laconic budget imported --model           compare etcd with a model of it
  laconic budget diff run other             what changed, by cause

Charts: figures references limits seconds knobs causes fates phases matrix
trade_off latency story linger_saved linger_wait.
A served cluster has the charts prefixes, clients and purposes.

A damaged run folder is analysed as far as it can be read; the report says so,
and the exit status is 2.

Exit status: 0 success, 1 the message counts do not add up, 2 bad input or
usage, 3 only a budget exceeded, 4 the environment failed.")]
pub struct BudgetArguments {
    #[command(subcommand)]
    command: Option<BudgetCommand>,
    /// Folders, as written by a member, by `laconic cluster` or with `--out`
    #[arg(required_unless_present = "endpoints", value_name = "RUN")]
    runs: Vec<PathBuf>,
    /// Rerun in virtual time with each suggested change, and compare expected and actual savings
    #[arg(long)]
    verify: bool,
    /// Number of seeds to verify on, starting with the run's seed
    #[arg(
        long, value_name = "N", default_value_t = 10, requires = "verify",
        value_parser = clap::value_parser!(u64).range(1..=10_000)
    )]
    seeds: u64,
    /// Replay an imported run's requests on Laconic replicas that behave like etcd
    #[arg(long, conflicts_with = "verify")]
    model: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// The chart to draw with --format svg; the names are listed below
    #[arg(long, value_name = "NAME")]
    chart: Option<String>,
    /// Write to this file instead of standard output
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Open the output file in its default application
    #[arg(long, requires = "output")]
    open: bool,
    #[command(flatten)]
    past: PeriodFlags,
    #[command(flatten)]
    endpoints: Endpoints,
    /// Observe it for this time; Ctrl-C ends that early
    #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = parse_period)]
    #[arg(conflicts_with_all = ["runs", "since", "until"])]
    period: Duration,
    /// Keep what was observed in this folder, for `laconic budget diff`
    #[arg(long, value_name = "DIR", conflicts_with_all = ["runs", "since", "until"])]
    out: Option<PathBuf>,
}

#[derive(Subcommand)]
enum BudgetCommand {
    Diff(DiffArguments),
}

/// Compare two runs, by cause
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic sim simple-2 --seed 1 --out one
  laconic sim simple-2 --seed 1 --profile quiet --out other
  laconic budget diff one other
  laconic budget diff one other --format html -o diff.html")]
struct DiffArguments {
    /// The first run's folder
    before: PathBuf,
    /// The second run's folder
    after: PathBuf,
    #[command(flatten)]
    form: DifferenceForm,
}

/// Output options for the difference between two runs.
#[derive(Args)]
pub(super) struct DifferenceForm {
    /// Output format; html shows both runs side by side
    #[arg(long, value_enum, default_value_t = DiffFormat::Text)]
    pub format: DiffFormat,
    /// Write to this file instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Open the output file in its default application
    #[arg(long, requires = "output")]
    open: bool,
}

/// The form in which a difference is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum DiffFormat {
    /// For the terminal, 80 columns
    Text,
    /// An object: words, causes, figures
    Json,
    /// For pages and pull requests
    Markdown,
    /// One self-contained page with both runs
    Html,
}

/// The form in which a report is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// For the terminal, 80 columns
    Text,
    /// A list with one object per run (schema: src/profiler/budget/report.rs)
    Json,
    /// For pages and pull requests
    Markdown,
    /// One self-contained page with charts
    Html,
    /// One chart of one run as a picture: --chart NAME
    Svg,
}

/// Analyses the runs.
pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
    if let Some(BudgetCommand::Diff(arguments)) = &arguments.command {
        return run_diff(arguments);
    }
    check_output(arguments.output.as_deref(), &arguments.runs)?;
    let is_live = arguments.endpoints.is_chosen(!arguments.runs.is_empty())?;
    #[cfg(feature = "serve")]
    if is_live || arguments.runs.iter().any(|run| served::is_stored(run)) {
        return served::run(arguments);
    }
    if is_live {
        return Err(super::serve::not_built());
    }
    if arguments.past.is_given() {
        return Err(Failure::input(
            "--since and --until are for a served cluster, and its folders",
        ));
    }
    let known = Vec::from_iter(chart_names().map(|(name, _)| name));
    let chart = chart_of(arguments, &known)?;
    // Checks all folders first: verifying the first run takes long, and a missing later one should
    // not be noticed only then.
    arguments
        .runs
        .iter()
        .try_for_each(|folder| read_run(folder).map(drop))
        .map_err(Failure::input)?;
    let mut reports = Vec::new();
    for folder in &arguments.runs {
        let mut report = analyse(folder)?;
        if arguments.verify {
            report.verification = Some(verify_by_rerun(folder, &report, arguments.seeds)?);
        }
        if arguments.model {
            report.model = Some(model_of(folder, &report)?);
        }
        reports.push(RunBudget { message_times: message_times_of(folder, &report)?, report });
    }
    show(arguments, chart, &reports)
}

/// The chart to draw; `None` unless the format is svg.
fn chart_of<'a>(
    arguments: &'a BudgetArguments,
    names: &[&str],
) -> Result<Option<&'a str>, Failure> {
    let is_picture = arguments.format == Format::Svg;
    let known = || names.join(", ");
    match (&arguments.chart, is_picture) {
        (None, false) => Ok(None),
        (Some(_), false) => Err(Failure::input("--chart is for --format svg")),
        (None, true) => {
            Err(Failure::input(format!("--format svg needs --chart NAME, one of {}", known())))
        }
        (Some(_), true) if arguments.runs.len() > 1 => {
            Err(Failure::input("--format svg draws one run at a time"))
        }
        (Some(name), true) if names.contains(&name.as_str()) => Ok(Some(name)),
        (Some(name), true) => {
            Err(Failure::input(format!("unknown chart {name}; the charts are {}", known())))
        }
    }
}

/// A budget of either kind: of a run, or of a served cluster.
trait Budget: Sized {
    fn report(&self) -> &impl Serialize;
    fn document(&self) -> Vec<Block>;
    fn chart(&self, name: &str) -> Option<Chart>;
    fn page(all: &[Self]) -> Result<String, Failure>;
    /// Whether it is incomplete, and whether its counts do not add up.
    fn flaws(&self) -> (bool, bool);
    fn limits(&self) -> &[LimitRow];
}

/// The budget of a run. The report is a released type, so what the spans add stands beside it.
#[derive(Serialize)]
struct RunBudget {
    #[serde(flatten)]
    report: BudgetReport,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    message_times: Vec<MessageTime>,
}

impl Budget for RunBudget {
    fn report(&self) -> &impl Serialize {
        self
    }

    fn document(&self) -> Vec<Block> {
        let mut blocks = document(&self.report);
        blocks.extend(message_times::document(&self.message_times));
        blocks
    }

    fn chart(&self, name: &str) -> Option<Chart> {
        chart(&self.report, name)
    }

    fn page(all: &[Self]) -> Result<String, Failure> {
        let reports = Vec::from_iter(all.iter().map(|one| one.report.clone()));
        let times = all.iter().map(|one| message_times::document(&one.message_times));
        html_with(&reports, &Vec::from_iter(times)).map_err(Failure::environment)
    }

    fn flaws(&self) -> (bool, bool) {
        (!self.report.run.problems.is_empty(), !self.report.books.faults.is_empty())
    }

    fn limits(&self) -> &[LimitRow] {
        &self.report.limits
    }
}

/// Writes `reports` as the arguments ask. `chart` is the one to draw.
fn show<B: Budget>(
    arguments: &BudgetArguments,
    chart: Option<&str>,
    reports: &[B],
) -> Result<ExitStatus, Failure> {
    let all = |render: fn(&[Block]) -> String| {
        Vec::from_iter(reports.iter().map(|report| render(&report.document()))).join("\n")
    };
    let rendered = match arguments.format {
        Format::Text => all(text),
        Format::Markdown => all(markdown),
        Format::Json => json(&Vec::from_iter(reports.iter().map(B::report)))?,
        Format::Html => B::page(reports)?,
        Format::Svg => {
            let name = chart.unwrap_or_default();
            let nothing = format!("the run has nothing to draw in the chart {name}");
            let drawn = reports.first().and_then(|report| report.chart(name));
            drawn.ok_or_else(|| Failure::input(nothing))?.picture()
        }
    };
    let is_styled = arguments.format == Format::Text;
    emit(&rendered, is_styled, arguments.output.as_deref(), arguments.open)?;
    Ok(status(reports))
}

/// Checks that the file `output`, if there is to be one, can be written and belongs to none of
/// `runs`.
pub(super) fn check_output(output: Option<&Path>, runs: &[PathBuf]) -> Result<(), Failure> {
    // An unreadable folder is reported later, when the run is read.
    let files = runs.iter().flat_map(|run| files_of_a_run(run).unwrap_or_default());
    check_files(output.as_slice(), &files.collect::<Vec<_>>())
}

fn run_diff(arguments: &DiffArguments) -> Result<ExitStatus, Failure> {
    let runs = [arguments.before.clone(), arguments.after.clone()];
    check_output(arguments.form.output.as_deref(), &runs)?;
    #[cfg(feature = "serve")]
    if runs.iter().any(|run| served::is_stored(run)) {
        return served::run_diff(arguments);
    }
    let reports = [analyse(&arguments.before)?, analyse(&arguments.after)?];
    let difference = budget::diff(&reports[0], &reports[1]);
    arguments.form.emit(&reports, &difference)?;
    Ok(status(&reports.map(|report| RunBudget { report, message_times: Vec::new() })))
}

impl DifferenceForm {
    /// Writes the difference of `reports` into the file, or prints it.
    pub fn emit(
        &self,
        reports: &[BudgetReport; 2],
        difference: &Difference,
    ) -> Result<(), Failure> {
        let page = || budget::html_of_difference(reports, difference).map_err(Failure::environment);
        self.show(&difference.document(), difference, page)
    }

    fn show(
        &self,
        blocks: &[Block],
        difference: &impl Serialize,
        page: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        let rendered = match self.format {
            DiffFormat::Text => text(blocks),
            DiffFormat::Markdown => markdown(blocks),
            DiffFormat::Json => json(difference)?,
            DiffFormat::Html => page()?,
        };
        emit(&rendered, self.format == DiffFormat::Text, self.output.as_deref(), self.open)
    }
}

/// Writes `rendered` into the file `output`, which it `opens` on request, or prints it.
fn emit(
    rendered: &str,
    is_styled: bool,
    output: Option<&Path>,
    opens: bool,
) -> Result<(), Failure> {
    match output {
        Some(path) => {
            write(path, &anstream::adapter::strip_str(rendered).to_string())?;
            print(&format!("Written: {}\n", path.display()))?;
            if opens {
                open(path);
            }
            Ok(())
        }
        None if is_styled => print_styled(rendered),
        None => print(rendered),
    }
}

fn json(value: &impl Serialize) -> Result<String, Failure> {
    Ok(serde_json::to_string(value).map_err(Failure::environment)? + "\n")
}

/// The exit status for the reports: the first of 2, 1 and 3 that applies.
fn status(reports: &[impl Budget]) -> ExitStatus {
    if reports.iter().any(|report| report.flaws().0) {
        ExitStatus::BadInput
    } else if reports.iter().any(|report| report.flaws().1) {
        ExitStatus::CheckFailed
    } else if reports.iter().flat_map(Budget::limits).any(|limit| limit.exceeded) {
        ExitStatus::BudgetExceeded
    } else {
        ExitStatus::Good
    }
}

/// The budget of a served cluster.
#[cfg(feature = "serve")]
mod served {
    use laconic_budget::report::LimitRow;
    use laconic_budget::{Block, Chart, page};
    use laconic_console::report_page;
    use laconic_store_budget::{CHARTS, chart, diff, document};
    use serde::Serialize;

    use crate::cli::budget::{Budget, BudgetArguments, DiffArguments, chart_of, show, status};
    use crate::cli::failure::{ExitStatus, Failure};
    pub use crate::cli::live::is_stored;
    use crate::cli::live::{self, Source, observed, remembered, stored};

    impl Budget for live::Budget {
        fn report(&self) -> &impl Serialize {
            &self.report
        }

        fn document(&self) -> Vec<Block> {
            document(&self.report)
        }

        fn chart(&self, name: &str) -> Option<Chart> {
            chart(&self.report, name)
        }

        fn page(all: &[Self]) -> Result<String, Failure> {
            Ok(report_page(all.iter().map(|one| (&one.report, &one.evidence))))
        }

        fn flaws(&self) -> (bool, bool) {
            (!self.report.problems.is_empty(), false)
        }

        fn limits(&self) -> &[LimitRow] {
            &self.report.limits
        }
    }

    pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
        let BudgetArguments { runs, endpoints, period, past, out, verify, .. } = arguments;
        if arguments.model {
            return Err(Failure::input("--model is for imported runs: use --verify"));
        }
        let chart = chart_of(arguments, &CHARTS)?;
        let budgets = if past.is_given() {
            vec![remembered(&Source::open(endpoints, runs)?, *past, *verify)?]
        } else if runs.is_empty() {
            vec![observed(endpoints, *period, out.as_deref(), *verify)?]
        } else {
            runs.iter().map(|run| stored(run, *verify)).collect::<Result<_, _>>()?
        };
        show(arguments, chart, &budgets)
    }

    pub fn run_diff(arguments: &DiffArguments) -> Result<ExitStatus, Failure> {
        let reports = [stored(&arguments.before, false)?, stored(&arguments.after, false)?];
        let difference = diff(&reports[0].report, &reports[1].report);
        let blocks = difference.document();
        arguments.form.show(&blocks, &difference, || Ok(page("Two budgets", &[], &blocks)))?;
        Ok(status(&reports))
    }
}
