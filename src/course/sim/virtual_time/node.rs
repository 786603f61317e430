//! A replica in virtual time: its sockets, its clock, and how long its work takes. `restarts` has
//! its crashes and restarts.

mod restarts;

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::{Micros, Tuning};
use laconic_records::{Address, Membership, Sink, Text};
use laconic_replica::interface::Request;
use laconic_replica::wire;
use laconic_replica::wire::{Datagram, MeasuredDatagram, Payload, SOCKET_BYTES, socket_charge};
use laconic_replica::{Arrival, Named, Replica};

use super::disturbance::Change;
use super::options::VirtualOptions;
use super::socket::Socket;
use super::storage::{Storage, begin};
use crate::delays::COLD_AFTER;
use crate::scenario::FaultKind;

/// Time between two sends of one turn, in microseconds.
const SEND_COST: Micros = Micros(5);
/// How often a replica looks whether there is room for its answers, as `service::serve` does.
const LOOK_INTERVAL: Micros = Micros(500);
/// A replica, with its sockets and its clock.
pub(super) struct Node {
    /// The replica.
    pub replica: Replica,
    /// When it acts next; [`Micros::NEVER`] once it is dead.
    pub wake_at: Micros,
    /// Whether the replica runs.
    pub alive: bool,
    /// Whether the simulator has killed it permanently.
    killed: bool,
    /// Its disk, if it has one.
    storage: Option<Storage>,
    /// The settings with which it begins.
    tuning: Tuning,
    /// The replica's socket: what it has not read.
    inbox: Socket<(Arrival, Option<Named>)>,
    /// The simulator's socket for this replica: what the simulator has not read.
    outbox: Socket<MeasuredDatagram>,
    /// The datagrams made in the current turn.
    made: Vec<MeasuredDatagram>,
    busy_until: Micros,
    /// When the replica's last turn was.
    active_at: Micros,
    /// When the simulator last sent it a request.
    requested_at: Micros,
    /// Whether the current turn has handled the deadline.
    woken: bool,
    /// The replica's deadline, cached until its next step.
    deadline: Option<Micros>,
    /// The deadline for which `timer_at` was drawn, by the replica's own clock.
    timer_for: Micros,
    /// When the timer goes off, in true time.
    timer_at: Micros,
    drift_ppm: i64,
    /// How far its clock has jumped ahead.
    ahead: Micros,
    /// Whether the simulator works at the course's pace.
    paced: bool,
    /// How much longer a turn takes at most, because of a fault.
    turn: Micros,
    /// When it next asks to leave the cluster.
    leaves_at: Micros,
    /// MIDs of requests that were lost because the replica was down or its socket was full.
    pub lost_requests: Vec<Text>,
    /// MIDs of answers that found the simulator's socket full.
    pub lost_answers: Vec<Text>,
    random: RandomStream,
}

/// The first true time at which a clock that is `drift_ppm` too fast shows `local`.
pub fn true_time(local: Micros, drift_ppm: i64) -> Micros {
    if local == Micros::NEVER || drift_ppm == 0 {
        return local;
    }
    let rate = 1_000_000 + i128::from(drift_ppm);
    let wanted = i128::from(local.0) * 1_000_000;
    Micros(((wanted + rate - 1) / rate) as u64)
}

impl Node {
    pub fn new(
        rank: usize,
        replicas: usize,
        options: &VirtualOptions,
        drift_ppm: i32,
        paced: bool,
        disk: Option<u64>,
    ) -> Node {
        let id = |rank: usize| Address(rank as u16);
        let others: Vec<Address> = (0..replicas).filter(|other| *other != rank).map(id).collect();
        let Ok(members) = Membership::new(id(rank), &others) else {
            unreachable!("a scenario has 3 to 21 replicas, numbered from 0");
        };
        let sync_us = options.delays.sync_us;
        let mut storage =
            disk.map(|max_kept| Storage::new(&members, options.seed, sync_us, max_kept));
        let tuning = options.tuning.clone();
        let found = storage.as_mut().and_then(Storage::open);
        let replica = begin(members, &tuning, options.seed, Micros(0), found);
        let mut node = Node {
            replica,
            wake_at: Micros::NEVER,
            alive: true,
            killed: false,
            storage,
            tuning,
            inbox: Socket::new(),
            outbox: Socket::new(),
            made: Vec::new(),
            busy_until: Micros(0),
            active_at: Micros(0),
            requested_at: Micros(0),
            woken: false,
            deadline: None,
            timer_for: Micros::NEVER,
            timer_at: Micros::NEVER,
            drift_ppm: drift_ppm.into(),
            ahead: Micros(0),
            paced,
            turn: Micros(0),
            leaves_at: Micros::NEVER,
            lost_requests: Vec::new(),
            lost_answers: Vec::new(),
            random: RandomStream::new(options.seed, "replica", rank as u64),
        };
        node.plan(options);
        node
    }

