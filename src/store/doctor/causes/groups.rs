//! Groups the suspects that have one cause, even if they concern several members or several times.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::{Event, Period, Wait, error_without_times};
use laconic_raft::Micros;

use super::blame::{assign_symptoms_to_causes, can_affect};
use crate::etcd::delays;
use crate::model::advice::Advice;
use crate::model::baseline::is_present;
use crate::model::context::{Context, SECOND};
use crate::model::expected::{ExpectedTrouble, is_expected_trouble};
use crate::model::kind::Kind;
use crate::model::suspect::{Occurrence, Severity, Suspect, runs, runs_within, span};
use crate::model::symptoms::{Symptom, are_an_incident};

/// If one member's fault is this many times as large as another member's, the smaller one counts as
/// chance.
const DOMINANCE_FACTOR: u64 = 3;

/// A fault can delay requests for this long before its own figures show it.
const MAX_DETECTION_DELAY: Micros = Micros::from_seconds(3);

/// Suspects with one cause, and the symptoms that are blamed on them.
pub struct Group {
    /// The suspects, the main one first. There is at least one.
    pub suspects: Vec<Suspect>,
    pub symptoms: Vec<Symptom>,
    /// Whether the symptoms during one of the group's occurrences are bad enough to be an incident.
    pub has_client_impact: bool,
    pub is_expected: bool,
    /// Whether several members or clients had the fault at the same time.
    pub is_simultaneous: bool,
}

impl Group {
    fn new(context: &Context, mut suspects: Vec<Suspect>, expected: &[ExpectedTrouble]) -> Group {
        let symptoms = suspects.iter_mut().flat_map(|it| std::mem::take(&mut it.symptoms));
        let symptoms = Vec::from_iter(symptoms);
        let longest = suspects.iter().map(Suspect::longest_delay).max().unwrap_or(0);
        suspects
            .retain(|it| it.severity.is_some() || DOMINANCE_FACTOR * it.longest_delay() >= longest);
        suspects.sort_by_key(|it| {
            let harm = (it.base_severity(), it.longest_delay());
            Reverse((it.kind == Kind::SlowLeaderDisk, harm, is_present(context, &[it.span()])))
        });
        Group {
            has_client_impact: are_an_incident(context, &symptoms),
            is_expected: is_expected_trouble(expected, suspects[0].kind, &suspects[0].culprit),
            is_simultaneous: suspects.iter().any(|it| it.culprit != suspects[0].culprit),
            suspects,
            symptoms,
        }
    }

    /// How much the group's suspects matter without their symptoms.
    pub fn base_severity(&self) -> Option<Severity> {
        self.suspects.iter().filter_map(Suspect::base_severity).max()
    }

    pub fn severity(&self) -> Severity {
        if self.is_expected {
            Severity::Note
        } else if self.has_client_impact {
            Severity::Hurt
        } else {
            self.base_severity().expect("it is worth a word")
        }
    }

    /// Whether the group is a restart or a leadership transfer that an operator has caused on
    /// purpose.
    pub fn is_maintenance(&self) -> bool {
        let is_step = matches!(self.suspects[0].kind, Kind::Restart | Kind::Transfer);
        is_step && self.base_severity() == Some(Severity::Note)
    }

    fn span(&self) -> Period {
        span(self.suspects.iter().map(Suspect::span))
    }

    /// The group's class. Only groups of the same class can merge.
    fn class(&self) -> (Kind, bool) {
        (self.suspects[0].kind.family(), self.is_expected)
    }

    /// Whether `other` is the same trouble at another time.
    fn recurs_in(&self, other: &Group) -> bool {
        let has_same_culprit = |one: &Suspect| {
            other.suspects.iter().any(|it| {
                it.culprit == one.culprit
                    || (it.members.is_empty() && it.culprit.overlap(&one.culprit))
            })
        };
        let is_one_procedure = self.is_maintenance() && other.is_maintenance();
        self.class() == other.class()
            && (is_one_procedure || self.suspects.iter().any(has_same_culprit))
    }

    fn absorb(&mut self, other: Group) {
        self.suspects.extend(other.suspects);
        self.symptoms.extend(other.symptoms);
        self.has_client_impact |= other.has_client_impact;
        self.is_simultaneous |= other.is_simultaneous;
    }
}

