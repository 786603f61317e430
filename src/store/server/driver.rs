//! The loop that passes events to the node and performs its actions.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_mvcc::Error;
use laconic_mvcc::api::alarm;
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::measure::Timeline;
use laconic_mvcc::node::{Action, Adjustment, ApplyJob, Node, RequestId};
use laconic_mvcc::state::{Outcome, State};
use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::{MonotonicClock, Record};
use laconic_store_budget::{Happening, adjustment_words, explain};
use tokio::sync::{mpsc, oneshot, watch};

use crate::account::name_of;
use crate::failure::{Failure, REPLACE};
use crate::handle::{Client, Event, Handle, LinkState, View};
use crate::observe::Instruments;
use crate::peers::Peers;
use crate::workers::{self, LogJob, Workers};

/// The most events in one turn.
const TURN_EVENTS: usize = 256;
/// The driver wakes this often, so that it notices when the process has not run.
const LONGEST_SLEEP: Micros = Micros::from_millis(250);
const SHORTEST_PAUSE: Micros = Micros::from_millis(200);
/// How many records stay in memory for `laconic trace`.
const RECENT_RECORDS: usize = 1 << 15;
/// Freeing this many keys takes longer than handing them to another thread.
const MANY_KEYS: usize = 1_000;
/// A removed member may still have to answer the request that removed it.
const LEAVE_AFTER: Micros = Micros::from_seconds(1);
/// How long a member that stops waits for each of its last two syncs.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
const STALLED: &str = "the disk has stalled, so the last entries may not be synced";

pub struct Driver {
    pub node: Node,
    pub clock: MonotonicClock,
    pub handle: Arc<Handle>,
    pub peers: Arc<Peers>,
    pub workers: Workers,
    pub instruments: Instruments,
    pub views: watch::Sender<Arc<View>>,
    pub writes: HashMap<RequestId, Client<Outcome>>,
    pub reads: HashMap<RequestId, Client<ReadResult>>,
    pub key_reads: HashMap<RequestId, Client<Option<Box<State>>>>,
    pub recent: VecDeque<Record>,
    /// The results of the jobs that this thread has done itself.
    pub at_once: Vec<Event>,
    /// When a removed member exits.
    pub leave_at: Micros,
    /// When this thread last ran, or when it has asked to be woken.
    pub awake_at: Micros,
}

pub fn view_of(node: &Node, connected: MemberSet, is_ready: bool) -> View {
    let (raft, state) = (node.raft(), node.state().clone());
    View {
        state,
        term: raft.term(),
        commit: raft.commit(),
        leader: raft.trusted_leader(),
        configured: raft.configuration(),
        connected,
        unreachable: MemberSet::EMPTY,
        not_upgraded: MemberSet::EMPTY,
        is_ready,
    }
}

impl Driver {
    /// Runs the member until it stops.
    pub async fn run(mut self, mut events: mpsc::Receiver<Event>) -> Result<(), Failure> {
        let mut arrived = Vec::new();
        loop {
            self.check_pause();
            self.turn();
            if self.node.raft().outdated().is_some() {
                let cause = format!("another member knows a later state of this folder: {REPLACE}");
                return Err(Failure::environment(self.handle.flags.folder().display(), cause));
            }
            if self.node.raft().is_dismissed()
                && self.node.state().index == self.node.raft().commit()
            {
                self.handle(Event::Removed);
            }
            if self.clock.now() >= self.leave_at {
                // `laconic cluster` expects this as the last line.
                tracing::warn!("this member was removed from the cluster");
                return Ok(());
            }
            let now = self.check_pause();
            let deadline = self.node.deadline().min(self.leave_at).clamp(now, now + LONGEST_SLEEP);
            self.awake_at = deadline;
            let wait = Duration::from_micros(deadline.since(now).0);
            arrived.append(&mut self.at_once);
            if !arrived.is_empty() {
                // The events that wait share the next turn, as in any other.
                arrived.extend(std::iter::from_fn(|| events.try_recv().ok()).take(TURN_EVENTS));
                tokio::task::coop::consume_budget().await;
            } else if wait.is_zero() && events.is_empty() {
                // A timer would take a millisecond.
                tokio::task::yield_now().await;
                continue;
            } else {
                let _ =
                    tokio::time::timeout(wait, events.recv_many(&mut arrived, TURN_EVENTS)).await;
            }
            self.check_pause();
            let mut is_stopping = false;
            for event in arrived.drain(..) {
                is_stopping |= self.handle(event).transpose()?.is_some();
            }
            if is_stopping {
                return self.flush(events).await;
            }
        }
    }

