//! Repairs a member's log and state file at its start (rules R67 and R68).
//!
//! The member keeps what it can still read. If that is not all, it starts with a
//! [`Loss`](laconic_raft::Loss), and gets the rest from the others while it runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use laconic_raft::Index;
use laconic_raft::log::Log;
use laconic_raft::message::Position;
use laconic_wal::locator::ErrorLocator;
use laconic_wal::names::STATE;
use laconic_wal::repair::fragment_scan::Salvage;
use laconic_wal::repair::parity_repair::repair_from_parity;
use laconic_wal::{Files, Flag, StoreError, aside, is_damage, trailer};

use super::damaged::{Repair, max_quarantine_bytes};
use super::opening::{RecoveredState, read_state, writable_files};
use super::restart::{IntactPrefix, Restart, StartupFailure, TermBound};
use super::state_file::StateFile;
use super::writing::Disk;
use crate::state::{Members, State};
use crate::values::{FileId, ValueFiles};

/// The part of a state file that a new log needs.
struct StateFileBase {
    compacted_log: Log,
    state: State,
    /// The segments that have values of the state.
    segments: BTreeSet<u64>,
}

impl<F: Files> Disk<F> {
    /// Opens the files of a member that has run before, and repairs them if they are damaged.
    /// `directory` gives a handle to them.
    ///
    /// # Errors
    /// If the member cannot start. Then nothing readable was changed or removed.
    pub fn open_repairing(
        directory: impl Fn() -> Result<F, StoreError>,
        values: &Arc<ValueFiles>,
        restart: Restart<'_>,
    ) -> Result<(Disk<F>, RecoveredState), StartupFailure> {
        let Restart { me, first_incarnation: since, initial_members: initial, .. } = restart;
        // Pass 0 as the log's ID. The log exists already, and the ID is used only to create a new
        // one.
        let open = || Disk::open_repaired(directory()?, values, me, since, initial, 0);
        let mut files = writable_files(values)?;
        if !restart.accepts_loss {
            check_flags(&mut files)?;
        }
        let repairs = repair_from_parity(&mut files, &restart.owner())?;
        if !Salvage::finds_log(&mut files, &restart.owner())? {
            return Err(StartupFailure::TermLost(StoreError::Missing {
                file: files.path("log-*"),
            }));
        }
        let (disk, mut recovered) = match open() {
            Ok(opened) => opened,
            Err(cause) => repair(open, values, restart, cause)?,
        };
        recovered.add(repairs);
        Ok((disk, recovered))
    }

    /// Like [`Disk::open_repairing`], for a second attempt after that function has failed with
    /// `cause`. `all` is what the other members have reported about this member's term. `id` is a
    /// random number.
    ///
    /// # Errors
    /// See [`Disk::open_repairing`].
    pub fn open_with_term(
        directory: impl Fn() -> Result<F, StoreError>,
        values: &Arc<ValueFiles>,
        restart: Restart<'_>,
        cause: &StartupFailure,
        all: TermBound,
        id: u64,
    ) -> Result<(Disk<F>, RecoveredState), StartupFailure> {
        all.store(values, restart, id)?;
        let (disk, mut recovered) = Disk::open_repairing(directory, values, restart)?;
        if matches!(cause, StartupFailure::Outdated) {
            // Report "outdated" instead of disk damage. The log was rebuilt as if it had lost its
            // end, but the disk is fine.
            let line = format!("{}: outdated", values.volume().path_of(""));
            recovered.repairs = vec![Repair::Log(line)];
        }
        Ok((disk, recovered))
    }
}

/// The last entry that a member which cannot start would keep with `--force-new-cluster`.
///
/// # Errors
/// Any I/O error that does not indicate damage.
pub fn readable_end(
    values: &Arc<ValueFiles>,
    restart: Restart<'_>,
) -> Result<Position, StoreError> {
    let mut files = writable_files(values)?;
    let rows =
        read_base(&mut files, values, restart.initial_members)?.map(|base| base.compacted_log);
    let rows = rows.unwrap_or_default();
    Ok(match Salvage::read(&mut files, &restart.owner(), rows.last_index())? {
        Some(salvage) => salvage.readable_end(rows),
        None => rows.last(),
    })
}

/// Repairs the files, because `open` has failed with `cause`, and opens them.
fn repair<F>(
    open: impl Fn() -> Result<(Disk<F>, RecoveredState), StoreError>,
    values: &Arc<ValueFiles>,
    restart: Restart<'_>,
    cause: StoreError,
) -> Result<(Disk<F>, RecoveredState), StartupFailure> {
    let volume = values.volume();
    let Some(file) = damaged_file(&cause) else { return Err(cause.into()) };
    let is_index = file.starts_with(&volume.path_of(STATE.prefix));
    let line = cause.to_string();
    let repair = if is_index { Repair::StateFile(line) } else { Repair::Log(line) };
    let damaged_segments = rebuild(values, restart, cause)?;
    let (disk, mut recovered) = open()?;
    recovered.repairs.push(repair);
    let damage = recovered.state.keys.damage().expect("a member's state has files");
    for file in damaged_segments.into_iter().map(FileId::segment) {
        let path = volume.path_of(&file.name());
        damage.mark_bad(file, format!("{path}: it may have damaged values"));
    }
    Ok((disk, recovered))
}

