//! The members of the cluster. Each configuration entry in the log lists all of them. Before the
//! first one, the initial members apply (rules R39 to R41).

use std::sync::Arc;

use crate::event::Event;
use crate::types::{Member, MemberSet};

/// The start and end of a configuration entry. Between them are three numbers for each member: its
/// rank, its role (0 learner, 1 voter, 2 removed) and its first valid incarnation. Like every
/// command in a datagram, it is JSON.
const ENTRY_PREFIX: &[u8] = b"{\"laconic members\":[";
const ENTRY_SUFFIX: &[u8] = b"]}";

/// The members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// The voting members.
    pub voters: MemberSet,
    /// The member that is joining. It receives the log, but does not count towards a quorum.
    pub learner: Option<Member>,
    /// The removed members (rule R41).
    pub gone: MemberSet,
    /// For each member, by rank, the first incarnation (numbered start of its process) whose
    /// messages are accepted. Earlier incarnations ran on a disk that the member has lost, or
    /// belong to a removed member that had the same rank.
    pub since: Vec<u32>,
}

impl Configuration {
    /// The initial configuration, with `count` voters.
    pub fn first(count: usize) -> Configuration {
        let voters = MemberSet::all(count);
        let gone = MemberSet::EMPTY;
        Configuration { voters, learner: None, gone, since: vec![0; count] }
    }

    /// Encodes the configuration as the command of a log entry.
    pub fn encode(&self) -> Arc<[u8]> {
        let number = |member: Member| {
            let part = if self.gone.contains(member) { 2 } else { 0 };
            let part = part + u8::from(self.voters.contains(member));
            format!("{},{part},{}", member.0, self.since(member))
        };
        let members = self.voters.iter().chain(self.learner).chain(self.gone.iter());
        let numbers = members.map(number).collect::<Vec<_>>().join(",");
        [ENTRY_PREFIX, numbers.as_bytes(), ENTRY_SUFFIX].concat().into()
    }

    /// Decodes a command; `None` if it is not a configuration.
    pub fn decode(command: &[u8]) -> Option<Configuration> {
        let numbers = command.strip_prefix(ENTRY_PREFIX)?.strip_suffix(ENTRY_SUFFIX)?;
        let numbers = std::str::from_utf8(numbers).ok()?.split(',');
        let numbers: Vec<u32> = numbers.map(str::parse).collect::<Result<_, _>>().ok()?;
        let mut found = Configuration { voters: MemberSet::EMPTY, ..Configuration::first(0) };
        for triple in numbers.chunks(3) {
            let [rank, part, since] = triple.try_into().ok()?;
            let member = Member(u8::try_from(rank).ok().filter(|rank| *rank < 32)?);
            found.since.resize(found.since.len().max(member.rank() + 1), 0);
            found.since[member.rank()] = since;
            match part {
                0 => found.learner = Some(member),
                1 => found.voters.insert(member),
                _ => found.gone.insert(member),
            }
        }
        Some(found)
    }

    /// The event that reports this configuration.
    pub const fn event(&self) -> Event {
        Event::MembersChanged { voters: self.voters, learner: self.learner }
    }

    /// The first incarnation (numbered start) of `member` whose messages are accepted. 0 means that
    /// all are.
    pub fn since(&self, member: Member) -> u32 {
        self.since.get(member.rank()).copied().unwrap_or(0)
    }

    /// The highest rank in this configuration, plus one.
    pub const fn ranks(&self) -> usize {
        self.since.len()
    }

    /// Whether `member` is a voter or the learner.
    pub fn has(&self, member: Member) -> bool {
        self.voters.contains(member) || self.learner == Some(member)
    }

    /// Whether `member` has been removed from the cluster and still has the disk that it had then.
    /// `joined_in` is the incarnation (numbered start) in which it first used its present disk, or
    /// 0 for its first disk. With a newer disk it may join again.
    pub fn has_let_go(&self, member: Member, joined_in: u32) -> bool {
        self.gone.contains(member) && (joined_in == 0 || self.since(member) == joined_in)
    }

    /// The next configuration, in which `member` is the learner. Messages that it sent before its
    /// start number `incarnation` are then ignored.
    pub fn taking_in(&self, member: Member, incarnation: u32) -> Configuration {
        let mut next = Configuration { learner: Some(member), ..self.clone() };
        next.voters.remove(member);
        next.gone.remove(member);
        next.since.resize(next.since.len().max(member.rank() + 1), 0);
        next.since[member.rank()] = incarnation;
        next
    }

    /// The next configuration, in which the learner is a voter.
    pub fn taken_in(&self) -> Configuration {
        let mut next = self.clone();
        next.learner.take().into_iter().for_each(|member| next.voters.insert(member));
        next
    }

    /// The next configuration, from which `member` is removed. `None` if `member` does not belong
    /// to the cluster.
    pub fn without(&self, member: Member) -> Option<Configuration> {
        let mut next = self.clone();
        next.learner.take_if(|learner| *learner == member);
        next.voters.remove(member);
        next.gone.insert(member);
        (next.voters != self.voters || next.learner != self.learner).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_membership_entry_survives_a_round_trip() {
        let first = Configuration::first(5);
        let learns = first.taking_in(Member(2), 1_700_000_000);
        assert_eq!((learns.voters.len(), learns.learner), (4, Some(Member(2))));
        let left = first.without(Member(4)).expect("it belongs to the cluster");
        assert_eq!((left.voters.len(), left.without(Member(4))), (4, None));
        for one in [first, learns.clone(), learns.taken_in(), left] {
            let command = one.encode();
            assert_eq!(Configuration::decode(&command), Some(one));
            assert!(serde_json::from_slice::<serde_json::Value>(&command).is_ok());
        }
        for other in ["", "{}", "[\"0001\",\"m\",\"k\",\"v\"]", "{\"laconic members\":[1,1]}"] {
            assert_eq!(Configuration::decode(other.as_bytes()), None, "{other}");
        }
    }
}
