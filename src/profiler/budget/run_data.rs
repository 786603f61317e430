//! The data of a run as the fold leaves it. Figures and findings are made from it.

use laconic_model::bounds;
use laconic_model::bounds::Demand;
use laconic_model::run_info::RunInfo;
use laconic_raft::Micros;
use laconic_util::percentile;

use super::disks::Disks;
use super::evidence::Evidence;
use super::idle::IdleTime;
use super::leaderships::PastLeaderships;
use super::ledger::Closed;
use super::premise::{self, Hearing};
use super::report::{LatencyRow, LingerPoint};

/// The data of a run.
pub struct RunData {
    /// How the run was done.
    pub info: RunInfo,
    /// The counts of all messages.
    pub ledger: Closed,
    /// What the leaders did.
    pub led: PastLeaderships,
    /// The least that the run's puts could have cost.
    pub floor: OwnFloor,
    /// What a longer linger would have merged.
    pub linger: Vec<LingerPoint>,
    /// What the findings need beyond the ledger.
    pub evidence: Evidence,
    /// Puts answered `ok`.
    pub puts: u64,
    /// Reads answered `ok`.
    pub reads: u64,
    /// When nothing was asked and the cluster was steady, and what it sent.
    pub idle: Vec<IdleTime>,
    /// Where the time of answered requests went.
    pub latency: Vec<LatencyRow>,
    /// What was stored.
    pub disks: Disks,
    /// Messages lost at random, as a share of those that the simulator counted.
    pub loss: f64,
}

impl RunData {
    /// The least messages of a batch: f and one answer.
    pub fn min_per_batch(&self) -> u64 {
        let others_needed = self.info.others_needed();
        bounds::messages_per_batch(others_needed, others_needed + 1)
    }

    /// The floor for the idle times. In each detection window, the followers selected by `hearing`
    /// hear from the leader, and the leader hears from one ([`bounds::fewest_messages`]). A partial
    /// window counts proportionally.
    pub fn idle_floor(&self, hearing: Hearing) -> f64 {
        let spans = hearing.of_spans(&self.led.spans, self.info.replicas as u64);
        let window = premise::detection(&self.info.tuning).0 as f64;
        let least = |time: &IdleTime| {
            let of_span = spans.iter().map(|span| {
                let shared = span.to.min(time.to).since(span.from.max(time.from));
                shared.0 as f64 / window * (span.listeners + span.listeners.min(1)) as f64
            });
            of_span.sum::<f64>()
        };
        self.idle.iter().map(least).sum()
    }
}

/// floor(D) at the run's own waiting time (design §6).
#[derive(Clone, Copy, Debug)]
pub struct OwnFloor {
    /// D: the time within which the batches of 99 % of the committed puts were sent. The other puts
    /// are left out, so that the floor stays a floor.
    pub wait: Micros,
    /// The fewest batches.
    pub batches: u64,
    /// The floor for the failure detection that the run's knobs select.
    pub messages: u64,
    /// The floor if f idle watchers detect a failure.
    pub watched_messages: u64,
}

impl OwnFloor {
    /// The floor of the run that `info` describes.
    pub fn of(info: &RunInfo, led: &PastLeaderships) -> OwnFloor {
        let committed = || led.arrivals.iter().filter(|arrival| arrival.committed);
        let mut waits: Vec<Micros> = committed().filter_map(|arrival| arrival.wait).collect();
        let wait = percentile::of_unsorted(&mut waits, 0.99).unwrap_or_default();
        let patient = committed().filter(|arrival| arrival.wait.is_some_and(|own| own <= wait));
        let arrivals: Vec<Micros> = patient.map(|arrival| arrival.at).collect();
        let replicas = info.replicas as u64;
        let demand = Demand {
            replicas,
            leaderships: &[],
            detection: premise::detection(&info.tuning),
            arrivals: &arrivals,
            wait,
            most_entries: premise::most_entries(&info.tuning),
        };
        let messages = |hearing: Hearing| {
            let heard = hearing.of_spans(&led.spans, replicas);
            bounds::fewest_messages(&Demand { leaderships: &heard, ..demand })
        };
        OwnFloor {
            wait,
            batches: bounds::fewest_batches(&arrivals, wait, demand.most_entries),
            messages: messages(Hearing::of(&info.tuning)),
            watched_messages: messages(Hearing::Watchers),
        }
    }
}
