//! Finds the figures that differ most from their own past. This search is independent of the known
//! kinds of trouble.
//!
//! Each of the `figures` becomes a `series`, and each series gets its largest `shift`.

mod figures;
mod series;
mod shift;

use laconic_history::{Event, ExitKind, MemberHistory, Operation, Period, time_of_day};
use laconic_raft::Micros;
use serde::Serialize;

use crate::model::context::{Context, MINUTE};
use crate::model::phrases::{about, list_first_few, under};
pub use figures::{Figure, Unit};
use figures::{FigureGroup, Subject};
use series::{AllSeries, TimeAxis};
use shift::{MIN_STEPS, MIN_STEPS_BEFORE, Shift, ShiftSearch};

const MAX_CHANGES: usize = 5;
const MAX_PER_GROUP: usize = 3;
/// The bonus in the score for each name in a change's subject. Of two equal changes, the one that
/// names a client or a prefix says more.
const BONUS_PER_NAME: f64 = 0.05;
/// A time slice with this many rows of request sources may have dropped further rows.
const FULL_TABLE_ROWS: usize = 12;

/// A figure that differs much from before.
#[derive(Clone, Debug, Serialize)]
pub struct Change {
    /// The figure that has changed.
    pub figure: Figure,
    /// The members that the change concerns. `before` and `after` are those of the first member.
    pub members: Vec<String>,
    /// The client or controller; empty for all.
    pub client: String,
    /// The operation; empty for all.
    pub operation: Operation,
    /// The prefix; empty for all.
    pub prefix: String,
    /// The text of the error, if the figure counts errors.
    pub error: String,
    /// The unit of the values.
    pub unit: Unit,
    /// The figure's mean before.
    pub before: f64,
    /// The figure's mean in `period`.
    pub after: f64,
    /// When the figure differed.
    pub period: Period,
    /// Whether the figure still differs.
    pub is_ongoing: bool,
    /// Whether the figure did the same a day earlier.
    pub is_daily: bool,
    /// A sentence that sums up the other fields.
    pub words: String,
}

/// Whether `member` has lost its slices for much of `period` in a crash. Its clients' requests are
/// then missing from the sums.
fn has_lost_history(member: &MemberHistory, period: Period) -> bool {
    let slices = member.during(period).iter().map(|slice| slice.period);
    let known: u64 =
        slices.map(|it| it.until.min(period.until).since(it.from.max(period.from)).0).sum();
    let later = member.during(Period::new(period.from, Micros::NEVER)).iter();
    let is_abrupt = |event: &Event| {
        matches!(event, Event::Started { after: ExitKind::Crash | ExitKind::Unknown, .. })
    };
    2 * known < period.length().0
        && later.flat_map(|slice| &slice.events).any(|(_, it)| is_abrupt(it))
}

struct Candidate<'a> {
    figure: Figure,
    subject: Subject<'a>,
    shift: Shift,
    is_daily: bool,
    members: Vec<u8>,
}