    /// What the replica's own clock shows at true time `now`.
    pub fn local(&self, now: Micros) -> Micros {
        if self.drift_ppm == 0 {
            return now + self.ahead;
        }
        let now = now.0 as i128;
        Micros((now + now * i128::from(self.drift_ppm) / 1_000_000) as u64) + self.ahead
    }

    /// The first true time at which the replica's own clock shows `local`.
    fn global(&self, local: Micros) -> Micros {
        let is_never = local == Micros::NEVER;
        true_time(if is_never { local } else { local - self.ahead }, self.drift_ppm)
    }

    /// Puts a datagram of `bytes` into the replica's socket at `at`, if there is room then.
    pub fn deliver(
        &mut self,
        at: Micros,
        arrival: Arrival,
        named: Option<Named>,
        bytes: usize,
        options: &VirtualOptions,
    ) {
        if !self.alive {
            if let Arrival::Request(request) = arrival {
                self.lost_requests.push(request.mid);
            }
            return;
        }
        let arrival = if options.through_codec { self.recode(arrival) } else { arrival };
        let first = self.inbox.front().is_none_or(|(oldest, _)| at < oldest);
        self.inbox.send(at, bytes, (arrival, named));
        if first {
            let wake = self.draw_wake(at, options);
            self.wake_at = self.wake_at.min((at + wake).max(self.busy_until));
        }
    }

    /// How long the replica takes to notice the first arrival, at `at`.
    fn draw_wake(&mut self, at: Micros, options: &VirtualOptions) -> Micros {
        let idle = at.since(self.active_at);
        let request = matches!(self.inbox.front(), Some((_, (Arrival::Request(_), _))));
        let cold = idle > COLD_AFTER;
        let wake = if request && cold {
            &options.delays.request_wake_us
        } else {
            options.delays.replica_wake_us.after(idle)
        };
        let wake = wake.draw(&mut self.random);
        if !(cold && self.paced) {
            return wake;
        }
        wake.max(options.delays.pace.cold_wake_us.draw(&mut self.random))
    }

    /// Sends a request to this replica, starting at `now`. Returns when the send is done. A cold
    /// replica begins to wake at `now`, so it may receive the request before then.
    pub fn request(&mut self, now: Micros, request: Request, options: &VirtualOptions) -> Micros {
        let since = now.since(std::mem::replace(&mut self.requested_at, now));
        let done = now + options.delays.request_send_us.after(since).draw(&mut self.random);
        let at = if since > COLD_AFTER { now } else { done };
        self.deliver_request(at, request, options);
        done
    }

    /// Puts a request into the replica's socket at `at`.
    pub fn deliver_request(&mut self, at: Micros, request: Request, options: &VirtualOptions) {
        let datagram = self.datagram_of(request.clone());
        let bytes = wire::encoded_length(self.replica.members(), &datagram);
        self.deliver(at, Arrival::Request(request), None, bytes, options);
    }

    /// Begins the turn that is due.
    pub fn begin(&mut self) {
        self.woken = false;
    }

    /// Handles one datagram or, after all datagrams, the deadline. Returns false at the end of the
    /// turn.
    pub fn handle_next(&mut self, sink: &mut impl Sink) -> bool {
        let now = self.wake_at;
        let local = self.local(now);
        self.deadline = None;
        if self.finish_storing(sink) || self.ask_to_leave(sink) {
            return true;
        }
        let arrival = self.inbox.read(now);
        for lost in self.inbox.take_lost() {
            if let (Arrival::Request(request), _) = lost {
                self.lost_requests.push(request.mid);
            }
        }
        if let Some((arrival, named)) = arrival {
            self.step(arrival, sink);
            if let Some(named) = named {
                self.replica.hear_of(local, named, &mut self.made, sink);
            }
            return true;
        }
        if !self.woken {
            let deadline = self.replica.deadline();
            if deadline <= local || self.replica.waits_for_room(local) {
                self.woken = true;
                self.step(Arrival::Wake, sink);
                return true;
            }
            self.deadline = Some(deadline);
        }
        self.busy_until = now;
        if self.turn > Micros(0) {
            self.busy_until += Micros(self.random.below(self.turn.0 + 1));
        }
        self.active_at = now;
        false
    }

