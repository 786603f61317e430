//! The evidence about one period, and the queries on it that all parts of a diagnosis use.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::Peer;
use laconic_history::names::is_local_url;
use laconic_history::{
    Etcd, Event, Evidence, ExitKind, Level, Link, MemberHistory, Period, ResourceKind, Slice,
};
use laconic_raft::Micros;

use super::advice::shell_quote;
use super::thresholds::{Delay, LONG_PAUSE};

pub const SECOND: Micros = Micros::from_seconds(1);
/// Something that is seen again within this time belongs to the same incident.
pub const MAX_INCIDENT_GAP: Micros = Micros::from_seconds(15);
/// kubelet waits at most five minutes before it starts a container again, and gRPC less.
pub const LONGEST_BACKOFF: Micros = Micros::from_seconds(330);
pub const MINUTE: Micros = Micros::from_seconds(60);
pub const HOUR: Micros = Micros::from_seconds(3_600);
pub const DAY: Micros = Micros::from_seconds(86_400);
/// An event up to this long before the period can be the cause of a trouble in the period.
pub const LOOKBACK: Micros = Micros::from_seconds(900);
/// A new member may be missing for this long before its first start.
const TIME_TO_JOIN: Micros = Micros::from_seconds(60);
/// A process is starved if its threads wait this many times as long for a CPU as they run.
const STARVATION_FACTOR: u64 = 100;

/// Whether a process has wanted a CPU throughout `slice`, and has got almost none. The thread that
/// measures pauses then stands still too, so the slice may show no pause.
fn is_starved(slice: &Slice) -> bool {
    let waited = slice.processor.run_queue_us;
    waited >= slice.period.length().0 && waited / STARVATION_FACTOR >= slice.processor.used_us
}

/// The evidence about one period.
pub struct Context<'a> {
    pub evidence: &'a Evidence,
    /// The part of the asked period for which there is evidence, in whole slices.
    pub period: Period,
    /// The latency goal in microseconds. A request that takes longer is slow.
    pub latency_goal_us: u64,
    /// Until when each new member was still joining.
    joined_at: BTreeMap<u8, Micros>,
}

fn joined_at(member: &MemberHistory) -> Option<Micros> {
    let events = member.slices.iter().flat_map(|slice| &slice.events);
    let mut later = events
        .skip_while(|(_, event)| !matches!(event, Event::Started { after: ExitKind::Never, .. }));
    later.find(|(_, event)| *event == Event::Ready).map(|(at, _)| *at)
}

impl<'a> Context<'a> {
    pub fn new(evidence: &'a Evidence, asked: Period) -> Context<'a> {
        let known = evidence.period();
        let asked = evidence.in_whole_slices(asked);
        let goal = evidence.members.iter().map(|member| member.latency_goal).max();
        let goal = goal.filter(|goal| goal.0 > 0).unwrap_or(MemberHistory::DEFAULT_LATENCY_GOAL);
        let joins = evidence.members.iter().filter_map(|it| Some((it.state.rank, joined_at(it)?)));
        let period = Period::new(asked.from.max(known.from), asked.until.min(known.until));
        let period = if asked.overlaps(known) { period } else { Period::default() };
        Context { evidence, period, latency_goal_us: goal.0, joined_at: joins.collect() }
    }

    /// Whether the period reaches to the moment at which the members were asked.
    pub fn is_now(&self) -> bool {
        self.evidence.is_live && self.reaches_the_end()
    }

    /// Whether the period lasts until the evidence was taken.
    pub fn reaches_the_end(&self) -> bool {
        self.period.until + SECOND >= self.evidence.period().until
    }

    /// The sources of the evidence, if the cluster is etcd.
    pub const fn etcd(&self) -> Option<&'a Etcd> {
        self.evidence.etcd.as_ref()
    }

    /// Whether the cluster is etcd, and no running member was asked.
    pub fn has_only_files(&self) -> bool {
        self.etcd().is_some_and(|etcd| etcd.sampled.is_none())
    }

    /// Chooses between the values for Laconic and for etcd. Advice for etcd must name nothing that
    /// etcd lacks.
    pub fn by_product<T>(&self, laconic: T, etcd: T) -> T {
        if self.etcd().is_some() { etcd } else { laconic }
    }

