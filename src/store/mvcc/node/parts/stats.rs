//! Keeps a member's costs, the timelines of its requests, and the evidence about its leaders. No
//! decision of the protocol depends on any of this, except for the batching delays that a budget
//! causes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use laconic_raft::tuning::Reads;
use laconic_raft::{Index, Member, Message, Micros, Raft, Term, Unstored};
use laconic_wal::Written;

use crate::frame::{Body, DiskCounters};
use crate::measure::{
    Bottleneck, CostCounters, DisjointRequests, ExpensiveWrite, ExtraFollowerReason, LeaderChange,
    LeaderEvidence, LeaderWrite, Purpose, QuorumConfirmation, RequestProgress, RequestTimeline,
    UniqueEntryBytes,
};
use crate::node::settings::Settings;
use crate::state::{Revision, State};

/// A request that ends now.
pub struct FinishedRequest {
    pub is_read: bool,
    /// Whether the request is left out of the lower bound, because another protocol would not have
    /// needed it.
    pub is_avoidable: bool,
    pub progress: RequestProgress,
    /// The request's entry, if it is a write that was applied.
    pub index: Option<Index>,
    /// When the log write in progress began, if there is one.
    pub log_write_started_at: Option<Micros>,
}

/// A member's statistics: its costs, their lower bound, and the evidence about changes of leader.
#[derive(Debug, Default)]
pub struct NodeStats {
    costs: CostCounters,
    /// The kernel's latest disk counters for this process.
    kernel_disk_counts: DiskCounters,
    leader_evidence: LeaderEvidence,
    /// At a leader, the sets of non-overlapping requests for the lower bound: of all requests, and
    /// of writes alone.
    leader_rounds: DisjointRequests,
    write_rounds: DisjointRequests,
    /// At a follower, the sets of non-overlapping requests for the lower bound: of all requests,
    /// and of reads alone.
    follower_rounds: DisjointRequests,
    read_rounds: DisjointRequests,
    /// At a follower: the commit index from the latest notice, until that is applied.
    notified_commit_index: Option<Index>,
    /// The first revision that a notice has brought, until it has woken a watcher.
    notified_revision: Option<Revision>,
    /// The entries that were sent to each member, and those that were written to the log.
    sent_entries: BTreeMap<Member, UniqueEntryBytes>,
    written_entries: UniqueEntryBytes,
    /// The size of the new commands in the write of the log that is in progress.
    log_write_bytes: u64,
    /// Since when a leader has needed no message.
    quiet_since: Micros,
    /// The source of the input that is being handled. A request that this input completes has
    /// waited for that source.
    input_source: Bottleneck,
    /// The commits that are not applied yet, by their last index.
    commits: VecDeque<(Index, QuorumConfirmation)>,
    /// When the last finished write of the log began and ended.
    last_log_write_period: (Micros, Micros),
    /// When the last expensive write was applied, and that write.
    last_expensive_write: Option<(Micros, Arc<ExpensiveWrite>)>,
}

/// How many other members a quorum needs. The lower bounds call this number f.
fn followers_for_quorum(raft: &Raft) -> u64 {
    raft.configuration().voters.len() as u64 / 2
}

impl NodeStats {
    pub const fn costs(&self) -> &CostCounters {
        &self.costs
    }

    pub const fn on_disk_counted(&mut self, counted: DiskCounters) {
        self.kernel_disk_counts = counted;
    }

    /// The kernel's disk counters. Where there are none, as on an in-memory disk, the log's own
    /// counters are used.
    pub fn disk_meter(&self) -> DiskCounters {
        DiskCounters {
            syncs: self.kernel_disk_counts.syncs.max(self.costs.syncs),
            log_bytes: self.kernel_disk_counts.log_bytes.max(self.costs.log_bytes_written),
            other_bytes: self.kernel_disk_counts.other_bytes,
        }
    }

    pub const fn evidence(&self) -> &LeaderEvidence {
        &self.leader_evidence
    }

    pub const fn evidence_mut(&mut self) -> &mut LeaderEvidence {
        &mut self.leader_evidence
    }

    pub const fn input_source(&self) -> Bottleneck {
        self.input_source
    }

    /// A frame has arrived from `from`.
    pub fn on_frame(&mut self, raft: &Raft, from: Member) {
        self.input_source =
            if raft.is_leader() { Bottleneck::Follower(from) } else { Bottleneck::Leader };
    }

    /// A frame with this `body` is sent `to` a member. It has this many `bytes`.
    pub fn on_sent(&mut self, to: Member, body: &Body, bytes: usize) {
        let (kind, why) = body.kind_and_why();
        let traffic = self.costs.sent_messages.entry((Purpose::of(body), kind, why)).or_default();
        traffic.messages += 1;
        traffic.bytes += bytes as u64;
        if let Body::Raft(Message::Append(append)) = body
            && !append.entries.is_empty()
        {
            let sent = self.sent_entries.entry(to).or_default();
            self.costs.lower_bound.bytes_sent += sent.add(append.previous.index, &append.entries);
        }
    }

