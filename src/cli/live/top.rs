//! `laconic top --endpoints`: the verdict of `laconic doctor`, and the load of the last seconds.

use laconic_doctor::{Diagnosis, answer};
use laconic_history::{Evidence, Period, ResourceKind, unix_now};
use laconic_raft::Micros;
use laconic_store_budget::console::LiveEvidence;
use laconic_store_budget::{Report, busiest};
use laconic_util::blocks::{Block, heading};
use laconic_util::terminal::text;
use laconic_util::words::{count, number, percent, size, time};

use super::console::follow;
use super::endpoints::find;
use super::source::DEFAULT_AGE;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;

/// The time that the figures and the tables cover.
const RECENT: Micros = Micros::from_seconds(5);

pub struct Busiest(LiveEvidence);

/// The rates, the latency and the levels in `report`.
fn figures(report: &Report) -> Vec<String> {
    let Diagnosis { verdict, levels, .. } = &report.diagnosis;
    let per_second = |count: u64| number(count as f64 / report.seconds, usize::from(count < 50));
    let mut lines = vec![format!(
        "Per second: {} requests, {} errors, {} commits, {} messages, {} syncs.",
        per_second(report.requests),
        per_second(verdict.failed),
        per_second(report.commits),
        per_second(report.costs.messages.spent),
        per_second(report.costs.syncs.spent),
    )];
    if let Some((median, p99)) = verdict.median_us.zip(verdict.p99_us) {
        let [median, p99] = [median, p99].map(|latency| time(latency.0 as f64));
        lines.push(format!("Latency: median {median}, 99th percentile {p99}."));
    }
    let level = |stock| levels.iter().find(|level| level.name == stock);
    if let Some((quota, watchers)) = level(ResourceKind::Quota).zip(level(ResourceKind::Watchers)) {
        lines.push(format!(
            "Quota: {} of {}. Watchers at the fullest member: {}.",
            percent(quota.value as f64 / quota.limit.max(1) as f64),
            size(quota.limit),
            count(watchers.value),
        ));
    }
    lines
}

/// The screen. Its verdict is that of the time since `start`.
fn screen(evidence: &Evidence, start: Micros) -> Vec<Block> {
    let diagnosis = Diagnosis::of(evidence, Period::new(start, Micros::NEVER));
    let recent = Period::new(evidence.period().until.since(RECENT), Micros::NEVER);
    let report = Report::of_period(evidence, recent);
    let leader = evidence.members.iter().find(|member| member.state.is_leader);
    let mut lines = vec![format!(
        "{} leads. These are the last {:.0} s. q quits, and arrows scroll.",
        leader.map_or("Nobody".into(), |member| member.state.name()),
        report.seconds
    )];
    lines.extend(figures(&report));
    lines.extend(evidence.problems.iter().cloned());
    let mut blocks = answer(&diagnosis);
    blocks.extend([heading("Now"), Block::List(lines)]);
    blocks.extend(busiest(&report));
    blocks
}

impl Busiest {
    pub fn new(endpoints: &Endpoints) -> Result<Busiest, Failure> {
        Ok(Busiest(follow(find(endpoints)?, endpoints.clone())))
    }

    /// Asks the members again, and returns the text of the screen.
    pub fn refresh(&mut self) -> String {
        let start = unix_now().since(DEFAULT_AGE);
        let blocks = match self.0.since(start) {
            Ok(evidence) => screen(evidence, start),
            Err(cause) => vec![Block::Paragraph(format!("No member answers: {cause}"))],
        };
        anstream::adapter::strip_str(&text(&blocks)).to_string()
    }
}
