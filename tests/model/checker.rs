//! Model checking: explores every state of a small cluster of real cores, within bounds.
//! `tests/README.md` describes the method and its limits.
//!
//! The explorer is our own. `stateright` would bring its own actors, its own network and its own
//! timers, and the core has none of these: it is one function over state, time and input. What is
//! left is a list of states (`explore`) and what replicas are and do (`cluster`, `node`), less than
//! the adapter would be, and the things that matter here are easier to say directly: clocks that
//! each replica owns or that run at stated rates, messages that may always come again, and which
//! state can do all that another can.

mod bounds;
mod cluster;
mod explore;
mod ghost;
mod keeping;
mod kept;
mod node;
mod planted;
mod story;
#[path = "../planted/with_bug.rs"]
mod with_bug;

use laconic_raft::Mark;
use laconic_raft::tuning::FanOut::{self, Broadcast, Chain, Star, Thrifty};
use laconic_raft::tuning::Reads;

use bounds::{Bounds, Clocks, Start, Trips};
use cluster::Seen;
use explore::{Explored, clusters, explore};

const FAN_OUTS: [FanOut; 4] = [Broadcast, Star, Thrifty, Chain];

/// Explores within `bounds`, fails on what is broken and if it does not come to the end, and prints
/// how many states there are.
fn check(bounds: &Bounds) -> Explored {
    let explored = explore(bounds);
    println!("{bounds}: {explored}");
    if let Some(broken) = &explored.broken {
        panic!("{bounds}: {broken}");
    }
    assert!(!explored.cut_off, "{bounds}: not explored to the end");
    explored
}

/// An exploration that has not seen what it is for has shown nothing.
#[track_caller]
fn must_have_happened(explored: &Explored, seen: &[Seen], marks: &[Mark]) {
    for what in seen {
        assert!(explored.seen.contains(what), "never seen: {what:?}, in {explored}");
    }
    for mark in marks {
        assert!(explored.marks.contains(*mark), "never taken: {}, in {explored}", mark.name());
    }
}

/// Clocks whose rates differ by less than the lease's margin of 7 %: the leader's is slow.
const WITHIN: Clocks = Clocks::Shared { rates_ppm: [970_000, 1_030_000, 1_030_000, 1_030_000] };

/// Clocks whose rates differ by more than that.
const BEYOND: Clocks = Clocks::Shared { rates_ppm: [900_000, 1_100_000, 1_100_000, 1_100_000] };

/// From a leader of term 1 to one of term 2: a put, a read, or both, while timers run out.
fn from_a_leader(fan_out: FanOut) -> Bounds {
    Bounds { fan_out, start: Start::Elected, ..Bounds::default() }
}

/// A read under a lease, asked for at any time while clocks run.
fn under_a_lease(fan_out: FanOut) -> Bounds {
    Bounds { reads_by: Reads::Lease, clocks: WITHIN, reads: 1, ..from_a_leader(fan_out) }
}

/// From the very beginning to a leader of term 2. Nobody asks for pre-votes, so there are no
/// promises.
fn without_pre_votes(fan_out: FanOut) -> Bounds {
    Bounds { fan_out, pre_vote: false, ..Bounds::default() }
}

fn is_to_few(fan_out: FanOut) -> bool {
    matches!(fan_out, Thrifty | Chain)
}

/// What must be seen where one leader follows another.
const ANOTHER_LEADER: [Seen; 4] =
    [Seen::TwoLeaders, Seen::DeposedByQuorum, Seen::PutCommitted, Seen::Truncated];

/// The branches that must be taken there, if there are pre-votes.
const ANOTHER_LEADER_MARKS: [Mark; 4] = [
    Mark::OldTermCommitted,
    Mark::HintShowedAgreement,
    Mark::PreVoteRefusedByPromise,
    Mark::AppendOfLowerTerm,
];

#[test]
fn an_election_and_a_put_from_the_very_beginning() {
    for fan_out in FAN_OUTS {
        let explored = check(&Bounds { fan_out, timeouts: 1, ..Bounds::default() });
        must_have_happened(&explored, &[Seen::Elected, Seen::PutCommitted], &[]);
    }
}

fn check_two_elections(fan_outs: &[FanOut]) {
    for &fan_out in fan_outs {
        let seen = [Seen::Elected, Seen::ElectedInTerm2, Seen::TwoLeaders, Seen::Truncated];
        let explored = check(&without_pre_votes(fan_out));
        must_have_happened(&explored, &seen, &[Mark::VoteRefusedAsGiven]);
    }
}

