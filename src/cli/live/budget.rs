//! The budget of a running cluster, or of a directory that one has written.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::time::{Duration, Instant};

use humantime::format_duration;
use laconic_admin::Remote;
use laconic_history::counts::Observation;
use laconic_history::{Evidence, Period, StatsDetailLevel, directory, unix_now};
use laconic_raft::Micros;
use laconic_server::for_admin::has_store;
use laconic_sim::directory::files_of_a_run;
use laconic_sources::{Purpose, has_text_of_etcd};
use laconic_store_budget::Report;
use laconic_util::interrupt;

use super::endpoints::{Running, find_either};
use super::etcd::sample;
use super::source::{self, Reading, Source, data_directories, fetch};
use crate::cli::failure::Failure;
use crate::cli::output::complain;
use crate::cli::period::PeriodFlags;

/// A report, and what it was made of.
pub struct Budget {
    pub report: Report,
    pub evidence: Evidence,
    pub observations: Vec<Observation>,
    pub period: Period,
}

/// Whether a served cluster, or `--out` of the doctor or the budget, has written `path`.
fn is_saved(path: &Path) -> bool {
    let is_evidence =
        || File::open(path).is_ok_and(|it| Evidence::decode(BufReader::new(it)).is_ok());
    // A data directory of an earlier version has no history, and its user must learn that.
    let is_data_directory = has_store(path) || !data_directories(path).is_empty();
    directory::find(path).is_some() || is_data_directory || (path.is_file() && is_evidence())
}

/// Whether `path` has logs, metrics or a snapshot of etcd.
pub fn is_of_etcd(path: &Path) -> bool {
    let is_run = path.is_dir() && files_of_a_run(path).is_ok_and(|files| !files.is_empty());
    !is_run && !is_saved(path) && has_text_of_etcd(path)
}

/// Whether `path` is about a served cluster, which may be etcd.
pub fn is_stored(path: &Path) -> bool {
    is_saved(path) || is_of_etcd(path)
}

fn budget(observations: Vec<Observation>, evidence: Evidence, period: Period) -> Budget {
    evidence.problems.iter().for_each(complain);
    Budget { report: Report::new(&observations, &evidence, period), evidence, observations, period }
}

/// The budget of a period that the members remember, or have stored.
pub fn remembered(source: &Source, flags: PeriodFlags) -> Result<Budget, Failure> {
    let (evidence, period) = source.load(flags)?;
    of_period(evidence, period)
}

/// The budget of etcd, from all sources of `reading`. `out` is a directory that keeps the result.
pub fn read(reading: &Reading, out: Option<&Path>) -> Result<Budget, Failure> {
    check_unused(out)?;
    let (evidence, period) = reading.load()?;
    keep(&evidence, out)?;
    of_period(evidence, period)
}

fn check_unused(out: Option<&Path>) -> Result<(), Failure> {
    match out.filter(|out| directory::find(out).is_some()) {
        Some(out) => {
            Err(Failure::input_at(out, "already holds a budget; choose another directory"))
        }
        None => Ok(()),
    }
}

fn keep(evidence: &Evidence, out: Option<&Path>) -> Result<(), Failure> {
    let Some(out) = out else { return Ok(()) };
    directory::save_evidence(out, evidence).map_err(|error| Failure::io(out, error))
}

fn of_period(evidence: Evidence, period: Period) -> Result<Budget, Failure> {
    let all = evidence.observations(period);
    if all.is_empty() {
        return Err(Failure::input("no member remembers this period"));
    }
    Ok(budget(all, evidence, period))
}

