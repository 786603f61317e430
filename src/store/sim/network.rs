//! Simulates the connections between members. Each connection keeps its frames in order, but frames
//! on a new connection can overtake those on an old one. Frames can be lost, and are never
//! duplicated.

use std::io;

use std::sync::Arc;

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::Error;
use laconic_mvcc::frame::{Body, Frame};
use laconic_mvcc::measure::Purpose;
use laconic_mvcc::node::Node;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, RANKS};
use laconic_raft::{Member, Message, Micros};

use crate::cluster::{Cluster, Host, Link, LogEnd, Path, ProcessId};
use crate::times::nearest_tick;

const REDIAL_AFTER: Micros = Micros::from_millis(500);
/// A frame that has waited this long for a connection is dropped.
const STALE_AFTER: Micros = Micros::from_seconds(2);
/// A connection breaks when its data gets no acknowledgement for this long.
const TCP_TIMEOUT: Micros = Micros::from_seconds(5);
/// A connection that is checked and does not answer is closed after this time.
const CHECK_TIMEOUT: Micros = Micros::from_seconds(3);
/// TCP retransmits a lost packet after one round trip plus this time, as Linux does when the last
/// packet of a burst is lost.
pub const RETRANSMISSION: Micros = Micros::from_millis(200);
/// On measured links, the messages that are sent within such a time have the same luck.
const SHARED_DELAY_TIME: Micros = Micros::from_millis(2);
const PACKET_BYTES: usize = 1_400;
/// The length that precedes each frame on a connection.
const FRAMING_BYTES: u64 = 4;

pub fn encoded(snapshot: &Snapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    let load = |version: &_| snapshot.state.keys.load(version).ok();
    let encoded = snapshot.encode(load, |piece| io::Write::write_all(&mut bytes, piece));
    encoded.expect("memory has room");
    bytes
}

impl Link {
    /// Allows the leader to resend entries on this link once. While the connection is closed, these
    /// permissions add up, because queued frames are checked only when they are sent.
    pub const fn allow_resend(&mut self) {
        self.allowed_resends = if self.peer.is_some() { 1 } else { self.allowed_resends + 1 };
    }

    /// Checks that a leader does not resend entries that are still in flight, unless a resend is
    /// allowed.
    fn check_no_duplicate_entries(&mut self, frame: &Frame) {
        let Body::Raft(Message::Append(append)) = &frame.body else { return };
        if append.entries.is_empty() {
            return;
        }
        let begins_after = LogEnd { term: append.term, index: append.previous.index };
        if begins_after < self.last_sent_entry {
            assert!(self.allowed_resends > 0, "an entry is sent again");
            self.allowed_resends -= 1;
        }
        self.last_sent_entry = LogEnd { term: append.term, index: append.through() };
    }
}

impl Cluster {
    fn path(&self, from: usize, to: usize) -> Path {
        self.paths.get(&(from, to)).copied().unwrap_or(Path::IDEAL)
    }

    /// The time that `bytes` take on a connection that has this `path`.
    fn sending_time(&self, bytes: usize, path: Path) -> Micros {
        Micros(bytes as u64 * 1_000_000 / self.setup.bandwidth.min(path.bytes_per_second))
    }

    /// The fixed part of the delay of every message between these hosts.
    fn distance(&self, from: usize, to: usize) -> Micros {
        self.hosts[from].extra_network_delay
            + self.hosts[to].extra_network_delay
            + self.path(from, to).delay
    }

    pub fn latency(&mut self, from: usize, to: usize) -> Micros {
        let usual = self.random_time_up_to_double(self.setup.latency) + self.distance(from, to);
        let Some(trips) = self.round_trips.get(&(from, to)) else { return usual };

        // The samples are round trips, which have two messages. So give a random half of the
        // messages the full deviation of a sample. Simulated round trips then keep both the spread
        // and the rare long delays of the samples.
        //
        // Messages that leave together mostly wait for the same CPUs and queues. With delays of
        // their own, they would lose each other, and share fewer batches than they really do.
        let mut random = RandomStream::new(self.now.0 / SHARED_DELAY_TIME.0, "link", 0);
        if random.below(2) == 0 {
            return usual;
        }
        (usual + trips.draw(&mut random)).since(trips.median())
    }

