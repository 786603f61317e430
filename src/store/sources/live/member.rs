//! Makes the history of one member from its answers and its metrics.

use laconic_common::Url;
use laconic_history::counts::Peer;
use laconic_history::{
    CompressedSlice, Event, ExitKind, History, LateStream, Level, MemberHistory, Period,
    ResourceKind, Slice, SlowRequests, Wait,
};
use laconic_mvcc::api::StatusResponse;
use laconic_mvcc::measure::LeaderChange;
use laconic_raft::Micros;

use super::links::IDLE_BYTES;
use super::probes::{Probes, RecentResults};
use crate::figures::Pages;
use crate::metrics::{Metrics, START_TIME};
use crate::pages::add_levels;
use crate::registry::Registry;

/// Watchers count as late only after this time, because each new watcher is behind for a moment.
const LATE_WATCHER_GRACE_PERIOD: Micros = Micros::from_seconds(5);
/// How long etcd lets a request wait that a leader has lost, with its default timers.
const REQUEST_TIMEOUT: Micros = Micros::from_seconds(7);

/// One sampling round: the facts that the slices of all members have in common.
pub struct Round {
    pub period: Period,
    /// The current members.
    pub ranks: Vec<u8>,
    /// The highest commit index at the start of the round.
    pub commit_index: u64,
    /// Whether a client has transferred the leadership during the round.
    pub has_leader_transfer: bool,
}

/// A member that is being sampled.
#[derive(Default)]
pub struct SampledMember {
    pub rank: u8,
    pub peer: Peer,
    /// The calls to the member, or `None` if it has no URL that can be called.
    pub probes: Option<Probes>,
    /// The URLs that may serve the member's metrics. Once one has served them, only that one is
    /// kept.
    pub metrics_urls: Vec<Url>,
    /// Why the member's last page could not be read.
    pub metrics_failure: Option<String>,
    pub page: Option<Metrics>,
    pub history: History,
    /// Whether the member's connection has failed since its last slice.
    has_failed: bool,
    /// The last leader that the member knew, with the term.
    leader: Option<(u8, u64)>,
    leaderless_time: Micros,
    /// Until when the requests can wait that a failed leader has lost.
    stalled_until: Micros,
    /// Since when a sync, a defragmentation and the delay of some watchers have lasted.
    syncing_since: Option<Micros>,
    defragmenting_since: Option<Micros>,
    late_since: Option<Micros>,
}

/// For how long something has lasted at the end of `period`, if it `holds` in that period.
fn condition_duration(since: &mut Option<Micros>, holds: bool, period: Period) -> u64 {
    *since = holds.then(|| since.unwrap_or(period.from));
    since.map_or(0, |since| period.until.since(since).0)
}

fn has_alarm(status: &StatusResponse, name: &str) -> bool {
    status.errors.iter().any(|error| error.contains(name))
}

impl SampledMember {
    pub fn new(
        rank: u8,
        peer: Peer,
        probes: Option<Probes>,
        metrics_urls: Vec<Url>,
    ) -> SampledMember {
        SampledMember { rank, peer, probes, metrics_urls, ..SampledMember::default() }
    }

    pub fn status(&self) -> Option<StatusResponse> {
        self.probes.as_ref()?.results().status.clone()
    }

    /// Why the member counts as missing now, if it does.
    pub fn absence(&self) -> Option<String> {
        match &self.probes {
            Some(probes) => probes.results().absence(),
            None if self.peer.client_urls.is_empty() => Some("it has not started yet".to_owned()),
            None => Some("its client URL leads to another member".to_owned()),
        }
    }

    /// The member's commit index, as far as it has reported that.
    pub fn commit_index(&self) -> u64 {
        self.status().map_or(0, |status| status.raft_index)
    }

    /// The member's slice for `round`, if the member has answered in it. Otherwise the member may
    /// be down, or its next slice covers this time too.
    pub fn end_slice(
        &mut self,
        round: &Round,
        mut recent: RecentResults,
        page: Option<Metrics>,
        registry: &mut Registry,
    ) -> Option<Slice> {
        self.has_failed |= recent.has_failed;
        if !recent.has_answered {
            return None;
        }
        let has_restarted = page.as_ref().zip(self.page.as_ref()).is_some_and(|(new, old)| {
            new.count(START_TIME).unwrap_or(0) > old.count(START_TIME).unwrap_or(u64::MAX - 1) + 1
        });
        let has_gap = std::mem::take(&mut self.has_failed) || has_restarted;
        let from = self.history.end().filter(|_| !has_gap).unwrap_or(round.period.from);
        let mut slice = std::mem::take(&mut recent.slice);
        slice.period = Period::new(from, round.period.until);
        self.add_statuses(&mut slice, &recent, round, registry);
        if has_restarted {
            let number = page.as_ref().and_then(|it| it.count(START_TIME)).unwrap_or(0) as u32;
            let started = Event::Started { after: ExitKind::Unknown, number, memory_kills: None };
            slice.events.splice(..0, [(from, started), (from + Micros(1), Event::Ready)]);
            self.page = None;
        }
        if let Some((current, before)) = page.as_ref().zip(self.page.take_if(|_| page.is_some())) {
            let others = round.ranks.iter().filter(|rank| **rank != self.rank);
            slice.links = others.map(|rank| (*rank, Default::default())).collect();
            let has_stalled = from < self.stalled_until || slice.shows_client_impact();
            let pages = Pages { current, increase: &current.since(&before), has_stalled };
            pages.fill(&mut slice, recent.reads, registry);
            add_slow_requests(&mut slice, &pages);
            self.add_unfinished_work(&mut slice, &pages, &before);
        }
        self.page = page.or(self.page.take());
        if let Some(page) = &self.page {
            add_levels(page, &mut slice);
        }
        Some(slice)
    }

