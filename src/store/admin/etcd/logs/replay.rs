//! Replays the entries of one member's log into slices.

use std::collections::BTreeMap;

use laconic_history::counts::Tally;
use laconic_history::{
    Act, Ending, ErrorKind, Event, Failures, Level, Link, MemberHistory, Operation, Period, Sign,
    Slice, SlowRequests, Stock, Use, Wait, Work,
};
use laconic_mvcc::measure::LeaderChange;
use laconic_raft::Micros;

use super::entry::{Entry, Request};
use super::members::Members;

const SECOND: Micros = Micros::from_seconds(1);
/// Beyond this many slices, the older half becomes coarser.
const MAX_SLICES: usize = 4_000;
const MERGED_SLICES: usize = 12;
const PREAMBLE: Micros = Micros::from_seconds(2);
/// A failed probe shows that a peer is away for this long.
const PROBE_LIFE: Micros = Micros::from_seconds(7);
/// A transfer of the leadership ends within this time.
const TRANSFER_TIME: Micros = Micros::from_seconds(3);
/// etcd has this quota unless it is given another.
const DEFAULT_QUOTA: u64 = 2 << 30;
/// A large response may take a microsecond longer for this many bytes, as in Laconic.
const BYTES_PER_US: u64 = 20;
const HUGE_READ_BYTES: u64 = 8 << 20;

/// What the member knows at the current line.
pub struct Replay<'a> {
    rank: u8,
    members: &'a mut Members,
    slices: Vec<Slice>,
    /// The slow requests of the last slice.
    requests: Vec<Request>,
    /// How its last process has ended, or would have if the log ended here.
    ending: Ending,
    is_ready: bool,
    leader: Option<u8>,
    leaderless_since: Option<Micros>,
    /// The peers that do not answer, with what is known of why, and until when that holds.
    down: BTreeMap<u8, (Link, Micros)>,
    levels: BTreeMap<Stock, Level>,
    quota: u64,
    space: Space,
}

/// What is known of the alarm NOSPACE. etcd 3.6 and later do not log its end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Space {
    Unknown,
    Full,
    /// The file was full, and is below the quota again.
    Freed,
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

/// Drops the lines in which a process reports its flags, before the line of its start. They would
/// make the process before it look alive.
fn without_preambles(entries: Vec<(Micros, Entry)>) -> Vec<(Micros, Entry)> {
    let mut kept = Vec::<(Micros, Entry)>::with_capacity(entries.len());
    for (at, entry) in entries {
        let is_preamble = |(earlier, line): &mut (Micros, Entry)| {
            matches!((line, &entry), (Entry::Other, Entry::Start { .. }))
                && *earlier + PREAMBLE >= at
        };
        while kept.pop_if(is_preamble).is_some() {}
        kept.push((at, entry));
    }
    kept
}

