//! The steps of a diagnosis, in their order.

use laconic_history::{Evidence, Period, PrefixLimit, SnapshotContents};
use laconic_raft::Micros;
use serde::Serialize;

use crate::causes::trouble::Trouble;
use crate::causes::verdict::Verdict;
use crate::causes::{blame, effects, groups, own_settings, triggers};
use crate::changes::{self, Change};
use crate::cluster::{client_links, links, outages, settings, split_brain};
use crate::etcd;
use crate::etcd::remarks::{MessageCount, other_messages};
use crate::etcd::unseen::missing_evidence_notes;
use crate::members::{cpu, downtime};
use crate::model::context::{Context, DAY, HOUR};
use crate::model::expected::ExpectedTrouble;
use crate::model::suspect::Suspect;
use crate::model::symptoms;
use crate::model::symptoms::Symptom;
use crate::storage::{disks, space};
use crate::summary::{LevelRow, MemberRow, SymptomRow};
use crate::timeline::{TimelineEvent, timeline};
use crate::workload::{bursts, deletions, leaks, load, locks, refusals, silence, stalls, watches};

/// What is wrong with a cluster in a period.
#[derive(Clone, Debug, Serialize)]
pub struct Diagnosis {
    /// The summary of the diagnosis.
    pub verdict: Verdict,
    /// One entry for each cause: first what is wrong now, and the worst first.
    pub troubles: Vec<Trouble>,
    /// The figures that differ most from before. They never decide the verdict.
    pub changes: Vec<Change>,
    /// Whether the members' histories are long enough to find changes.
    pub has_past: bool,
    /// The slow and failed requests, by member and operation.
    pub symptoms: Vec<SymptomRow>,
    /// The members, with their disks and links.
    pub member_states: Vec<MemberRow>,
    /// The fill levels of the resources that can pile up or run out.
    pub levels: Vec<LevelRow>,
    /// The limits by prefix, as the members knew them last.
    pub prefix_limits: Vec<PrefixLimit>,
    /// What a snapshot of etcd holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contents: Option<SnapshotContents>,
    /// What the logs of etcd say, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub timeline: Vec<TimelineEvent>,
    /// The warnings and errors in those logs that name no cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub other_messages: Vec<MessageCount>,
    /// What the sources of etcd cannot show, and how to see it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unseen: Vec<String>,
}

/// The detectors that need only the evidence. Of two suspects that imply each other, the earlier
/// one stays.
const DETECTORS: [fn(&Context) -> Vec<Suspect>; 12] = [
    downtime::suspects,
    cpu::suspects,
    disks::suspects,
    links::suspects,
    client_links::suspects,
    load::suspects,
    bursts::suspects,
    leaks::suspects,
    locks::suspects,
    stalls::suspects,
    deletions::suspects,
    watches::suspects,
];

fn suspects(context: &Context) -> Vec<Suspect> {
    let mut suspects = Vec::from_iter(DETECTORS.iter().flat_map(|find| find(context)));
    // This detector runs after the others, because it merges a filling quota into the suspect for
    // the load that fills it.
    space::add_suspects(context, &mut suspects);
    // The detectors look a little beyond the period, but what they find there must explain nothing
    // within it.
    suspects.retain(|suspect| suspect.was_seen_in(context.period));
    own_settings::downgrade_distant_learners(context, &mut suspects);
    // Detect a split brain before effects are merged. It replaces the suspects for members that
    // only seem to be missing, and those must not have absorbed other suspects.
    split_brain::add_suspects(context, &mut suspects);
    effects::merge_effects_into_causes(context, &mut suspects);
    // Outages and bad settings are reported separately only if none of the causes above explains
    // them.
    outages::add_suspects(context, &mut suspects);
    settings::add_suspects(context, &mut suspects);
    match context.etcd() {
        Some(etcd) => etcd::add_suspects(context, etcd, &mut suspects),
        // No source of etcd has the past requests, so their absence does not mean that clients were
        // silent.
        None => silence::add_suspects(context, &mut suspects),
    }
    suspects
}

fn troubles(context: &Context, expected: &[ExpectedTrouble]) -> Vec<Trouble> {
    let mut suspects = suspects(context);
    let left = blame::assign_symptoms_to_causes(context, &mut suspects, symptoms::all(context));
    // Errors that no suspect explains become suspects themselves.
    let (delays, errors) = left.into_iter().partition(Symptom::is_delay);
    suspects.extend(refusals::suspects(context, errors, expected));
    let mut groups = groups::groups(context, suspects, delays, expected);

    // No warning in a log may get lost, so those that no trouble explains are troubles too.
    if let Some(etcd) = context.etcd() {
        let reported = Vec::from_iter(groups.iter().flat_map(|group| &group.suspects));
        let rest = etcd::remarks::unexplained(context, etcd, &reported);
        groups.extend(groups::groups(context, rest, Vec::new(), expected));
        groups = groups::merge_recurrences(context, groups);
    }

    let notes = own_settings::blame(context, &mut groups);
    groups.extend(groups::groups(context, notes, Vec::new(), expected));

    let mut troubles = Vec::from_iter(groups.iter().map(|group| Trouble::of(context, group)));
    for trouble in &mut troubles {
        triggers::add_to(context, trouble);
    }
    troubles.sort_by_key(Trouble::sort_key);
    troubles
}

impl Diagnosis {
    /// How much earlier the evidence should begin than the period. That shows what is normal on the
    /// same day of the week.
    pub const LEAD_TIME: Micros = Micros(7 * DAY.0 + HOUR.0);

    /// The diagnosis of `period`.
    pub fn of(evidence: &Evidence, period: Period) -> Diagnosis {
        Diagnosis::expecting(evidence, period, &[])
    }

    /// The diagnosis of `period`, in which the `expected` troubles are only notes.
    pub fn expecting(
        evidence: &Evidence,
        period: Period,
        expected: &[ExpectedTrouble],
    ) -> Diagnosis {
        let context = Context::new(evidence, period);
        let troubles = troubles(&context, expected);
        let has_logs = context.etcd().is_some_and(|etcd| !etcd.logged.is_empty());
        // Skip the search for changes if the evidence mixes several sources. Every figure would
        // seem to change where one source ends and another begins.
        let is_mixed =
            context.etcd().is_some_and(|it| it.sampled.is_some() && it.contents.is_some());
        let changes = if has_logs || is_mixed { None } else { changes::largest(&context) };
        Diagnosis {
            verdict: Verdict::of(&context, &troubles),
            has_past: changes.is_some(),
            changes: changes.unwrap_or_default(),
            symptoms: SymptomRow::all(&context),
            member_states: MemberRow::all(&context),
            levels: LevelRow::all(&context),
            prefix_limits: evidence
                .authoritative_member()
                .map(|it| it.prefix_limits.clone())
                .unwrap_or_default(),
            contents: context.etcd().and_then(|etcd| etcd.contents.clone()),
            timeline: if has_logs { timeline(&context, &troubles) } else { Vec::new() },
            other_messages: context
                .etcd()
                .map(|it| other_messages(&context, it))
                .unwrap_or_default(),
            unseen: context
                .etcd()
                .map(|etcd| missing_evidence_notes(&context, etcd))
                .unwrap_or_default(),
            troubles,
        }
    }

    /// Only the troubles of `period`, which take less time to compute than a whole diagnosis.
    pub fn troubles(evidence: &Evidence, period: Period) -> Vec<Trouble> {
        troubles(&Context::new(evidence, period), &[])
    }
}
