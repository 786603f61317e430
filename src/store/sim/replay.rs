//! Replays requests on a healthy cluster, to see what they cost with other settings.

use laconic_campaign::panics::catch;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::workload::{get, put_of};

/// By then the cluster has a leader, and its controller has settled.
const WARM_UP: Micros = Micros::from_seconds(15);

/// One request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// When it arrives, counted from the start.
    pub at: Micros,
    /// The member that it goes to. 0 is the leader.
    pub member: usize,
    /// The size of a write; `None` for a read.
    pub write_bytes: Option<u64>,
}

/// A cluster and its requests.
#[derive(Clone, Debug)]
pub struct Replay {
    /// The number of members.
    pub members: u64,
    /// The mean round trip between them.
    pub round_trip: Micros,
    /// The mean time of a sync.
    pub sync: Micros,
    /// The requests.
    pub arrivals: Vec<Arrival>,
    /// How long to run.
    pub span: Micros,
}

/// What a [`Replay`] has cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replayed {
    /// The messages between the members.
    pub messages: u64,
    /// Their syncs.
    pub syncs: u64,
    /// The mean time of a request.
    pub latency: Micros,
}

impl Setup {
    /// Sets the mean delays. Each one varies between two and four thirds of its mean.
    pub(crate) const fn set_delays(&mut self, round_trip: Micros, sync: Micros) {
        self.latency = Micros(round_trip.0 / 3 + 1);
        self.sync = Micros(sync.0 * 2 / 3 + 1);
    }
}

impl Replay {
    /// Runs the requests with `settings`.
    ///
    /// # Errors
    /// What went wrong, such as a cluster without a leader.
    pub fn run(&self, settings: Settings) -> Result<Replayed, String> {
        catch(|| {
            let mut cluster = self.cluster(0, settings);
            // Writes wait for others only after two have overlapped. The first pass teaches the
            // controller that, as the load before the observed period would have.
            self.run_on(&mut cluster);
            self.run_on(&mut cluster)
        })
    }

    /// A cluster that is ready for the requests.
    pub(crate) fn cluster(&self, seed: u64, settings: Settings) -> Cluster {
        let mut setup = Setup::calm(self.members, settings);
        setup.set_delays(self.round_trip, self.sync);
        let mut cluster = Cluster::new(seed, setup);
        cluster.max_events = u64::MAX;
        cluster.run_for(WARM_UP);
        cluster
    }

    pub(crate) fn run_on(&self, cluster: &mut Cluster) -> Replayed {
        let leader = cluster.leader().expect("a leader is elected");
        let start = cluster.now;
        for &Arrival { at, member, write_bytes } in &self.arrivals {
            let host = (leader + member) % self.members as usize;
            cluster.at(start + at, move |cluster| {
                cluster.ask(host, write_bytes.map_or_else(get, put_of));
            });
        }
        cluster.counts.clear();
        cluster.waited = Default::default();
        cluster.run_for(self.span);
        let latency = Micros(cluster.waited.sum.0 / cluster.counted("requests answered").max(1));
        Replayed { messages: cluster.counted("messages"), syncs: cluster.counted("syncs"), latency }
    }
}
