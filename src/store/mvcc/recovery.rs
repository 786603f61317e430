//! Disaster recovery after the loss of a quorum: a backup of one member's whole log, a new cluster
//! from a backup, and a new cluster from one member's data directory (rule R57).

use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Configuration, Entry, Member, MemberSet, Term};
use laconic_wal::{Files, Flag, StoreError};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::apply::replay;
use crate::disk::{Disk, RecoveredState, WriteJob, empty_write, quarantine_all_data};
use crate::snapshot::Snapshot;
use crate::state::{Alarms, Members, State};

/// Applies all later entries of `log` to `state`. Without a quorum a member cannot tell which
/// entries were acknowledged, so it keeps all.
pub fn with_whole_log(state: State, mut log: Log) -> Snapshot {
    let entries = log.range(state.index + 1, log.last_index());
    log.clean(log.last_index(), |_| false);
    Snapshot { base: log, state: replay(state, entries) }
}

/// The keys, leases, users and limits of `backup`, as the first snapshot of a cluster of `members`.
/// A store that was closed for a move stays closed.
pub fn snapshot_from_backup(backup: State, members: &Members) -> Snapshot {
    let State { index, keys, leases, auth, limits, alarms, .. } = backup;
    let alarms = Alarms::closed_if(alarms.is_closed());
    // The log index continues from the backup's, because leases are distinguished by the index of
    // their grant.
    let index = index.max(1);
    let mut base = Log::default();
    base.push_row(index, Entry { term: 1, command: Arc::default() });
    let state = State { index, keys, leases, auth, limits, alarms, ..State::new(members.clone()) };
    Snapshot { base, state }
}

/// A hash that identifies the state from which a cluster starts. It is never 0.
pub fn initial_state_hash(state: &State) -> u64 {
    let mut numbers = vec![state.index, state.keys.digest(), state.keys.compacted() as u64];
    for used in state.limits.all() {
        numbers.push(xxh3_64(&used.limit.encode_to_vec()));
    }
    for lease in state.leases.iter() {
        numbers.push(lease.id as u64);
        numbers.push(lease.ttl as u64);
    }
    // Without users, the number must be the one that members of 0.1.3 compute.
    if state.auth.is_used() {
        numbers.push(xxh3_64(&state.auth.encode_to_vec()));
    }
    let bytes = Vec::from_iter(numbers.into_iter().flat_map(u64::to_le_bytes));
    xxh3_64(&bytes).max(1)
}

/// The snapshot for `--force-new-cluster` at the member with this `id` and `term`: its `whole` log,
/// followed by the removal of all other members. `None` if the log does not list the member.
pub fn single_member_snapshot(whole: Snapshot, id: u64, term: Term) -> Option<Snapshot> {
    let Snapshot { mut base, mut state } = whole;
    let (me, _) = state.members.find(id).ok()?;
    state.index += 1;
    let slots = &mut Arc::make_mut(&mut state.members).slots;
    for (rank, slot) in (0..).map(Member).zip(slots.iter_mut()) {
        if rank == me {
            slot.member.is_learner = false;
        } else if !slot.is_removed() {
            slot.removed_at = state.index;
        }
    }
    let voters = MemberSet::only(me);
    let gone = MemberSet::all(slots.len()).without(voters);
    let since = slots.iter().map(|slot| slot.first_incarnation).collect();
    let command = Configuration { voters, learner: None, gone, since }.encode();
    base.push_row(state.index, Entry { term: term + 1, command });
    Some(Snapshot { base, state })
}

/// Replaces a member's log and state with `snapshot`. A crash leaves either the old or the new.
/// If that gives up lost entries, it keeps the old files, and returns their directory (rule R82).
///
/// # Errors
/// Any I/O error.
pub fn start_from<F: Files>(
    snapshot: Snapshot,
    disk: &mut Disk<F>,
    recovered: &mut RecoveredState,
) -> Result<Option<String>, StoreError> {
    let mut kept_in = None;
    if recovered.loss.is_some() {
        let kept = quarantine_all_data(disk.files());
        kept_in = Some(kept.map_err(|source| disk.files().error("", source))?);
    }
    let last = snapshot.base.last();
    recovered.state = snapshot.state.clone();
    recovered.loss = None;
    let stored = &mut recovered.raft_state;
    stored.term = last.term;
    stored.voted_for = None;
    stored.commit = last.index;
    stored.log = snapshot.base.clone();
    disk.write(&WriteJob {
        snapshot: Some(snapshot),
        unstored: empty_write(stored),
        incarnations: recovered.incarnations.clone(),
        lost_through: None,
        has_caught_up: true,
    })?;
    disk.sync()?;
    // Clear the flags that mark the directory as outdated. The members that knew a later state are
    // no longer in the cluster.
    for flag in [Flag::Outdated, Flag::Forked] {
        flag.clear(disk.files()).map_err(|source| disk.files().error(flag.name(), source))?;
    }
    Ok(kept_in)
}
