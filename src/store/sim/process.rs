//! Drives a node as the server does, with threads for applying and for repairs.

use std::sync::Arc;

use laconic_campaign::SharedFiles;
use laconic_history::MemberHistory;
use laconic_mvcc::Error;
use laconic_mvcc::disk::{Disk, RecoveredState};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::measure::RequestTimeline;
use laconic_mvcc::node::{Action, ApplyJob, Node, PlacementEvent, RequestId};
use laconic_mvcc::repair::{DamageEvent, RepairJob};
use laconic_mvcc::state::{Outcome, ROOT, State};
use laconic_mvcc::values::ValueFiles;
use laconic_raft::{Event, Micros};
use laconic_records::Fact;
use laconic_wal::{Files, StoreError};

use crate::balance::Balance;
use crate::cluster::{Cluster, FinishedRequest, Host, LogEnd, Process};
use crate::judge::{Call, PendingCall, Reply, RequestName, Sender};

/// The size of a log segment. It is small, so that snapshots free whole segments even in short
/// runs.
pub const SEGMENT_BYTES: usize = 4_096;
/// The minimum size of a log segment, in pages. With the real page size, this exceeds
/// `SEGMENT_BYTES`.
const MIN_SEGMENT_PAGES: usize = 16;
pub const RESTART_AFTER: Micros = Micros::from_millis(300);
/// The usual [`Cluster::turn_length`].
pub const TURN_LENGTH: Micros = Micros(20);
/// How long a reader waits for a damaged value's repair before it retries. It makes
/// `REPAIR_ATTEMPTS` attempts.
pub const REPAIR_PAUSE: Micros = Micros::from_millis(200);
pub const REPAIR_ATTEMPTS: u32 = 30;
const CORE_BLOCKED_MESSAGE: &str = "the core's thread waits for the disk (rule R64)";
const MAX_BUSY_TURNS: u32 = 1_000;

pub fn value_files(files: &SharedFiles) -> Arc<ValueFiles> {
    let segment_bytes = SEGMENT_BYTES.max(MIN_SEGMENT_PAGES * files.page_bytes());
    ValueFiles::open(files.clone(), segment_bytes).expect("a directory can be listed")
}

impl Cluster {
    pub fn open(&mut self, host: usize) -> Result<(Disk<SharedFiles>, RecoveredState), StoreError> {
        let Host { files, rank, first_incarnation, id, .. } = &self.hosts[host];
        let members = &self.hosts[0].initial_members;
        Disk::open(files.clone(), &value_files(files), *rank, *first_incarnation, members, *id)
    }

    pub fn start(&mut self, host: usize) {
        if self.hosts[host].is_retired || self.incarnation(host).is_some() {
            return;
        }
        self.maybe_break_disk(host);
        let Some(opened) = self.open_repairing(host) else { return };
        match opened {
            Ok((disk, recovered)) => self.start_from(host, disk, recovered),
            Err(StoreError::Dismissed { .. }) => self.exit_as_removed(host),
            Err(error) => self.on_disk_error(host, &error),
        }
    }

    pub fn start_from(&mut self, host: usize, disk: Disk<SharedFiles>, recovered: RecoveredState) {
        let settings = self.setup.settings.clone();
        let seed = self.random.below(u64::MAX);
        self.refused_until.retain(|(_, to), _| *to != host);
        self.hosts[host].starts += 1;
        let index = recovered.raft_state.log.last_index();
        self.hosts[host].process = Some(Process {
            incarnation: recovered.incarnation,
            synced_log_end: LogEnd { term: recovered.raft_state.term, index },
            node: Node::new(self.hosts[host].rank, settings, seed, Micros(0), recovered),
            disk,
            watch_index: Default::default(),
            started_at: self.now,
            turn_at: self.now,
            busy_turns: 0,
            log_bytes: 0,
            log_free_at: self.now,
            checked_commit: 0,
            checked_applied: 0,
            pending_calls: Default::default(),
            links: Default::default(),
            incoming_connections: Default::default(),
            behind_since: Default::default(),
            commit_of_last_turn: 0,
            meters: None,
        });
        if self.diagnosed_at.is_some() {
            self.begin_history(host);
        }
        self.learn_addresses(host, &self.hosts[host].initial_members.clone());
        self.keep_dialling(host);
    }