    /// The clients' requests in `sum`. The errors of an etcd also come from its logs and from the
    /// doctor's own probes, so they add none.
    pub fn requests_in(&self, sum: &Slice) -> u64 {
        self.by_product(sum.all_requests(), sum.total.requests)
    }

    /// Converts `delay`, which is relative to the latency goal, to microseconds for this cluster.
    pub const fn us(&self, delay: Delay) -> u64 {
        delay.under(self.latency_goal_us)
    }

    /// The time from [`LOOKBACK`] before the period up to `until`.
    pub const fn with_lookback(&self, until: Micros) -> Period {
        Period::new(self.period.from.since(LOOKBACK), until)
    }

    /// The slices of `member` up to the end of the period.
    pub fn history_until_end(&self, member: &'a MemberHistory) -> &'a [Slice] {
        member.during(Period::new(Micros(0), self.period.until))
    }

    /// The slices of all members up to the end of the period.
    pub fn past(&self) -> impl Iterator<Item = &'a Slice> {
        self.members().flat_map(|member| self.history_until_end(member))
    }

    /// The last second of the period.
    pub fn end(&self) -> Period {
        Period::new(self.period.until.since(SECOND), self.period.until)
    }

    pub fn members(&self) -> impl Iterator<Item = &'a MemberHistory> + use<'a> {
        self.evidence.members.iter()
    }

    /// The current members, also those without a history.
    pub fn peers(&self) -> impl Iterator<Item = (u8, &'a Peer)> + use<'a> {
        let peers =
            self.evidence.authoritative_member().into_iter().flat_map(|it| &it.state.members);
        peers.map(|(rank, peer)| (*rank, peer))
    }

    /// Whether the member with this `rank` has no vote.
    pub fn is_learner(&self, rank: u8) -> bool {
        self.peers().any(|(it, peer)| it == rank && peer.is_learner)
    }

    pub fn name(&self, rank: u8) -> String {
        self.evidence.name_of(rank)
    }

    /// The slices of `member` for the period, and a few around it. An incident at the period's edge
    /// is then judged as it would be in the middle.
    pub fn around(&self, member: &'a MemberHistory) -> &'a [Slice] {
        member.during(self.period.widened(MAX_INCIDENT_GAP, MAX_INCIDENT_GAP))
    }

    /// The `items` of an incident that are in the period, or all if it lies around the period.
    pub fn within<T: Copy>(&self, items: &[T], period: impl Fn(&T) -> Period) -> Vec<T> {
        let is_within = |item: &T| period(item).overlaps(self.period);
        let is_around = !items.iter().any(is_within);
        items.iter().copied().filter(|item| is_around || is_within(item)).collect()
    }

    /// The slices of the member with this rank that overlap `period`.
    pub fn during(&self, rank: u8, period: Period) -> &'a [Slice] {
        self.evidence.member(rank).map_or(&[], |member| member.during(period))
    }

    /// One slice for what all members have measured in `period`.
    pub fn sum(&self, period: Period) -> Slice {
        Slice::sum(self.members().flat_map(|member| member.during(period)))
    }

    /// Whether the member with this rank had not joined yet at `time`. That is no incident.
    pub fn is_joining(&self, rank: u8, time: Micros) -> bool {
        let is_before = |joined: &Micros| time < *joined && time + TIME_TO_JOIN > *joined;
        self.joined_at.get(&rank).is_some_and(is_before)
    }

    /// Whether the member with this `rank` has its own removal in its history, before about `time`.
    /// The member's links then say nothing about the others.
    pub fn was_removed(&self, rank: u8, time: Micros) -> bool {
        let is_own =
            |event: &Event| matches!(event, Event::Removed { rank: it, .. } if *it == rank);
        let slices =
            self.during(rank, Period::new(time.since(MAX_INCIDENT_GAP), time + MAX_INCIDENT_GAP));
        slices.iter().flat_map(|slice| &slice.events).any(|(_, event)| is_own(event))
    }

    /// Whether the process of `rank` lacked the CPU so much during `period` that this explains a
    /// `delay` which it, or a member that waited for it, has measured.
    pub fn lacked_cpu(&self, rank: u8, period: Period, delay: u64) -> bool {
        let slices = self.during(rank, period);
        let standstills = slices.iter().filter(|slice| is_starved(slice));
        let stood_still: u64 = standstills.map(|slice| slice.period.length().0).sum();

        slices.iter().any(|slice| {
            let processor = &slice.processor;
            let share = processor.paused_us as f64 / slice.period.length().0.max(1) as f64;
            // Many short pauses add up, but count for at most three times the longest one, because
            // the process makes progress in between.
            let repeated = ((share * delay as f64) as u64).min(3 * processor.longest_pause_us);
            let held_back = processor.run_queue_us.max(processor.throttled_us) as f64;
            let queued = (held_back / slice.period.seconds().max(1.0) / 8.0) as u64;
            2 * processor.longest_pause_us.max(repeated).max(queued).max(stood_still) >= delay
        })
    }

    /// Whether the threads of `rank` have waited for a CPU for a notable part of `period`.
    pub fn was_throttled(&self, rank: u8, period: Period) -> bool {
        self.during(rank, period).iter().any(|Slice { processor, period, .. }| {
            let waited = processor.run_queue_us.max(processor.throttled_us);
            4 * waited >= period.length().0
        })
    }

    /// Whether the member `rank` may have lacked entries that the others had, during its `slice`.
    pub fn is_behind(&self, rank: u8, slice: &Slice) -> bool {
        let own = slice.syncs.longest_us.max(slice.applying.longest_us);
        let others = self.members().flat_map(|member| member.during(slice.period));
        let links = others.filter_map(|slice| slice.links.get(&rank));
        let of_links = links.map(|link| link.down_us.max(link.longest_probe_us)).max();
        slice.standing.leaderless_us > 0 || own.max(of_links.unwrap_or(0)) >= self.us(LONG_PAUSE)
    }

    /// What the other members' links to `rank` showed in the last seconds of the period.
    pub fn latest_link_to(&self, rank: u8) -> Link {
        let period = self.end().widened(SECOND + SECOND, Micros(0));
        self.sum(period).links.remove(&rank).unwrap_or_default()
    }

    /// The members that any member took for the leader during `period`, or just before it.
    pub fn leaders(&self, period: Period) -> Vec<u8> {
        let mut leaders = Vec::new();
        for member in self.members() {
            let earlier =
                member.during(Period::new(period.from.since(MAX_INCIDENT_GAP), period.from));
            leaders.extend(earlier.iter().rev().find_map(|slice| slice.standing.leader));
            leaders.extend(member.during(period).iter().filter_map(|it| it.standing.leader));
        }
        leaders.sort_unstable();
        leaders.dedup();
        leaders
    }

    /// Whether the members reach each other through loopback: each has a local URL of its own.
    pub fn is_on_one_machine(&self) -> bool {
        let urls = self.peers().filter_map(|(_, peer)| peer.client_urls.first());
        BTreeSet::from_iter(urls.filter(|url| is_local_url(url))).len() == self.peers().count()
    }

    /// The first client URL of the member whose settings are trusted.
    pub fn endpoint(&self) -> Option<&'a str> {
        let state = &self.evidence.authoritative_member()?.state;
        state.members.get(&state.rank)?.client_urls.first().map(String::as_str)
    }

