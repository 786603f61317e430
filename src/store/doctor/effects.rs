//! Folds effects into their causes, so that one cause is one trouble.

use laconic_budget::words::counted;
use laconic_history::Period;
use laconic_history::counts::{ExplainedChange, leader_changes};
use laconic_raft::Micros;

use crate::phrases::time;
use crate::scene::{SECOND, Scene};
use crate::suspect::{Resource, Severity, Sighting, Suspect};

/// What two suspects must have in common, besides their time.
#[derive(Clone, Copy)]
enum Common {
    Nothing,
    Client,
    Member,
}

const BAD_NETWORK: &[&str] = &["lossy_link", "saturated_link", "mtu_mismatch", "partition"];
/// In each row, any of the first suspects says all that any of the second does.
const IMPLIED: [(&[&str], &[&str], Common); 13] = [
    (&["huge_range"], &["huge_range"], Common::Nothing),
    (&["hot_key", "heavy_writer"], &["huge_write"], Common::Nothing),
    (&["saturated_link"], &["heavy_writer", "hot_key", "huge_write"], Common::Nothing),
    (&["certificate_expired"], &["peer_unreachable"], Common::Nothing),
    (&["stuck_lock"], &["lock_queue"], Common::Nothing),
    (&["mtu_mismatch"], &["partition"], Common::Nothing),
    (&["huge_range", "write_conflicts"], &["flooding_client"], Common::Client),
    (&["hot_key"], &["heavy_writer"], Common::Client),
    (&["write_conflicts"], &["hot_key"], Common::Client),
    (&["watcher_leak", "lock_queue"], &["watch_churn"], Common::Client),
    (&["connection_leak", "login_storm"], &["connection_churn"], Common::Client),
    // A member with a bad network has it to its clients too.
    (BAD_NETWORK, &["lossy_client_link"], Common::Member),
    (&["distant_member", "saturated_link"], &["distant_client"], Common::Member),
];

impl Common {
    fn holds_for(self, cause: &Suspect, effect: &Suspect) -> bool {
        match self {
            Common::Nothing => true,
            Common::Client => {
                let mut clients = cause.culprit.split([' ', ',']);
                cause.culprit == effect.culprit || clients.any(|name| name == effect.culprit)
            }
            Common::Member => cause.members.iter().any(|rank| effect.members == [*rank]),
        }
    }
}

fn is_implied(effect: &Suspect, cause: &Suspect) -> bool {
    let fits = |(causes, effects, common): &(&[&str], &[&str], Common)| {
        causes.contains(&cause.name)
            && effects.contains(&effect.name)
            && common.holds_for(cause, effect)
    };
    cause.severity >= effect.severity && IMPLIED.iter().any(fits)
}

/// If `effect` follows from `cause` or only repeats it, what that must add to its words.
fn consequence(effect: &Suspect, cause: &Suspect) -> Option<String> {
    let during = cause.span().widened(SECOND, SECOND);
    let within = effect.sightings.iter().filter(|sighting| sighting.period.overlaps(during));
    if 2 * within.count() <= effect.sightings.len() {
        return None;
    }
    let member = &effect.culprit;
    let is_on_its_links = matches!(cause.resource, Resource::Links(_))
        && cause.severity.is_some()
        && Common::Member.holds_for(cause, effect);
    match effect.name {
        _ if is_implied(effect, cause) => Some(String::new()),
        "slow_watcher" if cause.name == "watch_fan_out" && cause.severity.is_some() => {
            Common::Client
                .holds_for(cause, effect)
                .then(|| format!("As a result, {}", effect.words))
        }
        _ if effect.may_be_load && cause.resource == Resource::Load => {
            // A short strain of the machine is not worth a sentence, and neither is a second one.
            let is_told = effect.severity.is_some() && !cause.words.contains("As a result");
            Some(if is_told { format!("As a result, {}", effect.words) } else { String::new() })
        }
        "mass_deletion" if cause.name == "huge_write" => {
            Some(format!("{} {}", effect.words, effect.advice))
        }
        // It is running, or its resource would be its process.
        "missing_member" if is_on_its_links && effect.resource == Resource::None => {
            Some(format!("{member} does not answer at its client URL either."))
        }
        // A member reads its certificates and resolves names anew when it starts.
        "restart" if is_on_its_links && cause.name == "peer_unreachable" => {
            let could_not_serve = effect.span().length() > SECOND + SECOND;
            could_not_serve.then(|| format!("{member} could not serve after a restart."))
        }
        _ => None,
    }
}

fn absorb(cause: &mut Suspect, effect: Suspect, words: &str) {
    cause.add(words);
    if cause.resource == Resource::None && !effect.may_be_load {
        cause.resource = effect.resource;
    }
    cause.severity = cause.severity.max(effect.severity);
    cause.sightings.extend(effect.sightings);
    cause.sightings.sort_by_key(|sighting| sighting.period);
}

