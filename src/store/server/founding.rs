//! Finds a new member's identity: it founds a cluster, or joins one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use laconic_mvcc::api::Member;
use laconic_mvcc::state::{MAX_MEMBERS, Members};

use crate::failure::{Failure, REPLACE};
use crate::flags::{Flags, sorted};
use crate::identity::{Identity, Origin, id_of};
use crate::peers::{Hello, Welcome, dial};
use crate::tls::Tls;

/// How long a joining member tries to find itself in the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The members in `--initial-cluster`.
fn listed(flags: &Flags) -> Result<Members, Failure> {
    let wrong = |cause: String| Err(Failure::input("--initial-cluster", cause));
    let own = sorted(&flags.initial_advertise_peer_urls);
    let (mut urls, mut seen) = (BTreeMap::<&str, Vec<_>>::new(), BTreeSet::new());
    for (name, url) in &flags.initial_cluster {
        if !seen.insert(url.to_string()) {
            return wrong(format!("lists {url} twice"));
        }
        urls.entry(name).or_default().push(url);
    }
    if urls.is_empty() {
        urls.insert(&flags.name, flags.initial_advertise_peer_urls.iter().collect());
    }
    if urls.get(flags.name.as_str()).is_none_or(|listed| sorted(listed.iter().copied()) != own) {
        return wrong(format!(
            "must list {}={}, from --name and --initial-advertise-peer-urls",
            flags.name,
            own.join(",")
        ));
    }
    if urls.len() > MAX_MEMBERS {
        return wrong(format!("a cluster has at most {MAX_MEMBERS} members"));
    }
    let mut members = Vec::from_iter(urls.into_iter().map(|(name, urls)| {
        let peer_urls = sorted(urls);
        let id = id_of((peer_urls.concat() + &flags.initial_cluster_token).as_bytes());
        Member { id, name: name.to_owned(), peer_urls, ..Member::default() }
    }));
    // The cluster's ID covers the URLs but not the names, so only URLs may decide the ranks.
    members.sort_by(|one, other| one.peer_urls.cmp(&other.peer_urls));
    Ok(Members::initial(members))
}

/// `own_origin` is the state that this member starts from, if it is a founder.
pub async fn new_identity(
    flags: &Flags,
    tls: Option<&Tls>,
    own_origin: Origin,
) -> Result<Identity, Failure> {
    let (listed, own) = (listed(flags)?, sorted(&flags.initial_advertise_peer_urls));
    let ids: BTreeSet<u64> = listed.current().map(|(_, member)| member.id).collect();
    let cluster_id = id_of(&ids.into_iter().flat_map(u64::to_be_bytes).collect::<Vec<u8>>());
    let find = |cluster: Welcome| {
        let Welcome { cluster_id, initial, members, origin, .. } = cluster;
        let found = members.current().find(|(_, member)| member.peer_urls == own);
        let (rank, member) = found.ok_or_else(|| {
            format!(
                "the cluster has no member at {}: run `etcdctl member add` first",
                own.join(",")
            )
        })?;
        if !member.client_urls.is_empty() {
            return Err(format!(
                "member {:x} has already been bootstrapped, but its folder is empty: {REPLACE}",
                member.id
            ));
        }
        let since = members.slots[rank.rank()].since;
        if let Some(conflict) = origin.conflict(own_origin).filter(|_| since == 0) {
            return Err(conflict.to_owned());
        }
        Ok(Identity {
            cluster_id,
            member_id: member.id,
            rank: rank.0.into(),
            since,
            initial,
            known: members,
            origin: if since == 0 { own_origin } else { origin },
        })
    };
    let (joins, began) = (flags.initial_cluster_state == "existing", Instant::now());
    if joins && flags.restore.is_some() {
        return Err(Failure::input(
            "--restore",
            "founds a new cluster: use --initial-cluster-state new",
        ));
    }
    let (mut refusal, mut unreachable) =
        (None, "--initial-cluster lists no other member".to_owned());
    loop {
        for (_, other) in listed.current().filter(|(_, member)| member.peer_urls != own) {
            match dial(&other.peer_urls, tls, &Hello::default()).await {
                Ok((_, cluster)) if joins || cluster.cluster_id == cluster_id => {
                    match find(cluster) {
                        Ok(identity) => return Ok(identity),
                        Err(cause) => refusal = Some(cause),
                    }
                }
                Ok(_) => {}
                Err(error) => unreachable = error.to_string(),
            }
        }
        if !joins && refusal.is_none() {
            let founded = Welcome {
                cluster_id,
                initial: listed.clone(),
                members: listed,
                origin: own_origin,
                ..Welcome::default()
            };
            return find(founded).map_err(Failure::Input);
        }
        if !joins || began.elapsed() > JOIN_TIMEOUT {
            return Err(Failure::environment("cannot join", refusal.unwrap_or(unreachable)));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
