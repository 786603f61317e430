//! Replays the events in one member's log to make time slices.

use std::collections::BTreeMap;

use laconic_doctor::Kind;
use laconic_doctor::messages::{MessageEffect, Row};
use laconic_history::counts::Tally;
use laconic_history::{
    AdminAction, ErrorCause, ErrorKind, Etcd, Event, ExitKind, Failures, Link, LogLevel,
    LoggedMessage, Operation, Period, Slice, SlowRequests, StepTime, UsageRow, Wait,
};
use laconic_mvcc::measure::LeaderChange;
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::{Journal, Record, SECOND, SHUTDOWN_TIME};
use super::members::Members;
use super::message::Message;
use super::overview::{HealthEvidence, first_leader, without_preambles};
use super::past::Witness;
use super::plans::{PlannedOperations, TIME_TO_START};
use super::remarks::MessageRuns;
use super::request::{Request, add_requests};
use super::store::Store;
use crate::coarsening::coarsen;

/// For how long a failed probe counts as evidence that a peer is down.
const PROBE_VALIDITY: Micros = Micros::from_seconds(7);
/// etcd warns of a failed probe up to this long after the peer is back.
const STALE_PROBE: Micros = Micros::from_seconds(10);
/// A transfer of the leadership ends within this time.
const TRANSFER_TIME: Micros = Micros::from_seconds(3);
/// Most of the last lines of a process that stops come within this time.
const LAST_LINES_WINDOW: Micros = Micros::from_seconds(5);
/// A member that is removed ends within this time, and one that starts learns of its removal.
const REMOVAL_TIME: Micros = Micros::from_seconds(3);
/// A start needs this long for its first election.
const FIRST_ELECTION: Micros = Micros::from_seconds(3);
/// A start that takes longer is a trouble.
const LONG_START: Micros = Micros::from_seconds(10);
/// Clients notice a longer wait for a leader, even if a planned step explains it.
const LONG_WAIT: Micros = Micros::from_seconds(15);

/// The member's state at the current line of its log.
pub struct Replay<'a> {
    id: u64,
    rank: u8,
    members: &'a mut Members,
    etcd: &'a mut Etcd,
    planned_operations: PlannedOperations,
    message_runs: MessageRuns,
    /// Whether the log would show that a peer is back. A log with only warnings would not.
    has_info_level: bool,
    /// The time of the last line.
    last_line_at: Micros,
    slices: Vec<Slice>,
    /// The slow requests of the last slice.
    requests: Vec<Request>,
    /// How the member's last process has ended, or would have if the log ended here.
    exit_kind: ExitKind,
    /// Since when the member has been starting, perhaps several times, without getting ready.
    starting_since: Option<Micros>,
    /// When the member's last process logged its first line.
    running_since: Micros,
    /// Whether the last process has started within the log.
    has_started: bool,
    /// Whether the last process has ended because the member was removed while it ran.
    has_exited_on_removal: bool,
    /// Until when the member may wait for members that have never started.
    forming_until: Micros,
    leader: Option<u8>,
    /// The term of that leader, if a line has shown it.
    term: Option<u64>,
    leaderless_since: Option<Micros>,
    /// The peers that do not answer, with what is known of why, and until when that holds.
    down_peers: BTreeMap<u8, (Link, Micros)>,
    /// When each peer that is connected answered again.
    up_since: BTreeMap<u64, Micros>,
    store: Store,
}

fn link_with(error: &str) -> Link {
    let mut link = Link { error: error.to_owned(), ..Link::default() };
    match ErrorCause::of(error) {
        Some(ErrorCause::Misdirected) => link.refusals = 1,
        Some(_) => link.rejections = 1,
        None if error.contains("timeout") => link.timeouts = 1,
        None => {}
    }
    link
}