    /// Ends the process, and starts it again after `down`.
    pub fn crash(&mut self, host: usize, loses_power: bool, down: Micros) {
        self.log_event(host, format_args!("stops; loses power: {loses_power}"));
        self.hang_up(host, if loses_power { down } else { self.setup.latency });
        let refuses_until = if loses_power { self.now } else { self.now + down };
        self.refused_until
            .extend((0..self.hosts.len()).map(|other| ((other, host), refuses_until)));
        let Host { process, files, paused_until, .. } = &mut self.hosts[host];
        self.costs_of_past_processes += process.take().map_or_default(|it| Balance::of(&it.node));
        *paused_until = Micros(0);
        files.fail_after(u64::MAX);
        if loses_power {
            files.disk().crash_ruining_pages();
        }
        self.at(self.now + down, move |cluster| cluster.start(host));
    }

    /// Stops the member as SIGTERM does, and restarts it after `down`. The member waits for its
    /// last fsync, but no longer than until the time `until`.
    pub fn terminate(&mut self, host: usize, down: Micros, until: Micros) {
        self.at_host(host, self.now + Micros::from_millis(10), move |cluster| {
            if cluster.input(host, |node, _| node.flush()) {
                let process = cluster.hosts[host].process.as_mut().expect("the member runs");
                // Its last input may have committed entries, and no turn follows.
                cluster.judge.check_core(cluster.now, process.node.raft(), process.checked_commit);
                let is_synced = process.synced_log_end.index >= process.node.state().index;
                assert!(is_synced, "a member stops before it has synced what it served");
                // An error is ignored, because a failed final write has the same effect as a crash.
                let _ = process.disk.seal(process.node.raft().commit());
            } else if cluster.now < until {
                return cluster.terminate(host, down, until);
            }
            let loses_power = cluster.one_in(2);
            cluster.crash(host, loses_power, down);
        });
    }

    /// The member exits because it believes that it was removed.
    pub fn exit_as_removed(&mut self, host: usize) {
        assert!(self.judge.members.find(self.hosts[host].id).is_err(), "a current member exits");
        self.retire(host);
    }

    pub fn retire(&mut self, host: usize) {
        self.hosts[host].is_retired = true;
        self.crash(host, false, Micros(0));
    }

    pub fn clock(&mut self, host: usize) -> Micros {
        Micros(
            self.now.since(self.process(host).started_at).0 * self.hosts[host].clock_rate / 1_000,
        )
    }

    /// Calls `call` with the node of `host` and its clock, and schedules a turn of the node's event
    /// loop.
    pub fn input<T>(&mut self, host: usize, call: impl FnOnce(&mut Node, Micros) -> T) -> T {
        let clock = self.clock(host);
        let soon = self.now + self.turn_length;
        let uses = self.hosts[host].files.uses();
        let process = self.process(host);
        process.turn_at = process.turn_at.min(soon);
        let result = call(&mut process.node, clock);
        assert_eq!(self.hosts[host].files.uses(), uses, "{CORE_BLOCKED_MESSAGE}");
        result
    }

    /// Sends a request to `host` that needs no permission.
    pub fn ask(&mut self, host: usize, call: Call) {
        self.ask_as(host, call, Sender::Member);
    }

    /// Sends a request of `sender` to `host`.
    pub fn ask_as(&mut self, host: usize, call: Call, sender: Sender) {
        let sent_at = self.now;
        self.at_host(host, sent_at, move |cluster| {
            cluster.deliver_call(host, call, sender, sent_at);
        });
    }

    /// Gives a request to the node of `host`, which must not be paused.
    pub fn ask_now(&mut self, host: usize, call: Call, sender: Sender) -> RequestId {
        self.deliver_call(host, call, sender, self.now)
    }

