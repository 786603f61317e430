//! Reports an outage from the members' metrics alone. With authentication, a member that has no
//! leader cannot check a login, but its metrics need none.

use std::collections::BTreeSet;

use laconic_common::Url;
use laconic_common::client::connection::Access;
use laconic_common::client::{Credentials, connection};
use laconic_history::counts::Peer;
use laconic_history::{Etcd, Evidence, Quorum, unix_now};

use super::cluster::{PAGE_TIMEOUT, metrics_url, with_timeout};
use crate::metrics::{ACTIVE_PEERS, KNOWN_PEERS, Metrics};
use crate::registry::Registry;

const PROBLEM: &str = "A member without a leader cannot check a login, so this answer has only \
                       what /metrics shows to everyone. That page has the members' IDs, but not \
                       their names";

/// Reads a member's view of its cluster from its metrics `page`: the members, which of them it is
/// connected to, and whether it has a leader. `None` if the page is not etcd's.
fn quorum_of(page: &Metrics, registry: &mut Registry) -> Option<Quorum> {
    let own = page.member_id()?;
    let known = page.by_peer(KNOWN_PEERS).filter(|(_, value)| *value > 0.0);
    let active = || page.by_peer(ACTIVE_PEERS);
    let members = BTreeSet::from_iter(known.chain(active()).map(|(id, _)| id).chain([own]));
    let connected = active().filter(|(_, value)| *value > 0.0).map(|(id, _)| id).chain([own]);
    let peer = |id| Peer { id, name: format!("{id:x}"), ..Peer::default() };
    Some(Quorum {
        cluster: String::new(),
        rank: registry.rank_of(own),
        members: members.into_iter().map(|id| (registry.rank_of(id), peer(id))).collect(),
        connected: connected.map(|id| registry.rank_of(id)).collect(),
        has_leader: page.count("etcd_server_has_leader")? > 0,
        lacks_directory: false,
    })
}

/// The evidence in the metrics at these URLs, if no member there has a leader.
pub fn find_outage(
    endpoints: &[String],
    metrics_urls: &[String],
    credentials: &Credentials,
) -> Option<Evidence> {
    let access = Access::new(credentials).ok()?;
    let runtime = connection::runtime().ok()?;
    let at_endpoints = endpoints.iter().filter_map(|endpoint| access.url_of(endpoint).ok());
    let urls = metrics_urls.iter().filter_map(|text| metrics_url(text).ok()).chain(at_endpoints);
    let fetch =
        |url: Url| runtime.block_on(with_timeout(PAGE_TIMEOUT, access.page(&url, "/metrics")));
    let pages = urls.filter_map(|url| fetch(url).ok()).map(|page| Metrics::parse(&page));
    let mut registry = Registry::default();
    let mut quorums = Vec::from_iter(pages.filter_map(|page| quorum_of(&page, &mut registry)));
    quorums.sort_by_key(|quorum| quorum.rank);
    quorums.dedup_by_key(|quorum| quorum.rank);
    let mut evidence = Evidence::of_outage(&quorums, unix_now())?;
    let measured = quorums.iter().map(|quorum| quorum.rank).collect();
    evidence.etcd = Some(Etcd { sampled: Some(evidence.period()), measured, ..Etcd::default() });
    evidence.problems = vec![PROBLEM.to_owned()];
    Some(evidence)
}
