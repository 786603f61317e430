//! A suspect: a fault or a load that may have hurt clients, and the members, clients or controllers
//! behind it.

use std::fmt;

use laconic_history::names::alternatives;
use laconic_history::{ErrorKind, Period};
use laconic_raft::Micros;
use serde::{Serialize, Serializer};

use super::advice::Advice;
use super::context::{Context, MAX_INCIDENT_GAP};
use super::kind::Kind;
use super::symptoms::Symptom;

/// How much a trouble matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Severity {
    /// The trouble is worth knowing, and needs no action.
    Note,
    /// The trouble calls for action, but no client has suffered from it yet.
    Warning,
    /// Clients have suffered from the trouble.
    Hurt,
}

/// The resource on the path of a request that a suspect concerns. The numbers are the ranks of
/// members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// A process that is down or starting.
    Process(u8),
    /// The CPU of a process.
    Processor(u8),
    /// The syncs of a disk.
    Disk(u8),
    /// The reads of a disk.
    Reads(u8),
    /// The thread that applies entries.
    Applying(u8),
    /// The links between these pairs.
    Links(Vec<(u8, u8)>),
    /// Clients that cause a heavy load, and so delay everyone.
    Load,
    /// The suspect delays no request.
    None,
}

/// One time at which a suspect was seen.
#[derive(Clone, Copy, Debug)]
pub struct Occurrence {
    pub period: Period,
    /// The longest delay that the suspect can have caused then, in microseconds.
    pub delay: u64,
}

impl Occurrence {
    /// The delay that stands for a resource that does not answer at all.
    pub const UNBOUNDED_DELAY: u64 = 3_600_000_000;

    /// The occurrence of a `delay` that was measured in `period`. The delay can have begun that
    /// long before the period.
    pub const fn of_delay(period: Period, delay: u64) -> Occurrence {
        Occurrence { period: period.widened(Micros(delay), Micros(0)), delay }
    }

    /// The occurrence of an outage, in which nothing got through.
    pub const fn of_outage(period: Period) -> Occurrence {
        Occurrence { period, delay: Occurrence::UNBOUNDED_DELAY }
    }

    /// The occurrence of something that is not a delay itself.
    pub const fn of(period: Period) -> Occurrence {
        Occurrence { period, delay: 0 }
    }
}

/// A `laconic limit` command that would contain a writer.
#[derive(Clone, Debug)]
pub struct SuggestedLimit {
    /// The arguments of the command.
    pub arguments: Vec<String>,
    /// The part of the written bytes that the limit covers.
    pub share: f64,
}

/// A fault or a load that a detector has found, and that may have hurt clients.
#[derive(Clone, Debug)]
pub struct Suspect {
    pub kind: Kind,
    /// The member, client or controller behind the suspect.
    pub culprit: Culprits,
    /// The key, lock or error that the suspect is about, if one culprit can have several.
    pub subject: String,
    /// The ranks of the members that the suspect concerns.
    pub members: Vec<u8>,
    /// The rank of the member whose limit the culprit has reached, if there is one.
    pub limited_member: Option<u8>,
    pub resource: Resource,
    /// The times at which the suspect was seen, in order. The list is never empty.
    pub occurrences: Vec<Occurrence>,
    /// A description of what was observed. No decision depends on this text.
    pub description: String,
    /// A description of the impact on clients, if no symptom shows that.
    pub impact: String,
    /// What to do.
    pub advice: Advice,
    /// The limit that would contain the culprit.
    pub suggested_limit: Option<SuggestedLimit>,
    /// How much the suspect matters if it has hurt no client, or `None` if it is not worth
    /// reporting then.
    pub severity: Option<Severity>,
    /// Whether the suspect is normal for this cluster. It is then a note, unless it has hurt
    /// clients.
    pub is_normal: bool,
    /// Whether the suspect is one trouble with others of its kind that are seen at the same time.
    pub merges_with_same_kind: bool,
    /// Whether the suspect may have begun at any time after the start of its occurrences.
    pub has_unknown_start: bool,
    /// The kinds of the effects that have been merged into the suspect, and that its description
    /// mentions.
    pub effects: Vec<Kind>,
    /// Whether a heavy load would cause the same figures.
    pub may_be_load: bool,
    /// The kinds of errors that the suspect can cause.
    pub errors: &'static [ErrorKind],
    /// The symptoms that are blamed on the suspect.
    pub symptoms: Vec<Symptom>,
    /// Whether the suspect fits a symptom, even if another suspect fits better.
    pub fits_a_symptom: bool,
}

impl Suspect {
    /// A suspect without a description, which delays nothing and is not worth reporting by itself.
    pub fn new(
        kind: Kind,
        culprit: impl Into<Culprits>,
        mut occurrences: Vec<Occurrence>,
    ) -> Suspect {
        assert!(!occurrences.is_empty(), "{kind} was never seen");
        occurrences.sort_by_key(|occurrence| occurrence.period);
        Suspect {
            kind,
            culprit: culprit.into(),
            subject: String::new(),
            members: Vec::new(),
            limited_member: None,
            resource: Resource::None,
            occurrences,
            description: String::new(),
            impact: String::new(),
            advice: Advice::default(),
            suggested_limit: None,
            severity: None,
            is_normal: false,
            merges_with_same_kind: kind.is_shared(),
            has_unknown_start: false,
            effects: Vec::new(),
            may_be_load: false,
            errors: &[],
            symptoms: Vec::new(),
            fits_a_symptom: false,
        }
    }