    /// Counts a message as an extra if it is beyond a quorum. `place` is its position, from 1,
    /// among the appends or the replies of one round.
    pub fn on_fan_out(&mut self, raft: &Raft, surplus: ExtraFollowerReason, place: usize) {
        let is_beyond_quorum = place > 1 && place as u64 > followers_for_quorum(raft);
        let count = match surplus {
            ExtraFollowerReason::Spares => &mut self.costs.spare_messages,
            ExtraFollowerReason::ThirdCopy => &mut self.costs.third_copy_messages,
        };
        *count += u64::from(is_beyond_quorum);
    }

    /// A write of the log begins.
    pub fn on_write_begun(&mut self, unstored: &Unstored) {
        self.log_write_bytes = self.written_entries.add(unstored.after, &unstored.entries);
    }

    /// The write of the log that began at `since` is synced.
    pub fn on_synced(&mut self, now: Micros, since: Micros, written: Written) {
        self.input_source = Bottleneck::Disk;
        self.last_log_write_period = (since, now);
        self.costs.syncs += 1;
        self.costs.sync_time += written.took;
        self.costs.log_bytes_written += written.bytes as u64;
        self.costs.lower_bound.bytes_written += self.log_write_bytes;
    }

    /// This leader lets a lease expire.
    pub fn on_expiry(&mut self, was_renewed: bool, has_keys: bool) {
        self.costs.expired_leases += 1;
        self.costs.expired_renewed_leases += u64::from(was_renewed);
        self.costs.expired_renewed_without_keys += u64::from(was_renewed && !has_keys);
    }

    /// A write has arrived at this leader while another was not committed yet.
    pub const fn on_overlap(&mut self) {
        self.costs.overlapping_writes += 1;
    }

    /// The entries up to `through` are committed. Those up to `applied` are applied.
    pub fn on_commit(&mut self, now: Micros, raft: &Raft, through: Index, applied: Index) {
        let before = self.commits.back().map_or(applied, |(index, _)| *index);
        // If the followers have committed without this leader, its own disk has caused the delay.
        let is_own_sync_late = raft.is_leader() && raft.synced_through() < Some(through);
        let awaited = if is_own_sync_late { Bottleneck::Disk } else { self.input_source };
        let requests = through.saturating_sub(before).clamp(1, u32::MAX.into()) as u32;
        self.commits
            .push_back((through, QuorumConfirmation { at: now, bottleneck: awaited, requests }));
    }

    /// A notice has committed the entries up to `through` at this follower.
    pub const fn on_notice(&mut self, through: Index) {
        self.notified_commit_index = Some(through);
    }

    /// Records that the applied state has gone from `old` to `new`. `has_answered` is set if that
    /// has completed a write of this member's clients.
    pub fn on_applied(&mut self, old: &State, new: &State, has_answered: bool) {
        if new.index == old.index {
            return;
        }
        // Stop attributing woken watchers to the previous commit notice, because they may have
        // waited for a later message.
        self.notified_revision = None;
        if self.notified_commit_index.take_if(|index| *index <= new.index).is_none() {
            return;
        }
        if has_answered {
            self.costs.lower_bound.notice_messages += 1;
        } else {
            self.notified_revision = Some(old.keys.revision() + 1);
        }
    }

    /// `revision` is the latest that has woken a watcher here.
    pub fn on_watchers_woken(&mut self, revision: Revision) {
        if self.notified_revision.take_if(|first| *first <= revision).is_some() {
            self.costs.lower_bound.notice_messages += 1;
        }
    }

    /// Forgets the commits up to `applied`. Their requests must have ended.
    pub fn forget_commits(&mut self, applied: Index) {
        let count = self.commits.partition_point(|(through, _)| *through <= applied);
        self.commits.drain(..count);
    }

    pub fn on_expensive_write(&mut self, now: Micros, heavy: ExpensiveWrite) {
        self.last_expensive_write = Some((now, Arc::new(heavy)));
    }

    /// `leader` leads `term`. The oldest request here has waited for `longest_wait`.
    pub fn on_leader(
        &mut self,
        now: Micros,
        leader: Member,
        term: Term,
        longest_wait: Micros,
    ) -> Option<LeaderChange> {
        self.quiet_since = now;
        self.leader_evidence.on_leader(now, leader, term, longest_wait)
    }

    /// This leader has committed a write.
    pub fn on_write_committed(&mut self, now: Micros, raft: &Raft, write: LeaderWrite) {
        self.count_quorum(now, raft, write.arrived_at);
        self.costs.commits += 1;
        if self.write_rounds.add(write.arrived_at, now) {
            self.costs.lower_bound.syncs += followers_for_quorum(raft) + 1;
        }
    }