    /// How much later a frame of `bytes` arrives because one of its packets is lost.
    fn loss_delay(&mut self, from: usize, to: usize, bytes: usize) -> Micros {
        let per_mille = self.path(from, to).loss_per_mille * bytes.div_ceil(PACKET_BYTES) as u64;
        if per_mille == 0 || self.random.below(1_000) >= per_mille {
            return Micros(0);
        }
        RETRANSMISSION + self.distance(from, to) + self.distance(to, from)
    }

    /// The connection from `host` to `to` delivers nothing more, but does not close.
    pub fn black_hole_connection(&mut self, host: usize, to: usize) {
        let link = self.link(host, to);
        link.is_silent = link.peer.is_some();
    }

    pub fn check_connection(&mut self, host: usize, to: Member) {
        if let Link { peer: Some(peer), is_silent: true, .. } = self.process(host).links[to.rank()]
        {
            self.at_host(host, self.now + CHECK_TIMEOUT, move |cluster| {
                if cluster.link(host, peer.host).is_silent {
                    cluster.disconnect_after(host, peer, Micros(0));
                }
            });
        }
    }

    /// Reconnects the connections between followers that look open but deliver nothing. They carry
    /// no traffic, so only an election would reveal that they are broken.
    pub fn reopen_unused_connections(&mut self) {
        let mut followers = self.running();
        followers.retain(|host| Some(*host) != self.leader());
        for &host in &followers {
            for &to in &followers {
                if self.link(host, to).is_silent {
                    self.disconnect(host, to);
                }
            }
        }
    }

    pub fn link(&mut self, host: usize, to: usize) -> &mut Link {
        let rank = self.hosts[to].rank.rank();
        &mut self.process(host).links[rank]
    }

    pub fn blocked_until(&self, from: usize, to: usize) -> Micros {
        self.blocked_until.get(&(from, to)).map_or(self.now, |until| self.now.max(*until))
    }

    fn can_connect(&self, from: usize, to: usize) -> bool {
        let free_at = self.blocked_until(from, to).max(self.blocked_until(to, from));
        self.incarnation(to).is_some() && free_at.max(self.hosts[to].paused_until) <= self.now
    }

    fn is_refused(&self, from: usize, to: usize) -> bool {
        self.refused_until.get(&(from, to)).is_some_and(|until| self.now < *until)
    }

    /// After `delay`, tells the process on `to` whether its incoming connection from `from` is
    /// open.
    fn report_incoming_connection(&mut self, from: usize, to: usize, delay: Micros) {
        let rank = self.hosts[from].rank;
        self.at_host(to, self.now + delay, move |cluster| {
            let receiver = cluster.process_id(to);
            let is_open =
                cluster.incarnation(from).is_some() && cluster.link(from, to).peer == receiver;
            let callers = &mut cluster.process(to).incoming_connections;
            if is_open == callers.contains(rank) {
                return;
            }
            if is_open {
                callers.insert(rank);
            } else {
                callers.remove(rank);
            }
            cluster.input(to, |node, now| node.on_incoming_connection(now, rank, is_open));
        });
    }

    /// Whether `host` knows that `other` was removed.
    fn knows_removal_of(&self, host: usize, other: usize) -> bool {
        let Host { rank, first_incarnation, .. } = &self.hosts[other];
        let raft = self.node(host).raft();
        let configured = raft.log().configuration(raft.commit());
        configured.is_some_and(|(_, all)| {
            *first_incarnation < all.since(*rank) || all.has_let_go(*rank, *first_incarnation)
        })
    }

    /// Gives `host` the addresses of `members`.
    pub fn learn_addresses(&mut self, host: usize, members: &Members) {
        for slot in &members.slots {
            if let Some(other) = self.host_of(slot.member.id) {
                self.learn_address(host, other);
            }
        }
    }

