//! Looks at the cluster's own settings before a client is blamed: for a setting in which the
//! members differ, and for one that explains a symptom by itself.

use std::collections::BTreeSet;

use laconic_history::{ErrorCause, MemberHistory, Operation};
use laconic_raft::Micros;

use super::gates;
use super::groups::Group;
use crate::model::advice::{Advice, DISARM_COMMAND};
use crate::model::context::{Context, MINUTE};
use crate::model::kind::Kind;
use crate::model::phrases::{list, time};
use crate::model::suspect::{Resource, Severity, Suspect};
use crate::model::symptoms::Symptom;
use crate::model::thresholds::{FULL_QUOTA, LONG_BATCH_WAIT};

const QUOTA_FLAG: &str = "--quota-backend-bytes";
const REQUEST_BYTES_FLAG: &str = "--max-request-bytes";
const TXN_OPS_FLAG: &str = "--max-txn-ops";
/// Each flag that limits clients, and the kinds of trouble that a low value causes.
const LIMITS: [(&str, &[Kind]); 7] = [
    (QUOTA_FLAG, &[Kind::QuotaFull, Kind::QuotaFilling]),
    (REQUEST_BYTES_FLAG, &[Kind::RequestTooLarge]),
    (TXN_OPS_FLAG, &[Kind::RequestTooLarge]),
    ("--max-concurrent-streams", &[Kind::StreamsUsedUp]),
    ("--max-connections", &[Kind::ConnectionLeak, Kind::ManyConnections]),
    ("--max-watchers", &[Kind::WatcherLeak, Kind::ManyWatchers]),
    ("--auth-token-ttl", &[Kind::InvalidToken]),
];
/// For how many batch waits a write can be delayed. It waits for its own batch, perhaps for the one
/// before it, and for its commit.
const BATCH_WAITS_PER_WRITE: u64 = 3;

/// A limit that is lower at some members than at others.
struct LimitDifference {
    flag: &'static str,
    /// The ranks of the members with a lower limit.
    ranks_with_lower_limit: Vec<u8>,
    lowest: u64,
    highest: u64,
}

/// The value of `flag` at `member`, if it is known and a limit.
fn limit_flag_value(context: &Context, member: &MemberHistory, flag: &str) -> Option<u64> {
    let quota = || Some(context.quota_level(member)?.limit);
    let value = if flag == QUOTA_FLAG { quota() } else { member.flags.get(flag).copied() };
    value.filter(|value| *value > 0)
}

impl LimitDifference {
    fn of(context: &Context, flag: &'static str) -> Option<LimitDifference> {
        let values = context.peers().filter_map(|(rank, _)| {
            Some((rank, limit_flag_value(context, context.evidence.member(rank)?, flag)?))
        });
        let mut values = Vec::from_iter(values);
        let highest = values.iter().map(|(_, value)| *value).max()?;

        values.retain(|(_, value)| *value < highest);
        let lowest = values.iter().map(|(_, value)| *value).min()?;
        let ranks_with_lower_limit = values.into_iter().map(|(rank, _)| rank).collect();
        Some(LimitDifference { flag, ranks_with_lower_limit, lowest, highest })
    }

    /// The highest value, in the form that the flag takes. An unlimited quota is written as a
    /// negative number.
    fn highest_value(&self) -> i64 {
        self.highest.try_into().unwrap_or(-1)
    }

    fn names(&self, context: &Context) -> Vec<String> {
        self.ranks_with_lower_limit.iter().map(|rank| context.name(*rank)).collect()
    }

    fn describe(&self, context: &Context) -> String {
        let LimitDifference { flag, lowest, .. } = self;
        let (names, highest) = (list(self.names(context)), self.highest_value());
        format!("{flag} is only {lowest} at {names}, but {highest} at the other members.")
    }

    fn step(&self, context: &Context) -> String {
        let names = list(self.names(context));
        format!("Restart {names} with the others' `{}={}`.", self.flag, self.highest_value())
    }

    /// Whether the low value has caused the trouble of `group`.
    fn explains(&self, context: &Context, group: &Group) -> bool {
        if self.flag == QUOTA_FLAG {
            // A low quota on any one member is enough, because that member raises the NOSPACE alarm
            // for the whole cluster.
            return true;
        }
        let errors = group.symptoms.iter().flat_map(|symptom| &symptom.failures);
        let mut signs = errors.map(|failures| ErrorCause::of(&failures.text));
        let is_own_error = match self.flag {
            TXN_OPS_FLAG => signs.any(|sign| sign == Some(ErrorCause::TooManyOperations)),
            REQUEST_BYTES_FLAG => signs.any(|sign| sign != Some(ErrorCause::TooManyOperations)),
            _ => true,
        };

        let refusing = group.symptoms.iter().map(|symptom| symptom.member);
        let limited = group.suspects.iter().flat_map(|suspect| suspect.limited_member);
        let ranks = BTreeSet::from_iter(refusing.chain(limited));
        let is_only_there = !ranks.is_empty()
            && ranks.iter().all(|rank| self.ranks_with_lower_limit.contains(rank));
        is_own_error && is_only_there && context.is_now()
    }

    /// Whether the highest quota has room for the store, so that nothing else must change.
    fn fits_highest_quota(&self, context: &Context) -> bool {
        let mut levels = context.members().filter_map(|member| context.quota_level(member));
        levels.all(|level| !FULL_QUOTA.is_reached(level.value, self.highest))
    }

