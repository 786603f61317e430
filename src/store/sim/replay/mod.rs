//! Runs the requests of a real cluster on its measured disks and links, to see what they would cost
//! with other settings or on another cluster.

use std::collections::BTreeMap;

use laconic_campaign::panics::catch;
use laconic_mvcc::api::{self, LeaseGrantRequest, PutRequest};
use laconic_mvcc::command::Write;
use laconic_mvcc::control::RequestKind;
use laconic_mvcc::node::Settings;
use laconic_mvcc::watch::Subscription;
use laconic_raft::{MemberSet, Micros};

use crate::cluster::{Cluster, FinishedRequest, Path, Setup};
use crate::judge::Call;
use crate::times::LatencyDistribution;
use crate::workload::{get, put, renewal};

/// Longer values are shortened to this size, because the simulator keeps every write in memory. The
/// reported traffic still counts their full size.
const MAX_VALUE_BYTES: u64 = 512;
/// The size of a put without its key and value, plus the size of the key that a replay uses.
const PUT_OVERHEAD_BYTES: u64 = 12;
/// The lease that all renewals are for. It outlasts any replay.
const LEASE: LeaseGrantRequest = LeaseGrantRequest { id: 1, ttl: 1_000_000 };
/// The time that the leader's controller needs to settle on its timers, in addition to twice the
/// failover goal.
const SETTLING_TIME: Micros = Micros::from_seconds(10);
/// A replay repeats its requests until it has made this many, so that its p99 is meaningful. It
/// also stops after `ENOUGH_TIMEOUTS` election timeouts, which give it enough heartbeats.
const ENOUGH_REQUESTS: usize = 1_500;
const ENOUGH_TIMEOUTS: u64 = 30;
/// How many leader crashes are simulated to find the longest failover.
const LEADER_CRASHES: u64 = 5;
const LONGEST_WAIT: Micros = Micros::from_seconds(300);

/// What a client asks for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request {
    /// A write.
    Write {
        /// The size of the write.
        bytes: u64,
        /// The members that have a watcher for the written key.
        watchers: MemberSet,
    },
    /// A linearizable read.
    Read,
    /// The renewal of a lease.
    Renewal {
        /// Whether authentication is on, so that the member first makes a linearizable read of the
        /// users.
        has_users: bool,
    },
}

/// One request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// When it arrives, counted from the start.
    pub at: Micros,
    /// The member that receives the request, as an index into [`Replay::machines`].
    pub member: usize,
    /// What it asks for.
    pub request: Request,
}

/// The machine of one voter.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The member's name.
    pub name: String,
    /// The measured fsync times of the member's disk.
    pub syncs: LatencyDistribution,
}

/// A cluster and its requests.
#[derive(Clone, Debug)]
pub struct Replay {
    /// The voters.
    pub machines: Vec<Machine>,
    /// The measured round trips between each pair of machines, keyed by their indices in
    /// `machines`, the lower one first.
    pub round_trips: BTreeMap<(usize, usize), LatencyDistribution>,
    /// The index of the leader in `machines`.
    pub leader: usize,
    /// The members' settings.
    pub settings: Settings,
    /// The requests, in the order of their times.
    pub arrivals: Vec<Arrival>,
    /// The length of the period in which the requests arrive.
    pub span: Micros,
}

/// What a [`Replay`] has cost.
#[derive(Clone, Debug, Default)]
pub struct ReplayResult {
    /// For how long it has run.
    pub length: Micros,
    /// The messages between the members.
    pub messages: u64,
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
    /// The leader's heartbeat interval at the end.
    pub heartbeat: Micros,
}

/// A key below a prefix that only these `watchers` watch.
fn key_for(watchers: MemberSet) -> String {
    let bits: u32 = watchers.iter().map(|member| 1 << member.rank()).sum();
    format!("{bits}/k")
}

