//! The Maintenance service.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Outcome, State, Version};

use super::access;
use crate::api::context::Api;
use crate::flags::ETCD_VERSION;
use crate::tasks;
use crate::telemetry::damage;
use crate::telemetry::metrics::DiskFigures;

/// The most keys with lost values that a status response names. The member's log names all.
const MAX_LOST_KEYS: usize = 100;

pub async fn alarm(api: Arc<Api>, request: AlarmRequest) -> Result<AlarmResponse, Error> {
    let alarms = if request.action == alarm_action::GET {
        // Fail if the data directory is gone, because `etcdctl endpoint health` only reads a key
        // and the alarms. If this member looked healthy, an operator might stop another member that
        // the majority needs (rule R89).
        if DiskFigures::get().lacks_directory {
            return Err(Error::FilesGone);
        }
        // Health checks list the alarms all the time, so this must not cost a log entry.
        api.admission.linearizable().await?.state.alarms.list(request.alarm)
    } else {
        match access::write(&api, Write::Alarm(request)).await? {
            Outcome::Alarms(alarms) => alarms,
            _ => unreachable!("an alarm request returns alarms"),
        }
    };
    Ok(AlarmResponse { header: api.header(), alarms })
}

/// A line for each current key whose value is lost, as far as the caller may read it.
fn lost_keys(api: &Api, state: &State) -> Vec<String> {
    let is_current = |version: &&Version| {
        state.keys.get(version.key()).is_some_and(|now| now.revision() == version.revision())
    };
    let may_read = |version: &&Version| {
        access::check(api, state, RequiredPermission::Read(version.key(), &[])).is_ok()
    };
    let lost = state.keys.lost_versions();
    let named = lost.iter().filter(is_current).filter(may_read).take(MAX_LOST_KEYS);
    let line = |version: &Version| {
        let key = damage::printable_key(version.key());
        format!("the value of the key {key} is lost: put or delete it")
    };
    named.map(line).collect()
}

pub async fn status(api: Arc<Api>, (): ()) -> Result<StatusResponse, Error> {
    let view = api.node.view();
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
        errors.push(damage::NO_SPACE_FOR_SNAPSHOT.to_owned());
    }
    if DiskFigures::get().lacks_directory {
        errors.push(damage::NO_DIRECTORY.to_owned());
    }
    errors.extend(lost_keys(&api, &view.state));
    Ok(StatusResponse {
        header: api.header_at(view.state.keys.revision()),
        version: ETCD_VERSION.to_owned(),
        db_size: view.state.size() as i64,
        db_size_in_use: view.state.size() as i64,
        leader: leader.map_or(0, |slot| slot.member.id),
        raft_index: view.commit,
        raft_term: view.term,
        raft_applied_index: view.state.index,
        errors,
        is_learner: view.is_learner(api.node.identity.member_id),
        storage_version: ETCD_VERSION.to_owned(),
        db_size_quota: api.flags.quota().try_into().unwrap_or(-1),
        downgrade_info: Some(()),
    })
}

/// Frees the disk space of all compacted versions at this member. Unlike in etcd, this blocks no
/// request.
pub async fn defragment(api: Arc<Api>, (): ()) -> Result<(), Error> {
    api.node.catch_up_if_behind().await;
    loop {
        let free = free_bytes(&api).await;
        let result = defragment_once(&api).await;
        // A defragmentation plans with the space that is free at its start. If it ran out of space
        // but has freed some, try again.
        if result != Err(Error::NoRoomToCleanUp) || free_bytes(&api).await <= free {
            return result;
        }
    }
}

async fn free_bytes(api: &Api) -> Option<u64> {
    let files = api.node.value_files()?;
    tasks::blocking(move || files.space().disk_capacity()).await?.ok().map(|room| room.free)
}

async fn defragment_once(api: &Api) -> Result<(), Error> {
    api.node.post_to_node(|node, _| node.defragment()).await;
    loop {
        if let Some(result) = api.node.with_node(|node, _| node.defragmentation_result()).await? {
            return result;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub async fn hash(api: Arc<Api>, request: HashRequest) -> Result<HashResponse, Error> {
    // Catch up first, because the response also reports the current and the compacted revision.
    api.node.catch_up_if_behind().await;
    api.node.catch_up_with(request.revision).await;
    let own = api.clone();
    api.scan(move |state| {
        let keys = &state.keys;
        let hash_revision = keys.resolve_revision(request.revision)?;
        let hash = (keys.digest_at(hash_revision) ^ hash_revision as u64) as u32;
        let header = own.header_at(keys.revision());
        Ok(HashResponse { header, hash, compact_revision: keys.compacted(), hash_revision })
    })
    .await
}

pub async fn move_leader(api: Arc<Api>, request: MemberId) -> Result<(), Error> {
    if !api.node.is_leader() {
        return Err(Error::NotLeader);
    }
    let view = api.node.view();
    let (rank, _) = view.state.members.find(request.id).map_err(|_| Error::BadTransferee)?;
    if !view.configuration.voters.contains(rank) {
        return Err(Error::BadTransferee);
    }
    api.node.post_to_node(move |node, now| node.move_leader(now, rank)).await;
    api.node.wait_for_view(|view| view.leader == Some(rank)).await
}
