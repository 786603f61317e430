//! Repairs a member's log and state file at its start (rules R67 and R68).
//!
//! The member keeps what it can still read. If that is not all, it starts with a
//! [`Loss`](laconic_raft::Loss), and gets the rest from the others while it runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Index, Loss, Member, Micros, Raft, Term};
use laconic_wal::healing::heal;
use laconic_wal::mending::Locator;
use laconic_wal::salvage::{Salvage, restore_term_file};
use laconic_wal::{Files, Flag, Owner, StoreError, aside, is_damage, trailer};
use prost::Message;

use super::damaged::{Repair, max_aside_bytes};
use super::opening::{Recovered, owner_of, read_state};
use super::state_file::{self, StateFile};
use super::writing::{Disk, failed};
use crate::apply::replay;
use crate::state::{Members, Revision, State};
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
        /// What is left without those entries.
        remains: Remains,
    },
    /// Both the end of the log and the term file are lost. The member may have voted in any term,
    /// so it needs the [`Recollection`] of all others.
    TermLost(StoreError),
    /// Another member has known a later start. This one needs the [`Recollection`] too (rule R80).
    Outdated,
    /// The folder is outdated, and may have another history than the cluster.
    Forked,
}

/// What a member keeps if it gives up the entries that its log has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remains {
    /// The last index before the damage. 0: nothing is left.
    pub index: Index,
    /// The revision at that index.
    pub revision: Revision,
    /// The number of keys at that revision.
    pub keys: usize,
    /// How many entries it gives up; `None` if the end of the log is unknown.
    pub lost_entries: Option<u64>,
}

impl Remains {
    /// What is left of `state`, the `log` that continues it, and that log's `loss`.
    pub fn of(state: State, log: &Log, loss: &Loss) -> Remains {
        let entries = log.range(state.index + 1, log.last_index());
        let State { index, keys, .. } = replay(state, entries);
        let end = Some(loss.through.index).filter(|end| *end < Index::MAX);
        let lost_entries = end.map(|end| end.saturating_sub(index));
        Remains { index, revision: keys.revision(), keys: keys.count(), lost_entries }
    }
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
    /// Whether it has had other members, and all of them were removed.
    pub is_last: bool,
    /// Whether the operator lets it go on alone, with whatever it has left.
    pub accepts_loss: bool,
}

impl Restart<'_> {
    fn owner(&self) -> Owner {
        owner_of(self.me)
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
    /// What a member assumes that goes on alone. No other member relies on its votes then.
    pub const ALONE: Recollection = Recollection { term: 1, incarnation: 0, promise_us: 0 };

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
        let mut files = handle(values)?;
        restore_term_file(&mut files, &restart.owner(), id, incarnation, promised)?;
        Flag::Outdated.lower(&mut files).map_err(|source| failed(&files, "", source))
    }
}

/// The part of a state file that a new log needs.
struct Base {
    rows: Log,
    state: State,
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
        let open = || Disk::open_healed(folder()?, values, me, since, initial, 0);
        let mut files = handle(values)?;
        if !restart.accepts_loss {
            check_flags(&mut files)?;
        }
        let healed = heal(&mut files, &restart.owner())?;
        if !Salvage::finds_log(&mut files, &restart.owner())? {
            return Err(Unusable::TermLost(StoreError::Missing { file: files.path("log-*") }));
        }
        let (disk, mut recovered) = match open() {
            Ok(opened) => opened,
            Err(cause) => repair(open, values, restart, cause)?,
        };
        recovered.add(healed);
        Ok((disk, recovered))
    }
}

/// Repairs the files, because `open` has failed with `cause`, and opens them.
fn repair<F>(
    open: impl Fn() -> Result<(Disk<F>, Recovered), StoreError>,
    values: &Arc<ValueFiles>,
    restart: Restart<'_>,
    cause: StoreError,
) -> Result<(Disk<F>, Recovered), Unusable> {
    let volume = values.volume();
    let Some(file) = damaged_file(&cause) else { return Err(cause.into()) };
    let is_index = file.starts_with(&volume.path_of(state_file::PREFIX));
    let line = cause.to_string();
    let repair = if is_index { Repair::Index(line) } else { Repair::Log(line) };
    let damaged_segments = rebuild(values, restart, cause)?;
    let (disk, mut recovered) = open()?;
    recovered.repairs.push(repair);
    let damage = recovered.state.keys.damage().expect("a member's state has files");
    for file in damaged_segments.into_iter().map(FileId::segment) {
        let path = volume.path_of(&file.name());
        damage.condemn(file, format!("{path}: it may have damaged values"));
    }
    Ok((disk, recovered))
}

/// Fails if an earlier start has learnt that this folder is outdated.
fn check_flags(files: &mut Box<dyn Files>) -> Result<(), Unusable> {
    for (flag, unusable) in [(Flag::Forked, Unusable::Forked), (Flag::Outdated, Unusable::Outdated)]
    {
        if flag.is_raised(files).map_err(|source| failed(files, "", source))? {
            return Err(unusable);
        }
    }
    Ok(())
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
    let Base { rows, state, segments } = base.unwrap_or_else(|| Base {
        rows: Log::default(),
        state: State::new(restart.initial.clone()),
        segments: BTreeSet::new(),
    });

    let Some(mut salvage) = Salvage::read(&mut files, &restart.owner(), rows.last_index())? else {
        return Err(Unusable::TermLost(cause));
    };
    let is_lone_founder = restart.since == 0 && restart.initial.slots.len() == 1;
    let is_alone = restart.is_last || (is_lone_founder && !salvage.has_peers());
    let mut damaged_segments = std::mem::take(&mut salvage.damaged_segments);
    damaged_segments.retain(|number| segments.contains(number));
    let Some(rebuilt) = salvage.rebuild(rows, restart.since) else {
        return Err(Unusable::TermLost(cause));
    };
    // Nobody wants an empty store in place of a damaged one.
    let goes_on = restart.accepts_loss && rebuilt.log().last_index() > 0;
    if let Some(loss) = rebuilt.loss().filter(|_| is_alone && !goes_on) {
        return Err(Unusable::NoCopy { cause, remains: Remains::of(state, rebuilt.log(), loss) });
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

/// Reads the newest state file, and restores what it can of it. `None` if it stays unusable.
fn read_base(
    files: &mut Box<dyn Files>,
    values: &Arc<ValueFiles>,
    initial: &Members,
) -> Result<Option<Base>, StoreError> {
    let read = |files: &mut Box<dyn Files>| match read_state(files, values, initial) {
        Ok(StateFile { snapshot, lengths, .. }) => {
            let segments = lengths.into_keys().filter(|file| file.is_segment());
            Ok(Some(Base {
                rows: snapshot.base,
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
    let name = state_file::name(state_files(files)?.into_iter().max().unwrap_or(0));
    let found = match files.read_pages(&name) {
        Err(error) if is_damage(&error) => return Ok(None),
        read => read.map_err(|source| failed(files, &name, source))?,
    };
    if found.content.len() as u64 <= max_aside_bytes(values) {
        let kept = aside::keep_copy(files, &name, &found.content);
        kept.map_err(|source| failed(files, &name, source))?;
    }
    if trailer::restore(files, &name, &found).map_err(|source| failed(files, &name, source))? {
        return read(files);
    }
    // A file of `e561a3a` can locate one damaged byte.
    let mut content = found.content;
    let Some(correction) = Locator::correction(&content) else { return Ok(None) };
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
