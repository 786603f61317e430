//! The whole state as a stream of bytes, for followers, and in the backups of 0.1.3.
//!
//! Its chunks are protobuf messages: a head, and then the versions with their values. Since version
//! 3 of the peer protocol, a value that the sender cannot read is left out. The receiver repairs
//! it.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Entry, Index};
use prost::Message;

use crate::api::{AlarmMember, Bytes, KeyValue};
use crate::chunks::{self, ChunkReader, Magic, invalid_data_error};
use crate::command::Lease;
use crate::state::{Auth, Limits, MAX_NUMBER, Members, RANKS, Restorer, State, StoredLimits};
use crate::values::{FileId, PinnedView, ValueFiles, Version, VersionMetadata};

pub(crate) const MAGIC: &Magic = b"laconic state 1\n";

/// The state at an index, and the log's terms and configuration up to there.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// See [`laconic_raft::Raft::snapshot_base`].
    pub base: Log,
    /// The state.
    pub state: State,
}

/// The summary of a run of compacted entries up to an index: their term, and a configuration if
/// there is one.
#[derive(Clone, PartialEq, Message)]
struct CompactedRun {
    #[prost(uint64, tag = "1")]
    through: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", tag = "3")]
    command: Vec<u8>,
}

/// The first chunk of a snapshot, which has everything except the key versions.
#[derive(Clone, PartialEq, Message)]
struct SnapshotHeader {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<CompactedRun>,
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
    #[prost(message, optional, tag = "8")]
    limits: Option<StoredLimits>,
}

/// A chunk of key versions. All chunks after the first have this form.
#[derive(Clone, PartialEq, Message)]
struct Versions {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    versions: Vec<Bytes>,
}

/// The fields that follow those of a [`KeyValue`] if its value is left out.
#[derive(Clone, Copy, PartialEq, Message)]
struct OmittedValue {
    #[prost(uint64, tag = "14")]
    value_bytes: u64,
    #[prost(fixed64, tag = "15")]
    digest: u64,
}

/// Appends `version` to the repeated field of [`Versions`]. `whole` has its value, if that is
/// known.
fn encode_version(version: &Version, whole: Option<KeyValue>, body: &mut Vec<u8>) {
    if let Some(whole) = whole {
        return prost::encoding::message::encode(1, &whole, body);
    }
    let mut fields = version.with_value(Bytes::new()).encode_to_vec();
    let left_out =
        OmittedValue { value_bytes: version.metadata().value_bytes, digest: version.digest() };
    fields.extend(left_out.encode_to_vec());
    prost::encoding::bytes::encode(1, &fields, body);
}

fn decode_version(fields: Bytes, keys: &mut Restorer) -> io::Result<()> {
    let OmittedValue { value_bytes, digest } = OmittedValue::decode(&*fields)?;
    let whole = KeyValue::decode(fields)?;
    if value_bytes == 0 {
        return keys.add(whole);
    }
    if value_bytes > u64::from(u32::MAX) {
        return Err(invalid_data_error("the snapshot has a value of an impossible size"));
    }
    let numbers = VersionMetadata { value_bytes, ..VersionMetadata::of(&whole) };
    keys.add_without_value(Version::new(&whole.key, whole.mod_revision, numbers, digest, None))
}

impl PinnedView for Snapshot {
    fn files(&self) -> BTreeSet<FileId> {
        self.state.keys.bytes_by_file().into_keys().collect()
    }
}

impl Snapshot {
    /// The runs of compacted entries in `base`, as the log's files store them.
    pub fn rows(&self) -> Vec<(Index, Entry)> {
        self.base.cleaned().map(|(through, entry)| (through, entry.clone())).collect()
    }

    /// Makes this snapshot retain only the files that have its values (rule R60). That costs each
    /// garbage collection a pass over the snapshot's versions, so it suits a snapshot whose reader
    /// may be slow. A clone of the result retains no files.
    pub fn pin(mut self) -> Arc<Snapshot> {
        let Some(storage) = self.state.keys.values_mut().storage_mut() else { return self.into() };
        let files = storage.files().clone();
        let _generation = storage.untrack();
        let pinned = Arc::new(self);
        let view: Arc<dyn PinnedView> = pinned.clone();
        files.pin(Arc::downgrade(&view));
        pinned
    }

