//! The Cluster service.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_raft::MemberSet;

use super::access;
use crate::flags::{Url, sorted};
use crate::handle::{Handle, random};
use crate::series;

fn members(handle: &Handle) -> MembersResponse {
    let mut members =
        Vec::from_iter(handle.view().state.members.current().map(|(_, member)| member.clone()));
    members.sort_by_key(|member| member.id);
    MembersResponse { header: handle.header_at(0), members }
}

fn checked(urls: &[String]) -> Result<Vec<String>, Error> {
    let parsed: Option<Vec<Url>> = urls.iter().map(|url| url.parse().ok()).collect();
    // Each handshake between members carries these URLs.
    let is_short = urls.iter().map(String::len).sum::<usize>() <= 4 << 10;
    parsed
        .filter(|urls| !urls.is_empty() && is_short)
        .map(|urls| sorted(&urls))
        .ok_or(Error::BadUrls)
}

/// A new member counts only after it has caught up, so adding one never costs the quorum.
pub async fn add(
    handle: Arc<Handle>,
    request: MemberAddRequest,
) -> Result<MemberAddResponse, Error> {
    let (peer_urls, is_learner) = (checked(&request.peer_urls)?, request.is_learner);
    let member = Member { id: random().max(1), peer_urls, is_learner, ..Member::default() };
    access::write(&handle, Write::AddMember(member.clone())).await?;
    let MembersResponse { header, members } = members(&handle);
    Ok(MemberAddResponse { header, member: Some(member), members })
}

pub async fn remove(handle: Arc<Handle>, request: MemberId) -> Result<MembersResponse, Error> {
    let view = handle.linearizable().await?;
    let (rank, _) = view.state.members.find(request.id)?;
    let remaining = view.configured.voters.without(MemberSet::only(rank));
    if remaining.is_empty() {
        return Err(Error::NotEnoughStarted);
    }
    if remaining.without(view.connected).len() * 2 >= remaining.len() {
        return Err(Error::Unhealthy);
    }
    access::write(&handle, Write::RemoveMember(request.id)).await?;
    // The operator may switch the member off next, so wait until no quorum needs it.
    match handle.until(|view| !view.configured.has(rank)).await {
        Err(Error::Stopped) if rank == handle.identity.me() => {}
        waited => waited?,
    }
    Ok(members(&handle))
}

pub async fn update(
    handle: Arc<Handle>,
    request: MemberUpdateRequest,
) -> Result<MembersResponse, Error> {
    let member =
        Member { id: request.id, peer_urls: checked(&request.peer_urls)?, ..Member::default() };
    access::write(&handle, Write::UpdateMember(member)).await?;
    Ok(members(&handle))
}

pub async fn list(
    handle: Arc<Handle>,
    request: MemberListRequest,
) -> Result<MembersResponse, Error> {
    if request.linearizable {
        handle.linearizable().await?;
    }
    Ok(members(&handle))
}

pub async fn promote(handle: Arc<Handle>, request: MemberId) -> Result<MembersResponse, Error> {
    let is_caught_up = handle.query(Query::CaughtUp(request.id)).await? == ReadResult::CaughtUp;
    let (rank, _) = handle.view().state.members.find(request.id)?;
    if handle.view().is_learner(request.id) && !is_caught_up {
        return Err(Error::LearnerNotReady);
    }
    access::write(&handle, Write::PromoteMember(request.id)).await?;
    series::PROMOTIONS.add(1);
    handle.until(|view| view.configured.voters.contains(rank)).await?;
    Ok(members(&handle))
}
