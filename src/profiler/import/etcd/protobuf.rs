//! The fields of etcd's Raft messages that a budget needs.

use prost::Message;
use prost::encoding::{DecodeContext, decode_key, decode_varint, skip_field};

use super::tenures::{Change, Role};

/// The bytes are not a valid etcd message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

#[derive(Message)]
struct WireMessage {
    #[prost(uint64, tag = "1")]
    kind: u64,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(uint64, tag = "3")]
    from: u64,
    #[prost(uint64, tag = "4")]
    term: u64,
    #[prost(uint64, tag = "6")]
    index: u64,
    #[prost(message, repeated, tag = "7")]
    entries: Vec<WireEntry>,
    #[prost(uint64, tag = "8")]
    commit: u64,
    #[prost(message, required, tag = "9")]
    snapshot: WireSnapshot,
    #[prost(bool, tag = "10")]
    reject: bool,
    #[prost(bytes = "vec", tag = "12")]
    context: Vec<u8>,
}

#[derive(Message)]
struct WireEntry {
    #[prost(uint64, tag = "1")]
    kind: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

#[derive(Message)]
struct WireSnapshot {
    #[prost(message, required, tag = "2")]
    metadata: Numbers,
}

/// A snapshot's index, or the type of a membership change and its member.
#[derive(Message)]
struct Numbers {
    #[prost(uint64, tag = "2")]
    first: u64,
    #[prost(uint64, tag = "3")]
    second: u64,
}

/// An entry of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// Its place in the log.
    pub index: u64,
    /// Whether it contains a client's write.
    pub is_write: bool,
    /// Its membership change: the member and its new role.
    pub change: Option<(u64, Role)>,
}

/// The change of the cluster that an entry has: its type, and the member's number.
fn change_in(data: &[u8]) -> Option<(u64, Role)> {
    let Numbers { first: kind, second: member } = Numbers::decode(data).ok()?;
    let role = match kind {
        0 => Role::Voter,
        1 => Role::Removed,
        3 => Role::Learner,
        // Only its addresses change.
        _ => return None,
    };
    (member > 0).then_some((member, role))
}

/// Fields of a request in the log: put, delete, transaction, compaction, and what leases need.
const WRITES: std::ops::RangeInclusive<u32> = 4..=9;
/// The field of an entry's data.
const DATA: u32 = 4;
/// The field that every request of a client has.
const HEADER: u32 = 100;

/// The number of each field, and the bytes after its key. The last field may be cut off.
fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        let ((number, kind), value) = (decode_key(&mut bytes).ok()?, bytes);
        if skip_field(kind, number, &mut bytes, DecodeContext::default()).is_err() {
            bytes = &[];
        }
        Some((number, value))
    })
}

/// The fields that are complete in the start of a message.
fn start_of<M: Message + Default>(bytes: &[u8]) -> M {
    let mut message = M::default();
    let _ = message.merge(bytes);
    message
}

impl From<WireEntry> for Entry {
    fn from(WireEntry { kind, term, index, data }: WireEntry) -> Entry {
        // Members also write their own attributes, in an older format without a header.
        let numbers = || fields(&data).map(|(number, _)| number);
        let is_write = kind == 0
            && numbers().any(|number| WRITES.contains(&number))
            && numbers().any(|number| number == HEADER);
        Entry { term, index, is_write, change: (kind == 1).then(|| change_in(&data)).flatten() }
    }
}

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    /// If the entry is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Entry, Malformed> {
        WireEntry::decode(bytes).map(Entry::from).map_err(|_| Malformed)
    }

    /// Reads the beginning of an entry, of which the rest is missing.
    pub fn decode_start(bytes: &[u8]) -> Entry {
        let WireEntry { kind, term, index, .. } = start_of(bytes);
        // The data is cut off, so only its first field can show a write.
        let first = fields(bytes).find(|(number, _)| *number == DATA).and_then(|(_, mut data)| {
            decode_varint(&mut data).ok()?;
            fields(data).next()
        });
        let is_write = kind == 0 && first.is_some_and(|(number, _)| WRITES.contains(&number));
        Entry { term, index, is_write, change: None }
    }
}

/// What the length of a TLS record shows of a message, apart from its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Estimate {
    /// It has no entries.
    Empty,
    /// It has entries. Small entries share a record, so their number is unknown.
    WithEntries,
}

/// A message of etcd's Raft, as far as it is used here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftMessage {
    /// Its type.
    pub kind: u64,
    /// Its receiver; 0: unknown.
    pub to: u64,
    /// Its sender; 0: unknown.
    pub from: u64,
    /// Its sender's term.
    pub term: u64,
    /// Of an append: the index before its entries. Of an answer: the last index confirmed.
    pub index: u64,
    /// How many entries it has.
    pub entries: u32,
    /// The indexes of those that are clients' requests.
    pub writes: Vec<u64>,
    /// The changes of the cluster that it carries.
    pub changes: Vec<Change>,
    /// The sender's commit index.
    pub commit: u64,
    /// The last index that its snapshot covers.
    pub snapshot: u64,
    /// Whether it says no.
    pub reject: bool,
    /// The reads that it is for: etcd numbers them.
    pub reads: Option<u64>,
    /// Set if the message was encrypted. Its indexes and its number of entries are then unknown.
    pub estimate: Option<Estimate>,
}

impl RaftMessage {
    /// Reads the beginning of a message, of which the rest is missing: its type, its ends, its term
    /// and its index come first.
    pub fn decode_start(bytes: &[u8]) -> RaftMessage {
        let WireMessage { kind, to, from, term, index, .. } = start_of(bytes);
        RaftMessage { kind, to, from, term, index, ..RaftMessage::default() }
    }

    /// Reads a message.
    ///
    /// # Errors
    /// If the message is malformed.
    pub fn decode(bytes: &[u8]) -> Result<RaftMessage, Malformed> {
        let wire = WireMessage::decode(bytes).map_err(|_| Malformed)?;
        let WireMessage { kind, to, from, term, index, commit, reject, context, .. } = wire;
        let number = context.iter().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
        let mut message =
            RaftMessage { kind, to, from, term, index, commit, reject, ..<_>::default() };
        (message.snapshot, message.reads) =
            (wire.snapshot.metadata.first, (!context.is_empty()).then_some(number));
        wire.entries.into_iter().for_each(|entry| message.add(entry.into()));
        Ok(message)
    }

    /// Adds an entry.
    pub fn add(&mut self, entry: Entry) {
        self.entries += 1;
        if entry.is_write {
            self.writes.push(entry.index);
        }
        let change = entry.change.map(|(member, role)| Change { index: entry.index, member, role });
        self.changes.extend(change);
    }
}
