//! Samples all members on a thread of its own, and keeps their histories.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use laconic_common::client::connection::{self, Origin};
use laconic_common::{Failure, Url};
use laconic_history::counts::{Observation, Peer, member_name};
use laconic_history::{
    AbsentMember, CompressedSlice, Etcd, Evidence, MemberHistory, MetricTotals, Period, SplitSide,
    TimerFlags, unix_now,
};
use laconic_raft::Micros;
use laconic_util::lock::locked;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use super::cluster::{Cluster, FailedEndpoint, list_members, with_timeout};
use super::divergence::{Comparison, Position};
use super::member::{Round, SampledMember};
use super::probes::{Probes, Purpose, RecentResults, Target};
use super::watch::Watch;
use super::{heartbeats, links};
use crate::lifetime::{lifetime, totals};
use crate::metrics::Metrics;
use crate::registry::{Registry, member_of_alarm};

/// The length of a slice.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// The timeout for a metrics page. A page that takes longer would delay the next round.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1_800);
/// The time before the first slice. The first calls may be refused, and must not count as the
/// errors of clients.
const WARM_UP: Duration = Duration::from_millis(300);
/// For how long a budget waits for its first reads to end, and for its watch to begin.
const MAX_PREPARATION: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ROUNDS_PER_LIST: u32 = 15;

/// Samples a cluster until it is dropped.
pub struct Sampler(Arc<Mutex<State>>);

struct State {
    cluster: Cluster,
    purpose: Purpose,
    watch: Option<Watch>,
    registry: Registry,
    members: Vec<SampledMember>,
    comparison: Comparison,
    /// Each member's counters before the first slice, by rank.
    totals: BTreeMap<u8, MetricTotals>,
    /// The timers on the members' command lines, by their IDs.
    timer_flags: BTreeMap<u64, TimerFlags>,
    /// The time that the slices cover.
    sampled_period: Period,
    /// The highest commit index at the end of the sampled time.
    commit_index: u64,
    /// Whether a client moved the leadership in the last round.
    had_leader_transfer: bool,
}

type Page = Result<(Url, Metrics), String>;

/// Fetches the metrics page of each member, in the order of the members.
async fn fetch_pages(state: &Mutex<State>) -> Vec<Page> {
    let mut tasks = JoinSet::new();
    {
        let state = locked(state);
        for (place, member) in state.members.iter().enumerate() {
            let (cluster, id, urls) =
                (state.cluster.clone(), member.peer.id, member.metrics_urls.clone());
            tasks.spawn(async move {
                let page = timeout(PAGE_TIMEOUT, cluster.metrics(id, urls)).await;
                (place, page.unwrap_or_else(|_| Err("its page does not come in time".to_owned())))
            });
        }
    }
    let mut pages = tasks.join_all().await;
    pages.sort_by_key(|(place, _)| *place);
    pages.into_iter().map(|(_, page)| page).collect()
}

async fn refresh_members(state: &Mutex<State>, start: Instant) {
    let open = |it: &SampledMember| {
        it.probes.as_ref()?.results().connection().filter(|_| !it.peer.is_learner)
    };
    let connection =
        locked(state).members.iter().filter(|it| it.absence().is_none()).find_map(open);
    if let Some(connection) = connection
        && let Ok(listed) = with_timeout(PAGE_TIMEOUT, list_members(&connection)).await
    {
        let mut state = locked(state);
        state.cluster.members = listed.members;
        state.follow_members(start);
    }
}

async fn read_timer_flags(shared: Weak<Mutex<State>>) -> Option<()> {
    let cluster = locked(&*shared.upgrade()?).cluster.clone();
    let flags = cluster.timer_flags().await;
    locked(&*shared.upgrade()?).timer_flags = flags;
    Some(())
}

/// Waits until the sampler's own calls no longer disturb the sample.
async fn prepare(state: &Mutex<State>, start: Instant) {
    sleep(WARM_UP).await;
    while locked(state).is_preparing() && start.elapsed() < MAX_PREPARATION {
        sleep(POLL_INTERVAL).await;
    }
    locked(state).start_watch();
    let watch_began = Instant::now();
    while locked(state).watch.as_ref().is_some_and(Watch::is_starting)
        && watch_began.elapsed() < MAX_PREPARATION
    {
        sleep(POLL_INTERVAL).await;
    }
}

