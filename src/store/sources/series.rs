//! Adds the history of the members' metrics to the evidence. A counter begins anew with each
//! process, and goes on through a gap in the scrapes.

use std::collections::BTreeMap;

use laconic_history::counts::{Observation, Peer};
use laconic_history::{
    DatedElection, ElectionCause, ErrorKind, Etcd, Event, Evidence, ExitKind, Failures,
    LifetimeMetrics, Link, MemberHistory, MetricTotals, Period, Silence, SilenceKind, Slice,
};
use laconic_raft::Micros;
use xxhash_rust::xxh3::xxh3_64;

use crate::coarsening::coarsen;
use crate::figures::Pages;
use crate::lifetime::{lifetime, totals};
use crate::metrics::{ACTIVE_PEERS, HAS_LEADER, Metrics, SYNCS, micros};
use crate::pages::{add_alarms, add_levels, add_missing_leader, is_whole};
use crate::registry::Registry;
use crate::samples::{SCRAPE_TIME, Target};

const SECOND: Micros = Micros::from_seconds(1);
/// Stalls above this bound of a bucket get a time. Shorter ones are harmless with etcd's default
/// timeout.
const LONG_STALL: (Micros, &str) = (Micros::from_millis(512), "le=\"0.512\"");
/// Of the pages between which nothing happens, about this many are kept.
const CALM_PAGES: u64 = 400;
/// A member is gone if the others were scraped for this much longer. Likewise, a link is down only
/// after this time, because each restart of a peer closes it for a moment.
const MIN_ABSENCE: Micros = Micros::from_seconds(60);
/// The longest usual time between two scrapes. Prometheus itself drops a series after this time.
const MAX_SCRAPE_AGE: Micros = Micros::from_seconds(300);
/// The most elections that get a time. A counter can claim any number, and each takes memory.
const MAX_DATED_ELECTIONS: u64 = 2_000;
/// With the default timers, a leader that exits without a transfer is replaced within this time. It
/// may be running again by then.
const ELECTION_AFTER_EXIT: Micros = Micros::from_seconds(3);
/// Members that restart within this time of each other are in a rollout.
const ROLLOUT_STEP: Micros = Micros::from_seconds(3_600);

/// The values of a page that change only if something happens whose time matters.
#[derive(Clone, Copy, PartialEq)]
pub struct Marks {
    /// Those that a restart or an election changes.
    pub of_leadership: [Option<u64>; 3],
    others: [u64; 4],
}

impl Marks {
    pub fn of(page: &Metrics) -> Marks {
        let long = |buckets, count| {
            let short = page.series(buckets).find(|(labels, _)| *labels == LONG_STALL.1);
            short.zip(page.get(count)).map_or(0, |((_, short), all)| (all - short) as u64)
        };
        Marks {
            of_leadership: [
                // The start time can vary by a second, because it is derived from the uptime.
                page.start_time().map(|start| start.0 / (10 * SECOND.0)),
                page.leader_changes(),
                page.count(HAS_LEADER),
            ],
            others: [
                long(
                    "etcd_disk_wal_fsync_duration_seconds_bucket",
                    "etcd_disk_wal_fsync_duration_seconds_count",
                ),
                long(
                    "etcd_disk_backend_commit_duration_seconds_bucket",
                    "etcd_disk_backend_commit_duration_seconds_count",
                ),
                page.failed_requests(),
                page.count(ACTIVE_PEERS).unwrap_or(0),
            ],
        }
    }
}

/// The pages of one member, by the time of their scrape.
#[derive(Default)]
struct Scrapes {
    name: String,
    pages: BTreeMap<Micros, Metrics>,
}

/// The time between two pages of a member.
struct Interval<'a> {
    /// The part of it in which the later page's process has run.
    period: Period,
    /// The part before that, if the member has restarted.
    downtime: Option<Period>,
    before: &'a Metrics,
    after: &'a Metrics,
    increase: Metrics,
    leader_changes: u64,
}

