//! Repairs a member's log and state file at its start (rules R67 and R68).
//!
//! The member keeps what it can still read. If that is not all, it starts with a
//! [`Loss`](laconic_raft::Loss), and gets the rest from the others while it runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Index, Member, Micros, Raft, Term};
use laconic_records::Membership;
use laconic_wal::mending::Locator;
use laconic_wal::salvage::{Salvage, restore_term_file};
use laconic_wal::{Files, Owner, StoreError, aside, is_damage};
use prost::Message;

use super::damaged::{Repair, max_aside_bytes};
use super::opening::{Recovered, read_state};
use super::state_file;
use super::writing::{Disk, failed};
use crate::state::{Members, RANKS};
use crate::values::{FileId, ValueFiles};

/// A member may have started this often without reaching another.
const UNSEEN_STARTS: u32 = 1_024;

/// Whether a member that has joined in the incarnation `since` may have used `incarnation` before.
/// That needs a [`Recollection`], which misses a start that no other member has stored.
pub(crate) const fn may_repeat(incarnation: u32, since: u32) -> bool {
    incarnation > since + UNSEEN_STARTS
}

/// Why a member cannot start on its files.
#[derive(Debug)]
pub enum Unusable {
    /// For a reason other than damage.
    Failed(StoreError),
    /// Entries are lost, and the member is alone in its cluster.
    NoCopy {
        /// The damage.
        cause: StoreError,
        /// The last index before it.
        readable: Index,
    },
    /// Both the end of the log and the term file are lost. The member may have voted in any term,
    /// so it needs the [`Recollection`] of all others.
    TermLost(StoreError),
}

impl From<StoreError> for Unusable {
    fn from(error: StoreError) -> Unusable {
        Unusable::Failed(error)
    }
}

/// A member that has run on its files before.
#[derive(Clone, Copy, Debug)]
pub struct Restart<'a> {
    /// Its rank.
    pub me: Member,
    /// Its first incarnation.
    pub since: u32,
    /// The members that founded the cluster.
    pub initial: &'a Members,
    /// Whether it may start with a loss that no other member can make up for.
    pub accepts_loss: bool,
}

impl Restart<'_> {
    fn owner(&self) -> Owner {
        Owner::of(&Membership::of_ranks(self.me, RANKS))
    }
}

/// What other members know that bounds the past of one that has lost its term. Every term begins
/// with a candidate that stores it, so the highest term of all others is at least its own.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Recollection {
    #[prost(uint64, tag = "1")]
    term: Term,
    /// The latest known incarnation of that member.
    #[prost(uint32, tag = "2")]
    incarnation: u32,
    /// The longest promise that they ask for.
    #[prost(uint64, tag = "3")]
    promise_us: u64,
}

impl Recollection {
    /// What `raft` knows about `member`.
    pub fn of(raft: &Raft, member: Member) -> Recollection {
        let tuning = raft.tuning();
        Recollection {
            term: raft.term(),
            incarnation: raft.lives().get(member.rank()).map_or(0, |known| known.number),
            promise_us: tuning.promise().max(tuning.promise_under_load()).0,
        }
    }

    /// What two members know together.
    #[must_use]
    pub fn joined_with(self, other: Recollection) -> Recollection {
        Recollection {
            term: self.term.max(other.term),
            incarnation: self.incarnation.max(other.incarnation),
            promise_us: self.promise_us.max(other.promise_us),
        }
    }

    /// Replaces the lost term file. This must be what all other members know. `id` is a random
    /// number.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn store(
        self,
        values: &ValueFiles,
        restart: Restart<'_>,
        id: u64,
    ) -> Result<(), StoreError> {
        let incarnation = self.incarnation.max(restart.since) + UNSEEN_STARTS;
        let promised = (self.term, Micros(self.promise_us));
        restore_term_file(&mut handle(values)?, &restart.owner(), id, incarnation, promised)
    }
}

/// The part of a state file that a new log needs.
#[derive(Default)]
struct Base {
    rows: Log,
    /// The segments that have values of the state.
    segments: BTreeSet<u64>,
}