async fn run(shared: Weak<Mutex<State>>) -> Option<()> {
    let start = Instant::now();
    locked(&*shared.upgrade()?).follow_members(start);
    tokio::spawn(read_timer_flags(shared.clone()));
    prepare(&*shared.upgrade()?, start).await;
    // The wall clock can jump, so only the start is taken from it.
    let (began, began_at) = (Instant::now(), unix_now());
    locked(&*shared.upgrade()?).forget_preparation();
    let pages = fetch_pages(&*shared.upgrade()?).await;
    locked(&*shared.upgrade()?).begin(pages, began_at);
    for round in 1.. {
        sleep_until((began + round * SAMPLE_INTERVAL).into()).await;
        let state = shared.upgrade()?;
        let until = began_at + Micros(began.elapsed().as_micros() as u64);
        let recent = locked(&state).take_probe_results();
        locked(&state).count_writes();
        let pages = fetch_pages(&state).await;
        locked(&state).end_round(until, recent, pages);
        if round % ROUNDS_PER_LIST == 0 {
            refresh_members(&state, start).await;
        }
    }
    None
}

impl State {
    /// Starts and ends the calls, so that they go to the cluster's current members.
    fn follow_members(&mut self, start: Instant) {
        let mut listed = self.cluster.members.clone();
        listed.sort_by(|one, other| one.name.cmp(&other.name));
        let mut earlier = std::mem::take(&mut self.members);
        for member in listed {
            let old =
                earlier.iter().position(|it| it.peer.id == member.id).map(|it| earlier.remove(it));
            let is_same = |old: &SampledMember| {
                old.peer.client_urls == member.client_urls
                    && old.peer.is_learner == member.is_learner
            };
            if old.as_ref().is_some_and(is_same) {
                self.members.extend(old);
                continue;
            }
            let (id, is_learner, url) =
                (member.id, member.is_learner, self.cluster.url_of(&member));
            let token = self.cluster.token.clone();
            let target = url.clone().map(|url| Target { id, url, is_learner, token });
            let probes = target
                .map(|target| Probes::start(&self.cluster.access, target, start, self.purpose));
            let urls = self.cluster.metrics_urls.iter().cloned().chain(url).collect();
            let (name, client_urls) = (member.name, member.client_urls);
            let peer = Peer { id, is_learner, name, client_urls, round_trip: None };
            let mut new = SampledMember::new(self.registry.rank_of(id), peer, probes, urls);
            new.history = old.map(|old| old.history).unwrap_or_default();
            self.members.push(new);
        }
    }

    fn is_preparing(&self) -> bool {
        let mut probes = self.members.iter().filter_map(|member| member.probes.as_ref());
        self.purpose != Purpose::Diagnosis && probes.any(|it| it.results().is_reading())
    }

    /// Begins to watch the writes if that is wanted, at a follower if one answers.
    fn start_watch(&mut self) {
        let answering =
            self.members.iter().filter(|it| it.absence().is_none() && !it.peer.is_learner);
        let is_leader =
            |it: &&SampledMember| it.status().is_none_or(|own| own.leader == it.peer.id);
        let member =
            answering.min_by_key(is_leader).filter(|_| self.purpose == Purpose::CostsByWriter);
        self.watch = member.and_then(|member| {
            let listed = self.cluster.members.iter().find(|it| it.id == member.peer.id)?;
            let Cluster { access, token, .. } = self.cluster.clone();
            Some(Watch::start(access, self.cluster.url_of(listed)?, token, member.rank))
        });
    }

    fn forget_preparation(&self) {
        let probes = self.members.iter().filter_map(|member| member.probes.as_ref());
        probes.for_each(|probes| probes.results().forget());
        self.watch.iter().for_each(Watch::skip_round);
    }

