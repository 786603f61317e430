//! The whole state as a stream of bytes, for followers, and in the backups of `3281029`.
//!
//! Its chunks are protobuf messages: a head, and then the versions with their values.

use std::io::{self, Read};
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Entry, Index};
use prost::Message;

use crate::api::{AlarmMember, KeyValue};
use crate::chunks::{self, Chunks, Magic, invalid};
use crate::command::Lease;
use crate::state::{Auth, MAX_NUMBER, Members, RANKS, Restorer, State};
use crate::values::ValueFiles;

pub(crate) const MAGIC: &Magic = b"laconic state 1\n";

/// The state at an index, and the log's terms and configuration up to there.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// See [`laconic_raft::Raft::snapshot_base`].
    pub base: Log,
    /// The state.
    pub state: State,
}

/// What the log keeps of the dropped entries up to an index: their term, and a configuration.
#[derive(Clone, PartialEq, Message)]
struct Row {
    #[prost(uint64, tag = "1")]
    through: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", tag = "3")]
    command: Vec<u8>,
}

/// The first chunk: all but the versions.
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
    /// The first error of `out`, or if a value cannot be read.
    pub fn encode(&self, out: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let encode = |version: io::Result<KeyValue>, body: &mut Vec<u8>| {
            // This appends to the repeated field of `Versions`, without collecting them first.
            prost::encoding::message::encode(1, &version?, body);
            Ok(())
        };
        chunks::write(MAGIC, &self.head(), self.state.keys.versions(), encode, out)
    }

    /// The first chunk.
    pub(crate) fn head(&self) -> Vec<u8> {
        let State { keys, leases, members, auth, .. } = &self.state;
        let rows = self.base.cleaned().map(|(through, entry)| Row {
            through,
            term: entry.term,
            command: entry.command.to_vec(),
        });
        let head = Head {
            rows: rows.collect(),
            members: Members::clone(members),
            leases: leases.iter().collect(),
            alarms: self.state.list_alarms(),
            compacted: keys.compacted(),
            digest: keys.digest(),
            // Members of `3281029` must be able to read the snapshot of a cluster without users.
            auth: auth.is_used().then(|| Auth::clone(auth)),
        };
        head.encode_to_vec()
    }

    /// Reads a snapshot, and writes its values into `files` as they arrive. Without files, they
    /// stay in memory. Bytes after its end are left unread.
    ///
    /// # Errors
    /// If the input or the disk fails, or the input is damaged or not a snapshot.
    pub fn decode(input: impl Read, files: Option<&Arc<ValueFiles>>) -> io::Result<Snapshot> {
        let chunks = Chunks::open(input)?;
        if chunks.magic != MAGIC {
            return Err(invalid("not a Laconic snapshot of version 1"));
        }
        Snapshot::of_values(chunks, files)
    }

    /// Reads the chunks that follow the magic line.
    pub(crate) fn of_values(
        mut chunks: Chunks<impl Read>,
        files: Option<&Arc<ValueFiles>>,
    ) -> io::Result<Snapshot> {
        Snapshot::read(&mut chunks, files, |body, keys| {
            Versions::decode(body)?.versions.into_iter().try_for_each(|version| keys.add(version))
        })
    }

    /// Reads the head, and passes each further chunk to `add`.
    pub(crate) fn read(
        chunks: &mut Chunks<impl Read>,
        files: Option<&Arc<ValueFiles>>,
        mut add: impl FnMut(&[u8], &mut Restorer) -> io::Result<()>,
    ) -> io::Result<Snapshot> {
        let head = Head::decode(&*chunks.next()?.unwrap_or_default())?;
        let mut keys = Restorer::new(head.compacted, files)?;
        let mut base = Log::default();
        for Row { through, term, command } in head.rows {
            let is_in_range = through <= MAX_NUMBER && term <= MAX_NUMBER;
            if !is_in_range || through <= base.last_index() {
                return Err(invalid("the snapshot's log is out of order"));
            }
            base.push_row(through, Entry { term, command: command.into() });
        }
        let ranks = base.members().map_or(0, |members| members.ranks());
        if ranks.max(head.members.slots.len()) > RANKS {
            return Err(invalid("the snapshot has too many members"));
        }
        while let Some(body) = chunks.next()? {
            add(&body, &mut keys)?;
        }
        let keys = keys.finish()?;
        if keys.digest() != head.digest {
            return Err(invalid("the snapshot's keys do not match its digest"));
        }
        let state = State {
            index: base.last_index(),
            keys,
            leases: head.leases.into_iter().collect(),
            alarms: head.alarms.into_iter().collect(),
            members: head.members.into(),
            auth: head.auth.unwrap_or_default().into(),
        };
        Ok(Snapshot { base, state })
    }
}
