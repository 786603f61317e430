//! The metrics of a saved run. Families that cannot be computed from its records are left out.

use laconic_model::run_info::RunInfo;
use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::{Address, Fact, Membership, Record, Sink};

use super::family::{
    APPLIED_INDEX, BATCH_ENTRIES, BUILD_INFO, CLIENT_REQUESTS, COMMIT_INDEX, COMMIT_LATENCY,
    Family, LAST_INDEX, LEADER, LEASE_REMAINING, MESSAGES_PER_COMMIT, MESSAGES_PER_READ,
    MESSAGES_RECEIVED, MESSAGES_SENT, PEER_LAG, PEER_LOSS, PEER_ROUND_TRIP, REPLICAS,
    REQUEST_DURATION, ROLE, SENT_BYTES, TELEMETRY_COST, TERM, TUNING, TUNING_CHOICE,
};
use super::open_metrics::{OpenMetrics, ended_now};
use crate::recorder::KnownState;

/// Families that need the replica's state, which is not recorded.
const UNRECORDED: [&Family; 7] = [
    &APPLIED_INDEX,
    &BUILD_INFO,
    &LEASE_REMAINING,
    &PEER_LAG,
    &PEER_LOSS,
    &PEER_ROUND_TRIP,
    &TELEMETRY_COST,
];

/// Families that can be computed from a foreign program's messages and requests.
const OF_MESSAGES: [&Family; 14] = [
    &MESSAGES_SENT,
    &MESSAGES_RECEIVED,
    &SENT_BYTES,
    &CLIENT_REQUESTS,
    &REQUEST_DURATION,
    &COMMIT_LATENCY,
    &BATCH_ENTRIES,
    &ROLE,
    &TERM,
    &COMMIT_INDEX,
    &LAST_INDEX,
    &MESSAGES_PER_COMMIT,
    &MESSAGES_PER_READ,
    &REPLICAS,
];

/// The time from sample to sample, unless that makes too many.
const INTERVAL: Micros = Micros::from_seconds(1);
const MAX_SAMPLES: u64 = 1_000;
/// Prometheus forgets a series this long after its last sample.
const LOOKBACK: Micros = Micros::from_seconds(300);

/// The metrics of all replicas of a kept run.
pub struct KeptMetrics {
    info: RunInfo,
    is_ours: bool,
    metrics: OpenMetrics,
    states: Vec<KnownState>,
    living: MemberSet,
    /// Whether the replicas still have the settings that they began with.
    has_first_settings: bool,
    sample_at: Micros,
}

impl KeptMetrics {
    /// Starts the metrics of the run `info`. `is_ours` is false for a foreign program.
    pub fn new(info: RunInfo, is_ours: bool) -> KeptMetrics {
        let limits = info.profile_limits();
        let mut metrics =
            OpenMetrics::new(&info.scenario, limits).begun_at(ended_now(info.ended_at));
        metrics.has_used_only = !is_ours;
        let addresses: Vec<Address> = (0..info.replicas as u16).map(Address).collect();
        for me in &addresses {
            let others: Vec<Address> = addresses.iter().filter(|id| *id != me).copied().collect();
            // The IDs of a run's replicas are their ranks.
            if let Ok(members) = Membership::new(*me, &others) {
                metrics.add(&members, &info.tuning);
            }
        }
        let mut kept = KeptMetrics {
            metrics,
            states: vec![KnownState::new(is_ours); info.replicas],
            living: MemberSet::all(info.replicas),
            has_first_settings: true,
            sample_at: INTERVAL,
            is_ours,
            info,
        };
        // Prometheus sees only increases from a sample on, and the first election comes early.
        kept.sample_all(Micros(0));
        kept
    }

    fn sample(&mut self, now: Micros, member: Member) {
        let state = &self.states[member.rank()];
        let (is_ours, has_first_settings) = (self.is_ours, self.has_first_settings);
        let include = |family: &Family| {
            let is = |other: &&Family| other.name == family.name;
            let known = [
                (&ROLE, state.role.is_some()),
                (&TERM, state.term.is_some()),
                (&COMMIT_INDEX, state.commit.is_some()),
                (&LAST_INDEX, is_ours || state.last().is_some()),
                (&LEADER, is_ours),
                (&TUNING, has_first_settings),
                (&TUNING_CHOICE, has_first_settings),
            ];
            let is_known = known.iter().all(|(other, is_known)| !is(other) || *is_known);
            let is_recorded =
                if is_ours { !UNRECORDED.iter().any(is) } else { OF_MESSAGES.iter().any(is) };
            is_known && is_recorded
        };
        self.metrics.sample_known(now, member, &self.info.tuning, state, include);
    }

    /// The time from sample to sample in this run.
    fn interval(&self) -> Micros {
        INTERVAL.max(Micros(self.info.ended_at.0 / MAX_SAMPLES))
    }

    fn sample_all(&mut self, now: Micros) {
        self.living.iter().for_each(|member| self.sample(now, member));
    }

    /// All samples as text.
    pub fn finish(mut self) -> String {
        self.sample_all(self.info.ended_at.max(self.sample_at.since(self.interval())));
        self.metrics.render()
    }
}

impl Sink for KeptMetrics {
    fn record(&mut self, record: &Record) {
        while self.sample_at < record.at {
            self.sample_all(self.sample_at);
            // Such rare samples draw no line, so a time without records needs no more of them.
            if self.interval() > LOOKBACK {
                self.sample_at = record.at;
            }
            self.sample_at += self.interval();
        }
        match record.fact {
            Fact::Killed { member, .. } if self.living.contains(member) => {
                self.sample(record.at, member);
                self.metrics.end_roles(record.at, member);
                self.living.remove(member);
            }
            Fact::Began { .. } if record.source.rank() < self.states.len() => {
                self.living.insert(record.source);
            }
            Fact::Retuned { .. } | Fact::Decided(_) => self.has_first_settings = false,
            _ => {}
        }
        if let Some(state) = self.states.get_mut(record.source.rank()) {
            state.take_in(record);
            self.metrics.record(record);
        }
    }
}