    /// Tells the node if this thread has run much later than it should. Returns the time.
    fn check_pause(&mut self) -> Micros {
        let now = self.clock.now();
        let pause = now.since(std::mem::replace(&mut self.awake_at, now));
        if pause >= SHORTEST_PAUSE {
            self.node.on_pause(now, pause);
            self.handle.profiler.note(Happening::Paused(pause));
            tracing::warn!("this process did not run for {:.2} s", pause.as_seconds());
        }
        now
    }

    fn turn(&mut self) {
        self.node.withdraw(|id| self.writes.get(&id).is_some_and(|it| it.reply.is_closed()));
        let actions = self.node.turn(self.clock.now());
        // An answered client must find its result in the view.
        self.publish();
        actions.into_iter().for_each(|action| self.perform(action));
        self.instruments.flush();
    }

    /// Syncs what this member has served but not synced yet (rule R47).
    async fn flush(&mut self, mut events: mpsc::Receiver<Event>) -> Result<(), Failure> {
        let synced = async {
            while !self.node.flush() {
                self.turn();
                for event in std::mem::take(&mut self.at_once) {
                    self.handle(event).transpose()?;
                }
                let Some(event) = events.recv().await else { break };
                self.handle(event).transpose()?;
            }
            Ok::<(), Failure>(())
        };
        let synced = tokio::time::timeout(FLUSH_TIMEOUT, synced).await;
        let stalled = |_| Failure::environment(self.handle.flags.folder().display(), STALLED);
        synced.map_err(stalled)??;
        let (done, sealed) = oneshot::channel();
        let _ = self.workers.log.send(LogJob::Seal(done));
        let sealed = tokio::time::timeout(FLUSH_TIMEOUT, sealed).await.map_err(stalled)?;
        Ok(sealed.unwrap_or(Ok(()))?)
    }

    /// Returns the member's result if the event stops it.
    fn handle(&mut self, event: Event) -> Option<Result<(), Failure>> {
        let (now, node) = (self.clock.now(), &mut self.node);
        match event {
            Event::Write(write, caller, reply) => {
                drop(self.writes.insert(node.write_as(now, write, caller), reply))
            }
            Event::Read(query, reply) => {
                let id = match query {
                    Some(query) => node.query(now, query),
                    None => node.read(now),
                };
                self.reads.insert(id, reply);
            }
            Event::ReadKeys(request, reply) => {
                drop(self.key_reads.insert(node.read_keys(now, request), reply))
            }
            Event::Call(call) => call(node, now),
            Event::Link(member, state) => self.on_link(now, member, &state),
            Event::Ready => self.views.send_modify(|view| Arc::make_mut(view).is_ready = true),
            Event::Removed => self.leave_at = self.leave_at.min(now + LEAVE_AFTER),
            Event::Observe(reply) => drop(reply.send(Ok(self.instruments.publish(
                now,
                node,
                &self.handle,
                self.writes.len(),
            )))),
            Event::Recent(reply) => drop(reply.send(Ok(self.recent.iter().copied().collect()))),
            Event::Stop(result) => return Some(result),
        }
        None
    }

    fn on_link(&mut self, now: Micros, member: Member, state: &LinkState) {
        self.views.send_modify(|view| {
            let View { connected, unreachable, not_upgraded, .. } = Arc::make_mut(view);
            match state {
                LinkState::Open { version } => {
                    connected.insert(member);
                    unreachable.remove(member);
                    if *version > 1 {
                        not_upgraded.remove(member)
                    } else {
                        not_upgraded.insert(member)
                    }
                }
                LinkState::Closed => connected.remove(member),
                LinkState::Unreachable => unreachable.insert(member),
            }
        });
        match state {
            LinkState::Open { .. } if self.node.raft().configuration().has(member) => {
                self.node.on_connected(now, member)
            }
            LinkState::Closed => self.node.on_disconnected(now, member),
            _ => {}
        }
    }

