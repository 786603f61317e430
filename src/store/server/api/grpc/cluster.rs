//! The Cluster service.

use std::sync::Arc;
use std::time::Duration;

use laconic_common::Url;
use laconic_common::url::sorted;
use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_raft::MemberSet;

use super::access;
use crate::api::context::Api;
use crate::member::identity::random;
use crate::telemetry::metrics::SERIES;

/// How long a member list waits for this member to catch up. Probes list the members with a timeout
/// of a second, also at a member that is cut off.
const MEMBER_LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_millis(300);

/// Each handshake between members carries a member's URLs, so they are limited to this size.
const MAX_URL_BYTES: usize = 4 << 10;

fn members(api: &Api) -> MembersResponse {
    let mut members =
        Vec::from_iter(api.node.view().state.members.current().map(|(_, member)| member.clone()));
    members.sort_by_key(|member| member.id);
    MembersResponse { header: api.header_at(0), members }
}

/// The peer URLs of a request, as the member list stores them.
fn checked_peer_urls(urls: &[String]) -> Result<Vec<String>, Error> {
    if urls.is_empty() || urls.iter().map(String::len).sum::<usize>() > MAX_URL_BYTES {
        return Err(Error::BadUrls);
    }
    let parsed: Result<Vec<Url>, _> = urls.iter().map(|url| url.parse()).collect();
    Ok(sorted(&parsed.map_err(|_| Error::BadUrls)?))
}

/// Adds a member. A new member counts as a voter only after it has caught up, so adding one never
/// costs the quorum.
pub async fn add(api: Arc<Api>, request: MemberAddRequest) -> Result<MemberAddResponse, Error> {
    let member = MemberInfo {
        // 0 stands for no member in etcd's API.
        id: random().max(1),
        peer_urls: checked_peer_urls(&request.peer_urls)?,
        is_learner: request.is_learner,
        ..MemberInfo::default()
    };
    access::write(&api, Write::AddMember(member.clone())).await?;
    let MembersResponse { header, members } = members(&api);
    Ok(MemberAddResponse { header, member: Some(member), members })
}

pub async fn remove(api: Arc<Api>, request: MemberId) -> Result<MembersResponse, Error> {
    let view = api.admission.linearizable().await?;
    let (rank, _) = view.state.members.find(request.id)?;
    let remaining = view.configuration.voters.without(MemberSet::only(rank));
    if remaining.is_empty() {
        return Err(Error::NotEnoughStarted);
    }
    let would_lose_quorum = remaining.without(view.connected).len() * 2 >= remaining.len();
    if would_lose_quorum {
        return Err(Error::Unhealthy);
    }
    access::write(&api, Write::RemoveMember(request.id)).await?;
    // The operator may switch the member off next, so wait until no quorum needs it.
    match api.node.wait_for_view(|view| !view.configuration.has(rank)).await {
        Err(Error::Stopped) if rank == api.node.identity.me() => {}
        waited => waited?,
    }
    Ok(members(&api))
}

pub async fn update(api: Arc<Api>, request: MemberUpdateRequest) -> Result<MembersResponse, Error> {
    let peer_urls = checked_peer_urls(&request.peer_urls)?;
    let member = MemberInfo { id: request.id, peer_urls, ..MemberInfo::default() };
    access::write(&api, Write::UpdateMember(member)).await?;
    Ok(members(&api))
}

pub async fn list(api: Arc<Api>, request: MemberListRequest) -> Result<MembersResponse, Error> {
    if request.linearizable {
        api.admission.linearizable().await?;
    } else {
        // Scripts list the members right after a change, and a follower outside the quorum gets
        // that entry late (rule R83).
        let _ =
            tokio::time::timeout(MEMBER_LIST_CATCH_UP_TIMEOUT, api.node.catch_up_if_behind()).await;
    }
    Ok(members(&api))
}

pub async fn promote(api: Arc<Api>, request: MemberId) -> Result<MembersResponse, Error> {
    let is_caught_up =
        api.node.query(Query::IsCaughtUp(request.id), None).await? == ReadResult::CaughtUp;
    let (rank, _) = api.node.view().state.members.find(request.id)?;
    if api.node.view().is_learner(request.id) && !is_caught_up {
        return Err(Error::LearnerNotReady);
    }
    access::write(&api, Write::PromoteMember(request.id)).await?;
    SERIES.promotions.increment(1);
    api.node.wait_for_view(|view| view.configuration.voters.contains(rank)).await?;
    Ok(members(&api))
}