impl<'a> Interval<'a> {
    fn between(before: (&Micros, &'a Metrics), after: (&Micros, &'a Metrics)) -> Interval<'a> {
        let ((&from, before), (&until, after)) = (before, after);
        let syncs = |page: &Metrics| page.get(&format!("{SYNCS}_count"));
        let has_restarted = match before.start_time().zip(after.start_time()) {
            Some((old, new)) => new > old + SECOND + SECOND,
            None => {
                syncs(after) < syncs(before) || after.leader_changes() < before.leader_changes()
            }
        };

        let started = after.start_time().unwrap_or(from).clamp(from, until.since(Micros(1)));
        let earlier = if has_restarted { &before.after_restart() } else { before };
        let changes = |page: &Metrics| page.leader_changes().unwrap_or(0);
        Interval {
            period: Period::new(if has_restarted { started } else { from }, until),
            downtime: has_restarted.then(|| Period::new(from, started + Micros(1))),
            increase: after.since(earlier),
            leader_changes: changes(after).saturating_sub(changes(earlier)),
            before,
            after,
        }
    }

    fn slice(&self, member: &Member, registry: &mut Registry) -> Slice {
        let rank = member.rank;
        let mut slice = Slice { period: self.period, ..Slice::default() };
        let peers = || self.after.by_peer(ACTIVE_PEERS).filter(|it| !self.after.is_removed(it.0));
        slice.links = peers().map(|(id, _)| (registry.rank_of(id), Link::default())).collect();
        // An interval is too long to tie a cancelled call to a stall. The failed proposals count.
        let pages = Pages { current: self.after, increase: &self.increase, has_stalled: false };
        pages.fill(&mut slice, 0, registry);
        for (id, _) in peers() {
            if !member.misses(id, self.period) {
                slice.links.entry(registry.rank_of(id)).or_default().down_us = 0;
            }
        }

        add_levels(self.after, &mut slice);
        add_alarms(self.after, &mut slice);
        if [self.before, self.after].iter().all(|page| page.count(HAS_LEADER) == Some(0)) {
            slice.standing.leaderless_us = self.period.length().0;
        }
        slice.standing.leader = is_leader(self.after).then_some(rank);
        // Most failed proposals and reads have already been counted as failed calls.
        let kinds = [ErrorKind::Unavailable, ErrorKind::TimedOut];
        let calls = slice.count_errors(|row| kinds.contains(&row.kind));
        let count = self.increase.failed_requests().saturating_sub(calls);
        if count > 0 {
            let (kind, text) = (ErrorKind::Unavailable, "a proposal or a read has failed".into());
            Failures { kind, text, count, ..Failures::default() }.add_to(&mut slice.errors);
        }
        if self.downtime.is_some() {
            let from = self.period.from;
            let number = (from.0 / SECOND.0) as u32;
            let started = Event::Started { after: ExitKind::Unknown, number, memory_kills: None };
            slice.events.splice(..0, [(from, started), (from, Event::Ready)]);
        }
        slice
    }

    fn silences(&self, rank: u8) -> Vec<Silence> {
        let mut all = lifetime(&self.increase, self.period.until, None).silences(rank);
        all.retain(|silence| silence.above >= LONG_STALL.0);
        for silence in &mut all {
            // A histogram counts a job when it ends.
            silence.period = self.period.widened(silence.up_to, Micros(0));
        }
        all
    }
}

fn is_leader(page: &Metrics) -> bool {
    page.count("etcd_server_is_leader") > Some(0)
}

/// The times in which the member of `intervals` had no connection to a peer, by the peer's ID. Each
/// is measured as a whole, because the scrapes divide it into short intervals.
fn absences(intervals: &[Interval]) -> BTreeMap<u64, Vec<Period>> {
    let mut all = BTreeMap::<u64, Vec<Period>>::new();
    for Interval { period, before, after, .. } in intervals {
        let was_down = |id| before.by_peer(ACTIVE_PEERS).any(|it| it == (id, 0.0));
        for (id, _) in after.by_peer(ACTIVE_PEERS).filter(|it| it.1 == 0.0 && was_down(it.0)) {
            let runs = all.entry(id).or_default();
            let earlier = runs.pop_if(|run| run.until >= period.from);
            runs.push(earlier.map_or(*period, |run| run.joined(*period)));
        }
    }

    // An absence that fills a short history may have any length.
    let whole = intervals.iter().map(|it| it.period).reduce(Period::joined);
    for runs in all.values_mut() {
        runs.retain(|run| run.length() >= MIN_ABSENCE || Some(*run) == whole);
    }
    all
}