    /// Publishes a new view if clients could see a difference.
    fn publish(&self) {
        let (old, state, raft) = (self.handle.view(), self.node.state(), self.node.raft());
        let seen = |it: &State| (it.index, it.keys.history_from(), it.keys.generation());
        let has_same_leader = (old.term, old.leader) == (raft.term(), raft.trusted_leader());
        if has_same_leader && seen(&old.state) == seen(state) {
            return;
        }
        let View { connected, unreachable, not_upgraded, is_ready, .. } = *old;
        let new = View { unreachable, not_upgraded, ..view_of(&self.node, connected, is_ready) };
        self.views.send_replace(new.into());
        if !self.handle.watch_index.advance_if_quick(&state.keys) {
            let handle = self.handle.clone();
            tokio::task::spawn_blocking(move || {
                handle.watch_index.advance(&handle.view().state.keys)
            });
        }
        if !has_same_leader || !Arc::ptr_eq(&old.state.auth, &state.auth) {
            self.handle.rare_changes.send_replace(());
        }
        if !Arc::ptr_eq(&old.state.members, &state.members) {
            self.peers.learn(&state.members);
            self.handle.profiler.learn(&state.members);
        }
        for (kind, text) in [
            (alarm::NO_SPACE, "NOSPACE: the quota is exceeded, or a disk is nearly full"),
            (alarm::CORRUPT, "CORRUPT: the members' states differ"),
        ] {
            if state.has_alarm(kind) && !old.state.has_alarm(kind) {
                tracing::error!("alarm {text}");
            }
        }
        if old.state.keys.generation() != state.keys.generation()
            || old.state.keys.count() > state.keys.count() + MANY_KEYS
        {
            tokio::task::spawn_blocking(move || drop(old));
        }
    }

    /// A small job is quicker here than the way to another thread and back.
    fn apply(&mut self, mut job: Box<ApplyJob>) {
        let began = Instant::now();
        if job.is_quick() {
            self.at_once.push(workers::applied(job.run(), began));
        } else {
            let _ = self.workers.apply.send(job);
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Send(to, bytes) => self.peers.send(to, bytes),
            Action::CheckConnection(to) => self.peers.check(to),
            Action::SendSnapshot(to, frame, snapshot) => {
                drop(tokio::spawn(self.peers.clone().send_snapshot(to, frame, snapshot)))
            }
            Action::Write(job) => drop(self.workers.log.send(LogJob::Write(job))),
            Action::Save(snapshot) => drop(self.workers.save.send(snapshot)),
            Action::Apply(job) => self.apply(job),
            Action::Written(id, result, timeline) => {
                let client = self.writes.remove(&id);
                let has_left = client.as_ref().is_some_and(|it| it.reply.is_closed());
                if has_left || matches!(result, Err(Error::Timeout | Error::TooManyRequests)) {
                    metrics::counter!("etcd_server_proposals_failed_total").increment(1);
                }
                answer(client, result, true, timeline);
            }
            Action::Read(id, result, timeline) => match self.key_reads.remove(&id) {
                None => answer(self.reads.remove(&id), result, false, timeline),
                client => answer(client, result.map(|_| None), false, timeline),
            },
            Action::ReadAhead(id, state, timeline) => {
                answer(self.key_reads.remove(&id), Ok(Some(state)), false, timeline)
            }
            Action::Record(record) => {
                if self.recent.len() == RECENT_RECORDS {
                    self.recent.pop_front();
                }
                self.recent.push_back(record);
                self.instruments.record(&record, &self.node);
            }
            Action::Adjusted(adjustment) => {
                let (goals, note) = (self.node.goals(), Happening::Adjusted(adjustment));
                let words = adjustment_words(&adjustment, &goals);
                match adjustment {
                    Adjustment::BatchWait(_) => tracing::debug!("{words}"),
                    Adjustment::Timers(_, plan) if Some(plan.failover) > goals.failover => {
                        tracing::warn!("{words}")
                    }
                    Adjustment::Timers(..) => tracing::info!("{words}"),
                }
                self.handle.profiler.note(note);
            }
            Action::LeaderChanged(change) => {
                let name = |rank| name_of(&self.node.state().members, Member(rank));
                tracing::info!("{}", explain(&[change], false, name).words);
                self.handle.profiler.note(Happening::LeaderChanged(change));
            }
        }
    }
}

/// The client may have left, and the node's own writes have none.
fn answer<T>(
    client: Option<Client<T>>,
    result: Result<T, Error>,
    is_write: bool,
    timeline: Timeline,
) {
    if let Some(Client { reply, account }) = client {
        account.into_iter().for_each(|account| account.served().add(is_write, timeline.clone()));
        let _ = reply.send(result);
    }
}
