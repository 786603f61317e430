//! Saves checked backups, and keeps the latest in a directory.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use laconic_common::Failure;
use laconic_common::client::{Client, status};
use laconic_common::unpacking::unpack;
use laconic_mvcc::state::{Revision, State};
use laconic_server::for_admin::{describe, snapshot_contents};
use laconic_util::words::size;
use rustix::fs::{FlockOperation, flock, statvfs};
use tempfile::NamedTempFile;

pub use crate::calls::Freshness;
use crate::calls::{alarms, checked_snapshot, directory_of};

/// The directory for a download. The next run deletes what a killed one has left there.
const DOWNLOAD_DIRECTORY: &str = ".unfinished-backup";
const STALE_CAVEAT: &str = "; it may lack the latest writes";
/// The timeout for a member's answer. A member that works answers a call within 7 s, if only to say
/// that it has timed out.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails unless the member has a quorum, and the store has no alarm.
///
/// # Errors
/// If the member is not healthy, with the reason.
pub fn check_health(client: &mut Client) -> Result<(), Failure> {
    if alarms(client)?.is_empty() {
        return Ok(());
    }
    Err(Failure::environment(client.url(), "an alarm is active; see `laconic doctor`"))
}

/// Checks the backup at `path`, and returns its state without the values.
///
/// # Errors
/// If it is no whole backup.
pub fn read(path: &Path) -> Result<State, Failure> {
    snapshot_contents(path, unpack(path, &directory_of(path))?)
}

/// Saves a backup as `path`, from the first of the `clients` that can give one.
///
/// # Errors
/// If none can, or the disk fails. An earlier file of that name stays then.
pub fn save(mut clients: Vec<Client>, path: &Path) -> Result<(), Failure> {
    // Refuse a device or a pipe, because the final rename would replace it with a regular file.
    if path.exists() && !path.is_file() {
        return Err(Failure::input(path.display(), "is no plain file"));
    }
    let (file, _) = download_from_any(&mut clients, &directory_of(path), &[], Freshness::Current)?;
    persist(file, path).map_err(|error| Failure::environment(path.display(), error))
}

/// Adds a backup to `directory`, and then deletes all but the `kept` latest. Returns a description
/// of what was done.
///
/// # Errors
/// If none of the `clients` can give a backup, or the disk fails.
pub fn rotate(
    mut clients: Vec<Client>,
    directory: &Path,
    kept: NonZeroUsize,
    freshness: Freshness,
) -> Result<String, Failure> {
    let failed = |error: io::Error| Failure::environment(directory.display(), error);
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed)?;
    let lock = File::open(directory).map_err(failed)?;
    // Fail only if the lock is taken. Other errors are ignored, because a network file system may
    // not support `flock`.
    if flock(&lock, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::AGAIN) {
        let cause = "another backup is running, or a member has its data here";
        return Err(Failure::environment(directory.display(), cause));
    }
    let unfinished = directory.join(DOWNLOAD_DIRECTORY);
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(failed)?;
    }
    fs::create_dir(&unfinished).map_err(failed)?;
    let earlier = backups_in(directory).map_err(failed)?;
    // A stale backup is only the last resort, because another endpoint may have a quorum.
    let current = download_from_any(&mut clients, &unfinished, &earlier, Freshness::Current);
    let ((file, state), caveat) = if current.is_err() && freshness == Freshness::MayBeStale {
        let mut clients = newest_first(clients);
        (download_from_any(&mut clients, &unfinished, &earlier, freshness)?, STALE_CAVEAT)
    } else {
        (current?, "")
    };

    let new = BackupName::now(state.keys.revision());
    persist(file, &new.path_in(directory)).map_err(failed)?;
    fs::remove_dir(&unfinished).map_err(failed)?;
    let saved = format!("{}: {}{caveat}\n", new.path_in(directory).display(), describe(&state));
    Ok(saved + &delete_old(directory, &new, kept).map_err(failed)?)
}

/// Sorts `clients` by the revisions of their members. Those that do not answer come last.
fn newest_first(clients: Vec<Client>) -> Vec<Client> {
    let with_revision = |mut client: Client| {
        let header = status(&mut client).ok().and_then(|status| status.header);
        (header.map(|header| header.revision), client)
    };
    let mut clients = Vec::from_iter(clients.into_iter().map(with_revision));
    clients.sort_by_key(|(revision, _)| Reverse(*revision));
    clients.into_iter().map(|(_, client)| client).collect()
}

