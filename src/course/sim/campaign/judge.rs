//! Checks a run: invariants, answers, message counts, and recovery from faults.

use std::collections::BTreeSet;
use std::fmt;

use laconic_raft::invariants::Broken;
use laconic_raft::{Micros, Raft};
use laconic_records::{Address, Text, request_id};
use strum::{EnumString, IntoStaticStr};

use super::case::Case;
use crate::course::Liveness;
use crate::course::incoming::{Incorrect, address_of};
use crate::course::score::{Duplicate, Unanswered};
use crate::history::{self, Action, ClientOperation, Fault};
use crate::virtual_time::{VirtualRun, true_time};

/// The kind of a violation. Shrinking must preserve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumString, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ViolationKind {
    /// Two leaders in one term.
    ElectionSafety,
    /// Two logs with different entries of one term at one index.
    LogMatching,
    /// A leader without a committed entry.
    LeaderCompleteness,
    /// Two different entries committed at one index.
    StateMachineSafety,
    /// A committed entry was cut off.
    CommittedTruncated,
    /// A member voted for two candidates of one term.
    VotedTwice,
    /// A leader without the votes of a majority.
    TooFewVotes,
    /// A member voted or campaigned while its promise was in force (rule R7).
    PromiseBroken,
    /// A leader committed an entry of an earlier term by counting replicas.
    OldTermCounted,
    /// A leader counted a follower for entries that this one does not hold (rule R13).
    NotHeld,
    /// A leader credited a follower with a round that the follower had not accepted (rules R9,
    /// R32).
    RoundNotAccepted,
    /// A leader had a lease without the promises of a majority (rule R31).
    LeaseWithoutPromises,
    /// A get returned a stale value, or no order of the operations explains the answers.
    NotLinearizable,
    /// A get returned a value that no client had written by then.
    NeverWritten,
    /// A put that was refused took effect (rule R1).
    RefusedTookEffect,
    /// The search for an order of the operations was given up.
    Undecided,
    /// A client got an answer that the interface calls incorrect.
    IncorrectMessage,
    /// A put was answered `ok` before f others had it.
    EarlyOk,
    /// A put was refused while it could still take effect (rule R1).
    EarlyRefusal,
    /// A leader changed the membership too early, or promoted a learner that lacked the log (rule
    /// R40).
    MembersChangedEarly,
    /// A replica that did not lead answered a put with `ok` (rule R2).
    UnledOk,
    /// A replica answered a request twice.
    AnsweredTwice,
    /// A replica's sent messages differ from the sum of counted, unread and lost ones.
    Books,
    /// A replica exited without being killed.
    Ended,
    /// A request that must be answered was not.
    Unanswered,
    /// A replica with a new disk was not readmitted by the end (rule R40).
    NotReadmitted,
    /// Logs of living replicas differ at the end.
    LogsDiffer,
    /// A replica panicked.
    Panicked,
}

impl ViolationKind {
    /// The kind's name in results.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What was wrong with a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Its kind.
    pub kind: ViolationKind,
    /// When it was seen, if that was before the end.
    pub at: Option<Micros>,
    /// The details, in one line.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind.name())?;
        if let Some(at) = self.at {
            write!(f, " at {at} s")?;
        }
        write!(f, ": {}", self.detail)
    }
}

fn violation(kind: ViolationKind, detail: impl ToString) -> Violation {
    Violation { kind, at: None, detail: detail.to_string() }
}

/// A violation that was seen at `at`.
fn seen(at: Micros, kind: ViolationKind, detail: String) -> Result<(), Violation> {
    Err(Violation { kind, at: Some(at), detail })
}

/// Where values can be longer than this, in bytes, a socket holds few messages.
const LONG_VALUE: u64 = 2_000;

