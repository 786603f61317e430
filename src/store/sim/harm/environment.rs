//! Generates a random, realistic environment for a cluster: links, disks, clients, flags, and one
//! incident.

use std::collections::BTreeMap;

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::control::{Budget, RequestKind};
use laconic_raft::Micros;

use crate::cluster::Path;

/// The members are in up to this many sites. Those of one site are near each other.
const SITES: u64 = 3;
/// The approximate bytes that a request and its replies take on a link, besides the value.
const OVERHEAD_BYTES: u64 = 300;

/// Clients that send one kind of request to one member, at random times.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    pub host: usize,
    pub kind: RequestKind,
    pub per_second: u64,
    /// The size of a written value.
    pub bytes: u64,
}

/// An ordinary failure that every cluster meets sooner or later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// These hosts sync nothing for this long.
    StalledDisks(Vec<usize>, Micros),
    /// The proxy in front of this host closes its connections, and refuses new ones for a moment.
    RestartedProxy(usize),
    /// The process on this host stalls for this long.
    Pause(usize, Micros),
    /// The process on this host is killed, and starts again.
    Kill(usize),
    /// The machine of this host loses power, and starts again. Unlike after `Kill`, it does not
    /// even refuse connections meanwhile.
    PowerLoss(usize),
}

/// The conditions that are the same in the runs with and without an optimisation. Host 0 is the
/// first leader.
#[derive(Clone, Debug)]
pub struct Environment {
    pub seed: u64,
    /// The usual time of a sync on each host.
    pub syncs: Vec<Micros>,
    pub paths: BTreeMap<(usize, usize), Path>,
    pub clients: Vec<Client>,
    /// The host at which a client renews its lease.
    pub lease_holder: usize,
    /// A host that stalls for a moment now and then, as on a shared machine.
    pub has_hiccups: Option<usize>,
    pub incident: Incident,
    pub has_lease_reads: bool,
    pub has_users: bool,
    pub batch_wait: Micros,
    pub budget: Budget,
}

/// Makes the random choices for the environment of one seed.
struct SeededChoices(RandomStream);

impl SeededChoices {
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        *self.0.pick(values).expect("there is a choice")
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.0.below(count) == 0
    }

    fn host(&mut self, members: usize) -> usize {
        self.0.below(members as u64) as usize
    }

    fn clients(&mut self, members: usize) -> Vec<Client> {
        let more = self.0.below(3);
        let mut client = |kind: Option<RequestKind>| Client {
            host: self.host(members),
            kind: kind.unwrap_or(self.pick(&[RequestKind::Read, RequestKind::Write])),
            per_second: self.pick(&[2, 4, 10]),
            bytes: self.pick(&[20, 200, 3_000]),
        };
        let mut clients = vec![client(Some(RequestKind::Write))];
        clients.extend((0..more).map(|_| client(None)));
        clients
    }

    /// Links that are wide enough for any load.
    fn paths(&mut self, members: usize) -> BTreeMap<(usize, usize), Path> {
        let sites = Vec::from_iter((0..members).map(|_| self.0.below(SITES) as usize));
        // With three sites, each link between two sites is indexed by the number of the remaining
        // site.
        let delays = [(); SITES as usize].map(|()| self.pick(&[1, 5, 10, 20, 30, 40]) * 1_000);
        let loss_per_mille = self.pick(&[0, 0, 0, 10, 30]);

        let mut paths = BTreeMap::new();
        for from in 0..members {
            for to in (0..members).filter(|to| *to != from) {
                let mut path = Path { delay: Micros(200), ..Path::IDEAL };
                if sites[from] != sites[to] {
                    let delay = delays[SITES as usize - sites[from] - sites[to]];
                    path.delay = Micros(delay * self.pick(&[4, 4, 4, 5, 6]) / 4);
                    path.bytes_per_second = self.pick(&[u64::MAX, 10_000_000, 1_000_000]);
                    path.loss_per_mille = self.pick(&[0, loss_per_mille]);
                }
                paths.insert((from, to), path);
            }
        }
        paths
    }

    /// An incident that leaves host 0 in the lead.
    fn mild_incident(&mut self, members: usize) -> Incident {
        let follower = 1 + self.host(members - 1);
        let stall = Micros::from_seconds(self.pick(&[1, 4, 8]));
        match self.0.below(5) {
            0 => Incident::StalledDisks(vec![follower], stall),
            1 => Incident::StalledDisks((1..members).collect(), stall),
            2 => Incident::RestartedProxy(self.pick(&[0, 0, follower])),
            3 => Incident::Pause(self.pick(&[0, follower]), Micros::from_millis(400)),
            _ => Incident::Kill(follower),
        }
    }

    fn incident(&mut self, members: usize) -> Incident {
        match self.0.below(10) {
            0 => Incident::Kill(0),
            1 => Incident::PowerLoss(self.host(members)),
            2 => Incident::StalledDisks(vec![0], Micros::from_seconds(4)),
            _ => self.mild_incident(members),
        }
    }

    /// A random resource budget: either one that the clients' load exceeds unless writes are
    /// batched, or one with room to spare.
    fn budget(&mut self, members: usize, clients: &[Client]) -> Budget {
        let requests: u64 = clients.iter().map(|client| client.per_second).sum();
        let share = self.pick(&[1, 2, 8]);
        let mut budget = Budget::default();
        match self.0.below(8) {
            0 => budget.messages_per_second = Some(10 + requests * members as u64 * share / 2),
            1 => budget.syncs_per_second = Some(1 + requests * share),
            _ => {}
        }
        budget
    }
}

