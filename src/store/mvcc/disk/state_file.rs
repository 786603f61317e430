//! The file `state-INDEX`: a snapshot that has the locations of its values, and not the values.
//!
//! It has the chunks and the head of a [`Snapshot`]. Each version follows as varints: how much its
//! key shares with the last one, the length of the rest, its revision, the age of its key, its
//! version, lease, length and location. The revision and the location are differences to the last
//! ones. Then come its digest (8 bytes) and the rest of its key. The file ends with a [`Trailer`],
//! which only a repair needs. Files of 0.2.0 end with a locator of one damaged byte instead.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use laconic_raft::Index;
use laconic_wal::locator::ErrorLocator;
use laconic_wal::names::{STATE, UNFINISHED};
use laconic_wal::trailer::{self, Trailer};
use laconic_wal::{Files, ReadAt, Volume, is_damage};
use prost::encoding::{decode_varint, encode_varint};

use crate::chunks::{self, ChunkReader, Magic, invalid_data_error};
use crate::snapshot::Snapshot;
use crate::state::Restorer;
use crate::values::{FileId, ValueFiles, ValueLocation, Version, VersionMetadata};

const MAGIC: &Magic = b"laconic index 1\n";
pub const DAMAGED_PARITY: &str = "its parity is damaged";
const WRONG_MAGIC: &str = "not a state file of this version";
const TRUNCATED_VERSION: &str = "a version is cut off";
/// The file is synced after each so many bytes, because one large sync would delay the log.
const SYNC_BYTES: usize = 8 << 20;

pub fn is_unfinished(file: &str) -> bool {
    file.strip_suffix(UNFINISHED).and_then(|name| STATE.number(name)).is_some()
}

/// The previously encoded key version. The next version is stored as a difference to it.
#[derive(Default)]
struct PreviousVersion {
    key: Vec<u8>,
    revision: i64,
    location: i64,
}

/// ZigZag encoding: maps small differences of either sign to small unsigned numbers.
const fn zigzag(difference: i64) -> u64 {
    (difference << 1 ^ difference >> 63) as u64
}

const fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

impl PreviousVersion {
    fn encode(&mut self, version: &Version, out: &mut Vec<u8>) {
        let key = version.key();
        let revision = version.revision();
        let numbers = version.metadata();
        let location = ValueLocation::pack(version.location()) as i64;
        let shared = key.iter().zip(&self.key).take_while(|(one, other)| one == other).count();
        for number in [
            shared as u64,
            (key.len() - shared) as u64,
            zigzag(revision - self.revision),
            revision.wrapping_sub(numbers.create_revision) as u64,
            numbers.version as u64,
            numbers.lease as u64,
            numbers.value_bytes,
            zigzag(location.wrapping_sub(self.location)),
        ] {
            encode_varint(number, out);
        }
        out.extend(version.digest().to_le_bytes());
        out.extend(&key[shared..]);
        self.key.truncate(shared);
        self.key.extend(&key[shared..]);
        self.revision = revision;
        self.location = location;
    }

    /// Takes the next version from `input`; `None` if it is cut off. The numbers wrap, so that a
    /// damaged one leads to an error later, and not to a panic here.
    fn decode(&mut self, input: &mut &[u8]) -> Option<Version> {
        let mut all = [0; 8];
        for number in &mut all {
            *number = decode_varint(input).ok()?;
        }
        let [shared, length, revision, age, version, lease, value_bytes, location] = all;
        let (digest, rest) = input.split_first_chunk()?;
        let (ending, rest) = rest.split_at_checked(length as usize)?;
        *input = rest;
        self.key.truncate(shared as usize);
        self.key.extend(ending);
        self.revision = self.revision.wrapping_add(unzigzag(revision));
        self.location = self.location.wrapping_add(unzigzag(location));
        let numbers = VersionMetadata {
            create_revision: self.revision.wrapping_sub(age as i64),
            version: version as i64,
            lease: lease as i64,
            value_bytes,
        };
        let location = ValueLocation::unpack(self.location as u64);
        Some(Version::new(&self.key, self.revision, numbers, u64::from_le_bytes(*digest), location))
    }
}

/// Writes and syncs the file, and returns its size. All values must have their locations, unless
/// they are lost.
pub fn write(values: &ValueFiles, snapshot: &Snapshot) -> io::Result<usize> {
    let name = STATE.name(snapshot.state.index);
    let unfinished = format!("{name}{UNFINISHED}");
    let mut directory = values.volume().files()?;
    let written = write_and_rename(&mut *directory, snapshot, &unfinished, &name);
    if written.is_err() {
        // Delete the partial file, because the log may need its disk space.
        let _ = directory.remove(&unfinished);
    }
    written
}