    fn learn_address(&mut self, host: usize, other: usize) {
        if self.hosts[host].rank == self.hosts[other].rank {
            return;
        }
        // A new member can reuse a removed member's rank (index). Hosts are numbered in the order
        // in which they joined, so the link leads to the highest-numbered host.
        let link = self.link(host, other);
        if link.host < Some(other) {
            // A leader may have sent entries to the former member with this rank.
            link.allowed_resends = link.host.is_some().into();
            link.host = Some(other);
            self.disconnect(host, other);
        }
    }

    pub fn keep_dialling(&mut self, host: usize) {
        for rank in 0..RANKS {
            // A member closes its connections from removed ones.
            if let Link { host: Some(to), peer, .. } = self.process(host).links[rank]
                && self.incarnation(to).is_some()
                && (peer.is_none() || self.knows_removal_of(to, host))
            {
                self.disconnect(host, to);
            }
        }
        self.at_host(host, self.now + REDIAL_AFTER, move |cluster| cluster.keep_dialling(host));
    }

    fn dial_soon(&mut self, host: usize, to: usize) {
        self.at_host(host, self.now + Micros::from_millis(10), move |cluster| {
            cluster.dial(host, to)
        });
    }

    fn dial(&mut self, host: usize, to: usize) {
        let link = self.link(host, to);
        let is_wanted =
            link.peer.is_none() && link.host == Some(to) && !self.knows_removal_of(host, to);
        if !is_wanted {
            return;
        }
        if self.is_refused(host, to) {
            return self.report_refused_connection(host, to);
        }
        if !self.can_connect(host, to) {
            return;
        }
        if self.knows_removal_of(to, host) {
            return self.exit_as_removed(host);
        }
        let rank = self.hosts[to].rank;
        let peer = self.process_id(to);
        let allowed_resends = self.link(host, to).allowed_resends;
        let open = Link { host: Some(to), peer, allowed_resends, ..Link::default() };
        for (since, bytes) in std::mem::replace(self.link(host, to), open).queued_frames {
            if self.now < since + STALE_AFTER {
                self.transmit(host, rank, bytes);
            }
        }
        let link = self.link(host, to);
        link.allowed_resends = link.allowed_resends.min(1);
        self.log_event(host, format_args!("connects to {}", rank.0));
        self.report_incoming_connection(host, to, self.distance(host, to));
        if self.node(host).raft().configuration().has(rank) {
            self.input(host, |node, now| node.on_connected(now, rank));
        }
        self.learn_address(to, host);
        self.dial_soon(to, host);
    }

    /// Tells `host` that `to` has refused a connection. As in the server, only the first refusal of
    /// an outage is reported.
    fn report_refused_connection(&mut self, host: usize, to: usize) {
        if std::mem::replace(&mut self.link(host, to).was_refused, true) {
            return;
        }
        let rank = self.hosts[to].rank;
        let round_trip = self.latency(host, to) + self.latency(to, host);
        self.at_host(host, self.now + round_trip, move |cluster| {
            if cluster.link(host, to).peer.is_none() && cluster.reports_refusals {
                cluster.count("refused calls");
                cluster.log_event(host, format_args!("is refused by {}", rank.0));
                cluster.input(host, |node, now| node.on_connection_refused(now, rank));
            }
        });
    }

    /// For `span`, a firewall resets the connection from `host` to `to`, and refuses new ones.
    pub fn reject(&mut self, host: usize, to: usize, span: Micros) {
        self.block(host, to, span);
        self.refused_until.insert((host, to), self.now + span);
        self.at_host(host, self.now, move |cluster| cluster.disconnect(host, to));
    }

    /// Restarts the proxy in front of `host`, which closes the incoming connections and refuses new
    /// ones for `span`. The host's outgoing connections do not pass through the proxy.
    pub fn restart_proxy(&mut self, host: usize, span: Micros) {
        for other in self.running().into_iter().filter(|other| *other != host) {
            self.refused_until.insert((other, host), self.now + span);
            self.at_host(other, self.now, move |cluster| cluster.disconnect(other, host));
            // As the server does, the caller tries again soon after a refusal.
            self.at_host(other, self.now + span, move |cluster| cluster.dial_soon(other, host));
        }
    }

