//! Merges the suspects that are only effects into their causes, so that one cause is reported as
//! one trouble.

use laconic_history::Period;
use laconic_history::counts::{ChangeCause, ExplainedChange, leader_changes};
use laconic_raft::Micros;
use laconic_util::words::counted;

use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::time;
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect};

/// What two suspects must have in common, besides their time.
#[derive(Clone, Copy)]
enum SharedAttribute {
    Nothing,
    Client,
    Member,
}

const NETWORK_FAULTS: &[Kind] =
    &[Kind::LossyLink, Kind::SaturatedLink, Kind::MtuMismatch, Kind::Partition];
/// The suspects that imply others. In each row, a suspect of any of the first kinds makes one of
/// the second kinds redundant, if they share the attribute.
const IMPLICATIONS: [(&[Kind], &[Kind], SharedAttribute); 15] = [
    (&[Kind::HugeRange], &[Kind::HugeRange], SharedAttribute::Nothing),
    (&[Kind::HotKey, Kind::HeavyWriter], &[Kind::HugeWrite], SharedAttribute::Nothing),
    (
        &[Kind::SaturatedLink],
        &[Kind::HeavyWriter, Kind::HotKey, Kind::HugeWrite],
        SharedAttribute::Nothing,
    ),
    (&[Kind::CertificateExpired], &[Kind::PeerUnreachable], SharedAttribute::Nothing),
    (&[Kind::StuckLock], &[Kind::LockQueue], SharedAttribute::Nothing),
    (&[Kind::OverdueLeases], &[Kind::LeaseLeak], SharedAttribute::Nothing),
    (&[Kind::FailingRetries], &[Kind::WriteConflicts], SharedAttribute::Client),
    (&[Kind::MtuMismatch], &[Kind::Partition], SharedAttribute::Nothing),
    (&[Kind::HugeRange, Kind::WriteConflicts], &[Kind::FloodingClient], SharedAttribute::Client),
    (&[Kind::HotKey], &[Kind::HeavyWriter], SharedAttribute::Client),
    (&[Kind::WriteConflicts], &[Kind::HotKey], SharedAttribute::Client),
    (&[Kind::WatcherLeak, Kind::LockQueue], &[Kind::WatchChurn], SharedAttribute::Client),
    (&[Kind::ConnectionLeak, Kind::LoginStorm], &[Kind::ConnectionChurn], SharedAttribute::Client),
    // A member's bad network affects the links to its clients too.
    (NETWORK_FAULTS, &[Kind::LossyClientLink], SharedAttribute::Member),
    (&[Kind::DistantMember, Kind::SaturatedLink], &[Kind::DistantClient], SharedAttribute::Member),
];

impl SharedAttribute {
    fn holds_for(self, cause: &Suspect, effect: &Suspect) -> bool {
        match self {
            SharedAttribute::Nothing => true,
            SharedAttribute::Client => cause.culprit.overlap(&effect.culprit),
            SharedAttribute::Member => cause.members.iter().any(|rank| effect.members == [*rank]),
        }
    }
}

fn is_implied(effect: &Suspect, cause: &Suspect) -> bool {
    let fits = |(causes, effects, common): &(&[Kind], &[Kind], SharedAttribute)| {
        causes.contains(&cause.kind)
            && effects.contains(&effect.kind)
            && common.holds_for(cause, effect)
    };
    cause.severity >= effect.severity && IMPLICATIONS.iter().any(fits)
}