    /// Lets the replica handle `arrival`. Like a real replica, it checks the simulator's socket
    /// beforehand if it may not answer, and afterwards if answers wait for room (rule R27).
    fn step(&mut self, arrival: Arrival, sink: &mut impl Sink) {
        let local = self.local(self.wake_at);
        if !self.replica.may_answer(local) {
            self.report_unread(sink);
        }
        self.replica.step(local, arrival, &mut self.made, sink);
        if self.replica.waits_for_room(local) {
            self.report_unread(sink);
        }
    }

    /// Reports the unread bytes in the simulator's socket to the replica. They include this turn's
    /// datagrams, which a real replica would have sent first.
    fn report_unread(&mut self, sink: &mut impl Sink) {
        let made: u64 = self.made.iter().map(|datagram| socket_charge(datagram.bytes)).sum();
        let bytes = Some((self.outbox.unread_bytes(self.wake_at) + made).min(SOCKET_BYTES));
        let local = self.local(self.wake_at);
        self.replica.step(local, Arrival::Unread { bytes }, &mut self.made, sink);
    }

    /// Replaces the replica's settings at `at`, or after its current work. A replica that is down
    /// gets them at its restart.
    pub fn retune(&mut self, at: Micros, tuning: &Tuning, sink: &mut impl Sink) {
        self.tuning = tuning.clone();
        if !self.alive {
            return;
        }
        self.busy_until = self.busy_until.max(at);
        self.deadline = None;
        let arrival = Arrival::Retune(Box::new(tuning.clone()));
        self.replica.step(self.local(self.busy_until), arrival, &mut self.made, sink);
    }

    /// Sends the turn's datagrams and plans the next turn. Returns when the first one reaches the
    /// simulator's socket. A full socket drops datagrams, which leaves a gap in their numbers.
    pub fn send(&mut self, options: &VirtualOptions) -> Option<Micros> {
        self.replica.leave(self.local(self.busy_until));
        if self.turn > Micros(0) {
            // A late send may move the time of the next answer.
            self.deadline = None;
        }
        let first = (!self.made.is_empty()).then_some(self.busy_until);
        for datagram in self.made.drain(..) {
            self.outbox.send(self.busy_until, datagram.bytes, datagram);
            self.busy_until += SEND_COST;
        }
        self.store();
        self.plan(options);
        first
    }

    /// When to act next: at the next arrival, or at the deadline.
    fn plan(&mut self, options: &VirtualOptions) {
        let deadline = self.deadline.take().unwrap_or_else(|| self.replica.deadline());
        debug_assert_eq!(deadline, self.replica.deadline());
        if self.is_storing() {
            self.wake_at = self.busy_until;
            return;
        }
        if deadline != self.timer_for {
            self.timer_for = deadline;
            let late = options.delays.timer_late_us.draw(&mut self.random);
            self.timer_at = match self.global(deadline) {
                Micros::NEVER => Micros::NEVER,
                due if due <= self.busy_until => due,
                due => due + late,
            };
        }
        let arrival = match self.inbox.front() {
            Some((at, _)) => at + self.draw_wake(at, options),
            None => Micros::NEVER,
        };
        let looks = self.replica.waits_for_room(self.local(self.busy_until));
        let check = if looks { self.busy_until + LOOK_INTERVAL } else { Micros::NEVER };
        let next = self.timer_at.min(arrival).min(check).min(self.leaves_at);
        self.wake_at = next.max(self.busy_until + Micros(1));
    }

    /// Whether the simulator's poll finds a datagram of this replica.
    pub fn is_readable(&self, now: Micros) -> bool {
        self.next_arrival().is_some_and(|at| at <= now)
    }

    /// When the oldest unread datagram of this replica reached the simulator.
    pub fn next_arrival(&self) -> Option<Micros> {
        self.outbox.front().map(|(at, _)| at)
    }

    /// Reads one datagram for the simulator.
    pub fn read(&mut self, now: Micros) -> Option<MeasuredDatagram> {
        let read = self.outbox.read(now);
        for lost in self.outbox.take_lost() {
            if let Payload::Answer { mid, .. } = lost.datagram.payload {
                self.lost_answers.push(mid);
            }
        }
        read
    }

