//! The loop that passes events to the node and performs its actions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_common::failure::{FORKED_MESSAGE, REPLACE_MEMBER_ADVICE};
use laconic_history::counts::{NotableEvent, adjustment_words, explain};
use laconic_history::{Event, NodeReading};
use laconic_mvcc::disk::Disk;
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::node::{Action, ApplyJob, Node, RequestId, TuningChange};
use laconic_mvcc::repair::DamageEvent;
use laconic_raft::{Member, Micros};
use laconic_records::{MonotonicClock, OperationKind, Record};
use laconic_util::supervision::REPAIR_TIMEOUT;
use laconic_wal::{Directory, Flag};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::instruments::Instruments;
use super::publisher::ViewPublisher;
use super::tracer::Tracer;
use super::waiting::WaitingClients;
use super::workers::{self, DirectoryState, Workers};
use super::{budget, placement};
use crate::flags::Flags;
use crate::member::contact::LeaderContact;
use crate::member::events::{DriverEvent, LinkState, Waiter};
use crate::member::handle::{DriverChannels, NodeHandle};
use crate::member::subscribers::Subscribers;
use crate::peers::Peers;
use crate::telemetry::account::name_of;
use crate::telemetry::sensors::kernel;
use crate::telemetry::{Telemetry, damage, spans};
use crate::{supervisor, tasks};

/// The most events that are handled in one iteration of the loop.
const MAX_EVENTS_PER_TURN: usize = 256;
/// The driver wakes at least this often, so that it notices when the process was paused.
const LONGEST_SLEEP: Micros = Micros::from_millis(250);
/// A shorter delay is ordinary scheduling, and not a pause of the process.
const MIN_PROCESS_PAUSE: Micros = Micros::from_millis(200);
/// The interval at which the node's statistics are passed to the history.
const STATS_INTERVAL: Micros = Micros::from_millis(100);
/// How many records stay in memory for `laconic trace`.
const RECENT_RECORDS: usize = 1 << 15;
/// How long a removed member keeps running, because it may still have to answer the request that
/// removed it.
const EXIT_DELAY_AFTER_REMOVAL: Micros = Micros::from_seconds(1);
/// How long a member that stops waits for each of its last two syncs.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval at which a stopping member retries a repair, and checks whether its files are
/// intact.
const REPAIR_RETRY_INTERVAL: Duration = Duration::from_secs(1);
const STALLED_MESSAGE: &str = "the disk has stalled, so the last entries may not be synced";
const UNREPAIRED_MESSAGE: &str = "a repair has not ended in time, so the next start may lack data";

/// Why a member has stopped without a failure.
pub enum Exit {
    /// A signal or the supervisor has asked the member to stop.
    Stopped,
    /// The member is no longer part of the cluster.
    Removed,
    /// The member must start again: its directory is outdated (rule R80), or was away and is back
    /// (rule R89).
    Restart,
}

/// The components that a driver works with. The driver gives each of its own threads only some of
/// them.
pub struct Dependencies {
    pub handle: Arc<NodeHandle>,
    pub flags: Arc<Flags>,
    pub telemetry: Telemetry,
    pub subscribers: Arc<Subscribers>,
    pub peers: Arc<Peers>,
    pub waiting_clients: WaitingClients,
}

/// Owns a member's node. Nothing on its thread may block, or heartbeats would be late.
pub struct Driver {
    node: Node,
    clock: MonotonicClock,
    handle: Arc<NodeHandle>,
    flags: Arc<Flags>,
    telemetry: Telemetry,
    subscribers: Arc<Subscribers>,
    events: mpsc::Receiver<DriverEvent>,
    peers: Arc<Peers>,
    workers: Workers,
    instruments: Instruments,
    tracer: Box<Tracer>,
    publisher: ViewPublisher,
    waiting_clients: WaitingClients,
    /// The latest records, for `laconic trace`.
    recent_records: VecDeque<Record>,
    /// The results of the jobs that this thread has done itself.
    inline_job_results: Vec<DriverEvent>,
    /// The requested exit. The driver first handles the events that arrived with that request.
    exit: Option<Exit>,
    /// The time of the exit, if this member was removed.
    exit_at: Option<Micros>,
    /// When this thread last ran, or the time at which it has asked to be woken.
    awake_at: Micros,
    /// When the node's statistics were last passed to the history.
    stats_read_at: Micros,
    /// The longest delay of this thread since `stats_read_at`.
    longest_turn: Micros,
}

