//! All connections of a capture, and Raft's messages in them.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rustc_hash::FxHashMap;

use super::capture::Packet;
use super::clock::Clock;
use super::copies::Copies;
use super::frames::Found;
use super::http::{Asked, Talk};
use super::sealed::{Records, SealedSurvey, Unsealer, is_record};
use super::tcp::{Order, Piece, Segment, is_known, segment};

/// The maximum number of connections that are followed at a time.
const MAX_CONNECTIONS: usize = 1 << 16;

/// The maximum of buffered bytes over all connections. It is checked each time this many bytes have
/// arrived.
const MAX_HELD_BYTES: usize = 1 << 26;

/// This many data segments of a connection are checked for being copies.
const LOOKED_AT: u32 = 64;

/// The maximum number of messages of a direction that are in flight.
const MAX_UNDER_WAY: usize = 1 << 12;

/// A message that was seen.
#[derive(Clone, Debug)]
pub struct Sighting {
    /// When its last byte was captured, in microseconds since 1970.
    pub at_us: u64,
    /// The stream it came in: a number for each direction of each connection.
    pub stream: u64,
    /// Where it came from and went to.
    pub way: (SocketAddr, SocketAddr),
    /// The message.
    pub found: Found,
}

/// Statistics of a capture.
#[derive(Clone, Debug, Default)]
pub struct Overview {
    /// Packets of which only the beginning was kept.
    pub cut: u64,
    /// An unsupported link type.
    pub unknown_link: Option<u32>,
    /// Segments of TCP with data.
    pub segments: u64,
    /// How often the clock was set while packets were captured.
    pub clock_steps: u64,
    /// The number of truncated segments.
    pub cut_segments: u64,
    /// A connection that is encrypted.
    pub encrypted: Option<(SocketAddr, SocketAddr)>,
    /// Whether encrypted messages were classified by length.
    pub is_estimated: bool,
    /// Bytes of the messages that were read.
    pub read: u64,
    /// Bytes of Raft's streams that were not captured, or begin in the middle of a message.
    pub skipped: u64,
    /// Messages that their receivers never acknowledged: they were on their way when the capture
    /// ended, or their receiver was gone.
    pub under_way: u64,
}

#[derive(Debug, Default)]
struct Connection {
    number: u64,
    orders: [Order; 2],
    talks: [Talk; 2],
    asked: VecDeque<Asked>,
    /// The ends of messages that are not acknowledged, by direction.
    under_way: [VecDeque<u64>; 2],
    ended: [bool; 2],
    seen_us: u64,
    /// How many segments with data were looked at.
    looked_at: u32,
    /// Its records, if it is encrypted.
    records: Option<[Records; 2]>,
}

/// How encrypted connections are handled.
#[derive(Clone, Debug, Default)]
pub enum Sealed {
    /// Nothing.
    #[default]
    Ignored,
    /// The streams are looked for.
    Surveyed(SealedSurvey),
    /// Messages are classified by length.
    Read(Box<Unsealer>),
}

/// Listens to connections.
#[derive(Debug, Default)]
pub struct Tap {
    connections: FxHashMap<(SocketAddr, SocketAddr), Connection>,
    copies: Copies,
    clock: Clock,
    sealed: Sealed,
    begun: u64,
    /// Bytes received since the buffers were last checked.
    uncounted: usize,
    overview: Overview,
}

impl Sealed {
    /// Processes a TLS record. Returns the messages that its length suggests.
    fn take_in(&mut self, stream: u64, way: (SocketAddr, SocketAddr), length: u32) -> Vec<Found> {
        match self {
            Sealed::Ignored => Vec::new(),
            Sealed::Surveyed(survey) => {
                survey.take_in(stream, way, length);
                Vec::new()
            }
            Sealed::Read(unsealer) => {
                let found = |(message, bytes)| Found { message, bytes, is_alone: false };
                unsealer.read(stream, length).into_iter().map(found).collect()
            }
        }
    }
}

/// Where the connection between two addresses is kept, and the side that `from` is on.
fn place(from: SocketAddr, to: SocketAddr) -> ((SocketAddr, SocketAddr), usize) {
    ((from.min(to), from.max(to)), usize::from(from > to))
}

