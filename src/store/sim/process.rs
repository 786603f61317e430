//! Drives a node as the server does, with threads for the log, for snapshots and for applying.

use std::sync::Arc;

use laconic_campaign::SharedFiles;
use laconic_mvcc::Error;
use laconic_mvcc::disk::{self, Disk, Recovered, SaveResult, WriteJob};
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::measure::Timeline;
use laconic_mvcc::node::{Action, Node, RequestId};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Outcome, ROOT};
use laconic_mvcc::values::{Removal, ValueFiles};
use laconic_raft::{Event, Index, Micros};
use laconic_records::Fact;
use laconic_wal::{StoreError, Written};

use crate::cluster::{Cluster, Host, LogEnd, Process};
use crate::judge::{Asked, Call, Reply, RequestName, Sender};

/// Small, so that snapshots free segments.
pub const SEGMENT_BYTES: usize = 4_096;
const RESTART_AFTER: Micros = Micros::from_millis(300);
/// Inputs that arrive within this time share a turn.
const TURN: Micros = Micros(20);
const REMOVAL_PAUSE: Micros = Micros::from_millis(300);
const MAX_BUSY_TURNS: u32 = 1_000;

pub fn value_files(files: &SharedFiles) -> Arc<ValueFiles> {
    ValueFiles::open(files.clone(), SEGMENT_BYTES).expect("a folder can be listed")
}

impl Cluster {
    pub fn open(&mut self, host: usize) -> Result<(Disk<SharedFiles>, Recovered), StoreError> {
        let Host { files, rank, since, id, .. } = &self.hosts[host];
        Disk::open(files.clone(), &value_files(files), *rank, *since, &self.hosts[0].known, *id)
    }

    pub fn start(&mut self, host: usize) {
        if self.hosts[host].is_retired || self.incarnation(host).is_some() {
            return;
        }
        self.maybe_break_disk(host);
        match self.open(host) {
            Ok((disk, recovered)) => self.start_from(host, disk, recovered),
            Err(StoreError::Dismissed { .. }) => self.dismiss(host),
            Err(error) => self.on_disk_error(host, &error),
        }
    }

    pub fn start_from(&mut self, host: usize, disk: Disk<SharedFiles>, recovered: Recovered) {
        let settings = self.setup.settings.clone();
        let seed = self.random.below(u64::MAX);
        self.hosts[host].process = Some(Process {
            incarnation: recovered.incarnation,
            synced: LogEnd {
                term: recovered.stored.term,
                index: recovered.stored.log.last_index(),
            },
            node: Node::new(self.hosts[host].rank, settings, seed, Micros(0), recovered),
            disk,
            watch_index: Default::default(),
            started: self.now,
            turn_at: self.now,
            busy_turns: 0,
            log_free_at: self.now,
            checked_commit: 0,
            checked_applied: 0,
            asked: Default::default(),
            links: Default::default(),
        });
        self.learn(host, &self.hosts[host].known.clone());
        self.keep_dialling(host);
    }

    /// Ends the process, and starts it again after `down`.
    pub fn crash(&mut self, host: usize, loses_power: bool, down: Micros) {
        self.note(host, format_args!("stops; loses power: {loses_power}"));
        self.hang_up(host, if loses_power { down } else { self.setup.latency });
        let Host { process, files, paused_until, .. } = &mut self.hosts[host];
        *process = None;
        *paused_until = Micros(0);
        files.fail_after(u64::MAX);
        if loses_power {
            files.disk().crash();
        }
        self.at(self.now + down, move |cluster| cluster.start(host));
    }

