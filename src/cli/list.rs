//! `laconic list`: the built-in scenarios and profiles.

use clap::Args;
use laconic_model::tuning_file::ExplainedProfile;
use laconic_sim::scenario::{Scenario, names};
use laconic_util::columns::aligned;
use serde_json::json;

use super::failure::{ExitStatus, Failure};
use super::output::print;

/// List the scenarios and profiles that a simulated run can use
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic list
  laconic list --json | jq -r '.scenarios[].name'")]
pub struct ListArguments {
    /// Print one JSON object: scenarios (name, replicas, requests, lifetime_s,
    /// drops, events), profiles (name, about, base)
    #[arg(long)]
    json: bool,
}

/// Prints the list.
pub fn run(arguments: &ListArguments) -> Result<ExitStatus, Failure> {
    let scenarios = names().into_iter().map(Scenario::load).collect::<Result<Vec<_>, _>>();
    let scenarios = scenarios.map_err(Failure::input)?;
    let format = if arguments.json { as_json } else { as_text };
    print(&format(&scenarios, &super::profiles::built_in()?))?;
    Ok(ExitStatus::Good)
}

fn as_text(scenarios: &[Scenario], profiles: &[ExplainedProfile]) -> String {
    let lost =
        |share: f64| if share > 0.0 { format!("{:.0} %", share * 100.0) } else { "-".into() };
    let scenario = |scenario: &Scenario| {
        vec![
            scenario.name.clone(),
            scenario.replicas.to_string(),
            scenario.requests.to_string(),
            format!("{:.0}", scenario.lifetime.as_seconds()),
            lost(scenario.drops),
            scenario.events.len().to_string(),
        ]
    };
    let head =
        ["", "replicas", "requests", "seconds", "lost", "events"].map(str::to_owned).to_vec();
    let lines: Vec<Vec<String>> =
        [head].into_iter().chain(scenarios.iter().map(scenario)).collect();
    let mut text = "Scenarios (laconic sim NAME)\n".to_owned();
    text.extend(aligned(&lines, 1).iter().map(|line| format!("  {line}\n")));
    text += "Profiles (--profile NAME)\n";
    let row = |profile: &ExplainedProfile| {
        let base = profile.base.as_ref().map(|base| format!(" (base: {base})"));
        [profile.name.clone(), format!("{}{}", summary(profile), base.unwrap_or_default())]
    };
    let profiles: Vec<_> = profiles.iter().map(row).collect();
    text.extend(aligned(&profiles, 2).iter().map(|line| format!("  {line}\n")));
    text
}

fn as_json(scenarios: &[Scenario], profiles: &[ExplainedProfile]) -> String {
    let scenarios: Vec<_> = scenarios
        .iter()
        .map(|scenario| {
            json!({
                "name": scenario.name,
                "replicas": scenario.replicas,
                "requests": scenario.requests,
                "lifetime_s": scenario.lifetime.as_seconds(),
                "drops": scenario.drops,
                "events": scenario.events.len(),
            })
        })
        .collect();
    let row = |p: &ExplainedProfile| json!({"name": p.name, "about": summary(p), "base": p.base});
    let profiles: Vec<_> = profiles.iter().map(row).collect();
    format!("{}\n", json!({"scenarios": scenarios, "profiles": profiles}))
}

/// What a profile is for: the first words of its file, up to the first punctuation mark.
fn summary(profile: &ExplainedProfile) -> &str {
    profile.about.split([':', ',', '.', '\n']).next().unwrap_or_default()
}