impl Connection {
    fn new(number: u64, segment: &Segment<'_>) -> Connection {
        let talk = || if segment.begins { Talk::default() } else { Talk::from_within() };
        Connection { number, talks: [talk(), talk()], seen_us: segment.at_us, ..<_>::default() }
    }

    /// Whether `segment`, which comes from `side`, continues what was seen.
    fn goes_on(&self, side: usize, segment: &Segment<'_>) -> bool {
        let next = self.orders[side].next();
        next > 0 && next as u32 == segment.sequence
    }

    fn is_raft(&self) -> bool {
        self.talks.iter().any(|talk| talk.is_raft)
    }

    /// The number of buffered bytes.
    fn held(&self) -> usize {
        let in_order = self.talks.iter().map(Talk::held).sum::<usize>();
        in_order + self.orders.iter().map(Order::held).sum::<usize>()
    }

    /// Processes a segment from `side`. Returns whether the connection is over.
    fn hear(
        &mut self,
        side: usize,
        segment: &Segment<'_>,
        sealed: &mut Sealed,
        out: &mut Vec<Sighting>,
    ) -> bool {
        let Connection { number, orders, talks, asked, ended, records, .. } = self;
        let ways = [(segment.from, segment.to), (segment.to, segment.from)];
        let (at_us, before) = (segment.at_us, out.len());
        let mut hear = |of: usize, piece: Piece<'_>| {
            let (stream, way) = (*number * 2 + of as u64, ways[usize::from(of != side)]);
            let mut tell = |found| out.push(Sighting { at_us, stream, way, found });
            match (records.as_mut().map(|records| &mut records[of]), piece) {
                (Some(records), Piece::Missing(_)) => records.miss(),
                (Some(records), Piece::Bytes(bytes)) => records.take_in(bytes, &mut |length| {
                    sealed.take_in(stream, way, length).into_iter().for_each(&mut tell);
                }),
                (None, Piece::Missing(bytes)) => talks[of].miss(bytes, &mut tell),
                (None, Piece::Bytes(bytes)) => talks[of].take_in(bytes, asked, &mut tell),
            }
        };
        if let Some(acknowledged) = segment.acknowledged {
            let order = &mut orders[1 - side];
            order.acknowledge(acknowledged, at_us, &mut |piece| hear(1 - side, piece));
        }
        orders[side].take_in(segment, &mut |piece| hear(side, piece));
        ended[side] |= segment.ends;
        let is_over = *ended == [true; 2] && orders.iter().all(|order| order.held() == 0);
        self.follow(&out[before..]);
        is_over
    }

    /// The messages that end in the last segment are in flight, until they are acknowledged.
    fn follow(&mut self, new: &[Sighting]) {
        for sighting in new {
            let side = (sighting.stream % 2) as usize;
            let under_way = &mut self.under_way[side];
            if under_way.len() < MAX_UNDER_WAY {
                under_way.push_back(self.orders[side].next());
            }
        }
        for (order, under_way) in self.orders.iter().zip(&mut self.under_way) {
            let got = order.acknowledged().unwrap_or_default();
            while under_way.front().is_some_and(|end| *end <= got) {
                under_way.pop_front();
            }
        }
    }
}

impl Overview {
    /// Nothing more comes of `connection`.
    fn close(&mut self, connection: &Connection) {
        self.skipped += connection.talks.iter().map(|talk| talk.skipped).sum::<u64>();
        for (order, under_way) in connection.orders.iter().zip(&connection.under_way) {
            // This is unknown if only one direction was captured.
            if order.acknowledged().is_some() {
                self.under_way += under_way.len() as u64;
            }
        }
    }
}

impl Tap {
    /// A tap that handles encrypted connections as `sealed` says.
    pub fn new(sealed: Sealed) -> Tap {
        Tap { sealed, ..Tap::default() }
    }

    /// Takes the state of the TLS analysis.
    pub fn sealed(&mut self) -> Sealed {
        std::mem::take(&mut self.sealed)
    }