    /// Stops the member as SIGTERM does. It waits for its last sync, but only `until` then.
    pub fn terminate(&mut self, host: usize, down: Micros, until: Micros) {
        self.at_host(host, self.now + Micros::from_millis(10), move |cluster| {
            if cluster.input(host, |node, _| node.flush()) {
                let process = cluster.process(host);
                let is_synced = process.synced.index >= process.node.state().index;
                assert!(is_synced, "a member stops before it has synced what it served");
                // A failure is like a crash.
                let _ = process.disk.seal();
            } else if cluster.now < until {
                return cluster.terminate(host, down, until);
            }
            let loses_power = cluster.one_in(2);
            cluster.crash(host, loses_power, down);
        });
    }

    /// The member exits because it believes that it was removed.
    pub fn dismiss(&mut self, host: usize) {
        assert!(self.judge.members.find(self.hosts[host].id).is_err(), "a current member exits");
        self.retire(host);
    }

    pub fn retire(&mut self, host: usize) {
        self.hosts[host].is_retired = true;
        self.crash(host, false, Micros(0));
    }

    pub fn clock(&mut self, host: usize) -> Micros {
        Micros(self.now.since(self.process(host).started).0 * self.hosts[host].rate / 1_000)
    }

    /// Passes something to the node, and schedules its turn.
    pub fn input<T>(&mut self, host: usize, call: impl FnOnce(&mut Node, Micros) -> T) -> T {
        let clock = self.clock(host);
        let soon = self.now + TURN;
        let process = self.process(host);
        process.turn_at = process.turn_at.min(soon);
        call(&mut process.node, clock)
    }

    /// Sends a request to `host` that needs no permission.
    pub fn ask(&mut self, host: usize, call: Call) {
        self.ask_as(host, call, Sender::Member);
    }

    /// Sends a request of `sender` to `host`.
    pub fn ask_as(&mut self, host: usize, call: Call, sender: Sender) {
        self.at_host(host, self.now, move |cluster| {
            let id = cluster.input(host, |node, now| match &call {
                Call::Write(write) => match &sender {
                    Sender::Member => node.write(now, write.clone()),
                    Sender::Client(caller) => node.write_as(now, write.clone(), caller.clone()),
                },
                Call::Read(request) => node.read_keys(now, request.clone().into()),
                Call::Query(query) => node.query(now, *query),
            });
            cluster.note(host, format_args!("request {id} of {sender:?}: {call:?}"));
            let asked = Asked { call, sender, at: cluster.now, commit: cluster.judge.commit() };
            cluster.process(host).asked.insert(id, asked);
        });
    }

    /// Sends a request and waits for its answer. No other request may be waiting.
    pub fn call(&mut self, host: usize, call: Call) -> Result<Reply, Error> {
        self.answer = None;
        self.ask(host, call);
        self.run_until(Micros::from_seconds(60), |cluster| cluster.answer.is_some());
        self.answer.expect("a request is answered or times out")
    }

    pub fn turn(&mut self, host: usize) {
        let clock = self.clock(host);
        let Host { process: Some(process), rate, .. } = &mut self.hosts[host] else { return };
        let actions = process.node.turn(clock);
        let wait = process.node.deadline().since(clock).min(Micros::from_seconds(60));
        process.turn_at = self.now + Micros((wait.0 * 1_000).div_ceil(*rate));
        process.busy_turns = if wait.0 == 0 { process.busy_turns + 1 } else { 0 };
        assert!(process.busy_turns < MAX_BUSY_TURNS, "a member never sleeps");
        let raft = process.node.raft();
        let state = process.node.state();
        let commit = std::mem::replace(&mut process.checked_commit, raft.commit());
        let applied = std::mem::replace(&mut process.checked_applied, state.index);
        process.watch_index.advance(&state.keys);
        let is_done = raft.is_dismissed() && state.index == raft.commit();
        self.judge.check_core(self.now, raft, commit);
        if state.index != applied {
            assert!(state.index > applied, "a state goes back");
            self.judge.check_state(state);
            let members = state.members.clone();
            self.learn(host, &members);
        }
        for action in actions {
            self.perform(host, action);
        }
        if is_done {
            self.dismiss(host);
        }
    }

