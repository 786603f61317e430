//! Opens a member's data directory, and carries out `--restore` and `--force-new-cluster`.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use laconic_common::Failure;
use laconic_common::failure::REPLACE_MEMBER_ADVICE;
use laconic_common::url::sorted;
use laconic_mvcc::disk::{self, Disk, IntactPrefix, RecoveredState};
use laconic_mvcc::recovery;
use laconic_mvcc::state::{Members, State};
use laconic_mvcc::values::ValueFiles;
use laconic_wal::names::{IDENTITY, SEGMENT};
use laconic_wal::{Directory, Files};

use super::data_directory::{self, DataDirectory};
use super::etcd_data::{self, write_etcd_blocker};
use super::founding::{founder_identity, new_identity};
use super::{marker, rebuild, restore};
use crate::flags::Flags;
use crate::member::identity::{Identity, Origin, random};
use crate::security::tls::Tls;

const SEGMENT_BYTES: usize = 1 << 20;
/// `--force-new-cluster` raises the term by this much, because clients may have seen higher terms
/// at the lost members.
const FORCED_TERM_INCREASE: u64 = 1_000;

/// A member's files, after its start has opened them.
pub struct OpenedMember {
    /// The lock keeps other processes out for as long as it exists.
    pub lock: DataDirectory,
    pub identity: Identity,
    pub disk: Disk<Directory>,
    pub recovered: RecoveredState,
}

/// Opens the member's directory, and repairs it if it is damaged. At a first start it finds the
/// member's identity.
pub async fn open(flags: &Flags, tls: Option<&Tls>) -> Result<OpenedMember, Failure> {
    let path = flags.directory();
    let failed = |error| Failure::environment(path.display(), error);
    let mut lock = DataDirectory::take(&path)?;
    if !data_directory::has_store(&path) {
        etcd_data::check_first_start(flags)?;
        marker::check_first_start(flags)?;
    }
    let mut directory = lock.open_subdirectory()?;
    let mut repairs = Vec::new();
    let known = Identity::read(&mut directory, &mut repairs)?;
    let values = ValueFiles::open(directory.beside()?, SEGMENT_BYTES).map_err(failed)?;
    let Some(mut identity) = known else {
        let backup = restore::first_state(flags, &values)?;
        let identity = new_identity(flags, tls, origin_of(backup.as_ref())).await?;
        return store_initial_state(flags, lock, directory, &values, identity, backup);
    };

    check_owner(flags, &identity)?;
    check_restored_before(flags, &identity)?;
    write_etcd_blocker(&mut lock.root, &path).map_err(failed)?;
    let rebuild::ReopenedFiles { mut disk, mut recovered, has_own_term } =
        rebuild::open(flags, tls, &identity, &directory, &values).await?;
    if let Some((file, at)) = &recovered.torn_write {
        tracing::warn!("{file}: dropped the incomplete write at byte {at}, as after a power loss");
    }
    if recovered.has_dropped_torn_write {
        tracing::warn!(
            "the disk may also have lost the last write after it was acknowledged. If there are \
             other members, this one waits up to 10 s for them before it votes"
        );
    }
    recovered.repairs.append(&mut repairs);
    rebuild::report_repairs(&recovered.repairs);
    if flags.force_new_cluster {
        force_new_cluster(&mut identity, &mut disk, &mut recovered, has_own_term, tls).await?;
    }
    Ok(OpenedMember { lock, identity, disk, recovered })
}

/// Refuses a copy of another member's directory. It would run under that member's ID, and make the
/// original look outdated.
fn check_owner(flags: &Flags, identity: &Identity) -> Result<(), Failure> {
    let urls = sorted(&flags.initial_advertise_peer_urls);
    let mut others =
        identity.known_members.current().filter(|(_, one)| one.id != identity.member_id);
    let is_other = others.any(|(_, one)| one.name == flags.name && one.peer_urls == urls);
    if !is_other || flags.force_new_cluster {
        return Ok(());
    }
    let cause = format!("belongs to member {:x}, and not to {}", identity.member_id, flags.name);
    let advice = format!("{cause}: {REPLACE_MEMBER_ADVICE}");
    Err(Failure::environment(flags.directory().display(), advice))
}

/// Checks that an existing data directory was restored from the file of `--restore`, because a
/// member with that flag must serve no other data (rule R77). A unit or a pod may keep the flag
/// after the first start, so a cluster that was founded from the same snapshot continues.
fn check_restored_before(flags: &Flags, identity: &Identity) -> Result<(), Failure> {
    let Some(file) = &flags.restore else { return Ok(()) };
    let refused = |cause: &dyn Display| {
        let directory = flags.directory();
        let advice = format!(
            "{} has data: move that aside to restore, or remove --restore to serve it",
            directory.display()
        );
        Failure::Input(format!("{cause}; {advice}"))
    };
    if !restore::has_founded(file, flags, identity.origin).map_err(|it| refused(&it))? {
        let cause = "this cluster was not founded from it, or with another --bump-revision";
        return Err(refused(&format!("{}: {cause}", file.display())));
    }
    tracing::warn!("--restore was done at the first start: this member has all writes since then");
    Ok(())
}

/// Makes the directory of a founder from `--restore`, without starting it or asking the others.
/// Returns its state.
pub fn restore_only(flags: &Flags) -> Result<State, Failure> {
    let path = flags.directory();
    let failed = |error| Failure::environment(path.display(), error);
    let lock = DataDirectory::take(&path)?;
    if path.read_dir().map_err(failed)?.next().is_some() {
        return Err(Failure::input(path.display(), "is not empty"));
    }
    let directory = lock.open_subdirectory()?;
    let values = ValueFiles::open(directory.beside()?, SEGMENT_BYTES).map_err(failed)?;
    let backup = restore::first_state(flags, &values)?;
    let identity = founder_identity(flags, origin_of(backup.as_ref()))?;
    Ok(store_initial_state(flags, lock, directory, &values, identity, backup)?.recovered.state)
}

