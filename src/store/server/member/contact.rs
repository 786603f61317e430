//! Decides whether this member can serve, and whether the others still can (rule R72).

use std::sync::atomic::{AtomicU64, Ordering};

use laconic_mvcc::node::Node;
use laconic_raft::{Member, MemberSet, Micros, Term};

/// After a request has waited this long, its member asks the leader to confirm that it receives
/// this member's bytes (a receipt).
const MIN_WAIT_BEFORE_CHECK: Micros = Micros::from_millis(250);
/// The longest time that a member waits for a receipt (the leader's confirmation that it gets this
/// member's bytes) before it gives up. This must be below the 3 s after which a missing receipt
/// closes the connection.
const MAX_RECEIPT_WAIT: Micros = Micros::from_millis(2_750);
/// The receipts of a working connection are at most this far apart while they are asked for.
const MAX_RECEIPT_INTERVAL: Micros = Micros::from_seconds(1);
/// The driver checks the contact with the leader at least this often. A longer gap is a pause of
/// the process.
const CHECK_INTERVAL: Micros = Micros::from_millis(250);
const PAUSE_THRESHOLD: Micros = Micros::from_millis(450);

/// Whether a member can serve, judged by its contact with the rest of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The member has a leader, or may get one within the failover goal.
    Available,
    /// The member cannot serve, so its clients must try another member. Either it has had no
    /// responsive leader for longer than the failover goal, or its disk has failed and the others
    /// commit without it.
    CannotServe,
    /// The member has no leader, and knows that the other members have none either.
    LastSurvivor,
}

/// The signs of life on the connections with one other member.
#[derive(Default)]
pub struct PeerLiveness {
    /// When bytes last arrived from the peer.
    last_received_at: AtomicU64,
    /// When the peer last confirmed that it gets this member's bytes.
    receipt_at: AtomicU64,
}

impl PeerLiveness {
    pub fn on_heard(&self, now: Micros) {
        self.last_received_at.store(now.0, Ordering::Relaxed);
    }

    pub fn on_receipt(&self, now: Micros) {
        self.receipt_at.store(now.0, Ordering::Relaxed);
    }
}

/// This member's connections.
pub trait Links {
    fn liveness(&self, member: Member) -> &PeerLiveness;

    /// Asks `member` to confirm that it receives this member's bytes.
    fn check(&self, member: Member);
}

/// Follows one member's contact with its leader.
pub struct LeaderContact {
    me: Member,
    /// The last time at which messages passed in both directions, as far as is known.
    last_contact_at: Micros,
    checked_at: Micros,
    /// When a majority last began to refuse this member's connections.
    refused_at: Micros,
    /// The term of this member's last leader.
    last_leader_term: Term,
    /// Whether the operator has declared that the other members are lost. Hearing from a leader
    /// disproves that.
    is_declared_survivor: bool,
    /// Whether the member has had no leader that answers for too long.
    is_leader_overdue: bool,
}

/// How long a member may lack a responsive leader before it stops serving. A dead leader is
/// replaced in this time.
fn leaderless_limit(node: &Node) -> Micros {
    let tuning = node.raft().tuning();
    let goal = node.goals().failover.unwrap_or(Micros(tuning.election_timeout_min_us * 3 / 2));
    goal.since(CHECK_INTERVAL).max(Micros(tuning.election_timeout_max_us))
}

impl LeaderContact {
    pub const fn new(me: Member, now: Micros, is_declared_survivor: bool) -> LeaderContact {
        LeaderContact {
            me,
            last_contact_at: now,
            checked_at: now,
            refused_at: Micros(0),
            last_leader_term: 0,
            is_declared_survivor,
            is_leader_overdue: false,
        }
    }

    /// A write of this member has just been applied.
    pub const fn on_written(&mut self) {
        self.last_contact_at = self.checked_at;
    }

