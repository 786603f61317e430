//! The run as a file that the browser saves.

use laconic_budget::html;
use laconic_instruments::trace::{Labels, Window, draw};
use laconic_sim::directory::client_requests;
use serde_json::to_string_pretty;

use super::settings::{OWN, Settings};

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

/// Exports the file `what` for the run `settings`; `None` if there is no such file.
///
/// # Errors
/// One line that says what is wrong.
pub(super) fn export(settings: &Settings, what: &str) -> Result<Option<Exported>, String> {
    let Some((what, ending, kind)) = FILES.into_iter().find(|(name, ..)| *name == what) else {
        return Ok(None);
    };
    let scenario = &settings.experiment.scenario;
    let content = match what {
        "report" => report(settings)?.into_bytes(),
        "trace" => trace(settings)?,
        "scenario" => to_string_pretty(&scenario.to_json()).map_err(|e| e.to_string())?.into(),
        _ => profile(settings).into_bytes(),
    };
    // `Settings::command` refers to these names.
    let name = match what {
        "scenario" | "profile" => OWN.to_owned(),
        what => format!("{}-{}-{what}", scenario.name, settings.seed()),
    };
    Ok(Some(Exported { name: format!("{name}.{ending}"), kind, content }))
}

/// The full report as a page.
pub(super) fn report(settings: &Settings) -> Result<String, String> {
    let experiment = &settings.experiment;
    let run = settings.run(&mut ())?;
    let mut report = experiment.analyse(&experiment.tuning, run)?.report;
    (report.run.profile, report.run.command) = (settings.profile(), settings.command());
    Ok(html::html(&[report]))
}

fn trace(settings: &Settings) -> Result<Vec<u8>, String> {
    let mut run = settings.run(&mut ())?;
    run.records.sort_by_key(|record| (record.at, record.source));
    let requests = client_requests(&run.conclusion.history);
    let labels = Labels::new(Default::default(), settings.experiment.scenario.replicas as u8);
    let mut content = Vec::new();
    draw(run.records, labels, requests, Vec::new(), Window::ALL, &mut content)
        .map_err(|error| error.to_string())?;
    Ok(content)
}

/// The profile as TOML: its base, and what differs.
fn profile(settings: &Settings) -> String {
    let set = settings.set.iter().map(|(setting, value)| format!("{setting} = {value}\n"));
    format!("base = {:?}\n{}", settings.base, set.collect::<String>())
}
