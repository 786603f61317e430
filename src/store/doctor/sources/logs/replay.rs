//! Replays the entries of one member's log into slices.

use std::collections::BTreeMap;

use laconic_doctor::messages::{Effect, Row};
use laconic_history::counts::Tally;
use laconic_history::{
    Act, Ending, Etcd, Event, Failures, Link, LogLevel, Operation, Period, Remark, Sign, Slice,
    StepTime, Use,
};
use laconic_mvcc::measure::LeaderChange;
use laconic_raft::Micros;

use super::entry::Entry;
use super::journal::{Record, SECOND};
use super::members::Members;
use super::message::Message;
use super::overview::{Joins, Proof, without_noise};
use super::remarks::Remarks;
use super::request::{Request, add_requests};
use super::store::Store;

/// Beyond this many slices, the older half becomes coarser.
const MAX_SLICES: usize = 2_000;
const MERGED_SLICES: usize = 12;
/// A failed probe shows that a peer is away for this long.
const PROBE_LIFE: Micros = Micros::from_seconds(7);
/// A transfer of the leadership ends within this time.
const TRANSFER_TIME: Micros = Micros::from_seconds(3);
/// A process that stops writes its last lines within this time.
const CLOSING: Micros = Micros::from_seconds(30);
/// A start needs this long for its first election.
const FIRST_ELECTION: Micros = Micros::from_seconds(3);
/// A start that takes longer is a trouble.
const LONG_START: Micros = Micros::from_seconds(10);

/// What the member knows at the current line.
pub struct Replay<'a> {
    rank: u8,
    members: &'a mut Members,
    etcd: &'a mut Etcd,
    joins: Joins,
    remarks: Remarks,
    /// Whether the log would show that a peer is back. One with only warnings does not.
    has_information: bool,
    /// The time of the last line.
    last: Micros,
    slices: Vec<Slice>,
    /// The slow requests of the last slice.
    requests: Vec<Request>,
    /// How its last process has ended, or would have if the log ended here.
    ending: Ending,
    /// Since when it has been starting, perhaps several times, without getting ready.
    starting_since: Option<Micros>,
    leader: Option<u8>,
    leaderless_since: Option<Micros>,
    /// The peers that do not answer, with what is known of why, and until when that holds.
    down: BTreeMap<u8, (Link, Micros)>,
    store: Store,
}

fn link_with(error: &str) -> Link {
    let mut link = Link { error: error.to_owned(), ..Link::default() };
    match Sign::of(error) {
        Some(Sign::Misdirected) => link.refusals = 1,
        Some(_) => link.rejections = 1,
        None if error.contains("timeout") => link.timeouts = 1,
        None => {}
    }
    link
}

