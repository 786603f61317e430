//! The fold as a whole: records go in, metrics come out.

use std::sync::Arc;

use laconic_model::limits::Limits;
use laconic_raft::{Disposition, Event, Index, Kind, Member, Micros, Raft, Tuning};
use laconic_records::{Fact, Garbage, Membership, Observable, Record, Sink, Work};
use metrics::Counter;

use super::calls::Calls;
use super::commits::{Commits, Requests};
use super::elections::Elections;
use super::exporter::{Exporter, MetricsHandle};
use super::family::{
    BUDGET_SPENT, DISK_FREE, DISK_SIZE, Family, LEADERLESS, MESSAGES_PER_COMMIT,
    MESSAGES_PER_COMMIT_FLOOR, MESSAGES_PER_READ, RESEND_TIMEOUTS, START_TIME, STORED_BYTES,
    STORED_ENTRIES, SYNC_DURATION, TELEMETRY_COST, TRUNCATED_ENTRIES,
};
use super::gauges::{ProcessGauges, StateGauges, TuningGauges, publish_limits, ratio};
use super::histogram::Observations;
use super::traffic::Traffic;
use crate::recorder::KnownState;

/// The metrics of one replica, made from its records and kept in a recorder of its own.
pub struct MetricsSink {
    members: Membership,
    exporter: Exporter,
    traffic: Traffic,
    requests: Requests,
    commits: Commits,
    elections: Elections,
    /// `None` until a record shows that the replica has a disk.
    disk: Option<DiskMetrics>,
    resend_timeouts: Vec<Option<Counter>>,
    truncated: Counter,
    state: StateGauges,
    tuning: TuningGauges,
    /// When the replica's clock showed 0, in seconds since the Unix epoch.
    started: f64,
    /// Whether this is a member of `laconic serve`, which finds its own minimum.
    is_store: bool,
}

impl MetricsSink {
    /// Makes the sink of the replica `members.me()`, which starts with `tuning` and whose profile
    /// states `limits`.
    pub fn new(members: &Membership, tuning: &Tuning, limits: &Limits) -> MetricsSink {
        let exporter = Exporter::new(&members.address(members.me()).to_string());
        let mut sink = MetricsSink::on(exporter, members, limits, None);
        sink.commits.retune(tuning, members.count());
        sink
    }

    /// Makes the sink of a member of `laconic serve`, which counts its answers in `calls`. The sink
    /// continues the counters in their recorder.
    pub fn of_server(members: &Membership, limits: &Limits, calls: Arc<Calls>) -> MetricsSink {
        MetricsSink::on(calls.exporter().clone(), members, limits, Some(calls))
    }

    fn on(
        exporter: Exporter,
        members: &Membership,
        limits: &Limits,
        calls: Option<Arc<Calls>>,
    ) -> MetricsSink {
        let is_store = calls.is_some();
        publish_limits(limits, &exporter);
        let timeouts = |member: Member| {
            let peer = members.address(member).to_string();
            let timeouts = || exporter.counter(&RESEND_TIMEOUTS, &[peer.as_str()]);
            (member != members.me()).then(timeouts)
        };
        let sink = MetricsSink {
            traffic: Traffic::new(members, &exporter, is_store),
            requests: Requests::new(&exporter, calls),
            commits: Commits::new(&exporter),
            elections: Elections::new(&exporter),
            disk: None,
            resend_timeouts: (0..members.count() as u8).map(Member).map(timeouts).collect(),
            truncated: exporter.counter(&TRUNCATED_ENTRIES, &[]),
            state: StateGauges::new(members, &exporter),
            tuning: TuningGauges::default(),
            members: members.clone(),
            exporter,
            started: 0.0,
            is_store,
        };
        // Create these series, so that they exist from the start.
        sink.set_cost_gauges(Micros(0));
        sink.publish_cost(0.0);
        sink
    }

    /// Publishes that the replica started at `unix_seconds`.
    pub fn publish_start(&mut self, unix_seconds: f64) {
        self.started = unix_seconds;
        self.exporter.gauge(&START_TIME, &[]).set(unix_seconds);
    }

