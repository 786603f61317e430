//! Findings: possible savings and the settings that achieve them. Each check reports its numbers, a
//! suggested change and an estimate of the saving. `laconic budget` then measures it with reruns.

mod batching;
mod check;
mod disks;
mod elections;
mod losses;
mod rounds;

use laconic_util::words::{capital, limit as limit_in_words, limited};

use super::report::{Finding, LimitRow, Number};
use super::run_data::RunData;
use batching::{ADDED_DELAY, ADDED_WAIT, with_batches};
pub use check::MIN_MESSAGES;
use check::{Check, make};

/// The checks of every run.
const CHECKS: [Check; 16] = [
    Check {
        name: "needless_heartbeats",
        subject: "Heartbeats beside entries",
        title: "Heartbeats go to followers that just received entries",
        price: "That delays nothing.",
        find: rounds::needless_heartbeats,
    },
    Check {
        name: "frequent_heartbeats",
        subject: "The heartbeat interval",
        title: "Heartbeats are more frequent than the timeouts require",
        price: "Lost heartbeats then cause an election more often.",
        find: rounds::frequent_heartbeats,
    },
    Check {
        name: "surplus_answers",
        subject: "Answers to heartbeats",
        title: "More followers answer heartbeats than a quorum needs",
        price: "The leader then notices a dead follower later.",
        find: rounds::surplus_answers,
    },
    Check {
        name: "confirm_rounds",
        subject: "Messages for reads",
        title: "A lease would save the messages for reads",
        price: "Reads then rely on bounded clock drift.",
        find: rounds::confirm_rounds,
    },
    Check {
        name: "commit_messages",
        subject: "Notices of commits",
        title: "Some messages carry only a commit index",
        price: "Followers then apply an entry later.",
        find: rounds::commit_messages,
    },
    Check {
        name: "wide_fan_out",
        subject: "The receivers of a batch",
        title: "Batches go to more followers than a quorum needs",
        price: "A lost message then delays its batch.",
        find: |run| with_batches(run, batching::wide_fan_out),
    },
    Check {
        name: "chain_instead",
        subject: "The route of a batch",
        title: "A chain would save messages but add latency",
        price: "Puts then take longer.",
        find: |run| with_batches(run, batching::chain_instead),
    },
    Check {
        name: "small_batches",
        subject: "The size of batches",
        title: "The batch size limit splits batches",
        price: "A lost message then delays more puts.",
        find: |run| with_batches(run, batching::small_batches),
    },
    Check {
        name: "short_linger",
        subject: "The wait before a batch",
        title: "Waiting longer would merge batches",
        price: "Puts then take longer.",
        find: |run| with_batches(run, batching::short_linger),
    },
    Check {
        name: "catch_up",
        subject: "Catch-up messages",
        title: "Catch-up messages are sent too early",
        price: "Followers outside the quorum then lag further behind.",
        find: batching::catch_up,
    },
    Check {
        name: "early_resends",
        subject: "The resend timeout",
        title: "Messages are resent too early",
        price: "A lost message is then resent later.",
        find: losses::early_resends,
    },
    Check {
        name: "needed_resends",
        subject: "Lost messages",
        title: "Lost messages are resent",
        price: "",
        find: losses::needed_resends,
    },
    Check {
        name: "dead_letters",
        subject: "Messages to unreachable replicas",
        title: "Messages go to dead or unreachable replicas",
        price: "A replica that returns is then noticed later.",
        find: losses::dead_letters,
    },
    Check {
        name: "rejections",
        subject: "Rejected appends",
        title: "Rejected appends and probes",
        price: "",
        find: losses::rejections,
    },
    Check {
        name: "split_votes",
        subject: "Split votes",
        title: "Elections end without a winner",
        price: "A failover can then take longer.",
        find: elections::split_votes,
    },
    Check {
        name: "disrupted_leaders",
        subject: "Needless elections",
        title: "Candidates disrupt a working leader",
        price: "An election then takes one more round trip.",
        find: elections::disrupted_leaders,
    },
];