/// A suspect for symptoms that have no known cause. Its description says where their time went.
fn unexplained_symptoms_suspect(context: &Context, run: &[Symptom]) -> Suspect {
    let worst = run.iter().max_by_key(|it| (it.delay, it.failed())).expect("a run is not empty");
    let occurrences = run.iter().map(|symptom| Occurrence::of(symptom.period)).collect();
    let mut suspect = Suspect::new(Kind::Unexplained, String::new(), occurrences);
    let stage = match worst.main_wait {
        Wait::Queue => "their turn".to_owned(),
        Wait::Leader => "the leader".to_owned(),
        Wait::Disk => "their commit".to_owned(),
        Wait::Follower(rank) => format!("the answer of {}", context.name(rank)),
        Wait::Quorum => "a quorum".to_owned(),
        Wait::Apply => "earlier entries".to_owned(),
        Wait::Read => "their keys to be read".to_owned(),
        Wait::Send => "their client to take the response".to_owned(),
        Wait::Other => "their own upload, a password check or a thread".to_owned(),
    };
    suspect.description = format!(
        "The cause was not found. Requests waited mostly for {stage}, but no disk, link, CPU or \
         client accounts for that."
    );
    let endpoints = context.endpoints_flag();
    suspect.advice = Advice::from([
        format!("See single requests with `laconic trace{endpoints} -o trace.json`."),
        format!(
            "Save the evidence for a bug report with `laconic doctor{endpoints} --out bug.gz`."
        ),
    ]);
    if context.etcd().is_some() {
        suspect.description =
            "The cause was not found in what the doctor could see of etcd.".into();
        suspect.advice = "Give the doctor the sources that the end of this answer names.".into();
    }
    if worst.main_wait == Wait::Send {
        suspect.kind = Kind::SlowReader;
        suspect.description = "A client is slow to read its large responses.".into();
        suspect.advice = "Let it read in pages, and check the network to it.".into();
    }
    if let Some(failures) = run.iter().flat_map(|it| &it.failures).max_by_key(|it| it.count) {
        suspect
            .add_sentence(&format!("The error was \"{}\".", error_without_times(&failures.text)));
    }
    let events = context.during(worst.member, worst.period).iter().flat_map(|it| &it.events);
    for (_, event) in events {
        if let Event::Slow { words } = event {
            suspect.add_sentence(&format!("For example, {words}."));
        }
    }
    suspect
}

/// Groups the suspects of one family that are seen at the same time.
fn group_simultaneous_suspects(
    context: &Context,
    suspects: Vec<Suspect>,
    expected: &[ExpectedTrouble],
) -> Vec<Group> {
    let mut families = BTreeMap::<_, Vec<Suspect>>::new();
    for suspect in suspects.into_iter().filter(|it| it.severity.is_some() || it.fits_a_symptom) {
        let culprit = (!suspect.merges_with_same_kind).then(|| suspect.culprit.clone());
        let family = (
            suspect.kind.family(),
            culprit,
            is_expected_trouble(expected, suspect.kind, &suspect.culprit),
        );
        families.entry(family).or_default().push(suspect);
    }
    let runs = families.into_values().flat_map(|all| runs_within(SECOND, all, Suspect::span));
    runs.map(|run| Group::new(context, run, expected)).collect()
}

/// The suspect for an `incident` that no single group has caused. If most of the symptoms fit one
/// or another of the minor suspects in `slight`, the suspect that fits the most symptoms is blamed.
fn main_cause(context: &Context, slight: &[Suspect], incident: Vec<Symptom>) -> Suspect {
    let period = span(incident.iter().map(Symptom::window));
    let mut near = Vec::from_iter(slight.iter().filter(|it| can_affect(it, period)).cloned());
    let is_explained =
        2 * assign_symptoms_to_causes(context, &mut near, incident.clone()).len() < incident.len();
    let main = near.into_iter().max_by_key(|it| it.symptoms.len()).filter(|_| is_explained);
    let main = main.unwrap_or_else(|| unexplained_symptoms_suspect(context, &incident));
    Suspect { symptoms: incident, ..main }
}

/// Merges the groups that are one trouble at several times. The worst time stays the main one.
pub fn merge_recurrences(context: &Context, mut all: Vec<Group>) -> Vec<Group> {
    all.sort_by_cached_key(|group| {
        let failed: u64 = group.symptoms.iter().map(Symptom::failed).sum();
        let slow: u64 = group.symptoms.iter().map(|symptom| symptom.slow_requests).sum();
        (group.severity(), is_present(context, &[group.span()]), failed, slow)
    });
    let mut merged = Vec::new();
    while let Some(mut worst) = all.pop() {
        while let Some(place) = all.iter().rposition(|other| worst.recurs_in(other)) {
            worst.absorb(all.remove(place));
        }
        merged.push(worst);
    }
    merged
}

/// The groups that are worth reporting: those of `suspects`, and those for the delays in `left`,
/// which no suspect explains.
pub fn groups(
    context: &Context,
    suspects: Vec<Suspect>,
    mut left: Vec<Symptom>,
    expected: &[ExpectedTrouble],
) -> Vec<Group> {
    let mut groups = group_simultaneous_suspects(context, suspects, expected);
    let mut slight = Vec::new();
    for group in
        groups.extract_if(.., |group| !group.has_client_impact && group.base_severity().is_none())
    {
        left.extend(group.symptoms);
        slight.extend(group.suspects);
    }
    // Also blame a group that has hurt clients for the unexplained symptoms near it in time. Those
    // fit no request path, but may be requests that queued behind its backlog.
    for Group { suspects, symptoms, .. } in
        groups.iter_mut().filter(|group| group.has_client_impact)
    {
        let is_near = |symptom: &mut Symptom| {
            suspects
                .iter()
                .any(|it| can_affect(it, symptom.window().widened(Micros(0), MAX_DETECTION_DELAY)))
        };
        symptoms.extend(left.extract_if(.., is_near));
    }
    for symptoms in runs(left, |symptom| symptom.period) {
        if let Some(etcd) = context.etcd().filter(|etcd| delays::is_logged(etcd, &symptoms[0])) {
            let suspect = delays::suspect_for_unexplained_delays(context, etcd, symptoms);
            groups.push(Group::new(context, vec![suspect], expected));
        } else if are_an_incident(context, &symptoms) {
            groups.push(Group::new(
                context,
                vec![main_cause(context, &slight, symptoms)],
                expected,
            ));
        }
    }
    merge_recurrences(context, groups)
}
