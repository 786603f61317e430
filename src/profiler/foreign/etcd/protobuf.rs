//! Protocol buffers, as far as etcd's Raft messages need them: nothing is copied.

use super::tenures::{Change, Role};

/// The bytes are not a valid etcd message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// A value of a field.
#[derive(Clone, Copy, Debug)]
enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// The fields of a message: their numbers and values, in order.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn number(&mut self) -> Option<u64> {
        if let [byte @ ..0x80, rest @ ..] = self.0 {
            // Most numbers, and all tags that matter, are small.
            self.0 = rest;
            return Some(u64::from(*byte));
        }
        let mut value = 0;
        for (place, byte) in self.0.iter().enumerate().take(10) {
            value |= u64::from(byte & 0x7f).checked_shl(place as u32 * 7)?;
            if *byte < 0x80 {
                self.0 = &self.0[place + 1..];
                return Some(value);
            }
        }
        None
    }

    fn bytes(&mut self, length: u64) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(usize::try_from(length).ok()?)?;
        self.0 = rest;
        Some(bytes)
    }

    fn field(&mut self) -> Option<(u64, Value<'a>)> {
        let tag = self.number()?;
        let value = match tag & 7 {
            0 => Value::Number(self.number()?),
            1 => Value::Bytes(self.bytes(8)?),
            2 => {
                let length = self.number()?;
                Value::Bytes(self.bytes(length)?)
            }
            5 => Value::Bytes(self.bytes(4)?),
            _ => return None,
        };
        Some((tag >> 3, value)).filter(|(number, _)| *number > 0)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, Value<'a>), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.0 = &[];
        }
        Some(field.ok_or(Malformed))
    }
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
    let (mut kind, mut member) = (0, 0);
    for field in Fields(data) {
        match field.ok()? {
            (2, Value::Number(value)) => kind = value,
            (3, Value::Number(value)) => member = value,
            _ => {}
        }
    }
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
const WRITES: std::ops::RangeInclusive<u64> = 4..=9;
/// The protobuf tag of an entry's data field.
const DATA: u8 = 4 << 3 | 2;
/// The field that every request of a client has.
const HEADER: u64 = 100;

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    /// If the entry is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Entry, Malformed> {
        let mut entry = Entry::default();
        let (mut is_normal, mut is_change) = (true, false);
        for field in Fields(bytes) {
            match field? {
                (1, Value::Number(kind)) => (is_normal, is_change) = (kind == 0, kind == 1),
                (2, Value::Number(term)) => entry.term = term,
                (3, Value::Number(index)) => entry.index = index,
                (4, Value::Bytes(data)) if is_normal => {
                    // Members also write their own attributes, in an older format without a header.
                    let numbers = || Fields(data).map_while(Result::ok).map(|(number, _)| number);
                    entry.is_write = numbers().any(|number| WRITES.contains(&number))
                        && numbers().any(|number| number == HEADER);
                }
                (4, Value::Bytes(data)) if is_change => entry.change = change_in(data),
                _ => {}
            }
        }
        Ok(entry)
    }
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
}

impl Entry {
    /// Reads the beginning of an entry, of which the rest is missing.
    pub fn decode_start(bytes: &[u8]) -> Entry {
        let mut entry = Entry::default();
        let mut fields = Fields(bytes);
        let mut is_normal = true;
        while let Some((number, value)) = fields.field() {
            match (number, value) {
                (1, Value::Number(kind)) => is_normal = kind == 0,
                (2, Value::Number(term)) => entry.term = term,
                (3, Value::Number(index)) => entry.index = index,
                _ => {}
            }
        }
        // Parsing stopped at the truncated data field. Read its tag, its length and the request's
        // first tag.
        let mut data = Fields(bytes);
        while data.0.first().is_some_and(|tag| *tag != DATA) && data.field().is_some() {}
        let first = data.number().and(data.number()).and(data.number());
        entry.is_write = is_normal && first.is_some_and(|tag| WRITES.contains(&(tag >> 3)));
        entry
    }
}

impl RaftMessage {
    /// Reads the beginning of a message, of which the rest is missing: its type, its ends, its term
    /// and its index come first.
    pub fn decode_start(bytes: &[u8]) -> RaftMessage {
        let mut message = RaftMessage::default();
        let mut fields = Fields(bytes);
        while let Some((number, Value::Number(value))) = fields.field() {
            match number {
                1 => message.kind = value,
                2 => message.to = value,
                3 => message.from = value,
                4 => message.term = value,
                6 => message.index = value,
                _ => {}
            }
        }
        message
    }

    /// Reads a message.
    ///
    /// # Errors
    /// If the message is malformed.
    pub fn decode(bytes: &[u8]) -> Result<RaftMessage, Malformed> {
        let mut message = RaftMessage::default();
        for field in Fields(bytes) {
            match field? {
                (1, Value::Number(kind)) => message.kind = kind,
                (2, Value::Number(to)) => message.to = to,
                (3, Value::Number(from)) => message.from = from,
                (4, Value::Number(term)) => message.term = term,
                (6, Value::Number(index)) => message.index = index,
                (7, Value::Bytes(entry)) => message.add(Entry::decode(entry)?),
                (8, Value::Number(commit)) => message.commit = commit,
                (9, Value::Bytes(snapshot)) => message.snapshot = snapshot_index(snapshot)?,
                (10, Value::Number(reject)) => message.reject = reject != 0,
                (12, Value::Bytes(reads)) if !reads.is_empty() => {
                    let number = reads.iter().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
                    message.reads = Some(number);
                }
                (1..=6 | 8 | 10 | 11, Value::Bytes(_)) | (7 | 9 | 12, _) => return Err(Malformed),
                _ => {}
            }
        }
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

/// The index in a snapshot's description of itself.
fn snapshot_index(snapshot: &[u8]) -> Result<u64, Malformed> {
    for field in Fields(snapshot) {
        if let (2, Value::Bytes(place)) = field? {
            for field in Fields(place) {
                if let (2, Value::Number(index)) = field? {
                    return Ok(index);
                }
            }
        }
    }
    Ok(0)
}
