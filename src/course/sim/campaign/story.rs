//! Prints a failing run: its settings, then every record up to the violation.

use std::fmt::Write;

use laconic_campaign::panics::catch;
use laconic_raft::Micros;
use laconic_records::{Record, SIMULATOR, changed_settings};

use super::case::{Case, Options};
use super::judge::Violation;
use crate::scenario::Scenario;
use crate::virtual_time::Keep;

/// The most records to print. A run that never recovers has very many.
const MAX_FACTS: usize = 50_000;

/// Describes the run of `case`, which has `violation`.
pub fn tell(case: &Case, violation: &Violation, options: &Options) -> String {
    let mut text = head(case, violation, options);
    let Ok(run) = catch(|| case.run(options, Keep::Memory)) else {
        // The records are gone with the run.
        let _ = writeln!(text, "# {violation}");
        return text;
    };
    let until = violation.at.unwrap_or(Micros::NEVER);
    // Replicas' clocks may run fast or slow, the simulator's does not.
    let is_after = |record: &Record| record.source == SIMULATOR && record.at > until;
    let end = run.records.iter().position(is_after).unwrap_or(run.records.len());
    let facts = &run.records[..end];
    for record in facts.iter().take(MAX_FACTS) {
        let _ = writeln!(text, "{record}");
    }
    if facts.len() > MAX_FACTS {
        let _ = writeln!(text, "# {} more", facts.len() - MAX_FACTS);
    }
    let _ = writeln!(text, "# {violation}");
    text
}

/// The run's settings, as comments.
fn head(case: &Case, violation: &Violation, options: &Options) -> String {
    let scenario = &case.scenario;
    let mut text = String::new();
    let mut line = |words: String| {
        let _ = writeln!(text, "# {words}");
    };
    line(violation.to_string());
    line(format!("found by: laconic campaign --seed {}", case.seed));
    let Scenario { replicas, requests, lifetime, start_wait, burst, end_wait, .. } = scenario;
    let load =
        format!("{requests} requests within {lifetime} s from {start_wait} s on, {burst} together");
    line(format!("{replicas} replicas; {load}; {end_wait} s more; seed {}", case.run_seed));
    line(format!(
        "keys: {}; values up to {} bytes; gets: {}; pace: {}; precise: {}; clocks: {:?} ppm",
        if scenario.shared_keys { "shared" } else { "a client's own" },
        scenario.value_bytes,
        scenario.mix,
        scenario.pace,
        case.precise,
        scenario.clock_drift_ppm
    ));
    let base = options.profiles.iter().find(|(name, _)| *name == case.profile);
    let settings = base.map(|(_, base)| changed_settings(base, &case.tuning)).unwrap_or_default();
    line(format!("profile {}", case.profile));
    settings.iter().for_each(|setting| line(format!("  {} = {}", setting.name, setting.after)));
    if let Some(retuning) = &case.retuning {
        line(format!("from {} s on other settings:", retuning.at));
        let settings = changed_settings(&case.tuning, &retuning.tuning);
        settings.iter().for_each(|setting| line(format!("  {} = {}", setting.name, setting.after)));
    }
    let written = scenario.to_json();
    let lists = [&written["network"]["faults"], &written["events"]];
    let faults = lists.into_iter().filter_map(|list| list.as_array()).flatten();
    line(format!("faults, in seconds from {} s on:", scenario.start_wait));
    faults.for_each(|fault| line(format!("  {fault}")));
    text
}
