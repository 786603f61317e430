//! Counts what a database of etcd holds. It reads the versions twice and keeps no value, so its
//! memory grows only with their number.
//!
//! `successors` finds the old versions, `holders` adds up the bytes by name, and `writes` turns
//! the versions since the last compaction into slices.

mod holders;
mod successors;
mod writes;

use std::fs::File;
use std::io;
use std::path::Path;

use laconic_common::Failure;
use laconic_common::unpacking::{hash_matches, unpack_with_reserve};
use laconic_history::counts::{Observation, Peer};
use laconic_history::{
    Etcd, Event, Evidence, Level, MemberHistory, ResourceKind, Slice, SnapshotContents, unix_now,
};
use laconic_mvcc::api::alarm;
use laconic_mvcc::etcd_file::Database;
use laconic_raft::Micros;
use laconic_util::words::size;

use crate::writers::Writers;
use holders::{SizeTables, Version};
use successors::SupersededVersions;
use writes::Writes;

/// A temporary copy leaves this much free, or a tenth of a smaller file system. etcd may share it.
const RESERVE_BYTES: u64 = 1 << 30;

/// The contents of an etcd database file.
pub struct Snapshot {
    contents: SnapshotContents,
    /// The snapshot's writes since the last compaction. There is at least one slice.
    slices: Vec<Slice>,
    alarms: Vec<i32>,
    /// A description of the damage to the file, if there is any.
    damage: Option<String>,
    name: String,
    /// Whether the snapshot is in a data directory with a WAL.
    has_wal: bool,
}

/// The bytes that a copy in `directory` must leave free, and those that are free now.
fn reserved_and_free_bytes(directory: &Path) -> Result<(u64, u64), Failure> {
    let disk = rustix::fs::statvfs(directory)
        .map_err(|it| Failure::environment(directory.display(), it))?;
    Ok((RESERVE_BYTES.min(disk.f_blocks * disk.f_frsize / 10), disk.f_bavail * disk.f_frsize))
}

/// Fails unless `directory` has room for a file of this many `bytes`.
pub fn check_room(directory: &Path, bytes: u64) -> Result<(), Failure> {
    let (reserve, free) = reserved_and_free_bytes(directory)?;
    if free < bytes.saturating_add(reserve) {
        let cause = format!("{} are free, too little for {}; see TMPDIR", size(free), size(bytes));
        return Err(Failure::environment(directory.display(), cause));
    }
    Ok(())
}

impl Snapshot {
    /// Reads the database at `path`, which may be packed.
    ///
    /// # Errors
    /// If none of it can be read, or there is too little room to unpack it.
    pub fn open(path: &Path) -> Result<Snapshot, Failure> {
        let scratch = std::env::temp_dir();
        // An error is ignored here, because a file that is not compressed needs no temporary
        // directory.
        let reserve = reserved_and_free_bytes(&scratch).map_or(0, |(reserve, _)| reserve);
        let file = unpack_with_reserve(path, &scratch, reserve)?;

        let has_wal = path.with_file_name("..").join("wal").is_dir();
        Ok(Snapshot { has_wal, ..Snapshot::read(&path.display().to_string(), file)? })
    }

    /// Reads as much of `file` as is intact. Messages call it `name`.
    pub(super) fn read(name: &str, file: File) -> Result<Snapshot, Failure> {
        let wrong = |error| Failure::input(name, error);
        let (mut database, missing) = Database::open_truncated(&file).map_err(wrong)?;
        let mut damage =
            (missing > 0).then(|| format!("it is cut off, and lacks {}", size(missing)));
        let mut note = |error: io::Error| {
            let text = error.to_string();
            damage.get_or_insert(text.trim_start_matches("the snapshot is damaged: ").to_owned());
        };
        let head = database.metadata().map_err(&mut note).unwrap_or_default();
        let alarms = database.alarms().map_err(&mut note).unwrap_or_default();
        let mut contents = SnapshotContents {
            compacted: Some(head.compacted).filter(|revision| *revision > 0),
            file_bytes: database.bytes() + missing,
            free_bytes: database.free_bytes().map_err(&mut note).ok(),
            leases: head.leases.len() as u64,
            ..SnapshotContents::default()
        };
        let mut writes = Writes::new(unix_now());
        count_versions(&mut database, &mut contents, &mut writes).unwrap_or_else(&mut note);
        if hash_matches(&file).map_err(wrong)? == Some(false) {
            note(io::Error::other("its checksum is wrong"));
        }
        if let Some(damage) = damage.as_ref().filter(|_| contents.total.bytes() == 0) {
            return Err(Failure::input(name, format!("no key of it can be read: {damage}")));
        }
        let changed = file.metadata().and_then(|it| it.modified()).ok();
        let age = changed.and_then(|at| at.elapsed().ok()).unwrap_or_default();
        contents.has_times = writes.has_times();
        let slices = writes.into_slices(unix_now().since(Micros(age.as_micros() as u64)));
        let alarms = alarms.iter().map(|active| active.alarm).collect();
        Ok(Snapshot { contents, slices, alarms, damage, name: name.to_owned(), has_wal: false })
    }
}