impl Request {
    fn call(self) -> Call {
        match self {
            Request::Write { bytes, watchers } => {
                let length = bytes.saturating_sub(PUT_OVERHEAD_BYTES).min(MAX_VALUE_BYTES);
                let (key, value) = (key_for(watchers).into(), vec![b'v'; length as usize].into());
                let put = PutRequest { key, value, ..PutRequest::default() };
                Call::Write(Write::Keys(api::Request::Put(put).into()))
            }
            Request::Read => get(),
            Request::Renewal { has_users } => renewal(LEASE.id, has_users),
        }
    }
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
    /// A cluster whose leader and timers have settled.
    fn cluster(&self, seed: u64) -> Cluster {
        let setup = Setup {
            latency: Micros(10),
            sync: Micros(10),
            page_bytes: 512,
            ..Setup::calm(self.machines.len() as u64, self.settings.clone())
        };
        let mut cluster = Cluster::new(seed, setup);
        cluster.max_events = u64::MAX;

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
            host.sync_times = Some(machine.syncs.clone());
        }
        for (&(one, other), trips) in &self.round_trips {
            for link in [(one, other), (other, one)] {
                let delay = Micros(trips.median().0 / 2);
                cluster.paths.insert(link, Path { delay, ..Path::IDEAL });
                cluster.round_trips.insert(link, trips.clone());
            }
        }
        let settling = self.settings.goals.failover.map(|goal| SETTLING_TIME + goal + goal);
        cluster.run_for(settling.unwrap_or(self.settings.tuning.election_timeout_min()));
        cluster
    }

    /// Creates the watchers, which last until the result is dropped.
    fn watch(&self, cluster: &mut Cluster) -> Vec<Subscription> {
        let mut audiences = Vec::new();
        for arrival in &self.arrivals {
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

    /// Sends the recorded requests that arrive from the time `from` on, and runs until the end of
    /// the recorded period.
    fn send_recorded_requests(&self, cluster: &mut Cluster, from: Micros) {
        let start = cluster.now;
        for &Arrival { at, member, request } in self.arrivals.iter().filter(|it| it.at >= from) {
            cluster.at(start + at.since(from), move |cluster| cluster.ask(member, request.call()));
        }
        cluster.run_for(self.span.since(from));
    }

    fn repetition_count(&self) -> u64 {
        let for_requests = ENOUGH_REQUESTS / self.arrivals.len().max(1);
        let enough_time = ENOUGH_TIMEOUTS * self.settings.tuning.election_timeout_min_us;
        (for_requests as u64).min(enough_time / self.span.0.max(1)).max(1)
    }

    /// The bytes that each link has carried, including the bytes that were cut from long values.
    fn bytes(&self, cluster: &Cluster, passes: u64) -> BTreeMap<(usize, usize), u64> {
        let places = 0..self.machines.len();
        let mut bytes = BTreeMap::new();
        for from in places.clone() {
            for to in places.clone().filter(|to| *to != from) {
                bytes.insert((from, to), cluster.hosts[from].sent_bytes[to]);
            }
        }

        for arrival in &self.arrivals {
            let Request::Write { bytes: size, .. } = arrival.request else { continue };
            let lacking = passes * size.saturating_sub(PUT_OVERHEAD_BYTES + MAX_VALUE_BYTES);
            for (&(from, to), sum) in &mut bytes {
                if from == self.leader || (from, to) == (arrival.member, self.leader) {
                    *sum += lacking;
                }
            }
        }
        bytes
    }

    /// Runs the requests.
    ///
    /// # Errors
    /// What went wrong, such as a cluster without a leader.
    pub fn run(&self) -> Result<ReplayResult, String> {
        catch(|| {
            let mut cluster = self.cluster(0);
            let _watchers = self.watch(&mut cluster);
            // Warm up with the last quarter of the requests, so that the controller knows the
            // arrival pattern, as it would in the real cluster.
            self.send_recorded_requests(&mut cluster, Micros(self.span.0 / 4 * 3));

            cluster.counts.clear();
            cluster.finished_requests = Some(Vec::new());
            cluster.hosts.iter_mut().for_each(|host| host.sent_bytes = Default::default());
            let (start, passes) = (cluster.now, self.repetition_count());
            (0..passes).for_each(|_| self.send_recorded_requests(&mut cluster, Micros(0)));

            let leader = cluster.leader().unwrap_or(self.leader);
            let spent = ReplayResult {
                length: Micros(self.span.0 * passes),
                messages: cluster.count_of("messages"),
                syncs: cluster.count_of("syncs"),
                bytes: self.bytes(&cluster, passes),
                heartbeat: cluster.node(leader).raft().tuning().heartbeat_interval(),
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
