//! Everything that the page shows of a run. It depends only on the run's settings, and uses no
//! thread, file or clock.

use laconic_budget::{BudgetReport, diff, html};
use laconic_raft::{Micros, Tuning};
use laconic_records::{ClientRequest, Record, Sink};
use laconic_replica::Replica;
use laconic_sim::outcome::RunOutcome;
use laconic_sim::virtual_time::Observer;
use laconic_tune::{Objective, Rerun};
use serde::Serialize;
use serde_json::{Value, json};

use super::animation::Animation;
use super::settings::Settings;

/// The most records of a run. Each takes about 70 bytes.
const MAX_RECORDS: usize = 1_500_000;

/// Why there is no picture.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum NoPicture {
    /// The request was cancelled.
    Unwanted,
    /// What is wrong, in one line.
    Refused(String),
}

impl From<String> for NoPicture {
    fn from(line: String) -> NoPicture {
        NoPicture::Refused(line)
    }
}

/// Returns whether the browser still waits for the run.
pub(super) type Wanted<'a> = &'a (dyn Fn() -> bool + Sync);

/// A figure of the headline.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Headline {
    name: &'static str,
    title: &'static str,
    /// The value; `None` if there is too little data.
    value: Option<f64>,
    /// Its theoretical minimum, which `floor_means` explains.
    floor: Option<f64>,
    floor_means: String,
    /// Whether it is a time, in microseconds.
    is_time: bool,
}

/// A run as the page draws it.
#[derive(Debug, Serialize)]
pub(super) struct Drawn {
    headline: Vec<Headline>,
    report: BudgetReport,
    #[serde(rename = "stage")]
    animation: Animation,
    /// The scenario with all its keys.
    scenario: Value,
}

/// All that the page shows of a run.
#[derive(Debug, Serialize)]
pub(super) struct Picture {
    #[serde(flatten)]
    drawn: Drawn,
    /// The command line that does the same run.
    command: String,
    /// The output of `laconic sim --json`.
    outcome: Value,
    /// What went wrong, as the report says it.
    problems: Vec<String>,
    settings: Option<Tuning>,
    /// Warnings about the scenario.
    remarks: Vec<String>,
    /// The run that it is compared with, and what changed, as HTML.
    before: Option<Drawn>,
    changes: Option<String>,
}

/// A run that was kept in a directory.
pub struct Kept {
    /// Its analysis.
    pub report: BudgetReport,
    /// Its records, in order of time.
    pub records: Vec<Record>,
    /// What its clients saw.
    pub requests: Vec<ClientRequest>,
    /// Its scenario, with all keys.
    pub scenario: Value,
    /// Its outcome, as `laconic sim --json` prints it.
    pub outcome: Value,
}

/// Builds the animation during a run, and stops a run that is cancelled or too large.
struct AnimationBuilder<'a> {
    animation: Animation,
    records: usize,
    wanted: Wanted<'a>,
}

impl Sink for AnimationBuilder<'_> {
    fn record(&mut self, record: &Record) {
        self.records += 1;
        self.animation.record(record);
    }
}

impl Observer for AnimationBuilder<'_> {
    fn join(&mut self, replica: &Replica) {
        self.animation.timers.push(replica.deadline().0);
    }

    fn acted(&mut self, now: Micros, local: Micros, replica: &Replica) {
        self.animation.note(now, local, replica);
    }

    fn goes_on(&self) -> bool {
        self.records < MAX_RECORDS && (self.wanted)()
    }
}

/// Runs `settings`, and stops early if it is no longer `wanted`.
fn drawn(settings: &Settings, wanted: Wanted<'_>) -> Result<(Drawn, RunOutcome), NoPicture> {
    let experiment = &settings.experiment;
    let animation = Animation::new(experiment.scenario.replicas);
    let mut builder = AnimationBuilder { animation, records: 0, wanted };
    let run = settings.run(&mut builder)?;
    if !wanted() {
        return Err(NoPicture::Unwanted);
    }
    if builder.records >= MAX_RECORDS {
        let rule = "the lab keeps at most 1,500,000 records of a run";
        return Err(NoPicture::Refused(format!("{rule}; laconic sim does larger ones")));
    }
    let Rerun { mut report, mut outcome, requests } =
        experiment.analyse(&experiment.tuning, run)?;
    outcome.setup.profile = settings.profile();
    report.run.profile = settings.profile();
    report.run.command = settings.command();
    let mut animation = builder.animation;
    animation.finish(&requests);
    let headline = headline(&report);
    let scenario = experiment.scenario.to_json();
    Ok((Drawn { headline, report, animation, scenario }, outcome))
}