/// Counts the versions up to the first damage, which is then the error.
fn count_versions(
    database: &mut Database<&File>,
    contents: &mut SnapshotContents,
    writes: &mut Writes,
) -> io::Result<()> {
    let successors = SupersededVersions::of(database.versions()?.map_while(Result::ok));
    let (mut holders, mut writers) = (SizeTables::default(), Writers::default());
    contents.revision = contents.compacted.unwrap_or(1);
    let counted = database.versions()?.try_for_each(|stored| {
        let stored = stored?;
        let (controller, time) = writers.of(&stored).unzip();
        let version = Version {
            key: &stored.key,
            controller,
            time: time.flatten(),
            bytes: (stored.key.len() + stored.value.len()) as u64,
            is_live: successors.is_live(&stored),
            is_recent: Some(stored.mod_revision) > contents.compacted,
        };
        contents.revision = contents.revision.max(stored.mod_revision);
        writes.add(&stored, &version);
        holders.add(&version);
        Ok(())
    });
    holders.fill(contents);
    counted
}

/// Adds `snapshot` to `evidence`. If the evidence also has a running cluster or its logs, the
/// snapshot only adds who has written what, because those sources know the present state.
pub fn add_snapshot(evidence: &mut Evidence, snapshot: Snapshot) {
    let Snapshot { contents, mut slices, alarms, damage, name, has_wal } = snapshot;
    if evidence.members.is_empty() {
        let last = slices.last_mut().expect("a snapshot has a slice");
        let time_if = |kind| if alarms.contains(&kind) { last.period.length().0 } else { 0 };
        (last.standing.no_space_us, last.standing.corrupt_us) =
            (time_if(alarm::NO_SPACE), time_if(alarm::CORRUPT));
        let revisions = contents.revision - contents.compacted.unwrap_or(0);
        let levels = [
            (ResourceKind::Quota, Some(contents.file_bytes)),
            (ResourceKind::FreePages, contents.free_bytes),
            (ResourceKind::History, Some(revisions.unsigned_abs())),
            (ResourceKind::Keys, Some(contents.total.keys)),
            (ResourceKind::Leases, Some(contents.leases)),
        ];
        let known = levels.into_iter().filter_map(|(it, value)| Some((it, Level::new(value?, 0))));
        last.levels.extend(known);
    } else {
        let end = evidence.period().until;
        slices.retain(|slice| slice.period.until <= end && contents.has_times);
        slices.iter_mut().for_each(|slice| slice.total.requests = 0);
    }
    if let Some(words) = damage {
        evidence
            .problems
            .push(format!("{name} is damaged, so its figures may be too low: {words}"));
        if let Some(last) = slices.last_mut() {
            last.events.push((last.period.from, Event::Damage { words }));
        }
    }
    let own = Peer { name: "snapshot".to_owned(), ..Peer::default() };
    evidence.members.push(MemberHistory {
        state: Observation {
            rank: Etcd::SNAPSHOT_RANK,
            members: [(Etcd::SNAPSHOT_RANK, own)].into(),
            is_leaderless: true,
            ..Observation::default()
        },
        now: slices.last().map(|last| last.period.until).unwrap_or_default(),
        slices,
        ..MemberHistory::default()
    });
    let etcd = evidence.etcd.get_or_insert_default();
    etcd.was_never_compacted |= etcd.sampled.is_none() && contents.compacted.is_none();
    etcd.has_unread_wal = has_wal;
    etcd.contents = Some(contents);
}