/// The budget of all starts that are stored in `path`.
pub fn stored(path: &Path) -> Result<Budget, Failure> {
    let whole = || {
        let source = Source::Stored(source::stored(&[path.to_owned()])?.into());
        remembered(&source, PeriodFlags::default())
    };
    let Some(observations) = directory::find(path) else { return whole() };
    let (all, problems) = directory::load(&observations);
    // The members of etcd have no observations of their own.
    if all.is_empty() && directory::find_evidence(&observations).is_some() {
        return whole();
    }
    if all.is_empty() {
        let nothing = || Failure::input_at(path, "no member of a served cluster has written here");
        return Err(problems.first().map_or_else(nothing, Failure::input));
    }
    if all.iter().any(|one| one.cluster != all[0].cluster) {
        return Err(Failure::input_at(path, "its observations are from several clusters"));
    }
    let mut evidence = source::stored(&[path.to_owned()])?;
    let new = Vec::from_iter(problems.into_iter().filter(|it| !evidence.problems.contains(it)));
    evidence.problems.extend(new);
    let period = evidence.asked.unwrap_or(Period::ALWAYS);
    Ok(budget(all, evidence, period))
}

/// Observes the cluster of `reading`; Ctrl-C ends that early. The directory `out` keeps the result.
/// `check` gets to refuse the cluster before that wait; its argument is `None` for etcd.
pub fn observed(
    reading: &Reading,
    out: Option<&Path>,
    check: impl Fn(Option<&[Observation]>) -> Result<(), Failure>,
) -> Result<Budget, Failure> {
    check_unused(out)?;
    match find_either(reading.endpoints, reading.metrics_urls)? {
        Running::Laconic(_) if reading.purpose == Purpose::CostsByWriter => Err(Failure::input(
            "--watch-writes is for etcd; Laconic always counts its writes by controller",
        )),
        Running::Laconic(remote) => observe(&remote.of_one_cluster()?, reading.length, out, check),
        Running::Etcd(cluster) => {
            check(None)?;
            let evidence = sample(*cluster, reading.length, reading.purpose)?;
            keep(&evidence, out)?;
            Ok(budget(evidence.observations(Period::ALWAYS), evidence, Period::ALWAYS))
        }
    }
}

fn observe(
    remote: &Remote,
    period: Duration,
    out: Option<&Path>,
    check: impl Fn(Option<&[Observation]>) -> Result<(), Failure>,
) -> Result<Budget, Failure> {
    interrupt::watch().map_err(Failure::environment)?;
    // This ends each member's current slice, so that the period has slices of its own.
    remote.evidence(unix_now(), None);
    let before = remote.begin_observing();
    check(Some(&before))?;
    let diagnosed = Period::new(unix_now(), Micros::NEVER);
    let began = Instant::now();
    let names = Vec::from_iter(before.iter().map(Observation::name)).join(", ");
    complain(format!("observing {names} for {}; Ctrl-C ends this early", format_duration(period)));
    while began.elapsed() < period && !interrupt::seen() {
        std::thread::sleep(period.saturating_sub(began.elapsed()).min(Duration::from_millis(50)));
    }
    // Counting the storage takes a core for a while, so spare the leader.
    let counter = before.iter().min_by_key(|one| one.is_leader).map(|one| one.rank);
    let (after, mut problems) = remote.observe(StatsDetailLevel::Full, counter);
    let mut all = Vec::new();
    for one in &after {
        let name = one.name();
        match before.iter().find(|old| old.rank == one.rank) {
            Some(old) if old.incarnation == one.incarnation => all.push(one.clone().since(old)),
            _ if one.until.0 <= began.elapsed().as_micros() as u64 => {
                problems
                    .push(format!("{name} has restarted, so its costs before that are missing"));
                all.push(one.clone());
            }
            _ => problems.push(format!("{name} is missing: it did not answer at the start")),
        }
    }
    if all.is_empty() {
        return Err(Failure::environment(problems.join("; ")));
    }
    let mut evidence = fetch(remote, diagnosed, None)?;
    // A member that has failed since the end of the period still contributes its sums.
    evidence.add_observations(&all);
    let storage = all.iter().find_map(|one| one.storage.clone());
    evidence.members[0].state.storage = storage;
    evidence.problems = problems;
    evidence.asked = Some(diagnosed);
    if let Some(out) = out {
        let saved = all.iter().try_for_each(|one| directory::save(out, one));
        saved.map_err(|error| Failure::io(out, error))?;
    }
    keep(&evidence, out)?;
    Ok(budget(all, evidence, diagnosed))
}