/// Checks a run of `case`. Returns whether it had stale reads that are excused because the case
/// violates the assumptions of leases.
///
/// # Errors
/// The first violation. Safety is checked first.
pub fn judge(case: &Case, run: &VirtualRun) -> Result<bool, Violation> {
    if let Some((at, broken)) = &run.broken {
        return Err(Violation { kind: kind_of(broken), at: Some(*at), detail: broken.to_string() });
    }
    let stale = judge_history(case, run)?;
    judge_messages(run)?;
    if case.is_fair() {
        judge_recovery(case, run)?;
    }
    Ok(stale)
}

const fn kind_of(broken: &Broken) -> ViolationKind {
    match broken {
        Broken::TwoLeaders { .. } => ViolationKind::ElectionSafety,
        Broken::LogMatching { .. } => ViolationKind::LogMatching,
        Broken::LeaderCompleteness { .. } => ViolationKind::LeaderCompleteness,
        Broken::StateMachineSafety { .. } => ViolationKind::StateMachineSafety,
        Broken::TruncatedCommitted { .. } => ViolationKind::CommittedTruncated,
        Broken::VotedTwice { .. } => ViolationKind::VotedTwice,
        Broken::TooFewVotes { .. } => ViolationKind::TooFewVotes,
        Broken::Promise { .. } => ViolationKind::PromiseBroken,
        Broken::OldTermCounted { .. } => ViolationKind::OldTermCounted,
        Broken::NotHeld { .. } => ViolationKind::NotHeld,
        Broken::RoundNotAccepted { .. } => ViolationKind::RoundNotAccepted,
        Broken::LeaseWithoutPromises { .. } => ViolationKind::LeaseWithoutPromises,
    }
}

/// Checks linearizability. If the case violates the assumptions of leases, stale reads are allowed.
/// Returns whether there was one.
fn judge_history(case: &Case, run: &VirtualRun) -> Result<bool, Violation> {
    let history = history_of(run);
    let verdict = history::judge(&history);
    let mut stale = false;
    for (key, fault) in &verdict.faults {
        let kind = match fault {
            Fault::RefusedTookEffect { .. } => ViolationKind::RefusedTookEffect,
            Fault::NeverWritten { .. } => ViolationKind::NeverWritten,
            Fault::Overwritten { .. } | Fault::Stuck { .. } => ViolationKind::NotLinearizable,
            Fault::Undecided { .. } => ViolationKind::Undecided,
        };
        if case.breaks_leases() && may_be_an_old_read(fault, &history) {
            stale = true;
            continue;
        }
        let detail = format!("key {key}: {fault}");
        return Err(Violation { kind, at: fault.seen_at(), detail });
    }
    if stale && case.scenario.shared_keys {
        judge_refused(&history)?;
    }
    Ok(stale)
}

/// The clients' history. A refused put that arrived twice counts as unanswered, because the
/// duplicate acts like a retry (rule R42).
fn history_of(run: &VirtualRun) -> Vec<ClientOperation> {
    let mut history = run.conclusion.history.clone();
    let came_again =
        |one: &&mut ClientOperation| one.is_refused_put() && run.repeated.contains(&one.mid);
    history.iter_mut().filter(came_again).for_each(|one| one.answered = None);
    history
}

/// Whether a stale read alone can explain `fault`. A refused put is retried with the same value, so
/// a stale read of that value looks as if the refused put had taken effect.
fn may_be_an_old_read(fault: &Fault, history: &[ClientOperation]) -> bool {
    match fault {
        Fault::Overwritten { .. } | Fault::Stuck { .. } => true,
        Fault::RefusedTookEffect { get, .. } => was_asked_again(history, get),
        Fault::NeverWritten { .. } | Fault::Undecided { .. } => false,
    }
}

/// Checks that no get returned the value of a refused put (rule R1). This is for histories with
/// stale reads, in which each value is unique.
fn judge_refused(history: &[ClientOperation]) -> Result<(), Violation> {
    let value_of = |operation: &ClientOperation| match &operation.action {
        Action::Put { value } => Some(value.clone()),
        Action::Get { value } => value.clone(),
    };
    let refused: BTreeSet<Text> =
        history.iter().filter(|one| one.is_refused_put()).filter_map(value_of).collect();
    let is_of_refused = |operation: &&ClientOperation| match &operation.action {
        Action::Get { value: Some(value) } => refused.contains(value),
        _ => false,
    };
    match history.iter().find(is_of_refused) {
        // The same value can have been put again after the refusal.
        Some(get) if !was_asked_again(history, get) => {
            Err(violation(ViolationKind::RefusedTookEffect, get))
        }
        _ => Ok(()),
    }
}