    /// Gauges of the process, for a replica that has a process to itself.
    pub fn process_gauges(&self) -> ProcessGauges {
        ProcessGauges::new(&self.exporter)
    }

    /// A handle that renders all metrics so far, from any thread.
    pub fn handle(&self) -> MetricsHandle {
        self.exporter.handle()
    }

    /// Sets the gauges to the state of `replica` at `now`.
    pub fn publish(&mut self, now: Micros, replica: &dyn Observable) {
        self.publish_core(now, replica.raft(), replica.applied());
    }

    /// Like [`MetricsSink::publish`], for a core with any state machine.
    pub fn publish_core(&mut self, now: Micros, raft: &Raft, applied: Index) {
        self.state.publish(now, raft, applied);
        self.publish_costs(now, raft.tuning());
    }

    /// Sets the size of a cluster that does not use all of its ranks.
    pub fn publish_members(&mut self, count: usize, tuning: &Tuning) {
        self.exporter.gauge(&super::family::REPLICAS, &[]).set(count as f64);
        if !self.is_store {
            self.commits.retune(tuning, count);
        }
    }

    /// Sets a series that the store measures itself, with these values of its labels.
    pub fn publish_measured(&self, family: &Family, labels: &[&str], value: u64) {
        self.exporter.gauge(family, labels).set(value as f64);
    }

    /// Sets the names of a store's members. They label the series about these members.
    pub fn publish_names(&self, names: impl Iterator<Item = (Member, String)>) {
        self.exporter.set_names(names.map(|(member, name)| (member.to_string(), name)).collect());
    }

    /// Sets the store's share of the fewest messages since its start.
    pub fn publish_minimum(&mut self, messages: u64) {
        self.commits.raise_floor(messages);
    }

    /// Counts a write that this leader commits for a follower, which answers the client.
    pub fn count_forwarded_write(&mut self) {
        self.requests.writes += 1;
    }

    /// Sets the gauges from a replica's recorded `state` and its settings.
    pub(super) fn publish_known(&mut self, now: Micros, tuning: &Tuning, state: &KnownState) {
        self.state.publish_known(state);
        self.publish_costs(now, tuning);
    }

    fn publish_costs(&mut self, now: Micros, tuning: &Tuning) {
        if self.tuning.publish(tuning, &self.exporter) && !self.is_store {
            self.commits.retune(tuning, self.members.count());
        }
        self.traffic.seen.advance(now);
        self.set_cost_gauges(now);
    }

    /// Sets the cost of a commit and of a read, and how much of each limit was spent.
    fn set_cost_gauges(&self, now: Micros) {
        let set = |family, value: f64| self.exporter.gauge(family, &[]).set(value);
        let spent = |limit, value: f64| self.exporter.gauge(&BUDGET_SPENT, &[limit]).set(value);
        let seen = &self.traffic.seen;
        let per_commit = ratio(seen.leading as f64, self.requests.writes);
        let per_read = ratio(seen.for_reads as f64, self.requests.reads);
        let leaderless = self.elections.leaderless(now).as_seconds();
        set(&LEADERLESS, leaderless);
        set(&MESSAGES_PER_COMMIT, per_commit);
        set(&MESSAGES_PER_COMMIT_FLOOR, ratio(self.commits.floor_sum as f64, self.requests.writes));
        set(&MESSAGES_PER_READ, per_read);
        spent("messages_per_commit", per_commit);
        spent("messages_per_read", per_read);
        spent("idle_messages_per_second", seen.idle_messages_per_second());
        spent("leaderless_seconds", leaderless);
    }

    /// Publishes the time that recording has taken since the start, in seconds.
    pub fn publish_cost(&self, seconds: f64) {
        self.exporter.gauge(&TELEMETRY_COST, &[]).set(ratio(seconds, self.traffic.seen.all));
    }

