//! One run in an environment, and what its clients notice.

use std::collections::BTreeMap;

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::api::LeaseGrantRequest;
use laconic_mvcc::command::Write;
use laconic_mvcc::control::{Goals, RequestKind};
use laconic_mvcc::node::Settings;
use laconic_raft::tuning::{FanOut, Reads};
use laconic_raft::{MemberSet, Micros};
use laconic_util::percentile::of_unsorted;

use super::environment::{Client, Environment, Incident};
use super::optimisation::{Measure, Optimisation};
use crate::cluster::{Cluster, FinishedRequest, Setup};
use crate::judge::Call;
use crate::workload::{get, put_of, renewal};

/// The number of pairs of runs, with and without an optimisation, that a comparison needs. Chance
/// can favour either side of one pair. So a difference counts only if the best run with the
/// optimisation is still worse than the worst run without it.
pub const RUN_PAIRS: u64 = 6;

/// Times from the start of the load: leadership has settled on a member by `SETTLED_AT`, the
/// incident happens at `INCIDENT_AT` or a little later, and the load stops at `END`.
const SETTLED_AT: Micros = Micros::from_seconds(30);
const INCIDENT_AT: Micros = Micros::from_seconds(42);
const END: Micros = Micros::from_seconds(52);
/// An outage depends on the time since the last heartbeat, which random delays hardly change. So
/// the incident of each further pair of runs happens this much later than that of the pair before.
const INCIDENT_SHIFT: Micros = Micros::from_millis(130);
/// The first leader's controller measures the links for this long before the load begins.
const WARM_UP: Micros = Micros::from_seconds(8);
const LEASE: LeaseGrantRequest = LeaseGrantRequest { id: 1, ttl: 5 };
const RENEWAL_GAP: Micros = Micros::from_seconds(1);
const HICCUP: Micros = Micros::from_millis(100);
const HICCUP_GAP: Micros = Micros::from_seconds(2);
const PROXY_RESTART: Micros = Micros::from_millis(200);
const DOWNTIME: Micros = Micros::from_seconds(4);
/// From the start of the incident, each client sends this many further requests at regular times.
const REGULAR_REQUESTS: u64 = 6;
const REGULAR_GAP: Micros = Micros::from_millis(500);

/// What the clients have noticed in one run.
#[derive(Clone, Debug)]
pub struct ClientObservations {
    /// The value of each measure: a count, or a time in microseconds. Lower is always better.
    pub values: BTreeMap<Measure, u64>,
    /// The host that led when the incident came.
    pub leader: Option<usize>,
    /// The host that leads at the end, if the incident has caused an election.
    pub successor: Option<usize>,
}

/// A finished run.
pub struct Run {
    pub cluster: Cluster,
    pub observations: ClientObservations,
}

/// How a run differs from the others in its environment.
#[derive(Clone, Copy, Debug)]
pub struct Variant<'a> {
    pub without: &'a [Optimisation],
    /// The seed for the random delays, which also shifts the incident. Both runs of a pair get the
    /// same requests.
    pub delays: u64,
    pub has_story: bool,
}

impl Variant<'_> {
    /// The time from the start of the load to the incident.
    fn incident_at(self) -> Micros {
        INCIDENT_AT + Micros(self.delays % RUN_PAIRS * INCIDENT_SHIFT.0)
    }
}

fn settings(environment: &Environment, without: &[Optimisation]) -> Settings {
    let mut settings = Settings::for_goals(Goals::FAILOVER, environment.batch_wait);
    settings.tuning.reads = if environment.has_lease_reads { Reads::Lease } else { Reads::Confirm };
    settings.has_leader_placement = !without.contains(&Optimisation::Placement);
    settings.has_early_commits = !without.contains(&Optimisation::EarlyAnswer);
    if !without.contains(&Optimisation::Budget) {
        settings.goals.budget = environment.budget;
    }
    if without.contains(&Optimisation::BareQuorum) {
        settings.tuning.fan_out = FanOut::Star;
    }
    settings
}

/// A cluster in `environment` whose leader is host 0.
fn start(environment: &Environment, variant: Variant<'_>) -> Cluster {
    let members = environment.syncs.len() as u64;
    let calm = Setup::calm(members, settings(environment, variant.without));
    let setup = Setup { sync: Micros(200), page_bytes: 512, ..calm };
    let mut cluster = Cluster::new(environment.seed ^ variant.delays << 48, setup);
    cluster.event_log = variant.has_story.then(|| format!("{environment:?}\n{variant:?}\n"));
    cluster.reports_refusals = !variant.without.contains(&Optimisation::QuickFailover);
    cluster.has_users = environment.has_users;

    cluster.run_for(Micros::from_seconds(3));
    let first = cluster.leader().expect("a calm cluster has a leader");
    if first != 0 {
        let successor = MemberSet::only(cluster.hosts[0].rank);
        cluster.input(first, |node, now| node.hand_over(now, successor));
    }
    cluster.run_for(Micros::from_millis(100));

    cluster.paths = environment.paths.clone();
    for (host, sync) in cluster.hosts.iter_mut().zip(&environment.syncs) {
        host.sync_delay = *sync;
    }
    cluster.run_for(WARM_UP);
    assert_eq!(cluster.leader(), Some(0), "an idle cluster changes its leader");
    cluster.call(0, Call::Write(Write::Grant(LEASE))).expect("an idle cluster serves");
    cluster
}

impl Cluster {
    /// At `time`, sends `call` to `host`, or to the next host if that one is down.
    fn send_at(&mut self, time: Micros, host: usize, call: Call) {
        self.at(time, move |cluster| {
            let count = cluster.hosts.len();
            let mut hosts = (host..host + count).map(|host| host % count);
            if let Some(host) = hosts.find(|host| cluster.incarnation(*host).is_some()) {
                cluster.ask(host, call);
            }
        });
    }

