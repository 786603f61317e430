//! Feeds a member's records to the black box, the record file and the metrics, and publishes the
//! state of its node.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use laconic_history::counts::{Spent, printable, with_names};
use laconic_instruments::metrics::{MetricsSink, core_status_json, family};
use laconic_instruments::{RecordingCost, Sinks};
use laconic_mvcc::measure::{CostCounters, Purpose};
use laconic_mvcc::node::Node;
use laconic_raft::{Event, Member, Micros, To};
use laconic_records::{Fact, Membership, MonotonicClock, OperationKind, Record, Sink};
use laconic_util::private;
use metrics::gauge;
use tokio::sync::watch;

use super::lag::FollowerLags;
use super::{budget, placement};
use crate::flags::Flags;
use crate::member::events::NodeStatus;
use crate::member::handle::NodeHandle;
use crate::member::view::View;
use crate::telemetry::account::name_of;
use crate::telemetry::metrics::{DiskFigures, SERIES, calls_of, families, histogram, set_clock};
use crate::telemetry::sensors::kernel::count_disk_writes;

/// The black box, the record file and the metrics of one member. The driver owns them.
pub struct Instruments {
    membership: Membership,
    sinks: Sinks<MetricsSink>,
    flags: Arc<Flags>,
    views: watch::Receiver<Arc<View>>,
    lags: FollowerLags,
    cost: RecordingCost,
    /// When the member's clock showed 0, in seconds since 1970.
    start_unix_seconds: f64,
}

const PURPOSES: [(Purpose, &str); 8] = [
    (Purpose::Write, "write"),
    (Purpose::Confirm, "confirm"),
    (Purpose::Forward, "forward"),
    (Purpose::Ask, "ask"),
    (Purpose::Notice, "notice"),
    (Purpose::Heartbeat, "heartbeat"),
    (Purpose::CatchUp, "catch_up"),
    (Purpose::Election, "election"),
];

fn new_sink(ranks: &Membership, flags: &Flags, started: f64) -> MetricsSink {
    let name = printable(flags.name.as_bytes());
    let mut limits = flags.profile().limits();
    if limits.is_empty() {
        // Without configured limits, allow about twice the messages that a single put through a
        // follower needs.
        limits.messages_per_commit = Some(4.0 * ranks.count() as f64);
    }
    let calls = calls_of(&ranks.address(ranks.me()).to_string(), &name);
    let mut sink = MetricsSink::of_server(ranks, &limits, calls);
    sink.publish_start(started);
    sink
}

/// Publishes the totals and their lower bounds that `laconic budget` reports.
fn publish_costs(sink: &mut MetricsSink, costs: &CostCounters) {
    let CostCounters { sent_messages: sent, lower_bound: minimum, commits, .. } = costs;
    let mut spent = Spent { bytes_written: costs.log_bytes_written, ..Spent::default() };
    count_disk_writes(&mut spent);
    for (purpose, name) in PURPOSES {
        let rows = sent.iter().filter(|((of, ..), _)| *of == purpose);
        let messages = rows.map(|(_, traffic)| traffic.messages).sum();
        sink.publish_measured(&family::PURPOSE_MESSAGES, &[name], messages);
    }
    for (part, messages) in minimum.parts() {
        sink.publish_measured(&family::MINIMUM_MESSAGES, &[part], messages);
    }
    for (family, value) in [
        (&family::COMMITTED_WRITES, *commits),
        (&family::DISK_SYNCS, spent.syncs),
        (&family::DISK_WRITTEN, spent.bytes_written),
        (&family::MINIMUM_SYNCS, minimum.syncs),
        (&family::MINIMUM_SENT_BYTES, minimum.bytes_sent),
        (&family::MINIMUM_STORED_BYTES, minimum.bytes_written),
    ] {
        sink.publish_measured(family, &[], value);
    }
    sink.publish_minimum(minimum.messages());
}

/// Logs a record, with the members' names in place of their IDs.
fn log(record: &Record, node: &Node) {
    let members = &node.state().members;
    let name = |rank: Member| (rank.rank() < members.slots.len()).then(|| name_of(members, rank));
    tracing::info!(
        term = node.raft().term(),
        "{}",
        with_names(&format!("{} {}", record.source, record.fact), name)
    );
}

/// Moves the file of the previous start to `previous/`, because it may show a crash.
fn archive_previous_file(directory: &Path, source: Member, extension: &str) {
    let previous = directory.join("previous");
    let name = &format!("{source}.{extension}");
    if fs::create_dir_all(&previous).is_ok() {
        // At the first start there is no such file.
        let _ = fs::rename(directory.join(name), previous.join(name));
    }
    private::restrict(&previous, extension);
}

impl Instruments {
    pub fn open(handle: &NodeHandle, flags: &Arc<Flags>, clock: MonotonicClock) -> Instruments {
        set_clock(clock);
        let source = handle.identity.me();
        let out = flags.out.as_deref();
        let boxes = flags.black_box.as_deref();
        if let Some(out) = out {
            archive_previous_file(&out.join("records"), source, "bin");
        }
        if let Some(boxes) = boxes {
            archive_previous_file(boxes, source, "box");
        }
        let membership = Membership::of_ranks(source, handle.identity.known_members.slots.len());
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        let started = started - clock.now().as_seconds();
        let metrics = new_sink(&membership, flags, started);
        let sinks = Sinks::open(out, boxes, &membership, clock.start_us(), metrics, |_, error| {
            tracing::warn!("{error}; continuing without this file");
        });
        Instruments {
            membership,
            sinks,
            flags: flags.clone(),
            views: handle.subscribe_to_views(),
            lags: FollowerLags::default(),
            cost: RecordingCost::default(),
            start_unix_seconds: started,
        }
    }