    fn count_writes(&mut self) {
        let Some(watch) = &mut self.watch else { return };
        let member = self.members.iter().find(|member| member.rank == watch.writes.rank);
        if let Some(header) = member.and_then(|member| member.status()?.header) {
            watch.end_if_behind(header.revision);
        }
        watch.end_round();
    }

    /// Adds what only a sample for the costs shows.
    fn add_costs(&self, evidence: &mut Evidence) {
        let of_follower =
            |it: &SampledMember| heartbeats::interval(evidence, it.rank, &it.status()?);
        let heartbeat = self.members.iter().find_map(of_follower);

        let failure = match &self.watch {
            Some(watch) => watch.failure(),
            None => (self.purpose == Purpose::CostsByWriter).then(|| "no voter answers".to_owned()),
        };
        let etcd = evidence.etcd.get_or_insert_default();
        etcd.measured_heartbeat = heartbeat;
        etcd.has_only_early_reads = true;
        etcd.writes = self.watch.as_ref().filter(|_| failure.is_none()).map(|it| it.writes.clone());
        let problem =
            |cause| format!("The writers are unknown, because the watch has failed: {cause}");
        evidence.problems.extend(failure.map(problem));
    }

    fn take_probe_results(&self) -> Vec<RecentResults> {
        let take = |member: &SampledMember| Some(member.probes.as_ref()?.results().take());
        self.members.iter().map(|member| take(member).unwrap_or_default()).collect()
    }

    /// The metrics on these `pages`. Each member keeps the URL that has served its page.
    fn take_pages(&mut self, pages: Vec<Page>) -> Vec<Option<Metrics>> {
        let take = |(member, page): (&mut SampledMember, Page)| {
            member.metrics_failure = page.as_ref().err().cloned();
            let (url, metrics) = page.ok()?;
            member.metrics_urls = vec![url];
            Some(metrics)
        };
        self.members.iter_mut().zip(pages).map(take).collect()
    }

    fn begin(&mut self, pages: Vec<Page>, now: Micros) {
        self.sampled_period = Period::new(now, now);
        let pages = self.take_pages(pages);
        for (member, page) in self.members.iter_mut().zip(pages) {
            self.totals.extend(page.as_ref().map(|page| (member.rank, totals(page, now))));
            member.page = page;
        }
        self.commit_index = self.members.iter().map(SampledMember::commit_index).max().unwrap_or(0);
    }

    fn end_round(&mut self, until: Micros, recent: Vec<RecentResults>, pages: Vec<Page>) {
        let pages = self.take_pages(pages);
        let mut moments = BTreeMap::<u64, Vec<Position>>::new();
        for (member, recent) in self.members.iter().zip(&recent) {
            for (second, status) in &recent.statuses {
                let revision = status.header.as_ref().map_or(0, |header| header.revision);
                let position =
                    Position { rank: member.rank, applied: status.raft_applied_index, revision };
                moments.entry(*second).or_default().push(position);
            }
        }
        moments.values().for_each(|positions| self.comparison.add(positions));

        let moves = |page: &Option<Metrics>| {
            let started = page.iter().flat_map(|page| page.series("grpc_server_started_total"));
            started
                .filter(|(labels, _)| labels.contains("\"MoveLeader\""))
                .map(|(_, it)| it)
                .sum::<f64>()
        };
        let has_moved =
            self.members.iter().zip(&pages).any(|(it, new)| moves(new) > moves(&it.page));
        let committed = self.members.iter().map(SampledMember::commit_index).max().unwrap_or(0);
        let round = Round {
            period: Period::new(self.sampled_period.until, until),
            ranks: self.members.iter().map(|member| member.rank).collect(),
            commit_index: std::mem::replace(&mut self.commit_index, committed),
            has_leader_transfer: std::mem::replace(&mut self.had_leader_transfer, has_moved)
                || has_moved,
        };
        let mut slices = BTreeMap::new();
        for ((member, recent), page) in self.members.iter_mut().zip(recent).zip(pages) {
            let slice = member.end_slice(&round, recent, page, &mut self.registry);
            slices.extend(slice.map(|slice| (member.rank, slice)));
        }
        links::compare(&mut slices);
        for member in &mut self.members {
            if let Some(slice) = slices.get(&member.rank) {
                member.history.push(CompressedSlice::of(slice));
            }
        }
        self.sampled_period.until = until;
    }