impl<F: Files> Disk<F> {
    /// Opens the files of a member that has run before, and repairs them if they are damaged.
    /// `folder` gives a handle to them.
    ///
    /// # Errors
    /// If the member cannot start. Then nothing readable was changed or removed.
    pub fn open_repairing(
        folder: impl Fn() -> Result<F, StoreError>,
        values: &Arc<ValueFiles>,
        restart: Restart<'_>,
    ) -> Result<(Disk<F>, Recovered), Unusable> {
        let Restart { me, since, initial, .. } = restart;
        // The log exists, so it needs no new ID.
        let open = || Disk::open(folder()?, values, me, since, initial, 0);
        let mut files = handle(values)?;
        if !Salvage::finds_log(&mut files, &restart.owner())? {
            return Err(Unusable::TermLost(StoreError::Missing { file: files.path("log-*") }));
        }
        let cause = match open() {
            Ok(opened) => return Ok(opened),
            Err(error) => error,
        };
        let Some(file) = damaged_file(&cause) else { return Err(cause.into()) };
        let is_index = file.starts_with(&files.path(state_file::PREFIX));
        let line = cause.to_string();
        let repair = if is_index { Repair::Index(line) } else { Repair::Log(line) };
        let damaged_segments = rebuild(values, restart, cause)?;
        let (disk, mut recovered) = open()?;
        recovered.repairs.push(repair);
        let damage = recovered.state.keys.damage().expect("a member's state has files");
        for file in damaged_segments.into_iter().map(FileId::segment) {
            damage
                .condemn(file, format!("{}: it may have damaged values", files.path(&file.name())));
        }
        Ok((disk, recovered))
    }
}

fn handle(values: &ValueFiles) -> Result<Box<dyn Files>, StoreError> {
    let volume = values.volume();
    volume.files().map_err(|source| StoreError::System { file: volume.path_of(""), source })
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
) -> Result<Vec<u64>, Unusable> {
    let mut files = handle(values)?;
    values
        .space()
        .make_room(max_aside_bytes(values))
        .map_err(|source| failed(&files, "", source))?;
    let base = read_base(&mut files, values, restart.initial)?;
    let has_bad_state_file = base.is_none();
    let Base { rows, segments } = base.unwrap_or_default();

    let Some(mut salvage) = Salvage::read(&mut files, &restart.owner(), rows.last_index())? else {
        return Err(Unusable::TermLost(cause));
    };
    let is_lone_founder = restart.since == 0 && restart.initial.slots.len() == 1;
    let is_alone = is_lone_founder && !salvage.has_peers();
    let mut damaged_segments = std::mem::take(&mut salvage.damaged_segments);
    damaged_segments.retain(|number| segments.contains(number));
    let Some(rebuilt) = salvage.rebuild(rows, restart.since) else {
        return Err(Unusable::TermLost(cause));
    };
    if rebuilt.has_loss() && is_alone && !restart.accepts_loss {
        return Err(Unusable::NoCopy { cause, readable: rebuilt.last_index() });
    }

    // The new log may need any amount of room. The start makes the reserve again.
    values.space().make_room(u64::MAX).map_err(|source| failed(&files, "", source))?;
    // The new log must not meet a state file that it does not continue.
    if has_bad_state_file {
        for index in state_files(&mut files)? {
            let name = state_file::name(index);
            aside::keep(&mut files, &name).map_err(|source| failed(&files, &name, source))?;
        }
    }
    let last_used = segments.last().copied().unwrap_or(0);
    rebuilt.write(&mut files, last_used, values.segment_bytes())?;
    Ok(damaged_segments)
}

fn state_files(files: &mut impl Files) -> Result<Vec<Index>, StoreError> {
    let names = files.names().map_err(|source| failed(files, "", source))?;
    Ok(names.iter().filter_map(|name| state_file::index_of(name)).collect())
}

/// Reads the newest state file, and corrects one damaged byte in it. `None` if it stays unusable.
fn read_base(
    files: &mut Box<dyn Files>,
    values: &Arc<ValueFiles>,
    initial: &Members,
) -> Result<Option<Base>, StoreError> {
    let read = |files: &mut Box<dyn Files>| match read_state(files, values, initial) {
        Ok((snapshot, lengths)) => {
            let segments = lengths.into_keys().filter(|file| file.is_segment());
            Ok(Some(Base { rows: snapshot.base, segments: segments.map(FileId::number).collect() }))
        }
        Err(error) if damaged_file(&error).is_some() => Ok(None),
        Err(error) => Err(error),
    };
    if let Some(base) = read(files)? {
        return Ok(Some(base));
    }
    let name = state_file::name(state_files(files)?.into_iter().max().unwrap_or(0));
    let Ok(mut content) = files.read(&name) else { return Ok(None) };
    let Some(correction) = Locator::correction(&content) else { return Ok(None) };
    if content.len() as u64 <= max_aside_bytes(values) {
        aside::keep_copy(files, &name, &content).map_err(|source| failed(files, &name, source))?;
    }
    let mut toggle = |files: &mut Box<dyn Files>| {
        correction.apply(&mut content);
        let stored = correction.store(files, &name, &content);
        stored.map_err(|source| failed(files, &name, source))
    };
    toggle(files)?;
    let base = read(files)?;
    if base.is_none() {
        // The checksums disagree, so the file had other damage. It stays as it was found.
        toggle(files)?;
    }
    Ok(base)
}