    /// Closes the connection from `host` to `to`.
    pub fn disconnect(&mut self, host: usize, to: usize) {
        let rank = self.hosts[to].rank;
        let link = self.link(host, to);
        if link.peer.is_some() {
            link.peer = None;
            self.log_event(host, format_args!("loses its connection to {}", rank.0));
            self.input(host, |node, now| node.on_disconnected(now, rank));
            self.report_incoming_connection(host, to, self.distance(host, to));
        }
        self.dial_soon(host, to);
    }

    fn disconnect_after(&mut self, host: usize, peer: ProcessId, delay: Micros) {
        self.at_host(host, self.now + delay, move |cluster| {
            if cluster.link(host, peer.host).peer == Some(peer) {
                cluster.disconnect(host, peer.host);
            }
        });
    }

    /// The others notice after `delay` that the process on `host` is gone.
    pub fn hang_up(&mut self, host: usize, delay: Micros) {
        let Some(process) = self.process_id(host) else { return };
        for other in self.running() {
            self.disconnect_after(other, process, delay.min(TCP_TIMEOUT));
            let after = delay.min(TCP_TIMEOUT) + self.distance(host, other);
            self.report_incoming_connection(host, other, after);
        }
    }

    pub fn send(&mut self, host: usize, to: Member, bytes: Vec<u8>) {
        self.count("messages");
        self.hosts[host].sent_bytes[to.rank()] += bytes.len() as u64 + FRAMING_BYTES;
        self.transmit(host, to, bytes);
    }

    fn transmit(&mut self, host: usize, to: Member, bytes: Vec<u8>) {
        let now = self.now;
        let process = self.process(host);
        let frame = Frame::decode(&*bytes).expect("a frame can be decoded");
        let is_synced = match &frame.body {
            Body::Raft(Message::AppendReply(reply)) if reply.refusal.is_none() => {
                LogEnd { term: reply.term, index: reply.through } <= process.synced_log_end
            }
            Body::Raft(Message::Append(_) | Message::Vote(_) | Message::VoteReply(_)) => {
                frame.term <= process.synced_log_end.term
            }
            _ => true,
        };
        assert!(is_synced, "a message reveals unsynced state: {frame:?}");
        let announced =
            frame.extension.early_commit_index.map(|index| LogEnd { term: frame.term, index });
        assert!(announced <= Some(process.synced_log_end), "a leader announces an unsynced entry");
        if frame.extension.early_commit_index.is_some() {
            self.count("appends of announcing leaders");
        }
        match frame.body {
            Body::Survey(..) => self.count("messages of surveys"),
            Body::Forward(_) => self.count("forwards"),
            _ if Purpose::of(&frame.body) == Purpose::Notice => self.count("notices"),
            _ => {}
        }

        let link = &mut self.process(host).links[to.rank()];
        let Some(peer) = link.peer else {
            link.queued_frames.push((now, bytes));
            return;
        };
        let to = peer.host;
        link.check_no_duplicate_entries(&frame);
        if link.is_silent {
            return;
        }
        let leaves = self.blocked_until(host, to);
        if leaves > now + TCP_TIMEOUT {
            return self.disconnect_after(host, peer, TCP_TIMEOUT);
        }
        if !self.is_running(peer) {
            if self.can_connect(host, to) {
                // The peer's machine has restarted, and resets this connection because it no longer
                // knows it.
                self.disconnect_after(host, peer, self.setup.latency);
            }
            return;
        }
        let is_lost = now < self.flaky_until && self.one_in(20);
        if is_lost {
            return;
        }
        let takes = self.sending_time(bytes.len(), self.path(host, to));
        let latency = self.latency(host, to) + self.loss_delay(host, to, bytes.len());
        let tick = self.link_tick;
        let link = self.link(host, to);
        link.free_at = link.free_at.max(leaves) + takes;
        let arrival = nearest_tick(link.free_at + latency, tick).max(link.free_at);
        let arrival = arrival.max(link.last_arrival);
        let rank = self.hosts[host].rank;
        // The receiver of a large frame sees its bytes arrive before the frame is complete.
        for before in (0..takes.0).step_by(Node::PARTIAL_FRAME_INTERVAL.0 as usize).skip(1) {
            self.at_host(to, arrival.since(Micros(before)), move |cluster| {
                cluster.input(to, |node, now| node.on_partial_frame(now, rank));
            });
        }
        self.link(host, to).last_arrival = arrival;
        self.at_host(to, arrival, move |cluster| cluster.deliver(host, to, frame, None));
    }