/// One member's part of the history.
struct Member<'a> {
    rank: u8,
    intervals: Vec<Interval<'a>>,
    absences: BTreeMap<u64, Vec<Period>>,
    /// When it was last scraped, if it is gone since.
    gone_at: Option<Micros>,
}

impl Member<'_> {
    /// Whether the interval with this `period` is part of a long absence of the peer `id`.
    fn misses(&self, id: u64, period: Period) -> bool {
        self.absences.get(&id).is_some_and(|runs| runs.iter().any(|run| run.overlaps(period)))
    }

    /// The times in which the member was down. Those of a leader include the election after them.
    fn downtimes(&self) -> impl Iterator<Item = Period> {
        let downtime = |it: &Interval| {
            let vacancy = if is_leader(it.before) { ELECTION_AFTER_EXIT } else { Micros(0) };
            Some(it.downtime?.widened(Micros(0), vacancy))
        };
        let gone = self.gone_at.map(|at| Period::new(at, Micros::NEVER));
        self.intervals.iter().filter_map(downtime).chain(gone)
    }

    /// The time of the member's last page up to `time`, if it led then.
    fn led_at(&self, time: Micros) -> Option<Micros> {
        let earlier =
            &self.intervals[..self.intervals.partition_point(|it| it.period.from <= time)];
        let last = earlier.last()?;
        let (at, page) = match last.downtime {
            _ if last.period.until <= time => (last.period.until, last.after),
            Some(_) => return None,
            None => (last.period.from, last.before),
        };
        is_leader(page).then_some(at)
    }
}

/// The cause of an election in `period`, as far as the restarts and the calls of `members` show it.
fn cause_of(members: &[Member], former: Option<u8>, period: Period) -> ElectionCause {
    let suspects = || members.iter().filter(|it| former.is_none_or(|former| former == it.rank));
    let near = period.widened(SECOND, SECOND);
    let Some(stopped) = suspects().find(|it| it.downtimes().any(|down| down.overlaps(near))) else {
        let mut intervals = suspects().flat_map(|member| &member.intervals);
        let is_moved = intervals.any(|it| it.period.overlaps(near) && it.increase.transfers() > 0);
        return if is_moved { ElectionCause::Transfer } else { ElectionCause::Unknown };
    };

    let around = period.widened(ROLLOUT_STEP, ROLLOUT_STEP);
    let others = members.iter().filter(|it| it.rank != stopped.rank);
    let mut restarts = others.flat_map(|member| &member.intervals).filter_map(|it| it.downtime);
    if restarts.any(|down| down.overlaps(around)) {
        ElectionCause::Rollout
    } else {
        ElectionCause::Restart
    }
}

/// How many elections a majority of the scraped `members` has counted in each interval. One member
/// alone also counts each time that it loses sight of the leader.
fn election_counts(members: &[Member]) -> Vec<(Period, u64)> {
    let mut counted = Vec::new();
    for member in members {
        let with_changes = member.intervals.iter().filter(|it| it.leader_changes > 0);
        counted.extend(with_changes.map(|it| (it.period, member.rank, it.leader_changes)));
    }
    counted.sort_unstable();

    // The intervals in which the members have counted one election overlap.
    let mut runs = Vec::<(Period, BTreeMap<u8, Vec<(Period, u64)>>)>::new();
    for (period, rank, changes) in counted {
        if runs.last().is_none_or(|(all, _)| all.until + SECOND < period.from) {
            runs.push((period, BTreeMap::new()));
        }
        let (all, by_member) = runs.last_mut().expect("there is a run");
        *all = all.joined(period);
        let changes = changes.min(period.length().0 / (SECOND.0 / 20) + 1);
        by_member.entry(rank).or_default().push((period, changes));
    }

    let sum = |list: &[(Period, u64)]| list.iter().map(|it| it.1).sum::<u64>();
    let mut counts = Vec::new();
    for (all, by_member) in runs {
        let has_run = |it: &&Member| it.intervals.iter().any(|own| own.period.overlaps(all));
        let witnesses = members.iter().filter(has_run).count();
        let mut sums = Vec::from_iter(by_member.values().map(|list| sum(list)));
        sums.sort_unstable();
        let agreed = sums.into_iter().nth_back(witnesses / 2);

        // A member whose disk stalls counts an election only afterwards.
        let lists = by_member.into_values().filter(|list| Some(sum(list)) == agreed);
        counts.extend(lists.min_by_key(|list| list[0].0.until).unwrap_or_default());
    }
    counts
}

