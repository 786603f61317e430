//! Finds a new member's identity: it founds a cluster, or joins one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_common::failure::REPLACE_MEMBER_ADVICE;
use laconic_common::url::sorted;
use laconic_mvcc::api::MemberInfo;
use laconic_mvcc::state::{MAX_MEMBERS, Members};

use crate::flags::{ClusterState, Flags};
use crate::member::identity::{Identity, Origin, id_of};
use crate::peers::{DialledConnection, Hello, HelloResponse, dial};
use crate::security::tls::Tls;

/// How long a joining member tries to find itself in the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The members in `--initial-cluster`.
pub fn listed_members(flags: &Flags) -> Result<Members, Failure> {
    let wrong = |cause: String| Err(Failure::input("--initial-cluster", cause));
    let own = sorted(&flags.initial_advertise_peer_urls);
    let mut urls = BTreeMap::<&str, Vec<_>>::new();
    let mut seen = BTreeSet::new();
    for (name, url) in &flags.initial_cluster {
        if !seen.insert(url.to_string()) {
            return wrong(format!("lists {url} twice"));
        }
        urls.entry(name).or_default().push(url);
    }
    if urls.is_empty() {
        urls.insert(&flags.name, flags.initial_advertise_peer_urls.iter().collect());
    }
    let listed_own = urls.get(flags.name.as_str()).map(|urls| sorted(urls.iter().copied()));
    if listed_own.as_ref() != Some(&own) {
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
        MemberInfo { id, name: name.to_owned(), peer_urls, ..MemberInfo::default() }
    }));
    // Sort by URL, not by name. The cluster ID depends only on the URLs, so founders that disagree
    // on the names must still agree on each member's rank (index).
    members.sort_by(|one, other| one.peer_urls.cmp(&other.peer_urls));
    Ok(Members::initial(members))
}

/// The identity of a member that starts for the first time. `origin` is the state that it starts
/// from, if it is a founder.
pub async fn new_identity(
    flags: &Flags,
    tls: Option<&Tls>,
    origin: Origin,
) -> Result<Identity, Failure> {
    let new = NewMember::of(flags, tls, origin)?;
    match flags.initial_cluster_state {
        ClusterState::New => new.found_cluster().await,
        ClusterState::Existing if flags.restore.is_some() => Err(Failure::input(
            "--restore",
            "founds a new cluster: use --initial-cluster-state new",
        )),
        ClusterState::Existing => new.join().await,
    }
}

/// The identity of a founder that knows that the others have not started yet.
pub fn founder_identity(flags: &Flags, origin: Origin) -> Result<Identity, Failure> {
    NewMember::of(flags, None, origin)?.first_identity()
}

fn ids_of(members: &Members) -> BTreeSet<u64> {
    members.current().map(|(_, member)| member.id).collect()
}

struct NewMember<'a> {
    listed_members: Members,
    own_urls: Vec<String>,
    origin: Origin,
    is_restored: bool,
    tls: Option<&'a Tls>,
}

impl<'a> NewMember<'a> {
    fn of(flags: &Flags, tls: Option<&'a Tls>, origin: Origin) -> Result<NewMember<'a>, Failure> {
        let own_urls = sorted(&flags.initial_advertise_peer_urls);
        let is_restored = flags.restore.is_some();
        Ok(NewMember { listed_members: listed_members(flags)?, own_urls, origin, is_restored, tls })
    }

    /// The ID of the new cluster. A restored cluster counts its terms from 1 again, and clients
    /// such as Patroni reject a lower term under a known ID. So the ID also depends on the snapshot
    /// (rule R57).
    fn cluster_id(&self) -> u64 {
        let snapshot = self.is_restored.then_some(self.origin.initial_state_hash);
        let numbers = ids_of(&self.listed_members).into_iter().chain(snapshot);
        id_of(&Vec::from_iter(numbers.flat_map(u64::to_be_bytes)))
    }

    fn other_members(&self) -> impl Iterator<Item = &MemberInfo> {
        let all = self.listed_members.current().map(|(_, member)| member);
        all.filter(|member| member.peer_urls != self.own_urls)
    }

    async fn ask(&self, other: &MemberInfo) -> std::io::Result<HelloResponse> {
        let DialledConnection { hello_response, .. } =
            dial(&other.peer_urls, self.tls, &Hello::default()).await?;
        Ok(hello_response)
    }

    /// Founds the listed cluster. The other founders are asked first: they may know that this
    /// member has run before and lost its directory, and it must not vote again then.
    async fn found_cluster(&self) -> Result<Identity, Failure> {
        let mut refusal = None;
        for other in self.other_members() {
            // The others may not have started yet.
            let Ok(cluster) = self.ask(other).await else { continue };
            if ids_of(&cluster.initial) == ids_of(&self.listed_members) {
                match self.identity_in(cluster) {
                    Ok(identity) => return Ok(identity),
                    Err(cause) => refusal = Some(cause),
                }
            }
        }
        if let Some(cause) = refusal {
            return Err(Failure::environment("cannot join", cause));
        }
        self.first_identity()
    }

    /// This member's identity in the listed cluster, before any member has started.
    fn first_identity(&self) -> Result<Identity, Failure> {
        let founded = HelloResponse {
            cluster_id: self.cluster_id(),
            initial: self.listed_members.clone(),
            members: self.listed_members.clone(),
            origin: self.origin,
            ..HelloResponse::default()
        };
        self.identity_in(founded).map_err(Failure::Input)
    }

    /// Joins a running cluster. It tries for a while, because the member that answers may not have
    /// applied `member add` yet.
    async fn join(&self) -> Result<Identity, Failure> {
        let began = Instant::now();
        let mut refusal = None;
        let mut unreachable = "--initial-cluster lists no other member".to_owned();
        loop {
            for other in self.other_members() {
                match self.ask(other).await.map(|cluster| self.identity_in(cluster)) {
                    Ok(Ok(identity)) => return Ok(identity),
                    Ok(Err(cause)) => refusal = Some(cause),
                    Err(error) => unreachable = error.to_string(),
                }
            }
            if began.elapsed() > JOIN_TIMEOUT {
                return Err(Failure::environment("cannot join", refusal.unwrap_or(unreachable)));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// This member's identity in `cluster`, or the reason why it cannot have one.
    fn identity_in(&self, cluster: HelloResponse) -> Result<Identity, String> {
        let HelloResponse { cluster_id, initial, members, origin, .. } = cluster;
        let own = members.current().find(|(_, member)| member.peer_urls == self.own_urls);
        let Some((rank, member)) = own else {
            let urls = self.own_urls.join(",");
            return Err(format!(
                "the cluster has no member at {urls}: run `etcdctl member add` first"
            ));
        };
        // A member publishes its client URLs at its first start.
        if !member.client_urls.is_empty() {
            return Err(format!(
                "member {:x} has already been bootstrapped, but its directory is empty: \
                 {REPLACE_MEMBER_ADVICE}",
                member.id
            ));
        }
        let since = members.slots[rank.rank()].first_incarnation;
        // A founding member brings its own first state. A later member gets its state from the
        // cluster.
        let is_founder = since == 0;
        if is_founder && let Some(conflict) = origin.conflict_with(self.origin) {
            return Err(conflict.to_owned());
        }
        Ok(Identity {
            cluster_id,
            member_id: member.id,
            rank: rank.0.into(),
            first_incarnation: since,
            initial_members: initial,
            known_members: members,
            origin: if is_founder { self.origin } else { origin },
        })
    }
}
