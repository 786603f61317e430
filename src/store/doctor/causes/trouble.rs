//! A trouble: one cause with all its effects, as it is reported to the user.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use laconic_history::Period;
use serde::Serialize;

use super::groups::Group;
use crate::model::advice::Advice;
use crate::model::baseline::{is_ongoing, is_present};
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::list_first_few;
use crate::model::suspect::{Culprits, Resource, Severity, Suspect, runs, span};
use crate::model::symptoms;
use crate::model::symptoms::Symptom;
use crate::workload::suggested_limits;

/// One cause with all its effects.
#[derive(Clone, Debug, Serialize)]
pub struct Trouble {
    /// The kind of trouble. `docs/reference/troubles.md` lists them.
    #[serde(rename = "name")]
    pub kind: Kind,
    /// The trouble's kind and its culprit in one line.
    pub headline: String,
    /// The members, the client or the controller that cause it; empty if that is not known.
    pub culprit: Culprits,
    /// A description of what was observed.
    pub words: String,
    /// How much the trouble matters.
    pub severity: Severity,
    /// How the trouble has affected clients, or empty if it has not.
    pub effect: String,
    /// The `steps` as one text; empty if there are none.
    pub advice: String,
    /// What to do, in order. The step that ends an outage comes first.
    pub steps: Vec<String>,
    /// The arguments of the command that would limit the culprit's load, if there is one.
    pub containment: Option<Vec<String>>,
    /// The members that the trouble concerns.
    pub members: Vec<String>,
    /// When the trouble was seen, in order. There is at least one.
    pub periods: Vec<Period>,
    /// Whether the trouble may have begun later than its periods do.
    pub has_unknown_start: bool,
    /// Whether the operator has declared it as expected.
    pub is_expected: bool,
    /// Whether the trouble lasted to the end of the period, or keeps coming back.
    pub is_ongoing: bool,
    /// Whether clients suffered from the trouble up to the end of the period, or keep doing so.
    pub is_hurting: bool,
    /// The requests that failed because of the trouble.
    pub failed: u64,
    /// The requests that were answered slowly because of the trouble.
    pub slow: u64,
    /// Whether the trouble has hurt clients only through a leader, and leadership has left that
    /// member.
    #[serde(skip)]
    pub is_bypassed: bool,
    /// The resources that the trouble blames.
    #[serde(skip)]
    pub resources: Vec<Resource>,
}

/// A trouble mentions at most this many keys, locks or errors.
const MAX_SUBJECTS: usize = 3;

/// The suspects of `group` that are reported: the main one, and those with a different subject.
fn reported_suspects(group: &Group) -> impl Iterator<Item = &Suspect> {
    let mut subjects = BTreeSet::new();
    group.suspects.iter().filter(move |it| subjects.insert(&it.subject)).take(MAX_SUBJECTS)
}

/// The distinct `sentences`, in their order.
fn join_distinct_sentences<'a>(sentences: impl Iterator<Item = &'a String>) -> String {
    let mut seen = BTreeSet::new();
    let distinct =
        sentences.map(|text| text.trim()).filter(|it| !it.is_empty() && seen.insert(*it));
    Vec::from_iter(distinct).join(" ")
}

/// Describes what was observed, and which other members or clients have the same trouble.
fn describe_group(group: &Group, culprits: &Culprits) -> String {
    let main = &group.suspects[0];
    let mut words =
        join_distinct_sentences(reported_suspects(group).map(|suspect| &suspect.description));
    let mut others = culprits.names().to_vec();
    others.retain(|name| {
        !reported_suspects(group).any(|suspect| suspect.culprit.names().contains(name))
    });
    // A leadership transfer is not a fault that other members share.
    if others.is_empty() || main.kind == Kind::Transfer {
        return words;
    }
    let others = list_first_few(&others);
    words += &if main.kind.family() == Kind::SlowLeaderDisk && group.is_simultaneous {
        format!(" Syncs at {others} were slow too, so the disks may share a device or a limit.")
    } else {
        format!(" This also concerns {others}.")
    };
    words
}

fn advice(group: &Group, is_over: bool) -> Advice {
    let mut advice = Advice::default();
    for suspect in reported_suspects(group) {
        advice.extend(&suspect.advice);
    }
    let commands = reported_suspects(group).flat_map(|suspect| &suspect.suggested_limit);
    for command in commands.filter(|_| !is_over) {
        advice.push_step(suggested_limits::advice_step(command));
    }
    advice
}