/// The latest elections of `members`, and the number of those before them.
fn elections(members: &[Member]) -> (Vec<DatedElection>, u64) {
    let counts = election_counts(members);
    let undated = counts.iter().map(|it| it.1).sum::<u64>().saturating_sub(MAX_DATED_ELECTIONS);

    let (mut elections, mut to_skip) = (Vec::<DatedElection>::new(), undated);
    for (period, count) in counts {
        let skipped = count.min(to_skip);
        to_skip -= skipped;
        for _ in skipped..count {
            let leaders = members.iter().filter_map(|it| Some((it.led_at(period.from)?, it.rank)));
            let is_first = elections.last().is_none_or(|last| last.period != period);
            let former = leaders.max().filter(|_| is_first).map(|(_, rank)| rank);
            let cause = cause_of(members, former, period);
            elections.push(DatedElection { period, former, cause, former_delay: None });
        }
    }
    (elections, undated)
}

/// Adds the elections and the silences of the metrics to those of the logs, which are more exact.
fn add_unlogged(etcd: &mut Etcd, elections: Vec<DatedElection>, silences: Vec<Silence>) {
    let mut logged = etcd.elections.clone();
    for election in elections {
        let near = election.period.widened(SECOND, SECOND);
        match logged.iter().position(|it| it.period.overlaps(near)) {
            Some(place) => drop(logged.remove(place)),
            None => etcd.elections.push(election),
        }
    }
    etcd.elections.sort_by_key(|election| election.period.until);

    let is_logged = |silence: &Silence| {
        let syncs = etcd.silences.iter().filter(|it| it.kind == SilenceKind::Sync);
        let mut own = syncs.filter(|it| (it.rank, it.kind) == (silence.rank, silence.kind));
        own.any(|it| it.period.overlaps(silence.period) && it.up_to >= silence.above)
    };
    let new = Vec::from_iter(silences.into_iter().filter(|it| !is_logged(it)));
    etcd.silences.extend(new);
}

/// The pages of each member by its ID, without most of those between which nothing happens. One
/// member can have several targets, and one target several members.
fn by_member(histories: BTreeMap<Target, BTreeMap<Micros, Metrics>>) -> BTreeMap<u64, Scrapes> {
    let mut members = BTreeMap::<u64, Scrapes>::new();
    for (target, pages) in histories {
        let name = target.name();
        let mut id = xxh3_64(name.as_deref().unwrap_or_default().as_bytes());
        for (at, page) in pages.into_iter().filter(|(_, page)| page.is_of_server()) {
            id = page.member_id().unwrap_or(id);
            let member = members.entry(id).or_default();
            let at = page.get(SCRAPE_TIME).map_or(at, micros);
            if member.pages.last_key_value().is_none_or(|(last, _)| *last <= at) {
                member.name = name.clone().unwrap_or_else(|| format!("{id:x}"));
            }
            let known = member.pages.entry(at).or_default();
            if known.len() < page.len() {
                *known = page;
            }
        }
    }

    for Scrapes { pages, .. } in members.values_mut() {
        let marks = Vec::from_iter(pages.iter().map(|(at, page)| (*at, Marks::of(page))));
        let calm_step = marks[marks.len() - 1].0.since(marks[0].0).0 / CALM_PAGES;
        let mut kept_at = marks[0].0;
        for three in marks.windows(3) {
            let [(_, before), (at, own), (next, after)] = [three[0], three[1], three[2]];
            if before == own && own == after && next.since(kept_at).0 <= calm_step {
                pages.remove(&at);
            } else {
                kept_at = at;
            }
        }
    }
    members
}