/// The picture of the run `settings` and of the run that it is compared with.
pub(super) fn picture(settings: &Settings, wanted: Wanted<'_>) -> Result<Picture, NoPicture> {
    let (drawn_run, outcome) = drawn(settings, wanted)?;
    let before = settings.against.as_deref().map(Settings::parse).transpose()?;
    let before = before.map(|before| drawn(&before, wanted)).transpose()?.map(|(run, _)| run);
    let changes = before.as_ref().map(|before| {
        let mut changes = diff(&before.report.observation(), &drawn_run.report.observation());
        changes.forked_at_us = settings.retuning().map(|retuning| retuning.at.0);
        html::changes(&changes).to_string()
    });
    Ok(Picture {
        problems: html::problems(&drawn_run.report.run),
        drawn: drawn_run,
        command: settings.command(),
        outcome: json!(outcome),
        settings: Some(settings.experiment.tuning.clone()),
        remarks: settings.remarks.clone(),
        before,
        changes,
    })
}

/// The picture of a run that was kept.
pub(super) fn of_kept(kept: Kept) -> Picture {
    let Kept { report, records, requests, scenario, outcome } = kept;
    let mut animation = Animation::new(report.run.replicas);
    records.iter().for_each(|record| animation.follow(record));
    animation.finish(&requests);
    let headline = headline(&report);
    Picture {
        command: report.run.command.clone(),
        problems: html::problems(&report.run),
        drawn: Drawn { headline, report, animation, scenario },
        outcome,
        settings: None,
        remarks: Vec::new(),
        before: None,
        changes: None,
    }
}

/// What the floors of latency assume.
const PUT_FLOOR: &str = "a put needs one round trip to a follower";
const READ_FLOOR: &str = "enough answers are reads or redirects, which need no messages";

/// The published figures, latency and leaderless time, each with its floor.
fn headline(report: &BudgetReport) -> Vec<Headline> {
    let told = report.figures.iter().map(|figure| Headline {
        name: figure.name,
        title: figure.title,
        value: figure.value,
        floor: figure.floor,
        floor_means: figure.floor_means.clone(),
        is_time: false,
    });
    let one_way = report.trade_off.one_way_us as f64;
    let puts = report.run.puts as f64;
    let answers = report.latency.first().map_or(0.0, |row| row.count as f64);
    let total = report.latency.first().map(|row| row.total);
    let latency = |objective: Objective, title, share: f64, value_us: Option<u64>| {
        // Reads and redirects need no messages. The floor of puts applies only if this percentile
        // must include a put.
        let is_put = puts > answers * (1.0 - share);
        Headline {
            name: objective.name(),
            title,
            value: value_us.map(|us| us as f64),
            floor: Some(if is_put { 2.0 * one_way } else { 0.0 }),
            floor_means: if is_put { PUT_FLOOR } else { READ_FLOOR }.to_owned(),
            is_time: true,
        }
    };
    let elections = report.run.elections as f64;
    let leaderless = Headline {
        name: Objective::LeaderlessUs.name(),
        title: Objective::LeaderlessUs.title(),
        value: Some(report.run.leaderless_us as f64),
        floor: Some(elections * 2.0 * one_way),
        floor_means: "each election needs one round trip".to_owned(),
        is_time: true,
    };
    told.chain([
        latency(Objective::P50LatencyUs, "Median latency", 0.5, total.map(|total| total.p50_us)),
        latency(Objective::P99LatencyUs, "99th percentile", 0.99, total.map(|total| total.p99_us)),
        leaderless,
    ])
    .collect()
}

/// An error message as JSON for the page.
pub(super) fn refusal(line: &str) -> String {
    json!({ "refused": line }).to_string()
}

