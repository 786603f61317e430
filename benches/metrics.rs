//! The cost of metrics and of the black box, as ratios within one run: replicas in one thread
//! (core, store, records kept in a ring) with metrics, with the black box or with both, compared
//! with neither.
//!
//! `cargo bench --bench metrics`. Aims are printed beside the results.

use std::path::Path;
use std::time::{Duration, Instant};

use laconic_instruments::metrics::MetricsSink;
use laconic_instruments::recorder::{BlackBox, BoxHeader};
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_raft::{Member, MemberSet, Micros, Tuning};
use laconic_records::{Address, Fact, Membership, Record, Sink};
use laconic_replica::interface::{Operation, Request};
use laconic_replica::wire::{MeasuredDatagram, Payload};
use laconic_replica::{Arrival, Replica};
use laconic_util::percentile::median;

const MEMBERS: u16 = 5;
/// The number of pairs of turns. The result is the median of their ratios.
const PAIRS: usize = 81;
/// How long one turn lasts.
const TURN: Duration = Duration::from_millis(30);

/// Keeps the latest records in a ring, as a recorder does.
struct Ring {
    records: Vec<Record>,
    told: usize,
}

impl Ring {
    fn new() -> Ring {
        let fact = Fact::Partitioned { majority: MemberSet::EMPTY };
        Ring { records: vec![Record { at: Micros(0), source: Member(0), fact }; 4_096], told: 0 }
    }
}

impl Sink for Ring {
    #[inline(always)]
    fn record(&mut self, record: &Record) {
        let place = self.told % self.records.len();
        self.records[place] = *record;
        self.told += 1;
    }
}

/// The instruments of one replica.
struct Instruments {
    ring: Ring,
    metrics: Option<MetricsSink>,
    black_box: Option<BlackBox>,
}

/// The instruments that are on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum On {
    Nothing,
    Metrics,
    BlackBox,
    Both,
}

impl Sink for Instruments {
    #[inline(always)]
    fn record(&mut self, record: &Record) {
        self.ring.record(record);
        self.metrics.record(record);
        self.black_box.record(record);
    }
}

/// Replicas whose datagrams arrive at once, without a network.
#[derive(Default)]
struct Cluster {
    replicas: Vec<(Replica, Instruments)>,
    leader: usize,
    now: Micros,
    out: Vec<MeasuredDatagram>,
    queue: Vec<(usize, Arrival)>,
    asked: u64,
    ok: u64,
}

impl Cluster {
    fn new(on: On, tuning: &Tuning, directory: &Path) -> Cluster {
        let replica = |rank: u16| {
            let others: Vec<Address> = (0..MEMBERS).filter(|id| *id != rank).map(Address).collect();
            let members = Membership::new(Address(rank), &others).expect("a cluster");
            let sink = || MetricsSink::new(&members, tuning, &Limits::default());
            let replicas = MEMBERS as u8;
            let header = BoxHeader { source: Member(rank as u8), replicas, clock_start_us: 0 };
            let black_box =
                || BlackBox::create(&directory.join(format!("{rank}.box")), header).expect("a box");
            let instruments = Instruments {
                ring: Ring::new(),
                metrics: (on == On::Metrics || on == On::Both).then(sink),
                black_box: (on == On::BlackBox || on == On::Both).then(black_box),
            };
            (Replica::new(members.clone(), tuning.clone(), 1, Micros(0)), instruments)
        };
        let mut cluster =
            Cluster { replicas: (0..MEMBERS).map(replica).collect(), ..Cluster::default() };
        while !cluster.replicas.iter().any(|(replica, _)| replica.raft().is_leader()) {
            cluster.advance(1_000);
        }
        let leads = |(replica, _): &(Replica, Instruments)| replica.raft().is_leader();
        cluster.leader = cluster.replicas.iter().position(leads).expect("a leader");
        cluster.advance(1_000);
        cluster
    }

    fn advance(&mut self, micros: u64) {
        self.now += Micros(micros);
        for rank in 0..self.replicas.len() {
            self.step(rank, Arrival::Wake);
        }
        self.settle();
    }