/// Checks of runs whose replicas have disks.
const DISK_CHECKS: [Check; 3] = [
    Check {
        name: "slow_disk",
        subject: "The speed of each disk",
        title: "One disk is slower than the others",
        price: "",
        find: disks::slow_disk,
    },
    Check {
        name: "shared_syncs",
        subject: "The number of syncs",
        title: "Larger batches would save syncs",
        price: "",
        find: disks::shared_syncs,
    },
    Check {
        name: "waits_for_disks",
        subject: "The wait for syncs",
        title: "Puts wait for disk syncs",
        price: "",
        find: disks::waits_for_disks,
    },
];

/// What the change of `finding` costs, as a sentence.
pub fn price(finding: &Finding) -> String {
    let is_delay = |number: &&Number| [ADDED_DELAY, ADDED_WAIT].contains(&number.name);
    if let Some(delay) = finding.numbers.iter().find(is_delay) {
        return format!("A put then takes about {} longer.", delay.text);
    }

    let check = CHECKS.iter().find(|check| check.name == finding.name);
    check.map_or("", |check| check.price).to_owned()
}

/// The title of `finding` for the case that it has found nothing.
pub fn subject(finding: &Finding) -> &'static str {
    match finding.name {
        // These have no check, because only reruns can find them.
        "short_timeout" => "The election timeout",
        "small_appends" => "The bytes of an append",
        name => CHECKS.iter().find(|it| it.name == name).map_or(finding.title, |it| it.subject),
    }
}

/// All findings except the budget's: the largest saving first, then what happened, then the rest in
/// the order of the checks.
pub fn findings(run: &RunData) -> Vec<Finding> {
    let mut findings: Vec<Finding> = CHECKS.iter().map(|check| make(run, check)).collect();
    if run.disks.syncs > 0 {
        findings.extend(DISK_CHECKS.iter().map(|check| make(run, check)));
    }

    findings.sort_by(|one, other| {
        let saves = other.expected_saving.total_cmp(&one.expected_saving);
        one.verdict.cmp(&other.verdict).then(saves)
    });
    findings
}

/// A sentence that puts the spending beside its `limit`.
fn spent_and_allowed(limit: &LimitRow) -> String {
    let spent = limited(limit.name, limit.spent.unwrap_or_default());
    let allowed = limited(limit.name, limit.allowed);
    format!("{}: {spent} spent, {allowed} allowed.", capital(&limit_in_words(limit.name)))
}

/// The amount by which `limit` was exceeded.
fn excess(limit: &LimitRow) -> Number {
    let value = limit.spent.unwrap_or_default() - limit.allowed;
    let text = format!("{} over", limited(limit.name, value));
    Number { name: limit.name, value, unit: "over", text }
}

/// The finding that limits were exceeded.
pub fn exceeded(limits: &[LimitRow]) -> Finding {
    let over: Vec<&LimitRow> = limits.iter().filter(|limit| limit.exceeded).collect();
    let name = "budget_exceeded";
    if over.is_empty() {
        let finding = if limits.is_empty() {
            Finding::nothing("No limits are stated.")
        } else if let Some(complaint) = limits.iter().find_map(LimitRow::complaint) {
            Finding::too_little(format!("The run {complaint}."))
        } else if limits.iter().any(|limit| limit.spent.is_none()) {
            Finding::nothing("Not every limit could be checked.")
        } else {
            Finding::nothing("No limit is exceeded.")
        };
        return Finding { name, title: "Stated limits", ..finding };
    }

    let sentences = Vec::from_iter(over.iter().copied().map(spent_and_allowed));
    let numbers = over.into_iter().map(excess).collect();
    Finding { name, title: "Budget exceeded", numbers, ..Finding::noted(sentences.join(" ")) }
}
