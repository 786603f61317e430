//! The black box: a replica writes it while it lives, and others read it after its death.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use laconic_raft::Member;
use laconic_records::frame::FRAME_BYTES;
use laconic_records::{Record, Sink, Upgrade, VERSION, frame};
use laconic_util::private::FILE_MODE;

use super::ring::Ring;

const MAGIC: &[u8; 8] = b"LACOBOX\n";

/// How many records a box holds.
pub const SLOTS: u64 = 1 << 16;

/// The header takes the room of one frame.
const FIRST_SLOT: usize = 1;

/// The header of a box.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoxHeader {
    /// The replica whose records the box holds, by rank.
    pub source: Member,
    /// Number of replicas in its cluster.
    pub replicas: u8,
    /// Where the replica's time 0 is on the machine's monotonic clock, in microseconds.
    pub clock_start_us: u64,
}

/// Why a black box cannot be created or read.
#[derive(Debug, thiserror::Error)]
pub enum BlackBoxError {
    /// The file system reported an error.
    #[error("{path}: {source}")]
    Io {
        /// Path of the file or directory.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// It is not a black box.
    #[error("{0}: not a black box (it does not start with LACOBOX)")]
    Foreign(PathBuf),
    /// The box has another version.
    #[error("{path}: black box of version {found}, this program reads 3 to {VERSION}")]
    Version {
        /// The file's path.
        path: PathBuf,
        /// The file's version.
        found: u32,
    },
}

/// The box of a living replica.
#[derive(Debug)]
pub struct BlackBox {
    ring: Ring,
    path: PathBuf,
    /// How many frames the file has, its header among them.
    frames: usize,
    /// Number of the next record. It also says where the record's frame goes.
    next: u64,
    slot: usize,
    failed: Option<io::Error>,
}

impl BlackBox {
    /// Creates the box `path`, with the directories above it. A box that an earlier process left
    /// there is removed and not overwritten, so a process that still maps it keeps it.
    ///
    /// # Errors
    /// If the file cannot be created, allocated in full or mapped; no file is left behind.
    pub fn create(path: &Path, header: BoxHeader) -> Result<BlackBox, BlackBoxError> {
        BlackBox::with_slots(path, header, SLOTS)
    }

    fn with_slots(path: &Path, header: BoxHeader, slots: u64) -> Result<BlackBox, BlackBoxError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| BlackBoxError::Io { path, source }
        };
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory).map_err(failed(directory))?;
        }
        match fs::remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(path)(error)),
            _ => {}
        }
        let file =
            File::options().read(true).write(true).create_new(true).mode(FILE_MODE).open(path);
        let file = file.map_err(failed(path))?;
        let frames = slots.saturating_add(1);
        match Ring::new(file, encode_header(header, slots), frames) {
            Ok(ring) => Ok(BlackBox {
                ring,
                path: path.to_owned(),
                frames: frames as usize,
                next: 1,
                slot: FIRST_SLOT,
                failed: None,
            }),
            Err(source) => {
                // Half a box is of no use. If it cannot be removed either, one error message is
                // enough.
                let _ = fs::remove_file(path);
                Err(failed(path)(source))
            }
        }
    }

    /// Why the last record could not be written, if it could not.
    pub fn failure(&mut self) -> Option<BlackBoxError> {
        let source = self.failed.take()?;
        Some(BlackBoxError::Io { path: self.path.clone(), source })
    }
}

fn encode_header(header: BoxHeader, slots: u64) -> [u8; FRAME_BYTES] {
    let mut bytes = [0; FRAME_BYTES];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[12] = header.source.0;
    bytes[13] = header.replicas;
    bytes[16..24].copy_from_slice(&header.clock_start_us.to_le_bytes());
    bytes[24..32].copy_from_slice(&slots.to_le_bytes());
    bytes
}

impl Sink for BlackBox {
    #[inline(always)]
    fn record(&mut self, record: &Record) {
        if let Err(error) = self.ring.write(self.slot, record, self.next) {
            self.failed = Some(error);
        }
        self.next += 1;
        self.slot = if self.slot + 1 < self.frames { self.slot + 1 } else { FIRST_SLOT };
    }
}

/// The content of a box.
#[derive(Debug, PartialEq, Eq)]
pub struct ReadBox {
    /// Its header.
    pub header: BoxHeader,
    /// Number of the first record that is still there, from 1. Earlier ones have been overwritten.
    pub first_number: u64,
    /// Its records, in the order in which they were recorded.
    pub records: Vec<Record>,
    /// Whether the process ended while it wrote the record after these.
    pub torn: bool,
    /// Other slots that hold no sound record and are not blank, or are beyond the end of the file.
    /// It is 0 unless another program has changed the file.
    pub damaged_slots: u64,
}

/// Reads the box `path`, which may also be that of a living replica.
///
/// # Errors
/// If the file cannot be read, is not a black box, or is of another version.
pub fn read_box(path: &Path) -> Result<ReadBox, BlackBoxError> {
    let failed = |source| BlackBoxError::Io { path: path.to_owned(), source };
    let mut file = File::open(path).map_err(failed)?;
    let mut bytes = Vec::new();
    file.by_ref().take(FRAME_BYTES as u64).read_to_end(&mut bytes).map_err(failed)?;
    // Another file may be very large.
    if bytes.starts_with(MAGIC) {
        file.read_to_end(&mut bytes).map_err(failed)?;
    }
    let (frames, _) = bytes.as_chunks::<FRAME_BYTES>();
    let head = frames.first().filter(|head| head.starts_with(MAGIC));
    let head = head.ok_or_else(|| BlackBoxError::Foreign(path.to_owned()))?;
    let number = |at: usize, length: usize| {
        head[at..at + length].iter().rev().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte))
    };
    let found = number(8, 4) as u32;
    let header =
        BoxHeader { source: Member(head[12]), replicas: head[13], clock_start_us: number(16, 8) };
    let mut upgrade = Upgrade::of(found, header.source)
        .ok_or_else(|| BlackBoxError::Version { path: path.to_owned(), found })?;
    let mut read = read_slots(header, &frames[1..], number(24, 8));
    let mut recorded = std::mem::take(&mut read.records).into_iter();
    read.records = std::iter::from_fn(|| upgrade.next(&mut recorded)).collect();
    Ok(read)
}

fn read_slots(header: BoxHeader, frames: &[[u8; FRAME_BYTES]], slots: u64) -> ReadBox {
    let mut sound = Vec::new();
    let mut unsound = Vec::new();
    for (slot, frame) in (0..slots).zip(frames) {
        let number = frame::number(frame);
        match frame::decode(frame).filter(|_| number > 0 && (number - 1) % slots == slot) {
            Some(record) => sound.push((number, record)),
            None if *frame == [0; FRAME_BYTES] => {}
            None => unsound.push(slot),
        }
    }
    sound.sort_unstable_by_key(|(number, _)| *number);
    let newest = sound.last().map_or(0, |(number, _)| *number);
    // A record more than one lap old should have been overwritten, so it counts as damage.
    let left = sound.partition_point(|(number, _)| number + slots <= newest);
    let torn = slots > 0 && unsound.contains(&(newest % slots));
    let missing = slots.saturating_sub(frames.len() as u64);
    let damaged_slots = (unsound.len() + left) as u64 - u64::from(torn) + missing;
    ReadBox {
        header,
        first_number: sound.get(left).map_or(1, |(number, _)| *number),
        records: sound.drain(left..).map(|(_, record)| record).collect(),
        torn,
        damaged_slots,
    }
}

#[cfg(test)]
mod tests;