    fn step(&mut self, rank: usize, arrival: Arrival) {
        let (replica, instruments) = &mut self.replicas[rank];
        replica.step(self.now, arrival, &mut self.out, instruments);
        for datagram in self.out.drain(..) {
            let datagram = datagram.datagram;
            match datagram.payload {
                Payload::Peer { number, message } => {
                    let from = Member(rank as u8);
                    let to = datagram.destination;
                    for other in (0..MEMBERS as usize).filter(|other| *other != rank) {
                        if to == Address::EVERYONE || usize::from(to.0) == other {
                            let message = message.clone();
                            self.queue.push((other, Arrival::Peer { from, number, message }));
                        }
                    }
                }
                Payload::Answer { .. } => self.ok += 1,
                Payload::Hello | Payload::Request { .. } => {}
            }
        }
    }

    fn settle(&mut self) {
        while !self.queue.is_empty() {
            for (to, arrival) in std::mem::take(&mut self.queue) {
                self.step(to, arrival);
            }
        }
    }

    /// Asks `in_flight` puts together and runs until all are answered.
    fn commit(&mut self, in_flight: u64) {
        self.now += Micros(50);
        let answered = self.ok + in_flight;
        for _ in 0..in_flight {
            self.asked += 1;
            let operation = Operation::Put {
                key: format!("key {}", self.asked % 1_000).into(),
                value: "value".into(),
            };
            let mid = format!("{:016X}", self.asked).into();
            let request =
                Request { client: Address(0xAAAA), leader: Address::UNKNOWN, mid, operation };
            self.step(self.leader, Arrival::Request(request));
        }
        while self.ok < answered {
            // A follower acknowledges only when it is woken, so that one answer is for all that has
            // come.
            (0..self.replicas.len()).for_each(|rank| self.step(rank, Arrival::Wake));
            self.settle();
        }
    }

    /// Runs one turn. Returns the nanoseconds for one put, and the records of all replicas for one
    /// put.
    fn turn(&mut self, in_flight: u64) -> (f64, f64) {
        let told = |cluster: &Cluster| {
            cluster.replicas.iter().map(|(_, instruments)| instruments.ring.told).sum::<usize>()
        };
        let (before, start, mut puts) = (told(self), Instant::now(), 0);
        while start.elapsed() < TURN {
            (0..16).for_each(|_| self.commit(in_flight));
            puts += 16 * in_flight;
        }
        let elapsed = start.elapsed().as_nanos() as f64;
        (elapsed / puts as f64, (told(self) - before) as f64 / puts as f64)
    }
}

/// Compares instruments on with instruments off, turn by turn.
fn compare(on: On, in_flight: u64, tuning: &Tuning) {
    let directory = tempfile::tempdir().expect("a directory");
    let fresh = || [On::Nothing, on].map(|on| Cluster::new(on, tuning, directory.path()));
    let mut clusters = fresh();
    let mut pairs = Vec::new();
    let mut records = 0.0;
    for pair in 0..PAIRS {
        // Replicas keep their whole log, so new clusters keep it short. Which is first alternates.
        if pair % 16 == 15 {
            clusters = fresh();
        }
        let mut took = [0.0; 2];
        for place in [pair % 2, 1 - pair % 2] {
            (took[place], records) = clusters[place].turn(in_flight);
        }
        pairs.push((took[0], took[1]));
    }
    let ratio = median(pairs.iter().map(|(off, on)| off / on)).expect("pairs");
    let extra = median(pairs.iter().map(|(off, on)| (on - off) / records)).expect("pairs");
    let off = median(pairs.iter().map(|(off, _)| *off)).expect("pairs");
    let aim = if in_flight == 1 { " (aim 80 ns a record)" } else { " (aim 0.97)" };
    let (what, aim) = match on {
        On::Both => ("metrics and black box", aim),
        On::BlackBox => ("black box", ""),
        On::Nothing | On::Metrics => ("metrics", ""),
    };
    println!(
        "{what}, {in_flight} in flight: {ratio:.3} of the puts without, {extra:.0} ns a record \
         more; without {off:.0} ns a put, {records:.2} records a put{aim}"
    );
}

fn main() {
    let mut tuning = tuning_file::load("course").expect("an embedded profile").tuning;
    tuning.startup_silence_us = 0;
    // There is no network between these replicas and their clients, so answers need not be paced.
    tuning.answer_window = 1_000_000;
    for in_flight in [64, 1] {
        for on in [On::Metrics, On::BlackBox, On::Both] {
            compare(on, in_flight, &tuning);
        }
    }
}