impl Replay<'_> {
    /// The slices for the `records` of the member with this `id`, which are in order. What the
    /// slices cannot hold goes into `etcd`.
    pub fn run(
        id: u64,
        records: Vec<Record>,
        members: &mut Members,
        etcd: &mut Etcd,
    ) -> (Vec<Slice>, HealthEvidence) {
        let mut proof = HealthEvidence::of(&records);
        let rank = members.rank_of(id);
        let leader = first_leader(&records, id).filter(|id| *id != Journal::UNKNOWN_WRITER);
        let mut replay = Replay {
            id,
            rank,
            leader: leader.map(|id| members.rank_of(id)),
            term: None,
            members,
            etcd,
            planned_operations: PlannedOperations::of(&records),
            has_info_level: records.iter().any(|it| {
                matches!(
                    it.entry,
                    LogEvent::Start { .. } | LogEvent::PeerUp(_) | LogEvent::Leader { .. }
                )
            }),
            message_runs: MessageRuns::default(),
            slices: Vec::new(),
            requests: Vec::new(),
            last_line_at: Micros(0),
            exit_kind: ExitKind::Unknown,
            starting_since: None,
            running_since: records.first().map_or(Micros(0), |record| record.first_at),
            has_started: false,
            has_exited_on_removal: false,
            forming_until: Micros(0),
            leaderless_since: None,
            down_peers: BTreeMap::new(),
            up_since: BTreeMap::new(),
            store: Store::default(),
        };
        replay.etcd.hides_recovery |= !replay.has_info_level;
        replay.etcd.has_plain_lines |= records.iter().any(|it| matches!(it.entry, LogEvent::Other));
        for record in without_preambles(records) {
            if replay.enter_slice(&record) {
                replay.last_line_at = record.last_at;
                replay.apply(record);
            }
        }

        let (last, has_stopped) = (replay.last_line_at, replay.has_stopped());
        // The log shows nothing after its last line.
        if let Some(slice) = replay.slices.last_mut() {
            slice.period.until = last + Micros(1);
        }
        replay.end_slice();
        replay.message_runs.on_end(last, has_stopped);
        let lacks_leader = replay.leaderless_since.is_some() || replay.message_runs.lacks_leader();
        replay.etcd.remarks.extend(std::mem::take(&mut replay.message_runs).into_all());

        if lacks_leader && !has_stopped {
            proof = HealthEvidence::Waiting;
        }
        if let Some(since) = replay.starting_since {
            proof = HealthEvidence::Waiting;
            if since + LONG_START <= last {
                replay.add_remark(Row::NEVER_READY, Period::new(since, last), true);
            }
        }
        (replay.slices, proof)
    }

    /// Makes a slice for `record`, unless its line is of a process that has stopped.
    fn enter_slice(&mut self, record: &Record) -> bool {
        let at = record.last_at;
        let is_new_process = match &record.entry {
            LogEvent::Start { .. } => true,
            _ if !self.has_stopped() => {
                self.advance_to(record);
                return true;
            }
            _ if self.has_exited_on_removal && at <= self.last_line_at + REMOVAL_TIME => false,
            // A fatal line can belong to a new process whose start line is missing, as in an
            // excerpt or after an early failure.
            LogEvent::Message(message) if message.level == LogLevel::Fatal => {
                message.row.is_some() || at > self.last_line_at + SECOND
            }
            LogEvent::Ready => at > self.last_line_at + SECOND,
            _ => at > self.last_line_at + SHUTDOWN_TIME,
        };

        if is_new_process {
            // Do not report a crash if the log has only the last few lines of its first process.
            // The line with the reason for the exit may be before the log's start.
            let is_fragment = self.slices.first().is_some_and(|first| {
                !self.has_started && self.last_line_at < first.period.from + LAST_LINES_WINDOW
            });
            if is_fragment && self.exit_kind == ExitKind::Crash {
                self.exit_kind = ExitKind::Unknown;
            }
            self.has_started = true;
            self.end_process(self.last_line_at, at);
            if !matches!(record.entry, LogEvent::Start { .. }) {
                self.exit_kind = ExitKind::Crash;
            }
        }
        is_new_process
    }

    const fn has_stopped(&self) -> bool {
        matches!(self.exit_kind, ExitKind::Stop | ExitKind::Failure(_))
    }

    fn slice(&mut self) -> &mut Slice {
        self.slices.last_mut().expect("each line has its slice")
    }

    /// Ends the last slice at the line of the time `last`, and begins a slice for a start at the
    /// time `at`.
    fn end_process(&mut self, last: Micros, at: Micros) {
        if let Some(slice) = self.slices.last_mut() {
            slice.period.until = (last + Micros(1)).min(at).max(slice.period.from);
        }
        self.end_slice();
        self.running_since = at;
        self.has_exited_on_removal = false;
        self.down_peers.clear();
        self.leader = None;
        self.leaderless_since = None;
        self.begin_slice(Period::new(at, Micros((at.0 / SECOND.0 + 1) * SECOND.0)));
    }

    /// Makes the last slice contain the last line of `record`. The member has run without a line
    /// until the first one.
    fn advance_to(&mut self, record: &Record) {
        let at = record.last_at;
        let second_of = |time: Micros| Micros(time.0 / SECOND.0 * SECOND.0);
        // A slice for merged lines ends with the last of them, so that it stretches no later event.
        let from = second_of(record.first_at);
        let until = if from == second_of(at) { from + SECOND } else { at + Micros(1) };

        let end = self.slices.last().map(|last| last.period.until);
        if end.is_some_and(|end| at < end) {
            return;
        }
        self.end_slice();
        if let Some(end) = end.filter(|end| *end < from) {
            self.begin_slice(Period::new(end, from));
            self.end_slice();
        }
        self.begin_slice(Period::new(from.max(end.unwrap_or(from)), until));
        if self.exit_kind == ExitKind::Unknown {
            self.exit_kind = ExitKind::Crash;
        }
    }

    fn begin_slice(&mut self, period: Period) {
        coarsen(&mut self.slices);
        self.slices.push(Slice { period, ..Slice::default() });
    }

    /// Adds the conditions that have held throughout the last slice, and its requests.
    fn end_slice(&mut self) {
        let Some(slice) = self.slices.last_mut() else { return };
        let length = slice.period.length().0;
        self.down_peers.retain(|_, (_, until)| *until >= slice.period.until);
        for rank in self.members.peers.keys().filter(|rank| **rank != self.rank) {
            let down =
                self.down_peers.get(rank).map(|(link, _)| Link { down_us: length, ..link.clone() });
            slice.links.entry(*rank).or_default().merge(&down.unwrap_or_default());
        }
        slice.standing.leader = self.leader.filter(|_| self.leaderless_since.is_none());
        slice.standing.leaderless_us = if self.leaderless_since.is_some() { length } else { 0 };
        self.store.fill(slice);
        // Do not count late heartbeats as a CPU problem if a slow fsync or a defragmentation
        // explains them.
        if 2 * slice.syncs.longest_us.max(slice.applying.longest_us)
            >= slice.processor.longest_turn_us
        {
            slice.processor.longest_turn_us = 0;
        }
        add_requests(slice, &std::mem::take(&mut self.requests), &self.members.main_readers);
        slice.trim();
    }

    /// Records that the member has a leader again, or may have one.
    fn end_election(&mut self) {
        self.leaderless_since = None;
        self.message_runs.on_leader();
    }

    /// Adds a remark without a line of its own.
    fn add_remark(&mut self, row: &str, period: Period, is_open: bool) {
        let (rank, row) = (self.rank, Some(row.to_owned()));
        self.etcd.remarks.push(LoggedMessage { rank, row, period, is_open, ..Default::default() });
    }

    fn on_leader(&mut self, at: Micros, id: u64, term: u64) -> Option<Event> {
        let start = self.starting_since.filter(|_| self.leader.is_none());
        if let Some(since) = start.or(self.leaderless_since).filter(|it| *it + LONG_WAIT <= at)
            && self.planned_operations.is_waiting(at)
        {
            self.add_remark(Row::PLANNED_WAIT, Period::new(since, at), false);
        }

        let to = self.members.rank_of(id);
        let silence = self.leaderless_since.map(|since| at.since(since)).unwrap_or_default();
        self.forming_until = Micros(0);
        self.end_election();

        // The same leader's re-election is no change if it was planned: a sole member steps down
        // while it waits for a newly added second one. Nor is it one if this member has only lost
        // sight of the leader, whose term goes on.
        let is_same_term = self.term.replace(term) == Some(term);
        let is_no_change = is_same_term || self.planned_operations.is_waiting(at);
        let from = self.leader.replace(to).filter(|from| *from != to || !is_no_change)?;
        let is_near = |moved: &Micros| moved.0.abs_diff(at.0) <= TRANSFER_TIME.0;
        let former = self.members.registry.id_of(from);
        let has_handed_over =
            self.planned_operations.has_handed_over(former, at) && silence < SECOND;
        let was_removed = self.planned_operations.was_removed_before(former, at);
        let near = self.members.transfers.iter().filter(|it| is_near(it));
        let asked_at = near.min_by_key(|it| it.0.abs_diff(at.0)).copied();
        let has_left = has_handed_over || was_removed;
        let witness = Witness { at, rank: self.rank, former: from, asked_at, has_left };
        self.members.elections.entry(term).or_default().push(witness);

        let was_announced = asked_at.is_some() || has_left;
        let change =
            LeaderChange { term, from, to, at, silence, was_announced, ..LeaderChange::default() };
        Some(Event::LeaderChanged { change })
    }

    /// Whether the member with this `id` should answer now.
    fn is_expected(&self, id: u64) -> bool {
        !self.members.removed.contains(&id)
            && !self.planned_operations.is_awaited(id, self.last_line_at)
    }

    /// Whether a line that reports the peer with this `id` as missing shows a new absence. A
    /// probe's warning can be older than the peer's return, and a peer may stop first in a
    /// shutdown.
    fn is_missed(&self, id: u64) -> bool {
        let is_back =
            self.up_since.get(&id).is_some_and(|since| self.last_line_at < *since + STALE_PROBE);
        self.is_expected(id)
            && !is_back
            && !self.planned_operations.is_shutting_down(self.last_line_at)
    }

    /// Whether the member has no leader now, because it waits for a planned step. Requests that
    /// fail for longer than a start takes have hurt their clients, whatever the plan was.
    fn is_waiting(&self) -> bool {
        let is_bearable = match self.leaderless_since {
            Some(since) => self.last_line_at < since + TIME_TO_START,
            None => self.leader.is_none(),
        };
        is_bearable && self.planned_operations.is_waiting(self.last_line_at)
    }

    fn on_peer_down(&mut self, id: u64, error: &str, until: Micros) {
        if self.is_missed(id) {
            let rank = self.members.rank_of(id);
            let until =
                self.down_peers.get(&rank).map_or(until, |(_, earlier)| until.max(*earlier));
            self.down_peers.insert(rank, (link_with(error), until));
        }
    }

    /// Whether the member was removed while it ran, and has not merely started with its old data.
    fn was_removed_while_running(&self, at: Micros) -> bool {
        let has_run =
            self.running_since + REMOVAL_TIME < at || self.members.removed.contains(&self.id);
        has_run && self.starting_since.is_none()
    }

    /// Whether a planned step explains `message`, or the absence of a peer that is known already.
    fn is_explained(&mut self, at: Micros, message: &Message) -> bool {
        let has_just_started =
            self.starting_since.is_some_and(|since| since < at && at < since + FIRST_ELECTION);
        if message.row.is_some_and(|row| row.effect == MessageEffect::Leaderless) {
            return has_just_started || self.planned_operations.is_waiting(at);
        }
        let is_hint = message.row.is_some_and(|row| row.effect == MessageEffect::Hint);
        if is_hint && self.is_waiting() {
            return true;
        }

        let Some(id) = message.peer else { return false };
        let is_down = self.down_peers.contains_key(&self.members.rank_of(id));
        let misses_peer = is_hint && message.is_about(Kind::PeerUnreachable);
        let is_news = if misses_peer { self.is_missed(id) } else { self.is_expected(id) };
        !is_news || (is_down && message.is_about(Kind::SaturatedLink))
    }

    fn on_message(&mut self, record: &Record, message: &Message) -> Option<Event> {
        if message.is_about(Kind::MemberRemoved) && self.was_removed_while_running(record.last_at) {
            self.exit_kind = ExitKind::Stop;
            self.has_exited_on_removal = true;
            return Some(Event::Removed { rank: self.rank, name: self.members.name_of(self.id) });
        }
        if self.is_explained(record.last_at, message) {
            return None;
        }

        let mut message = message.clone();
        if message.row.is_some_and(|row| row.effect == MessageEffect::Leaderless)
            && record.last_at < self.forming_until
        {
            message.row = Row::named(Row::FORMING);
        }
        if message.row.is_some_and(|row| row.is_failed_request) {
            let (kind, text) = (ErrorKind::TimedOut, message.quote.clone());
            Failures { kind, text, count: record.count, ..Failures::default() }
                .add_to(&mut self.slice().errors);
        }

        let peer = message.peer.map(|id| self.members.rank_of(id));
        self.message_runs.add(self.rank, peer, record, &message);
        if message.level < LogLevel::Fatal {
            return None;
        }
        self.exit_kind = ExitKind::Failure(message.quote.clone());
        Some(Event::Stopped { failure: message.quote.clone() })
    }

    /// Records that the member has done something that needs a leader.
    fn on_service(&mut self) -> Option<Event> {
        self.end_election();
        self.message_runs.on_service();
        self.starting_since.take().map(|_| Event::Ready)
    }

    fn on_start(&mut self, at: Micros) -> Event {
        let ending = std::mem::replace(&mut self.exit_kind, ExitKind::Crash);
        self.starting_since.get_or_insert(at);
        let mut after = ending;
        if self.planned_operations.is_first_start(at) {
            after = ExitKind::Never;
            self.forming_until = Micros::NEVER;
        }
        Event::Started { after, number: (at.0 / 1_000) as u32, memory_kills: None }
    }

    fn on_member_change(&mut self, at: Micros, change: &LogEvent) -> Option<Event> {
        self.message_runs.on_member_change();
        match *change {
            // A new voter counts towards the majority before it has started, so the cluster may
            // lack a leader until it does.
            LogEvent::MemberAdded(id) if !self.members.was_learner(id) => {
                self.forming_until = at + TIME_TO_START;
                None
            }
            LogEvent::MemberRemoved(id) => {
                let rank = self.members.rank_of(id);
                Some(Event::Removed { rank, name: self.members.name_of(id) })
            }
            _ => None,
        }
    }

    fn apply(&mut self, record: Record) {
        let at = record.last_at;
        let acted = |act| Event::Acted { who: String::new(), act };
        self.store.apply(&record.entry);

        let mut event = None;
        match record.entry {
            LogEvent::Start { .. } => event = Some(self.on_start(at)),
            LogEvent::Ready => {
                self.forming_until = Micros(0);
                self.message_runs.on_ready();
                event = self.on_service();
            }
            LogEvent::Healthy => event = self.on_service(),
            LogEvent::SlowRequest(ref request) if request.is_served_write() => {
                event = self.on_service()
            }
            LogEvent::Stop => {
                self.exit_kind = ExitKind::Stop;
                event = Some(Event::Stopped { failure: String::new() });
            }
            LogEvent::Message(ref message) => event = self.on_message(&record, message),
            LogEvent::Leader { elected: None, .. } => {
                self.leaderless_since = self.leaderless_since.or(Some(at))
            }
            LogEvent::Leader { elected: Some((id, term)), .. } => {
                event = self.on_leader(at, id, term)
            }
            LogEvent::MayHaveLeader => {
                self.leader = None;
                self.end_election();
            }
            LogEvent::PeerUp(id) => {
                let rank = self.members.rank_of(id);
                self.down_peers.remove(&rank);
                self.up_since.insert(id, at);
                self.message_runs.on_reached(rank);
            }
            LogEvent::PeerDown { id, ref error } if self.has_info_level => {
                self.up_since.remove(&id);
                self.on_peer_down(id, error, Micros::NEVER);
            }
            LogEvent::PeerDown { id, ref error } | LogEvent::PeerUnhealthy { id, ref error } => {
                self.on_peer_down(id, error, at + PROBE_VALIDITY)
            }
            // Ignore membership changes during a start, because the member then replays old ones
            // from its log.
            LogEvent::MemberAdded(_) | LogEvent::MemberPromoted | LogEvent::MemberRemoved(_)
                if self.starting_since.is_none() && !self.planned_operations.is_starting(at) =>
            {
                event = self.on_member_change(at, &record.entry);
            }
            LogEvent::SnapshotSent(id) => {
                let to = self.members.rank_of(id);
                event = Some(Event::SnapshotSent { to, failure: String::new() });
            }
            LogEvent::AdminAction(act) => event = Some(acted(act)),
            LogEvent::Defragmented { .. } => event = Some(acted(AdminAction::Defragmentation)),
            LogEvent::Corrupt(Some(id)) => {
                self.etcd.corrupt_member = Some(self.members.rank_of(id))
            }
            LogEvent::ClockDrift { id, drift_us } => {
                event = Some(Event::ClockDrift { other: self.members.rank_of(id), drift_us });
            }
            _ => {}
        }
        self.slice().events.extend(event.map(|event| (at, event)));
        self.measure(record);
    }

    /// Adds the figures of a record.
    fn measure(&mut self, Record { first_at, last_at, count, entry, .. }: Record) {
        match entry {
            LogEvent::SlowRequest(_) | LogEvent::SlowStep(..) if self.is_waiting() => {}
            LogEvent::FailedRequest(failures, _)
                if failures.kind.is_delay() && self.is_waiting() => {}
            LogEvent::SlowSyncs(syncs) => self.slice().syncs.merge(&syncs),
            LogEvent::LateHeartbeat { delay_us: us, .. } => {
                let longest = &mut self.slice().processor.longest_turn_us;
                *longest = us.max(*longest);
            }
            LogEvent::Defragmented { took_us, .. } => {
                self.slice().applying.longest_us = took_us;
                let tally = Tally { requests: count, ..Tally::default() };
                UsageRow { operation: Operation::Defragment, tally, ..UsageRow::default() }
                    .add_to(&mut self.slice().sources);
            }
            LogEvent::SlowRequest(request) => self.requests.push(*request),
            LogEvent::SlowStep(step, time_us) => {
                let period = Period::new(first_at, last_at + Micros(1));
                self.etcd.steps.push(StepTime { rank: self.rank, step, period, time_us });
            }
            LogEvent::FailedRequest(failures, longest_us) => {
                if failures.kind == ErrorKind::TimedOut && longest_us > 0 {
                    SlowRequests { wait: Wait::Leader, count: 0, longest_us }
                        .add_to(&mut self.slice().slow);
                }
                Failures { count, ..*failures }.add_to(&mut self.slice().errors)
            }
            _ => {}
        }
    }
}
