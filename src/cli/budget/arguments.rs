//! The arguments of `laconic budget`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum};
use laconic_util::times::Unit;
use serde_json::Value;

use crate::cli::endpoints::{Endpoints, MetricsUrls, PrometheusFlags, parse_period};
use crate::cli::failure::Failure;
use crate::cli::overrides::{check_distinct, parse_override};
use crate::cli::period::PeriodFlags;
use crate::cli::subject::ScenarioFlags;

/// Report the messages of a simulated run or a served cluster, and what to change
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples for a run:
  laconic sim simple-2 --seed 1 --out run
  laconic budget run                        a short report, in the terminal
  laconic budget run -o run.html            a page, with a curve per setting
  laconic budget run -o frontier.svg        the trade-off; also as FILE.csv
  laconic budget run --format svg --chart seconds -o seconds.svg
  laconic budget run --save-profile my.toml the advice, for sim --profile
  laconic budget simple-2 --set members=7   a scenario, without a saved run
  laconic budget diff run other             what was saved, and at what price
  laconic budget imported --model           compare etcd with a model of it

RUN may also be the directory that replicas wrote through LACONIC_OUT, for
example under the course's own simulator.

Examples for a served cluster:
  laconic budget --endpoints localhost:2379 observe it for 30 s
  laconic budget --endpoints URL --since 2h what it remembers, at once
  laconic budget data                       what `laconic cluster data` spent
  laconic budget saved --set members=5      what if it had five members?

Examples for etcd, whose sources can be given together:
  laconic budget --prometheus URL           timers, tested on the last 30 days
  laconic budget etcd-*.log pages/          the same from logs or saved metrics
  laconic budget --endpoints URL --watch-writes --out today
                                            who causes the messages

This command only reports. To make a served cluster keep a limit, give
`laconic serve` a flag such as --budget-syncs-per-second.

Charts: frontier figures references limits seconds knobs causes fates phases
matrix trade_off latency story linger_saved linger_wait.
A served cluster has the charts frontier, waterfall, batch_wait, timers,
prefixes, clients and purposes, and etcd has frontier, also called timers.

A damaged run directory is analysed as far as it can be read; the report says
so, and the exit status is 2.

Exit status: 0 success, 1 the message counts do not add up, 2 bad input or
usage, 3 only a budget exceeded, 4 the environment failed.")]
pub struct BudgetArguments {
    #[command(subcommand)]
    pub command: Option<BudgetCommand>,
    /// Scenarios, or directories as written with `--out` or LACONIC_OUT, by a member, or by
    /// `laconic cluster`, or etcd's logs and metrics
    #[arg(required_unless_present_any = ["endpoints", "prometheus"], value_name = "RUN")]
    pub runs: Vec<PathBuf>,
    /// Measure each suggested change on more seeds, and compare it with its estimate
    #[arg(long)]
    pub verify: bool,
    /// Write the advice to this file, as a profile for `sim` and LACONIC_PROFILE, or for `serve`
    #[arg(long, value_name = "FILE.toml", conflicts_with = "model")]
    pub save_profile: Option<PathBuf>,
    /// Advise the second choice: fewer messages, but a worse latency or failover
    #[arg(long, conflicts_with = "model")]
    pub accept_price: bool,
    /// Number of seeds for the reruns, starting with the run's seed; 0 skips the reruns and the
    /// advice [default: 10 to 100, and 10 for the findings of --verify]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(0..=10_000))]
    pub seeds: Option<u64>,
    /// Replay an imported run's requests on Laconic replicas that behave like etcd
    #[arg(long, conflicts_with = "verify")]
    pub model: bool,
    /// Print the whole report, and not only a summary of at most 50 lines
    #[arg(long)]
    pub full: bool,
    /// Output format [default: text, or the one that the ending of -o FILE names]
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// The chart to draw with --format svg; the names are listed below
    #[arg(long, value_name = "NAME")]
    pub chart: Option<String>,
    /// Write the report to this file instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Open the output file in its default application
    #[arg(long, requires = "output")]
    pub open: bool,
    #[command(flatten)]
    pub scenario: ScenarioFlags,
    #[command(flatten)]
    pub past: PeriodFlags,
    #[command(flatten)]
    pub endpoints: Endpoints,
    #[command(flatten)]
    pub metrics: MetricsUrls,
    /// Observe it for this time; Ctrl-C ends that early [default: 30s]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_period)]
    pub period: Option<Duration>,
    /// Keep what was observed in this directory, for `laconic budget diff`
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Watch etcd's writes, to name their controllers and resources. One member then sends each
    /// value once more; none is kept
    #[arg(long)]
    pub watch_writes: bool,
    /// Report on a changed cluster: members=5, load=2, or a time for sync, round-trip, batch-wait,
    /// election-timeout or heartbeat-interval. A served one also takes failover-goal, leader=m2 and
    /// m3.sync=25ms, and a simulated one all keys of `laconic sim --set`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub changes: Vec<String>,
    /// etcd's present heartbeat interval, if no source shows it
    #[arg(long, value_name = "MS", value_parser = Unit::Milliseconds.flag(1..=10_000))]
    pub heartbeat_interval: Option<u64>,
    /// etcd's present election timeout, if no source shows it
    #[arg(long, value_name = "MS", value_parser = Unit::Milliseconds.flag(5..=50_000))]
    pub election_timeout: Option<u64>,
    #[command(flatten)]
    pub history: PrometheusFlags,
}

