//! Reads the file of `--restore`: a snapshot of etcd or of Laconic, or a backup of Laconic
//! 0.1.3.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Seek};
use std::path::Path;
use std::sync::Arc;

use laconic_common::{Failure, unpacking};
use laconic_mvcc::api::KeyValue;
use laconic_mvcc::etcd_file::{Database, DatabaseMetadata, MAX_REVISION, is_database};
use laconic_mvcc::recovery;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Alarms, Keys, Limits, Members, Restorer, Revision, State};
use laconic_mvcc::values::ValueFiles;

use crate::flags::Flags;
use crate::member::identity::Origin;

const COPIED_DB_WARNING: &str =
    "a member/snap/db that was copied from a member can lack its latest writes";

/// By how much a restore raises the revision, unless `--bump-revision` is given. Clients may have
/// seen this many revisions after the backup.
const DEFAULT_REVISION_BUMP: u64 = 1_000_000_000;

/// Fails if the flags of a restore do not fit together.
pub fn check_flags(flags: &Flags) -> Result<(), Failure> {
    let raises_revision = flags.bump_revision.is_some_and(|bump| bump > 0);
    if flags.mark_compacted != raises_revision {
        return Err(Failure::input("--bump-revision", "and --mark-compacted need each other"));
    }
    if raises_revision && flags.restore.is_none() {
        return Err(Failure::input("--bump-revision", "needs --restore"));
    }
    Ok(())
}

/// The first state of a cluster that is restored as `flags` say; `None` without `--restore`.
pub fn first_state(flags: &Flags, values: &Arc<ValueFiles>) -> Result<Option<State>, Failure> {
    check_flags(flags)?;
    let Some(path) = &flags.restore else { return Ok(None) };
    let directory = flags.directory();
    let file = unpacking::unpack(path, &directory)?;
    let reader = Reader { values: Some(values), ..Reader::of(flags) };
    let state = reader.read(file).map_err(|error| match error.kind() {
        // Only a write can cause these errors, so they are not the snapshot's fault.
        ErrorKind::StorageFull
        | ErrorKind::QuotaExceeded
        | ErrorKind::FileTooLarge
        | ErrorKind::ReadOnlyFilesystem
        | ErrorKind::PermissionDenied => {
            let cause = format!("cannot take the values of {}: {error}", path.display());
            Failure::environment(directory.display(), cause)
        }
        _ => Failure::input(path.display(), error),
    })?;
    tracing::info!("restoring {}: {}", path.display(), describe(&state));
    Ok(Some(as_first_state(state)))
}

fn as_first_state(backup: State) -> State {
    recovery::snapshot_from_backup(backup, &Members::default()).state
}

/// Whether the cluster with this `origin` was founded from the snapshot at `path`.
pub fn has_founded(path: &Path, flags: &Flags, origin: Origin) -> Result<bool, Failure> {
    check_flags(flags)?;
    let mut file = unpacking::unpack(path, &flags.directory())?;
    let mut gives_origin = |revision_bump| {
        file.rewind()?;
        let state = Reader { revision_bump, ..Reader::of(flags) }.read(file.try_clone()?)?;
        let hash = recovery::initial_state_hash(&as_first_state(state));
        io::Result::Ok(hash == origin.initial_state_hash)
    };
    let failed = |error| Failure::input(path.display(), error);
    if gives_origin(flags.bump_revision).map_err(failed)? {
        return Ok(true);
    }
    // Without the flag, versions up to 0.6 kept the revisions.
    Ok(flags.bump_revision.is_none() && gives_origin(Some(0)).map_err(failed)?)
}

/// Reads the file of `--restore`, without touching the member's directory. A pipe can be read only
/// once, so it is left alone.
pub fn check_file(flags: &Flags) -> Result<(), Failure> {
    let Some(path) = &flags.restore else { return Ok(()) };
    if path.metadata().is_ok_and(|kind| !kind.is_file() && !kind.is_dir()) {
        return Ok(());
    }
    let file = unpacking::unpack(path, &std::env::temp_dir())?;
    without_values(path, file, flags.skip_hash_check).map(drop)
}

/// The state in the unpacked `file` from `path`, without its values. It can only be compared.
pub fn contents(path: &Path, file: File) -> Result<State, Failure> {
    without_values(path, file, false)
}