    fn schedule_load(&mut self, environment: &Environment, incident_at: Micros) {
        let start = self.now;
        let mut random = RandomStream::new(environment.seed, "arrivals", 0);
        for &Client { host, kind, per_second, bytes } in &environment.clients {
            let call = if kind == RequestKind::Write { put_of(bytes) } else { get() };
            // With random arrivals alone, a short incident might affect no request at all, and the
            // longest wait would depend on when the next request happens to come.
            for turn in 0..REGULAR_REQUESTS {
                let at = start + incident_at + Micros(1 + turn * REGULAR_GAP.0);
                self.send_at(at, host, call.clone());
            }
            for _ in 0..per_second * END.0 / 1_000_000 {
                self.send_at(start + Micros(random.below(END.0)), host, call.clone());
            }
        }

        // The renewals outlast the load, so that the lease need not expire before the run ends.
        let end = END + self.setup.settings.request_timeout;
        for at in (0..end.0).step_by(RENEWAL_GAP.0 as usize) {
            let call = renewal(LEASE.id, environment.has_users);
            self.send_at(start + Micros(at), environment.lease_holder, call);
        }

        if let Some(host) = environment.has_hiccups {
            for _ in 0..END.0 / HICCUP_GAP.0 {
                let at = start + Micros(random.below(END.0));
                self.at(at, move |cluster| cluster.pause(host, at + HICCUP));
            }
        }
    }

    /// How many leaders there have been, not counting deliberate transfers of leadership towards
    /// the clients.
    fn elected_leaders(&self) -> u64 {
        let chosen =
            self.count_of("moves of the lead for speed") + self.count_of("such moves undone");
        (self.judge.leaders.len() as u64).saturating_sub(chosen)
    }

    fn inject_incident(&mut self, incident: &Incident) {
        match *incident {
            Incident::StalledDisks(ref hosts, length) => {
                for &host in hosts {
                    self.hosts[host].stalled_until = self.now + length;
                }
            }
            Incident::RestartedProxy(host) => self.restart_proxy(host, PROXY_RESTART),
            Incident::Pause(host, length) => self.pause(host, self.now + length),
            Incident::Kill(host) => self.crash(host, false, DOWNTIME),
            Incident::PowerLoss(host) => self.crash(host, true, DOWNTIME),
        }
    }
}

/// That percentile of the latencies of these requests; 0 if there are none.
fn percentile<'a>(requests: impl Iterator<Item = &'a FinishedRequest>, percent: u8) -> u64 {
    let mut times = Vec::from_iter(requests.map(|request| request.latency.0));
    of_unsorted(&mut times, f64::from(percent) / 100.0).unwrap_or(0)
}

/// The measures of the requests before the incident, and of those after it.
fn measure_requests(
    served: &[FinishedRequest],
    start: Micros,
    incident_at: Micros,
    clients: &[Client],
) -> BTreeMap<Measure, u64> {
    let mut values = BTreeMap::new();
    for kind in [RequestKind::Read, RequestKind::Write] {
        let of_kind = served.iter().filter(|request| request.kind == Some(kind));
        let (calm, disturbed): (Vec<&FinishedRequest>, _) =
            of_kind.partition(|request| request.sent_at + request.latency < start + incident_at);
        let failed = disturbed.iter().filter(|request| request.has_failed).count();

        let failed_in_calm = calm.iter().filter(|request| request.has_failed).count();
        values.insert(Measure::Failed(kind), failed_in_calm as u64);
        values.insert(Measure::P99(kind), percentile(calm.iter().copied(), 99));
        values.insert(Measure::FailedInIncident(kind), failed as u64);
        values.insert(Measure::Outage(kind), percentile(disturbed.into_iter(), 100));
    }

    for &Client { host, kind, .. } in clients {
        let is_settled = |request: &&FinishedRequest| {
            (start + SETTLED_AT..start + incident_at).contains(&request.sent_at)
        };
        let own = served.iter().filter(|it| it.host == host && it.kind == Some(kind));
        values.insert(Measure::Median(host, kind), percentile(own.filter(is_settled), 50));
    }
    values
}

impl Run {
    /// Runs a new cluster. The judge checks each answer, as in any other run.
    pub fn of(environment: &Environment, variant: Variant<'_>) -> Run {
        let mut cluster = start(environment, variant);
        let start = cluster.now;
        let incident_at = variant.incident_at();
        let first_leaders = cluster.elected_leaders();
        cluster.finished_requests = Some(Vec::new());
        cluster.schedule_load(environment, incident_at);

        cluster.run_for(incident_at);
        let calm_leaders = cluster.elected_leaders();
        let leader = cluster.leader();
        cluster.inject_incident(&environment.incident);
        cluster.run_for(END.since(incident_at) + cluster.setup.settings.request_timeout);

        let served = cluster.finished_requests.take().unwrap_or_default();
        let later_elections = cluster.elected_leaders().saturating_sub(calm_leaders);
        let successor = cluster.leader().filter(|_| later_elections > 0);
        let mut values = measure_requests(&served, start, incident_at, &environment.clients);
        values.extend([
            (Measure::Elections, calm_leaders.saturating_sub(first_leaders)),
            (Measure::ElectionsInIncident, later_elections),
            (Measure::ExpiredLeases, cluster.judge.lease_expired_at.len() as u64),
        ]);
        Run { cluster, observations: ClientObservations { values, leader, successor } }
    }
}