#[derive(Subcommand)]
pub enum BudgetCommand {
    Diff(DiffArguments),
}

/// Compare two runs, captures or served clusters: the messages saved, and the price in latency
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic sim simple-2 --seed 1 --out one
  laconic sim simple-2 --seed 1 --profile quiet --out other
  laconic budget diff one other
  laconic budget diff one other --format html -o diff.html
  laconic budget diff one other --fail-above 10%

Exit status: as for laconic budget. With --fail-above also 3 if the gate fails,
and 1 if the second run fails a check that the first has passed.")]
pub struct DiffArguments {
    /// The first run's directory
    pub before: PathBuf,
    /// The second run's directory
    pub after: PathBuf,
    /// Exit with 3 if the messages per commit rise by more than this, such as 10%, or if a side has
    /// no load
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    pub fail_above: Option<f64>,
    #[command(flatten)]
    pub form: DifferenceForm,
}

/// Output options for a difference.
#[derive(Args)]
pub struct DifferenceForm {
    /// Output format; html has a chart of the change, and the reports of two runs [default: text,
    /// or the one that the ending of -o FILE names]
    #[arg(long, value_parser = PossibleValuesParser::new(["text", "json", "markdown", "html"])
        .try_map(|name| Format::from_str(&name, false)))]
    format: Option<Format>,
    /// Write to this file instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Open the output file in its default application
    #[arg(long, requires = "output")]
    pub open: bool,
}

/// Reads `10%` or `10` as the share 0.1.
fn parse_percent(text: &str) -> Result<f64, &'static str> {
    let percent = text.trim_end_matches('%').trim().parse::<f64>().ok();
    let percent = percent.filter(|percent| percent.is_finite() && *percent >= 0.0);
    Ok(percent.ok_or("must be a percentage from 0 on, such as 10%")? / 100.0)
}

impl DifferenceForm {
    /// The format that was asked for, by the flag or by the file's name.
    pub fn format(&self) -> Format {
        self.format.or(self.output.as_deref().and_then(Format::of_file)).unwrap_or(Format::Text)
    }
}

impl BudgetArguments {
    /// The format that was asked for, by the flag or by the file's name.
    pub fn format(&self) -> Format {
        self.format.or(self.output.as_deref().and_then(Format::of_file)).unwrap_or(Format::Text)
    }

    /// The keys and values of `--set`. No key may come twice.
    pub fn parsed_changes(&self) -> Result<Vec<(String, Value)>, Failure> {
        let parse = |text: &String| {
            parse_override(text).map_err(|cause| Failure::input(format!("--set {text}: {cause}")))
        };
        let all = self.changes.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        check_distinct(&all)?;
        Ok(all)
    }

    /// Refuses the flags that observe a cluster, for a report that observes none.
    pub fn refuse_observing(&self) -> Result<(), Failure> {
        let flags = [
            ("--for", self.period.is_some()),
            ("--out", self.out.is_some()),
            ("--watch-writes", self.watch_writes),
        ];
        match flags.iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => Err(Failure::input(format!(
                "{flag} observes a running cluster, so it cannot be used with RUN or a past period"
            ))),
            None => Ok(()),
        }
    }

    /// A given flag that is of no use without reruns or replays.
    pub fn demanding_flag(&self) -> Option<&'static str> {
        let saving = self.save_profile.as_ref().map(|_| "--save-profile");
        saving.or(self.verify.then_some("--verify"))
    }
}

impl Format {
    /// The format that a file's name asks for.
    pub fn of_file(path: &Path) -> Option<Format> {
        match path.extension()?.to_ascii_lowercase().to_str()? {
            "html" | "htm" => Some(Format::Html),
            "json" => Some(Format::Json),
            "md" => Some(Format::Markdown),
            "svg" => Some(Format::Svg),
            "csv" => Some(Format::Csv),
            _ => None,
        }
    }
}

/// The form in which a report is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For the terminal, 80 columns
    Text,
    /// For programs (keys: docs/reference/reports.md)
    Json,
    /// For pages and pull requests
    Markdown,
    /// One self-contained page with charts
    Html,
    /// The frontier as a picture, or the chart that --chart names
    Svg,
    /// The frontier's points, with their spread over the seeds
    Csv,
}
