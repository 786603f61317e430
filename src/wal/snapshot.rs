//! A snapshot: the compacted front of the log (rule R37), which replaces all segments before a
//! given one. It starts with that segment's header. The rest is little-endian:
//!
//! | bytes | what |
//! | --- | --- |
//! | 0..8 | checksum of all that follows, by the store's ID |
//! | 8..16 | how many rows there are |
//! | 16.. | of each row its last index, term, length of the command (4 bytes), and the command |

use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Entry, Index};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::error::StoreError;
use super::files::Files;
use super::names::SNAPSHOT;
use super::segment::{HEADER_BYTES, Header};

/// The file's name until it is complete.
pub const UNFINISHED: &str = "snapshot.new";

/// Length of a row without a command.
const MIN_ROW_BYTES: usize = 20;

/// The compacted front of a log, which can be written while the replica runs.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// Names the first segment that is still needed.
    pub(super) header: Header,
    /// The compacted entries, each with the last index of its run.
    pub(super) rows: Vec<(Index, Entry)>,
}

impl Snapshot {
    /// Writes and syncs the snapshot. Returns its length in bytes.
    ///
    /// # Errors
    /// Any I/O error. The store remains valid.
    pub fn write(&self, files: &mut impl Files) -> Result<usize, StoreError> {
        let content = self.encode();
        let made = files.create(UNFINISHED, 0).and_then(|()| {
            files.write(UNFINISHED, 0, &content)?;
            files.sync(UNFINISHED)?;
            files.rename(UNFINISHED, &SNAPSHOT.name(self.header.segment))?;
            files.sync_folder()
        });
        made.map(|()| content.len()).map_err(|source| {
            // The log may need the space.
            let _ = files.remove(UNFINISHED);
            files.error(UNFINISHED, source)
        })
    }

    /// The length of the snapshot's file.
    pub fn bytes(&self) -> usize {
        let rows = self.rows.iter().map(|(_, entry)| 20 + entry.command.len());
        HEADER_BYTES + 16 + rows.sum::<usize>()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = self.header.encode().to_vec();
        bytes.extend([0; 8]);
        bytes.extend((self.rows.len() as u64).to_le_bytes());
        for (through, Entry { term, command }) in &self.rows {
            bytes.extend(through.to_le_bytes());
            bytes.extend(term.to_le_bytes());
            bytes.extend((command.len() as u32).to_le_bytes());
            bytes.extend(&command[..]);
        }
        let checksum = xxh3_64_with_seed(&bytes[HEADER_BYTES + 8..], self.header.id);
        bytes[HEADER_BYTES..HEADER_BYTES + 8].copy_from_slice(&checksum.to_le_bytes());
        debug_assert_eq!(bytes.len(), self.bytes());
        bytes
    }
}

/// Decodes the log from the `content` of a snapshot file. Returns `None` if the file is not intact.
pub fn decode(content: &[u8], id: u64) -> Option<Log> {
    let (checksum, rest) = content.get(HEADER_BYTES..)?.split_first_chunk()?;
    if u64::from_le_bytes(*checksum) != xxh3_64_with_seed(rest, id) {
        return None;
    }
    let (count, mut rest) = rest.split_first_chunk()?;
    let count = u64::from_le_bytes(*count);
    let mut log = Log::default();
    log.make_room((count as usize).min(rest.len() / MIN_ROW_BYTES));
    for _ in 0..count {
        let (through, tail) = rest.split_first_chunk()?;
        let (term, tail) = tail.split_first_chunk()?;
        let (length, tail) = tail.split_first_chunk()?;
        let (command, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let entry = Entry { term: u64::from_le_bytes(*term), command: Arc::from(command) };
        log.push_row(u64::from_le_bytes(*through), entry);
        rest = tail;
    }
    Some(log)
}
