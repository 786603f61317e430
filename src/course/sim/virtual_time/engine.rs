//! The virtual engine's loop: picks the next process to act, and runs the simulator's turns.
//! `deliveries` forwards datagrams; `outages` crashes and restarts replicas.

mod deliveries;
mod outages;

use laconic_campaign::random_stream::{Probability, RandomStream};
use laconic_raft::invariants::{Broken, Invariants, check_all};
use laconic_raft::safety_checks::SafetyChecks;
use laconic_raft::{Member, MemberSet, Micros, Raft};
use laconic_records::archive::RecordFileError;
use laconic_records::{Address, Fact, OperationKind, Record, SIMULATOR, Sink, Text};
use laconic_replica::MAX_RECALLED;
use laconic_replica::interface::Answer;
use laconic_replica::wire::{Datagram, MeasuredDatagram, Payload};

use super::disturbance::{Change, Disturbance};
use super::link_queues::LinkQueues;
use super::node::Node;
use super::observed::{Outage, VirtualRun};
use super::observer::Observer;
use super::options::{Keep, Retuning, VirtualOptions};
use super::splitter::RecordSplitter;
use crate::accounting::IncarnationAccounts;
use crate::course::incoming::{Content, Incoming, address_of};
use crate::course::{Course, Effect};
use crate::fold::RunFold;
use crate::pace::Pacing;
use crate::recorder::Recorder;
use crate::scenario::{FaultKind, Found, Scenario};

/// The longest that the course's simulator waits for a datagram (interface §4).
const POLL: Micros = Micros::from_millis(100);

/// How often an observer sees the replicas.
const SAMPLE_INTERVAL: Micros = Micros::from_seconds(1);

/// A datagram that the simulator has just read.
struct Handed {
    /// The replica whose socket it came from.
    from: Member,
    datagram: Datagram,
    /// Length of the datagram, in bytes.
    bytes: usize,
}

/// A virtual run under way.
pub(super) struct Engine<'a> {
    scenario: &'a Scenario,
    options: &'a VirtualOptions,
    course: Course,
    nodes: Vec<Node>,
    accounts: Vec<IncarnationAccounts>,
    splitter: RecordSplitter<'a>,
    /// When the observer sees the replicas next.
    sample_at: Micros,
    /// The settings that the replicas have not got yet.
    retuning: Option<&'a Retuning>,
    invariants: Invariants,
    grounds: SafetyChecks,
    /// Whether the replicas' clocks all show the same time.
    clocks_agree: bool,
    broken: Option<(Micros, Broken)>,
    now: Micros,
    /// When the simulator next wakes.
    pass_at: Micros,
    /// When the simulator's last turn ended. It cannot wake before.
    busy_until: Micros,
    /// When the simulator last read a datagram.
    read_at: Micros,
    random: RandomStream,
    pacing: Pacing,
    duplicated: Probability,
    delayed: Probability,
    disturbance: Disturbance,
    link_queues: LinkQueues,
    outages: Vec<Outage>,
    /// The replicas that are down, and will restart from an old copy of their disks.
    with_old_disks: MemberSet,
    /// MIDs of requests that came twice to their replica.
    repeated: Vec<Text>,
    effects: Vec<Effect>,
    over: bool,
}

impl<'a> Engine<'a> {
    pub fn new(
        scenario: &'a Scenario,
        options: &'a VirtualOptions,
        retuning: Option<&'a Retuning>,
        observer: &'a mut dyn Observer,
    ) -> Result<Engine<'a>, RecordFileError> {
        let replicas = scenario.replicas;
        let recorder = match &options.records {
            Keep::Nothing => Recorder::Nothing,
            Keep::Memory => Recorder::Memory(Vec::new()),
            Keep::Folder(out) => Recorder::files(out, replicas)?,
        };
        let pacing = Pacing::new(scenario, options.seed, options.precise, &options.delays);

        let faults = &scenario.network.faults;
        let repeats = faults.iter().any(|fault| matches!(fault.kind, FaultKind::Repeats { .. }));
        let jumps = faults.iter().any(|fault| matches!(fault.kind, FaultKind::ClockJump { .. }));
        let max_kept = if repeats { MAX_RECALLED } else { 0 };
        let disk = scenario.has_disks().then_some(max_kept);

        let mut nodes = Vec::with_capacity(replicas);
        for rank in 0..replicas {
            let drift = scenario.clock_drift_ppm.get(rank).copied().unwrap_or(0);
            nodes.push(Node::new(rank, replicas, options, drift, pacing.is_on(), disk));
        }
        for node in &nodes {
            observer.join(&node.replica);
        }