    /// Puts this difference first in the description and the advice of `suspect`.
    fn blame(&self, context: &Context, suspect: &mut Suspect) {
        suspect.description = format!("{} {}", self.describe(context), suspect.description);
        if self.flag == QUOTA_FLAG && !self.fits_highest_quota(context) {
            return suspect.advice.prepend_step(self.step(context));
        }

        suspect.culprit = self.names(context).into();
        suspect.members.clone_from(&self.ranks_with_lower_limit);
        suspect.suggested_limit = None;
        suspect.advice = self.step(context).into();
        if suspect.kind == Kind::QuotaFull {
            suspect.advice.push_step(format!("Allow puts again with {DISARM_COMMAND}."));
        }
    }

    fn note(&self, context: &Context) -> Suspect {
        let mut suspect =
            Suspect::warning(Kind::UnequalSettings, self.names(context), context.end());
        // This is only a note, because the flags also differ during a rolling restart that changes
        // them.
        suspect.severity = Some(Severity::Note);
        suspect.merges_with_same_kind = true;
        suspect.subject = self.flag.to_owned();
        suspect.members.clone_from(&self.ranks_with_lower_limit);
        suspect.description = self.describe(context);
        suspect.advice = self.step(context).into();
        suspect
    }
}

/// Blames the leader's batch wait, if that is long and the `symptoms` of `suspect` fit it.
fn blame_batch_wait(context: &Context, suspect: &mut Suspect, symptoms: &[Symptom]) {
    let leaders = context.leaders(suspect.span()).into_iter();
    let leaders = leaders.filter_map(|rank| context.evidence.member(rank));
    let Some(leader) = leaders.max_by_key(|it| it.state.goals.batch_wait) else { return };
    let wait = leader.state.goals.batch_wait;

    let fits = |symptom: &&Symptom| {
        let is_read = symptom.failures.as_ref().is_some_and(|it| it.operation == Operation::Range);
        !is_read && symptom.delay <= BATCH_WAITS_PER_WRITE * wait.0
    };
    if wait < LONG_BATCH_WAIT || 2 * symptoms.iter().filter(fits).count() <= symptoms.len() {
        return;
    }

    let words =
        format!("With its --batch-wait, the leader holds a write for up to {}.", time(wait.0));
    let step = "Lower --batch-wait on all members, to well below the time that clients may wait.";
    if suspect.kind == Kind::ShortDeadline {
        // Replace the start of the description, which blames the client, and keep the part that
        // lists its errors.
        let errors = suspect.description.strip_prefix(&format!("{}: ", suspect.subject));
        suspect.description = format!("{words} {}", errors.unwrap_or(&suspect.description));
        suspect.advice =
            Advice::from([step, "If that wait is intended, give the clients a longer timeout."]);
    } else {
        suspect.description = words;
        suspect.advice = step.into();
    }
    suspect.kind = Kind::LongBatchWait;
    suspect.culprit = leader.state.name().into();
    suspect.members = vec![leader.state.rank];
}

/// Blames an automatic compaction that leaves a client no time to reconnect.
fn blame_retention(context: &Context, suspect: &mut Suspect) {
    let delays = context.members().filter_map(|member| Some((member.compacts_within?, member)));
    let shortest = delays.min_by_key(|(delay, _)| *delay).filter(|(delay, _)| *delay < MINUTE);
    if let Some((Micros(delay), member)) = shortest {
        let name = member.state.name();
        let delay = time(delay);
        suspect.add_sentence(&format!("{name} compacts the history within {delay} by itself."));
        suspect.advice.prepend_step("Raise --auto-compaction-retention on all members.");
    }
}

/// Blames the settings that explain `groups`. Returns a note for each other difference.
pub fn blame(context: &Context, groups: &mut [Group]) -> Vec<Suspect> {
    for Group { suspects, symptoms, .. } in groups.iter_mut() {
        let main = &mut suspects[0];
        match main.kind {
            Kind::ShortDeadline | Kind::Unexplained => blame_batch_wait(context, main, symptoms),
            Kind::CompactedRevision => blame_retention(context, main),
            _ => {}
        }
    }
    groups.iter_mut().for_each(|group| gates::blame(context, group));

    let mut notes = Vec::new();
    for (flag, kinds) in LIMITS {
        let Some(difference) = LimitDifference::of(context, flag) else { continue };
        let is_effect = |group: &&mut Group| {
            kinds.contains(&group.suspects[0].kind) && difference.explains(context, group)
        };
        let effects = Vec::from_iter(groups.iter_mut().filter(is_effect));
        if effects.is_empty() {
            notes.push(difference.note(context));
        }
        for suspect in effects.into_iter().flat_map(|group| &mut group.suspects) {
            difference.blame(context, suspect);
        }
    }
    notes
}

/// Lowers the severity to a note for each distant member that is only a learner, because no quorum
/// waits for a learner.
pub fn downgrade_distant_learners(context: &Context, suspects: &mut [Suspect]) {
    for suspect in suspects.iter_mut().filter(|suspect| suspect.kind == Kind::DistantMember) {
        let Resource::Links(pairs) = &suspect.resource else { continue };
        if pairs.iter().all(|(one, other)| context.is_learner(*one) || context.is_learner(*other)) {
            suspect.resource = Resource::None;
            suspect.severity = Some(Severity::Note);
            suspect.add_sentence("No request waits for a learner.");
            suspect.advice = "Look at that distance again before you promote the learner.".into();
        }
    }
}
