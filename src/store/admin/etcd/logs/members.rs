//! Learns the members of the cluster and its main readers from all logs together.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::Operation;
use laconic_history::counts::Peer;
use laconic_raft::Micros;

use super::entry::Entry;
use super::line::Line;
use crate::etcd::roster::Roster;

/// A client is the reader of a prefix if it gets this percentage of the bytes.
const OWN_PERCENT: u64 = 80;

/// What all logs together say about the cluster.
#[derive(Default)]
pub struct Members {
    pub roster: Roster,
    /// The members that any line names.
    pub ids: BTreeSet<u64>,
    /// Those of them that were not removed, by rank.
    pub peers: BTreeMap<u8, Peer>,
    pub removed: BTreeSet<u64>,
    pub names: BTreeMap<u64, String>,
    /// The peer URL of each ID, and the name of each peer URL.
    urls: BTreeMap<u64, String>,
    names_of_urls: BTreeMap<String, String>,
    pub clusters: BTreeSet<u64>,
    /// When a leader was asked to transfer its role.
    pub transfers: Vec<Micros>,
    /// The client that reads nearly all that was slow under each prefix.
    pub readers: BTreeMap<String, String>,
}

impl Members {
    pub fn new(roster: Roster) -> Members {
        Members { roster, ..Members::default() }
    }

    pub fn rank_of(&mut self, id: u64) -> u8 {
        self.roster.rank_of(id)
    }

    pub fn name_of(&self, id: u64) -> String {
        let by_url = || self.names_of_urls.get(self.urls.get(&id)?);
        self.names.get(&id).or_else(by_url).cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    pub fn add(&mut self, id: u64) {
        self.ids.insert(id);
    }

    /// Gives ranks in the order of the names. Returns all members, also the removed ones.
    pub fn rank_all(&mut self) -> BTreeMap<u8, Peer> {
        let peer = |id: &u64| Peer { id: *id, name: self.name_of(*id), ..Peer::default() };
        let mut peers = Vec::from_iter(self.ids.iter().map(peer));
        peers.sort_by(|one, other| one.name.cmp(&other.name));
        let all = BTreeMap::from_iter(peers.into_iter().map(|peer| (self.rank_of(peer.id), peer)));
        self.peers = all.clone();
        self.peers.retain(|_, peer| !self.removed.contains(&peer.id));
        all
    }

    /// Learns the members and their names from `line`.
    pub fn learn(&mut self, line: &Line, entry: &Entry) {
        for (name, url) in
            line.text("initial-cluster").split(',').filter_map(|it| it.split_once('='))
        {
            self.names_of_urls.insert(url.to_owned(), name.to_owned());
        }
        for (id, urls) in [
            ("added-peer-id", "added-peer-peer-urls"),
            ("recovered-remote-peer-id", "recovered-remote-peer-urls"),
        ] {
            if let Some((id, url)) = line.id(id).zip(line.first_of(urls)) {
                self.add(id);
                self.urls.insert(id, url.to_owned());
            }
        }
        match *entry {
            Entry::PeerUp(id) | Entry::PeerDown { id, .. } | Entry::PeerUnhealthy { id, .. } => {
                self.add(id)
            }
            Entry::Leader(Some((id, _))) => self.add(id),
            Entry::Removed(id) => drop(self.removed.insert(id)),
            Entry::Transfer => self.transfers.push(line.at),
            _ => {}
        }
        self.clusters.extend(line.id("cluster-id"));
    }

    pub fn find_readers<'a>(&mut self, entries: impl Iterator<Item = &'a Entry>) {
        let mut bytes = BTreeMap::<&str, BTreeMap<&str, u64>>::new();
        for entry in entries {
            if let Entry::Slow(request) = entry
                && let Some(client) =
                    request.client.as_ref().filter(|_| request.operation == Operation::Range)
            {
                *bytes.entry(&request.prefix).or_default().entry(client).or_default() +=
                    request.bytes;
            }
        }
        for (prefix, clients) in bytes {
            let all: u64 = clients.values().sum();
            let main = clients.into_iter().find(|(_, own)| *own >= all / 100 * OWN_PERCENT);
            self.readers.extend(main.map(|(client, _)| (prefix.to_owned(), client.to_owned())));
        }
    }
}