/// See [`Trouble::is_bypassed`]. Only distance and a slow disk make leadership move (rule R92).
fn is_bypassed(context: &Context, group: &Group) -> bool {
    let leaders = context.leaders(context.end());
    let is_former_leader = |suspect: &Suspect| {
        let [rank] = suspect.members[..] else { return false };
        let came_through_it = |it: &Symptom| it.member != rank && it.leaders.contains(&rank);
        !leaders.contains(&rank) && group.symptoms.iter().all(came_through_it)
    };

    let kind = group.suspects[0].kind;
    matches!(kind, Kind::DistantMember | Kind::SlowLeaderDisk)
        && !group.symptoms.is_empty()
        && group.suspects.iter().all(is_former_leader)
}

impl Trouble {
    pub(crate) fn of(context: &Context, group: &Group) -> Trouble {
        let Group { suspects, symptoms, .. } = group;
        let seen = suspects.iter().flat_map(|suspect| &suspect.occurrences).map(|it| it.period);
        let seen = context.within(&Vec::from_iter(seen), |period| *period);
        let lasts = if group.is_maintenance() { is_present } else { is_ongoing };
        let suffered = Vec::from_iter(symptoms.iter().map(|symptom| symptom.period));
        // etcd logs only the worst moments of a cause, so the cause is taken to last as long as its
        // effects do.
        let is_ongoing =
            lasts(context, &seen) || (context.has_only_files() && is_present(context, &suffered));
        let is_bypassed = is_ongoing && is_bypassed(context, group);
        let recurs = !is_bypassed && (suffered.is_empty() || lasts(context, &suffered));
        let is_suffered = is_present(context, &suffered) || (is_ongoing && recurs);
        let severity = group.severity();

        let mut by_rank = Vec::from_iter(suspects);
        by_rank.sort_by_key(|it| (it.kind != Kind::SlowLeaderDisk, &it.members));
        let culprit =
            Culprits::from_iter(by_rank.iter().flat_map(|it| it.culprit.names()).cloned());
        let members = BTreeSet::from_iter(suspects.iter().flat_map(|suspect| &suspect.members));
        let effect = (!symptoms.is_empty()).then(|| symptoms::words(context, symptoms));
        let kind = suspects[0].kind;
        let title = match kind.family() {
            Kind::SlowLeaderDisk if members.len() > 1 => "Several disks are slow",
            Kind::CorruptCluster if !members.is_empty() => "The members' data differ",
            Kind::BusyMember if context.etcd().is_some() => "The leader's heartbeats are late",
            Kind::LostFolder if context.etcd().is_some() => "A member has lost its data",
            _ => kind.headline(),
        };
        let is_over = !is_ongoing && !is_suffered;
        let advice = advice(group, is_over);
        let containment =
            reported_suspects(group).find_map(|suspect| suspect.suggested_limit.as_ref());
        let containment = containment.map(|limit| limit.arguments.clone());
        Trouble {
            kind,
            headline: match culprit.names() {
                [] => title.to_owned(),
                names => format!("{title}: {}", list_first_few(names)),
            },
            words: describe_group(group, &culprit),
            culprit,
            severity,
            effect: join_distinct_sentences([&suspects[0].impact].into_iter().chain(&effect)),
            advice: advice.to_string(),
            steps: advice.steps().to_vec(),
            containment: containment.filter(|_| !is_over),
            members: members.into_iter().map(|rank| context.name(*rank)).collect(),
            periods: runs(seen, |period| *period).into_iter().map(span).collect(),
            has_unknown_start: suspects.iter().any(|suspect| suspect.has_unknown_start),
            is_expected: group.is_expected,
            is_ongoing,
            is_hurting: severity == Severity::Hurt && is_suffered,
            failed: symptoms.iter().map(Symptom::failed).sum(),
            slow: symptoms.iter().map(|symptom| symptom.slow_requests).sum(),
            is_bypassed,
            resources: suspects.iter().map(|suspect| suspect.resource.clone()).collect(),
        }
    }

    /// Replaces the trouble's advice.
    pub(crate) fn advise(&mut self, advice: &Advice) {
        self.advice = advice.to_string();
        self.steps = advice.steps().to_vec();
    }

    /// Whether the trouble needs an operator's attention now.
    pub fn is_current(&self) -> bool {
        self.severity > Severity::Note && (self.is_ongoing || self.is_hurting)
    }

    /// The sort key, which puts current troubles first. A member that is down comes first, even if
    /// something else has slowed more requests. Only a lost data directory is more urgent, because
    /// the advice for another trouble may be a restart, which would destroy that member's data.
    pub(crate) fn sort_key(&self) -> impl Ord + use<> {
        let urgency = [Kind::LostFolder, Kind::LostMajority, Kind::MissingMember]
            .map(|kind| self.kind == kind);
        let harm = (self.severity, self.is_ongoing, self.failed, self.slow);
        (Reverse((self.is_current(), !self.is_expected, urgency, harm)), self.kind)
    }
}
