//! Membership over time. A budget has a fixed number of replicas, so a replacement member inherits
//! its predecessor's rank. Non-voters have no rank.

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::Member;

use crate::names::MAX_REPLICAS;

/// A member's role after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It votes.
    Voter,
    /// It gets entries, and has no vote.
    Learner,
    /// The member was removed.
    Removed,
}

/// A change of the cluster, as its log has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// Its place in the log.
    pub index: u64,
    /// The member's ID.
    pub member: u64,
    /// Its new role.
    pub role: Role,
}

/// The time in which a member had a vote, and a rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    /// The member's number.
    pub member: u64,
    /// Its rank.
    pub rank: Member,
    /// When it began, in microseconds.
    pub from_us: u64,
    /// When it ended.
    pub until_us: u64,
}

/// From when until when `member` had a vote.
fn votes(member: u64, is_learner: bool, changes: &[(u64, Change)]) -> Vec<(u64, u64)> {
    let own = || changes.iter().filter(|(_, change)| change.member == member);
    // A member that is added or promoted had no vote before.
    let is_new = own().next().is_some_and(|(_, first)| first.role != Role::Removed);
    let mut since = (!is_new && !is_learner).then_some(0);
    let mut votes = Vec::new();
    for (at_us, change) in own() {
        match change.role {
            Role::Voter => drop(since.get_or_insert(*at_us)),
            Role::Learner | Role::Removed => votes.extend(since.take().map(|from| (from, *at_us))),
        }
    }
    votes.extend(since.map(|from| (from, u64::MAX)));
    votes
}

/// Returns the number of ranks and their holders from `began_us` to `ended_us`. The number is the
/// voter count that lasted longest. `learners` are the initial non-voters.
pub fn tenures(
    members: &BTreeSet<u64>,
    learners: &BTreeSet<u64>,
    changes: &[(u64, Change)],
    began_us: u64,
    ended_us: u64,
) -> (usize, Vec<Tenure>) {
    let of = |member: &u64| {
        let votes = votes(*member, learners.contains(member), changes);
        votes.into_iter().map(|(from, until)| (from, until, *member)).collect::<Vec<_>>()
    };
    let mut votes: Vec<_> = members.iter().flat_map(of).collect();
    votes.sort_unstable_by_key(|(from, _, member)| (*from, *member));
    let ranks = usual_number(&votes, began_us, ended_us);
    let mut free_from = vec![0; ranks];
    let mut tenures = Vec::new();
    for (from_us, until_us, member) in votes {
        // A member that joins before its predecessor leaves waits for the rank.
        let place = (0..ranks).min_by_key(|rank| free_from[*rank].max(from_us));
        let Some(place) = place.filter(|place| free_from[*place] < until_us) else {
            continue;
        };
        let from_us = from_us.max(free_from[place]);
        free_from[place] = until_us;
        tenures.push(Tenure { member, rank: Member(place as u8), from_us, until_us });
    }
    (ranks, tenures)
}

/// The voter count that lasted longest, preferring counts that a budget supports.
fn usual_number(votes: &[(u64, u64, u64)], began_us: u64, ended_us: u64) -> usize {
    let turns = votes.iter().flat_map(|(from, until, _)| [*from, *until]);
    let turns = turns.chain([began_us, ended_us + 1]);
    let turns: BTreeSet<u64> = turns.filter(|at| (began_us..=ended_us + 1).contains(at)).collect();
    let mut lasted: BTreeMap<usize, u64> = BTreeMap::new();
    for (from, to) in turns.iter().zip(turns.iter().skip(1)) {
        let number = votes.iter().filter(|(since, until, _)| since <= from && from < until).count();
        *lasted.entry(number).or_default() += to - from;
    }
    let fits = |number: &usize| (3..=MAX_REPLICAS).contains(number);
    let longest = lasted.iter().max_by_key(|(number, time)| (fits(number), **time));
    longest.map_or(0, |(number, _)| *number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of ranks, and who has them from when on.
    fn ranked(
        members: &[u64],
        learners: &[u64],
        changes: &[(u64, u64, Role)],
    ) -> (usize, Vec<(u64, u8, u64)>) {
        let change = |(at, member, role): &(u64, u64, Role)| {
            (*at, Change { index: *at, member: *member, role: *role })
        };
        let changes: Vec<_> = changes.iter().map(change).collect();
        let (members, learners) = (members.iter().copied(), learners.iter().copied());
        let (ranks, tenures) =
            tenures(&members.collect(), &learners.collect(), &changes, 100, 1_100);
        (ranks, tenures.iter().map(|one| (one.member, one.rank.0, one.from_us)).collect())
    }

    const THREE: [(u64, u8, u64); 3] = [(1, 0, 0), (2, 1, 0), (3, 2, 0)];

    #[test]
    fn a_replaced_member_does_not_make_four() {
        use Role::{Removed, Voter};
        let removed_first = [(500, 2, Removed), (600, 4, Voter)];
        let wanted = [&THREE[..], &[(4, 1, 600)]].concat();
        assert_eq!(ranked(&[1, 2, 3, 4], &[], &removed_first), (3, wanted));
        // For a moment there are four.
        let added_first = [(500, 4, Voter), (520, 2, Removed)];
        let wanted = [&THREE[..], &[(4, 1, 520)]].concat();
        assert_eq!(ranked(&[1, 2, 3, 4], &[], &added_first), (3, wanted));
    }

    #[test]
    fn a_learner_has_no_rank_until_it_votes() {
        use Role::{Learner, Removed, Voter};
        assert_eq!(ranked(&[1, 2, 3, 4], &[], &[(500, 4, Learner)]), (3, THREE.to_vec()));
        assert_eq!(ranked(&[1, 2, 3, 4], &[4], &[]), (3, THREE.to_vec()));
        let promoted = [(500, 4, Learner), (700, 4, Voter), (710, 1, Removed)];
        let wanted = [&THREE[..], &[(4, 0, 710)]].concat();
        assert_eq!(ranked(&[1, 2, 3, 4], &[], &promoted), (3, wanted));
    }

    #[test]
    fn a_cluster_that_grows_has_as_many_ranks_as_for_the_longest_time() {
        use Role::Voter;
        let (ranks, tenures) = ranked(&[1, 2, 3, 4, 5], &[], &[(200, 4, Voter), (210, 5, Voter)]);
        assert_eq!((ranks, tenures.len(), tenures[4]), (5, 5, (5, 4, 210)));
        let (ranks, tenures) = ranked(&[1, 2, 3, 4, 5], &[], &[(900, 4, Voter), (910, 5, Voter)]);
        assert_eq!((ranks, tenures), (3, THREE.to_vec()));
    }
}