impl Candidate<'_> {
    fn group(&self) -> FigureGroup {
        self.figure.properties().group
    }

    fn score(&self) -> f64 {
        self.shift.score * (1.0 + BONUS_PER_NAME * self.subject.precision() as f64)
    }

    /// Whether the change adds nothing to `other`, except perhaps a member.
    fn repeats(&self, other: &Candidate) -> bool {
        let (own, others) = (&self.shift.steps, &other.shift.steps);
        let is_simultaneous = own.start < others.end && others.start < own.end;
        let is_related = match self.group() {
            FigureGroup::Load => {
                other.group() == FigureGroup::Load && self.subject.overlaps(&other.subject)
            }
            _ => (self.figure, self.subject.error) == (other.figure, other.subject.error),
        };
        is_related && is_simultaneous && self.shift.is_rise() == other.shift.is_rise()
    }

    /// Whether a load may only seem to change, because the evidence lacks a part of it.
    fn is_doubtful(&self, context: &Context, axis: &TimeAxis, all: &AllSeries) -> bool {
        let Shift { baseline_steps, steps, before, after, .. } = &self.shift;
        let is_summed = self.group() == FigureGroup::Load
            || matches!(self.figure, Figure::Watchers | Figure::Connections);
        // If a member does not answer, a rise at the others may just be its clients that have moved
        // there.
        if is_summed && self.shift.is_rise() && !context.evidence.absent.is_empty() {
            return true;
        }
        let lower = axis.period(if self.shift.is_rise() { baseline_steps } else { steps });
        if is_summed && context.members().any(|member| has_lost_history(member, lower)) {
            return true;
        }
        if self.group() != FigureGroup::Load {
            return false;
        }
        // A client can seem to change only because it was dropped from a full table. The total for
        // its operation is not affected by that, so check whether the total has changed too.
        let whole = Subject { operation: self.subject.operation, ..Subject::default() };
        let sum = all.get(&(self.figure, whole));
        let moved =
            sum.and_then(|sum| Some(sum.mean(steps)? - sum.mean(baseline_steps)?)).unwrap_or(0.0);
        let mut slices = context.members().flat_map(|member| member.during(lower));
        moved / (after - before) < 0.5 && slices.any(|slice| slice.sources.len() >= FULL_TABLE_ROWS)
    }

    fn subject_words(&self, members: &[String]) -> String {
        let Subject { client, operation, prefix, error, .. } = self.subject;
        let mut words = self.figure.properties().label.to_owned();
        if let Some(member) = members.first() {
            words += &format!(" {member}");
        }
        if !error.is_empty() {
            words += &format!(" \"{error}\"");
        }
        if operation != Operation::Any && self.figure != Figure::Connects {
            words += &format!(" ({operation}{})", under(prefix));
        }
        if !client.is_empty() {
            words += &format!(" of {client}");
        } else if self.group() == FigureGroup::Load {
            words += " of all clients";
        }
        words
    }

    fn into_change(self, context: &Context, axis: &TimeAxis) -> Change {
        let Shift { before, after, .. } = self.shift;
        let unit = self.figure.properties().unit;
        let members = Vec::from_iter(self.members.iter().map(|rank| context.name(*rank)));
        let period = axis.period(&self.shift.steps);
        let is_ongoing = self.shift.steps.end == axis.steps();
        let subject = self.subject_words(&members);
        let verb = if self.shift.is_rise() { "rose" } else { "fell" };
        let range = unit.range(before, after);
        let mut words = format!("{subject} {verb} {range} near {}", time_of_day(period.from));
        if !is_ongoing {
            words += &format!(", for {}", about(period.seconds()));
        }
        words += if self.is_daily { ", as on the day before." } else { "." };
        if members.len() > 1 {
            words += &format!(" It also rose for {}.", list_first_few(&members[1..]));
        }
        Change {
            figure: self.figure,
            members,
            client: self.subject.client.to_owned(),
            operation: self.subject.operation,
            prefix: self.subject.prefix.to_owned(),
            error: self.subject.error.to_owned(),
            unit,
            before,
            after,
            period,
            is_ongoing,
            is_daily: self.is_daily,
            words,
        }
    }
}

/// The shift of each series that has one, the largest first.
fn candidates<'a>(context: &Context<'a>, axis: &TimeAxis) -> Vec<Candidate<'a>> {
    let all = series::all(context, axis);
    // A user who asks about an incident may give a period that misses its first moments.
    let steps = axis.during(context.period.widened(MINUTE, MINUTE));
    let mut found = Vec::new();
    for (&(figure, subject), series) in &all {
        let search = ShiftSearch { axis, series, properties: figure.properties() };
        let Some(shift) = search.largest(steps.clone()) else { continue };
        if axis.period(&shift.steps).overlaps(context.period) {
            let is_daily = search.is_daily(&shift);
            let members = Vec::from_iter(subject.member);
            found.push(Candidate { figure, subject, shift, is_daily, members });
        }
    }
    found.retain(|candidate| !candidate.is_doubtful(context, axis, &all));
    found.sort_by_key(|candidate| (candidate.figure, candidate.subject));
    found.sort_by(|one, other| {
        one.is_daily.cmp(&other.is_daily).then(other.score().total_cmp(&one.score()))
    });
    found
}

/// The largest changes in the period, or `None` if the members' histories are too short.
pub fn largest(context: &Context) -> Option<Vec<Change>> {
    let axis = TimeAxis::new(context);
    if axis.steps() < MIN_STEPS_BEFORE + MIN_STEPS {
        return None;
    }
    // Each change is ranked within its group.
    let mut chosen = Vec::<(usize, Candidate)>::new();
    for candidate in candidates(context, &axis) {
        let place = chosen.iter().filter(|(_, it)| it.group() == candidate.group()).count();
        match chosen.iter_mut().find(|(_, larger)| candidate.repeats(larger)) {
            Some((_, larger)) => larger.members.extend(candidate.members),
            None if place < MAX_PER_GROUP => chosen.push((place, candidate)),
            None => {}
        }
    }
    chosen.sort_by_key(|(place, it)| (it.is_daily, *place, it.group()));
    chosen.truncate(MAX_CHANGES);
    Some(chosen.into_iter().map(|(_, it)| it.into_change(context, &axis)).collect())
}