#[test]
fn two_elections_from_the_very_beginning_without_pre_votes() {
    check_two_elections(&[Thrifty]);
}

#[test]
#[ignore = "slow"]
fn slow_two_elections_from_the_very_beginning_without_pre_votes() {
    check_two_elections(&[Star, Thrifty, Chain]);
}

#[test]
#[ignore = "slow"]
fn slow_a_second_leader_and_a_put_on_clocks_that_run_as_they_like() {
    for fan_out in FAN_OUTS {
        let bounds = from_a_leader(fan_out);
        let explored = check(&Bounds { proposals: 1 + u8::from(is_to_few(fan_out)), ..bounds });
        must_have_happened(&explored, &ANOTHER_LEADER, &ANOTHER_LEADER_MARKS);
    }
}

/// A slow follower is left out of quorums (R26). Round trips as they are measured tell states
/// apart, and one that is always slow does not.
#[test]
#[ignore = "slow"]
fn slow_a_second_leader_where_a_follower_is_slow() {
    for fan_out in FAN_OUTS {
        for slow in [Trips::Slow(1), Trips::Slow(2)] {
            let explored = check(&Bounds { trips: slow, ..from_a_leader(fan_out) });
            must_have_happened(&explored, &ANOTHER_LEADER, &ANOTHER_LEADER_MARKS);
        }
    }
    for fan_out in [Thrifty, Chain] {
        let explored = check(&Bounds { trips: Trips::Measured, ..from_a_leader(fan_out) });
        must_have_happened(&explored, &ANOTHER_LEADER, &ANOTHER_LEADER_MARKS);
    }
}

#[test]
#[ignore = "slow"]
fn slow_a_read_that_asks_a_quorum_while_another_leader_is_elected() {
    for fan_out in FAN_OUTS {
        let bounds = Bounds { pre_vote: false, reads: 1, timeouts: 1, ..from_a_leader(fan_out) };
        let explored = check(&bounds);
        let seen = [Seen::TwoLeaders, Seen::Deposed, Seen::ReadServed];
        must_have_happened(&explored, &seen, &[Mark::ReadsReleasedByRound]);
    }
}

/// A read under a lease, on clocks within the margin.
fn check_leases(fan_out: FanOut) {
    let marks = [Mark::ReadUnderLease, Mark::LeaseLapsed];
    let seen = [Seen::ReadServed, Seen::PutCommitted];
    must_have_happened(&check(&under_a_lease(fan_out)), &seen, &marks);
    // Far enough for another leader; to everyone without a put, or there would be too many.
    let proposals = is_to_few(fan_out).into();
    let explored = check(&Bounds { timeouts: 3, proposals, ..under_a_lease(fan_out) });
    let seen = [Seen::TwoLeaders, Seen::Deposed, Seen::ReadServed];
    must_have_happened(&explored, &seen, &[Mark::ReadUnderLease]);
}

#[test]
#[ignore = "slow"]
fn slow_a_read_under_a_lease_on_clocks_within_the_margin() {
    [Star, Thrifty, Chain].into_iter().for_each(check_leases);
}

/// Apart from the others, since it has half of all their states.
#[test]
#[ignore = "slow"]
fn slow_a_read_under_a_lease_where_appends_are_broadcast() {
    check_leases(Broadcast);
}

/// The properties are no empty words: where the one assumption of leases does not hold, the
/// explorer finds the stale read.
#[test]
fn clocks_beyond_the_margin_break_a_lease_and_the_explorer_says_how() {
    for fan_out in [Broadcast, Star] {
        let bounds = Bounds { clocks: BEYOND, ..under_a_lease(fan_out) };
        let explored = explore(&bounds);
        println!("{bounds}: {explored}");
        let broken = explored.broken.expect("a lease that outlives its promise");
        println!("{broken}");
        assert!(broken.what.contains("answers a read from commit"), "{broken}");
        assert!(broken.story.len() <= 20, "a shortest way: {broken}");
    }
}

