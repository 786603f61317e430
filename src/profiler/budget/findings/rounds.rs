//! What leadership costs: heartbeats, their answers, rounds for reads, and commit indexes sent
//! alone.

use laconic_raft::tuning::{HeartbeatAnswers, Reads};
use laconic_raft::{Cause, Micros};
use laconic_util::words::{count, counted, time};
use serde_json::json;

use super::check::turn;
use crate::heartbeat_model::Variation;
use crate::report::Finding;
use crate::run_data::RunData;
use crate::settings::{longest_heartbeat_us, use_lease};

/// Messages of one heartbeat, its answers included.
pub fn heartbeat_with_answers(run: &RunData) -> f64 {
    let evidence = &run.evidence;
    1.0 + evidence.heartbeat_answers as f64 / (evidence.heartbeats as f64).max(1.0)
}

/// The extra heartbeats and replies in a `variation` of the run that has fewer appends.
pub fn added_heartbeats(run: &RunData, variation: Variation) -> f64 {
    if run.info.tuning.heartbeat_always {
        return 0.0;
    }
    let needed = |variation| run.evidence.needed_heartbeats(variation);
    let added = needed(variation).saturating_sub(needed(Variation::Nothing));
    added as f64 * heartbeat_with_answers(run)
}

/// Finds heartbeats to receivers that had got entries within the interval. Any append is a
/// heartbeat.
pub fn needless_heartbeats(run: &RunData) -> Finding {
    let sent = run.evidence.heartbeats;
    let needed = run.evidence.needed_heartbeats(Variation::Nothing);
    // Without requests, no append could have replaced a heartbeat.
    let is_idle = run.puts + run.reads == 0;
    let needless = if is_idle { 0 } else { sent.saturating_sub(needed) };
    let saving = needless as f64 * heartbeat_with_answers(run);
    let summary = format!(
        "{} of {} went to receivers that got entries within the interval; entries are \
         heartbeats too.",
        count(needless),
        counted(sent, "heartbeat", "heartbeats")
    );
    let changes = turn(&run.info.tuning, "heartbeat_always", false);
    Finding::saving(run, saving, changes, summary)
        .number("heartbeats", sent as f64, "messages")
        .number("needed", needed as f64, "messages")
}

/// An interval is changed only if it can be longer by this factor.
const WORTH_A_CHANGE: f64 = 1.25;

/// Finds heartbeats sent more often than failure detection within the election timeout needs.
pub fn frequent_heartbeats(run: &RunData) -> Finding {
    let (tuning, evidence) = (&run.info.tuning, &run.evidence);
    let longest_us = longest_heartbeat_us(tuning);
    let longer = longest_us as f64 / tuning.heartbeat_interval_us as f64;
    let sent = evidence.heartbeats as f64;
    let spared = if tuning.heartbeat_always {
        sent * (1.0 - 1.0 / longer)
    } else {
        let needed = evidence.needed_heartbeats(Variation::Interval(Micros(longest_us)));
        evidence.needed_heartbeats(Variation::Nothing).saturating_sub(needed) as f64
    };
    let saving = spared * heartbeat_with_answers(run);
    let summary = format!(
        "The heartbeat interval is {}. The other settings allow {}: two heartbeats per lease \
         and three per election timeout.",
        time(tuning.heartbeat_interval_us as f64),
        time(longest_us as f64)
    );
    let changes = turn(tuning, "heartbeat_interval_us", longest_us);
    let changes = changes.filter(|_| longer >= WORTH_A_CHANGE);
    Finding::saving(run, saving, changes, summary)
        .number("heartbeats", sent, "messages")
        .number("answers to them", evidence.heartbeat_answers as f64, "messages")
        .number("heartbeats spared", spared, "messages")
}

/// Finds answers to heartbeats after a quorum had answered: neither commit nor lease moved.
pub fn surplus_answers(run: &RunData) -> Finding {
    let surplus = run.evidence.surplus_answers;
    let summary = format!(
        "{} to heartbeats came after a quorum had answered a heartbeat at most half an interval \
         older. Neither a commit nor the lease needed them.",
        counted(surplus, "answer", "answers")
    );
    let quorum = json!(HeartbeatAnswers::Quorum);
    let changes = turn(&run.info.tuning, "heartbeat_answers", quorum);
    Finding::saving(run, surplus as f64, changes, summary)
        .number("answers to heartbeats", run.evidence.heartbeat_answers as f64, "messages")
        .number("beyond the quorum", surplus as f64, "messages")
}

/// Finds rounds that ask a quorum whether this leader still leads, where a lease would be enough.
pub fn confirm_rounds(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let rounds = run.ledger.charged(Cause::Confirm);
    let summary = format!(
        "{} confirmed leadership for {}. A lease, renewed by batches and heartbeats, would avoid \
         them if clock drift is bounded.",
        counted(rounds, "message", "messages"),
        counted(run.reads, "read", "reads")
    );
    if tuning.reads == Reads::Lease {
        // With leases on, rounds come from a leader that has no lease yet, or lost it.
        return Finding::nothing(summary);
    }
    let mut leased = tuning.clone();
    use_lease(&mut leased);
    let settings = ["reads", "promise_us", "lease_margin_us", "check_quorum"];
    let changes = settings.map(|setting| turn(tuning, setting, json!(leased)[setting].take()));
    let added = added_heartbeats(run, Variation::Without(Cause::Confirm));
    let saving = rounds as f64 - added;
    Finding::saving(run, saving, changes.into_iter().flatten(), summary)
        .number("heartbeats instead", added, "messages")
        .number("reads", run.reads as f64, "reads")
        .number("messages for them", rounds as f64, "messages")
}

/// Finds messages that bring nothing but a new commit index.
pub fn commit_messages(run: &RunData) -> Finding {
    let commits = run.ledger.charged(Cause::Commit);
    let summary = format!(
        "{} only announced a new commit index or acknowledged one. The next append or heartbeat \
         could carry it.",
        counted(commits, "message", "messages")
    );
    let changes = turn(&run.info.tuning, "eager_commit", false);
    let added = added_heartbeats(run, Variation::Without(Cause::Commit));
    Finding::saving(run, commits as f64 - added, changes, summary)
        .number("heartbeats instead", added, "messages")
        .number("messages", commits as f64, "messages")
}
