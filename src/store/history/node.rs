//! Reads the figures that only a member's node knows.

use laconic_mvcc::api::{AlarmMember, MemberInfo, alarm};
use laconic_mvcc::control::BudgetController;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;
use laconic_records::type_name;

use crate::counts::{Observation, Peer, Sent, Spent};
use crate::levels::{Level, ResourceKind};
use crate::slice::Slice;

/// The size of the length prefix of each frame on a connection.
const FRAMING_BYTES: u64 = 4;

/// A node's figures at one moment.
#[derive(Clone, Debug, Default)]
pub struct NodeReading {
    /// The node's state, and its costs since its start.
    pub observation: Observation,
    leader: Option<u8>,
    waiting_requests: u64,
    oldest_request_at: Option<Micros>,
    has_no_space: bool,
    is_corrupt: bool,
    is_closed: bool,
    expired_leases: u64,
    lapsed_leases: u64,
    lapsed_without_keys: u64,
    batch_wait: Micros,
    levels: [u64; 4],
}

fn sent_messages(node: &Node) -> Vec<Sent> {
    let mut rows = Vec::new();
    for (&(purpose, kind, why), traffic) in &node.costs().sent_messages {
        let sent = Sent {
            purpose,
            kind: type_name(kind, why).into(),
            cause: why.cause().name().into(),
            messages: traffic.messages,
            bytes: traffic.bytes + FRAMING_BYTES * traffic.messages,
        };
        // Merge equal rows, because acknowledgements and rejections of appends have the same type
        // and cause.
        sent.add_to(&mut rows);
    }
    rows
}

fn spent_resources(node: &Node) -> Spent {
    let costs = node.costs();
    let minimum = costs.lower_bound;
    Spent {
        commits: costs.commits,
        overlaps: costs.overlapping_writes,
        spare_messages: costs.spare_messages,
        third_copy_messages: costs.third_copy_messages,
        log_syncs: costs.syncs,
        log_sync_us: costs.sync_time.0,
        syncs: costs.syncs,
        bytes_written: costs.log_bytes_written,
        min_quorum_messages: minimum.quorum_messages,
        min_follower_messages: minimum.follower_messages,
        min_notice_messages: minimum.notice_messages,
        min_idle_messages: minimum.idle_messages,
        min_syncs: minimum.syncs,
        min_bytes_sent: minimum.bytes_sent,
        min_bytes_written: minimum.bytes_written,
    }
}

fn observe(node: &Node, now: Micros) -> Observation {
    let raft = node.raft();
    let peers = node.state().members.current().map(|(rank, member)| {
        let round_trip = node.round_trip(rank).filter(|_| raft.is_leader());
        let MemberInfo { id, name, client_urls, is_learner, .. } = member.clone();
        (rank.0, Peer { id, is_learner, name, client_urls, round_trip })
    });
    Observation {
        rank: raft.member().0,
        members: peers.collect(),
        incarnation: node.incarnation(),
        until: now,
        goals: node.goals(),
        has_lease_reads: raft.tuning().reads == Reads::Lease,
        timeout: raft.tuning().election_timeout_min(),
        heartbeat: raft.tuning().heartbeat_interval(),
        plan: node.timer_plan(),
        balances: node
            .budget_controller()
            .into_iter()
            .flat_map(BudgetController::compliance)
            .collect(),
        is_leader: raft.is_leader(),
        is_leaderless: raft.trusted_leader().is_none(),
        spent: spent_resources(node),
        sent: sent_messages(node),
        ..Observation::default()
    }
}

impl NodeReading {
    /// Reads the figures of `node`. The time for this does not grow with the size of the store.
    pub fn of(node: &Node, now: Micros) -> NodeReading {
        let state = node.state();
        let keys = &state.keys;
        let history = keys.revision() - keys.compacted().max(0);
        NodeReading {
            observation: observe(node, now),
            leader: node.raft().trusted_leader().map(|leader| leader.0),
            waiting_requests: node.waiting_requests() as u64,
            oldest_request_at: node.oldest_request_at(),
            has_no_space: state.has_alarm(alarm::NO_SPACE),
            is_corrupt: state
                .alarms
                .list(alarm::CORRUPT)
                .iter()
                .any(|it| *it != AlarmMember::CLOSED_FOR_MIGRATION),
            is_closed: state.alarms.is_closed(),
            expired_leases: node.costs().expired_leases,
            lapsed_leases: node.costs().expired_renewed_leases,
            lapsed_without_keys: node.costs().expired_renewed_without_keys,
            batch_wait: node
                .budget_controller()
                .map_or(Micros(0), BudgetController::max_batch_wait),
            levels: [state.size(), history as u64, keys.count() as u64, state.leases.len() as u64],
        }
    }

    /// Leaves the waiting requests out. Until a member serves clients, all requests are its own
    /// internal ones.
    pub const fn forget_requests(&mut self) {
        self.waiting_requests = 0;
        self.oldest_request_at = None;
    }

    /// Fills `slice` with what has happened since the reading `before`.
    pub fn fill(&self, before: &NodeReading, quota: u64, slice: &mut Slice) {
        let recent = self.observation.clone().since(&before.observation);
        for (rank, link) in &mut slice.links {
            let round_trip = recent.members.get(rank).and_then(|peer| peer.round_trip);
            link.round_trip_us = round_trip.unwrap_or_default().0;
        }
        slice.spent = recent.spent;
        slice.sent = recent.sent;

        let length = slice.period.length().0;
        let time_if = |holds: bool| if holds { length } else { 0 };
        let standing = &mut slice.standing;
        standing.leader = self.leader;
        standing.leaderless_us = time_if(self.leader.is_none());
        standing.no_space_us = time_if(self.has_no_space);
        standing.corrupt_us = time_if(self.is_corrupt);
        standing.closed_us = time_if(self.is_closed);
        standing.batch_wait_us = self.batch_wait.0;
        standing.waiting = self.waiting_requests;
        standing.longest_wait_us = self.oldest_request_at.map_or(0, |at| recent.until.since(at).0);
        standing.expired_leases = self.expired_leases - before.expired_leases;
        standing.lapsed_leases = self.lapsed_leases - before.lapsed_leases;
        standing.lapsed_without_keys = self.lapsed_without_keys - before.lapsed_without_keys;

        let [size, history, keys, leases] = self.levels;
        slice.levels.extend([
            (ResourceKind::Quota, Level::new(size, quota)),
            (ResourceKind::History, Level::new(history, 0)),
            (ResourceKind::Keys, Level::new(keys, 0)),
            (ResourceKind::Leases, Level::new(leases, 0)),
        ]);
    }
}
