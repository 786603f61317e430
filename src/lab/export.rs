//! The run as a file that the browser saves.

use laconic_budget::html;
use laconic_instruments::trace::{Window, draw};
use laconic_sim::folder::client_requests;
use serde_json::to_string_pretty;

use super::bench::{Bench, OWN};

/// A file that the page exports.
#[derive(Debug)]
pub(super) struct Exported {
    /// Its name.
    pub name: String,
    /// Its type, for HTTP.
    pub kind: &'static str,
    /// Its content.
    pub content: Vec<u8>,
}

/// The files, by the name in the page's routes.
const FILES: [(&str, &str, &str); 4] = [
    ("report", "html", "text/html; charset=utf-8"),
    ("trace", "json", "application/json"),
    ("scenario", "json", "application/json"),
    ("profile", "toml", "application/toml"),
];

/// Exports the file `what` for the run `bench`; `None` if there is no such file.
///
/// # Errors
/// One line that says what is wrong.
pub(super) fn export(bench: &Bench, what: &str) -> Result<Option<Exported>, String> {
    let Some((what, ending, kind)) = FILES.into_iter().find(|(name, ..)| *name == what) else {
        return Ok(None);
    };
    let scenario = &bench.experiment.scenario;
    let content = match what {
        "report" => report(bench)?.into_bytes(),
        "trace" => trace(bench)?,
        "scenario" => to_string_pretty(&scenario.to_json()).map_err(|e| e.to_string())?.into(),
        _ => profile(bench).into_bytes(),
    };
    // `Bench::command` refers to these names.
    let name = match what {
        "scenario" | "profile" => OWN.to_owned(),
        what => format!("{}-{}-{what}", scenario.name, bench.seed()),
    };
    Ok(Some(Exported { name: format!("{name}.{ending}"), kind, content }))
}

/// The full report as a page.
pub(super) fn report(bench: &Bench) -> Result<String, String> {
    let experiment = &bench.experiment;
    let run = bench.run(&mut ())?;
    let rerun = experiment.analyse(&experiment.tuning, run).map_err(|error| error.to_string())?;
    let mut report = rerun.report;
    (report.run.profile, report.run.command) = (bench.profile(), bench.command());
    html::html(&[report]).map_err(|error| error.to_string())
}

fn trace(bench: &Bench) -> Result<Vec<u8>, String> {
    let mut run = bench.run(&mut ())?;
    run.records.sort_by_key(|record| (record.at, record.source));
    let requests = client_requests(&run.conclusion.history);
    let (mut content, replicas) = (Vec::new(), bench.experiment.scenario.replicas as u8);
    draw(run.records, replicas, requests, Vec::new(), Window::ALL, &mut content)
        .map_err(|error| error.to_string())?;
    Ok(content)
}

/// The profile as TOML: its base, and what differs.
fn profile(bench: &Bench) -> String {
    let set = bench.set.iter().map(|(knob, value)| format!("{knob} = {value}\n"));
    format!("base = {:?}\n{}", bench.base, set.collect::<String>())
}