    /// Adds the metric series for new members.
    fn add_member_series(&mut self, ranks: usize, node: &Node) {
        if ranks <= self.membership.count() {
            return;
        }
        let source = self.membership.me();
        self.membership = Membership::of_ranks(source, ranks);
        self.sinks.metrics = new_sink(&self.membership, &self.flags, self.start_unix_seconds);
        self.cost = RecordingCost::default();
        // Replay the last election to the new metrics sink. It would otherwise count all time as
        // leaderless.
        let Some(leader) = node.raft().leader() else { return };
        let term = node.raft().term();
        let event = if leader == source {
            Event::BecameLeader { term, heard_commit: 0, opened: 0 }
        } else {
            Event::LeaderHeard { leader, term }
        };
        self.sinks.metrics.record(&Record { at: Micros(0), source, fact: Fact::State(event) });
    }

    /// Passes one of the node's records to every instrument.
    pub fn record(&mut self, record: &Record, node: &Node) {
        let began = self.cost.begin();
        match record.fact {
            Fact::Sent { to: To::Member(peer), .. } | Fact::Received { from: peer, .. } => {
                self.add_member_series(peer.rank() + 1, node)
            }
            Fact::Asked { operation, .. } => {
                let requests = match (operation, node.raft().is_leader()) {
                    (OperationKind::Put, true) => &SERIES.writes_at_leader,
                    (OperationKind::Put, false) => &SERIES.writes_at_follower,
                    (_, true) => &SERIES.reads_at_leader,
                    (_, false) => &SERIES.reads_at_follower,
                };
                requests.increment(1);
            }
            Fact::Taken { client, .. }
                if client.member_of_store_client() != Some(record.source) =>
            {
                self.sinks.metrics.count_forwarded_write()
            }
            Fact::State(Event::BecameLeader { .. } | Event::LeaderHeard { .. }) => {
                SERIES.leader_changes.increment(1);
                log(record, node);
            }
            Fact::State(Event::SteppedDown { .. } | Event::MembersChanged { .. }) => {
                log(record, node)
            }
            _ => {}
        }
        tracing::debug!("{record}");
        let is_connected = |member| self.views.borrow().connected.contains(member);
        self.lags.record(&record.fact, node.raft(), is_connected);
        self.sinks.record(record);
        self.cost.end(began);
    }

    /// Writes buffered records.
    pub fn flush(&mut self) {
        self.sinks.flush();
    }

    /// Refreshes the gauges that only the driver can read.
    pub fn publish(&mut self, now: Micros, node: &Node, pending_writes: usize) -> NodeStatus {
        let raft = node.raft();
        let state = node.state();
        self.add_member_series(raft.log().members().map_or(0, |members| members.ranks()), node);
        let sink = &mut self.sinks.metrics;
        publish_costs(sink, node.costs());
        sink.publish_core(now, raft, state.index);
        sink.publish_cost(self.cost.seconds());
        sink.publish_members(state.members.current().count(), raft.tuning());
        let ranks = state.members.current().map(|(rank, _)| rank);
        sink.publish_names(ranks.map(|rank| (rank, name_of(&state.members, rank))));
        sink.process_gauges().publish();
        let disk = DiskFigures::get();
        if let Some(room) = disk.space {
            sink.publish_room(room.free, room.size);
        }
        sink.publish_measured(&family::DAMAGED_FILES, &[], disk.damaged_files);
        sink.publish_measured(&family::LOST_VALUES, &[], disk.lost_values);
        for (peer, lag) in self.lags.of(raft) {
            sink.publish_measured(&family::PEER_LAG, &[&peer.to_string()], lag);
        }
        publish_for_etcd(node, pending_writes);
        budget::publish_metrics(node);
        placement::publish_metrics(node);
        NodeStatus { json: self.status_json(now, node), metrics: self.sinks.metrics.handle() }
    }

    /// The text of `/status`.
    fn status_json(&self, now: Micros, node: &Node) -> String {
        let state = node.state();
        let mut status = core_status_json(now, node.raft(), &self.membership, state.index);
        status["name"] = name_of(&state.members, self.membership.me()).into();
        // Both lists follow the order of the core's followers.
        for (place, (peer, lag)) in self.lags.of(node.raft()).enumerate() {
            let follower = &mut status["followers"][place];
            follower["name"] = name_of(&state.members, peer).into();
            follower["lag"] = lag.into();
        }
        status.to_string()
    }
}

/// Sets those of etcd's series that describe the Raft core.
fn publish_for_etcd(node: &Node, pending_writes: usize) {
    let raft = node.raft();
    let state = node.state();
    for (family, value) in [
        (families::HAS_LEADER, raft.trusted_leader().is_some().into()),
        (families::IS_LEADER, raft.is_leader().into()),
        (families::COMMITTED, raft.commit()),
        (families::APPLIED, state.index),
        (families::PENDING, pending_writes as u64),
    ] {
        gauge!(family.name).set(value as f64);
    }
    for follower in raft.followers() {
        if let Some(slot) = state.members.slots.get(follower.member.rank())
            && let Some(trip) = follower.round_trip
        {
            let id = format!("{:x}", slot.member.id);
            let trips = histogram(&families::ROUND_TRIP_SECONDS, &[&id]);
            trips.observe(Duration::from_micros(trip.0));
        }
    }
}
