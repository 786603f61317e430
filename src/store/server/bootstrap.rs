//! Opens a member's data folder. At the first start, founds a cluster or joins one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{DirBuilder, File};
use std::io::{BufReader, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_mvcc::api::Member;
use laconic_mvcc::disk::{self, Disk, Recovered};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{MAX_MEMBERS, Members, State};
use laconic_raft::Entry;
use laconic_raft::log::Log;
use laconic_wal::{Files, Folder};
use prost::Message;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::failure::{Failure, REPLACE};
use crate::flags::{Flags, sorted};
use crate::handle::{Identity, random};
use crate::peers::{Hello, Welcome, dial};
use crate::tls::Tls;

/// The file with the [`Identity`]: the magic line, a checksum and a protobuf message.
const IDENTITY: &str = "identity";
const MAGIC: &[u8] = b"laconic member 1\n";
const SEGMENT_BYTES: usize = 1 << 20;
/// How long a joining member tries to find itself in the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// etcd derives the IDs of a new cluster in the same way.
fn id_of(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

pub async fn open(
    flags: &Flags,
    tls: Option<&Tls>,
) -> Result<(Identity, Disk<Folder>, Recovered), Failure> {
    let path = flags.folder();
    let failed = |error| Failure::environment(path.display(), error);
    if path.join("member").exists() {
        return Err(Failure::input(
            path.display(),
            "has the data of etcd, which Laconic cannot read: use another --data-dir",
        ));
    }
    // The folder will hold secrets.
    DirBuilder::new().recursive(true).mode(0o700).create(&path).map_err(failed)?;
    let mut folder = Folder::take(&path)?;
    let known = read_identity(&mut folder)?;
    let identity = match &known {
        Some(identity) => identity.clone(),
        None => new_identity(flags, tls).await?,
    };
    let has_log = folder.names().map_err(failed)?.iter().any(|name| name.starts_with("log-"));
    if known.is_some() && !has_log {
        return Err(Failure::environment(path.display(), format!("the log is missing: {REPLACE}")));
    }
    match &flags.restore {
        Some(_) if has_log => tracing::warn!("--restore is ignored: {} has data", path.display()),
        Some(backup) => drop(disk::save(&mut folder, &restored(backup, &identity.initial)?)?),
        None => {}
    }
    let (mut disk, recovered) = Disk::open(
        folder,
        identity.me(),
        identity.since,
        &identity.initial,
        random(),
        SEGMENT_BYTES,
    )?;
    let first_life = identity.since.max(1);
    if known.is_none() {
        if recovered.stored.term > 0 && flags.restore.is_none() {
            return Err(Failure::environment(
                path.join(IDENTITY).display(),
                format!("missing: {REPLACE}"),
            ));
        }
        write_identity(disk.files(), &identity).map_err(failed)?;
    } else if recovered.life == first_life {
        // Opening has made a new log in place of an emptied one. The next start must fail too.
        disk.files().remove("log-00000001").map_err(failed)?;
        return Err(Failure::environment(path.display(), format!("the log is empty: {REPLACE}")));
    }
    Ok((identity, disk, recovered))
}

fn read_identity(folder: &mut Folder) -> Result<Option<Identity>, Failure> {
    let bytes = match folder.read(IDENTITY) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| Failure::environment(folder.path(IDENTITY), error))?,
    };
    let parts = bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
    let whole = parts.filter(|(checksum, body)| **checksum == id_of(body).to_be_bytes());
    let identity = whole.and_then(|(_, body)| Identity::decode(body).ok());
    identity
        .map(Some)
        .ok_or_else(|| Failure::environment(folder.path(IDENTITY), format!("damaged: {REPLACE}")))
}

fn write_identity(folder: &mut Folder, identity: &Identity) -> std::io::Result<()> {
    let (body, unfinished) = (identity.encode_to_vec(), "identity.new");
    folder.create(unfinished, 0)?;
    folder.write(unfinished, 0, &[MAGIC, &id_of(&body).to_be_bytes(), &body].concat())?;
    folder.sync(unfinished)?;
    folder.rename(unfinished, IDENTITY)?;
    folder.sync_folder()
}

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

async fn new_identity(flags: &Flags, tls: Option<&Tls>) -> Result<Identity, Failure> {
    let (listed, own) = (listed(flags)?, sorted(&flags.initial_advertise_peer_urls));
    let ids: BTreeSet<u64> = listed.current().map(|(_, member)| member.id).collect();
    let cluster_id = id_of(&ids.into_iter().flat_map(u64::to_be_bytes).collect::<Vec<u8>>());
    let find = |cluster: Welcome| {
        let Welcome { cluster_id, initial, members, .. } = cluster;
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
        Ok(Identity {
            cluster_id,
            member_id: member.id,
            rank: rank.0.into(),
            since,
            initial,
            known: members,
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

/// The keys and leases of a backup, as the first snapshot of a new cluster.
fn restored(backup: &Path, members: &Members) -> Result<Snapshot, Failure> {
    let read = File::open(backup).and_then(|file| Snapshot::decode(BufReader::new(file)));
    let State { index, keys, leases, .. } =
        read.map_err(|error| Failure::input(backup.display(), error))?.state;
    let mut base = Log::default();
    base.push_row(index, Entry { term: 1, command: Arc::default() });
    Ok(Snapshot { base, state: State { index, keys, leases, ..State::new(members.clone()) } })
}