impl Replay<'_> {
    /// The slices for the `entries` of the member with this `rank`, which are in order.
    pub fn run(rank: u8, entries: Vec<(Micros, Entry)>, members: &mut Members) -> Vec<Slice> {
        let mut replay = Replay {
            rank,
            members,
            slices: Vec::new(),
            requests: Vec::new(),
            ending: Ending::Unknown,
            is_ready: true,
            leader: None,
            leaderless_since: None,
            down: BTreeMap::new(),
            levels: BTreeMap::new(),
            quota: 0,
            space: Space::Unknown,
        };
        let mut last = Micros(0);
        for (at, entry) in without_preambles(entries) {
            if matches!(entry, Entry::Start { .. }) {
                replay.end_process(last, at);
            } else if replay.has_stopped() {
                // It serves nothing while it closes its connections and files.
                continue;
            } else {
                replay.advance_to(at);
            }
            replay.apply(at, entry);
            last = at;
        }
        if let Some(slice) = replay.has_stopped().then(|| replay.slice()) {
            slice.period.until = last + Micros(1);
        }
        replay.end_slice();
        replay.slices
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
    fn advance_to(&mut self, at: Micros) {
        let second = Micros(at.0 / SECOND.0 * SECOND.0);
        let end = self.slices.last().map(|last| last.period.until);
        if end.is_some_and(|end| at < end) {
            return;
        }
        self.end_slice();
        if let Some(end) = end.filter(|end| *end < second) {
            self.begin_slice(Period::new(end, second));
            self.end_slice();
        }
        self.begin_slice(Period::new(second, second + SECOND));
        if self.ending == Ending::Unknown {
            self.ending = Ending::Crash;
        }
    }

    fn begin_slice(&mut self, period: Period) {
        if self.slices.len() >= MAX_SLICES {
            let newer = self.slices.split_off(MAX_SLICES / 2);
            let runs = self.slices.chunk_by(|one, next| one.period.until == next.period.from);
            let merged = runs.flat_map(|run| run.chunks(MERGED_SLICES)).flat_map(Slice::condense);
            self.slices = merged.chain(newer).collect();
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
        slice.levels.clone_from(&self.levels);
        if self.space == Space::Full {
            slice.standing.no_space_us = length;
        }
        // A slow sync or a defragmentation makes the heartbeats late too.
        if 2 * slice.syncs.longest_us.max(slice.applying.longest_us)
            >= slice.processor.longest_turn_us
        {
            slice.processor.longest_turn_us = 0;
        }
        add_requests(slice, &std::mem::take(&mut self.requests), &self.members.readers);
        slice.trim();
    }

    fn set_size(&mut self, size: Option<(u64, u64)>) {
        if let Some((all, in_use)) = size {
            self.levels.insert(Stock::Quota, Level::new(all, self.quota));
            self.levels.insert(Stock::FreePages, Level::new(all.saturating_sub(in_use), 0));
            if self.space == Space::Full && (self.quota == 0 || all < self.quota / 10 * 9) {
                self.space = Space::Freed;
            }
        }
    }

    fn set_quota(&mut self, quota: u64) {
        if self.space == Space::Full && quota > self.quota {
            self.space = Space::Freed;
        }
        self.quota = quota;
        self.levels.entry(Stock::Quota).and_modify(|level| level.limit = quota);
    }

    fn on_no_space(&mut self) {
        if self.space != Space::Freed {
            self.space = Space::Full;
            // The last logged size can be minutes old.
            let level = self.levels.entry(Stock::Quota).or_default();
            *level = Level::new(level.value.max(self.quota), self.quota);
        }
        self.slice().standing.no_space_us = SECOND.0;
    }

    fn on_leader(&mut self, at: Micros, id: u64, term: u64) -> Option<Event> {
        let to = self.members.rank_of(id);
        let silence = self.leaderless_since.take().map(|since| at.since(since)).unwrap_or_default();
        let from = self.leader.replace(to)?;
        let is_near = |moved: &Micros| moved.0.abs_diff(at.0) <= TRANSFER_TIME.0;
        let change = LeaderChange {
            term,
            from,
            to,
            at,
            silence,
            has_closed: false,
            was_announced: self.members.transfers.iter().any(is_near),
            own_cause: None,
            longest_wait: Micros(0),
        };
        Some(Event::LeaderChanged { change })
    }

    fn on_peer_down(&mut self, id: u64, error: &str, until: Micros) {
        if !self.members.removed.contains(&id) {
            let rank = self.members.rank_of(id);
            let until = self.down.get(&rank).map_or(until, |(_, earlier)| until.max(*earlier));
            self.down.insert(rank, (link_with(error), until));
        }
    }

    fn apply(&mut self, at: Micros, entry: Entry) {
        let acted = |act| Event::Acted { who: String::new(), act };
        let mut event = None;
        match entry {
            Entry::Start { is_new, quota } => {
                let ending = std::mem::replace(&mut self.ending, Ending::Crash);
                let after = if is_new { Ending::Never } else { ending };
                self.set_quota(quota.filter(|quota| *quota > 0).unwrap_or(DEFAULT_QUOTA));
                self.is_ready = false;
                event = Some(Event::Started {
                    after,
                    number: (at.0 / 1_000) as u32,
                    memory_kills: None,
                });
            }
            Entry::Ready if !self.is_ready => {
                self.is_ready = true;
                event = Some(Event::Ready);
            }
            Entry::Stop(failure) => {
                self.ending = Ending::of_stop(&failure);
                event = Some(Event::Stopped { failure });
            }
            Entry::Leader(None) => self.leaderless_since = self.leaderless_since.or(Some(at)),
            Entry::Leader(Some((id, term))) => event = self.on_leader(at, id, term),
            Entry::PeerUp(id) => drop(self.down.remove(&self.members.rank_of(id))),
            Entry::PeerDown { id, error } => self.on_peer_down(id, &error, Micros::NEVER),
            Entry::PeerUnhealthy { id, error } => self.on_peer_down(id, &error, at + PROBE_LIFE),
            // A member that starts replays old changes.
            Entry::Removed(id) if self.is_ready => {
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
            Entry::Defragmented { took_us, size } => {
                self.set_size(size);
                self.slice().applying.longest_us = took_us;
                let tally = Tally { requests: 1, ..Tally::default() };
                Use { operation: Operation::Defragment, tally, ..Use::default() }
                    .add_to(&mut self.slice().sources);
                event = Some(acted(Act::Defragmentation));
            }
            Entry::Compacted(size) => self.set_size(size),
            Entry::QuotaExceeded(quota) => {
                self.quota = quota;
                self.space = Space::Unknown;
                self.on_no_space();
            }
            Entry::ClockDrift { id, drift_us } => {
                event = Some(Event::ClockDrift { other: self.members.rank_of(id), drift_us });
            }
            other => self.measure(other),
        }
        self.slice().events.extend(event.map(|event| (at, event)));
    }

    /// Applies an entry that only adds to the figures.
    fn measure(&mut self, entry: Entry) {
        match entry {
            Entry::Corrupt => self.slice().standing.corrupt_us = SECOND.0,
            Entry::SlowSync(us) => {
                self.slice().syncs.merge(&Work { count: 1, time_us: us, longest_us: us });
            }
            Entry::LateHeartbeat(us) => {
                let longest = &mut self.slice().processor.longest_turn_us;
                *longest = us.max(*longest);
            }
            Entry::Slow(request) => self.requests.push(request),
            Entry::Failed { kind, text, who, operation } => {
                if kind == ErrorKind::NoSpace {
                    self.on_no_space();
                }
                let failures =
                    Failures { kind, text, who, operation, what: String::new(), count: 1 };
                failures.add_to(&mut self.slice().errors);
            }
            _ => {}
        }
    }
}

/// Adds the slow `requests`. One of over 300 ms has two lines, and only the second has its client.
/// `readers` has the client of each prefix that has only one.
fn add_requests(slice: &mut Slice, requests: &[Request], readers: &BTreeMap<String, String>) {
    let mut unnamed = Vec::from_iter(requests.iter().filter(|request| request.client.is_none()));
    let named = Vec::from_iter(requests.iter().filter(|request| request.client.is_some()));
    for request in &named {
        let is_same =
            |it: &&Request| (it.operation, &it.prefix) == (request.operation, &request.prefix);
        if let Some(place) = unnamed.iter().position(is_same) {
            unnamed.swap_remove(place);
        }
    }
    for request in named.into_iter().chain(unnamed) {
        let Request { operation, prefix, client, took_us, keys, bytes } = request.clone();
        let is_read = operation == Operation::Range;
        let reader = || readers.get(&prefix).filter(|_| is_read).cloned();
        let who = client.or_else(reader).unwrap_or_default();
        let is_slow = took_us > MemberHistory::DEFAULT_LATENCY_GOAL.0 + bytes / BYTES_PER_US;
        if is_slow {
            SlowRequests { wait: Wait::Leader, count: 1, longest_us: took_us }
                .add_to(&mut slice.slow);
        }
        if is_read && bytes >= HUGE_READ_BYTES {
            let from = if who.is_empty() { String::new() } else { format!(" from {who}") };
            let words = format!("a range of {} under {prefix}{from}", laconic_doctor::size(bytes));
            slice.events.push((slice.period.from, Event::HugeRead { words }));
        }
        let tally = Tally {
            requests: 1,
            slow: is_slow.into(),
            busy_us: took_us,
            keys,
            bytes_returned: bytes,
            ..Tally::default()
        };
        let row = Use { operation, tally, ..Use::default() };
        slice.total.add(&tally);
        row.add_to(&mut slice.operations);
        Use { who, what: prefix, ..row }.add_to(&mut slice.sources);
    }
}
