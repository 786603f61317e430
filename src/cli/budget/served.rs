//! The budget of a served cluster.

use std::time::Duration;

use laconic_advice::Frontier;
use laconic_budget::Chart;
use laconic_history::TimerFlags;
use laconic_history::counts::Observation;
use laconic_raft::Micros;
use laconic_sources::Purpose;
use laconic_store_budget::console::report_page;
use laconic_store_budget::{
    CHARTS, EtcdCosts, ReplayOptions, advised_profile, brief, chart, document,
};
use laconic_util::blocks::Block;
use serde::Serialize;

use super::arguments::BudgetArguments;
use super::show::{Budget, chart_of, show, status};
use crate::cli::failure::{ExitStatus, Failure};
pub use crate::cli::live::is_stored;
use crate::cli::live::{self, Reading, Source, is_of_etcd, observed, read, remembered, stored};
use crate::cli::output::complain;

const DEFAULT_LENGTH: Duration = Duration::from_secs(30);

impl Budget for live::Budget {
    fn json(&self) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Whole<'a, R> {
            #[serde(flatten)]
            report: &'a R,
            #[serde(skip_serializing_if = "Option::is_none")]
            frontier: Option<Frontier>,
        }

        let frontier = self.frontier();
        match &self.report.etcd {
            Some(report) => serde_json::to_string(&Whole { report, frontier }),
            None => serde_json::to_string(&Whole { report: &self.report, frontier }),
        }
    }

    fn frontier(&self) -> Option<Frontier> {
        self.report.frontier()
    }

    fn brief(&self, ending: &[Block]) -> Vec<Block> {
        brief(&self.report, ending)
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

    fn status(&self) -> ExitStatus {
        status(&self.report.problems, false, &self.report.limits)
    }

    fn advises_settings(&self) -> bool {
        self.report.findings.iter().any(|finding| finding.goals.is_some())
    }

    fn is_worth_saving(&self) -> bool {
        let is_what_if = self.report.replays.as_ref().is_some_and(|it| it.what_if.is_some());
        self.advises_settings() && !is_what_if
    }

    fn profile(&self) -> Result<String, Failure> {
        if self.report.etcd.is_some() {
            return Err(Failure::input(
                "--save-profile: the cluster is etcd, which has no profiles",
            ));
        }
        Ok(advised_profile(&self.report))
    }

    fn use_of_profile(&self, name: &str) -> String {
        format!(
            "Restart the members with `--profile {name}`. Flags override a profile, so remove \
             those that its comments name."
        )
    }
}

/// What the arguments ask beyond the usual report.
struct Request<'a> {
    arguments: &'a BudgetArguments,
    question: ReplayOptions,
    etcd_timers: TimerFlags,
}

impl<'a> Request<'a> {
    fn of(arguments: &'a BudgetArguments) -> Result<Request<'a>, Failure> {
        let change = |text: &String| {
            text.parse().map_err(|cause| Failure::input(format!("--set {text}: {cause}")))
        };
        let changes = arguments.changes.iter().map(change).collect::<Result<_, _>>()?;
        if !arguments.parsed_changes()?.is_empty() && arguments.save_profile.is_some() {
            return Err(Failure::input("--save-profile: a what-if of --set gives no advice"));
        }
        arguments.scenario.refuse()?;

        let changing = (!arguments.changes.is_empty()).then_some("--set");
        if arguments.seeds == Some(0)
            && let Some(flag) = arguments.demanding_flag().or(changing)
        {
            return Err(Failure::input(format!("{flag} needs replays, which --seeds 0 skips")));
        }

        let timers = [arguments.heartbeat_interval, arguments.election_timeout];
        if let [Some(heartbeat), Some(timeout)] = timers
            && 5 * heartbeat > timeout
        {
            let rule = "--election-timeout: etcd needs at least five times --heartbeat-interval";
            return Err(Failure::input(rule));
        }
        let [heartbeat, timeout] = timers.map(|millis| millis.map(Micros::from_millis));
        Ok(Request {
            arguments,
            question: ReplayOptions { may_relax_goals: arguments.accept_price, changes },
            etcd_timers: TimerFlags { heartbeat, timeout, ..TimerFlags::default() },
        })
    }

    /// Whether the report is of no use without replays.
    const fn needs_replays(&self) -> bool {
        self.arguments.verify || !self.question.changes.is_empty()
    }

    /// Checks that the request fits the cluster with these `members`, which are `None` for etcd.
    fn check(&self, members: Option<&[Observation]>) -> Result<(), Failure> {
        match members {
            None if self.needs_replays() => Err(Failure::input(
                "the cluster is etcd, and --set and --verify need Laconic's counters",
            )),
            None => Ok(()),
            Some(_) if self.etcd_timers != TimerFlags::default() => Err(Failure::input(
                "--heartbeat-interval and --election-timeout state the timers of etcd; to try \
                 others on Laconic, use --set",
            )),
            Some(all) => {
                self.question.check(all).map_err(|it| Failure::input(format!("--set {it}")))
            }
        }
    }

    /// Adds the advice on settings to `budget`.
    fn answer(&self, budget: &mut live::Budget) -> Result<(), Failure> {
        let live::Budget { report, evidence, observations, period } = budget;
        self.check(report.etcd.is_none().then_some(observations))?;
        report.etcd = EtcdCosts::of(evidence, *period, self.etcd_timers);
        if self.arguments.seeds == Some(0) {
            return Ok(());
        }

        if let Some(costs) = &mut report.etcd {
            if let Err(cause) = costs.replay_on_laconic(evidence) {
                complain(format!("the replay on Laconic has failed: {cause}"));
            }
        } else if let Err(cause) = report.replay(observations, &self.question) {
            if self.needs_replays() {
                return Err(Failure::environment(format!("the replay has failed: {cause}")));
            }
            complain(format!("no setting is advised, because the replay has failed: {cause}"));
        }
        Ok(())
    }
}

pub fn run(arguments: &BudgetArguments) -> Result<ExitStatus, Failure> {
    let BudgetArguments { runs, endpoints, past, .. } = arguments;
    let metrics_urls = &arguments.metrics.metrics_urls;
    if arguments.model {
        return Err(Failure::input("--model is for imported runs: use --verify"));
    }
    let request = Request::of(arguments)?;

    let out = arguments.out.as_deref();
    let reading = Reading {
        paths: runs,
        endpoints,
        metrics_urls,
        prometheus: &arguments.history,
        past: *past,
        length: arguments.period.unwrap_or(DEFAULT_LENGTH),
        purpose: if arguments.watch_writes { Purpose::CostsByWriter } else { Purpose::Costs },
        takes_snapshot: false,
    };

    // All sources of etcd make one report.
    let is_etcd = arguments.history.prometheus.is_some() || runs.iter().any(|run| is_of_etcd(run));
    let reports = if is_etcd || past.is_given() { 1 } else { runs.len() };
    let chart = chart_of(arguments, &CHARTS, reports)?;
    let mut budgets = if is_etcd {
        request.check(None)?;
        vec![read(&reading, out)?]
    } else if past.is_given() {
        arguments.refuse_observing()?;
        vec![remembered(&Source::open(endpoints, metrics_urls, runs)?, *past)?]
    } else if endpoints.is_chosen(!runs.is_empty())? {
        vec![observed(&reading, out, |it| request.check(it))?]
    } else {
        arguments.refuse_observing()?;
        runs.iter().map(|run| stored(run)).collect::<Result<_, _>>()?
    };

    budgets.iter_mut().try_for_each(|budget| request.answer(budget))?;
    show(arguments, chart, &budgets)
}
