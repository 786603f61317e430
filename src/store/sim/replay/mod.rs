//! Runs the requests of a real cluster on its measured disks and links, to see what they would cost
//! with other settings or on another cluster.
//!
//! A [`Load`] has the requests, and `waiting` finds the clients in a sample of them. The `player`
//! sends the requests, after `sizes` has shrunk large values.

mod load;
mod player;
mod sizes;
#[cfg(test)]
mod tests;
mod waiting;

use std::collections::BTreeMap;

use laconic_campaign::panics::catch;
use laconic_mvcc::command::Write;
use laconic_mvcc::control::{LimitCompliance, RequestKind};
use laconic_mvcc::node::Settings;
use laconic_mvcc::watch::Subscription;
use laconic_raft::{MemberSet, Micros};
use laconic_util::bandwidth::Bandwidth;

pub use load::{Arrival, Load, Request, WaitingClient};
use player::{Played, Player};
use sizes::{LEASE, Scale, key_for};

use crate::cluster::{Cluster, FinishedRequest, Path, Setup};
use crate::judge::Call;
use crate::times::{LatencyDistribution, MeasuredDisk};
use crate::workload::put;

/// The time that the leader's controller needs to settle on its timers, in addition to twice the
/// failover goal.
const SETTLING_TIME: Micros = Micros::from_seconds(10);
/// A replay repeats its requests until it has made this many, so that its p99 is meaningful. It
/// also stops after `ENOUGH_TIMEOUTS` election timeouts, which give it enough heartbeats.
const ENOUGH_REQUESTS: u64 = 1_500;
const ENOUGH_TIMEOUTS: u64 = 30;
/// A leader decides once in 4 s whether writes wait for each other. It needs several such decisions
/// to approach a budget. A replay gives it these times before it counts.
const BATCHING_TIME: Micros = Micros::from_seconds(5);
const BUDGET_TIME: Micros = Micros::from_seconds(20);
/// The most requests of a usual size that a replay counts, or sends while its leader approaches a
/// budget. Waiting clients could otherwise send any number.
const MAX_COUNTED_WORK: u64 = 8_000;
const MAX_BUDGET_WORK: u64 = 40_000;
/// The server's timers count whole milliseconds, and fire about that late.
const TIMER_RESOLUTION: Micros = Micros::from_millis(1);
/// How many leader crashes are simulated to find the longest failover.
const LEADER_CRASHES: u64 = 5;
const LONGEST_WAIT: Micros = Micros::from_seconds(300);

/// The machine of one voter.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The member's name.
    pub name: String,
    /// The member's disk.
    pub disk: MeasuredDisk,
}

/// The link between two voters. Both directions are equal.
#[derive(Clone, Debug)]
pub struct MeasuredLink {
    /// Its round trips.
    pub round_trips: LatencyDistribution,
    /// Its bandwidth; `None` if that has no limit.
    pub bandwidth: Option<Bandwidth>,
}

/// A cluster and its requests.
#[derive(Clone, Debug)]
pub struct Replay {
    /// The voters.
    pub machines: Vec<Machine>,
    /// The link between each pair of machines, keyed by their indices in `machines`, the lower one
    /// first.
    pub links: BTreeMap<(usize, usize), MeasuredLink>,
    /// The index of the leader in `machines`.
    pub leader: usize,
    /// The members' settings.
    pub settings: Settings,
    /// The requests.
    pub load: Load,
    /// The time from a member's first input until it acts. It handles all inputs of that time
    /// together, so a longer time gives larger batches. [`Replay::SHORTEST_TURN`] suits a fast and
    /// idle machine.
    pub turn: Micros,
    /// Frames arrive only at multiples of this time, because real links and kernels deliver them in
    /// clumps. It is 0 if each arrives by itself.
    pub link_tick: Micros,
}

/// What a [`Replay`] has cost.
#[derive(Clone, Debug, Default)]
pub struct ReplayResult {
    /// For how long it has run.
    pub length: Micros,
    /// The messages between the members.
    pub messages: u64,
    /// Those of them with which followers have forwarded writes.
    pub forwards: u64,
    /// Those that only tell a follower of a commit.
    pub notices: u64,
    /// The syncs of their logs.
    pub syncs: u64,
    /// The bytes that each machine has sent to each other one.
    pub bytes: BTreeMap<(usize, usize), u64>,
    /// The time of each request, in ascending order.
    pub latencies: Vec<Micros>,
    /// The latency of each write, in ascending order.
    pub write_latencies: Vec<Micros>,
    /// The requests that have failed.
    pub failed: u64,
    /// The requests of the clients that wait for their answers.
    pub waiting_requests: u64,
    /// What the leader says at the end about each limit of its budget.
    pub compliance: Vec<LimitCompliance>,
    /// Whether the load was too heavy to let the leader settle on its budget.
    pub is_unsettled: bool,
    /// The leader's heartbeat interval at the end.
    pub heartbeat: Micros,
}