    fn perform(&mut self, host: usize, action: Action) {
        match action {
            Action::Send(to, bytes) => self.send(host, to, bytes),
            Action::CheckConnection(to) => self.check_connection(host, to),
            Action::SendSnapshot(to, frame, snapshot) => {
                self.send_snapshot(host, to, frame, &snapshot)
            }
            Action::Write(job) => self.write(host, *job),
            Action::Save(snapshot) => self.save(host, *snapshot),
            Action::Apply(job) => {
                let begin = self.now.max(self.hosts[host].applies_from);
                let end = begin + self.about(self.setup.apply);
                self.at_host(host, end, move |cluster| {
                    let applied = job.run().expect("every value can be read");
                    cluster.input(host, |node, now| node.on_applied(now, applied));
                });
            }
            Action::Written(id, result, timeline) => {
                if let Some(asked) =
                    self.answered(host, id, result.clone().map(|_| Reply::Written), timeline)
                {
                    let origin = self.hosts[host].rank.0.into();
                    let incarnation = self.process(host).incarnation;
                    let name = RequestName { origin, incarnation, request: id };
                    self.judge.check_write(name, &asked, &result);
                    self.count_permission(host, &asked.sender, &result);
                }
            }
            Action::Read(id, result, timeline) => {
                if let Some(asked) = self.answered(host, id, result.map(Reply::Read), timeline) {
                    let state = self.node(host).state().clone();
                    self.judge.check_read(&asked, &state, result.expect("a read only times out"));
                }
            }
            Action::ReadAhead(id, state, timeline) => {
                self.count("reads that passed a deletion");
                let result = ReadResult::Confirmed;
                if let Some(asked) = self.answered(host, id, Ok(Reply::Read(result)), timeline) {
                    self.judge.check_read(&asked, &state, result);
                }
            }
            Action::Record(record) => {
                if let Fact::State(Event::MembersChanged { learner: Some(rank), .. }) = record.fact
                {
                    // A leader starts anew with a learner, even if its rank is still connected.
                    self.process(host).links[rank.rank()].may_repeat = true;
                }
                self.note(host, format_args!("{:?}", record.fact));
            }
            Action::Adjusted(adjustment) => {
                self.count("decisions of the controller");
                self.note(host, format_args!("{adjustment:?}"));
            }
            Action::LeaderChanged(change) => self.changes.push(change),
        }
    }

    /// Counts the allowed and the denied writes of users, to show that a campaign has both.
    fn count_permission(&mut self, host: usize, sender: &Sender, result: &Result<Outcome, Error>) {
        let Sender::Client(Some(caller)) = sender else { return };
        if !self.node(host).state().auth.is_enabled || caller.user == ROOT {
            return;
        }
        match result {
            Ok(Outcome::Keys(_)) => self.count("writes of users allowed"),
            Err(Error::PermissionDenied) => self.count("writes of users denied"),
            Err(Error::InvalidToken | Error::OldAuthRevision) => self.count("tokens refused"),
            _ => {}
        }
    }

    /// Ends a client's wait. Returns its call, unless that has timed out.
    fn answered(
        &mut self,
        host: usize,
        id: RequestId,
        answer: Result<Reply, Error>,
        timeline: Timeline,
    ) -> Option<Asked> {
        let asked = self.process(host).asked.remove(&id)?;
        let is_late = answer == Err(Error::Timeout);
        assert!(
            is_late || self.node(host).raft().may_vote(),
            "a member serves before its admission"
        );
        let took = self.now.since(asked.at);
        assert!(took <= self.patience, "request {id} takes {took} s in a healthy cluster");
        self.answer = Some(answer);
        self.waited.sum += took;
        self.waited.longest_queue = self.waited.longest_queue.max(timeline.queue);
        self.waited.last = timeline;
        self.count(if is_late { "requests timed out" } else { "requests answered" });
        if is_late { None } else { Some(asked) }
    }