/// Whether the value that `get` returned was also written by a put that was not refused.
fn was_asked_again(history: &[ClientOperation], get: &ClientOperation) -> bool {
    let Action::Get { value: Some(wanted) } = &get.action else {
        return false;
    };
    history.iter().any(|one| {
        !one.is_refused_put() && matches!(&one.action, Action::Put { value } if value == wanted)
    })
}

/// Checks the messages that replicas sent.
fn judge_messages(run: &VirtualRun) -> Result<(), Violation> {
    // The course's check compares a get with the value that its client had acknowledged last when
    // the answer comes. Here messages can be late, so a put that was asked after the get can be
    // acknowledged before it. The check of the history, which has passed, accepts that.
    let came_twice = |mid: &str| run.repeated.iter().any(|repeated| **repeated == *mid);
    let is_explained = |what: &Incorrect| match what {
        Incorrect::WrongValue { .. } => true,
        // A duplicated request may be answered twice.
        Incorrect::NotWaitedFor(mid, _) => came_twice(mid),
        _ => false,
    };
    let mut incidents = run.conclusion.incidents.iter();
    if let Some(incident) = incidents.find(|incident| !is_explained(&incident.what)) {
        let detail = format!("from {}: {}", incident.from, incident.what);
        return seen(incident.at, ViolationKind::IncorrectMessage, detail);
    }
    if let Some(early) = run.fold.early.first() {
        return seen(early.at, ViolationKind::EarlyOk, format!("{early:?}"));
    }
    if let Some(early) = run.fold.early_refusal {
        return seen(early.at, ViolationKind::EarlyRefusal, format!("{early:?}"));
    }
    // A follower may only repeat an `ok`, and only for a request that came again (rule R42).
    let came_again = |request| run.repeated.iter().any(|mid| request_id(mid) == request);
    if let Some((at, by, _)) = run.fold.unled.iter().find(|it| !it.2.is_some_and(came_again)) {
        return seen(*at, ViolationKind::UnledOk, format!("{by:?}"));
    }
    // Two leaders may answer the same put (rule R3). One replica may do so only after a restart,
    // when it has forgotten its last answers.
    let by_one = |twice: &&Duplicate| {
        let knew = !was_down_after(run, twice.first_by, twice.first_at);
        twice.first_by == twice.second_by && knew && !came_twice(&twice.mid)
    };
    if let Some(doubled) = run.conclusion.duplicates.iter().find(by_one) {
        return seen(doubled.second_at, ViolationKind::AnsweredTwice, format!("{doubled:?}"));
    }
    let uneven = run.balances.iter().enumerate().find(|(_, balance)| !balance.is_even());
    let Some((rank, balance)) = uneven else { return Ok(()) };
    Err(violation(ViolationKind::Books, format!("{rank:04X}: {balance:?}")))
}

/// The longest turn of the simulator, with a burst of sixty requests at the course's pace. If a
/// turn begins while a replica is down, its requests are lost despite their later timestamps, and
/// the datagrams that it reads may predate the crash.
const LONGEST_TURN: Micros = Micros(40_000);

/// Whether `replica` was down at or after `at`, and so has forgotten the requests that it had then.
fn was_down_after(run: &VirtualRun, replica: Address, at: Micros) -> bool {
    let has_lost = |until: Micros| at <= until + LONGEST_TURN;
    run.outages.iter().any(|outage| address_of(outage.member) == replica && has_lost(outage.until))
}

