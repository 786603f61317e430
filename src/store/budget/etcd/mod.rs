//! The costs of etcd, as far as its metrics show them, and the advice on its timers.
//!
//! `usage` has what the members count. From that, `traffic` estimates the messages and says who
//! causes them, and `on_laconic` replays the load. `timers` shows the advice.

mod on_laconic;
pub mod timers;
mod traffic;
mod usage;

use laconic_budget::report::SCHEMA;
use laconic_doctor::timer_advice;
use laconic_history::{Evidence, Period, TimerFlags, time_of_day};
use laconic_model::observation::Observation;
use laconic_raft::Micros;
use laconic_timers::TimerAdvice;
use laconic_util::blocks::{Block, heading};
use serde::Serialize;

use on_laconic::OnLaconic;
use traffic::Traffic;
use usage::Usage;

const NO_ADVICE: &str = "There is no advice, because nothing here shows a second voter and its \
                         elections. A single member needs none. For a cluster, give the metrics \
                         or the logs of all voters.";

/// The resources that a cluster of etcd has used. As JSON this is the output of `laconic budget`
/// for etcd.
#[derive(Clone, Debug, Serialize)]
pub struct EtcdCosts {
    /// Version of the schema.
    pub schema: u32,
    /// What the members have counted.
    #[serde(flatten)]
    pub usage: Usage,
    /// The messages and their causes; `None` unless running members were sampled.
    pub traffic: Option<Traffic>,
    /// What the same load would cost on Laconic, if it was replayed.
    pub on_laconic: Option<OnLaconic>,
    /// The timers that suit the cluster; `None` for a single member.
    pub timers: Option<TimerAdvice>,
    /// The Unix time at which the timers last changed. Earlier elections do not count.
    pub timers_changed_at_us: Option<Micros>,
    /// The reasons why the report is incomplete.
    pub problems: Vec<String>,
}

impl EtcdCosts {
    /// The costs in `period`; `None` if `evidence` is not of etcd. The user may have `stated` the
    /// present timers.
    pub fn of(evidence: &Evidence, period: Period, stated: TimerFlags) -> Option<EtcdCosts> {
        let etcd = evidence.etcd.as_ref()?;
        let usage = Usage::of(evidence, etcd, period);
        let timers = timer_advice(evidence, period, stated);

        // The series that are read from Prometheus have no calls, and so do not show the messages.
        let members = evidence.authoritative_member().map_or(0, |it| it.state.members.len());
        let estimate = |_| usage.estimate(members, timers.as_ref(), etcd.writes.as_ref());
        Some(EtcdCosts {
            schema: SCHEMA,
            traffic: etcd.sampled.and_then(estimate),
            usage,
            on_laconic: None,
            timers,
            timers_changed_at_us: etcd.timers_changed_at,
            problems: evidence.problems.clone(),
        })
    }

    /// Adds what the load would cost on Laconic, if the load and the cluster are known.
    ///
    /// # Errors
    /// Why the replay has failed.
    pub fn replay_on_laconic(&mut self, evidence: &Evidence) -> Result<(), String> {
        let watched = evidence.etcd.as_ref().and_then(|etcd| etcd.writes.as_ref());
        if let Some((traffic, advice)) = self.traffic.as_ref().zip(self.timers.as_ref()) {
            self.on_laconic =
                OnLaconic::of(traffic, self.usage.reads(), watched, &advice.measured)?;
        }
        Ok(())
    }

    /// What the cluster has in common with any other source; `None` without its traffic.
    pub fn observation(&self) -> Option<Observation> {
        Some(self.usage.observation(self.traffic.as_ref()?, self.timers.as_ref()))
    }

    /// The advice on the timers, and the costs. With `is_full`, the tables leave nothing out.
    pub fn document(&self, is_full: bool) -> Vec<Block> {
        let mut blocks = vec![heading("Timers of etcd")];
        match &self.timers {
            Some(advice) => blocks.extend(timers::document(advice, is_full)),
            None => blocks.push(Block::Paragraph(NO_ADVICE.to_owned())),
        }
        if let Some(at) = self.timers_changed_at_us {
            let at = time_of_day(at);
            let words = format!("The timers changed at {at}, so only the time since then counts.");
            blocks.push(Block::Paragraph(words));
        }

        blocks.extend(self.usage.document());
        if let Some(traffic) = &self.traffic {
            blocks.extend(traffic.document());
            blocks
                .extend(self.on_laconic.map(|it| Block::Paragraph(it.words(traffic, &self.usage))));
        }
        blocks
    }
}