/// Downloads a backup into `directory` from the first of the `clients` that can give one. The disk
/// also has the `earlier` backups.
fn download_from_any(
    clients: &mut [Client],
    directory: &Path,
    earlier: &[PathBuf],
    freshness: Freshness,
) -> Result<(NamedTempFile, State), Failure> {
    let mut causes = Vec::new();
    for client in clients {
        client.set_response_timeout(RESPONSE_TIMEOUT);
        let has_room = check_room(client, directory, earlier);
        match has_room.and_then(|()| checked_snapshot(client, directory, freshness)) {
            Ok(backup) => return Ok(backup),
            Err(failure) => causes.push(failure.to_string()),
        }
    }
    causes.dedup();
    Err(Failure::Environment(causes.join("; ")))
}

/// Fails unless the disk has room for a backup. A backup must not fill a disk, which the member may
/// share.
fn check_room(client: &mut Client, directory: &Path, earlier: &[PathBuf]) -> Result<(), Failure> {
    let needed = 2 * status(client)?.db_size.unsigned_abs();
    let room =
        statvfs(directory).map_err(|error| Failure::environment(directory.display(), error))?;
    let free = room.f_bavail * room.f_frsize;
    let is_known = room.f_blocks > 0;
    if !is_known || free > needed {
        return Ok(());
    }
    let mut cause = format!("has {} free, and needs {}", size(free), size(needed));
    if let Some(oldest) = earlier.first() {
        let taken = earlier.iter().filter_map(|path| path.metadata().ok()).map(|it| it.len()).sum();
        cause += &format!(
            ". Earlier backups take {}, and are deleted only after a new one is saved. Delete some \
             of them, beginning with {}, and lower --keep",
            size(taken),
            oldest.display()
        );
    }
    Err(Failure::environment(directory.display(), cause))
}

fn persist(file: NamedTempFile, path: &Path) -> io::Result<()> {
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(directory_of(path))?.sync_all()
}

/// The name of a backup in a directory. The revision decides the order, because a clock can be
/// wrong.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct BackupName {
    revision: Revision,
    time: String,
}

impl BackupName {
    fn now(revision: Revision) -> BackupName {
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        BackupName { revision, time: time.replace(['-', ':'], "") }
    }

    /// Parses a file name. Returns `None` for any file that this module has not named.
    fn parse(text: &str) -> Option<BackupName> {
        let (time, revision) =
            text.strip_prefix("backup-")?.strip_suffix(".db")?.split_once("-r")?;
        let name = BackupName { revision: revision.parse().ok()?, time: time.to_owned() };
        let is_time = time.replace(|it: char| it.is_ascii_digit(), "0") == "00000000T000000Z";
        (is_time && name.revision.to_string() == revision).then_some(name)
    }

    fn path_in(&self, directory: &Path) -> PathBuf {
        directory.join(format!("backup-{}-r{}.db", self.time, self.revision))
    }
}

/// The backups in `directory`, oldest first.
fn names_in(directory: &Path) -> io::Result<Vec<BackupName>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().to_str().and_then(BackupName::parse));
    }
    names.sort();
    Ok(names)
}

fn backups_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(names_in(directory)?.iter().map(|name| name.path_in(directory)).collect())
}

/// Deletes all but the `kept` latest backups. Returns a line for each backup that is deleted or
/// spared.
fn delete_old(directory: &Path, new: &BackupName, kept: NonZeroUsize) -> io::Result<String> {
    let mut names = names_in(directory)?;
    names.retain(|name| name != new);
    // Never delete a backup with a higher revision than the new one. The store may have been wiped,
    // and that backup may have its data.
    let (older, ahead) = names.split_at(names.partition_point(|it| it.revision <= new.revision));
    let mut lines = String::new();
    for path in ahead.iter().map(|name| name.path_in(directory)) {
        // Rename the backup, so that it is also kept after the store has passed its revision again.
        let spared = path.with_extension("kept.db");
        fs::rename(path, &spared)?;
        lines += &format!("{}: kept for good, as it is ahead of the store\n", spared.display());
    }
    for path in older.iter().rev().skip(kept.get() - 1).map(|name| name.path_in(directory)) {
        fs::remove_file(&path)?;
        lines += &format!("{}: deleted\n", path.display());
    }
    Ok(lines)
}