impl Driver {
    /// Opens the instruments, and starts the threads that work on `disk`.
    pub fn new(
        node: Node,
        disk: Disk<Directory>,
        channels: DriverChannels,
        dependencies: Dependencies,
    ) -> Result<Driver, Failure> {
        let Dependencies { handle, flags, telemetry, subscribers, peers, waiting_clients } =
            dependencies;
        let profiler = telemetry.profiler.clone();
        let clock = profiler.clock;
        let instruments = Instruments::open(&handle, &flags, clock);
        let contact = LeaderContact::new(handle.identity.me(), clock.now(), flags.last_survivor);

        Ok(Driver {
            tracer: Box::new(Tracer::new(&flags, &node, clock)),
            node,
            clock,
            events: channels.events,
            workers: Workers::start(disk, flags.subdirectory(), &handle, &telemetry)?,
            instruments,
            publisher: ViewPublisher::new(
                channels.views,
                subscribers.clone(),
                profiler,
                peers.clone(),
                contact,
            ),
            handle,
            flags,
            telemetry,
            subscribers,
            peers,
            waiting_clients,
            recent_records: VecDeque::with_capacity(RECENT_RECORDS),
            inline_job_results: Vec::new(),
            exit: None,
            exit_at: None,
            awake_at: clock.now(),
            stats_read_at: Micros(0),
            longest_turn: Micros(0),
        })
    }

    /// Runs the member until it stops. Each round lets the node act, and then passes it events.
    pub async fn run(mut self) -> Result<Exit, Failure> {
        let mut arrived = Vec::new();
        // Take a first reading of the disk counters, so that the writes of the startup do not count
        // against the resource budget.
        self.node.on_disk_counted(kernel::disk_meter());

        loop {
            if let Some(exit) = self.exit.take() {
                self.flush().await?;
                return Ok(exit);
            }

            self.check_pause();
            self.turn();

            if let Some(flag) = self.node.outdated_flag() {
                return self.mark_directory_outdated(flag).await;
            }
            if self.should_exit_after_removal() {
                tracing::warn!("this member was removed from the cluster");
                return Ok(Exit::Removed);
            }

            self.handle_next(&mut arrived).await?;
        }
    }

    /// Waits for the next events or the next timer, and handles those events. `arrived` is a
    /// buffer.
    async fn handle_next(&mut self, arrived: &mut Vec<DriverEvent>) -> Result<(), Failure> {
        self.receive(arrived).await;
        self.check_pause();

        for event in arrived.drain(..) {
            self.handle(event)?;
        }
        Ok(())
    }

    /// Stores a flag in the data directory which marks it as an outdated copy, because another
    /// member has seen this member in a later state.
    async fn mark_directory_outdated(&self, flag: Flag) -> Result<Exit, Failure> {
        let values = self.handle.value_files().expect("a member's state has files");
        let raised = tasks::blocking(move || flag.set(&mut values.volume().files()?)).await;
        raised.transpose().map_err(|error| self.failure(error))?;

        if flag == Flag::Forked {
            return Err(self.failure(format!("{FORKED_MESSAGE}: {REPLACE_MEMBER_ADVICE}")));
        }
        Ok(Exit::Restart)
    }

    fn failure(&self, cause: impl std::fmt::Display) -> Failure {
        Failure::environment(self.flags.directory().display(), cause)
    }

    /// Whether this member was removed, and has had the time to answer its last requests.
    fn should_exit_after_removal(&mut self) -> bool {
        let raft = self.node.raft();
        let has_applied_all = self.node.state().index == raft.commit();
        if raft.is_dismissed() && has_applied_all {
            self.on_removed();
        }

        self.exit_at.is_some_and(|at| self.clock.now() >= at)
    }

