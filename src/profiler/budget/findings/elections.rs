//! What elections cost beyond the one that every run needs.

use laconic_raft::Cause;
use laconic_util::words::{counted, time};

use super::check::turn;
use crate::report::Finding;
use crate::run_data::RunData;

/// Messages of one election: everyone is asked and answers, twice with pre-votes.
fn messages_an_election(run: &RunData) -> u64 {
    let asked_and_answered = 2 * (run.info.replicas as u64 - 1);
    if run.info.tuning.pre_vote { 2 * asked_and_answered } else { asked_and_answered }
}

fn campaign_messages(run: &RunData) -> u64 {
    run.ledger.charged(Cause::Campaign) + run.ledger.charged(Cause::Retry)
}

/// Finds elections that failed because several candidates ran at once.
pub fn split_votes(run: &RunData) -> Finding {
    let (tuning, evidence) = (&run.info.tuning, &run.evidence);
    let stood = if tuning.pre_vote { evidence.pre_candidacies } else { evidence.candidacies };
    let in_vain = stood.saturating_sub(evidence.elections);
    let spent = campaign_messages(run);
    let saving = spent.saturating_sub(evidence.elections * messages_an_election(run)) as f64;
    let spread_us = tuning.election_timeout_max_us - tuning.election_timeout_min_us;
    let summary = format!(
        "{} for {} won; election timeouts vary by up to {}.",
        counted(stood, "campaign", "campaigns"),
        counted(evidence.elections, "election", "elections"),
        time(spread_us as f64)
    );
    // A spread of a third of the shortest timeout is enough for usual clusters.
    let enough_us = tuning.election_timeout_min_us / 3;
    let to = tuning.election_timeout_min_us * 3 / 2;
    let narrow = in_vain > 0 && spread_us < enough_us;
    let changes = turn(tuning, "election_timeout_max_us", to).filter(|_| narrow);
    Finding::saving(run, saving, changes, summary)
        .number("campaigns in vain", in_vain as f64, "campaigns")
        .number("messages for elections", spent as f64, "messages")
}

/// Finds leaders that were deposed although there was no other leader.
pub fn disrupted_leaders(run: &RunData) -> Finding {
    let (tuning, disrupted) = (&run.info.tuning, run.evidence.disrupted);
    let leaders = counted(disrupted, "leader was", "leaders were");
    let summary = format!("{leaders} deposed by a higher term that had no leader.");
    if disrupted == 0 {
        return Finding::nothing(summary);
    }
    let saving = campaign_messages(run).saturating_sub(messages_an_election(run)) as f64;
    let promise_us = tuning.promise_us.max(tuning.heartbeat_interval_us);
    let changes = [
        turn(tuning, "pre_vote", true),
        turn(tuning, "promise_us", promise_us),
        // Otherwise a leader without a quorum renews promises that block elections (rule R24).
        turn(tuning, "check_quorum", true),
    ];
    let changes = changes.into_iter().flatten().filter(|_| !tuning.pre_vote);
    let found = Finding::saving(run, saving, changes, summary).or_noted();
    found.number("disrupted", disrupted as f64, "leaders")
}