/// Adds the `slices` of the member `rank` to `evidence`, where that has none of a better source.
fn add_slices(evidence: &mut Evidence, rank: u8, mut slices: Vec<Slice>) {
    if evidence.member(rank).is_none() {
        let state = Observation { rank, is_leaderless: true, ..Observation::default() };
        evidence.members.push(MemberHistory { state, ..MemberHistory::default() });
    }
    let member = evidence.members.iter_mut().find(|it| it.state.rank == rank).expect("it is there");
    let known = member.slices.iter().map(|slice| slice.period).reduce(Period::joined);
    for slice in slices.iter_mut().filter(|it| known.is_some_and(|known| known.overlaps(it.period)))
    {
        // Keep the part of the slice that is outside, because a gap would look like a downtime.
        let (known, Period { from, until }) = (known.unwrap_or_default(), slice.period);
        let period = if from < known.from {
            Period::new(from, known.from)
        } else {
            Period::new(known.until, until)
        };
        *slice = Slice { period, levels: std::mem::take(&mut slice.levels), ..Slice::default() };
    }
    slices.retain(|slice| slice.period.length() > Micros(0));
    // A live sample begins a little after the last scrape, which is no downtime either.
    if let Some((last, known)) = slices.last().zip(known).filter(|_| evidence.is_live) {
        let from = last.period.until;
        if from < known.from && known.from <= from + MAX_SCRAPE_AGE {
            let (period, levels) = (Period::new(from, known.from), last.levels.clone());
            slices.push(Slice { period, levels, ..Slice::default() });
        }
    }
    member.slices.extend(slices);
    member.slices.sort_by_key(|slice| slice.period);
    coarsen(&mut member.slices);
    member.now = member.slices.last().map_or(member.now, |last| last.period.until);
}

/// Adds the sums over the history of `member`, and what its last page shows.
fn add_sums(evidence: &mut Evidence, member: &Member) {
    let (first, last) = (&member.intervals[0], &member.intervals[member.intervals.len() - 1]);
    let period = first.period.joined(last.period);
    let mut increase = Metrics::default();
    member.intervals.iter().for_each(|interval| increase.add(&interval.increase));
    if member.gone_at.is_none() && !evidence.is_live {
        add_missing_leader(evidence, member.rank, last.after, last.period);
    }

    let etcd = evidence.etcd.get_or_insert_default();
    let flags = etcd.lifetimes.get(&member.rank).and_then(|life| life.flags);
    let sums = lifetime(&increase, period.until, None);
    let life = LifetimeMetrics {
        from: period.from,
        length: period.length(),
        syncs: sums.syncs,
        syncs_above: sums.syncs_above,
        commits: sums.commits,
        commits_above: sums.commits_above,
        late_heartbeats: sums.late_heartbeats,
        ..lifetime(last.after, period.until, flags)
    };
    etcd.lifetimes.insert(member.rank, life);

    // Only the last page shows the present, and only if its member is still there.
    let at = period.until.since(SECOND);
    let now =
        if member.gone_at.is_none() { totals(last.after, at) } else { MetricTotals::default() };
    let lasting = |mut peers: Vec<u64>| {
        peers.retain(|id| member.misses(*id, last.period));
        peers
    };
    let counters = MetricTotals {
        unapplied_entries: now.unapplied_entries,
        missing_peers: lasting(now.missing_peers),
        doubtful_peers: lasting(now.doubtful_peers),
        ..totals(&increase, at)
    };
    etcd.totals.insert(member.rank, counters);
    if !etcd.measured.contains(&member.rank) {
        etcd.measured.push(member.rank);
    }
}

/// The times in which some member was scraped, or ran through a gap in the scrapes.
fn covered(members: &[Member]) -> Vec<Period> {
    let intervals = members.iter().flat_map(|member| &member.intervals);
    let mut all = Vec::from_iter(intervals.map(|interval| interval.period));
    all.sort_unstable();
    all.dedup_by(|next, run| {
        let is_joined = next.from <= run.until;
        if is_joined {
            *run = run.joined(*next);
        }
        is_joined
    });
    all
}