    /// Processes a packet. The messages that are complete now go to `out`.
    pub fn take_in(&mut self, packet: &Packet<'_>, out: &mut Vec<Sighting>) {
        self.overview.cut += u64::from(packet.is_cut);
        let Some(mut segment) = segment(packet) else {
            if !is_known(packet.link) {
                self.overview.unknown_link = Some(packet.link);
            }
            return;
        };
        self.overview.segments += u64::from(!segment.data.is_empty());
        self.overview.cut_segments += u64::from(segment.cut > 0);
        self.uncounted += segment.data.len();
        if self.uncounted > MAX_HELD_BYTES {
            self.hold_less();
        }
        self.copies.translate(&mut segment);
        if !segment.data.is_empty() && self.was_heard(&mut segment) {
            return;
        }
        let (from, to) = (segment.from, segment.to);
        let (key, side) = place(from, to);
        let connections = &self.connections;
        segment.at_us = self.clock.read(segment.at_us, || {
            connections.get(&key).is_some_and(|known| known.goes_on(side, &segment))
        });
        let is_new = segment.begins && segment.acknowledged.is_none();
        if is_new && let Some(old) = self.connections.remove(&key) {
            self.overview.close(&old);
        }
        let connection = match self.connections.get_mut(&key) {
            Some(connection) => connection,
            None if segment.data.is_empty() && !segment.begins => return,
            None => {
                self.make_room(segment.at_us);
                self.begun += 1;
                self.connections.entry(key).or_insert(Connection::new(self.begun, &segment))
            }
        };
        connection.seen_us = segment.at_us;
        if !connection.talks[side].is_raft && is_record(segment.data) {
            self.overview.encrypted.get_or_insert((from, to));
            if !matches!(self.sealed, Sealed::Ignored) {
                connection.records.get_or_insert_default();
            }
        }
        if connection.records.is_none() && connection.talks.iter().all(Talk::is_foreign) {
            return;
        }
        let before = out.len();
        let is_over = connection.hear(side, &segment, &mut self.sealed, out);
        let read = out[before..].iter().map(|sighting| u64::from(sighting.found.bytes));
        self.overview.read += read.sum::<u64>();
        if is_over {
            self.overview.close(connection);
            self.connections.remove(&key);
        }
    }

    /// What the capture held so far.
    pub fn overview(&self) -> &Overview {
        &self.overview
    }

    /// When the latest packet was captured, in microseconds since 1970. Where the clock is set,
    /// time goes on.
    pub fn now_us(&self) -> u64 {
        self.clock.now_us()
    }

    /// Whether the data `segment` belongs to a connection that was already read to its end. A
    /// copied segment gets the addresses of the original.
    fn was_heard(&mut self, segment: &mut Segment<'_>) -> bool {
        let (key, _) = place(segment.from, segment.to);
        let known = self.connections.get_mut(&key);
        let is_known = known.is_some();
        let may_be_copy = known.is_none_or(|known| {
            known.looked_at += 1;
            known.looked_at <= LOOKED_AT
        });
        let Some((from, to)) = self.copies.note(segment, may_be_copy) else {
            return false;
        };
        if (from, to) == (segment.from, segment.to) {
            return !is_known;
        }
        if let Some(copy) = self.connections.remove(&key) {
            self.overview.close(&copy);
        }
        (segment.from, segment.to) = (from, to);
        !self.connections.contains_key(&place(from, to).0)
    }

    /// Forgets connections that hold more than their share, if all together hold too much: members
    /// never do.
    fn hold_less(&mut self) {
        self.uncounted = 0;
        if self.connections.values().map(Connection::held).sum::<usize>() > MAX_HELD_BYTES {
            let share = MAX_HELD_BYTES / self.connections.len().max(1);
            self.connections.retain(|_, connection| connection.held() <= share);
        }
    }

    /// Drops idle and non-Raft connections if there are too many.
    fn make_room(&mut self, now_us: u64) {
        if self.connections.len() < MAX_CONNECTIONS {
            return;
        }
        self.connections.retain(|_, old| old.is_raft() && now_us < old.seen_us + 10_000_000);
        if self.connections.len() >= MAX_CONNECTIONS {
            self.connections.clear();
        }
    }

    /// The capture is over.
    pub fn finish(self) -> Overview {
        let mut overview = self.overview;
        overview.clock_steps = self.clock.steps;
        overview.is_estimated = matches!(self.sealed, Sealed::Read(_));
        self.connections.values().for_each(|connection| overview.close(connection));
        overview
    }
}
