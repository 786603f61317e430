//! Learns the members of the cluster and its main readers from all logs together.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::{Peer, printable};
use laconic_history::{LogLevel, Operation};
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::Journal;
use super::message::host_without_port;
use super::past::Witness;
use crate::lines::Line;
use crate::registry::{Registry, parse_id};

/// A client is the reader of a prefix if it gets this percentage of the bytes.
const MAIN_READER_PERCENT: u64 = 80;

/// The cluster's members according to all logs together.
#[derive(Default)]
pub struct Members {
    pub registry: Registry,
    /// The members that any line names.
    pub ids: BTreeSet<u64>,
    /// The members that were not removed, by rank.
    pub peers: BTreeMap<u8, Peer>,
    pub removed: BTreeSet<u64>,
    names: BTreeMap<u64, String>,
    /// The peer URL of each ID, and the name of each peer URL.
    urls: BTreeMap<u64, String>,
    names_of_urls: BTreeMap<String, String>,
    /// The members that have been a learner, and those that have been a voter. Each start replays
    /// old changes, but no voter becomes a learner again, so the order of the lines does not
    /// matter.
    learners: BTreeSet<u64>,
    voters: BTreeSet<u64>,
    /// Whether some log has the list of members that a start writes, and whether some start has
    /// finished its list.
    has_member_list: bool,
    has_finished_start: bool,
    pub clusters: BTreeSet<u64>,
    /// When a leader was asked to transfer its role.
    pub transfers: Vec<Micros>,
    /// The members that have logged each term's election.
    pub elections: BTreeMap<u64, Vec<Witness>>,
    /// For each prefix, the client that has sent nearly all of the slow reads under it.
    pub main_readers: BTreeMap<String, String>,
}

impl Members {
    pub fn new(registry: Registry) -> Members {
        Members { registry, ..Members::default() }
    }

    pub fn rank_of(&mut self, id: u64) -> u8 {
        self.registry.rank_of(id)
    }

    fn name_by_url(&self, id: u64) -> Option<&String> {
        self.names_of_urls.get(self.urls.get(&id)?)
    }