    fn add_statuses(
        &mut self,
        slice: &mut Slice,
        recent: &RecentResults,
        round: &Round,
        registry: &mut Registry,
    ) {
        let length = slice.period.length().0;
        let each = length / recent.statuses.len().max(1) as u64;
        for (place, (_, status)) in (1..).zip(&recent.statuses) {
            if status.leader == 0 {
                slice.standing.leaderless_us += each;
                self.leaderless_time += Micros(each);
                continue;
            }
            let (to, term) = (registry.rank_of(status.leader), status.raft_term);
            let silence = std::mem::take(&mut self.leaderless_time);
            if let Some((from, _)) = self.leader.replace((to, term)).filter(|(_, it)| *it < term) {
                let at = slice.period.from + Micros(each * place - each / 2);
                let was_announced = round.has_leader_transfer;
                if !was_announced {
                    self.stalled_until = at + REQUEST_TIMEOUT;
                }
                let change = LeaderChange {
                    term,
                    from,
                    to,
                    at,
                    silence,
                    was_announced,
                    ..LeaderChange::default()
                };
                slice.events.push((at, Event::LeaderChanged { change }));
            }
        }
        let Some(status) = self.status() else { return };
        slice.standing.leader = (status.leader != 0).then(|| registry.rank_of(status.leader));
        slice.standing.no_space_us = if has_alarm(&status, "NOSPACE") { length } else { 0 };
        slice.standing.corrupt_us = if has_alarm(&status, "CORRUPT") { length } else { 0 };
        let size = status.db_size.unsigned_abs();
        let free = size.saturating_sub(status.db_size_in_use.unsigned_abs());
        slice
            .levels
            .insert(ResourceKind::Quota, Level::new(size, status.db_size_quota.max(0) as u64));
        slice.levels.insert(ResourceKind::FreePages, Level::new(free, 0));
        if !recent.statuses.is_empty() {
            let behind = round.commit_index.saturating_sub(status.raft_applied_index);
            slice.levels.insert(ResourceKind::Backlog, Level::new(behind, 0));
        }
    }

    /// Adds work that should have ended and has not. etcd's metrics count work only when it ends.
    fn add_unfinished_work(&mut self, slice: &mut Slice, pages: &Pages, before: &Metrics) {
        let is_set = |page: &Metrics, name| page.count(name) > Some(0);
        let holds = |name| is_set(before, name) && is_set(pages.current, name);
        let moment = Period::new(slice.period.until, slice.period.until);
        let is_defragmenting = is_set(pages.current, "etcd_disk_defrag_inflight");
        let defragmenting =
            condition_duration(&mut self.defragmenting_since, is_defragmenting, moment);
        let ended = pages.increase.work("etcd_disk_backend_defrag_duration_seconds").longest_us;
        slice.applying.longest_us = slice.applying.longest_us.max(defragmenting).max(ended);

        // A member that waits for its disk still receives messages, but sends none.
        let is_mute = slice.links.values().all(|link| link.sent_bytes < IDLE_BYTES);
        let is_asked = slice.links.values().any(|link| link.received_bytes >= IDLE_BYTES);
        let has_proposals =
            holds("etcd_server_is_leader") && holds("etcd_server_proposals_pending");
        let is_stalled = slice.syncs.count == 0 && is_mute && (is_asked || has_proposals);
        let is_syncing = is_stalled && !is_defragmenting;
        let syncing = condition_duration(&mut self.syncing_since, is_syncing, slice.period);
        slice.syncs.longest_us = slice.syncs.longest_us.max(syncing);

        let slow_watchers = "etcd_debugging_mvcc_slow_watcher_total";
        let late_us = condition_duration(&mut self.late_since, holds(slow_watchers), slice.period);
        if late_us >= LATE_WATCHER_GRACE_PERIOD.0 {
            let watchers = pages.current.count(slow_watchers).unwrap_or(0);
            let is_blocked = is_set(pages.current, "etcd_debugging_mvcc_pending_events_total");
            slice.late.push(LateStream { watchers, late_us, is_blocked, ..LateStream::default() });
        }
    }

    /// The member's slices from the time `since` on.
    pub fn slices(&self, since: Micros) -> Vec<Slice> {
        self.history.since(since).iter().map(CompressedSlice::unpack).collect()
    }
}

/// Adds the requests that etcd calls slow.
fn add_slow_requests(slice: &mut Slice, pages: &Pages) {
    // Cap the count at this member's own requests. Every member counts a slow apply, but only one
    // of them has the write's client.
    let slow =
        pages.increase.count("etcd_server_slow_apply_total").unwrap_or(0).min(slice.total.requests);
    let own: u64 = slice.slow.iter().map(|row| row.count).sum();
    if slow > own {
        let longest_us = MemberHistory::DEFAULT_LATENCY_GOAL.0;
        SlowRequests { wait: Wait::Leader, count: slow - own, longest_us }.add_to(&mut slice.slow);
    }
    slice.total.slow = slow.max(own);
}