    fn on_removed(&mut self) {
        if self.exit_at.is_some() {
            return;
        }
        self.exit_at = Some(self.clock.now() + EXIT_DELAY_AFTER_REMOVAL);

        // Record the removal in the history here, because this member may never apply the log entry
        // that removed it.
        let rank = self.handle.identity.me().0;
        let name = self.flags.name.clone();
        self.telemetry.profiler.record(Event::Removed { rank, name });
    }

    /// Fills `arrived` with the events of the next turn. It stays empty if a timer comes first.
    async fn receive(&mut self, arrived: &mut Vec<DriverEvent>) {
        let now = self.check_pause();
        let deadline = self.node.deadline().min(self.exit_at.unwrap_or(Micros::NEVER));
        self.awake_at = deadline.clamp(now, now + LONGEST_SLEEP);
        let wait = Duration::from_micros(self.awake_at.since(now).0);

        if !self.inline_job_results.is_empty() || !self.events.is_empty() {
            // The peers' connections run on this thread too, and must not starve.
            tokio::task::coop::consume_budget().await;
        } else if wait.is_zero() {
            // The node is due now. Only yield, because even a zero timeout would take a
            // millisecond.
            tokio::task::yield_now().await;
        } else {
            let _ = timeout(wait, self.handle.inbox.wait_until_nonempty(&self.events)).await;
        }

        arrived.append(&mut self.inline_job_results);
        for _ in 0..MAX_EVENTS_PER_TURN {
            let Ok(event) = self.events.try_recv() else { break };
            arrived.push(event);
        }
    }

    /// Tells the node if this thread has run much later than it should. Returns the time.
    fn check_pause(&mut self) -> Micros {
        let now = self.clock.now();
        let pause = now.since(self.awake_at);
        self.awake_at = now;
        self.longest_turn = self.longest_turn.max(pause);

        if pause >= MIN_PROCESS_PAUSE {
            self.node.on_pause(now, pause);
            self.telemetry.profiler.record_notable_event(NotableEvent::Paused(pause));
            tracing::warn!(
                pause_us = pause.0,
                "this process did not run for {:.2} s",
                pause.as_seconds()
            );
        }
        now
    }

    fn turn(&mut self) {
        self.node.withdraw_abandoned_writes(|id| self.waiting_clients.is_abandoned(id));
        if self.publisher.redirects_clients() {
            self.node.fail_retryable_requests();
        }
        self.node.set_watch_interest(self.subscribers.watch_index.interest());

        let actions = self.node.turn(self.clock.now());
        // Publish the new state before any response is sent, so that a client that gets a response
        // can read its own write.
        self.publisher.publish(&self.node);
        for action in actions {
            self.perform(action);
        }

        self.tracer.after_turn(&self.node);
        self.waiting_clients.flush();
        self.instruments.flush();
        self.telemetry.meters.set_oldest_request(self.node.oldest_request_at());

        if self.awake_at >= self.stats_read_at + STATS_INTERVAL
            && !self.telemetry.profiler.is_disabled
        {
            self.read_node_stats(self.awake_at);
        }
    }

    /// Passes the node's statistics to the history, and the kernel's disk counters to the node.
    fn read_node_stats(&mut self, now: Micros) -> NodeReading {
        self.stats_read_at = now;
        if !self.node.goals().budget.is_empty() {
            self.node.on_disk_counted(kernel::disk_meter());
        }

        let mut reading = NodeReading::of(&self.node, now);
        if !self.handle.view().is_ready {
            reading.forget_requests();
        }
        reading.observation.message_times = spans::message_times();

        let longest_turn = std::mem::take(&mut self.longest_turn);
        self.telemetry.meters.set_node(reading.clone(), longest_turn);
        reading
    }

    /// Finishes a repair, syncs what this member has served but not synced yet (rule R47), and
    /// seals its log.
    async fn flush(&mut self) -> Result<(), Failure> {
        let directory = timeout(FLUSH_TIMEOUT, self.workers.directory_state(&self.handle)).await;
        let mut directory = directory.map_err(|_| self.failure(STALLED_MESSAGE))?;
        if self.needs_repair(directory) {
            tracing::warn!("the stop waits for a repair; killing this member now can lose data");
            supervisor::ask_for_time_to_repair(&self.flags);
            let repaired = timeout(REPAIR_TIMEOUT, self.run_until_repaired()).await;
            directory = repaired.map_err(|_| self.failure(UNREPAIRED_MESSAGE))??;
        }

        if matches!(directory, DirectoryState::Lost | DirectoryState::ReturnedWithoutFiles) {
            return Ok(());
        }

        let synced = timeout(FLUSH_TIMEOUT, self.run_until_synced()).await;
        synced.map_err(|_| self.failure(STALLED_MESSAGE))??;

        let sealed = timeout(FLUSH_TIMEOUT, self.workers.seal(self.node.raft().commit())).await;
        Ok(sealed.map_err(|_| self.failure(STALLED_MESSAGE))??)
    }