    fn deliver(&mut self, from: usize, to: usize, frame: Frame, snapshot: Option<Snapshot>) {
        let rank = self.hosts[from].rank;
        let receiver = self.process_id(to).expect("only a running member receives");
        if self.knows_removal_of(to, from) {
            self.disconnect_after(from, receiver, self.setup.latency);
        }
        if matches!(&frame.body, Body::Raft(Message::AppendReply(one)) if one.refusal.is_some()) {
            self.link(to, from).allow_resend();
        }
        self.input(to, |node, now| node.receive(now, rank, frame, snapshot));
    }

    /// A snapshot has its own connection, so other frames overtake it.
    pub fn send_snapshot(
        &mut self,
        host: usize,
        rank: Member,
        frame: Vec<u8>,
        snapshot: Arc<Snapshot>,
        attempts: u32,
    ) {
        let keys = &snapshot.state.keys;
        let is_repairing = |version| keys.load(version) == Err(Error::Repairing);
        let must_wait = self.judge.expects_damage && keys.versions_by_revision().any(is_repairing);
        if let Some(left) = attempts.checked_sub(1).filter(|_| must_wait) {
            let again = move |it: &mut Cluster| it.send_snapshot(host, rank, frame, snapshot, left);
            return self.after_repair(host, again);
        }
        let is_slow = self.now < self.flaky_until && self.one_in(2);
        let bytes = encoded(&snapshot);
        let index = snapshot.state.index;
        let to = self.process(host).links[rank.rank()].host;
        let path = to.map_or(Path::IDEAL, |to| self.path(host, to));
        let delay = if is_slow { STALE_AFTER } else { Micros(self.setup.latency.0 * 8) };
        let end =
            self.now + self.sending_time(bytes.len(), path) + self.random_time_up_to_double(delay);
        if let Some(to) = to.filter(|to| self.can_connect(host, *to)) {
            let frame = Frame::decode(&*frame).expect("a frame can be decoded");
            self.at_host(to, end, move |cluster| {
                match Snapshot::decode(&*bytes, cluster.node(to).state().keys.files()) {
                    Ok(copy) => cluster.deliver(host, to, frame, Some(copy)),
                    Err(error) => assert!(cluster.hosts[to].files.is_failing(), "{error}"),
                }
            });
        }
        self.count("snapshots sent");
        self.at_host(host, end + self.setup.latency, move |cluster| {
            // The server reads the values while it sends, so they must last until the end.
            let is_whole = || snapshot.state.keys.versions().all(|version| version.is_ok());
            assert!(
                cluster.judge.expects_damage || is_whole(),
                "a file is removed under its reader"
            );
            cluster.input(host, |node, now| node.on_snapshot_sent(now, rank, index));
        });
    }
}

#[test]
fn a_leader_may_go_back_once_for_each_refusal_while_it_has_no_connection() {
    let mut link = Link::default();
    link.allow_resend();
    link.allow_resend();
    assert_eq!(link.allowed_resends, 2);

    link.peer = Some(ProcessId { host: 1, start: 1 });
    link.allow_resend();
    assert_eq!(link.allowed_resends, 1, "an open connection checks each frame at once");
}