    /// The member's availability now. It has open connections to the members in `connected`.
    pub fn update(
        &mut self,
        now: Micros,
        node: &Node,
        links: &impl Links,
        connected: MemberSet,
    ) -> Availability {
        // If this process was paused, it could not hear the leader, so the pause does not count as
        // time without contact.
        let gap = now.since(self.checked_at);
        if gap > PAUSE_THRESHOLD {
            self.last_contact_at = (self.last_contact_at + gap).min(now);
        }
        self.checked_at = now;

        let leader = node.raft().trusted_leader();
        let is_new_leader = leader.is_some() && self.last_leader_term != node.raft().term();
        let leads = leader == Some(self.me);
        if is_new_leader {
            self.last_leader_term = node.raft().term();
            self.last_contact_at = now;
        } else if leads {
            // A leader that is cut off steps down only after a while. Its time without contact
            // counts from when it last heard from a majority, and not from when it steps down.
            self.last_contact_at = self.last_contact_at.max(majority_heard_at(now, node, links));
        } else if let Some(leader) = leader.filter(|leader| connected.contains(*leader)) {
            let heard_at = Micros(links.liveness(leader).last_received_at.load(Ordering::Relaxed));
            let good_at = heard_at.min(self.reached_at(now, node, links, leader));
            self.last_contact_at = self.last_contact_at.max(good_at);
        }
        if leader.is_some() {
            self.is_declared_survivor = false;
        }

        let is_survivor = self.is_declared_survivor || is_alone_of_two(node, connected);
        if is_survivor && leader.is_none() {
            // Keep resetting the timer, so that an election gets the full time when the other
            // members return.
            self.last_contact_at = now;
            self.is_leader_overdue = false;
            return Availability::LastSurvivor;
        }

        let is_late = !leads && now.since(self.last_contact_at) >= leaderless_limit(node);
        self.is_leader_overdue = !self.awaits_restart(now, node) && is_late;
        if self.is_leader_overdue || node.is_left_behind() {
            Availability::CannotServe
        } else {
            Availability::Available
        }
    }

    /// Whether a majority has recently begun to refuse this member's connections. Those members are
    /// probably restarting, and no other member could serve the clients either.
    fn awaits_restart(&mut self, now: Micros, node: &Node) -> bool {
        let is_new_outage = self.refused_at <= self.last_contact_at && !self.is_leader_overdue;
        if is_new_outage && node.is_refused_by_majority() {
            self.refused_at = now;
        }
        self.refused_at > self.last_contact_at
            && now.since(self.refused_at) < node.request_timeout()
    }

    /// The leader of `node`, unless the last update has found that it does not answer.
    pub fn leader(&self, node: &Node) -> Option<Member> {
        node.raft().trusted_leader().filter(|_| !self.is_leader_overdue)
    }

    /// The last time at which this member's messages are known to have reached `leader`. Heartbeats
    /// do not show that, because a link can fail in one direction.
    fn reached_at(&self, now: Micros, node: &Node, links: &impl Links, leader: Member) -> Micros {
        let doubted_since = match node.oldest_request_at() {
            _ if self.is_leader_overdue => self.last_contact_at,
            Some(since) => since,
            None => return now,
        };
        if now.since(doubted_since)
            >= leaderless_limit(node).since(MAX_RECEIPT_WAIT).max(MIN_WAIT_BEFORE_CHECK)
        {
            links.check(leader);
        }
        let receipt_at = Micros(links.liveness(leader).receipt_at.load(Ordering::Relaxed));
        doubted_since.max(receipt_at + MAX_RECEIPT_INTERVAL)
    }
}

/// The last time at which this member had heard from a majority, which it is part of.
fn majority_heard_at(now: Micros, node: &Node, links: &impl Links) -> Micros {
    let voters = node.raft().configuration().voters;
    let heard_at = |member| {
        let is_own = member == node.raft().member();
        if is_own {
            now
        } else {
            Micros(links.liveness(member).last_received_at.load(Ordering::Relaxed))
        }
    };
    let is_of_majority = |time: &Micros| {
        2 * voters.iter().filter(|member| heard_at(*member) >= *time).count() > voters.len()
    };
    voters.iter().map(heard_at).filter(is_of_majority).max().unwrap_or(now)
}

/// Whether the cluster has two voters, and this member has lost contact with the other, which then
/// has no quorum either. With more voters, neither silence nor refused connections show that the
/// others have no leader: they may be serving behind a broken link or a firewall.
fn is_alone_of_two(node: &Node, connected: MemberSet) -> bool {
    let voters = node.raft().configuration().voters;
    let is_one_of_two = voters.len() == 2 && voters.contains(node.raft().member());
    is_one_of_two && !voters.without(connected).is_empty()
}