    fn deliver_call(
        &mut self,
        host: usize,
        call: Call,
        sender: Sender,
        sent_at: Micros,
    ) -> RequestId {
        let id = self.input(host, |node, now| match &call {
            Call::Write(write) => match &sender {
                Sender::Member => node.write(now, write.clone()),
                Sender::Client(caller) => node.write_as(now, write.clone(), caller.clone()),
            },
            Call::Read(_) => node.read(now),
            Call::Query(query) => node.query(now, *query),
            Call::CheckedRenewal(_) => node.read_users(now),
        });
        self.log_event(host, format_args!("request {id} of {sender:?}: {call:?}"));
        let asked =
            PendingCall { call, sender, sent_at, at: self.now, commit: self.judge.commit() };
        self.process(host).pending_calls.insert(id, asked);
        id
    }

    /// Sends a request and waits for its answer. No other request may be waiting.
    pub fn call(&mut self, host: usize, call: Call) -> Result<Reply, Error> {
        self.last_reply = None;
        self.ask(host, call);
        self.run_until(Micros::from_seconds(60), |cluster| cluster.last_reply.is_some());
        self.last_reply.expect("a request is answered or times out")
    }

    pub fn turn(&mut self, host: usize) {
        let clock = self.clock(host);
        let Host { process: Some(process), clock_rate, files, .. } = &mut self.hosts[host] else {
            return;
        };
        let uses = files.uses();
        let actions = process.turn(clock);
        assert_eq!(files.uses(), uses, "{CORE_BLOCKED_MESSAGE}");
        let wait = process.node.deadline().since(clock).min(Micros::from_seconds(60));
        let late = if wait.0 == 0 { Micros(0) } else { self.timer_delay };
        process.turn_at = self.now + Micros((wait.0 * 1_000).div_ceil(*clock_rate)) + late;
        process.busy_turns = if wait.0 == 0 { process.busy_turns + 1 } else { 0 };
        assert!(process.busy_turns < MAX_BUSY_TURNS, "a member never sleeps");
        let raft = process.node.raft();
        let state = process.node.state();
        let commit = std::mem::replace(&mut process.checked_commit, raft.commit());
        let applied = std::mem::replace(&mut process.checked_applied, state.index);
        process.watch_index.advance(&state.keys);
        let is_done = raft.is_dismissed() && state.index == raft.commit();
        if let Some(flag) = process.node.outdated_flag() {
            return self.on_outdated_directory(host, flag);
        }
        self.judge.check_early_commit(raft, process.synced_log_end);
        self.judge.check_core(self.now, raft, commit);
        if state.index != applied {
            assert!(state.index > applied, "a state goes back");
            self.judge.check_state(state);
            let members = state.members.clone();
            self.learn_addresses(host, &members);
        }
        for action in actions {
            self.perform(host, action);
        }
        if is_done {
            self.exit_as_removed(host);
        }
    }

    fn perform(&mut self, host: usize, action: Action) {
        match action {
            Action::Send(to, bytes) => self.send(host, to, bytes),
            Action::CheckConnection(to) => {
                self.probe(host, to.rank());
                self.check_connection(host, to);
            }
            Action::SendSnapshot(to, frame, snapshot) => {
                self.send_snapshot(host, to, frame, snapshot.pin(), REPAIR_ATTEMPTS);
            }
            Action::Write(job) => self.write(host, *job),
            Action::Save(job) => self.save(host, *job),
            Action::Apply(job) => self.apply(host, *job),
            Action::Repair(job) => self.repair(host, *job),
            Action::Damage(event) => self.on_damage(host, &event),
            Action::ReplyToWrite(id, result, timeline) => {
                if let Some(asked) = self.take_pending_call(
                    host,
                    id,
                    result.clone().map(|_| Reply::Written),
                    timeline,
                ) {
                    let origin = self.hosts[host].rank.0.into();
                    let incarnation = self.process(host).incarnation;
                    let name = RequestName { origin, incarnation, request: id };
                    self.count_permission(host, &asked.sender, &result);
                    self.check_write(host, name, asked, result, REPAIR_ATTEMPTS);
                    self.maybe_read_back(host);
                }
            }
            Action::ReplyToRead(id, result, timeline) => {
                if let Some(asked) =
                    self.take_pending_call(host, id, result.map(Reply::Read), timeline)
                {
                    let state = self.node(host).state().clone();
                    let result = result.expect("a read only times out");
                    match asked.call {
                        Call::CheckedRenewal(lease) => self.renew_after_check(host, &asked, lease),
                        _ => self.check_read(host, asked, state, result, REPAIR_ATTEMPTS),
                    }
                }
            }
            Action::Record(record) => {
                if let Fact::State(Event::MembersChanged { learner: Some(rank), .. }) = record.fact
                {
                    // A leader resends the log to a new learner, even if the connection to that
                    // rank (member index) is still open from an earlier member.
                    self.process(host).links[rank.rank()].allow_resend();
                }
                self.log_event(host, format_args!("{:?}", record.fact));
            }
            Action::TuningChanged(adjustment) => {
                self.count("decisions of the controller");
                self.log_event(host, format_args!("{adjustment:?}"));
            }
            Action::Budget(news) => {
                self.log_event(host, format_args!("{news:?}"));
                self.budget_events.push(*news);
            }
            Action::Placement(news) => {
                self.count(match news {
                    PlacementEvent::TransferStarted { .. } => "moves of the lead for speed",
                    PlacementEvent::TransferMeasured { .. } => "measured gains of such moves",
                    PlacementEvent::TransferReverted { .. } => "such moves undone",
                });
                self.log_event(host, format_args!("{news:?}"));
            }
            Action::LeaderChanged(change) => {
                self.meter(host, |it, now| {
                    it.usage.record(now, laconic_history::Event::LeaderChanged { change })
                });
                self.leader_changes.push(change);
            }
        }
    }