/// If `effect` follows from `cause` or only repeats it, returns the text to add to the description
/// of `cause`.
fn consequence(effect: &Suspect, cause: &Suspect) -> Option<String> {
    let during = cause.span().widened(SECOND, SECOND);
    let within = effect.occurrences.iter().filter(|occurrence| occurrence.period.overlaps(during));
    if 2 * within.count() <= effect.occurrences.len() {
        return None;
    }
    let member = &effect.culprit;
    let is_on_its_links = matches!(cause.resource, Resource::Links(_))
        && cause.severity.is_some()
        && SharedAttribute::Member.holds_for(cause, effect);
    match effect.kind {
        _ if is_implied(effect, cause) => Some(String::new()),
        Kind::SlowWatcher if cause.kind == Kind::WatchFanOut && cause.severity.is_some() => {
            SharedAttribute::Client
                .holds_for(cause, effect)
                .then(|| format!("As a result, {}", effect.description))
        }
        _ if effect.may_be_load && cause.resource == Resource::Load => {
            // Mention the effect only if it is worth reporting by itself, and is the first effect
            // of this cause.
            let is_told = effect.severity.is_some() && cause.effects.is_empty();
            Some(if is_told {
                format!("As a result, {}", effect.description)
            } else {
                String::new()
            })
        }
        Kind::MassDeletion if cause.kind == Kind::HugeWrite => Some(effect.description.clone()),
        // `Resource::None` means that the member is running, although the doctor cannot reach it. A
        // member that is down has `Resource::Process`.
        Kind::MissingMember if is_on_its_links && effect.resource == Resource::None => {
            Some(format!("{member} does not answer at its client URL either."))
        }
        Kind::Restart if cause.kind == Kind::CertificateExpired && cause.culprit == *member => {
            Some(format!("{member} was restarted, which does not help."))
        }
        // A restart can expose a connection problem, because a starting member rereads its
        // certificates and resolves its peers' names again.
        Kind::Restart if is_on_its_links && cause.kind == Kind::PeerUnreachable => {
            let could_not_serve = effect.span().length() > SECOND + SECOND;
            could_not_serve.then(|| format!("{member} could not serve after a restart."))
        }
        _ => None,
    }
}

fn merge_effect_into_cause(cause: &mut Suspect, effect: Suspect, words: &str) {
    if !words.is_empty() {
        cause.add_sentence(words);
        cause.effects.push(effect.kind);
    }
    if effect.kind == Kind::MassDeletion {
        cause.advice.extend(&effect.advice);
    }
    if effect.base_severity() > Some(Severity::Note) {
        cause.is_normal = false;
    }
    if cause.resource == Resource::None && !effect.may_be_load {
        cause.resource = effect.resource;
    }
    cause.severity = cause.severity.max(effect.severity);
    cause.occurrences.extend(effect.occurrences);
    cause.occurrences.sort_by_key(|occurrence| occurrence.period);
}

const fn kind_of(change: &ExplainedChange) -> Kind {
    match change.cause {
        ChangeCause::Transfer => Kind::Transfer,
        ChangeCause::StalledDisk => Kind::StalledDisk,
        ChangeCause::Pause => Kind::Pause,
        ChangeCause::Partition => Kind::Partition,
        ChangeCause::Crash => Kind::Crash,
        ChangeCause::Unknown => Kind::Unknown,
    }
}

/// The suspect that has ended the leadership in `change`.
fn cause_of_change(
    context: &Context,
    suspects: &[Suspect],
    change: &ExplainedChange,
) -> Option<usize> {
    let at = Micros(change.at_us);
    let period = Period::new(at.since(Micros(change.leaderless_us)), at).widened(SECOND, Micros(1));
    // A leadership transfer that went as planned leaves no long time without a leader.
    let went_wrong = change.cause == ChangeCause::Transfer && change.leaderless_us >= SECOND.0;
    let cause = if went_wrong { Kind::Partition } else { kind_of(change) };
    let is_leader = |rank: &u8| context.name(*rank) == change.from;
    let fitting = suspects.iter().enumerate().filter_map(|(index, suspect)| {
        let near =
            suspect.occurrences.iter().filter(|occurrence| occurrence.period.overlaps(period));
        let delay = near
            .map(|occurrence| occurrence.delay)
            .max()
            .filter(|it| *it >= context.latency_goal_us)?;
        let is_own = match (&suspect.resource, cause) {
            (Resource::Process(rank), _) | (Resource::Disk(rank), Kind::StalledDisk) => {
                is_leader(rank)
            }
            (_, Kind::Transfer | Kind::StalledDisk) => return None,
            (Resource::Processor(rank) | Resource::Disk(rank), _) => is_leader(rank),
            (Resource::Links(pairs), _) => pairs.iter().any(|(a, b)| is_leader(a) || is_leader(b)),
            _ => return None,
        };
        // A fault elsewhere can also cause the change, because a leader steps down if it loses its
        // followers.
        (is_own || (delay >= SECOND.0 && cause == Kind::Partition))
            .then_some((is_own, delay, index))
    });
    fitting.max().map(|(.., index)| index)
}