fn without_values(path: &Path, file: File, skips_hash: bool) -> Result<State, Failure> {
    let reader = Reader { revision_bump: Some(0), skips_hash, values: None };
    reader.read(file).map_err(|error| Failure::input(path.display(), error))
}

/// Describes the revision and the size of `state` in words.
pub fn describe(state: &State) -> String {
    let mut words = format!("revision {}", state.keys.revision());
    let counts = [
        (state.keys.count(), "key"),
        (state.leases.len(), "lease"),
        (state.auth.users.len(), "user"),
    ];
    for (count, noun) in counts {
        let ending = if count == 1 { "" } else { "s" };
        words += &format!(", {count} {noun}{ending}");
    }
    words
}

struct Reader<'a> {
    /// By how much the revision is raised; `None` for the default.
    revision_bump: Option<u64>,
    skips_hash: bool,
    /// Without files for the values, the state can only be compared.
    values: Option<&'a Arc<ValueFiles>>,
}

impl Reader<'_> {
    const fn of(flags: &Flags) -> Self {
        Reader {
            revision_bump: flags.bump_revision,
            skips_hash: flags.skip_hash_check,
            values: None,
        }
    }

    /// By how much to raise the revision (rule R57). A store that `is_closed` for a move has taken
    /// no write after its snapshot, so its clients know no later revision.
    fn revision_bump(&self, is_closed: bool) -> u64 {
        self.revision_bump.unwrap_or(if is_closed { 0 } else { DEFAULT_REVISION_BUMP })
    }

    fn read(&self, mut file: File) -> io::Result<State> {
        let start = unpacking::start_of(&mut file)?;
        if start.starts_with(b"laconic") {
            let mut state = Snapshot::decode(BufReader::new(file), self.values)?.state;
            let bump = self.revision_bump(state.alarms.is_closed());
            if bump > 0 {
                let compacted = bumped(state.keys.revision(), bump)?;
                state.keys = self.keys_of(compacted, state.keys.versions())?;
            }
            return Ok(state);
        }
        if start.is_empty() {
            return Err(io::Error::other("is empty"));
        }
        if !is_database(&start) {
            return Err(io::Error::other("is not a file from `etcdctl snapshot save`"));
        }
        if self.skips_hash {
            tracing::warn!("the file's hash is not checked; {COPIED_DB_WARNING}");
        } else {
            check_hash(&file)?;
        }
        let mut database = Database::open(file)?;
        let DatabaseMetadata { mut compacted, leases, auth, limits, is_closed } =
            database.metadata()?;
        let bump = self.revision_bump(is_closed);
        if bump > 0 {
            let last = database.versions()?.try_fold(1, |_, it| it.map(|it| it.mod_revision))?;
            compacted = bumped(compacted.max(last), bump)?;
        }
        let keys = self.keys_of(compacted, database.versions()?)?;
        Ok(State {
            limits: Limits::applied_to(&keys, limits).map_err(io::Error::other)?.into(),
            keys,
            leases: leases.into_iter().collect(),
            auth: auth.into(),
            alarms: Alarms::closed_if(is_closed),
            ..State::new(Members::default())
        })
    }

    fn keys_of(
        &self,
        compacted: Revision,
        versions: impl Iterator<Item = io::Result<KeyValue>>,
    ) -> io::Result<Keys> {
        let mut keys = Restorer::new(compacted, self.values)?;
        for version in versions {
            match self.values {
                Some(_) => keys.add(version?)?,
                None => keys.add_for_comparison(&version?)?,
            }
        }
        keys.finish()
    }
}

fn bumped(revision: Revision, bump: u64) -> io::Result<Revision> {
    let sum = revision.checked_add_unsigned(bump).filter(|it| *it < MAX_REVISION);
    sum.ok_or_else(|| io::Error::other("--bump-revision is too large"))
}

fn check_hash(file: &File) -> io::Result<()> {
    match unpacking::hash_matches(file)? {
        Some(true) => Ok(()),
        Some(false) => Err(io::Error::other("the snapshot is damaged: its SHA-256 does not match")),
        None => Err(io::Error::other(format!(
            "has no hash, so it is truncated or not from `etcdctl snapshot save`; \
             {COPIED_DB_WARNING}, and needs --skip-hash-check"
        ))),
    }
}