/// With three replicas f is 1, and a chain has one hop. With four it has two.
#[test]
#[ignore = "slow"]
fn slow_a_chain_of_two_hops() {
    let bounds = Bounds { members: 4, ..from_a_leader(Chain) };
    let seen = [Seen::PutCommitted, Seen::Deposed];
    let marks = [Mark::AppendRelayed, Mark::ChainAcknowledged, Mark::RelayOverdue];
    must_have_happened(&check(&bounds), &seen, &marks);
}

/// All replicas have disks, and one may crash and restart at any time: a follower, a candidate, or
/// a leader that has sent entries before storing them.
#[test]
#[ignore = "slow"]
fn slow_a_second_leader_where_a_replica_dies_and_comes_back() {
    for fan_out in [Broadcast, Star] {
        let bounds = Bounds { restarts: 1, timeouts: 1, ..from_a_leader(fan_out) };
        let seen = [Seen::LeaderRestarted, Seen::ElectedInTerm2, Seen::PutCommitted];
        must_have_happened(&check(&bounds), &seen, &[]);
    }
    let bounds = Bounds { restarts: 1, proposals: 0, ..without_pre_votes(Thrifty) };
    let seen = [Seen::ElectedInTerm2, Seen::LeaderRestarted];
    must_have_happened(&check(&bounds), &seen, &[Mark::VoteRefusedAsGiven]);
}

/// Any replica may truncate its log at any time. A leader's snapshot may arrive late, repeatedly or
/// never, also at a follower that does not need it.
fn with_a_snapshot() -> Bounds {
    Bounds { snapshots: 1, timeouts: 1, pre_vote: false, ..from_a_leader(Thrifty) }
}

const SNAPSHOTS: [Seen; 3] = [Seen::SnapshotNeeded, Seen::SnapshotInstalled, Seen::ElectedInTerm2];

#[test]
#[ignore = "slow"]
fn slow_a_second_leader_where_logs_are_truncated_and_snapshots_installed() {
    must_have_happened(&check(&Bounds { proposals: 2, ..with_a_snapshot() }), &SNAPSHOTS, &[]);
    must_have_happened(&check(&Bounds { restarts: 1, ..with_a_snapshot() }), &SNAPSHOTS, &[]);
}

#[test]
#[ignore = "slow: tests/README.md"]
fn medium_bounds_with_snapshots() {
    let all = [
        Bounds { snapshots: 2, proposals: 2, ..with_a_snapshot() },
        Bounds { timeouts: 2, pre_vote: true, ..with_a_snapshot() },
        Bounds { restarts: 1, proposals: 2, ..with_a_snapshot() },
    ];
    all.iter().for_each(|bounds| must_have_happened(&check(bounds), &SNAPSHOTS, &[]));
}

/// A leader may announce its synced entries to either follower at any time (R93).
fn with_announcements() -> Bounds {
    Bounds { announcements: 1, timeouts: 1, pre_vote: false, ..from_a_leader(Thrifty) }
}

#[test]
fn a_follower_commits_before_its_leader_while_a_read_waits() {
    let explored =
        check(&Bounds { announcements: 2, reads: 1, timeouts: 0, ..with_announcements() });
    must_have_happened(&explored, &[Seen::CommittedEarly, Seen::ReadServed], &[]);
}

fn check_early_commits(bounds: &Bounds) {
    must_have_happened(&check(bounds), &[Seen::CommittedEarly, Seen::ElectedInTerm2], &[]);
}

#[test]
#[ignore = "slow"]
fn slow_a_second_leader_where_a_follower_commits_early() {
    check_early_commits(&with_announcements());
    check_early_commits(&Bounds { restarts: 1, ..with_announcements() });
}

/// `star` sends each batch to both followers, as a leader does for the third copy.
#[test]
#[ignore = "takes minutes: tests/README.md"]
fn medium_bounds_with_announcements() {
    check_early_commits(&Bounds { reads: 1, ..with_announcements() });
    check_early_commits(&Bounds { proposals: 2, ..with_announcements() });
    check_early_commits(&Bounds { fan_out: Star, ..with_announcements() });
}

fn check_shared_acknowledgements(fan_outs: &[FanOut]) {
    for &fan_out in fan_outs {
        let bounds = Bounds { drains: true, timeouts: 1, ..from_a_leader(fan_out) };
        let bounds = Bounds { proposals: 1 + u8::from(is_to_few(fan_out)), ..bounds };
        must_have_happened(&check(&bounds), &[Seen::PutCommitted], &[]);
    }
}

#[test]
fn acknowledgements_that_are_shared_by_what_one_drain_brings() {
    check_shared_acknowledgements(&[Star]);
}

