//! What a replay cannot predict for a given cluster and load.

use laconic_mvcc::control::is_early_commit_worthwhile;
use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};

use super::clients::{has_bursts, sends_much_at_once};
use super::observed::ObservedCluster;

/// Whether a follower gains so little from early commits that a real leader, whose measurements
/// vary, would turn them on and off (rule R93).
fn early_commits_barely_pay(replay: &Replay) -> bool {
    let pay_with_links = |factor: f64| {
        replay.links.iter().all(|(&(one, other), link)| {
            let follower = if one == replay.leader { other } else { one };
            let round_trip = Micros((link.round_trips.median().0 as f64 * factor) as u64);
            let sync = replay.machines[follower].disk.syncs.median();
            ![one, other].contains(&replay.leader) || is_early_commit_worthwhile(round_trip, sync)
        })
    };
    replay.machines.len() == 3 && pay_with_links(1.25) && !pay_with_links(0.75)
}

/// What the `replay` of a changed cluster cannot predict, whatever the change is. The sizes of the
/// errors are from `benches/serve/run what_if`.
pub fn blind_spots(
    observed: &ObservedCluster,
    replay: &Replay,
    result: &ReplayResult,
) -> Vec<&'static str> {
    let spots = [
        (true, "A replay has no CPU that could be saturated."),
        (result.is_unsettled, "The load is too heavy to replay until the leader has settled."),
        (
            replay.load.clients.len() > 1,
            "Waiting clients share batches when they happen to send in step, so the messages and \
             syncs can be a third off.",
        ),
        (
            has_bursts(&replay.load),
            "A burst can be cut into more or fewer batches, so the messages and syncs can be a \
             fifth off.",
        ),
        (
            sends_much_at_once(&replay.load),
            "The p99 has only an estimate of how long TCP delays bursts and large values.",
        ),
        (
            early_commits_barely_pay(replay),
            "At this distance a follower commits before its leader only at times, so the median \
             can be a quarter off.",
        ),
        (
            !observed.has_all_links,
            "Some links were not measured, and are estimated from the leader's.",
        ),
    ];
    spots.into_iter().filter_map(|(applies, spot)| applies.then_some(spot)).collect()
}
