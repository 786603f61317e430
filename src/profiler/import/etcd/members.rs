//! Identifies etcd members by ID, address and name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use laconic_raft::{Member, Term};
use rustc_hash::FxHashMap;

use super::frames::kind;
use super::tap::Sighting;
use super::tenures::{Change, Tenure, tenures};
use crate::names::MAX_REPLICAS;

/// The maximum number of member IDs that are tracked.
const MAX_MEMBERS: usize = 1_000;

/// What a stream's messages say of its ends: the members' numbers, 0 if unknown, and addresses.
#[derive(Clone, Copy, Debug)]
struct Ends {
    members: (u64, u64),
    way: (SocketAddr, SocketAddr),
    /// Whether they were noted.
    is_known: bool,
}

/// Why the members cannot be identified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// There are no messages.
    #[error("holds no messages between members of etcd: capture their peer port, which is 2380")]
    None,
    /// What was captured is not enough.
    #[error(
        "shows 2 members: capture where the leader runs (etcdctl endpoint status), or on all \
         machines, since a budget needs 3 to 21"
    )]
    Few,
    /// The members form several unconnected groups.
    #[error("holds {0} clusters: tcpdump -r FILE -w one.pcap 'host ...' keeps the packets of one")]
    Several(usize),
    /// More members than a budget supports.
    #[error("shows {0} members, and a budget needs 3 to 21")]
    Many(usize),
    /// A given address or ID matches no member.
    #[error("no member is at {wanted}: there are {known}")]
    Unknown {
        /// What was given.
        wanted: String,
        /// The known members.
        known: String,
    },
}

/// The result of the first pass over a capture.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    members: BTreeSet<u64>,
    /// The pairs of members that exchanged messages.
    pairs: BTreeSet<(u64, u64)>,
    /// Where each listens.
    addresses: BTreeMap<u64, SocketAddr>,
    /// The member behind each listening address, and the IP addresses that members dial from. A
    /// member may have several of each.
    listeners: BTreeMap<SocketAddr, u64>,
    dialling: BTreeSet<(IpAddr, u64)>,
    streams: FxHashMap<u64, Ends>,
    began_us: Option<u64>,
    ended_us: u64,
    /// Changes of the cluster, with their times.
    changes: Vec<(u64, Change)>,
    /// The first term that was named.
    term: Term,
    /// The last entry that is known. Changes before it are history that a new member gets.
    newest: u64,
}

/// The members of a cluster.
#[derive(Clone, Debug)]
pub struct Members {
    /// What the members were learned from. A later change of the cluster is not known.
    survey: Survey,
    tenures: Vec<Tenure>,
    /// Their addresses, or what they were called, by rank.
    names: Vec<String>,
    /// Sender and receiver of each stream.
    streams: FxHashMap<u64, (u64, u64)>,
    /// Streams whose receiver is one of several on the same machine.
    pub guessed: usize,
    /// When the first message was seen, in microseconds since 1970.
    pub began_us: u64,
    /// The term in which that was.
    pub began_in: Term,
}

/// The sender and receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Between members that vote.
    Between(Member, Member),
    /// To or from a learner, or a member that comes or goes.
    Beside,
    /// They are unknown.
    Unknown,
}

/// The highest log index that a message reveals.
fn last_known(sighting: &Sighting) -> u64 {
    let message = &sighting.found.message;
    match message.kind {
        kind::APPEND => message.commit.max(message.index + u64::from(message.entries)),
        kind::HEARTBEAT => message.commit,
        _ => 0,
    }
}

