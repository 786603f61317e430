//! Findings: possible savings and the knobs that achieve them. Each check reports its numbers, a
//! suggested change and the expected saving. `laconic budget --verify` compares that with reruns.

mod batching;
mod check;
mod disks;
mod elections;
mod losses;
mod rounds;

use super::report::{Finding, FindingVerdict, LimitRow, Number};
use super::run_data::RunData;
use super::words::{capital, limit as limit_in_words, limited};
use batching::{catch_up, chain_instead, short_linger, small_batches, wide_fan_out};
use check::{Check, make};
use disks::{shared_syncs, slow_disk, waits_for_disks};
use elections::{disrupted_leaders, split_votes};
use losses::{dead_letters, early_resends, needed_resends, rejections};
use rounds::{
    commit_messages, confirm_rounds, frequent_heartbeats, needless_heartbeats, surplus_answers,
};

/// Every check: its name in JSON, its title, and its function.
const CHECKS: [(&str, &str, Check); 16] = [
    (
        "needless_heartbeats",
        "Heartbeats go to followers that just received entries",
        needless_heartbeats,
    ),
    (
        "frequent_heartbeats",
        "Heartbeats are more frequent than the timeouts require",
        frequent_heartbeats,
    ),
    ("surplus_answers", "More followers answer heartbeats than a quorum needs", surplus_answers),
    ("confirm_rounds", "A lease would save the messages for reads", confirm_rounds),
    ("commit_messages", "Some messages carry only a commit index", commit_messages),
    ("wide_fan_out", "Batches go to more followers than a quorum needs", wide_fan_out),
    ("chain_instead", "A chain would save messages but add latency", chain_instead),
    ("small_batches", "The batch size limit splits batches", small_batches),
    ("short_linger", "Waiting longer would merge batches", short_linger),
    ("catch_up", "Catch-up messages are sent too early", catch_up),
    ("early_resends", "Messages are resent too early", early_resends),
    ("needed_resends", "Lost messages are resent", needed_resends),
    ("dead_letters", "Messages go to dead or unreachable replicas", dead_letters),
    ("rejections", "Rejected appends and probes", rejections),
    ("split_votes", "Elections end without a winner", split_votes),
    ("disrupted_leaders", "Candidates disrupt a working leader", disrupted_leaders),
];

/// Checks of runs whose replicas have disks.
const DISK_CHECKS: [(&str, &str, Check); 3] = [
    ("slow_disk", "One disk is slower than the others", slow_disk),
    ("shared_syncs", "Larger batches would save syncs", shared_syncs),
    ("waits_for_disks", "Puts wait for disk syncs", waits_for_disks),
];

/// All findings except the budget's: the largest saving first, then what happened, then the rest in
/// the order of the checks.
pub fn findings(run: &RunData) -> Vec<Finding> {
    let find = |(name, title, check)| make(run, name, title, check);
    let of_disks = DISK_CHECKS.into_iter().filter(|_| run.disks.syncs > 0);
    let mut findings: Vec<Finding> = CHECKS.into_iter().chain(of_disks).map(find).collect();
    let rank = |finding: &Finding| match finding.verdict {
        FindingVerdict::Found => 0,
        FindingVerdict::Nothing => 1,
        FindingVerdict::TooLittle => 2,
    };
    findings.sort_by(|one, other| {
        let saves = other.expected_saving.total_cmp(&one.expected_saving);
        rank(one).cmp(&rank(other)).then(saves)
    });
    findings
}

/// The finding that limits were exceeded.
pub fn exceeded(limits: &[LimitRow]) -> Finding {
    let over: Vec<&LimitRow> = limits.iter().filter(|limit| limit.exceeded).collect();
    let words = over.iter().map(|limit| {
        let spent = limited(limit.name, limit.spent.unwrap_or_default());
        let allowed = limited(limit.name, limit.allowed);
        format!("{}: {spent} spent, {allowed} allowed.", capital(&limit_in_words(limit.name)))
    });
    let (verdict, summary) = match (over.is_empty(), limits.is_empty()) {
        (false, _) => (FindingVerdict::Found, words.collect::<Vec<String>>().join(" ")),
        (true, false) => (FindingVerdict::Nothing, "No limit is exceeded.".to_owned()),
        (true, true) => (FindingVerdict::Nothing, "No limits are stated.".to_owned()),
    };
    let number = |limit: &&LimitRow| {
        let value = limit.spent.unwrap_or_default() - limit.allowed;
        let text = format!("{} over", limited(limit.name, value));
        Number { name: limit.name, value, unit: "over", text }
    };
    Finding {
        name: "budget_exceeded",
        title: "Budget exceeded",
        verdict,
        summary,
        numbers: over.iter().map(number).collect(),
        changes: Vec::new(),
        advice: None,
        expected_saving: 0.0,
        too_quiet: false,
    }
}
