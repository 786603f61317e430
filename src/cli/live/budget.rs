//! The budget of a running cluster, or of a directory that one has written.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use humantime::format_duration;
use laconic_admin::Remote;
use laconic_history::counts::Observation;
use laconic_history::{Evidence, Period, StatsDetailLevel, directory, unix_now};
use laconic_raft::Micros;
use laconic_server::for_admin::has_store;
use laconic_store_budget::Report;
use laconic_util::interrupt;
use laconic_util::text_file::open_text;

use super::endpoints::{Running, find_either};
use super::etcd::sample;
use super::source::{self, Source, data_directories, fetch};
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;
use crate::cli::output::complain;
use crate::cli::period::PeriodFlags;

/// A page of etcd's metrics has one of etcd's own within this many bytes.
const MAX_PAGE_BYTES: u64 = 1 << 20;

/// A report, and what it was made of.
pub struct Budget {
    pub report: Report,
    pub evidence: Evidence,
    pub observations: Vec<Observation>,
}

/// Whether `path` is a saved page of etcd's metrics.
pub fn is_metrics_page(path: &Path) -> bool {
    // A pipe can be read only once.
    let Some(text) = path.is_file().then(|| open_text(path).ok()).flatten() else { return false };
    let mut lines = text.take(MAX_PAGE_BYTES).split(b'\n').map_while(Result::ok);
    lines.any(|line| line.starts_with(b"etcd_"))
}

/// Whether a served cluster or `laconic doctor --out` has written `path`, or it has etcd's metrics.
pub fn is_stored(path: &Path) -> bool {
    let is_evidence =
        || File::open(path).is_ok_and(|it| Evidence::decode(BufReader::new(it)).is_ok());
    // A data directory of an earlier version has no history, and its user must learn that.
    let is_data_directory = has_store(path) || !data_directories(path).is_empty();
    directory::find(path).is_some()
        || is_data_directory
        || (path.is_file() && is_evidence())
        || is_metrics_page(path)
}

fn budget(observations: Vec<Observation>, evidence: Evidence, period: Period) -> Budget {
    evidence.problems.iter().for_each(complain);
    Budget { report: Report::new(&observations, &evidence, period), evidence, observations }
}

/// The budget of a period that the members remember, or have stored.
pub fn remembered(source: &Source, flags: PeriodFlags) -> Result<Budget, Failure> {
    let (evidence, period) = source.load(flags)?;
    let all = evidence.observations(period);
    if all.is_empty() {
        return Err(Failure::input("no member remembers this period"));
    }
    Ok(budget(all, evidence, period))
}

/// The budget of all starts that are stored in `path`.
pub fn stored(path: &Path) -> Result<Budget, Failure> {
    let Some(observations) = directory::find(path) else {
        let source = Source::Stored(source::stored(&[path.to_owned()])?.into());
        return remembered(&source, PeriodFlags::default());
    };
    let (all, problems) = directory::load(&observations);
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

/// Observes a cluster for `period`, or until Ctrl-C. `out` is a directory that keeps the result.
/// `check` gets to refuse the cluster before that wait; its argument is `None` for etcd.
pub fn observed(
    endpoints: &Endpoints,
    metrics_urls: &[String],
    period: Duration,
    out: Option<&Path>,
    check: impl Fn(Option<&[Observation]>) -> Result<(), Failure>,
) -> Result<Budget, Failure> {
    if let Some(out) = out.filter(|out| directory::find(out).is_some()) {
        return Err(Failure::input_at(out, "already holds a budget; choose another directory"));
    }
    match find_either(endpoints, metrics_urls)? {
        Running::Laconic(remote) => observe(&remote.of_one_cluster()?, period, out, check),
        Running::Etcd(cluster) => {
            check(None)?;
            complain(format!(
                "sampling etcd for {}; Ctrl-C ends this early",
                format_duration(period)
            ));
            let evidence = sample(*cluster, period)?;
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
        let saved = saved.and_then(|()| directory::save_evidence(out, &evidence));
        saved.map_err(|error| Failure::io(out, error))?;
    }
    Ok(budget(all, evidence, diagnosed))
}