/// Removes the state files before `index`. A file that cannot be removed is tried again after the
/// next snapshot.
pub fn remove_before(values: &ValueFiles, index: Index) -> io::Result<()> {
    let mut directory = values.volume().files()?;
    for name in directory.names()? {
        if STATE.number(&name).is_some_and(|other| other < index) {
            let _ = directory.remove(&name);
        }
    }
    Ok(())
}

/// Gives the file its `name` only when it is complete, so that a start never finds a part of one.
fn write_and_rename(
    directory: &mut dyn Files,
    snapshot: &Snapshot,
    unfinished: &str,
    name: &str,
) -> io::Result<usize> {
    directory.create(unfinished, 0)?;
    let keys = &snapshot.state.keys;
    let versions = keys.versions_before_compaction().chain(keys.uncompacted_versions());
    let mut last = PreviousVersion::default();
    let encode = |version, out: &mut _| {
        last.encode(version, out);
        Ok(())
    };
    let mut size = 0;
    let mut trailer = Trailer::new(directory.page_bytes());
    let append = |piece: &[u8]| {
        trailer.add(piece);
        let at = size;
        size += piece.len();
        directory.write(unfinished, at, piece)?;
        if at / SYNC_BYTES < size / SYNC_BYTES {
            directory.sync(unfinished)?;
        }
        Ok(())
    };
    chunks::write(MAGIC, &snapshot.encode_header(), versions, encode, append)?;
    let trailer = trailer.finish();
    directory.write(unfinished, size, &trailer)?;
    directory.sync(unfinished)?;
    directory.rename(unfinished, name)?;
    directory.sync_folder()?;
    Ok(size + trailer.len())
}

/// The state of the parity trailer that follows the chunks of a state file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrailerState {
    Parity,
    DamagedParity,
    OfEarlierVersion,
}

/// Reads a file from front to back.
struct Reader {
    file: Arc<dyn ReadAt>,
    offset: u64,
    size: u64,
    /// The parity trailer computed from all bytes read so far.
    trailer: Trailer,
}

impl Reader {
    fn open(volume: &dyn Volume, name: &str) -> io::Result<Reader> {
        let trailer = Trailer::new(volume.files()?.page_bytes());
        Ok(Reader { file: volume.open(name)?, offset: 0, size: volume.size(name)?, trailer })
    }

    /// Checks the rest of the file against the computed trailer.
    fn finish(self) -> TrailerState {
        if self.size - self.offset <= size_of::<u64>() as u64 {
            return TrailerState::OfEarlierVersion;
        }
        let expected = self.trailer.finish();
        let mut found = vec![0; expected.len()];
        let is_whole = self.file.read_at(self.offset, &mut found).is_ok() && found == expected;
        if is_whole { TrailerState::Parity } else { TrailerState::DamagedParity }
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min((self.size - self.offset) as usize);
        self.file.read_at(self.offset, &mut buffer[..length])?;
        self.trailer.add(&buffer[..length]);
        self.offset += length as u64;
        Ok(length)
    }
}

/// Reads the state file `name` from the disk itself, and checks its checksums.
pub fn check(values: &ValueFiles, name: &str) -> io::Result<()> {
    let mut reader = Reader::open(values.device(), name)?;
    let mut chunks = ChunkReader::open(&mut reader)?;
    if chunks.magic != MAGIC {
        return Err(invalid_data_error(WRONG_MAGIC));
    }
    while chunks.next()?.is_some() {}
    if reader.finish() == TrailerState::DamagedParity {
        Err(invalid_data_error(DAMAGED_PARITY))
    } else {
        Ok(())
    }
}

/// Whether a file with the name of a state file really is one, judging by its content.
pub enum StateFileMatch {
    /// The file's head states the index in its name.
    Intact,
    /// The file may be a state file with a damaged head.
    Damaged,
    /// The file is no state file, or a copy of a state file under another name.
    Foreign,
}

fn has_magic(start: &[u8]) -> bool {
    start.starts_with(MAGIC) || start.starts_with(crate::snapshot::MAGIC)
}