impl Survey {
    /// Processes a message.
    pub fn take_in(&mut self, sighting: &Sighting) {
        self.began_us.get_or_insert(sighting.at_us);
        self.ended_us = sighting.at_us;
        let message = &sighting.found.message;
        if self.newest > 0 {
            let new = message.changes.iter().filter(|change| change.index > self.newest);
            self.changes.extend(new.map(|change| (sighting.at_us, *change)));
        }
        self.newest = self.newest.max(last_known(sighting));
        if self.term == 0 {
            self.term = message.term;
        }
        let members = (message.from, message.to);
        let (sender, receiver) = sighting.way;
        let unknown = Ends { members, way: sighting.way, is_known: false };
        let ends = self.streams.entry(sighting.stream).or_insert(unknown);
        if members == (0, 0) || (ends.members == members && ends.is_known) {
            return;
        }
        (ends.members, ends.is_known) = (members, true);
        if self.members.len() > MAX_MEMBERS || members.0 == 0 || members.1 == 0 {
            return;
        }
        self.members.extend([members.0, members.1]);
        self.pairs.insert((members.0.min(members.1), members.0.max(members.1)));
        // A stream flows from the listener to the dialler. A single message goes to the listener.
        let (listener, at, dialler, from) = if sighting.found.is_alone {
            (members.1, receiver, members.0, sender)
        } else {
            (members.0, sender, members.1, receiver)
        };
        self.addresses.insert(listener, at);
        self.listeners.insert(at, listener);
        self.dialling.insert((from.ip(), dialler));
    }

    /// When the first message was seen, in microseconds since 1970.
    pub fn began_us(&self) -> Option<u64> {
        self.began_us
    }

    /// The counts of members and membership changes. They grow whenever the cluster changes.
    pub fn stage(&self) -> (usize, usize) {
        (self.members.len(), self.changes.len())
    }

    /// How many members were heard.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// How many clusters the members are of.
    fn clusters(&self) -> usize {
        let mut clusters: Vec<BTreeSet<u64>> = Vec::new();
        for (one, other) in &self.pairs {
            let is_theirs =
                |cluster: &BTreeSet<u64>| cluster.contains(one) || cluster.contains(other);
            let mut joined = BTreeSet::from([*one, *other]);
            clusters
                .extract_if(.., |cluster| is_theirs(cluster))
                .for_each(|old| joined.extend(old));
            clusters.push(joined);
        }
        clusters.len()
    }

    /// Identifies the members. `learners` has the addresses or IDs of the initial non-voters.
    ///
    /// # Errors
    /// If that is not one cluster that a budget can be made for.
    pub fn finish(mut self, learners: &[String]) -> Result<Members, MembersError> {
        match (self.clusters(), self.members.len()) {
            (0, _) => return Err(MembersError::None),
            (1, 2) => return Err(MembersError::Few),
            (1, _) => {}
            (count, _) => return Err(MembersError::Several(count)),
        }
        let known = || Vec::from_iter(self.members.iter().map(|id| self.name_of(*id))).join(", ");
        let find = |wanted: &String| {
            let found = self.members.iter().find(|id| self.is_called(**id, wanted));
            let unknown = || MembersError::Unknown { wanted: wanted.clone(), known: known() };
            found.copied().ok_or_else(unknown)
        };
        let learners: Result<BTreeSet<u64>, _> = learners.iter().map(find).collect();
        let began_us = self.began_us.unwrap_or_default();
        let ended_us = self.ended_us.max(began_us);
        let (ranks, tenures) =
            tenures(&self.members, &learners?, &self.changes, began_us, ended_us);
        if ranks < 3 {
            return Err(MembersError::Few);
        } else if ranks > MAX_REPLICAS {
            return Err(MembersError::Many(ranks));
        }
        let names = (0..ranks as u8).map(|rank| {
            let held = tenures.iter().filter(|tenure| tenure.rank == Member(rank));
            let names = held.map(|tenure| self.name_of(tenure.member));
            names.collect::<Vec<_>>().join(" or its successor ")
        });
        let names = names.collect();
        let (seen, began_in) = (std::mem::take(&mut self.streams), self.term);
        let streams = FxHashMap::default();
        let mut members =
            Members { survey: self, tenures, names, streams, guessed: 0, began_us, began_in };

        let mut unknown = Vec::new();
        for (stream, Ends { members: (from, to), way, .. }) in seen {
            if [from, to].iter().all(|id| members.survey.members.contains(id)) {
                members.streams.insert(stream, (from, to));
            } else {
                unknown.push((stream, way));
            }
        }
        unknown.sort_unstable();
        for (stream, (sender, receiver)) in unknown {
            members.resolve(stream, sender, receiver);
        }
        Ok(members)
    }

    /// The default name of a member.
    fn name_of(&self, id: u64) -> String {
        self.addresses.get(&id).map_or_else(|| format!("{id:x}"), SocketAddr::to_string)
    }