    /// A fault begins or ends here.
    pub fn change(&mut self, change: Change) {
        match change {
            Change::Pause(until) if self.alive => {
                self.busy_until = self.busy_until.max(until);
                self.wake_at = self.wake_at.max(self.busy_until);
            }
            Change::Turn(turn) => self.turn = turn,
            Change::Jump(by) => {
                self.ahead += by;
                // Its timers go off sooner.
                (self.deadline, self.timer_for) = (None, Micros::NEVER);
                self.wake_at =
                    if self.alive { self.wake_at.min(self.busy_until) } else { self.wake_at };
            }
            Change::Socket(bytes) => self.inbox.limit(bytes),
            Change::Sync(longer) => self.slow_disk(longer),
            Change::Full => self.fill_disk(true),
            Change::Leave(at) if self.alive => {
                self.leaves_at = at.max(self.busy_until);
                self.wake_at = self.wake_at.min(self.leaves_at);
            }
            Change::End(FaultKind::Leave { .. }) => self.leaves_at = Micros::NEVER,
            Change::End(FaultKind::SlowDisk { .. }) => self.slow_disk(Micros(0)),
            Change::End(FaultKind::FullDisk { .. }) => self.fill_disk(false),
            Change::End(FaultKind::Slow { .. }) => self.turn = Micros(0),
            Change::End(FaultKind::SmallSocket { .. }) => self.inbox.limit(SOCKET_BYTES),
            Change::Pause(_) | Change::Leave(_) | Change::End(_) => {}
            Change::Stop | Change::Crash | Change::Vanish | Change::Start => {}
        }
    }

    /// Kills the replica: its socket is closed, and what was not read is lost.
    pub fn kill(&mut self) {
        (self.alive, self.killed) = (false, true);
        self.wake_at = Micros::NEVER;
        self.inbox.close();
        self.outbox.close();
    }

    /// A client's request as a datagram to this replica.
    fn datagram_of(&self, request: Request) -> Datagram {
        let members = self.replica.members();
        let destination = members.address(members.me());
        let payload = Payload::Request { mid: request.mid, operation: request.operation };
        Datagram { source: request.client, destination, leader: request.leader, payload }
    }

    /// The same arrival after it was encoded and decoded.
    fn recode(&self, arrival: Arrival) -> Arrival {
        let members = self.replica.members();
        let me = members.address(members.me());
        let datagram = match arrival {
            Arrival::Peer { from, number, message } => Datagram {
                source: members.address(from),
                destination: me,
                leader: match &message {
                    laconic_raft::Message::Append(append) => members.address(append.leader),
                    laconic_raft::Message::PreVoteReply(reply) => {
                        members.leader_address(reply.leader)
                    }
                    _ => Address::UNKNOWN,
                },
                payload: Payload::Peer { number, message },
            },
            Arrival::Request(request) => self.datagram_of(request),
            other => return other,
        };
        let mut bytes = Vec::new();
        wire::encode(members, &datagram, &mut bytes);
        Arrival::of(members, &bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delays::Delays;
    use laconic_replica::interface::Operation;

    fn turn(node: &mut Node, options: &VirtualOptions) {
        node.begin();
        while node.handle_next(&mut ()) {}
        node.send(options);
    }

    /// A replica that went by time would send one answer each two milliseconds.
    #[test]
    fn r27_a_virtual_replica_answers_as_soon_as_the_simulator_has_read() {
        let tuning: Tuning =
            toml::from_str(include_str!("../../../../profiles/course.toml")).unwrap();
        // All but the first are refused, when there is room for that.
        let usual = VirtualOptions::new(1, Tuning { waiting_most_requests: 1, ..tuning });
        let options = VirtualOptions { precise: true, delays: Delays::none(), ..usual };
        let mut node = Node::new(0, 3, &options, 0, false, None);
        for number in 0..250 {
            let mid = number.to_string().into();
            let operation = Operation::Get { key: "key".into() };
            let request =
                Request { client: Address(0x20), leader: Address::UNKNOWN, mid, operation };
            node.deliver(Micros(1), Arrival::Request(request), None, 100, &options);
        }
        turn(&mut node, &options);
        let read_at = node.busy_until + Micros(100);
        let read = |node: &mut Node| std::iter::from_fn(|| node.read(read_at)).take(100).count();
        assert_eq!(read(&mut node), 100);
        assert!(node.wake_at <= read_at + LOOK_INTERVAL, "it looks again soon");
        turn(&mut node, &options);
        assert!(node.busy_until < read_at + Micros::from_millis(2));
        let rest = std::iter::from_fn(|| node.read(Micros::from_seconds(1))).count();
        assert!(rest > 100, "{rest}");
    }
}