    fn history_of(&self, member: &SampledMember, since: Micros) -> MemberHistory {
        let status = member.status().unwrap_or_default();
        let has_leader = match member.status() {
            Some(status) => status.leader != 0,
            None => {
                member.page.as_ref().is_none_or(|it| it.count("etcd_server_has_leader") > Some(0))
            }
        };
        let is_led = has_leader && member.absence().is_none();
        MemberHistory {
            state: Observation {
                cluster: format!("{:x}", self.cluster.id),
                rank: member.rank,
                members: self.members.iter().map(|it| (it.rank, it.peer.clone())).collect(),
                is_leader: is_led && status.leader == member.peer.id,
                is_leaderless: !is_led,
                ..Observation::default()
            },
            version: status.version,
            open_files: member.page.as_ref().and_then(|page| page.count("process_max_fds")),
            now: member.history.end().unwrap_or_default(),
            slices: member.slices(since),
            ..MemberHistory::default()
        }
    }

    fn corrupt_member(&self) -> Option<u8> {
        let alarms = self.members.iter().filter_map(SampledMember::status).flat_map(|it| it.errors);
        let id = alarms.filter(|it| it.contains("CORRUPT")).find_map(|it| member_of_alarm(&it))?;
        self.members.iter().find(|member| member.peer.id == id).map(|member| member.rank)
    }

    /// The cluster to which each member belongs, if the members are split into several.
    fn sides(&self) -> Vec<SplitSide> {
        let mut sides = self.cluster.foreign_sides.clone();
        sides.extend(self.members.iter().filter_map(|member| {
            let header = member.status()?.header?;
            let name = member_name(&member.peer.name, member.peer.id);
            Some(SplitSide { cluster: header.cluster_id, name, revision: header.revision })
        }));
        if sides.iter().all(|side| side.cluster == self.cluster.id) {
            return Vec::new();
        }

        sides.sort();
        sides.dedup_by_key(|side| (side.cluster, side.name.clone()));
        sides
    }

    fn summary(&self) -> Etcd {
        let pages = || self.members.iter().filter_map(|member| member.page.as_ref());
        let seconds =
            |page: &Metrics, name| page.count(name).filter(|it| *it > 0).map(Micros::from_seconds);
        let elections = pages().filter_map(|page| {
            Some((page.leader_changes()?, self.sampled_period.until.since(page.start_time()?)))
        });
        let compacted =
            pages().filter_map(|page| page.count("etcd_debugging_mvcc_compact_revision"));
        let lifetimes = self.members.iter().filter_map(|member| {
            let flags = self.timer_flags.get(&member.peer.id).copied();
            Some((member.rank, lifetime(member.page.as_ref()?, self.sampled_period.until, flags)))
        });
        Etcd {
            lifetimes: lifetimes.collect(),
            sampled: Some(self.sampled_period),
            measured: self
                .members
                .iter()
                .filter(|it| it.page.is_some())
                .map(|it| it.rank)
                .collect(),
            last_compaction: pages()
                .filter_map(|it| seconds(it, "etcd_debugging_mvcc_db_compaction_last"))
                .max(),
            was_never_compacted: compacted.max() == Some(0),
            earlier_elections: elections.max().filter(|(changes, _)| *changes > 0),
            diverged: self.comparison.diverged(),
            corrupt_member: self.corrupt_member(),
            sides: self.sides(),
            totals: self.totals.clone(),
            ..Etcd::default()
        }
    }