    /// Whether a shutdown must wait for a repair. If files are missing, it also waits for space on
    /// a full disk.
    fn needs_repair(&self, directory: DirectoryState) -> bool {
        match directory {
            DirectoryState::Intact => self.node.is_repairing(),
            DirectoryState::LacksFiles => self.node.can_save_alone(),
            DirectoryState::LacksIdentity | DirectoryState::ReturnedWithoutFiles => true,
            DirectoryState::Lost => false,
        }
    }

    /// Returns the last state of the directory, which may have been lost during the repair.
    async fn run_until_repaired(&mut self) -> Result<DirectoryState, Failure> {
        let mut arrived = Vec::new();
        loop {
            self.node.expedite_repair();
            let check_at = Instant::now() + REPAIR_RETRY_INTERVAL;
            while Instant::now() < check_at || self.node.is_repairing() {
                self.turn();
                self.handle_next(&mut arrived).await?;
            }

            let directory = self.workers.directory_state(&self.handle).await;
            let has_ended = match directory {
                DirectoryState::ReturnedWithoutFiles => {
                    self.workers.copy_files_back(&self.handle).await
                }
                _ => !self.needs_repair(directory),
            };
            if has_ended {
                return Ok(directory);
            }
        }
    }

    async fn run_until_synced(&mut self) -> Result<(), Failure> {
        while !self.node.flush() {
            self.turn();
            for event in std::mem::take(&mut self.inline_job_results) {
                self.handle(event)?;
            }

            let event = self.events.recv().await.expect("the driver's own handle has a sender");
            self.handle(event)?;
        }
        Ok(())
    }

    /// Handles one event. An error stops the member at once.
    fn handle(&mut self, event: DriverEvent) -> Result<(), Failure> {
        let now = self.clock.now();
        match event {
            DriverEvent::Write(write, caller, waiter) => {
                let id = self.node.write_as(now, write, caller);
                self.tracer.on_request(&self.node, id, OperationKind::Put, waiter.span());
                self.waiting_clients.add_write(id, waiter);
            }
            DriverEvent::Read(waiter) => {
                let id = self.node.read(now);
                self.add_read(id, waiter);
            }
            DriverEvent::WatchRead(waiter) => {
                let id = self.node.read_for_watch(now);
                self.add_read(id, waiter);
            }
            DriverEvent::ReadUsers(waiter) => {
                let id = self.node.read_users(now);
                self.add_read(id, waiter);
            }
            DriverEvent::Query(query, waiter) => {
                let id = self.node.query(now, query);
                self.add_read(id, waiter);
            }
            DriverEvent::Frame(from, frame) => {
                let span = self.tracer.on_frame(&self.node, now, from, &frame);
                span.in_scope(|| self.node.receive(now, from, *frame, None));
            }
            DriverEvent::Call(call) => call(&mut self.node, now),
            DriverEvent::Link(member, state) => self.on_link(now, member, state),
            DriverEvent::Ready => {
                self.publisher.set_ready();
                self.telemetry.profiler.record(Event::Ready);
            }
            DriverEvent::ReadNode(reply) => reply.send(Ok(self.read_node_stats(now).observation)),
            DriverEvent::Removed => self.on_removed(),
            DriverEvent::ReportStatus(reply) => {
                let status =
                    self.instruments.publish(now, &self.node, self.waiting_clients.write_count());
                reply.send(Ok(status));
            }
            DriverEvent::RecentRecords(reply) => {
                reply.send(Ok(self.recent_records.iter().copied().collect()))
            }
            DriverEvent::DirectoryReturned => {
                tracing::warn!("the data directory is back, so this member starts again");
                self.exit.get_or_insert(Exit::Restart);
            }
            DriverEvent::Stop(Ok(())) => self.exit = Some(Exit::Stopped),
            DriverEvent::Stop(Err(failure)) => return Err(failure),
        }
        Ok(())
    }