    /// Queues a job on the log's thread, and returns when it begins and ends.
    fn log_job(&mut self, host: usize) -> (Micros, Micros) {
        let begin = self.now.max(self.process(host).log_free_at);
        let end = begin.max(self.hosts[host].stalled_until) + self.about(self.setup.sync);
        self.process(host).log_free_at = end;
        (begin, end)
    }

    fn write(&mut self, host: usize, job: WriteJob) {
        if job.snapshot.is_some() {
            let Host { stalled_until, install_time, .. } = &mut self.hosts[host];
            *stalled_until = (self.now + *install_time).max(*stalled_until);
        }
        let (begin, end) = self.log_job(host);
        let index = job.unstored.after + job.unstored.entries.len() as Index;
        let synced = LogEnd { term: job.unstored.term, index };
        self.highest_written = self.highest_written.max(synced.index);
        // The bytes reach the disk some time before their sync, so a crash can come in between.
        let midway = begin + Micros(self.random.below(end.since(begin).0));
        self.at_host(host, midway, move |cluster| {
            if job.snapshot.is_some() {
                cluster.count("snapshots installed");
                cluster.maybe_break_disk(host);
            }
            if let Err(error) = cluster.process(host).disk.write(&job) {
                return cluster.on_disk_error(host, &error);
            }
            if job.snapshot.is_some() {
                cluster.remove_unused(host);
            }
        });
        self.at_host(host, end, move |cluster| {
            if let Err(error) = cluster.process(host).disk.sync() {
                return cluster.on_disk_error(host, &error);
            }
            cluster.count("syncs");
            cluster.process(host).synced = synced;
            let written = Written { bytes: 0, took: end.since(begin) };
            cluster.input(host, |node, now| node.on_written(now, written));
        });
    }

    fn save(&mut self, host: usize, snapshot: Snapshot) {
        let end = self.now + self.about(Micros(self.setup.sync.0 * 4));
        self.at_host(host, end, move |cluster| {
            cluster.maybe_break_disk(host);
            let saved = disk::save(&snapshot);
            cluster.note(host, format_args!("saves state {}: {saved:?}", snapshot.state.index));
            let (_, end) = cluster.log_job(host);
            cluster.at_host(host, end, move |cluster| {
                let disk = &mut cluster.process(host).disk;
                let result = match saved {
                    Ok(saved) if disk.retire(&snapshot, &saved).is_ok() => saved.result,
                    _ => SaveResult::Failed,
                };
                if result != SaveResult::Failed {
                    cluster.count("snapshots saved");
                }
                drop(snapshot);
                cluster.remove_unused(host);
                cluster.input(host, |node, _| node.on_saved(result));
            });
        });
    }

    /// Removes the files that no view needs, as soon as possible.
    fn remove_unused(&mut self, host: usize) {
        let files = self.node(host).state().keys.files().expect("a member has files");
        if matches!(files.remove_unused(), Ok(Removal::HeldBack)) {
            self.count("removals that wait for a view");
            self.at_host(host, self.now + REMOVAL_PAUSE, move |cluster| {
                cluster.remove_unused(host)
            });
        }
    }

    fn maybe_break_disk(&mut self, host: usize) {
        if self.now < self.flaky_until && self.one_in(4) {
            let files = &self.hosts[host].files;
            files.fail_after(files.left().min(self.random.below(24)));
        }
    }

    fn on_disk_error(&mut self, host: usize, error: &StoreError) {
        // Damaged data is never injected into a member's own files, so that would be its own fault.
        let is_injected = matches!(error, StoreError::System { source, .. }
            if source.kind() != std::io::ErrorKind::InvalidData);
        assert!(is_injected && self.hosts[host].files.is_failing(), "unusable files: {error}");
        self.count("disk errors");
        let loses_power = self.one_in(2);
        self.crash(host, loses_power, RESTART_AFTER);
    }
}
