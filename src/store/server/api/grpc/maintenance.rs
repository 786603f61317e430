//! The Maintenance service.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::permissions::Need;
use laconic_mvcc::state::{Outcome, State, Version};
use laconic_raft::MemberSet;

use super::access;
use crate::flags::ETCD_VERSION;
use crate::member::handle::Handle;
use crate::tasks;
use crate::telemetry::damage;
use crate::telemetry::metrics::DiskFigures;

/// The most lost keys that a status names. The log has all.
const MAX_LOST_KEYS: usize = 100;

pub async fn alarm(handle: Arc<Handle>, request: AlarmRequest) -> Result<AlarmResponse, Error> {
    let alarms = if request.action == alarm_action::GET {
        // Health checks list the alarms all the time, so this must not cost a log entry.
        handle.linearizable().await?.state.alarms.list(request.alarm)
    } else {
        match access::write(&handle, Write::Alarm(request)).await? {
            Outcome::Alarms(alarms) => alarms,
            _ => unreachable!("an alarm request returns alarms"),
        }
    };
    Ok(AlarmResponse { header: handle.header(), alarms })
}

/// A line for each current key whose value is lost, as far as the caller may read it.
fn lost_keys(handle: &Handle, state: &State) -> Vec<String> {
    let is_current = |version: &&Version| {
        state.keys.get(version.key()).is_some_and(|now| now.revision() == version.revision())
    };
    let may_read =
        |version: &&Version| access::check(handle, state, Need::Read(version.key(), &[])).is_ok();
    let lost = state.keys.lost();
    let named = lost.iter().filter(is_current).filter(may_read).take(MAX_LOST_KEYS);
    let line = |version: &Version| {
        format!("the value of the key {} is lost: put or delete it", damage::show(version.key()))
    };
    named.map(line).collect()
}

pub async fn status(handle: Arc<Handle>, (): ()) -> Result<StatusResponse, Error> {
    let view = handle.view();
    let leader = view.leader.and_then(|rank| view.state.members.slots.get(rank.rank()));
    let mut errors = Vec::new();
    if leader.is_none() {
        errors.push(Error::NoLeader.to_string());
    }
    errors.extend(view.state.list_alarms().iter().map(|active| {
        let name = if active.alarm == alarm::NO_SPACE { "NOSPACE" } else { "CORRUPT" };
        format!("memberID:{} alarm:{name} ", active.member_id)
    }));
    if DiskFigures::get().lacks_room_for_snapshot {
        errors.push(damage::NO_ROOM_FOR_SNAPSHOT.to_owned());
    }
    if DiskFigures::get().lacks_folder {
        errors.push(damage::NO_FOLDER.to_owned());
    }
    errors.extend(lost_keys(&handle, &view.state));
    Ok(StatusResponse {
        header: handle.header_at(view.state.keys.revision()),
        version: ETCD_VERSION.to_owned(),
        db_size: view.state.size() as i64,
        db_size_in_use: view.state.size() as i64,
        leader: leader.map_or(0, |slot| slot.member.id),
        raft_index: view.commit,
        raft_term: view.term,
        raft_applied_index: view.state.index,
        errors,
        is_learner: view.is_learner(handle.identity.member_id),
        storage_version: ETCD_VERSION.to_owned(),
        db_size_quota: handle.flags.quota().try_into().unwrap_or(-1),
        downgrade_info: Some(()),
    })
}

/// Frees this member's disk space of all that is compacted. Unlike in etcd, it blocks nothing.
pub async fn defragment(handle: Arc<Handle>, (): ()) -> Result<(), Error> {
    loop {
        let free = free_bytes(&handle).await;
        let result = defragment_once(&handle).await;
        // A step plans with the room before it has freed anything, so the next may have enough.
        if result != Err(Error::NoRoomToCleanUp) || free_bytes(&handle).await <= free {
            return result;
        }
    }
}

async fn free_bytes(handle: &Handle) -> Option<u64> {
    let files = handle.value_files()?;
    tasks::blocking(move || files.space().room()).await?.ok().map(|room| room.free)
}

async fn defragment_once(handle: &Handle) -> Result<(), Error> {
    handle.tell_node(|node, _| node.defragment()).await;
    loop {
        if let Some(result) = handle.with_node(|node, _| node.defragmented()).await? {
            return result;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub async fn hash(handle: Arc<Handle>, request: HashRequest) -> Result<HashResponse, Error> {
    handle.catch_up_with(request.revision).await;
    let own = handle.clone();
    handle
        .scan(move |state| {
            let keys = &state.keys;
            let hash_revision = keys.resolve(request.revision)?;
            let hash = (keys.digest_at(hash_revision) ^ hash_revision as u64) as u32;
            Ok(HashResponse {
                header: own.header_at(keys.revision()),
                hash,
                compact_revision: keys.compacted(),
                hash_revision,
            })
        })
        .await
}

pub async fn move_leader(handle: Arc<Handle>, request: MemberId) -> Result<(), Error> {
    if !handle.is_leader() {
        return Err(Error::NotLeader);
    }
    let view = handle.view();
    let (rank, _) = view.state.members.find(request.id).map_err(|_| Error::BadTransferee)?;
    if !view.configured.voters.contains(rank) {
        return Err(Error::BadTransferee);
    }
    handle.tell_node(move |node, now| node.hand_over(now, MemberSet::only(rank))).await;
    handle.until(|view| view.leader == Some(rank)).await
}
