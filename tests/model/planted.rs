//! Would the explorer find a fault? Bugs of the core, planted one at a time. In the project there
//! is nothing to find, so this is only run in the copy that has them (`tests/README.md`).

use laconic_raft::tuning::FanOut::{self, Star, Thrifty};

use crate::bounds::Bounds;
use crate::explore::explore;
use crate::with_bug::with_bug;
use crate::{from_a_leader, under_a_lease, with_announcements, without_pre_votes};

/// Starts with a leader and no pre-votes, and allows `terms` terms and `timeouts` timeouts.
fn terms(fan_out: FanOut, terms: u64, timeouts: u8) -> Bounds {
    Bounds { pre_vote: false, terms, timeouts, ..from_a_leader(fan_out) }
}

/// The bugs, in which bounds each is looked for, and what is found broken.
fn bugs() -> Vec<(&'static str, Bounds, &'static str)> {
    let fresh = || without_pre_votes(Star);
    let two_terms = || terms(Star, 2, 1);
    let three_terms = || terms(Thrifty, 3, 2);
    let read = || Bounds { reads: 1, ..two_terms() };
    let leased = || Bounds { timeouts: 3, ..under_a_lease(Thrifty) };
    let drains = || Bounds { drains: true, proposals: 2, timeouts: 1, ..from_a_leader(Thrifty) };
    // Larger puts: or the first append of a term would reach back to where all agree (R15).
    let large = |bounds| Bounds { large_puts: true, ..bounds };
    let figure_8 = || Bounds { large_puts: true, ..terms(Thrifty, 4, 3) };
    let dies = |bounds| Bounds { restarts: 1, ..bounds };
    vec![
        ("vote_forgotten", fresh(), "both elected in term 1"),
        ("own_vote_forgotten", fresh(), "both elected in term 1"),
        ("log_compared_by_length", three_terms(), "without committed entry"),
        ("log_not_compared", two_terms(), "without committed entry"),
        ("no_taken_for_yes", two_terms(), "without committed entry"),
        ("vote_of_old_term_counted", three_terms(), "without committed entry"),
        ("promise_ignored", leased(), "answers a read from commit"),
        ("old_leader_obeyed", two_terms(), "does not hold them"),
        ("answer_of_old_term_counted", three_terms(), "which it has not accepted"),
        ("shared_ack_of_refused", drains(), "does not hold them"),
        ("ack_of_own_last", large(three_terms()), "does not hold them"),
        ("heartbeat_unchecked", from_a_leader(Star), "committed outside the log"),
        ("truncates_matching", large(fresh()), "does not hold them"),
        ("truncates_to_append", two_terms(), "does not hold them"),
        ("commit_past_checked", large(three_terms()), "commits another entry"),
        ("refusal_taken_for_match", large(two_terms()), "does not hold them"),
        ("counted_when_sent", fresh(), "does not hold them"),
        ("old_term_counted", figure_8(), "without committed entry"),
        ("lease_from_receipt", leased(), "answers a read from commit"),
        ("read_before_opening", read(), "answers a read from commit"),
        ("read_without_proof", read(), "answers a read from commit"),
        ("read_of_older_round", read(), "answers a read from commit"),
        ("vote_not_stored", dies(fresh()), "both elected in term 1"),
        ("own_copy_counted_at_once", dies(two_terms()), "without committed entry"),
        ("follower_commits_before_sync", dies(with_announcements()), "without committed entry"),
    ]
}

#[test]
#[ignore = "only in the copy that has the bugs"]
fn planted_bugs_are_found_by_short_ways() {
    for (bug, bounds, what) in bugs() {
        let explored = with_bug(bug, || explore(&bounds));
        let broken = explored.broken.unwrap_or_else(|| panic!("{bug}, {bounds}: not found"));
        let (states, steps) = (explored.states, broken.story.len());
        println!("| `{bug}` | {bounds} | {states} | {steps} | {} |", broken.what);
        assert!(broken.what.contains(what), "{bug}, {bounds}: {broken}");
    }
}
