//! The whole state as a stream of bytes, for the disk, for followers and for backups.
//!
//! After the magic line come chunks: a length (4 bytes), a checksum (8 bytes, XXH3 seeded with the
//! previous checksum) and a protobuf message. Numbers are little-endian. An empty chunk ends it.

use std::io::{self, ErrorKind, Read};

use laconic_raft::log::Log;
use laconic_raft::{Entry, Index};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::api::{AlarmMember, KeyValue};
use crate::command::Lease;
use crate::state::{Auth, Keys, Members, RANKS, State};

const MAGIC: &[u8] = b"laconic state 1\n";
const CHUNK_BYTES: usize = 256 << 10;
/// No index, term or revision gets this large. Larger ones could overflow later.
const MAX_NUMBER: u64 = 1 << 60;

/// The state at an index, and the log's terms and configuration up to there.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// See [`laconic_raft::Raft::snapshot_base`].
    pub base: Log,
    /// The state.
    pub state: State,
}

#[derive(Clone, PartialEq, Message)]
struct Row {
    #[prost(uint64, tag = "1")]
    through: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", tag = "3")]
    command: Vec<u8>,
}

/// The first chunk.
#[derive(Clone, PartialEq, Message)]
struct Head {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<Row>,
    #[prost(message, required, tag = "2")]
    members: Members,
    #[prost(message, repeated, tag = "3")]
    leases: Vec<Lease>,
    #[prost(message, repeated, tag = "4")]
    alarms: Vec<AlarmMember>,
    #[prost(int64, tag = "5")]
    compacted: i64,
    #[prost(fixed64, tag = "6")]
    digest: u64,
    #[prost(message, optional, tag = "7")]
    auth: Option<Auth>,
}

/// Every further chunk.
#[derive(Clone, PartialEq, Message)]
struct Versions {
    #[prost(message, repeated, tag = "1")]
    versions: Vec<KeyValue>,
}

impl Snapshot {
    /// The rows of `base`, as the log's files store them.
    pub fn rows(&self) -> Vec<(Index, Entry)> {
        self.base.cleaned().map(|(through, entry)| (through, entry.clone())).collect()
    }

    /// Passes the encoding to `out`, piece by piece.
    ///
    /// # Errors
    /// The first error of `out`.
    pub fn encode(&self, mut out: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        out(MAGIC)?;
        let mut checksum = 0;
        let mut chunk = |body: &[u8]| {
            checksum = xxh3_64_with_seed(body, checksum);
            out(&[&(body.len() as u32).to_le_bytes()[..], &checksum.to_le_bytes(), body].concat())
        };
        let State { keys, leases, members, auth, .. } = &self.state;
        let rows = self.base.cleaned().map(|(through, entry)| Row {
            through,
            term: entry.term,
            command: entry.command.to_vec(),
        });
        let head = Head {
            rows: rows.collect(),
            members: Members::clone(members),
            leases: leases.values().copied().collect(),
            alarms: self.state.list_alarms(),
            compacted: keys.compacted(),
            digest: keys.digest(),
            auth: auth.is_used().then(|| Auth::clone(auth)),
        };
        chunk(&head.encode_to_vec())?;
        let (mut versions, mut body) = (keys.versions(), Vec::new());
        loop {
            body.clear();
            while body.len() < CHUNK_BYTES
                && let Some(version) = versions.next()
            {
                prost::encoding::message::encode(1, version, &mut body);
            }
            chunk(&body)?;
            if body.is_empty() {
                return Ok(());
            }
        }
    }

    /// Reads a snapshot. Bytes after its end are left unread.
    ///
    /// # Errors
    /// If the input fails, is damaged, or is not a snapshot.
    pub fn decode(mut input: impl Read) -> io::Result<Snapshot> {
        let invalid = |why| io::Error::new(ErrorKind::InvalidData, why);
        let mut take = |length: usize| {
            let mut bytes = Vec::new();
            input.by_ref().take(length as u64).read_to_end(&mut bytes)?;
            if bytes.len() == length {
                Ok(bytes)
            } else {
                Err(invalid("the snapshot is truncated"))
            }
        };
        if take(MAGIC.len())? != MAGIC {
            return Err(invalid("not a Laconic snapshot of version 1"));
        }
        let mut checksum = 0;
        let mut chunk = || {
            let head = take(12)?;
            let body = take(u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize)?;
            checksum = xxh3_64_with_seed(&body, checksum);
            if head[4..] == checksum.to_le_bytes() {
                Ok(body)
            } else {
                Err(invalid("the snapshot is damaged"))
            }
        };
        let head = Head::decode(&*chunk()?)?;
        if !(-1..=MAX_NUMBER as i64).contains(&head.compacted) {
            return Err(invalid("the snapshot's compacted revision is out of range"));
        }
        let (mut base, mut keys) = (Log::default(), Keys::new(head.compacted));
        for Row { through, term, command } in head.rows {
            if through <= base.last_index() || through > MAX_NUMBER || term > MAX_NUMBER {
                return Err(invalid("the snapshot's log is out of order"));
            }
            base.push_row(through, Entry { term, command: command.into() });
        }
        let ranks = base.members().map_or(0, |members| members.ranks());
        if ranks.max(head.members.slots.len()) > RANKS {
            return Err(invalid("the snapshot has too many members"));
        }
        while let Some(body) = Some(chunk()?).filter(|body| !body.is_empty()) {
            for version in Versions::decode(&*body)?.versions {
                let is_next = (1..=keys.revision() + 1).contains(&version.mod_revision);
                if !is_next || !(0..=MAX_NUMBER as i64).contains(&version.version) {
                    return Err(invalid("the snapshot's revisions are out of order"));
                }
                keys.restore(version);
            }
        }
        keys.close_revision();
        if keys.digest() != head.digest {
            return Err(invalid("the snapshot's keys do not match its digest"));
        }
        let state = State {
            index: base.last_index(),
            keys,
            leases: head.leases.into_iter().map(|lease| (lease.id, lease)).collect(),
            alarms: head.alarms.iter().map(|active| (active.alarm, active.member_id)).collect(),
            members: head.members.into(),
            auth: head.auth.unwrap_or_default().into(),
        };
        Ok(Snapshot { base, state })
    }
}