    fn add_read(&mut self, id: RequestId, waiter: Waiter<ReadResult>) {
        self.tracer.on_request(&self.node, id, OperationKind::Get, waiter.span());
        self.waiting_clients.add_read(id, waiter);
    }

    fn on_link(&mut self, now: Micros, member: Member, state: LinkState) {
        self.publisher.set_link(member, state);
        match state {
            LinkState::Open if self.node.raft().configuration().has(member) => {
                self.node.on_connected(now, member);
            }
            LinkState::Closed => self.node.on_disconnected(now, member),
            LinkState::Refused => self.node.on_connection_refused(now, member),
            LinkState::Open | LinkState::Unreachable => {}
        }
    }

    /// Starts `job`. A small job runs on this thread, which is quicker than passing it to a worker
    /// and back.
    fn apply(&mut self, mut job: Box<ApplyJob>) {
        let began = Instant::now();
        if job.can_run_inline() {
            self.inline_job_results.push(workers::apply_finished_event(job.run(), began));
        } else {
            self.workers.apply(job);
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Send(to, mut bytes) => {
                let span = self.tracer.on_send(&self.node, &mut bytes);
                self.peers.send(to, bytes, span);
            }
            Action::CheckConnection(to) => self.peers.check(to),
            Action::SendSnapshot(to, frame, snapshot) => {
                tasks::spawn(self.peers.clone().send_snapshot(to, frame, snapshot));
            }
            Action::Write(job) => self.workers.write(job),
            Action::Save(job) => self.workers.save(job),
            Action::Repair(job) => self.workers.repair(job),
            Action::Damage(event) => {
                let is_own = !matches!(event, DamageEvent::PeerOutdated { .. });
                let words = damage::report(event, &self.node.state().members);
                if is_own {
                    self.telemetry.profiler.record(Event::Damage { words });
                }
            }
            Action::Apply(job) => self.apply(job),
            Action::ReplyToWrite(id, result, timeline) => {
                self.waiting_clients.on_written(id, result, timeline, self.node.write_path());
            }
            Action::ReplyToRead(id, result, timeline) => {
                self.waiting_clients.on_read(id, result, timeline)
            }
            Action::Record(_) if self.telemetry.profiler.is_disabled => {}
            Action::Record(record) => self.record(record),
            Action::TuningChanged(adjustment) => self.on_tuning_changed(adjustment),
            Action::Budget(news) => budget::report_budget_event(*news, &self.telemetry.profiler),
            Action::Placement(news) => placement::report_placement_event(news, &self.node),
            Action::LeaderChanged(change) => {
                let name = |rank| name_of(&self.node.state().members, Member(rank));
                tracing::info!(term = change.term, "{}", explain(change, name).words);
                self.telemetry.profiler.record_notable_event(NotableEvent::LeaderChanged(change));
            }
        }
    }

    fn record(&mut self, record: Record) {
        if self.recent_records.len() == RECENT_RECORDS {
            self.recent_records.pop_front();
        }
        self.recent_records.push_back(record);

        self.tracer.on_record(&self.node, &record);
        self.instruments.record(&record, &self.node);
    }

    fn on_tuning_changed(&self, adjustment: TuningChange) {
        let goals = self.node.goals();
        let words = adjustment_words(&adjustment, &goals);
        match adjustment {
            // The batching delay changes with the load, so it is logged only at debug level.
            TuningChange::BatchWait(_) => tracing::debug!("{words}"),
            TuningChange::Timers(_, plan) => {
                let meets_goal = goals.failover.is_some_and(|goal| plan.failover <= goal);
                let failover_us = plan.failover.0;
                if meets_goal {
                    tracing::info!(failover_us, "{words}");
                } else {
                    tracing::warn!(failover_us, "{words}");
                }
            }
        }

        self.telemetry.profiler.record_notable_event(NotableEvent::Adjusted(adjustment));
    }
}
