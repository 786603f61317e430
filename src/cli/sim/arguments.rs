//! The arguments of `laconic sim`.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use laconic_sim::scenario::Scenario;
use laconic_util::times::Unit;
use serde_json::Value;

use crate::cli::overrides::parse_override;

/// Simulate a run of a scenario, check it, and count its messages
#[derive(Args, Clone)]
#[command(after_help = "\
Examples:
  laconic sim simple-2                  virtual time, the course's timing
  laconic sim simple-2 --json           the outcome as one JSON object
  laconic sim mine.json --seed 7        your own scenario, with a fixed seed
  laconic sim simple-2 --set drops=0.1  the same scenario with 10 % loss
  laconic sim simple-2 --report x.html  its message budget as a page
  laconic sim crash-4 --trace x.json    its messages as arrows, for Perfetto
  laconic sim all --repeat 20 --seed 1  340 runs, in parallel
  laconic sim simple-2 --open-metrics x.om
                                        its metrics, for Prometheus and Grafana
  laconic sim simple-2 --real           child processes over UDP, in real time
  laconic sim simple-2 --real --replica ./4730kvstore
                                        any program that speaks the interface
  laconic sim simple-2 crash-1 --real --replicas class/ --out results
                                        many programs in one table

Ctrl-C stops a real run. The part that ran is still checked, reported, saved and
drawn. With several runs, the completed ones are summarised.

Tiers are the course's grades: 0 bonus, 1 full, 2 partial, 3 no credit.

JSON (--json, and `outcome` of run.json in --out; several runs: one object per
line): schema, engine, timing, profile, foreign, passed, failed_by_chance_alone,
scenario, seed, ended_at_us, over, leaders_seen, leader_changes, counts,
mean_latency_s, median_latency_us, checks (name, passed, detail), benchmarks
(name, value, thresholds, tier), unanswered, duplicates, incidents, ends,
faults, remarks, and messages: table (kind, why, cause, count), total = counted
+ unread + lost, committed_puts, batches, batch_messages, resend_timeouts,
elections, garbage; where a budget is stated, limits (name, stated_by, allowed,
spent, exceeded); for a scenario with `clients`, clients and answers_per_second.

Exit status: 0 success, 1 a check failed, 2 bad input or usage, 3 only a budget
exceeded, 4 the environment failed (port, child, disk), 130 interrupted. With
several runs, the first of 2, 4, 1, 3 that applies.")]
pub struct SimArguments {
    /// Names of scenarios (simple-1 to advanced-4, large, lossy, wan, durable), JSON files, or
    /// `all`: the course's seventeen
    #[arg(required = true, value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Treat unknown keys and non-increasing thresholds in a scenario file as errors
    #[arg(long)]
    pub strict: bool,
    /// Run child processes over real UDP, by the wall clock
    #[arg(long)]
    pub real: bool,
    /// The replica program for a real run [default: Laconic]
    #[arg(long, value_name = "PROGRAM", requires = "real")]
    pub replica: Option<PathBuf>,
    /// Run several programs (files or directories) and compare them in one table; --out adds a page
    /// for each
    #[arg(
        long, value_name = "DIR|FILE", num_args = 1..,
        conflicts_with_all = ["replica", "report", "trace", "metrics", "json", "repeat"]
    )]
    pub replicas: Vec<PathBuf>,
    /// The program's message format (see `laconic lexicon suggest`) [default: inferred]
    #[arg(long, value_name = "FILE.toml", value_parser)]
    pub lexicon: Option<PathBuf>,
    /// Use exact times instead of rounding to 100 ms, and turn off the course's pacing
    #[arg(long)]
    pub precise: bool,
    /// Random seed [default: the scenario's seed, or else a random one]
    #[arg(long, value_name = "N", value_parser = parse_seed)]
    pub seed: Option<u64>,
    /// Run this many seeds, from --seed on
    #[arg(
        long, value_name = "N", default_value_t = 1,
        value_parser = clap::value_parser!(u64).range(1..=1_000_000)
    )]
    pub repeat: u64,
    /// Tuning profile: one that `laconic profiles` lists, or a TOML file
    #[arg(long, default_value = "course")]
    pub profile: String,
    /// Change a setting, or a key of the scenario such as replicas, drops or network.one_way_ms;
    /// a time can have a unit, as in 100ms; can be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_override)]
    pub set: Vec<(String, Value)>,
    /// Save the run in this directory (one subdirectory per run, if several); refuses to overwrite
    /// a run
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Replace the run in --out; other files there are kept
    #[arg(long, requires = "out")]
    pub force: bool,
    /// Write the run's message budget to this HTML file
    #[arg(long, value_name = "FILE.html", conflicts_with = "repeat")]
    pub report: Option<PathBuf>,
    /// Show the page of --report in the browser
    #[arg(long, requires = "report")]
    pub open: bool,
    /// Write a trace for ui.perfetto.dev to this file, like `laconic trace`
    #[arg(long, value_name = "FILE.json", conflicts_with = "repeat")]
    pub trace: Option<PathBuf>,
    /// Serve each replica's metrics on its own port, and list the ports in this Prometheus service
    /// discovery file, with the scenario as the label `cluster`
    #[arg(
        long, value_name = "DISCOVERY.json", requires = "real",
        conflicts_with_all = ["replica", "repeat"]
    )]
    pub metrics: Option<PathBuf>,
    /// Keep serving metrics for this long after a real run; followers notice the end within an
    /// election timeout
    #[arg(
        long, value_name = "SECONDS", requires = "metrics", default_value_t = 0,
        value_parser = Unit::Seconds.flag(0..=86_400)
    )]
    pub hold: u64,
    /// Write a virtual run's metrics to this OpenMetrics file, for `promtool tsdb
    /// create-blocks-from openmetrics`
    #[arg(long, value_name = "FILE.om", conflicts_with_all = ["real", "repeat"])]
    pub open_metrics: Option<PathBuf>,
    /// Print all counts, checks and tables, also at a terminal
    #[arg(long, conflicts_with = "json")]
    pub full: bool,
    /// Print only the outcome, as JSON
    #[arg(long)]
    pub json: bool,
    /// Do not capture the replicas' output (like the course's --silence); real runs only
    #[arg(long, requires = "real")]
    pub silence: bool,
}

/// One run to do.
#[derive(Clone)]
pub(super) struct Job {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
    pub out: Option<PathBuf>,
}

/// A seed, from the command line.
pub(in crate::cli) fn parse_seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("must be a whole number from 0 to {}", u64::MAX))
}