/// Fails if an earlier start has learnt that this directory is outdated.
fn check_flags(files: &mut Box<dyn Files>) -> Result<(), StartupFailure> {
    for (flag, unusable) in
        [(Flag::Forked, StartupFailure::Forked), (Flag::Outdated, StartupFailure::Outdated)]
    {
        if flag.is_set(files).map_err(|source| files.error("", source))? {
            return Err(unusable);
        }
    }
    Ok(())
}

/// The path of the file, if `error` is about damage.
fn damaged_file(error: &StoreError) -> Option<&str> {
    match error {
        StoreError::Damaged { file, .. }
        | StoreError::Missing { file }
        | StoreError::Shortened { file, .. } => Some(file),
        StoreError::System { file, source } if is_damage(source) => Some(file),
        _ => None,
    }
}

/// Replaces the log with one that opens. Returns the damaged segments with values of the state.
fn rebuild(
    values: &Arc<ValueFiles>,
    restart: Restart<'_>,
    cause: StoreError,
) -> Result<Vec<u64>, StartupFailure> {
    let mut files = writable_files(values)?;
    values
        .space()
        .make_room(max_quarantine_bytes(values))
        .map_err(|source| files.error("", source))?;
    let base = read_base(&mut files, values, restart.initial_members)?;
    let has_bad_state_file = base.is_none();
    let StateFileBase { compacted_log, state, segments } = base.unwrap_or_else(|| StateFileBase {
        compacted_log: Log::default(),
        state: State::new(restart.initial_members.clone()),
        segments: BTreeSet::new(),
    });

    let Some(mut salvage) =
        Salvage::read(&mut files, &restart.owner(), compacted_log.last_index())?
    else {
        return Err(StartupFailure::TermLost(cause));
    };
    let is_lone_founder =
        restart.first_incarnation == 0 && restart.initial_members.slots.len() == 1;
    let is_alone = restart.is_last_member || (is_lone_founder && !salvage.has_peers());
    let mut damaged_segments = std::mem::take(&mut salvage.damaged_segments);
    damaged_segments.retain(|number| segments.contains(number));
    let Some(rebuilt) = salvage.rebuild(compacted_log, restart.first_incarnation) else {
        return Err(StartupFailure::TermLost(cause));
    };
    // Refuse to replace a damaged store with an empty one, even if the operator accepts a loss.
    let may_drop_entries = restart.accepts_loss && rebuilt.log().last_index() > 0;
    if let Some(loss) = rebuilt.loss().filter(|_| is_alone && !may_drop_entries) {
        return Err(StartupFailure::LostOnlyCopy {
            cause,
            intact: IntactPrefix::of(state, rebuilt.log(), loss),
        });
    }

    // The new log may need any amount of space, so release the reserve. The start creates the
    // reserve again.
    values.space().make_room(u64::MAX).map_err(|source| files.error("", source))?;
    // Remove an unusable state file, because the new log does not continue it.
    if has_bad_state_file {
        for index in state_files(&mut files)? {
            let name = STATE.name(index);
            aside::quarantine(&mut files, &name).map_err(|source| files.error(&name, source))?;
        }
    }
    let last_used = segments.last().copied().unwrap_or(0);
    rebuilt.write(&mut files, last_used, values.segment_bytes())?;
    Ok(damaged_segments)
}

fn state_files(files: &mut impl Files) -> Result<Vec<Index>, StoreError> {
    let names = files.names().map_err(|source| files.error("", source))?;
    Ok(STATE.numbers(&names))
}

/// Reads the newest state file, and restores what it can of it. `None` if it stays unusable.
fn read_base(
    files: &mut Box<dyn Files>,
    values: &Arc<ValueFiles>,
    initial: &Members,
) -> Result<Option<StateFileBase>, StoreError> {
    let read = |files: &mut Box<dyn Files>| match read_state(files, values, initial) {
        Ok(StateFile { snapshot, lengths, .. }) => {
            let segments = lengths.into_keys().filter(|file| file.is_segment());
            Ok(Some(StateFileBase {
                compacted_log: snapshot.base,
                state: snapshot.state,
                segments: segments.map(FileId::number).collect(),
            }))
        }
        Err(error) if damaged_file(&error).is_some() => Ok(None),
        Err(error) => Err(error),
    };
    if let Some(base) = read(files)? {
        return Ok(Some(base));
    }
    let name = STATE.name(state_files(files)?.into_iter().max().unwrap_or(0));
    let found = match files.read_pages(&name) {
        Err(error) if is_damage(&error) => return Ok(None),
        read => read.map_err(|source| files.error(&name, source))?,
    };
    if found.content.len() as u64 <= max_quarantine_bytes(values) {
        let kept = aside::quarantine_copy(files, &name, &found.content);
        kept.map_err(|source| files.error(&name, source))?;
    }
    if trailer::restore(files, &name, &found).map_err(|source| files.error(&name, source))? {
        return read(files);
    }
    // A state file of version 0.2.0 ends with an error-locating code, which can find one damaged
    // byte.
    let mut content = found.content;
    let Some(correction) = ErrorLocator::correction(&content) else { return Ok(None) };
    let mut toggle = |files: &mut Box<dyn Files>| {
        correction.apply(&mut content);
        let stored = correction.store(files, &name, &content);
        stored.map_err(|source| files.error(&name, source))
    };
    toggle(files)?;
    let base = read(files)?;
    if base.is_none() {
        // The checksums still disagree, so the file had other damage. Undo the correction.
        toggle(files)?;
    }
    Ok(base)
}