fn sorted_times<'a>(requests: impl Iterator<Item = &'a FinishedRequest>) -> Vec<Micros> {
    let mut times = Vec::from_iter(requests.map(|request| request.latency));
    times.sort_unstable();
    times
}

fn has_answered_all(cluster: &Cluster) -> bool {
    let mut processes = cluster.hosts.iter().flat_map(|host| &host.process);
    processes.all(|process| process.pending_calls.is_empty())
}

impl Replay {
    /// The shortest [`Replay::turn`].
    pub const SHORTEST_TURN: Micros = crate::process::TURN_LENGTH;

    /// A cluster whose leader and timers have settled.
    fn cluster(&self, seed: u64) -> Cluster {
        let scale = Scale::of(&self.load);
        let calm = Setup::calm(self.machines.len() as u64, scale.settings(&self.settings));
        let setup = Setup { latency: Micros(10), sync: Micros(10), page_bytes: 512, ..calm };
        let mut cluster = Cluster::new(seed, setup);
        cluster.max_events = u64::MAX;
        cluster.turn_length = self.turn;
        cluster.link_tick = self.link_tick;
        cluster.timer_delay = TIMER_RESOLUTION + self.turn;
        cluster.size_factor = scale.0;

        // Elect a leader before the network delays are applied, because the initial timers may be
        // too short for an election with those delays.
        let has_leader = |cluster: &Cluster| cluster.judge.commit() > 0;
        assert!(cluster.run_until(LONGEST_WAIT, has_leader), "no leader is elected");
        cluster.call(0, Call::Write(Write::Grant(LEASE))).expect("a calm cluster serves");
        let first = cluster.leader().expect("a calm cluster keeps its leader");
        if first != self.leader {
            let successor = MemberSet::only(cluster.hosts[self.leader].rank);
            cluster.input(first, |node, now| node.hand_over(now, successor));
            cluster.run_for(Micros::from_millis(100));
        }

        for (host, machine) in cluster.hosts.iter_mut().zip(&self.machines) {
            host.measured_disk = Some(machine.disk.clone());
            // The log's thread needs as long to act as the node's.
            host.sync_delay = self.turn;
        }
        for (&(one, other), MeasuredLink { round_trips, bandwidth }) in &self.links {
            // A measured round trip includes a turn of each member.
            let delay = Micros(round_trips.median().0 / 2).since(self.turn);
            let bytes_per_second = bandwidth.map_or(u64::MAX, |it| it.bytes_per_second() / scale.0);
            for link in [(one, other), (other, one)] {
                cluster.paths.insert(link, Path { delay, bytes_per_second, ..Path::IDEAL });
                cluster.round_trips.insert(link, round_trips.clone());
            }
        }
        let settling = self.settings.goals.failover.map(|goal| SETTLING_TIME + goal + goal);
        cluster.run_for(settling.unwrap_or(self.settings.tuning.election_timeout_min()));
        cluster
    }

    /// Creates the watchers, which last until the result is dropped.
    fn watch(&self, cluster: &mut Cluster) -> Vec<Subscription> {
        let mut audiences = Vec::new();
        for arrival in self.load.requests() {
            if let Request::Write { watchers, .. } = arrival.request
                && !audiences.contains(&watchers)
            {
                audiences.push(watchers);
            }
        }

        let mut subscriptions = Vec::new();
        for watchers in audiences {
            let hosts = watchers.iter().map(|member| member.rank());
            for host in hosts.filter(|host| *host < self.machines.len()) {
                subscriptions.push(cluster.wait_for_key(host, &key_for(watchers)));
            }
        }
        subscriptions
    }

    /// Plays until the leader knows the load, as it would in the real cluster. Returns whether it
    /// has had enough time to settle on its budget.
    fn warm_up(&self, player: &mut Player<'_>, cluster: &mut Cluster) -> bool {
        let (goals, quarter) = (self.settings.goals, Micros(self.load.span.0 / 4));
        if !goals.budget.is_empty() {
            return !player.play(cluster, BUDGET_TIME, MAX_BUDGET_WORK).was_cut_short;
        }

        let least = if goals.batch_wait > Micros(0) { BATCHING_TIME } else { Micros(0) };
        player.play(cluster, quarter.max(least), MAX_COUNTED_WORK / 2);
        true
    }

