//! The budget of a running cluster, or of a folder that one has written.

use std::path::Path;
use std::time::{Duration, Instant};

use humantime::format_duration;
use laconic_store_budget::{Detail, Observation, Report, folder};
use laconic_util::interrupt;

use super::endpoints::find;
use super::verify::verify;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;
use crate::cli::output::complain;

/// Whether a served cluster has written `path`.
pub fn is_stored(path: &Path) -> bool {
    folder::find(path).is_some()
}

fn report(all: &[Observation], problems: Vec<String>, verifies: bool) -> Result<Report, Failure> {
    problems.iter().for_each(complain);
    let mut report = Report::of(all, problems);
    if verifies {
        verify(all, &mut report.findings).map_err(Failure::environment)?;
    }
    Ok(report)
}

/// The budget of all starts that are stored in `path`.
pub fn stored(path: &Path, verifies: bool) -> Result<Report, Failure> {
    let nothing = || Failure::input_at(path, "no member of a served cluster has written here");
    let (all, problems) = folder::load(&folder::find(path).ok_or_else(nothing)?);
    if all.is_empty() {
        return Err(problems.first().map_or_else(nothing, Failure::input));
    }
    if all.iter().any(|one| one.cluster != all[0].cluster) {
        return Err(Failure::input_at(path, "its observations are from several clusters"));
    }
    report(&all, problems, verifies)
}

/// Observes a cluster for `period`, or until Ctrl-C. `out` is a folder that keeps the result.
pub fn observed(
    endpoints: &Endpoints,
    period: Duration,
    out: Option<&Path>,
    verifies: bool,
) -> Result<Report, Failure> {
    if let Some(out) = out.filter(|out| is_stored(out)) {
        return Err(Failure::input_at(out, "already holds a budget; choose another folder"));
    }
    let remote = find(endpoints)?;
    interrupt::watch().map_err(Failure::environment)?;
    let (before, _) = remote.observe(Detail::Summary, None);
    let began = Instant::now();
    let names = Vec::from_iter(before.iter().map(Observation::name)).join(", ");
    complain(format!("observing {names} for {}; Ctrl-C ends this early", format_duration(period)));
    while began.elapsed() < period && !interrupt::seen() {
        std::thread::sleep(period.saturating_sub(began.elapsed()).min(Duration::from_millis(50)));
    }
    // Counting the storage takes a core for a while, so spare the leader.
    let counter = before.iter().min_by_key(|one| one.is_leader).map(|one| one.rank);
    let (after, mut problems) = remote.observe(Detail::Full, counter);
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
    if let Some(out) = out {
        all.iter()
            .try_for_each(|one| folder::save(out, one))
            .map_err(|error| Failure::io(out, error))?;
    }
    Ok(report(&all, problems, verifies)?.with_outages(&after))
}