    /// The suspect that `find` makes of an `incident`. At the edge of the period, all of the
    /// incident decides how much it matters, but only its part in the period is described.
    pub fn of_incident<T: Copy>(
        context: &Context,
        incident: Vec<T>,
        period: impl Fn(&T) -> Period,
        find: impl Fn(Vec<T>) -> Suspect,
    ) -> Suspect {
        let part = context.within(&incident, period);
        if part.len() == incident.len() {
            return find(incident);
        }
        let Suspect { occurrences, severity, .. } = find(incident);
        Suspect { occurrences, severity, ..find(part) }
    }

    /// A suspect that is worth a warning by itself.
    pub fn warning(kind: Kind, culprit: impl Into<Culprits>, period: Period) -> Suspect {
        let suspect = Suspect::new(kind, culprit, vec![Occurrence::of(period)]);
        Suspect { severity: Some(Severity::Warning), ..suspect }
    }

    /// The suspect for the member with this `rank`, which was down in these `periods`.
    pub fn of_process(
        kind: Kind,
        context: &Context,
        rank: u8,
        periods: impl IntoIterator<Item = Period>,
    ) -> Suspect {
        let occurrences = periods.into_iter().map(Occurrence::of_outage).collect();
        Suspect {
            members: vec![rank],
            resource: Resource::Process(rank),
            severity: Some(Severity::Warning),
            ..Suspect::new(kind, context.name(rank), occurrences)
        }
    }

    /// How much the suspect matters if it has hurt no client, given what is normal.
    pub fn base_severity(&self) -> Option<Severity> {
        self.severity.map(|severity| if self.is_normal { Severity::Note } else { severity })
    }

    /// The period from the suspect's first occurrence to its last.
    pub fn span(&self) -> Period {
        span(self.occurrences.iter().map(|occurrence| occurrence.period))
    }

    pub fn was_seen_in(&self, period: Period) -> bool {
        self.occurrences.iter().any(|occurrence| occurrence.period.overlaps(period))
    }

    pub fn longest_delay(&self) -> u64 {
        self.occurrences.iter().map(|occurrence| occurrence.delay).max().unwrap_or(0)
    }

    /// Adds a sentence to the suspect's description.
    pub fn add_sentence(&mut self, sentence: &str) {
        if !sentence.is_empty() && !self.description.contains(sentence) {
            self.description = format!("{} {sentence}", self.description).trim_start().to_owned();
        }
    }
}

/// A warning if `is_notable`.
pub fn warning_if(is_notable: bool) -> Option<Severity> {
    is_notable.then_some(Severity::Warning)
}

/// The shortest period that contains all of these.
pub fn span(periods: impl IntoIterator<Item = Period>) -> Period {
    periods.into_iter().reduce(Period::joined).unwrap_or_default()
}

/// Sorts `items` into runs, in each of which no gap is longer than `gap`.
pub fn runs_within<T>(
    gap: Micros,
    items: impl IntoIterator<Item = T>,
    period: impl Fn(&T) -> Period,
) -> Vec<Vec<T>> {
    let mut items = Vec::from_iter(items);
    items.sort_by_key(&period);
    let mut runs = Vec::<Vec<T>>::new();
    let mut end = Micros(0);
    for item in items {
        let Period { from, until } = period(&item);
        match runs.last_mut() {
            Some(run) if from.since(end) <= gap => run.push(item),
            _ => runs.push(vec![item]),
        }
        end = end.max(until);
    }
    runs
}

/// Groups `items` into incidents, and separates the items whose delays are much shorter. A busy
/// machine has short delays all the time, and they must not make a fault look longer than it was.
pub fn runs_by_size<T>(items: Vec<T>, occurrence: impl Fn(&T) -> Occurrence + Copy) -> Vec<Vec<T>> {
    let mut found = Vec::new();
    for run in runs(items, |item| occurrence(item).period) {
        let worst = run.iter().map(|item| occurrence(item).delay).max().unwrap_or(0);
        let (large, small): (Vec<T>, _) =
            run.into_iter().partition(|it| 4 * occurrence(it).delay >= worst);
        found.extend(runs(large, |item| occurrence(item).period));
        found.extend(runs_by_size(small, occurrence));
    }
    found
}

/// Groups `items` into incidents: runs in which no gap is longer than [`MAX_INCIDENT_GAP`].
pub fn runs<T>(items: impl IntoIterator<Item = T>, period: impl Fn(&T) -> Period) -> Vec<Vec<T>> {
    runs_within(MAX_INCIDENT_GAP, items, period)
}

/// The distinct names of the members, clients or controllers that cause a trouble. They are shown
/// and serialized as one text.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Culprits(Vec<String>);

impl Culprits {
    /// Each name. There is none if the culprit is not known.
    pub fn names(&self) -> &[String] {
        &self.0
    }

    /// Whether the two sets may have a culprit in common.
    pub(crate) fn overlap(&self, other: &Culprits) -> bool {
        self.candidates().any(|name| other.candidates().any(|it| it == name))
    }

    fn candidates(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|name| alternatives(name))
    }
}

impl FromIterator<String> for Culprits {
    fn from_iter<I: IntoIterator<Item = String>>(names: I) -> Culprits {
        let mut distinct = Vec::new();
        for name in names {
            if !name.is_empty() && !distinct.contains(&name) {
                distinct.push(name);
            }
        }
        Culprits(distinct)
    }
}

impl From<String> for Culprits {
    fn from(name: String) -> Culprits {
        Culprits::from_iter([name])
    }
}

impl From<Vec<String>> for Culprits {
    fn from(names: Vec<String>) -> Culprits {
        Culprits::from_iter(names)
    }
}

impl fmt::Display for Culprits {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(&self.0.join(", "))
    }
}

impl Serialize for Culprits {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}