/// The bytes a second that these clients cause on a link.
fn traffic<'a>(clients: impl Iterator<Item = &'a Client>) -> u64 {
    let bytes = |client: &Client| if client.kind == RequestKind::Write { client.bytes } else { 0 };
    clients.map(|client| client.per_second * (bytes(client) + OVERHEAD_BYTES)).sum()
}

impl Environment {
    pub fn draw(seed: u64) -> Environment {
        let mut choices = SeededChoices(RandomStream::new(seed, "environment", 0));
        let members = choices.pick(&[3, 3, 3, 5]);
        let clients = choices.clients(members);
        let mut environment = Environment {
            seed,
            syncs: (0..members)
                .map(|_| Micros(choices.pick(&[300, 300, 2_000, 8_000, 25_000])))
                .collect(),
            paths: choices.paths(members),
            lease_holder: choices.host(members),
            has_hiccups: {
                let host = choices.host(members);
                choices.one_in(5).then_some(host)
            },
            incident: choices.incident(members),
            has_lease_reads: choices.one_in(4),
            has_users: choices.one_in(2),
            batch_wait: Micros::from_millis(choices.pick(&[0, 0, 0, 0, 10])),
            budget: choices.budget(members, &clients),
            clients,
        };

        if choices.one_in(4) {
            environment.narrow_uplinks();
            // Choose an incident that keeps the leader, because here no follower could replace it,
            // with or without any optimisation.
            environment.incident = choices.mild_incident(members);
        }
        environment
    }

    /// Leaves each follower enough bandwidth towards the leader for its own clients, and no more
    /// than half of what it would need to lead.
    fn narrow_uplinks(&mut self) {
        let all = traffic(self.clients.iter());
        for follower in 1..self.syncs.len() {
            let own = traffic(self.clients.iter().filter(|client| client.host == follower));
            let path = self.paths.get_mut(&(follower, 0)).expect("all hosts are linked");
            path.bytes_per_second = (all / 2).max(4 * own + 10_000);
        }
    }

    /// The longest round trip between two hosts, without losses and queues, plus the longest sync.
    pub fn slowest_answer(&self) -> Micros {
        let round_trip =
            |(&(from, to), path): (_, &Path)| path.delay + self.paths[&(to, from)].delay;
        self.paths.iter().map(round_trip).max().unwrap_or_default() + self.longest_sync()
    }

    pub fn loses_packets(&self) -> bool {
        self.paths.values().any(|path| path.loss_per_mille > 0)
    }

    /// How long the narrowest link needs for what the clients send in this `span`.
    pub fn time_on_narrowest_link(&self, span: Micros) -> Micros {
        let narrowest = self.paths.values().map(|path| path.bytes_per_second).min();
        Micros(span.0 * traffic(self.clients.iter()) / narrowest.unwrap_or(u64::MAX))
    }

    /// Whether the incident keeps the cluster from committing for as long as it lasts.
    pub fn stalls_all_followers(&self) -> bool {
        matches!(&self.incident, Incident::StalledDisks(hosts, _) if hosts.len() > 1)
    }

    pub fn longest_sync(&self) -> Micros {
        self.syncs.iter().copied().max().unwrap_or_default()
    }
}