/// Adds the members of these `histories` to `evidence`. They should reach to `asked_until`.
///
/// # Errors
/// If no member has two pages, or if the other evidence is of another cluster.
pub fn add_series(
    evidence: &mut Evidence,
    histories: BTreeMap<Target, BTreeMap<Micros, Metrics>>,
    asked_until: Option<Micros>,
) -> Result<(), String> {
    let mut all = Vec::from_iter(by_member(histories));
    all.retain(|(_, scrapes)| scrapes.pages.len() > 1);
    all.sort_by(|one, other| one.1.name.cmp(&other.1.name));
    let last_at = |scrapes: &Scrapes| *scrapes.pages.keys().next_back().expect("it has pages");
    let end = all.iter().map(|(_, scrapes)| last_at(scrapes)).max();
    let end = end.ok_or("no member of etcd was scraped twice in this period")?;

    let known = evidence.authoritative_member().map(|it| it.state.members.clone());
    let mut peers = known.unwrap_or_default();
    if evidence.is_live && !all.iter().any(|(id, _)| peers.values().any(|peer| peer.id == *id)) {
        return Err("the series are of another cluster than --endpoints".to_owned());
    }

    let is_gone = |scrapes: &Scrapes| last_at(scrapes) + MIN_ABSENCE + MIN_ABSENCE < end;
    let present = all.iter().map(|(_, scrapes)| scrapes).filter(|scrapes| !is_gone(scrapes));
    let latest = Vec::from_iter(present.map(|it| totals(&it.pages[&last_at(it)], end)));

    let mut registry = Registry::of(evidence);
    let (mut members, mut own_peers) = (Vec::new(), Vec::new());
    for (id, scrapes) in &all {
        let pairs = scrapes.pages.iter().zip(scrapes.pages.iter().skip(1));
        let intervals = Vec::from_iter(pairs.map(|(one, next)| Interval::between(one, next)));
        let gone_at = is_gone(scrapes).then(|| last_at(scrapes));
        let rank = registry.rank_of(*id);
        members.push(Member { rank, absences: absences(&intervals), intervals, gone_at });

        // A member that is gone still belongs to the cluster while the others wait for it.
        // Older versions wait for a removed member too. But a member whose series have ended,
        // and left an even number, has no successor.
        let is_awaited = latest.iter().any(|it| {
            it.missing_peers.contains(id)
                || (it.doubtful_peers.contains(id) && latest.len().is_multiple_of(2))
        });
        let peer = Peer { id: *id, name: scrapes.name.clone(), ..Peer::default() };
        if (gone_at.is_none() || is_awaited) && !evidence.is_live {
            peers.entry(rank).or_insert_with(|| peer.clone());
        }
        own_peers.push((rank, peer));
    }

    for member in &members {
        let slices = member.intervals.iter().map(|it| it.slice(member, &mut registry));
        add_slices(evidence, member.rank, slices.collect());
        add_sums(evidence, member);
    }
    for MemberHistory { state, .. } in &mut evidence.members {
        // A former member still needs its name.
        let own = own_peers.iter().filter(|(rank, _)| *rank == state.rank).cloned();
        for (rank, peer) in peers.clone().into_iter().chain(own) {
            state.members.entry(rank).or_insert(peer);
        }
    }
    evidence.members.sort_by_key(|member| member.state.rank);

    let etcd = evidence.etcd.get_or_insert_default();
    let of_member =
        |it: &Member| Vec::from_iter(it.intervals.iter().flat_map(|own| own.silences(it.rank)));
    let (dated, undated) = elections(&members);
    etcd.undated_elections = undated;
    add_unlogged(etcd, dated, members.iter().flat_map(of_member).collect());
    etcd.scraped = covered(&members);
    // If all members are down, none is left to miss the others.
    let late_end = asked_until.filter(|until| end + MAX_SCRAPE_AGE < *until);
    etcd.unscraped = late_end.map(|until| Period::new(end, until));
    let shows_health = all.iter().all(|(_, scrapes)| scrapes.pages.values().any(is_whole));
    etcd.is_inconclusive = !shows_health && (etcd.is_inconclusive || etcd.logged.is_empty());
    Ok(())
}