/// The state of the stopped member with the data directory `path`, after all entries of its log.
/// The directory stays as it is, so an earlier version can still start there.
///
/// # Errors
/// If the member runs, or its files are damaged.
pub fn stopped_state(path: &Path) -> Result<State, Failure> {
    let files = data_directory::files_in(path);
    let mut directory = Directory::take_shared(&files)?;
    let identity = Identity::look_up(&mut directory)?;
    let identity =
        identity.ok_or_else(|| Failure::input(path.display(), "is no data directory"))?;
    let values = ValueFiles::open(directory, SEGMENT_BYTES);
    let values = values.map_err(|error| Failure::environment(files.display(), error))?;
    Ok(disk::read_whole_log(&values, identity.me(), &identity.initial_members)?)
}

/// Stores a new member's first state and its identity. A directory with a used log is refused,
/// because nothing shows which cluster that belongs to.
fn store_initial_state(
    flags: &Flags,
    mut lock: DataDirectory,
    mut directory: Directory,
    values: &Arc<ValueFiles>,
    identity: Identity,
    backup: Option<State>,
) -> Result<OpenedMember, Failure> {
    let path = flags.directory();
    let failed = |error| Failure::environment(path.display(), error);
    let has_log = !SEGMENT.numbers(&directory.names().map_err(failed)?).is_empty();
    write_etcd_blocker(&mut lock.root, &path).map_err(failed)?;
    if let Some(state) = backup.filter(|_| !has_log) {
        disk::save(&recovery::snapshot_from_backup(state, &identity.initial_members))?;
    }
    let Identity { first_incarnation: since, initial_members: ref initial, .. } = identity;
    let (mut disk, recovered) =
        Disk::open(directory, values, identity.me(), since, initial, random())?;
    if !is_first_start(flags, &identity, &recovered) {
        let cause = format!("the file {IDENTITY} is missing: {REPLACE_MEMBER_ADVICE}");
        return Err(Failure::environment(disk.files().name(), cause));
    }
    identity.write(disk.files()).map_err(failed)?;
    Ok(OpenedMember { lock, identity, disk, recovered })
}

/// Whether a directory without an identity can be new. An interrupted first start leaves nothing
/// but the state that it starts from.
fn is_first_start(flags: &Flags, identity: &Identity, recovered: &RecoveredState) -> bool {
    let RecoveredState { raft_state, state, .. } = recovered;
    if flags.restore.is_none() {
        return raft_state.term == 0;
    }
    let has_no_entries = raft_state.log.last_index() == state.index;
    has_no_entries && origin_of(Some(state)) == identity.origin
}

fn origin_of(restored: Option<&State>) -> Origin {
    let empty = State::new(Members::default());
    Origin {
        initial_state_hash: recovery::initial_state_hash(restored.unwrap_or(&empty)),
        forced_cluster_nonce: 0,
    }
}

/// Makes this member the only one, with everything in its log (rule R57).
async fn force_new_cluster(
    identity: &mut Identity,
    disk: &mut Disk<Directory>,
    recovered: &mut RecoveredState,
    has_own_term: bool,
    tls: Option<&Tls>,
) -> Result<(), Failure> {
    let refused = |cause: &str| Failure::input("--force-new-cluster", cause);
    let RecoveredState { state, raft_state, loss, .. } = &*recovered;
    let intact = loss.as_ref().map(|loss| IntactPrefix::of(state.clone(), &raft_state.log, loss));
    if intact.is_some_and(|intact| intact.index == 0) {
        let advice = format!("use another member, or {}", rebuild::RESTORE_ADVICE);
        return Err(refused(&format!(
            "the files are damaged. {}: {advice}",
            rebuild::EMPTY_STORE_MESSAGE
        )));
    }
    let whole = recovery::with_whole_log(recovered.state.clone(), recovered.raft_state.log.clone());
    let alone = recovery::single_member_snapshot(
        whole,
        identity.member_id,
        recovered.raft_state.term + FORCED_TERM_INCREASE,
    )
    .ok_or_else(|| refused("this member has not received the log: use another member"))?;
    let index = alone.state.index;
    let slots = alone.state.members.slots.iter();
    let others = Vec::from_iter(slots.filter(|slot| slot.removed_at == index));
    let configured = recovered.raft_state.log.members();
    let is_only_voter = configured.is_none_or(|all| all.voters.len() == 1);
    if others.is_empty() && is_only_voter && recovered.loss.is_none() {
        tracing::warn!("--force-new-cluster has nothing to do: remove it before you add members");
        return Ok(());
    }
    rebuild::check_majority_is_down(identity, &others, has_own_term, tls).await?;
    tracing::warn!(
        "--force-new-cluster removes all other members. This member's log ends at index {}; \
         another may have had more. Remove the flag before you add members",
        index - 1
    );
    if let Some(intact) = intact {
        tracing::warn!("--force-new-cluster {}", rebuild::describe(intact));
    }
    identity.origin.forced_cluster_nonce = random().max(1);
    let written = identity.write(disk.files());
    written.map_err(|error| Failure::environment(disk.files().name(), error))?;
    if let Some(directory) = recovery::start_from(alone, disk, recovered)? {
        tracing::warn!("{directory} has the old files, until you delete it");
    }
    Ok(())
}