#[test]
#[ignore = "slow"]
fn slow_acknowledgements_that_are_shared_by_what_one_drain_brings() {
    check_shared_acknowledgements(&FAN_OUTS);
}

/// The reductions are sound: with and without them, replicas reach the same states after as few
/// timeouts.
#[test]
#[ignore = "slow"]
fn slow_omitted_steps_reach_no_other_states() {
    let one = |fan_out| Bounds { timeouts: 1, ..from_a_leader(fan_out) };
    let all = [
        Bounds { timeouts: 1, ..Bounds::default() },
        Bounds { timeouts: 1, forgetful: true, ..Bounds::default() },
        Bounds { proposals: 0, ..one(Broadcast) },
        Bounds { proposals: 0, pre_vote: false, ..one(Star) },
        one(Thrifty),
        Bounds { proposals: 0, pre_vote: false, reads: 1, ..one(Chain) },
        Bounds { proposals: 0, ..under_a_lease(Thrifty) },
        Bounds { drains: true, timeouts: 0, ..one(Star) },
    ];
    for bounds in all {
        let (few, found) = clusters(&bounds);
        let (plain, all_found) =
            clusters(&Bounds { reduced: false, forgetful: false, ..bounds.clone() });
        println!("{bounds}: {found} instead of {all_found} states, {} clusters", few.len());
        assert!(found < all_found, "{bounds}: nothing is left out");
        assert!(few == plain, "{bounds}: other clusters, or after more timeouts");
    }
}

/// A second leader, and two puts.
fn check_two_puts(fan_out: FanOut) {
    let two_puts = check(&Bounds { proposals: 2, ..from_a_leader(fan_out) });
    must_have_happened(&two_puts, &ANOTHER_LEADER, &ANOTHER_LEADER_MARKS);
}

/// Apart from the others, since it has half of all their states.
#[test]
#[ignore = "takes minutes: tests/README.md"]
fn medium_bounds_where_appends_are_broadcast() {
    check_two_puts(Broadcast);
}

#[test]
#[ignore = "takes minutes: tests/README.md"]
fn medium_bounds() {
    [Star, Thrifty, Chain].into_iter().for_each(check_two_puts);
    for fan_out in [Star, Thrifty, Chain] {
        let fresh = check(&Bounds { proposals: 2, ..without_pre_votes(fan_out) });
        must_have_happened(&fresh, &[Seen::ElectedInTerm2, Seen::Truncated], &[]);
    }
    for fan_out in [Thrifty, Chain] {
        check(&Bounds { proposals: 2, trips: Trips::Measured, ..from_a_leader(fan_out) });
    }
    // With three replicas a chain is what `thrifty` is.
    check(&Bounds { proposals: 2, reads: 1, ..from_a_leader(Thrifty) });
    check(&Bounds { proposals: 2, timeouts: 3, ..under_a_lease(Thrifty) });
}

#[test]
#[ignore = "takes minutes: tests/README.md"]
fn medium_bounds_where_replicas_die_and_come_back() {
    let one = check(&Bounds { restarts: 1, ..from_a_leader(Thrifty) });
    must_have_happened(&one, &[Seen::LeaderRestarted, Seen::TwoLeaders], &ANOTHER_LEADER_MARKS);
    let leased = check(&Bounds { restarts: 1, ..under_a_lease(Thrifty) });
    must_have_happened(&leased, &[Seen::LeaderRestarted, Seen::ReadServed], &[]);
    let all = check(&Bounds { restarts: 3, timeouts: 1, ..from_a_leader(Thrifty) });
    must_have_happened(&all, &[Seen::LeaderRestarted], &[]);
}

#[test]
#[ignore = "takes 20 minutes in a release build, and 9 GB: tests/README.md"]
fn large_bounds() {
    for fan_out in [Star, Broadcast] {
        check(&Bounds { reads: 1, ..from_a_leader(fan_out) });
        check(&Bounds { proposals: 2, forgetful: true, ..without_pre_votes(fan_out) });
        check(&Bounds { proposals: 2, timeouts: 1, ..under_a_lease(fan_out) });
        check(&Bounds { proposals: 2, reads: 1, timeouts: 1, ..from_a_leader(fan_out) });
    }
    check(&Bounds { proposals: 2, forgetful: true, ..Bounds::default() });
}