    /// Adds to the lower bound for a request that arrived at this leader at `since` and needed a
    /// quorum.
    fn count_quorum(&mut self, now: Micros, raft: &Raft, since: Micros) {
        self.quiet_since = now;
        self.leader_evidence.on_progress();
        let is_new_round = self.leader_rounds.add(since, now);
        let others = followers_for_quorum(raft);
        if is_new_round && others > 0 {
            self.costs.lower_bound.quorum_messages += others + 1;
        }
    }

    /// Counts the messages without which a member would not notice in time that it is cut off.
    pub fn count_idle_time(&mut self, now: Micros, raft: &Raft, settings: &Settings) {
        // Use the longer of the failover goal and the election timeout. The timeout may exceed the
        // goal to avoid needless elections (rule R58).
        let timeout = Micros(raft.tuning().election_timeout_max_us);
        let span = settings.goals.failover.map_or(timeout, |goal| goal.max(timeout));
        if !raft.is_leader() || now < self.quiet_since + span {
            return;
        }
        self.quiet_since += span;
        let has_run = now < self.quiet_since + span;
        if has_run {
            let live = raft.followers().filter(|follower| !follower.suspect).count() as u64;
            self.costs.lower_bound.idle_messages += live + live.min(followers_for_quorum(raft));
        } else {
            self.quiet_since = now;
        }
    }

    /// Adds a request that ends now to the lower bound, and returns the breakdown of its latency.
    pub fn on_request_ended(
        &mut self,
        now: Micros,
        raft: &Raft,
        reads: Reads,
        ended: &FinishedRequest,
    ) -> RequestTimeline {
        let RequestProgress { arrived_at: since, dispatched_at: left_at, confirmation: confirmed } =
            ended.progress;
        let agreement = confirmed.or_else(|| self.commit_of(ended.index?));
        let is_free = ended.is_read && raft.is_leader() && reads == Reads::Lease;
        if agreement.is_none() {
            self.leader_evidence.on_failed_request(now.since(since));
        } else if !ended.is_avoidable {
            if !raft.is_leader() {
                self.count_follower_round(now, ended);
            } else if ended.is_read && !is_free {
                // A leader has counted its writes at their commit.
                self.count_quorum(now, raft, since);
            }
        }

        // A request that was neither committed nor confirmed has waited until now.
        let cluster = if raft.is_leader() { Bottleneck::Quorum } else { Bottleneck::Leader };
        let QuorumConfirmation { at: agreed_at, bottleneck: mut awaited, requests } =
            agreement.unwrap_or(QuorumConfirmation { at: now, bottleneck: cluster, requests: 1 });
        let left_at = left_at.unwrap_or(agreed_at).min(agreed_at);

        // The leader does not say what it waited for. If this member was syncing for most of that
        // time, its disk is the likely cause.
        let (sync_began, sync_ended) = match ended.log_write_started_at {
            Some(began) => (began, now),
            None => self.last_log_write_period,
        };
        let on_disk = sync_ended.min(agreed_at).since(sync_began.max(left_at));
        let was_mostly_syncing = on_disk + on_disk > agreed_at.since(left_at);
        if awaited == cluster && !ended.is_read && was_mostly_syncing {
            awaited = Bottleneck::Disk;
        }

        RequestTimeline {
            queue_time: left_at.since(since),
            consensus_time: agreed_at.since(left_at),
            bottleneck: awaited,
            apply_time: now.since(agreed_at),
            has_reached_quorum: agreement.is_some(),
            batch_size: if is_free { 0 } else { requests },
            saw_election: self.leader_evidence.leader_found_at() > since
                || raft.trusted_leader().is_none(),
            delayed_by: self.expensive_write_during(ended),
        }
    }

    /// The commit that had the entry at `index`.
    fn commit_of(&self, index: Index) -> Option<QuorumConfirmation> {
        let position = self.commits.partition_point(|(through, _)| *through < index);
        self.commits.get(position).map(|(_, agreement)| *agreement)
    }

    /// Adds a follower's request to the lower bound: one message to the leader, and for a read also
    /// the response. The response could carry the commits that the read needs, so a commit notice
    /// for a read does not count.
    fn count_follower_round(&mut self, now: Micros, ended: &FinishedRequest) {
        let since = ended.progress.arrived_at;
        if self.follower_rounds.add(since, now) {
            self.costs.lower_bound.follower_messages += 1;
        }
        if ended.is_read && self.read_rounds.add(since, now) {
            self.costs.lower_bound.follower_messages += 1;
        }
    }

    /// Another request's expensive write that was applied while this one waited.
    fn expensive_write_during(&self, ended: &FinishedRequest) -> Option<Arc<ExpensiveWrite>> {
        let (applied_at, heavy) = self.last_expensive_write.as_ref()?;
        let is_other = Some(heavy.index) != ended.index;
        (is_other && *applied_at > ended.progress.arrived_at).then(|| heavy.clone())
    }
}