#[cfg(test)]
mod rules;

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_raft::Event;

    fn pictured(link: &str) -> Value {
        json!(picture(&Settings::parse(link).unwrap(), &|| true).unwrap())
    }

    /// Nothing but the link decides, and nothing that looks on changes the run.
    #[test]
    fn one_link_is_one_picture() {
        let link = "scenario=crash-3&seed=3&set.linger_us=500";
        let one = pictured(link);
        assert_eq!(one, pictured(link));
        assert_ne!(one["report"], pictured("scenario=crash-3&seed=4&set.linger_us=500")["report"]);
    }

    #[test]
    fn the_stage_ends_where_the_cluster_does() {
        let settings = Settings::parse("scenario=crash-3&seed=3").unwrap();
        let (drawn, outcome) = drawn(&settings, &|| true).unwrap();
        let animation = json!(drawn.animation);
        let states = animation["states"].as_array().unwrap();
        let last = |of: &Value, place: usize| of.as_array().unwrap().last().unwrap()[place].clone();
        let dead = states.iter().filter(|of| last(of, 1) == json!(4)).count();
        let killed = drawn.report.events.iter().filter(|event| event.kind == "killed").count();
        assert_eq!((dead, killed), (1, 1));
        let leaders = states.iter().filter(|of| last(of, 1) == json!(3)).count();
        assert_eq!(leaders, 1);
        // The log has each committed put and an entry for each term that began.
        let commits: Vec<u64> = states.iter().map(|of| last(of, 4).as_u64().unwrap()).collect();
        let entries = outcome.messages.committed_puts + outcome.messages.elections;
        assert!(commits.iter().any(|commit| *commit >= entries), "{commits:?}, {entries}");
        let requests = animation["requests"].as_array().unwrap();
        assert_eq!(requests.len(), outcome.conclusion.history.len());
        let put = requests.iter().find(|of| of[4] != 0 && of[6] == "ok").unwrap();
        let [asked, replied, answered] = [0, 3, 1].map(|place| put[place].as_u64().unwrap());
        let taken = put[2][1].as_u64().unwrap();
        assert!(asked < taken && taken < replied && replied < answered, "{put}");
    }

    #[test]
    fn a_run_forked_is_the_same_until_then_and_told_beside_the_other() {
        let link = "from=12.5&then.fan_out=star&against=seed%3D1";
        let picture = pictured(link);
        let messages = |of: &Value| of["report"]["space_time"]["messages"].clone();
        let [with, without] = [&picture, &picture["before"]].map(messages);
        let before = |messages: &Value| {
            let sent = messages.as_array().unwrap().iter().map(|message| message[0].clone());
            sent.filter(|at| at.as_u64() < Some(12_500_000)).collect::<Vec<_>>()
        };
        assert_eq!(before(&with), before(&without));
        assert_ne!(with, without);
        assert!(picture["changes"].as_str().unwrap().contains("id=\"changes\""));
    }

    #[test]
    fn a_run_that_nobody_wants_ends_at_once() {
        let settings = Settings::parse("requests=20000&lifetime=1000").unwrap();
        assert_eq!(picture(&settings, &|| false).unwrap_err(), NoPicture::Unwanted);
    }

    #[test]
    fn a_replica_that_restarts_with_an_empty_disk_has_committed_nothing() {
        let link = r#"network.faults=[{"type":"restart_all","disk":"empty","time":8,"lasts":1}]"#;
        for state in pictured(link)["stage"]["states"][0].as_array().unwrap() {
            assert!(state[4].as_u64() <= state[3].as_u64(), "{state}");
        }
    }

    /// Changes at the same moment merge into one state.
    #[test]
    fn a_replicas_states_are_in_order_and_differ_in_time() {
        let mut animation = Animation::new(3);
        let source = laconic_raft::Member(1);
        for event in [Event::TermStarted { term: 2 }, Event::Committed { through: 7 }] {
            let fact = laconic_records::Fact::State(event);
            animation.follow(&Record { at: Micros(5), source, fact });
        }
        let expected = json!([[0, 0, 0, 0, 0, null], [5, 0, 2, 0, 7, null]]);
        assert_eq!(json!(animation)["states"][1], expected);
    }
}