    /// Renews a lease, after the read of the users that checks the caller's permission has
    /// finished.
    fn renew_after_check(&mut self, host: usize, asked: &PendingCall, lease: i64) {
        self.judge.check_users(asked, self.node(host).state());
        self.ask_as(host, Call::Query(Query::Renew(lease)), asked.sender.clone());
    }

    /// Applies committed entries. As in the server, a quick job runs on the Raft thread, and any
    /// other on the apply thread.
    fn apply(&mut self, host: usize, mut job: ApplyJob) {
        let applies_from = self.hosts[host].apply_stalled_until;
        let is_quick = job.can_run_inline();
        let drawn = self.random_time_up_to_double(self.setup.apply);
        self.meter(host, |meters, now| meters.apply_jobs.begin(now));
        let time = if is_quick { Micros(0) } else { drawn };
        self.at_host(host, self.now.max(applies_from) + time, move |cluster| {
            let (applied, waited) = cluster.run_with_disk_delay(host, || job.run());
            assert!(!is_quick || waited.is_none(), "{CORE_BLOCKED_MESSAGE}");
            cluster.at_host(host, cluster.now + waited.unwrap_or_default(), move |cluster| {
                cluster.meter(host, |meters, now| meters.apply_jobs.end(now));
                cluster.input(host, |node, now| node.on_applied(now, applied));
            });
        });
    }

    fn repair(&mut self, host: usize, job: RepairJob) {
        let (result, waited) = self.run_with_disk_delay(host, || job.run());
        self.at_host(host, self.now + waited.unwrap_or_default(), move |cluster| {
            cluster.input(host, |node, now| node.on_repair_done(now, result));
        });
    }

    /// Runs `work`. Returns its result, and how long it has waited if it has used the disk.
    fn run_with_disk_delay<T>(&self, host: usize, work: impl FnOnce() -> T) -> (T, Option<Micros>) {
        let before = self.hosts[host].files.uses();
        let result = work();
        let uses = self.hosts[host].files.uses() - before;
        (result, (uses > 0).then_some(Micros(uses * self.read_time.0)))
    }

    fn on_damage(&mut self, host: usize, event: &DamageEvent) {
        self.log_event(host, format_args!("{event:?}"));
        // A healthy peer can be reported as outdated too, if a start announcement of its earlier
        // process arrives late.
        let is_expected =
            self.judge.expects_damage || matches!(event, DamageEvent::PeerOutdated { .. });
        assert!(is_expected, "a sound disk counts as damaged: {event:?}");
        self.count(match event {
            DamageEvent::DamageFound(_) => "damaged files found",
            DamageEvent::Repaired { .. } => "repairs of values",
            DamageEvent::ValueLost { .. } => "values without a copy",
            DamageEvent::AppliedWithoutValue { .. } => "entries applied without their value",
            DamageEvent::InstalledPeerState { .. } => "states taken",
            DamageEvent::Diverged { .. } => "divergences",
            DamageEvent::PeerOutdated { .. } => "folders refused",
        });
    }

