//! Checks that a caller's certificate belongs to the member that it claims to be.
//!
//! One authority often signs for both members and clients, as in kubeadm. So the certificate must
//! also be valid for one of that member's peer URLs. The caller's own list of URLs proves nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use laconic_common::Url;
use laconic_common::tls::verify::is_valid_for;
use laconic_mvcc::state::{MemberSlot, Members};
use laconic_raft::Member;
use tokio::task::JoinSet;

use super::handshake::{DialledConnection, Hello, dial};
use super::logged::UnappliedLog;
use crate::connections::listen::ConnectionInfo;
use crate::flags::Flags;
use crate::member::handle::NodeHandle;
use crate::security::tls::Tls;
use crate::tasks;

/// How long to wait for the other members' member lists. The caller waits a little longer.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether `caller` has no certificate, and this member is alone and restricts its clients.
///
/// Such a member often has the default peer URL, which every local account can reach. A caller that
/// was admitted there could write as a member, without any permission (rule R63).
pub async fn is_intruder(handle: &NodeHandle, flags: &Flags, caller: &ConnectionInfo) -> bool {
    let restricts_clients = handle.is_auth_enabled() || flags.trusted_ca_file.is_some();
    if caller.certificate.is_some() || !restricts_clients {
        return false;
    }
    let is_alone =
        |members: &Members| members.current().all(|(_, it)| it.id == handle.identity.member_id);
    let view = handle.view();
    // The state of a member that is starting or damaged can lack the members that it needs now.
    is_alone(&view.state.members)
        && (view.is_ready || is_alone(&handle.identity.known_members))
        && logged_members(handle).await.is_none_or(|logged| is_alone(&logged))
}

/// Whether `caller` may act as the member in `claimed`. Without TLS, anyone may.
pub async fn may_act_as(
    handle: &NodeHandle,
    flags: &Flags,
    tls: Option<&Arc<Tls>>,
    caller: &ConnectionInfo,
    rank: Member,
    claimed: &MemberSlot,
) -> bool {
    let (Some(tls), Some(certificate)) = (tls, &caller.certificate) else { return true };
    if flags.peer_skip_client_san_verification {
        return true;
    }
    let fits = |slot: &MemberSlot| {
        let mut urls = slot.member.peer_urls.iter().flat_map(|url| url.parse());
        let is_same_member = slot.first_incarnation == claimed.first_incarnation
            && slot.member.id == claimed.member.id;
        is_same_member && urls.any(|url: Url| is_valid_for(certificate, &url.host))
    };
    let is_listed = |members: &Members| members.slots.get(rank.rank()).is_some_and(fits);
    let view = handle.view();
    if is_listed(&view.state.members) {
        return true;
    }
    // Until a new member has caught up, its state is older than the member list that it got when it
    // joined, so check that list too.
    if !view.is_ready && is_listed(&handle.identity.known_members) {
        return true;
    }
    // The caller may have joined or moved recently.
    let logged = logged_members(handle).await.unwrap_or_else(|| view.state.members.clone());
    if is_listed(&logged) {
        return true;
    }
    if view.leader.is_some() && !handle.cannot_serve() {
        // Refuse for now. This member has a working leader, which will replicate any membership
        // change, and the caller will retry.
        return false;
    }
    // The caller may be the leader, so only a third member can confirm the change.
    is_listed_elsewhere(handle, flags, tls, &logged, is_listed).await
}

/// Asks all members that this one has heard of for their lists. Returns whether one `is_listed`.
async fn is_listed_elsewhere(
    handle: &NodeHandle,
    flags: &Flags,
    tls: &Arc<Tls>,
    logged: &Members,
    is_listed: impl Fn(&Members) -> bool,
) -> bool {
    let slots = logged.slots.iter().chain(&handle.identity.known_members.slots);
    let mut urls: BTreeSet<String> = slots
        .filter(|slot| !slot.is_removed() && slot.member.id != handle.identity.member_id)
        .flat_map(|slot| slot.member.peer_urls.clone())
        .collect();
    urls.extend(flags.initial_cluster.iter().map(|(_, url)| url.to_string()));
    let mut answers = JoinSet::new();
    // Ask only over https, because without TLS the answer could come from anyone.
    for url in urls.into_iter().filter(|url| url.starts_with("https")) {
        let tls = tls.clone();
        answers.spawn(async move { dial(&[url], Some(&tls), &Hello::default()).await });
    }
    let confirmed = async {
        while let Some(answer) = answers.join_next().await {
            if let Ok(Ok(DialledConnection { hello_response, .. })) = answer
                && hello_response.cluster_id == handle.identity.cluster_id
                && is_listed(&hello_response.members)
            {
                return true;
            }
        }
        false
    };
    tokio::time::timeout(ASK_TIMEOUT, confirmed).await.unwrap_or(false)
}

async fn logged_members(handle: &NodeHandle) -> Option<Arc<Members>> {
    let unapplied = handle.with_node(|node, _| UnappliedLog::of(node)).await.ok()?;
    tasks::blocking(move || unapplied.members()).await
}