    /// Whether `wanted` is a member's address or its number.
    fn is_called(&self, id: u64, wanted: &str) -> bool {
        self.name_of(id) == wanted || u64::from_str_radix(wanted, 16) == Ok(id)
    }
}

impl Members {
    /// How many vote.
    pub fn count(&self) -> usize {
        self.names.len()
    }

    fn rank(&self, id: u64, at_us: u64) -> Option<Member> {
        let is_held = |tenure: &&Tenure| {
            tenure.member == id && (tenure.from_us..tenure.until_us).contains(&at_us)
        };
        self.tenures.iter().find(is_held).map(|tenure| tenure.rank)
    }

    /// Whether a message names only members that are known, and changes nothing.
    pub fn know(&self, sighting: &Sighting) -> bool {
        let message = &sighting.found.message;
        let is_known = |id: &u64| *id == 0 || self.survey.members.contains(id);
        [message.from, message.to].iter().all(is_known)
            && message.changes.iter().all(|change| change.index <= self.survey.newest)
    }

    /// The sender and receiver of a message.
    pub fn way(&mut self, sighting: &Sighting) -> Way {
        let message = &sighting.found.message;
        let said = Some((message.from, message.to)).filter(|(from, to)| *from > 0 && *to > 0);
        let ends = said
            .or_else(|| self.streams.get(&sighting.stream).copied())
            .or_else(|| self.resolve(sighting.stream, sighting.way.0, sighting.way.1));
        let Some((from, to)) = ends else {
            return Way::Unknown;
        };
        let ranks = self.rank(from, sighting.at_us).zip(self.rank(to, sighting.at_us));
        ranks.map_or(Way::Beside, |(from, to)| Way::Between(from, to))
    }

    /// The ends of a stream that does not name them, from their addresses.
    fn resolve(
        &mut self,
        stream: u64,
        sender: SocketAddr,
        receiver: SocketAddr,
    ) -> Option<(u64, u64)> {
        let Survey { members, listeners, dialling, .. } = &self.survey;
        let from = *listeners.get(&sender)?;
        let others: Vec<u64> = members.iter().copied().filter(|to| *to != from).collect();
        // Several members may connect from the same machine, or through one.
        let dials = |to: &u64| dialling.contains(&(receiver.ip(), *to));
        let listens =
            |to: &u64| listeners.iter().any(|(at, id)| id == to && at.ip() == receiver.ip());
        let mut there: Vec<u64> = others.iter().copied().filter(dials).collect();
        if there.is_empty() {
            there = others.iter().copied().filter(listens).collect();
        }
        if there.is_empty() {
            there = others;
        }
        let taken = |to: &u64| self.streams.values().filter(|ends| **ends == (from, *to)).count();
        let to = there.iter().copied().min_by_key(taken)?;
        self.guessed += usize::from(there.len() > 1);
        self.streams.insert(stream, (from, to));
        Some((from, to))
    }

    /// The members' names, by rank. The default is the address.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Calls members by other names. Each is named with its address as the capture has it, or with
    /// its number as `etcdctl member list` has it.
    ///
    /// # Errors
    /// If there is no such member.
    pub fn rename(&mut self, names: &[(String, String)]) -> Result<(), MembersError> {
        for (name, wanted) in names {
            let is_wanted = |tenure: &&Tenure| self.survey.is_called(tenure.member, wanted);
            let Some(tenure) = self.tenures.iter().find(is_wanted) else {
                let (wanted, known) = (wanted.clone(), self.names.join(", "));
                return Err(MembersError::Unknown { wanted, known });
            };
            let called = &mut self.names[tenure.rank.rank()];
            *called = called.replace(&self.survey.name_of(tenure.member), name);
        }
        Ok(())
    }

    /// Replaces the replica IDs in `text` with names.
    pub fn named(&self, text: &str) -> String {
        let mut named = String::with_capacity(text.len());
        for word in text.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric()) {
            let end = word.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric()).len();
            let rank =
                (0..self.names.len()).find(|rank| Member(*rank as u8).to_string() == word[..end]);
            named += rank.map_or(&word[..end], |rank| &self.names[rank]);
            named += &word[end..];
        }
        named
    }
}
