//! When a follower may commit what its leader has announced.

use std::sync::Arc;

use super::*;
use crate::{Loss, Stored};

/// A follower in term 2, with one synced entry of term 1 and two of term 2.
fn follower(joined_in: u32) -> Raft {
    let mut stored = Stored { term: 2, joined_in, ..Stored::default() };
    for term in [1, 2, 2] {
        stored.log.push(Entry { term, command: Arc::default() });
    }
    let mut raft = Raft::restore(Member(0), 3, course(), 0, Micros(0), stored);
    raft.manage();
    raft
}

fn commit_after(mut raft: Raft, announced: Index) -> Index {
    raft.commit_announced(Micros(0), announced, &mut Vec::new());
    raft.commit()
}

#[test]
fn r93_a_follower_commits_only_synced_and_announced_entries_of_its_term() {
    let mut raft = follower(0);
    raft.core.log.push(Entry { term: 2, command: Arc::default() });
    assert_eq!([1, 2, 3, 4].map(|index| commit_after(raft.clone(), index)), [0, 2, 3, 3]);
}

#[test]
fn r93_a_joining_starting_damaged_or_diverged_follower_commits_nothing() {
    let mut starting = follower(0);
    starting.begin_vote_restriction(Micros(0), false);
    starting.take_unstored();
    starting.on_stored(Micros(0), &mut Vec::new());
    assert_eq!(starting.synced_through(), Some(3));

    let mut damaged = follower(0);
    damaged.recover_from(Loss { through: Loss::end_of_term(2), fragments: Vec::new() });
    let mut diverged = follower(0);
    diverged.core.has_diverged = true;

    for raft in [follower(5), starting, damaged, diverged] {
        assert_eq!(commit_after(raft, 3), 0);
    }
}