    /// Sets how many bytes are free on the replica's disk, and how many it has.
    pub fn publish_room(&mut self, free: u64, size: u64) {
        self.exporter.gauge(&DISK_FREE, &[]).set(free as f64);
        self.exporter.gauge(&DISK_SIZE, &[]).set(size as f64);
    }

    fn disk(&mut self) -> &mut DiskMetrics {
        self.disk.get_or_insert_with(|| DiskMetrics {
            syncs: self.exporter.histogram(&SYNC_DURATION, &[]),
            bytes: self.exporter.counter(&STORED_BYTES, &[]),
            entries: self.exporter.counter(&STORED_ENTRIES, &[]),
        })
    }

    fn on_state(&mut self, now: Micros, event: Event) {
        match event {
            Event::BatchSent { first, last } => self.commits.on_batch_sent(now, first, last),
            Event::Committed { through } => self.commits.on_committed(now, through),
            Event::ResendTimeout { member, .. } => {
                if let Some(Some(timeouts)) = self.resend_timeouts.get_mut(member.rank()) {
                    timeouts.increment(1);
                }
            }
            Event::Truncated { first, last } => {
                self.truncated.increment((last + 1).saturating_sub(first));
            }
            Event::BecameLeader { .. } | Event::SteppedDown { .. } => {
                self.commits.clear();
                self.traffic.seen.disturb();
                self.traffic.seen.leads = matches!(event, Event::BecameLeader { .. });
                self.elections.on_event(now, self.members.me(), event);
            }
            _ => self.elections.on_event(now, self.members.me(), event),
        }
    }
}

impl Sink for MetricsSink {
    // Inlined, so that each call site keeps only the code for the fact that it records.
    #[inline(always)]
    fn record(&mut self, record: &Record) {
        let now = record.at;
        self.traffic.seen.advance(now);
        match record.fact {
            Fact::Sent { to, kind, why, bytes, .. } => self.traffic.on_sent(to, kind, why, bytes),
            Fact::Received { from, kind, why, disposition, .. } => {
                self.traffic.on_received(from, kind, why, disposition);
                if kind == Kind::Append && disposition == Disposition::Accepted {
                    self.elections.on_append_accepted(now);
                }
                if disposition == Disposition::Implausible {
                    self.traffic.on_dropped(Garbage::Contradiction);
                }
            }
            Fact::Garbage { reason, .. } | Fact::Refused { reason, .. } => {
                self.traffic.on_dropped(reason);
            }
            Fact::Taken { index, .. } => {
                // Its client may have asked at a follower.
                self.traffic.seen.disturb();
                self.commits.on_taken(now, index);
            }
            Fact::Woken | Fact::Retuned { .. } | Fact::Decided(_) => {}
            // Only replicas with a disk record `Began`.
            Fact::Began { .. } => drop(self.disk()),
            Fact::Stored { entries, bytes, took } => {
                let disk = self.disk();
                disk.syncs.observe_duration(took);
                disk.bytes.increment(bytes.into());
                disk.entries.increment(entries.into());
            }
            Fact::Asked { request, operation, .. } => {
                self.traffic.seen.disturb();
                self.requests.on_asked(now, request, operation);
            }
            Fact::Held { .. } => self.requests.on_held(),
            Fact::Answered { request, outcome, index, .. } => {
                self.requests.on_answered(now, request, outcome, index);
                // The store's requests have no MID, so exemplars name them as the records do.
                if self.is_store && self.requests.needs_exemplar() {
                    self.requests.on_answering(&format!("{request:016x}"), self.started);
                }
            }
            Fact::State(event) => self.on_state(now, event),
            // Only the simulator records these.
            Fact::Routed { .. } | Fact::Killed { .. } | Fact::Partitioned { .. } => {}
        }
    }

    fn begin(&mut self, work: Work<'_>) {
        if let Work::Answer { mid, .. } = work {
            self.requests.on_answering(mid, self.started);
        }
    }
}

/// The metrics of a replica's disk.
struct DiskMetrics {
    syncs: Observations,
    bytes: Counter,
    entries: Counter,
}
