//! The Maintenance service.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::Outcome;
use laconic_raft::MemberSet;

use super::access;
use crate::flags::ETCD_VERSION;
use crate::handle::Handle;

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
    handle.tell_node(|node, _| node.request_save()).await;
    while handle.with_node(|node, _| node.is_save_pending()).await? {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

pub async fn hash(handle: Arc<Handle>, request: HashRequest) -> Result<HashResponse, Error> {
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