        let fold = RunFold::new(replicas);
        Ok(Engine {
            scenario,
            options,
            course: Course::new(scenario, options.seed),
            nodes,
            accounts: vec![IncarnationAccounts::default(); replicas],
            splitter: RecordSplitter {
                fold,
                recorder,
                events: Vec::new(),
                observer,
                drifts: &scenario.clock_drift_ppm,
            },
            sample_at: SAMPLE_INTERVAL,
            retuning,
            invariants: Invariants::new(replicas),
            grounds: SafetyChecks::new(replicas),
            clocks_agree: !jumps && scenario.clock_drift_ppm.iter().all(|drift| *drift == 0),
            broken: None,
            now: Micros(0),
            pass_at: Micros(0),
            busy_until: Micros(0),
            read_at: Micros(0),
            random: RandomStream::new(options.seed, "virtual network", 0),
            pacing,
            duplicated: Probability::of(scenario.network.duplicates),
            delayed: Probability::of(scenario.network.delayed),
            disturbance: Disturbance::new(scenario, options.seed),
            link_queues: LinkQueues::default(),
            outages: Vec::new(),
            with_old_disks: MemberSet::default(),
            repeated: Vec::new(),
            effects: Vec::new(),
            over: false,
        })
    }

    /// Replaces the scenario's requests with these. Times count from the end of `start_wait`.
    pub fn give(&mut self, requests: Vec<(Micros, OperationKind)>) {
        self.course.give(requests);
    }

    /// Runs the scenario to its end.
    pub fn run(mut self) -> Result<VirtualRun, RecordFileError> {
        self.launch();
        while !self.over && self.splitter.observer.goes_on() {
            self.advance();
        }
        self.finish()
    }

    /// Launches all replicas, which say hello before the clock starts.
    fn launch(&mut self) {
        for rank in 0..self.nodes.len() {
            let from = Member(rank as u8);
            let hello = Incoming {
                source: address_of(from),
                destination: Address::EVERYONE,
                leader: Address::UNKNOWN,
                content: Content::Hello,
            };
            self.course.on_datagram(Micros(0), from, &Ok(hello), &mut self.effects);
        }

        self.pass_at = self.next_pass(Micros(0));
    }

    /// Lets the next process act. At equal times the simulator comes first, then replicas by rank.
    fn advance(&mut self) {
        if self.now >= self.sample_at {
            self.sample_all();
            self.sample_at = self.now + SAMPLE_INTERVAL;
        }

        if let Some(retuning) = self.retuning
            && retuning.at <= self.next_turn()
        {
            self.retuning = None;
            return self.retune(retuning);
        }

        let disturbed_at = self.disturbance.next_at;
        if disturbed_at < Micros::NEVER && disturbed_at <= self.next_turn() {
            return self.disturb();
        }

        if !self.run_next_node(self.pass_at) {
            self.now = self.pass_at;
            self.pass();
        }
    }

    /// When a replica or the simulator next acts.
    fn next_turn(&self) -> Micros {
        let wakes = self.nodes.iter().map(|node| node.wake_at).min();
        wakes.unwrap_or(Micros::NEVER).min(self.pass_at)
    }

    /// Begins and ends the faults that are due.
    fn disturb(&mut self) {
        self.now = self.now.max(self.disturbance.next_at);
        for (member, change) in self.disturbance.advance(self.now, self.course.believed_leader()) {
            let rank = member.rank();
            self.nodes[rank].change(change);
            match change {
                Change::Stop => self.terminate(rank),
                Change::Crash => self.end(self.now, member, true),
                Change::Vanish => self.vanish(member),
                Change::End(FaultKind::Crash { .. }) => self.keep_state(member),
                Change::End(FaultKind::Restart { found, .. }) => self.change_disk(member, found),
                Change::End(FaultKind::Leave { .. }) => self.change_disk(member, Found::New),
                Change::Start => self.restart(member),
                _ => {}
            }
        }
    }

    /// Lets the replica act that wakes first, if that is before `until`. Returns false if none
    /// does.
    fn run_next_node(&mut self, until: Micros) -> bool {
        // This is a hot path, so it makes one pass and compares only times.
        let (mut first, mut at) = (None, until);
        for (rank, node) in self.nodes.iter().enumerate() {
            if node.wake_at < at {
                (first, at) = (Some(rank), node.wake_at);
            }
        }
        let Some(rank) = first else {
            return false;
        };

        self.now = at;
        self.run_node(rank);
        true
    }

    /// Shows the observer all replicas that live.
    fn sample_all(&mut self) {
        for rank in 0..self.nodes.len() {
            self.sample(self.now, rank);
        }
    }

    /// Shows the observer a replica that lives.
    fn sample(&mut self, at: Micros, rank: usize) {
        let node = &self.nodes[rank];
        if node.alive {
            self.splitter.observer.sample(at, node.local(at), &node.replica);
        }
    }

    /// Gives all replicas other settings.
    fn retune(&mut self, retuning: &Retuning) {
        self.now = self.now.max(retuning.at);
        for rank in 0..self.nodes.len() {
            self.nodes[rank].retune(self.now, &retuning.tuning, &mut self.splitter);
            if self.nodes[rank].alive {
                self.check_step(rank);
                self.send(rank);
            }
        }
    }

    /// Runs one turn of a replica.
    fn run_node(&mut self, rank: usize) {
        self.nodes[rank].begin();
        while self.nodes[rank].handle_next(&mut self.splitter) {
            self.check_step(rank);
        }
        self.send(rank);
        self.show_turn(rank);
    }

    /// Shows the observer a replica that has just acted.
    fn show_turn(&mut self, rank: usize) {
        let node = &self.nodes[rank];
        self.splitter.observer.acted(self.now, node.local(self.now), &node.replica);
    }

    /// Checks the invariants after a replica's step.
    fn check_step(&mut self, rank: usize) {
        if self.broken.is_none()
            && let Err(broken) = self.find_broken(rank)
        {
            self.broken = Some((self.now, broken));
        }
        self.splitter.events.clear();
    }

    fn find_broken(&mut self, rank: usize) -> Result<(), Broken> {
        let Engine { nodes, splitter, invariants, grounds, clocks_agree, now, .. } = self;
        let raft = nodes[rank].replica.raft();
        for event in &splitter.events {
            invariants.observe(raft, event)?;
            grounds.observe(raft, nodes[rank].local(*now), event)?;
        }

        let raft_of = |member: Member| nodes.get(member.rank()).map(|node| node.replica.raft());
        grounds.after_step(raft, clocks_agree.then_some(*now), raft_of)
    }

    /// Sends the datagrams of a replica's turn.
    fn send(&mut self, rank: usize) {
        let Engine { nodes, options, .. } = self;
        if let Some(arrival) = nodes[rank].send(options) {
            let idle = arrival.since(self.read_at);
            let wake = options.delays.simulator_wake_us.after(idle).draw(&mut self.random);
            let wakes_at = (arrival + wake).max(self.busy_until + Micros(1));
            self.pass_at = self.pass_at.min(wakes_at);
        }

        if let Some(at) = self.nodes[rank].ends_at() {
            let is_outdated = self.nodes[rank].is_outdated();
            let member = Member(rank as u8);
            self.end(at, member, false);
            if is_outdated {
                self.change_disk(member, Found::New);
                self.restart(member);
            }
        }
    }

    /// One turn of the simulator's loop (interface §4).
    fn pass(&mut self) {
        let ready: MemberSet = (0..self.nodes.len())
            .filter(|rank| self.nodes[*rank].is_readable(self.now))
            .map(|rank| Member(rank as u8))
            .collect();

        let mut now = self.now;
        for from in ready.iter() {
            // A kill earlier in this turn has closed sockets that were ready.
            if let Some(read) = self.nodes[from.rank()].read(self.now) {
                self.read_at = now;
                let MeasuredDatagram { datagram, bytes } = read;
                now = self.handle(now, Handed { from, datagram, bytes });
            }
        }

        let now = self.fire_due(now);
        self.over = self.course.is_over(now).is_some();
        self.now = now;
        self.busy_until = now;
        self.pass_at = self.next_pass(now);
    }

    /// Handles a datagram that was read at `now`. Returns when that is done. At the course's pace
    /// the datagram is forwarded halfway: half of the work is to read it, half to send it on.
    fn handle(&mut self, now: Micros, handed: Handed) -> Micros {
        let work = self.pacing.datagram();
        let reading = Micros(work.0 / 2);
        let forwarded = self.route(now + reading, handed);
        let handling = self.options.delays.simulator_handling_us.draw(&mut self.random);
        forwarded + handling.max(work).since(reading)
    }

    /// Fires all that is due at `edge`, one by one. Returns when the last is done. Without a pace
    /// all requests are created at once.
    fn fire_due(&mut self, edge: Micros) -> Micros {
        let mut now = edge;
        let mut is_first_request = true;
        loop {
            let majority = self.course.majority();
            let created = if self.pacing.is_on() { now } else { edge };
            let next = now + self.pacing.request();
            if !self.course.fire_next(edge, created, &mut self.effects) {
                return now;
            }

            if self.course.majority() != majority {
                let majority = self.course.majority().unwrap_or_default();
                self.record(now, Fact::Partitioned { majority });
            }

            let sends = matches!(self.effects.first(), Some(Effect::Send { .. }));
            if sends && is_first_request {
                is_first_request = false;
                now += self.options.delays.request_lead_us.draw(&mut self.random);
            }
            now = self.perform(now, None);
            if self.course.is_due(edge) {
                now = now.max(next);
            }
        }
    }

    /// When the simulator's next wait ends. It reads at once if something is there.
    fn next_pass(&mut self, now: Micros) -> Micros {
        let arrival = self.nodes.iter().filter_map(Node::next_arrival).min();
        let due = self.course.next_due().filter(|_| self.options.precise);
        let patience = (now + POLL).min(due.unwrap_or(Micros::NEVER)).max(now + Micros(1));

        let wake = match arrival {
            Some(at) if at <= now => now + Micros(1),
            Some(at) => {
                let idle = at.since(self.read_at);
                at + self.options.delays.simulator_wake_us.after(idle).draw(&mut self.random)
            }
            None => Micros::NEVER,
        };
        patience.min(wake)
    }

    fn route(&mut self, now: Micros, handed: Handed) -> Micros {
        let Handed { from, datagram, .. } = &handed;
        let content = match &datagram.payload {
            Payload::Hello => Content::Hello,
            Payload::Answer { mid, outcome } => Content::Answer(Answer {
                client: datagram.destination,
                mid: mid.clone(),
                outcome: outcome.clone(),
            }),
            Payload::Request { .. } | Payload::Peer { .. } => Content::Replica,
        };
        let Datagram { source, destination, leader, .. } = *datagram;
        let incoming = Incoming { source, destination, leader, content };
        let from = *from;

        if let Payload::Peer { number, .. } = &datagram.payload {
            let everyone = datagram.destination == Address::EVERYONE;
            let messages = if everyone { self.nodes.len() as u64 - 1 } else { 1 };
            self.accounts[from.rank()].read(*number, messages);
        }

        self.course.on_datagram(now, from, &Ok(incoming), &mut self.effects);
        self.perform(now, Some(handed))
    }

    /// Carries out what the simulator decided. Returns when it is done.
    fn perform(&mut self, mut now: Micros, handed: Option<Handed>) -> Micros {
        // A datagram kills its own sender. The scenario did not kill it.
        let by_itself = handed.is_some();
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Deliver { to } => self.forward(now, to, handed.as_ref()),
                Effect::Lost { to, reason } => {
                    self.record_fate(now, to, handed.as_ref(), reason.into());
                }
                Effect::Send { to, request } => now = self.ask(now, to, request),
                Effect::Kill { member } => {
                    // The replica may have acted since this turn began.
                    while self.run_next_node(now) {}
                    self.sample(now, member.rank());
                    let node = &mut self.nodes[member.rank()];
                    if node.alive {
                        self.grounds.note_end(node.replica.raft());
                    }
                    node.kill();
                    self.record(now, Fact::Killed { member, by_itself });
                    now += self.options.delays.exit_us.draw(&mut self.random);
                }
            }
        }
        self.effects = effects;
        now
    }

    fn record(&mut self, at: Micros, fact: Fact) {
        self.splitter.record(&Record { at, source: SIMULATOR, fact });
    }

    fn finish(mut self) -> Result<VirtualRun, RecordFileError> {
        self.sample_all();

        let rafts: Vec<&Raft> = self.nodes.iter().map(|node| node.replica.raft()).collect();
        let now = self.now;
        let broken = self.broken.or_else(|| check_all(&rafts).err().map(|broken| (now, broken)));
        self.splitter.recorder.flush()?;

        let accounts = self.accounts.iter().zip(&self.splitter.fold.sent_by);
        let balances = accounts.map(|(incarnations, sent)| incarnations.close(*sent)).collect();

        Ok(VirtualRun {
            conclusion: self.course.conclude(now),
            balances,
            broken,
            committed: self.invariants.committed().to_vec(),
            lost_requests: gather(&self.nodes, |node| &node.lost_requests),
            lost_answers: gather(&self.nodes, |node| &node.lost_answers),
            replicas: self.nodes.into_iter().map(|node| node.replica).collect(),
            records: match self.splitter.recorder {
                Recorder::Memory(records) => records,
                _ => Vec::new(),
            },
            fold: self.splitter.fold,
            outages: self.outages,
            applied_faults: self.disturbance.applied,
            repeated: self.repeated,
        })
    }
}

/// Concatenates the list `of` of all nodes.
fn gather(nodes: &[Node], of: impl Fn(&Node) -> &[Text]) -> Vec<Text> {
    nodes.iter().flat_map(|node| of(node).iter().cloned()).collect()
}