    pub fn name_of(&self, id: u64) -> String {
        self.names.get(&id).or(self.name_by_url(id)).cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    /// Adds a member with a log. The `label` of that log stands in for an unknown `name`.
    pub fn add_logged(&mut self, id: u64, name: Option<String>, label: String) {
        self.ids.insert(id);
        self.names.insert(id, name.or(self.name_by_url(id).cloned()).unwrap_or(label));
    }

    /// The current member with this peer `url`.
    pub fn id_at(&self, url: &str) -> Option<u64> {
        self.urls
            .iter()
            .find(|(id, it)| *it == url && !self.removed.contains(id))
            .map(|(id, _)| *id)
    }

    pub fn are_all_known(&self) -> bool {
        self.has_member_list
            && self.has_finished_start
            && !(self.urls.is_empty() && self.voters.is_empty())
    }

    /// Whether the member with this `id` was added without a vote.
    pub fn was_learner(&self, id: u64) -> bool {
        self.learners.contains(&id)
    }

    /// Whether the connection in a `line` of the member `writer` comes from another member's host.
    pub fn is_from_peer(&self, line: &Line, writer: Option<u64>) -> bool {
        let caller = line.fields.text("remote-addr");
        let is_there = |url: &String| {
            url.rsplit('/').next().map(host_without_port) == Some(host_without_port(&caller))
        };
        let own = writer.and_then(|id| self.urls.get(&id));
        self.urls.values().any(is_there) && !own.is_some_and(is_there)
    }

    /// Gives ranks in the order of the names. Returns all members, also the removed ones.
    pub fn rank_all(&mut self) -> BTreeMap<u8, Peer> {
        let peer = |&id: &u64| Peer {
            id,
            name: self.name_of(id),
            is_learner: self.was_learner(id) && !self.voters.contains(&id),
            ..Peer::default()
        };
        let mut peers = Vec::from_iter(self.ids.iter().map(peer));
        peers.sort_by(|one, other| one.name.cmp(&other.name));
        let all = BTreeMap::from_iter(peers.into_iter().map(|peer| (self.rank_of(peer.id), peer)));
        self.peers = all.clone();
        self.peers.retain(|_, peer| !self.removed.contains(&peer.id));
        self.peers.retain(|_, peer| peer.id != Journal::UNKNOWN_WRITER);
        all
    }

    /// Learns the members and their names from a `line` of the time `at`.
    pub fn learn(&mut self, at: Micros, line: &Line, entry: &LogEvent) {
        self.ids.extend(entry.peer());
        match *entry {
            LogEvent::MemberRemoved(id) => drop(self.removed.insert(id)),
            LogEvent::Transfer => self.transfers.push(at),
            LogEvent::Ready => self.has_finished_start = true,
            LogEvent::Leader { former, .. } => self.ids.extend(former),
            LogEvent::Start { .. } | LogEvent::Setting(_) => {
                self.has_member_list |=
                    matches!(entry, LogEvent::Start { .. }) && !line.fields.is_truncated;
                self.learn_names(&line.fields.text("initial-cluster"))
            }
            LogEvent::MemberAdded(_) | LogEvent::FirstStart | LogEvent::Other
                if line.level <= LogLevel::Unstated =>
            {
                self.learn_peer(line)
            }
            _ => {}
        }
    }

    fn learn_names(&mut self, initial_cluster: &str) {
        for (name, url) in initial_cluster.split(',').filter_map(|it| it.split_once('=')) {
            self.names_of_urls.insert(url.to_owned(), printable(name.as_bytes()));
        }
    }

    /// Reads Raft's `lists`, such as `voters=(1 2) learners=(3)`. Their IDs are decimal.
    fn learn_roles(&mut self, lists: &str) {
        let ids = |name: &str| {
            let list = lists.split_once(name).and_then(|(_, rest)| rest.split_once(')'));
            let words = list.map_or("", |(list, _)| list).split(' ');
            Vec::from_iter(words.filter_map(|id| id.parse::<u64>().ok()))
        };
        let (voters, learners) = (ids("voters=("), ids("learners=("));

        self.has_member_list |= !voters.is_empty();
        self.ids.extend(voters.iter().chain(&learners));
        self.voters.extend(voters);
        self.learners.extend(learners);
    }

    fn learn_peer(&mut self, Line { message, fields, .. }: &Line) {
        for (id, urls, is_learner) in [
            ("added-peer-id", "added-peer-peer-urls", "added-peer-is-learner"),
            (
                "recovered-remote-peer-id",
                "recovered-remote-peer-urls",
                "recovered-remote-peer-is-learner",
            ),
        ] {
            if let Some(id) = fields.id(id) {
                self.ids.insert(id);
                self.urls.extend(fields.first_of(urls).map(|url| (id, url.to_owned())));
                if fields.raw(is_learner) == Some("true") {
                    self.learners.insert(id);
                }
            }
        }
        if let Some((_, lists)) = message.split_once(" switched to configuration ") {
            self.learn_roles(lists);
        }

        // After a restart, the members' names appear only in the logged command-line arguments.
        if let Some((_, rest)) = fields.text("args").split_once("-initial-cluster=") {
            self.learn_names(rest.split('"').next().unwrap_or_default());
        }
        if let Some((_, voter)) = message.split_once("Vote request to ") {
            self.ids.extend(voter.split_once(' ').and_then(|(id, _)| parse_id(id)));
        }
        self.clusters.extend(fields.id("cluster-id"));
    }

    pub fn find_readers<'a>(&mut self, entries: impl Iterator<Item = &'a LogEvent>) {
        let mut bytes = BTreeMap::<&str, BTreeMap<&str, u64>>::new();
        for entry in entries {
            if let LogEvent::SlowRequest(request) = entry
                && let Some(client) =
                    request.client.as_ref().filter(|_| request.operation == Operation::Range)
            {
                *bytes.entry(&request.prefix).or_default().entry(client).or_default() +=
                    request.tally.bytes_returned;
            }
        }
        for (prefix, clients) in bytes {
            let all: u64 = clients.values().sum();
            let main = clients.into_iter().find(|(_, own)| *own >= all / 100 * MAIN_READER_PERCENT);
            self.main_readers
                .extend(main.map(|(client, _)| (prefix.to_owned(), client.to_owned())));
        }
    }
}