    /// Whether only this machine cannot reach `member`: its URL was not given, and it is connected
    /// to the others. A tunnel or a firewall often leads to just one member.
    fn is_out_of_reach(&self, member: &SampledMember, evidence: &Evidence) -> bool {
        let is_given =
            |failed: &FailedEndpoint| member.peer.client_urls.contains(&failed.url.to_string());
        let last = evidence.members.iter().filter_map(|other| other.slices.last());
        let links = Vec::from_iter(last.filter_map(|slice| slice.links.get(&member.rank)));
        member.history.end().is_none()
            && !self.cluster.failed_endpoints.iter().any(is_given)
            && !links.is_empty()
            && links.iter().all(|link| link.down_us == 0)
    }

    /// The given or advertised URLs at which another cluster answers. A member that was started
    /// alone on an empty directory keeps its own ID, and changes only that of its cluster.
    fn foreign_urls(&self) -> Vec<String> {
        let is_foreign = |member: &&SampledMember| {
            member
                .status()
                .and_then(|it| it.header)
                .is_some_and(|it| it.cluster_id != self.cluster.id)
        };
        let strays = self.members.iter().filter(is_foreign);
        let mut urls = self.cluster.foreign_endpoints.clone();
        urls.extend(strays.filter_map(|member| member.peer.client_urls.first().cloned()));
        urls.sort();
        urls.dedup();
        urls
    }

    fn evidence(&self, since: Micros) -> Evidence {
        let sampled = self.members.iter().filter(|member| member.history.end().is_some());
        let mut evidence = Evidence {
            members: sampled.map(|member| self.history_of(member, since)).collect(),
            foreign: self.foreign_urls(),
            is_live: true,
            etcd: Some(self.summary()),
            ..Evidence::default()
        };
        for member in &self.members {
            let name = member_name(&member.peer.name, member.peer.id);
            if let Some(reason) = member.absence() {
                evidence.problems.push(format!("{name} cannot be asked: {reason}"));
                if !self.is_out_of_reach(member, &evidence) {
                    evidence.absent.push(AbsentMember { rank: member.rank, reason });
                }
            } else if let (Some(failure), None) = (&member.metrics_failure, &member.page) {
                evidence.problems.push(format!("The metrics of {name} cannot be read: {failure}"));
            }
        }
        if self.members.iter().all(|member| member.absence().is_none()) {
            let is_advertised = |url: &Url| {
                self.members.iter().any(|it| it.peer.client_urls.contains(&url.to_string()))
            };
            for failed in &self.cluster.failed_endpoints {
                // An endpoint that answered with an etcd error is not dead. It may be a learner,
                // which refuses to list the members.
                if !is_advertised(&failed.url) && failed.origin != Origin::Etcd {
                    evidence.dead_endpoints.push(failed.line.clone());
                }
            }
        }
        if self.purpose != Purpose::Diagnosis {
            self.add_costs(&mut evidence);
        }
        evidence
    }
}

impl Sampler {
    /// Begins to sample `cluster`.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(cluster: Cluster, purpose: Purpose) -> Result<Sampler, Failure> {
        let state = Arc::new(Mutex::new(State {
            cluster,
            purpose,
            watch: None,
            registry: Registry::default(),
            members: Vec::new(),
            comparison: Comparison::default(),
            totals: BTreeMap::new(),
            timer_flags: BTreeMap::new(),
            sampled_period: Period::default(),
            commit_index: 0,
            had_leader_transfer: false,
        }));
        let (runtime, shared) = (connection::runtime()?, Arc::downgrade(&state));
        let thread = std::thread::Builder::new().name("sampler".into());
        let started = thread.spawn(move || runtime.block_on(run(shared)));
        started.map_err(|error| Failure::environment("cannot start", error))?;
        Ok(Sampler(state))
    }

    /// For how long the sampler has sampled. That grows in steps of two seconds.
    pub fn length(&self) -> Duration {
        Duration::from_micros(locked(&self.0).sampled_period.length().0)
    }

    /// What the sampler has sampled from the time `since` on.
    ///
    /// # Errors
    /// If no member has answered.
    pub fn evidence(&self, since: Micros) -> Result<Evidence, Failure> {
        let evidence = locked(&self.0).evidence(since);
        if evidence.members.is_empty() {
            return Err(Failure::Environment(evidence.problems.join("; ")));
        }
        Ok(evidence)
    }
}