/// The suspect that has ended the leadership in `change`.
fn cause_of_change(scene: &Scene, suspects: &[Suspect], change: &ExplainedChange) -> Option<usize> {
    let at = Micros(change.at_us);
    let period = Period::new(at.since(Micros(change.leaderless_us)), at).widened(SECOND, Micros(1));
    // A transfer that went as planned leaves no long silence.
    let went_wrong = change.cause == "transfer" && change.leaderless_us >= SECOND.0;
    let cause = if went_wrong { "partition" } else { change.cause };
    let is_leader = |rank: &u8| scene.name(*rank) == change.from;
    let fitting = suspects.iter().enumerate().filter_map(|(index, suspect)| {
        let near = suspect.sightings.iter().filter(|sighting| sighting.period.overlaps(period));
        let delay = near.map(|sighting| sighting.delay).max().filter(|it| *it >= scene.goal)?;
        let is_own = match (&suspect.resource, cause) {
            (Resource::Process(rank), _) | (Resource::Disk(rank), "stalled_disk") => {
                is_leader(rank)
            }
            (_, "transfer" | "stalled_disk") => return None,
            (Resource::Processor(rank) | Resource::Disk(rank), _) => is_leader(rank),
            (Resource::Links(pairs), _) => pairs.iter().any(|(a, b)| is_leader(a) || is_leader(b)),
            _ => return None,
        };
        // The leader also steps down if it loses its followers.
        (is_own || (delay >= SECOND.0 && cause == "partition")).then_some((is_own, delay, index))
    });
    fitting.max().map(|(.., index)| index)
}

fn lone_change(scene: &Scene, change: &ExplainedChange) -> Suspect {
    let at = Micros(change.at_us);
    let silence = Period::new(at.since(Micros(change.leaderless_us)), at + Micros(1));
    let delay = change.leaderless_us.max(change.waited_us);
    let sighting = Sighting { period: silence, delay };
    let mut suspect = Suspect::new(change.cause, change.from.clone(), vec![sighting]);
    let former = scene.peers().map(|(rank, _)| rank).find(|it| scene.name(*it) == change.from);
    suspect.members = Vec::from_iter(former);
    suspect.resource = former.map_or(Resource::None, Resource::Process);
    suspect.words.clone_from(&change.words);
    let is_planned = change.cause == "transfer";
    suspect.severity = Some(if is_planned { Severity::Note } else { Severity::Warning });
    suspect
}

/// Adds the changes of leader that `suspect` has caused to its words.
fn add_changes(scene: &Scene, suspect: &mut Suspect, changes: &[&ExplainedChange]) {
    let Some(last) = changes.last() else { return };
    suspect.add(&match changes.len() {
        1 if last.from == last.to => format!("{} lost the lead, and was elected again.", last.to),
        1 => format!("The leader changed from {} to {}.", last.from, last.to),
        count => format!("The leader changed {}.", counted(count as u64, "time", "times")),
    });
    suspect.severity = suspect.severity.or(Some(Severity::Warning));
    let Some(state) = scene.evidence.authority().map(|member| &member.state) else { return };
    if state.goals.failover.is_none() && state.timeout < SECOND {
        let timeout = time(state.timeout.0);
        suspect.add(&format!("--election-timeout pins the timeout to only {timeout}."));
        suspect.advice += " Remove --election-timeout and --heartbeat-interval.";
    }
}

/// Folds each suspect that follows from another into that one, and so each change of leader.
pub fn fold(scene: &Scene, suspects: &mut Vec<Suspect>) {
    // Later suspects go first, so that of two that imply each other, the earlier one stays.
    for effect in (0..suspects.len()).rev() {
        let causes = (0..suspects.len()).filter(|cause| *cause != effect);
        let causes =
            causes.filter_map(|it| Some((it, consequence(&suspects[effect], &suspects[it])?)));
        if let Some((cause, words)) = causes.rev().max_by_key(|(it, _)| suspects[*it].severity) {
            let removed = suspects.remove(effect);
            absorb(&mut suspects[cause - usize::from(cause > effect)], removed, &words);
        }
    }

    let changes = leader_changes(&scene.evidence.observations(scene.period));
    let causes = Vec::from_iter(changes.iter().map(|it| cause_of_change(scene, suspects, it)));
    for (index, suspect) in suspects.iter_mut().enumerate() {
        let own = changes.iter().zip(&causes).filter(|(_, cause)| **cause == Some(index));
        add_changes(scene, suspect, &Vec::from_iter(own.map(|(change, _)| change)));
    }
    let lone = changes.iter().zip(&causes).filter(|(_, cause)| cause.is_none());
    suspects.extend(lone.map(|(change, _)| lone_change(scene, change)));
}