/// Whether the cluster served again after its faults.
fn judge_recovery(case: &Case, run: &VirtualRun) -> Result<(), Violation> {
    let lives = &run.conclusion.lives;
    if let Some(rank) = lives.iter().position(|life| matches!(life, Liveness::Ended(_))) {
        return Err(violation(ViolationKind::Ended, format!("replica {rank:04X}")));
    }
    // A request may stay unanswered if its replica was killed (rule R4) or a full socket dropped
    // it. Its answer may be lost if replica messages alone fill the simulator's socket (rule R27),
    // or if long values take more room than the pacer assumes.
    let is_flooded = case.scenario.value_bytes > LONG_VALUE
        || run.replicas.iter().any(|replica| replica.answers_at_risk() > 0);
    let was_lost = |story: &Unanswered| {
        let answer_may_be = is_flooded && run.lost_answers.contains(&story.mid);
        let with_replica = was_down_after(run, story.sent_to, story.created_at);
        answer_may_be || run.lost_requests.contains(&story.mid) || with_replica
    };
    let mut unanswered = run.conclusion.unanswered.iter();
    let unserved = unanswered.find(|story| story.killed_at.is_none() && !was_lost(story));
    if let Some(story) = unserved {
        let overflow = "; its answer found the simulator's socket full";
        let overflow = if run.lost_answers.contains(&story.mid) { overflow } else { "" };
        return Err(violation(ViolationKind::Unanswered, format!("{story:?}{overflow}")));
    }
    let alive = run.replicas.iter().zip(lives).filter(|(_, life)| **life == Liveness::Running);
    let alive = alive.map(|(replica, _)| replica.raft());
    let is_down = |raft: &&Raft| {
        let mut outages = run.outages.iter().filter(|outage| outage.member == raft.member());
        outages.any(|outage| outage.until == Micros::NEVER)
    };
    let rafts: Vec<&Raft> = alive.filter(|raft| !is_down(raft)).collect();
    if let Some(raft) = rafts.iter().find(|raft| !raft.may_vote()) {
        return Err(violation(ViolationKind::NotReadmitted, format!("{:?}", raft.member())));
    }
    if is_new_term_late(case, run) { Ok(()) } else { judge_logs(case, &rafts) }
}

/// Whether the newest term began so late that its leader may have had no time yet. Without promises
/// a copy of an old message can begin one, long after the faults.
fn is_new_term_late(case: &Case, run: &VirtualRun) -> bool {
    let Some((_, member, at)) = run.fold.newest_term else {
        return false;
    };
    let drift = case.scenario.clock_drift_ppm.get(member.rank()).copied().unwrap_or(0);
    let settled = case.end() - case.longest_recovery();
    let began_at = true_time(at, drift.into());
    case.copies_until() > settled && began_at > case.scenario.start_wait + settled
}

/// Checks that the logs of the live replicas agree.
fn judge_logs(case: &Case, rafts: &[&Raft]) -> Result<(), Violation> {
    let leaders = || rafts.iter().filter(|raft| raft.is_leader());
    let Some(leader) = leaders().max_by_key(|raft| raft.term()) else {
        if case.tunings().any(|tuning| tuning.quiet) {
            // No request came after the last leader crashed, so no replica has noticed (rule R30).
            return Ok(());
        }
        return Err(violation(ViolationKind::LogsDiffer, "no leader"));
    };
    if leader.commit() < leader.log().last_index() {
        let words = format!("{} of {}", leader.commit(), leader.log().last_index());
        return Err(violation(ViolationKind::LogsDiffer, format!("committed is only {words}")));
    }
    if leader.tuning().is_sparse() {
        // Followers that do not watch an idle leader get its last entries only with the next ones
        // (rule R30).
        return Ok(());
    }
    let state = |raft: &Raft| (raft.log().last(), raft.commit());
    if let Some(raft) = rafts.iter().find(|raft| state(raft) != state(leader)) {
        let ((last, commit), member) = (state(raft), raft.member());
        let detail = format!("{member:?} ends in {last:?} and has committed {commit}");
        return Err(violation(ViolationKind::LogsDiffer, detail));
    }
    Ok(())
}