/// The index that the head of a state file of any version states.
fn stated_index(input: impl Read) -> io::Result<Index> {
    let mut chunks = ChunkReader::open(input)?;
    if !has_magic(&chunks.magic) {
        return Err(invalid_data_error(WRONG_MAGIC));
    }
    Snapshot::read_index(&mut chunks)
}

/// Checks whether the file with the name of the state at `index` is that state file. Changes
/// nothing.
pub fn classify_file(volume: &dyn Volume, index: Index) -> io::Result<StateFileMatch> {
    let name = STATE.name(index);
    match Reader::open(volume, &name).and_then(stated_index) {
        Ok(stated) if stated == index => return Ok(StateFileMatch::Intact),
        Ok(_) => return Ok(StateFileMatch::Foreign),
        Err(error) if is_damage(&error) => {}
        Err(error) => return Err(io::Error::new(error.kind(), format!("{name}: {error}"))),
    }
    let mut files = volume.files()?;
    let mut content = match files.read(&name) {
        Err(error) if is_damage(&error) => return Ok(StateFileMatch::Damaged),
        read => read?,
    };
    // These are the two repairs that a start would try.
    if trailer::restore_body(&mut content, files.page_bytes()).is_none()
        && let Some(correction) = ErrorLocator::correction(&content)
    {
        correction.apply(&mut content);
    }
    let may_fit = stated_index(&*content).map_or(has_magic(&content), |stated| stated == index);
    Ok(if may_fit { StateFileMatch::Damaged } else { StateFileMatch::Foreign })
}

/// The files in which the state file `name` has its values.
pub fn files_with_values(volume: &dyn Volume, name: &str) -> io::Result<BTreeSet<FileId>> {
    let mut chunks = ChunkReader::open(Reader::open(volume, name)?)?;
    let mut files = BTreeSet::new();
    // In the first format, the state file contains the values, so it refers to no other file.
    if chunks.magic == crate::snapshot::MAGIC {
        return Ok(files);
    }
    if chunks.magic != MAGIC {
        return Err(invalid_data_error(WRONG_MAGIC));
    }
    let _head = chunks.next()?;
    let mut last = PreviousVersion::default();
    while let Some(body) = chunks.next()? {
        let mut rest = &body[..];
        while !rest.is_empty() {
            let version =
                last.decode(&mut rest).ok_or_else(|| invalid_data_error(TRUNCATED_VERSION))?;
            files.extend(version.location().map(ValueLocation::file));
        }
    }
    Ok(files)
}

/// The content of a state file.
pub struct StateFile {
    pub snapshot: Snapshot,
    /// The minimum length of each file that holds values of this state.
    pub lengths: BTreeMap<FileId, u64>,
    pub trailer_state: TrailerState,
}

/// Reads the state at `index`.
pub fn read(values: &Arc<ValueFiles>, index: Index) -> io::Result<StateFile> {
    let mut reader = Reader::open(values.volume(), &STATE.name(index))?;
    let mut chunks = ChunkReader::open(&mut reader)?;
    if chunks.magic == crate::snapshot::MAGIC {
        migrate(values, chunks)?;
        return read(values, index);
    }
    if chunks.magic != MAGIC {
        return Err(invalid_data_error(WRONG_MAGIC));
    }
    let mut last = PreviousVersion::default();
    let mut lengths = BTreeMap::new();
    let add = |mut body: &[u8], keys: &mut Restorer| {
        while !body.is_empty() {
            let version =
                last.decode(&mut body).ok_or_else(|| invalid_data_error(TRUNCATED_VERSION))?;
            if let Some(location) = version.location() {
                let end = location.offset().saturating_add(version.metadata().value_bytes);
                let length = lengths.entry(location.file()).or_default();
                *length = end.max(*length);
            }
            keys.add_without_value(version)?;
        }
        Ok(())
    };
    let snapshot = Snapshot::read(&mut chunks, Some(values), add)?;
    Ok(StateFile { snapshot, lengths, trailer_state: reader.finish() })
}

/// Converts a state file of 0.1.3, which has the values themselves. Those are copied to files
/// of their own, and the state file is replaced last. So a crash leaves the old file or the new.
fn migrate(values: &Arc<ValueFiles>, chunks: ChunkReader<&mut Reader>) -> io::Result<()> {
    // Version 0.1.3 had no files of copied values, so any such file is from an interrupted
    // conversion.
    for file in values.list()? {
        if !file.is_segment() {
            values.remove(file)?;
        }
    }
    let snapshot = Snapshot::of_values(chunks, Some(values))?;
    write(values, &snapshot)?;
    Ok(())
}