    /// The `--endpoints` flag for this cluster, preceded by a space, or empty if no URL is known.
    pub fn endpoints_flag(&self) -> String {
        let flag = |url: &str| format!(" --endpoints={}", shell_quote(url.as_bytes()));
        self.endpoint().map(flag).unwrap_or_default()
    }

    /// Whether a new member joined at about `time`. While it replays the log, it sees the cluster's
    /// former members.
    pub fn is_near_a_join(&self, time: Micros) -> bool {
        self.joined_at
            .values()
            .any(|joined| time + TIME_TO_JOIN > *joined && time < *joined + MAX_INCIDENT_GAP)
    }

    /// How full the quota of `member` was at the end of the period.
    pub fn quota_level(&self, member: &'a MemberHistory) -> Option<&'a Level> {
        self.history_until_end(member).last()?.levels.get(&ResourceKind::Quota)
    }

    /// The largest quota that a member had at the end of the period; 0 if none is known.
    pub fn largest_quota(&self) -> u64 {
        let levels = self.members().filter_map(|member| self.quota_level(member));
        levels.map(|level| level.limit).max().unwrap_or(0)
    }

    /// How many voters can fail without a loss of the quorum.
    pub fn spare_voters(&self) -> usize {
        self.peers().filter(|(_, peer)| !peer.is_learner).count().saturating_sub(1) / 2
    }
}