    /// Repeats `read` after a pause, because a value is being repaired.
    pub fn after_repair(&mut self, host: usize, read: impl FnOnce(&mut Cluster) + 'static) {
        assert!(self.judge.expects_damage, "a sound value cannot be read");
        self.input(host, |_, _| {});
        self.at_host(host, self.now + REPAIR_PAUSE, read);
    }

    /// Reads the values of a write's response, as the client's own thread does, and checks it.
    fn check_write(
        &mut self,
        host: usize,
        name: RequestName,
        asked: PendingCall,
        mut result: Result<Outcome, Error>,
        attempts: u32,
    ) {
        let is_complete = match &mut result {
            Ok(Outcome::Keys(draft)) => draft.read().is_ok(),
            _ => true,
        };
        if is_complete {
            self.judge.check_write(name, &asked, &result);
        } else if let Some(left) = attempts.checked_sub(1) {
            self.after_repair(host, move |it| it.check_write(host, name, asked, result, left));
        }
    }

    fn check_read(
        &mut self,
        host: usize,
        asked: PendingCall,
        state: State,
        result: ReadResult,
        attempts: u32,
    ) {
        let is_damaged =
            |request| matches!(state.read(request), Err(Error::Repairing | Error::Unreadable));
        let must_wait =
            self.judge.expects_damage && matches!(&asked.call, Call::Read(it) if is_damaged(it));
        if !must_wait {
            self.judge.check_read(&asked, &state, result);
        } else if let Some(left) = attempts.checked_sub(1) {
            self.after_repair(host, move |it| it.check_read(host, asked, state, result, left));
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

    /// Removes a pending client call because it was answered. Returns the call, unless it has timed
    /// out.
    fn take_pending_call(
        &mut self,
        host: usize,
        id: RequestId,
        answer: Result<Reply, Error>,
        timeline: RequestTimeline,
    ) -> Option<PendingCall> {
        let asked = self.process(host).pending_calls.remove(&id)?;
        let is_late = answer == Err(Error::Timeout);
        assert!(
            is_late || self.node(host).raft().may_vote(),
            "a member serves before its admission"
        );
        let took = self.now.since(asked.at);
        let is_in_time = took <= self.max_allowed_latency;
        assert!(is_in_time, "request {id} takes {took} s in a healthy cluster");
        self.last_reply = Some(answer);
        let error = answer.err().filter(|_| is_late);
        self.meter(host, |meters, _| meters.count(&asked.call, took, error, timeline.clone()));
        if let Some(served) = &mut self.finished_requests {
            let kind = asked.call.kind();
            served.push(FinishedRequest {
                host,
                id,
                kind,
                sent_at: asked.sent_at,
                latency: self.now.since(asked.sent_at),
                has_failed: is_late,
            });
        }
        self.latency_stats.longest = self.latency_stats.longest.max(took);
        self.latency_stats.slow_requests += u64::from(took > MemberHistory::DEFAULT_LATENCY_GOAL);
        self.latency_stats.longest_queue =
            self.latency_stats.longest_queue.max(timeline.queue_time);
        self.latency_stats.last_timeline = timeline;
        self.count(if is_late { "requests timed out" } else { "requests answered" });
        if is_late { None } else { Some(asked) }
    }

    pub fn maybe_break_disk(&mut self, host: usize) {
        if self.now < self.flaky_until && self.one_in(4) {
            let files = &self.hosts[host].files;
            files.fail_after(files.left().min(self.random.below(24)));
        }
    }

    pub fn on_disk_error(&mut self, host: usize, error: &StoreError) {
        // Only injected I/O errors are expected here. No fault makes these files return invalid
        // data, so such an error would be a bug of the member.
        let is_injected = matches!(error, StoreError::System { source, .. }
            if source.kind() != std::io::ErrorKind::InvalidData);
        assert!(is_injected && self.hosts[host].files.is_failing(), "unusable files: {error}");
        self.count("disk errors");
        let loses_power = self.one_in(2);
        self.crash(host, loses_power, RESTART_AFTER);
    }
}
