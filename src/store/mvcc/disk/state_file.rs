//! The file `state-INDEX`: a snapshot that has the places of its values, and not the values.
//!
//! It has the chunks and the head of a [`Snapshot`]. Each version follows as varints: how much its
//! key shares with the last one, the length of the rest, its revision, the age of its key, its
//! version, lease, length and place. The revision and the place are differences to the last ones.
//! Then come its digest (8 bytes) and the rest of its key.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;

use laconic_raft::Index;
use laconic_wal::ReadAt;
use prost::encoding::{decode_varint, encode_varint};

use crate::chunks::{self, Chunks, Magic, invalid};
use crate::snapshot::Snapshot;
use crate::state::Restorer;
use crate::values::{FileId, Numbers, Place, Vault, Version};

const MAGIC: &Magic = b"laconic index 1\n";
pub const PREFIX: &str = "state-";
pub const UNFINISHED: &str = ".new";
/// A large sync would delay those of the log.
const SYNC_BYTES: usize = 8 << 20;

pub fn name(index: Index) -> String {
    format!("{PREFIX}{index:020}")
}

pub fn index_of(name: &str) -> Option<Index> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

/// The version before the current one.
#[derive(Default)]
struct Last {
    key: Vec<u8>,
    revision: i64,
    place: i64,
}

/// Small differences of either sign become small numbers.
const fn zigzag(difference: i64) -> u64 {
    (difference << 1 ^ difference >> 63) as u64
}

const fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

impl Last {
    fn encode(&mut self, version: &Version, out: &mut Vec<u8>) -> io::Result<()> {
        let (key, revision, numbers) = (version.key(), version.revision(), version.numbers());
        let place = version.place().or((numbers.value_bytes == 0).then_some(Place(0)));
        let place = place.ok_or_else(|| io::Error::other("a value is not written"))?.0 as i64;
        let shared = key.iter().zip(&self.key).take_while(|(one, other)| one == other).count();
        for number in [
            shared as u64,
            (key.len() - shared) as u64,
            zigzag(revision - self.revision),
            revision.wrapping_sub(numbers.create_revision) as u64,
            numbers.version as u64,
            numbers.lease as u64,
            numbers.value_bytes,
            zigzag(place.wrapping_sub(self.place)),
        ] {
            encode_varint(number, out);
        }
        out.extend(version.digest().to_le_bytes());
        out.extend(&key[shared..]);
        self.key.truncate(shared);
        self.key.extend(&key[shared..]);
        (self.revision, self.place) = (revision, place);
        Ok(())
    }

    fn decode(&mut self, input: &mut &[u8]) -> Option<Version> {
        let mut all = [0; 8];
        for number in &mut all {
            *number = decode_varint(input).ok()?;
        }
        let [shared, length, revision, age, version, lease, value_bytes, place] = all;
        let (digest, rest) = input.split_first_chunk()?;
        let (ending, rest) = rest.split_at_checked(length as usize)?;
        *input = rest;
        self.key.truncate(shared as usize);
        self.key.extend(ending);
        self.revision = self.revision.wrapping_add(unzigzag(revision));
        self.place = self.place.wrapping_add(unzigzag(place));
        let (version, lease) = (version as i64, lease as i64);
        let create_revision = self.revision.wrapping_sub(age as i64);
        let numbers = Numbers { create_revision, version, lease, value_bytes };
        let (digest, place) = (u64::from_le_bytes(*digest), Place(self.place as u64));
        Some(Version::new(&self.key, self.revision, numbers, digest, place))
    }
}

/// Writes and syncs the file, and returns its size. All values must have their places.
pub fn write(vault: &Vault, snapshot: &Snapshot) -> io::Result<usize> {
    let (name, keys) = (name(snapshot.state.index), &snapshot.state.keys);
    let (unfinished, mut size, mut last) = (format!("{name}{UNFINISHED}"), 0, Last::default());
    let mut files = vault.volume.files()?;
    let written = files.create(&unfinished, 0).and_then(|()| {
        let versions = keys.base().chain(keys.uncompacted());
        let encode = |version, out: &mut _| last.encode(version, out);
        chunks::write(MAGIC, &snapshot.head(), versions, encode, |piece| {
            let at = size;
            size += piece.len();
            files.write(&unfinished, at, piece)?;
            if at / SYNC_BYTES < size / SYNC_BYTES { files.sync(&unfinished) } else { Ok(()) }
        })?;
        files.sync(&unfinished)?;
        files.rename(&unfinished, &name)?;
        files.sync_folder()
    });
    // After a failure, the log may need the space.
    written.map(|()| size).inspect_err(|_| drop(files.remove(&unfinished)))
}

struct Reader {
    file: Arc<dyn ReadAt>,
    at: u64,
    size: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min((self.size - self.at) as usize);
        self.file.read_at(self.at, &mut buffer[..length])?;
        self.at += length as u64;
        Ok(length)
    }
}

/// Reads the state at `index`. Also returns how long each file with its values must be.
///
/// The state files of `3281029` have the values. Those are copied to files of their own, and the
/// state file is replaced last. So a crash leaves the old file or the new one.
pub fn read(vault: &Arc<Vault>, index: Index) -> io::Result<(Snapshot, BTreeMap<FileId, u64>)> {
    let name = name(index);
    let (file, size) = (vault.volume.open(&name)?, vault.volume.size(&name)?);
    let mut chunks = Chunks::open(Reader { file, at: 0, size })?;
    let (mut last, mut ends) = (Last::default(), BTreeMap::new());
    if chunks.magic == crate::snapshot::MAGIC {
        let mut leftovers = vault.files()?.into_iter().filter(|file| !file.is_segment());
        leftovers.try_for_each(|file| vault.remove(file))?;
        write(vault, &Snapshot::of_values(chunks, Some(vault))?)?;
        return read(vault, index);
    } else if chunks.magic != MAGIC {
        return Err(invalid("not a state file of this version"));
    }
    let add = |mut body: &[u8], keys: &mut Restorer| {
        while !body.is_empty() {
            let version = last.decode(&mut body).ok_or_else(|| invalid("a version is cut off"))?;
            if let Some(place) = version.place() {
                let end = ends.entry(place.file()).or_default();
                *end = place.at().saturating_add(version.numbers().value_bytes).max(*end);
            }
            keys.link(version)?;
        }
        Ok(())
    };
    Ok((Snapshot::read(&mut chunks, Some(vault), add)?, ends))
}
