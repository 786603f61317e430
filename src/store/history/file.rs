//! The file `history` in a member's directory.
//!
//! The file is a series of records: a magic word, the length and the XXH3 of the content, both
//! little endian, and the content, which is deflated JSON. Each save writes the member's state, and
//! then its new slices. A reader skips what is damaged. Appends are not synced, and no member needs
//! the file.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use laconic_mvcc::disk::names;
use laconic_raft::Micros;
use xxhash_rust::xxh3::xxh3_64;

use crate::evidence::MemberHistory;
use crate::memory::{CompressedSlice, deflate, inflate};
use crate::slice::Slice;

/// The file's name.
pub const NAME: &str = names::HISTORY;
const STATE: &[u8; 4] = names::HISTORY_MAGIC;
const SLICE: &[u8; 4] = b"LHs1";
/// The most bytes that are read. No member writes a file of this size.
const MAX_BYTES: u64 = 20 << 20;

/// The decoded contents of a history file.
#[derive(Debug, Default)]
pub struct StoredHistory {
    /// The member's last state, without slices.
    pub state: Option<MemberHistory>,
    /// The member's slices, in order.
    pub slices: Vec<CompressedSlice>,
    /// The size of the file; `None` if a part of it is damaged.
    pub intact_bytes: Option<u64>,
}

fn add_record(bytes: &mut Vec<u8>, magic: &[u8; 4], content: &[u8]) {
    bytes.extend(magic);
    bytes.extend((content.len() as u32).to_le_bytes());
    bytes.extend(xxh3_64(content).to_le_bytes());
    bytes.extend(content);
}

/// The records for a member's `state` and these `slices`.
pub fn encode(state: &MemberHistory, slices: &[CompressedSlice]) -> Vec<u8> {
    let mut bytes = Vec::new();
    add_record(&mut bytes, STATE, &deflate(state));
    bytes.extend(encode_slices(slices));
    bytes
}

/// The records for these `slices` alone, for a file that already has a state.
pub fn encode_slices(slices: &[CompressedSlice]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for slice in slices {
        add_record(&mut bytes, SLICE, &slice.bytes);
    }
    bytes
}

/// The magic word and the content of the record at the start of `bytes`, and what follows it.
fn split_record(bytes: &[u8]) -> Option<(&[u8; 4], &[u8], &[u8])> {
    let (magic, rest) = bytes.split_first_chunk().filter(|(it, _)| [STATE, SLICE].contains(it))?;
    let (length, rest) = rest.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (content, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    (xxh3_64(content) == u64::from_le_bytes(*checksum)).then_some((magic, content, rest))
}

/// Decodes all intact records of a file with these bytes.
pub fn decode(mut bytes: &[u8]) -> StoredHistory {
    let mut stored =
        StoredHistory { intact_bytes: Some(bytes.len() as u64), ..StoredHistory::default() };
    let mut last_state = None;
    let mut end = Micros(0);
    let mut follows_marker = false;
    while !bytes.is_empty() {
        let Some((magic, content, rest)) = split_record(bytes) else {
            stored.intact_bytes = None;
            bytes = &bytes[1..];
            continue;
        };
        bytes = rest;
        if magic == STATE {
            last_state = Some(content);
        } else if let Some(slice) = inflate::<Slice>(content).filter(|it| it.period.from >= end) {
            // The first real slice of a process repeats the start event, and so replaces the start
            // marker.
            if follows_marker && slice.period.from == end && !slice.is_start_marker() {
                stored.slices.pop();
            }
            follows_marker = slice.is_start_marker();
            end = slice.period.until.max(slice.period.from);
            stored.slices.push(CompressedSlice::with_bytes(&slice, content));
        }
    }
    stored.state = last_state.and_then(inflate);
    stored
}

/// Reads the history in a member's `directory`.
///
/// # Errors
/// If there is none, or it cannot be read.
pub fn read(directory: &Path) -> io::Result<StoredHistory> {
    let mut bytes = Vec::new();
    File::open(directory.join(NAME))?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(decode(&bytes))
}

/// Adds `records` to the file, and returns its size.
///
/// # Errors
/// If it is gone, or cannot be written.
pub fn append(directory: &Path, records: &[u8]) -> io::Result<u64> {
    let mut file = File::options().append(true).open(directory.join(NAME))?;
    // The file has the names of keys, and a copied directory can have other modes. This fails for
    // another user's file, whose mode is not ours to change.
    let _ = file.set_permissions(Permissions::from_mode(0o600));
    file.write_all(records)?;
    Ok(file.metadata()?.len())
}

/// Replaces the file by `records`, and returns its size.
///
/// # Errors
/// If it cannot be written. The old file then stays.
pub fn replace(directory: &Path, records: &[u8]) -> io::Result<u64> {
    let new = directory.join(format!("{NAME}{}", names::UNFINISHED));
    let replaced = File::create(&new).and_then(|mut file| {
        file.write_all(records)?;
        // Without this sync, a power loss could destroy the whole week of history.
        file.sync_data()?;
        fs::rename(&new, directory.join(NAME))
    });
    if replaced.is_err() {
        // The temporary file may not exist.
        let _ = fs::remove_file(new);
    }
    replaced.map(|()| records.len() as u64)
}
