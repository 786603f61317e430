//! Reads the file of `--restore`: a snapshot of etcd or of Laconic, or a backup in Laconic's
//! former format.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::sync::Arc;

use laconic_mvcc::api::KeyValue;
use laconic_mvcc::etcd_file::{Database, Head, MAX_REVISION, is_database};
use laconic_mvcc::recovery;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Keys, Members, Restorer, Revision, State};
use laconic_mvcc::values::ValueFiles;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use crate::failure::Failure;
use crate::flags::Flags;

/// A snapshot is a multiple of this size, followed by its SHA-256.
const BLOCK_BYTES: u64 = 512;
const LACKS_WRITES: &str =
    "a member/snap/db that was copied from a member can lack its latest writes";

/// The first state of a cluster that is restored as `flags` say; `None` without `--restore`.
pub fn first_state(flags: &Flags, values: &Arc<ValueFiles>) -> Result<Option<State>, Failure> {
    if flags.mark_compacted != (flags.bump_revision > 0) {
        return Err(Failure::input("--bump-revision", "and --mark-compacted need each other"));
    }
    let Some(path) = &flags.restore else {
        return match flags.bump_revision {
            0 => Ok(None),
            _ => Err(Failure::input("--bump-revision", "needs --restore")),
        };
    };
    let state = File::open(path).and_then(|file| read(file, flags, values));
    let state = state.map_err(|error| Failure::input(path.display(), error))?;
    tracing::info!(
        "restoring {}: revision {}, {} keys, {} leases, {} users",
        path.display(),
        state.keys.revision(),
        state.keys.count(),
        state.leases.len(),
        state.auth.users.len()
    );
    Ok(Some(recovery::restored(state, &Members::default()).state))
}

fn read(mut file: File, flags: &Flags, values: &Arc<ValueFiles>) -> io::Result<State> {
    let mut start = Vec::new();
    (&file).take(BLOCK_BYTES).read_to_end(&mut start)?;
    file.rewind()?;
    if start.starts_with(b"laconic") {
        let mut state = Snapshot::decode(BufReader::new(file), Some(values))?.state;
        if flags.bump_revision > 0 {
            let compacted = bumped(state.keys.revision(), flags)?;
            state.keys = keys_of(compacted, state.keys.versions(), values)?;
        }
        return Ok(state);
    }
    if !is_database(&start) {
        return Err(io::Error::other("is not a file from `etcdctl snapshot save`"));
    }
    if flags.skip_hash_check {
        tracing::warn!("the file's hash is not checked; {LACKS_WRITES}");
    } else {
        check_hash(&mut file)?;
    }
    let mut database = Database::open(file)?;
    let Head { mut compacted, leases, auth } = database.head()?;
    if flags.bump_revision > 0 {
        let last = database.versions()?.try_fold(1, |_, it| it.map(|it| it.mod_revision))?;
        compacted = bumped(compacted.max(last), flags)?;
    }
    Ok(State {
        keys: keys_of(compacted, database.versions()?, values)?,
        leases: leases.into_iter().collect(),
        auth: auth.into(),
        ..State::new(Members::default())
    })
}

fn check_hash(file: &mut File) -> io::Result<()> {
    let length = file.metadata()?.len();
    if length % BLOCK_BYTES != SHA256_OUTPUT_LEN as u64 {
        return Err(io::Error::other(format!(
            "has no hash, so it is truncated or not from `etcdctl snapshot save`; {LACKS_WRITES}, \
             and needs --skip-hash-check"
        )));
    }
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 16];
    let mut content = file.take(length - SHA256_OUTPUT_LEN as u64);
    while let count @ 1.. = content.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }
    let mut stored = [0; SHA256_OUTPUT_LEN];
    file.read_exact(&mut stored)?;
    if hash.finish().as_ref() != stored {
        return Err(io::Error::other("the snapshot is damaged: its SHA-256 does not match"));
    }
    Ok(())
}

fn bumped(revision: Revision, flags: &Flags) -> io::Result<Revision> {
    let sum = revision.checked_add_unsigned(flags.bump_revision).filter(|it| *it < MAX_REVISION);
    sum.ok_or_else(|| io::Error::other("--bump-revision is too large"))
}

fn keys_of(
    compacted: Revision,
    versions: impl Iterator<Item = io::Result<KeyValue>>,
    values: &Arc<ValueFiles>,
) -> io::Result<Keys> {
    let mut keys = Restorer::new(compacted, Some(values))?;
    for version in versions {
        keys.add(version?)?;
    }
    keys.finish()
}