impl Replay<'_> {
    /// The slices for the `records` of the member with this `rank`, which are in order. What the
    /// slices cannot hold goes into `etcd`.
    pub fn run(
        rank: u8,
        records: Vec<Record>,
        members: &mut Members,
        etcd: &mut Etcd,
    ) -> (Vec<Slice>, Proof) {
        let mut proof = Proof::of(&records);
        let mut replay = Replay {
            rank,
            members,
            etcd,
            joins: Joins::of(&records),
            has_information: records.iter().any(|it| {
                matches!(it.entry, Entry::Start { .. } | Entry::PeerUp(_) | Entry::Leader(_))
            }),
            remarks: Remarks::default(),
            slices: Vec::new(),
            requests: Vec::new(),
            last: Micros(0),
            ending: Ending::Unknown,
            starting_since: None,
            leader: None,
            leaderless_since: None,
            down: BTreeMap::new(),
            store: Store::default(),
        };
        replay.etcd.hides_recovery |= !replay.has_information;
        for record in without_noise(records) {
            if replay.enter(&record) {
                replay.last = record.at;
                replay.apply(record);
            }
        }

        let (last, has_stopped) = (replay.last, replay.has_stopped());
        if has_stopped {
            replay.slice().period.until = last + Micros(1);
        }
        replay.end_slice();
        replay.etcd.remarks.extend(replay.remarks.finish(last, has_stopped));

        if replay.leaderless_since.is_some() && !has_stopped {
            proof = Proof::Waiting;
        }
        if let Some(since) = replay.starting_since {
            proof = Proof::Waiting;
            if since + LONG_START <= last {
                let (row, period) = (Some(Row::NEVER_READY.to_owned()), Period::new(since, last));
                replay.etcd.remarks.push(Remark {
                    rank,
                    row,
                    period,
                    is_open: true,
                    ..Remark::default()
                });
            }
        }
        (replay.slices, proof)
    }

    /// Makes a slice for `record`, unless its line is of a process that has stopped.
    fn enter(&mut self, record: &Record) -> bool {
        let at = record.at;
        let is_new_process = match &record.entry {
            Entry::Start { .. } => true,
            _ if !self.has_stopped() => {
                self.advance_to(at, record.width);
                return true;
            }
            // An excerpt, or a start that fails early, lacks the line of the start.
            Entry::Said(message) if message.level == LogLevel::Fatal => {
                message.row.is_some() || at > self.last + SECOND
            }
            Entry::Ready => at > self.last + SECOND,
            _ => at > self.last + CLOSING,
        };

        if is_new_process {
            self.end_process(self.last, at);
            if !matches!(record.entry, Entry::Start { .. }) {
                self.ending = Ending::Crash;
            }
        }
        is_new_process
    }

    const fn has_stopped(&self) -> bool {
        matches!(self.ending, Ending::Stop | Ending::Failure(_))
    }

    fn slice(&mut self) -> &mut Slice {
        self.slices.last_mut().expect("each line has its slice")
    }

    /// Ends the last slice at the line of the time `last`, and begins one for a start `at` then.
    fn end_process(&mut self, last: Micros, at: Micros) {
        if let Some(slice) = self.slices.last_mut() {
            slice.period.until = (last + Micros(1)).min(at).max(slice.period.from);
        }
        self.end_slice();
        self.down.clear();
        self.leader = None;
        self.leaderless_since = None;
        self.begin_slice(Period::new(at, Micros((at.0 / SECOND.0 + 1) * SECOND.0)));
    }

    /// Makes the last slice contain the time `at`. The member has run without a line until then.
    fn advance_to(&mut self, at: Micros, width: Micros) {
        let from = Micros(at.0 / width.0 * width.0);
        let end = self.slices.last().map(|last| last.period.until);
        if end.is_some_and(|end| at < end) {
            return;
        }
        self.end_slice();
        if let Some(end) = end.filter(|end| *end < from) {
            self.begin_slice(Period::new(end, from));
            self.end_slice();
        }
        self.begin_slice(Period::new(from.max(end.unwrap_or(from)), from + width));
        if self.ending == Ending::Unknown {
            self.ending = Ending::Crash;
        }
    }

    fn begin_slice(&mut self, period: Period) {
        if self.slices.len() >= MAX_SLICES {
            let newer = self.slices.split_off(MAX_SLICES / 2);
            let runs = self.slices.chunk_by(|one, next| one.period.until == next.period.from);
            let merged = runs.flat_map(|run| run.chunks(MERGED_SLICES)).flat_map(Slice::condense);
            let mut older = Vec::from_iter(merged);
            // In a loop of crashes, no two slices are adjacent.
            if older.len() > MAX_SLICES / 3 {
                older = older.chunks(MERGED_SLICES).flat_map(Slice::condense).collect();
            }
            self.slices = older.into_iter().chain(newer).collect();
        }
        self.slices.push(Slice { period, ..Slice::default() });
    }

    /// Adds what has held throughout the last slice, and its requests.
    fn end_slice(&mut self) {
        let Some(slice) = self.slices.last_mut() else { return };
        let length = slice.period.length().0;
        self.down.retain(|_, (_, until)| *until >= slice.period.until);
        for rank in self.members.peers.keys().filter(|rank| **rank != self.rank) {
            let down =
                self.down.get(rank).map(|(link, _)| Link { down_us: length, ..link.clone() });
            slice.links.entry(*rank).or_default().merge(&down.unwrap_or_default());
        }
        slice.standing.leader = self.leader.filter(|_| self.leaderless_since.is_none());
        slice.standing.leaderless_us = if self.leaderless_since.is_some() { length } else { 0 };
        self.store.fill(slice);
        // A slow sync or a defragmentation makes the heartbeats late too.
        if 2 * slice.syncs.longest_us.max(slice.applying.longest_us)
            >= slice.processor.longest_turn_us
        {
            slice.processor.longest_turn_us = 0;
        }
        add_requests(slice, &std::mem::take(&mut self.requests), &self.members.readers);
        slice.trim();
    }

    fn on_leader(&mut self, at: Micros, id: u64, term: u64) -> Option<Event> {
        let to = self.members.rank_of(id);
        let silence = self.leaderless_since.take().map(|since| at.since(since)).unwrap_or_default();
        let is_forming = self.joins.is_forming(at);
        self.remarks.on_leader(is_forming);
        // The only member steps down while it waits for a second one.
        let from = self.leader.replace(to).filter(|from| *from != to || !is_forming)?;
        let is_near = |moved: &Micros| moved.0.abs_diff(at.0) <= TRANSFER_TIME.0;
        let change = LeaderChange {
            term,
            from,
            to,
            at,
            silence,
            has_closed: false,
            has_lost_majority: false,
            was_announced: self.members.transfers.iter().any(is_near),
            own_cause: None,
            longest_wait: Micros(0),
        };
        Some(Event::LeaderChanged { change })
    }

    /// Whether the member with this `id` should answer now.
    fn is_expected(&self, id: u64) -> bool {
        !self.members.removed.contains(&id) && !self.joins.is_joining(id, self.last)
    }

    fn on_peer_down(&mut self, id: u64, error: &str, until: Micros) {
        if self.is_expected(id) {
            let rank = self.members.rank_of(id);
            let until = self.down.get(&rank).map_or(until, |(_, earlier)| until.max(*earlier));
            self.down.insert(rank, (link_with(error), until));
        }
    }

    fn on_message(&mut self, record: &Record, message: &Message) -> Option<Event> {
        let is_leaderless = message.row.is_some_and(|row| row.effect == Effect::Leaderless);
        let has_just_started = self
            .starting_since
            .is_some_and(|since| since < record.at && record.at < since + FIRST_ELECTION);
        if (is_leaderless && has_just_started)
            || message.peer.is_some_and(|id| !self.is_expected(id))
        {
            return None;
        }

        let peer = message.peer.map(|id| self.members.rank_of(id));
        self.remarks.add(self.rank, peer, record, message);
        if message.level < LogLevel::Fatal {
            return None;
        }
        self.ending = Ending::Failure(message.quote.clone());
        Some(Event::Stopped { failure: message.quote.clone() })
    }

    /// The member has done something that needs a leader.
    fn on_service(&mut self) -> Option<Event> {
        self.leaderless_since = None;
        self.remarks.on_leader(self.joins.is_forming(self.last));
        self.remarks.on_service();
        self.starting_since.take().map(|_| Event::Ready)
    }

    fn on_start(&mut self, at: Micros) -> Event {
        let ending = std::mem::replace(&mut self.ending, Ending::Crash);
        self.starting_since.get_or_insert(at);
        let after = if self.joins.is_first_start(at) { Ending::Never } else { ending };
        Event::Started { after, number: (at.0 / 1_000) as u32, memory_kills: None }
    }

    fn apply(&mut self, record: Record) {
        let at = record.at;
        let acted = |act| Event::Acted { who: String::new(), act };
        self.store.apply(&record.entry);

        let mut event = None;
        match record.entry {
            Entry::Start { .. } => event = Some(self.on_start(at)),
            Entry::Ready => {
                self.remarks.on_ready();
                event = self.on_service();
            }
            Entry::Healthy => event = self.on_service(),
            Entry::Slow(ref request) if request.is_served_write() => event = self.on_service(),
            Entry::Stop => {
                self.ending = Ending::Stop;
                event = Some(Event::Stopped { failure: String::new() });
            }
            Entry::Said(ref message) => event = self.on_message(&record, message),
            Entry::Leader(None) => self.leaderless_since = self.leaderless_since.or(Some(at)),
            Entry::Leader(Some((id, term))) => event = self.on_leader(at, id, term),
            Entry::PeerUp(id) => {
                let rank = self.members.rank_of(id);
                self.down.remove(&rank);
                self.remarks.on_reached(rank);
            }
            Entry::PeerDown { id, ref error } if self.has_information => {
                self.on_peer_down(id, error, Micros::NEVER)
            }
            Entry::PeerDown { id, ref error } | Entry::PeerUnhealthy { id, ref error } => {
                self.on_peer_down(id, error, at + PROBE_LIFE)
            }
            // A member that starts replays old changes.
            Entry::Removed(id) if self.starting_since.is_none() => {
                let rank = self.members.rank_of(id);
                event = Some(Event::Removed { rank, name: self.members.name_of(id) });
            }
            Entry::SnapshotSent(id) => {
                event = Some(Event::SnapshotSent {
                    to: self.members.rank_of(id),
                    failure: String::new(),
                });
            }
            Entry::Acted(act) => event = Some(acted(act)),
            Entry::Defragmented { .. } => event = Some(acted(Act::Defragmentation)),
            Entry::Corrupt(Some(id)) => self.etcd.corrupt_member = Some(self.members.rank_of(id)),
            Entry::ClockDrift { id, drift_us } => {
                event = Some(Event::ClockDrift { other: self.members.rank_of(id), drift_us });
            }
            _ => {}
        }
        self.slice().events.extend(event.map(|event| (at, event)));
        self.measure(record);
    }

    /// Adds the figures of a record.
    fn measure(&mut self, Record { first, at, count, entry, .. }: Record) {
        match entry {
            Entry::SlowSyncs(syncs) => self.slice().syncs.merge(&syncs),
            Entry::LateHeartbeat(us) => {
                let longest = &mut self.slice().processor.longest_turn_us;
                *longest = us.max(*longest);
            }
            Entry::Defragmented { took_us, .. } => {
                self.slice().applying.longest_us = took_us;
                let tally = Tally { requests: count, ..Tally::default() };
                Use { operation: Operation::Defragment, tally, ..Use::default() }
                    .add_to(&mut self.slice().sources);
            }
            Entry::Slow(request) => self.requests.push(*request),
            Entry::Traced(step, time_us) => {
                let period = Period::new(first, at + Micros(1));
                self.etcd.steps.push(StepTime { rank: self.rank, step, period, time_us });
            }
            Entry::Failed(failures) => {
                Failures { count, ..*failures }.add_to(&mut self.slice().errors)
            }
            _ => {}
        }
    }
}
