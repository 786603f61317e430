//! `laconic doctor`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::endpoints::{Endpoints, MetricsUrls, PrometheusFlags, parse_period};
#[cfg(feature = "serve")]
use super::failure::{ExitStatus, Failure};
use super::period::PeriodFlags;

/// Say what is wrong with Laconic or etcd, since when, and what to do
#[derive(Args)]
#[command(after_help = "\
Laconic answers at once, from what the members remember of the last week. By
default the doctor covers the last hour, and all of a file or a directory.

Examples:
  laconic doctor --endpoints localhost:2379
  laconic doctor --endpoints localhost:2379 --since 3h --until 2h
  laconic doctor --endpoints localhost:2379 --format prometheus    for alerts
  laconic doctor --endpoints localhost:2379 --out bug.gz --hide-names
  laconic doctor /var/lib/laconic                       a data directory

etcd is sampled with a few cheap reads. Its sources can be given together:
  laconic doctor --endpoints localhost:2379             a running cluster
  laconic doctor snapshot.db                            what fills the store
  laconic doctor etcd-*.log                             what happened
  laconic doctor --prometheus http://localhost:9090     its last 30 days
  laconic doctor must-gather.tar.gz                     logs in an archive
  laconic doctor                                        on kubeadm, k3s or RKE2

Exit status: 0 healthy, 1 clients were hurt in the period, 3 only warnings,
2 bad input or too little is known of the period, 4 no member answers, lets
it in, or --out cannot be written.")]
pub struct DoctorArguments {
    /// Data directories, the directory of `laconic cluster`, a file of --out, or etcd's snapshot,
    /// logs and metrics
    #[arg(value_name = "PATH")]
    pub(super) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) period: PeriodFlags,
    /// Also print the tables of members, errors and levels, and what could be saved
    #[arg(long)]
    pub(super) full: bool,
    /// Print one JSON object
    #[arg(long, conflicts_with = "format")]
    pub(super) json: bool,
    /// The format of the answer; prometheus suits node_exporter's textfile collector
    #[arg(long, value_parser = ["text", "json", "prometheus"])]
    pub(super) format: Option<String>,
    /// Exit with status 0 whenever an answer was printed, whatever it says
    #[arg(long)]
    pub(super) exit_zero: bool,
    /// Report this trouble only as a note, for all culprits or for one; can be repeated
    #[arg(long, value_name = "NAME[=CULPRIT]", value_delimiter = ',', env = "LACONIC_EXPECT")]
    pub(super) expect: Vec<String>,
    /// Also save all the evidence in this file, for a bug report; it has no values
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Replace the names of members, clients and keys by numbers
    #[arg(long)]
    pub(super) hide_names: bool,
    #[command(flatten)]
    pub(super) endpoints: Endpoints,
    #[command(flatten)]
    pub(super) metrics: MetricsUrls,
    /// Sample etcd for this time; Ctrl-C ends that early
    #[arg(long = "for", value_name = "TIME", default_value = "14s", value_parser = parse_period)]
    pub(super) length: Duration,
    /// Also take a snapshot of etcd into a temporary file, to see what fills the store
    #[arg(long)]
    pub(super) take_snapshot: bool,
    #[command(flatten)]
    pub(super) history: PrometheusFlags,
}

#[cfg(feature = "serve")]
pub fn run(arguments: &DoctorArguments) -> Result<ExitStatus, Failure> {
    use laconic_doctor::{Diagnosis, ExpectedTrouble, Status, prometheus};
    use laconic_history::directory;
    use laconic_history::unix_now;
    use laconic_sources::Purpose;
    use laconic_store_budget::{Report, doctor, doctor_json};

    use super::live::Reading;
    use super::output::{check_files, complain, print, print_styled};

    let DoctorArguments { paths, period, out, endpoints, .. } = arguments;
    check_files(out.as_deref().as_slice(), paths)?;
    let expected = arguments.expect.iter().filter(|text| !text.is_empty()).map(|text| text.parse());
    let expected = expected.collect::<Result<Vec<ExpectedTrouble>, _>>();
    let mut expected = expected.map_err(|cause| Failure::input(format!("--expect: {cause}")))?;
    let is_for_prometheus = arguments.format.as_deref() == Some("prometheus");
    let reading = Reading {
        paths,
        endpoints,
        metrics_urls: &arguments.metrics.metrics_urls,
        prometheus: &arguments.history,
        past: *period,
        length: arguments.length,
        purpose: Purpose::Diagnosis,
        takes_snapshot: arguments.take_snapshot,
    };
    let loaded = reading.load();
    if let Some(failure) = loaded.as_ref().err().filter(|_| is_for_prometheus) {
        // Otherwise the worst outage would raise no alert.
        print(&prometheus(None, unix_now()))?;
        if arguments.exit_zero {
            complain(&failure.message);
            return Ok(ExitStatus::Good);
        }
    }
    let (mut evidence, period) = loaded?;
    if arguments.hide_names {
        let aliases = evidence.hide_names();
        for culprit in expected.iter_mut().flat_map(|expected| &mut expected.culprit) {
            *culprit = aliases.of(culprit).unwrap_or(culprit).to_owned();
        }
    }
    if let Some(out) = out {
        directory::write_private(out, &evidence.encode())
            .map_err(|error| Failure::io(out, error))?;
        complain(format!("saved the evidence in {}", out.display()));
    }
    let mut report = Report::of_period(&evidence, period);
    if !expected.is_empty() {
        report.diagnosis = Diagnosis::expecting(&evidence, period, &expected);
    }

    let is_json = arguments.json || arguments.format.as_deref() == Some("json");
    if !is_for_prometheus && (is_json || arguments.full) {
        let pinned_timers = report.pinned_timers(&evidence);
        report.findings.splice(..0, pinned_timers);
    }

    if is_for_prometheus {
        print(&prometheus(Some(&report.diagnosis), unix_now()))?;
    } else if is_json {
        print(&format!("{}\n", doctor_json(&report)))?;
    } else {
        print_styled(&laconic_util::terminal::text(&doctor(&report, arguments.full)))?;
    }
    Ok(match report.diagnosis.verdict.status {
        _ if arguments.exit_zero => ExitStatus::Good,
        Status::Healthy => ExitStatus::Good,
        Status::Hurt => ExitStatus::CheckFailed,
        Status::Warning => ExitStatus::BudgetExceeded,
        Status::Unknown => ExitStatus::BadInput,
    })
}