    /// Passes the encoding to `out`, piece by piece. `load` reads each value. If it returns none,
    /// the value is left out.
    ///
    /// # Errors
    /// The first error of `out`.
    pub fn encode(
        &self,
        mut load: impl FnMut(&Version) -> Option<KeyValue>,
        out: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let encode = |version, body: &mut Vec<u8>| {
            encode_version(version, load(version), body);
            Ok(())
        };
        let versions = self.state.keys.versions_by_revision();
        chunks::write(MAGIC, &self.encode_header(), versions, encode, out)
    }

    /// The first chunk.
    pub(crate) fn encode_header(&self) -> Vec<u8> {
        let State { keys, leases, members, auth, limits, .. } = &self.state;
        let rows = self.base.cleaned().map(|(through, entry)| CompactedRun {
            through,
            term: entry.term,
            command: entry.command.to_vec(),
        });
        let head = SnapshotHeader {
            rows: rows.collect(),
            members: Members::clone(members),
            leases: leases.iter().collect(),
            alarms: self.state.list_alarms(),
            compacted: keys.compacted(),
            digest: keys.digest(),
            auth: auth.is_used().then(|| Auth::clone(auth)),
            limits: limits.is_used().then(|| limits.stored()),
        };
        head.encode_to_vec()
    }

    /// Reads a snapshot, and writes its values into `files` as they arrive. Without files, they
    /// stay in memory. Bytes after its end are left unread.
    ///
    /// # Errors
    /// If the input or the disk fails, or the input is damaged or not a snapshot.
    pub fn decode(input: impl Read, files: Option<&Arc<ValueFiles>>) -> io::Result<Snapshot> {
        let chunks = ChunkReader::open(input)?;
        if chunks.magic != MAGIC {
            return Err(invalid_data_error("not a Laconic snapshot of version 1"));
        }
        Snapshot::of_values(chunks, files)
    }

    /// Reads the chunks that follow the magic line.
    pub(crate) fn of_values(
        mut chunks: ChunkReader<impl Read>,
        files: Option<&Arc<ValueFiles>>,
    ) -> io::Result<Snapshot> {
        Snapshot::read(&mut chunks, files, |body, keys| {
            let versions = Versions::decode(body)?.versions;
            versions.into_iter().try_for_each(|fields| decode_version(fields, keys))
        })
    }

    /// Reads only the head, and returns the index of its state.
    pub(crate) fn read_index(chunks: &mut ChunkReader<impl Read>) -> io::Result<Index> {
        let head = SnapshotHeader::decode(&*chunks.next()?.unwrap_or_default())?;
        Ok(head.rows.last().map_or(0, |row| row.through))
    }

    /// Reads the head, and passes each further chunk to `add`.
    pub(crate) fn read(
        chunks: &mut ChunkReader<impl Read>,
        files: Option<&Arc<ValueFiles>>,
        mut add: impl FnMut(&[u8], &mut Restorer) -> io::Result<()>,
    ) -> io::Result<Snapshot> {
        let head = SnapshotHeader::decode(&*chunks.next()?.unwrap_or_default())?;
        let mut keys = Restorer::new(head.compacted, files)?;
        let mut base = Log::default();
        for CompactedRun { through, term, command } in head.rows {
            let is_in_range = through <= MAX_NUMBER && term <= MAX_NUMBER;
            if !is_in_range || through <= base.last_index() {
                return Err(invalid_data_error("the snapshot's log is out of order"));
            }
            base.push_row(through, Entry { term, command: command.into() });
        }
        let ranks = base.members().map_or(0, |members| members.ranks());
        if ranks.max(head.members.slots.len()) > RANKS {
            return Err(invalid_data_error("the snapshot has too many members"));
        }
        while let Some(body) = chunks.next()? {
            add(&body, &mut keys)?;
        }
        let keys = keys.finish()?;
        if keys.digest() != head.digest {
            return Err(invalid_data_error("the snapshot's keys do not match its digest"));
        }
        let limits = Limits::from_stored(head.limits.unwrap_or_default(), &keys);
        let state = State {
            index: base.last_index(),
            keys,
            leases: head.leases.into_iter().collect(),
            alarms: head.alarms.into_iter().collect(),
            members: head.members.into(),
            auth: head.auth.unwrap_or_default().into(),
            limits: limits.into(),
        };
        Ok(Snapshot { base, state })
    }
}
