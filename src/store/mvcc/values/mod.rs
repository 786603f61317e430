//! Where the values are. A value is written once, as a part of its log entry, and is read from
//! there later. Memory has only its key and its *location*: a file and an offset.
//!
//! # The lifecycle of a value
//!
//! 1. A put makes a [`Version`]. The value stays in memory, because a member may apply an entry
//!    before its own log has it.
//! 2. The log writes the entry into a *segment* (`log-N`), and notes where in `LogPositions`. After
//!    the next apply job the version has its location, and the value may leave memory. A put with
//!    `ignore_value` has no value in its entry, so its version shares the old one's location.
//! 3. A newer version replaces it, and a compaction drops it. Its bytes are now garbage, but they
//!    stay in their file. Files are only ever deleted whole.
//! 4. A snapshot is saved. If less than half of a file is still in use, the snapshot first copies
//!    the values that are left into a *file of copies* (`values-N`). So the old file becomes
//!    unused.
//!
//! # When a file is deleted
//!
//! Only a saved snapshot makes files unused. So a compaction frees disk space only through the
//! snapshot that follows it, and `node/parts/snapshotter.rs` decides when that is. A segment or a
//! file of copies is deleted when all of this is true (rule R60):
//!
//! - The newest saved snapshot has no value in it.
//! - The log does not need it: it is a file of copies, or that snapshot covers all its entries.
//! - No *view* may need more than that snapshot. A view is a clone of the state, as a long read
//!   holds it. An older view may read versions that the snapshot has dropped. A snapshot that is
//!   arriving from the leader counts too, because its files are in no saved state yet. One such
//!   view keeps all unused files. A backup or a transfer is *pinned*, and keeps only its own.
//!
//! [`Disk::retire`](crate::disk::Disk::retire) finds the files that meet the first two conditions,
//! and [`ValueFiles::remove_unused`] waits for the third. A start deletes them at once, because it
//! has no views yet.
//!
//! Some files do not wait for any of this:
//!
//! - Saving a snapshot deletes the earlier *state files* as soon as its own is synced. A state file
//!   is the saved snapshot itself. It has no values, so no view reads it. The log replaces its own
//!   small `snapshot-N` file in the same way; that has only the terms of the dropped entries.
//! - A snapshot that fails deletes its unfinished state file, and its unfinished file of copies.
//!   The finished copies stay, because versions point to them already.
//! - A transfer or a restore that fails deletes all its copies. But those of a complete snapshot
//!   that the core declines stay until the next snapshot or start. They count as garbage.
//!
//! # The files of this module
//!
//! - `location` and `version` have the small types that make up most of a member's memory.
//! - `access` keeps the newest values of one state in memory, and `storage` reads the others.
//! - `damage` has the values that could not be read, until they are repaired.
//! - `positions` passes the locations of new entries from the log's thread to the state.
//! - `files` opens, reads and deletes the files, and `retention` decides when they may go.
//! - `copier` writes the files of copies.
//! - `space` measures the directory, and `reserve` holds space for garbage collection.
//! - `current` names the files that the log's thread uses now.

mod access;
mod copier;
mod current;
mod damage;
mod files;
mod location;
mod open_file;
mod positions;
mod reserve;
mod retention;
mod space;
mod storage;
mod version;

pub(crate) use access::{SourceEntry, Values};
pub(crate) use copier::ValueCopier;
pub use damage::UnavailableReason;
pub(crate) use damage::{DamageSummary, DamageTracker};
pub use files::{RemovalResult, ValueFiles};
pub(crate) use location::{FileId, ValueLocation};
pub(crate) use open_file::OpenFile;
pub(crate) use positions::LogPositions;
pub use retention::Generation;
pub(crate) use retention::PinnedView;
pub use space::DiskSpace;
pub(crate) use storage::ValueStorage;
pub(crate) use version::VersionMetadata;
pub use version::{Revision, Version};