fn unexplained_leader_change(context: &Context, change: &ExplainedChange) -> Suspect {
    let at = Micros(change.at_us);
    let silence = Period::new(at.since(Micros(change.leaderless_us)), at + Micros(1));
    let delay = change.leaderless_us.max(change.waited_us);
    let occurrence = Occurrence { period: silence, delay };
    let mut suspect = Suspect::new(kind_of(change), change.from.clone(), vec![occurrence]);
    let former = context.peers().map(|(rank, _)| rank).find(|it| context.name(*it) == change.from);
    suspect.members = Vec::from_iter(former);
    suspect.resource = former.map_or(Resource::None, Resource::Process);
    let is_planned = change.cause == ChangeCause::Transfer;
    suspect.description.clone_from(&change.words);
    if context.etcd().is_some() {
        // The usual description says how long clients waited. etcd does not measure that, so use a
        // shorter one.
        let why = if is_planned { "on request" } else { "for a reason that was not seen" };
        suspect.description =
            format!("{} took over from {} in term {}, {why}.", change.to, change.from, change.term);
    }
    suspect.severity = Some(if is_planned { Severity::Note } else { Severity::Warning });
    suspect
}

/// Adds the changes of leader that `suspect` has caused to its description.
fn add_changes(context: &Context, suspect: &mut Suspect, changes: &[&ExplainedChange]) {
    let Some(last) = changes.last() else { return };
    suspect.add_sentence(&match changes.len() {
        1 if last.from == last.to => format!("{} lost the lead, and was elected again.", last.to),
        1 => format!("The leader changed from {} to {}.", last.from, last.to),
        count => format!("The leader changed {}.", counted(count as u64, "time", "times")),
    });
    suspect.severity = suspect.severity.or(Some(Severity::Warning));
    let Some(state) = context.evidence.authoritative_member().map(|member| &member.state) else {
        return;
    };
    if context.etcd().is_none() && state.goals.failover.is_none() && state.timeout < SECOND {
        let timeout = time(state.timeout.0);
        suspect.add_sentence(&format!("--election-timeout pins the timeout to only {timeout}."));
        suspect.advice.push_step("Remove --election-timeout and --heartbeat-interval.");
    }
}

/// Merges each suspect that follows from another into its cause, and likewise each change of
/// leader.
pub fn merge_effects_into_causes(context: &Context, suspects: &mut Vec<Suspect>) {
    // Later suspects go first, so that of two that imply each other, the earlier one stays.
    for effect in (0..suspects.len()).rev() {
        let causes = (0..suspects.len()).filter(|cause| *cause != effect);
        let causes =
            causes.filter_map(|it| Some((it, consequence(&suspects[effect], &suspects[it])?)));
        if let Some((cause, words)) = causes.rev().max_by_key(|(it, _)| suspects[*it].severity) {
            let removed = suspects.remove(effect);
            merge_effect_into_cause(
                &mut suspects[cause - usize::from(cause > effect)],
                removed,
                &words,
            );
        }
    }

    let changes =
        leader_changes(&context.evidence.observations(context.period), |rank| context.name(rank));
    let causes = Vec::from_iter(changes.iter().map(|it| cause_of_change(context, suspects, it)));
    for (index, suspect) in suspects.iter_mut().enumerate() {
        let own = changes.iter().zip(&causes).filter(|(_, cause)| **cause == Some(index));
        add_changes(context, suspect, &Vec::from_iter(own.map(|(change, _)| change)));
    }
    let lone = changes.iter().zip(&causes).filter(|(_, cause)| cause.is_none());
    suspects.extend(lone.map(|(change, _)| unexplained_leader_change(context, change)));
}
