//! `laconic doctor`.

use std::path::PathBuf;

use clap::Args;

use super::endpoints::Endpoints;
use super::failure::{ExitStatus, Failure};
use super::period::PeriodFlags;

/// Say whether a cluster's clients are hurt, since when, by what, and what to do
#[derive(Args)]
#[command(after_help = "\
It answers at once, from what the members remember of the last week. By default
it covers the last hour of a running cluster, and all of a file or a folder.

Examples:
  laconic doctor --endpoints localhost:2379
  laconic doctor --endpoints localhost:2379 --since 3h --until 2h
  laconic doctor --endpoints localhost:2379 --since 5m --json      for cron
  laconic doctor --endpoints localhost:2379 --out bug.gz --hide-names
  laconic doctor /var/lib/laconic                       a member's data folder

Exit status: 0 healthy, 1 clients were hurt in the period, 3 only warnings,
2 bad input or nothing is known of the period, 4 no member answers, lets
it in, or --out cannot be written.")]
pub struct DoctorArguments {
    /// Data folders of members, the folder of `laconic cluster`, or a file of --out
    #[arg(required_unless_present = "endpoints", value_name = "FOLDER")]
    pub(super) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) period: PeriodFlags,
    /// Print one JSON object
    #[arg(long, conflicts_with = "format")]
    pub(super) json: bool,
    /// The same as --json, if it is json
    #[arg(long, value_parser = ["text", "json"], hide = true)]
    pub(super) format: Option<String>,
    /// Also save all the evidence in this file, for a bug report; it has no values
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Replace the names of members, clients and keys by numbers
    #[arg(long)]
    pub(super) hide_names: bool,
    #[command(flatten)]
    pub(super) endpoints: Endpoints,
}

#[cfg(not(feature = "serve"))]
pub fn run(_: &DoctorArguments) -> Result<ExitStatus, Failure> {
    Err(super::serve::not_built())
}

#[cfg(feature = "serve")]
pub fn run(arguments: &DoctorArguments) -> Result<ExitStatus, Failure> {
    use laconic_doctor::Status;
    use laconic_store_budget::{Report, doctor, folder};
    use serde_json::json;

    use super::live::Source;
    use super::output::{check_files, complain, print, print_styled};

    let DoctorArguments { paths, period, out, endpoints, .. } = arguments;
    check_files(out.as_deref().as_slice(), paths)?;
    let (mut evidence, period) = Source::open(endpoints, paths)?.load(*period)?;
    if arguments.hide_names {
        evidence.hide_names();
    }
    if let Some(out) = out {
        folder::write_private(out, &evidence.encode()).map_err(|error| Failure::io(out, error))?;
        complain(format!("saved the evidence in {}", out.display()));
    }
    let report = Report::of_period(&evidence, period);
    if arguments.json || arguments.format.as_deref() == Some("json") {
        let mut answer = json!(report.diagnosis);
        answer["findings"] = json!(report.findings);
        answer["problems"] = json!(report.problems);
        print(&format!("{answer}\n"))?;
    } else {
        print_styled(&laconic_budget::text(&doctor(&report)))?;
    }
    Ok(match report.diagnosis.verdict.status {
        Status::Healthy => ExitStatus::Good,
        Status::Hurt => ExitStatus::CheckFailed,
        Status::Warning => ExitStatus::BudgetExceeded,
        Status::Unknown => ExitStatus::BadInput,
    })
}
