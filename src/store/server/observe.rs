//! Feeds a member's records to the instruments, and exports the series that etcd's dashboards use.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use laconic_instruments::metrics::{MetricsHandle, MetricsSink, core_status_json, family};
use laconic_instruments::{RecordingCost, Sinks};
use laconic_mvcc::measure::{Costs, Purpose};
use laconic_mvcc::node::Node;
use laconic_raft::{Event, Member, Micros, To};
use laconic_records::{Fact, Membership, MonotonicClock, OperationKind, Record, Sink};
use laconic_store_budget::{printable, with_names};
use laconic_util::private;
use laconic_wal::Folder;
use metrics::{counter, describe_counter, gauge, histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::sync::watch;

use crate::account::name_of;
use crate::exemplars;
use crate::failure::Failure;
use crate::flags::{ETCD_VERSION, Flags};
use crate::handle::{Handle, View};
use crate::lag::Lags;
use crate::listen::REJECTED;
use crate::workers::SYNCS;

const REQUESTS: &str = "laconic_consensus_requests_total";

/// Installs the recorder for the series of the server. Counters start at 0, so that `increase()`
/// sees their first event.
pub fn install() -> Result<PrometheusHandle, Failure> {
    let buckets = Vec::from_iter(exemplars::buckets());
    let installed = PrometheusBuilder::new()
        .set_buckets(&buckets)
        .and_then(PrometheusBuilder::install_recorder);
    for reason in ["tls", "plaintext", "cluster", "limit"] {
        counter!(REJECTED, "reason" => reason).increment(0);
    }
    for cause in ["entries", "state", "snapshot", "catch_up"] {
        counter!(SYNCS, "cause" => cause).increment(0);
    }
    for at in ["leader", "follower"] {
        for operation in ["write", "read"] {
            counter!(REQUESTS, "operation" => operation, "at" => at).increment(0);
        }
    }
    for name in [
        "server_leader_changes_seen",
        "server_proposals_failed",
        "network_client_grpc_sent_bytes",
        "network_client_grpc_received_bytes",
    ] {
        counter!(format!("etcd_{name}_total")).increment(0);
    }
    describe_counter!(REJECTED, "Connections that were rejected, by reason.");
    describe_counter!(SYNCS, "Writes that were synced to disk, by cause.");
    describe_counter!(REQUESTS, "Requests that needed consensus, by the role of this member.");
    gauge!("etcd_server_version", "server_version" => ETCD_VERSION).set(1);
    installed.map_err(|error| Failure::environment("metrics", error))
}

pub struct Instruments {
    ranks: Membership,
    sinks: Sinks<MetricsSink>,
    folder: Folder,
    flags: Arc<Flags>,
    views: watch::Receiver<Arc<View>>,
    lags: Lags,
    cost: RecordingCost,
    started: f64,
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
    let mut limits = flags.profile().budget;
    if limits.is_empty() {
        // About twice what an isolated put at a follower costs.
        limits.messages_per_commit = Some(4.0 * ranks.count() as f64);
    }
    let mut sink = MetricsSink::of_store(ranks, &name, &limits);
    sink.publish_start(started);
    sink
}

/// Publishes the totals and the minimum that `laconic budget` reports.
fn publish_costs(sink: &mut MetricsSink, Costs { sent, minimum, .. }: &Costs) {
    for (purpose, name) in PURPOSES {
        let rows = sent.iter().filter(|((of, ..), _)| *of == purpose);
        let messages = rows.map(|(_, traffic)| traffic.messages).sum();
        sink.publish_measured(&family::PURPOSE_MESSAGES, &[name], messages);
    }
    for (part, messages) in [
        ("quorum", minimum.quorum_messages),
        ("follower", minimum.follower_messages),
        ("idle", minimum.idle_messages),
    ] {
        sink.publish_measured(&family::MINIMUM_MESSAGES, &[part], messages);
    }
    for (family, value) in [
        (&family::DISK_SYNCS, laconic_wal::syncs()),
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
    tracing::info!("{}", with_names(&format!("{} {}", record.source, record.fact), name));
}

/// Moves the file of the previous start to `previous/`, because it may show a crash.
fn keep_previous(folder: &Path, source: Member, extension: &str) {
    let (previous, name) = (folder.join("previous"), &format!("{source}.{extension}"));
    let _ = fs::create_dir_all(&previous)
        .and_then(|()| fs::rename(folder.join(name), previous.join(name)));
    private::restrict(&previous, extension);
}

impl Instruments {
    pub fn open(handle: &Handle, clock: MonotonicClock, folder: Folder) -> Instruments {
        exemplars::start(clock);
        let (source, Flags { out, black_box, .. }) = (handle.identity.me(), &*handle.flags);
        out.iter().for_each(|out| keep_previous(&out.join("records"), source, "bin"));
        black_box.iter().for_each(|folder| keep_previous(folder, source, "box"));
        let ranks = Membership::of_ranks(source, handle.identity.known.slots.len());
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        let started = started - clock.now().as_seconds();
        let metrics = new_sink(&ranks, &handle.flags, started);
        let (out, boxes) = (out.as_deref(), black_box.as_deref());
        let sinks = Sinks::open(out, boxes, &ranks, clock.start_us(), metrics, |_, error| {
            tracing::warn!("{error}; continuing without this file");
        });
        Instruments {
            ranks,
            sinks,
            folder,
            flags: handle.flags.clone(),
            views: handle.views.clone(),
            lags: Lags::default(),
            cost: RecordingCost::default(),
            started,
        }
    }

    /// Makes room for the series of new members. This resets the counters, like a restart.
    fn cover(&mut self, ranks: usize, node: &Node) {
        if ranks > self.ranks.count() {
            self.ranks = Membership::of_ranks(self.ranks.me(), ranks);
            self.sinks.metrics = new_sink(&self.ranks, &self.flags, self.started);
            self.cost = RecordingCost::default();
            let (term, source) = (node.raft().term(), self.ranks.me());
            let event = node.raft().leader().map(|leader| {
                if leader == source {
                    Event::BecameLeader { term, heard_commit: 0, opened: 0 }
                } else {
                    Event::LeaderHeard { leader, term }
                }
            });
            event.into_iter().for_each(|event| {
                self.sinks.metrics.record(&Record {
                    at: Micros(0),
                    source,
                    fact: Fact::State(event),
                })
            });
        }
    }

    pub fn record(&mut self, record: &Record, node: &Node) {
        let began = self.cost.begin();
        match record.fact {
            Fact::Sent { to: To::Member(peer), .. } | Fact::Received { from: peer, .. } => {
                self.cover(peer.rank() + 1, node)
            }
            Fact::Asked { operation, .. } => {
                let operation = if operation == OperationKind::Put { "write" } else { "read" };
                let at = if node.raft().is_leader() { "leader" } else { "follower" };
                counter!(REQUESTS, "operation" => operation, "at" => at).increment(1);
            }
            // The low byte of a client's ID is the rank of its member.
            Fact::Taken { client, .. } if client.0 as u8 != record.source.0 => {
                self.sinks.metrics.count_forwarded_write()
            }
            Fact::State(Event::BecameLeader { .. } | Event::LeaderHeard { .. }) => {
                counter!("etcd_server_leader_changes_seen_total").increment(1);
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

    /// Refreshes all gauges. Returns `/status`, and the source of Laconic's own series.
    pub fn publish(
        &mut self,
        now: Micros,
        node: &Node,
        handle: &Handle,
        pending: usize,
    ) -> (String, MetricsHandle) {
        let (raft, state) = (node.raft(), node.state());
        self.cover(raft.log().members().map_or(0, |members| members.ranks()), node);
        publish_costs(&mut self.sinks.metrics, node.costs());
        self.sinks.metrics.publish_core(now, raft, state.index);
        self.sinks.metrics.publish_cost(self.cost.seconds());
        let mut status = core_status_json(now, raft, &self.ranks, state.index);
        status["name"] = name_of(&state.members, self.ranks.me()).into();
        for (place, (peer, lag)) in self.lags.of(raft).enumerate() {
            let follower = &mut status["followers"][place];
            (follower["name"], follower["lag"]) =
                (name_of(&state.members, peer).into(), lag.into());
            self.sinks.metrics.publish_measured(&family::PEER_LAG, &[&peer.to_string()], lag);
        }
        self.sinks.metrics.publish_members(state.members.current().count(), raft.tuning());
        self.sinks.metrics.process_gauges().publish();
        if let Ok(room) = self.folder.room() {
            self.sinks.metrics.publish_room(room.free, room.size);
        }
        let max_files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        for (name, value) in [
            ("etcd_server_has_leader", raft.trusted_leader().is_some().into()),
            ("etcd_server_is_leader", raft.is_leader().into()),
            ("etcd_server_is_learner", handle.view().is_learner(handle.identity.member_id).into()),
            ("etcd_server_proposals_committed_total", raft.commit()),
            ("etcd_server_proposals_applied_total", state.index),
            ("etcd_server_proposals_pending", pending as u64),
            ("etcd_server_quota_backend_bytes", handle.flags.quota()),
            ("etcd_mvcc_db_total_size_in_bytes", state.size()),
            ("etcd_mvcc_db_total_size_in_use_in_bytes", state.size()),
            ("etcd_debugging_mvcc_keys_total", state.keys.count() as u64),
            ("etcd_debugging_mvcc_current_revision", state.keys.revision() as u64),
            ("etcd_debugging_mvcc_compact_revision", state.keys.compacted().max(0) as u64),
            (
                "etcd_debugging_mvcc_watcher_total",
                u64::from(handle.flags.max_watchers) - handle.watchers.available_permits() as u64,
            ),
            ("process_max_fds", max_files.unwrap_or(u64::MAX)),
        ] {
            gauge!(name).set(value as f64);
        }
        for follower in raft.followers() {
            if let Some((slot, trip)) =
                state.members.slots.get(follower.member.rank()).zip(follower.round_trip)
            {
                let id = format!("{:x}", slot.member.id);
                histogram!("etcd_network_peer_round_trip_time_seconds", "To" => id)
                    .record(trip.as_seconds());
            }
        }
        (status.to_string(), self.sinks.metrics.handle())
    }
}