    /// For how long a replay counts: a whole number of the load's periods.
    fn length(&self, scale: Scale) -> Micros {
        let work: u64 = self.load.requests().map(|it| scale.work(it.request)).sum();
        let enough_time = ENOUGH_TIMEOUTS * self.settings.tuning.election_timeout_min_us;
        let periods = (ENOUGH_REQUESTS / work.max(1)).min(enough_time / self.load.span.0.max(1));
        Micros(self.load.span.0 * periods.max(1))
    }

    /// The bytes that each link has carried, including the bytes that were cut from large values.
    fn bytes(&self, cluster: &Cluster, played: &Played) -> BTreeMap<(usize, usize), u64> {
        let lacking = |from, to| {
            if from == self.leader {
                return played.lacking_bytes.values().sum();
            }
            played.lacking_bytes.get(&from).copied().filter(|_| to == self.leader).unwrap_or(0)
        };

        let links = self.links.keys().flat_map(|&(one, other)| [(one, other), (other, one)]);
        let bytes =
            |(from, to): (usize, usize)| cluster.hosts[from].sent_bytes[to] + lacking(from, to);
        links.map(|link| (link, bytes(link))).collect()
    }

    /// Runs the requests.
    ///
    /// # Errors
    /// What went wrong, such as a cluster without a leader.
    pub fn run(&self) -> Result<ReplayResult, String> {
        catch(|| {
            let mut cluster = self.cluster(0);
            let _watchers = self.watch(&mut cluster);
            let scale = Scale::of(&self.load);
            cluster.finished_requests = Some(Vec::new());
            let mut player = Player::new(&self.load, scale, cluster.now);
            let has_settled = self.warm_up(&mut player, &mut cluster);

            cluster.counts.clear();
            cluster.hosts.iter_mut().for_each(|host| host.sent_bytes = Default::default());
            let start = cluster.now;
            let played = player.play(&mut cluster, self.length(scale), MAX_COUNTED_WORK);

            let leader = cluster.node(cluster.leader().unwrap_or(self.leader));
            let controller = leader.budget_controller();
            let spent = ReplayResult {
                length: played.length.max(Micros(1)),
                messages: cluster.count_of("messages"),
                forwards: cluster.count_of("forwards"),
                notices: cluster.count_of("notices"),
                syncs: cluster.count_of("syncs"),
                bytes: self.bytes(&cluster, &played),
                waiting_requests: played.waiting_requests,
                heartbeat: leader.raft().tuning().heartbeat_interval(),
                compliance: controller.into_iter().flat_map(|it| it.compliance()).collect(),
                is_unsettled: !has_settled,
                ..ReplayResult::default()
            };

            // Wait for the pending requests too. If they were left out, a cluster that answers
            // nothing would seem fine.
            cluster.run_until(LONGEST_WAIT, has_answered_all);
            let mut served = cluster.finished_requests.take().unwrap_or_default();
            served.retain(|request| request.sent_at >= start);

            let writes = served.iter().filter(|it| it.kind == Some(RequestKind::Write));
            ReplayResult {
                latencies: sorted_times(served.iter()),
                write_latencies: sorted_times(writes),
                failed: served.iter().filter(|request| request.has_failed).count() as u64,
                ..spent
            }
        })
    }

    /// The longest simulated failover: the time from a power loss of the leader, just after all
    /// followers have heard from it, until the next leader commits. `None` if no new leader is
    /// elected.
    pub fn failover(&self) -> Option<Micros> {
        let trial = |seed| {
            let mut cluster = self.cluster(seed);
            let old = cluster.leader()?;
            cluster.call(old, put()).ok()?;
            let have_heard = |it: &Cluster| it.running().iter().all(|host| it.is_current(*host));
            cluster.run_until(LONGEST_WAIT, have_heard);

            let died_at = cluster.now;
            let last = cluster.node(old).raft().log().last_index();
            cluster.crash(old, true, LONGEST_WAIT + LONGEST_WAIT);
            let patience = Micros(ENOUGH_TIMEOUTS * self.settings.tuning.election_timeout_min_us);
            let is_replaced = cluster.run_until(patience, |it| it.judge.commit() > last);
            is_replaced.then(|| cluster.now.since(died_at))
        };

        if self.machines.len() < 3 {
            return None;
        }
        let trials = catch(|| (0..LEADER_CRASHES).map(trial).collect::<Option<Vec<_>>>());
        trials.ok()??.into_iter().max()
    }
}
