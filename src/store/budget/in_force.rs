//! Finds which resource budget was in force at which time. A period is judged only by the budget
//! that it had.

use std::borrow::Cow;

use laconic_history::counts::Observation;
use laconic_history::{Evidence, MemberHistory, Period, Slice, StatedBudget};
use laconic_mvcc::control::Resource;
use laconic_raft::Micros;

/// The budgets that were in force during one period.
pub struct BudgetsInForce {
    /// The parts of the period, each with its budget. There is at least one. They are in order and
    /// cover the period, and adjacent parts have different budgets.
    parts: Vec<(Period, StatedBudget)>,
}

/// Whether the budget of `member` counts during its `slice`. Only the leader's budget does, but if
/// the leader's history is missing, the first member with a history for that time stands in.
fn counts(evidence: &Evidence, member: &MemberHistory, slice: &Slice) -> bool {
    // If all members have the same budget, the leader need not be known. That matters because the
    // last time slice before a stop often names no leader.
    let mut simultaneous = evidence.members.iter().flat_map(|other| other.during(slice.period));
    if simultaneous.all(|other| other.budget == slice.budget) {
        return true;
    }

    let Some(leader) = slice.standing.leader else { return false };
    let candidates = evidence.member(leader).into_iter().chain(&evidence.members);
    let mut witnesses = candidates.filter(|it| !it.during(slice.period).is_empty());
    witnesses.next().is_some_and(|witness| witness.state.rank == member.state.rank)
}

impl BudgetsInForce {
    /// The budgets of `period`. The state `present` has the budget for a time without a record.
    pub fn of(
        evidence: &Evidence,
        period: Period,
        present: Option<&Observation>,
    ) -> BudgetsInForce {
        let present = present.map(StatedBudget::of).unwrap_or_default();
        let mut changes = Vec::new();
        for member in &evidence.members {
            let measured = member.during(period).iter().filter(|it| !it.is_start_marker());
            let slices = measured.filter(|it| counts(evidence, member, it));
            changes.extend(slices.map(|it| (it.period.from, it.budget.unwrap_or(present))));
        }
        changes.sort_by_key(|(at, _)| *at);
        changes.dedup_by_key(|(at, _)| period.from.max(*at));
        changes.dedup_by_key(|(_, budget)| *budget);

        let mut budget = changes.first().map_or(present, |(_, first)| *first);
        let mut parts = Vec::new();
        let mut from = period.from;
        for (at, next) in changes.into_iter().skip(1) {
            parts.push((Period::new(from, at), budget));
            (from, budget) = (at, next);
        }
        parts.push((Period::new(from, period.until), budget));
        BudgetsInForce { parts }
    }

    /// The limit on `resource` at this `time`, if there was one.
    pub fn limit_at(&self, time: Micros, resource: Resource) -> Option<f64> {
        let (_, budget) = self.parts.iter().find(|(period, _)| time < period.until)?;
        budget.kept.limits().find(|(limited, _)| *limited == resource).map(|(_, allowed)| allowed)
    }

    /// The times at which the budget changed.
    pub(crate) fn changes(&self) -> Vec<Micros> {
        self.parts[1..].iter().map(|(period, _)| period.from).collect()
    }

    /// Each distinct limit that `limits_of` finds in the budgets, oldest first, with the periods in
    /// which that limit was in force.
    pub(crate) fn periods_by_limit<Limit: PartialEq, Found: IntoIterator<Item = Limit>>(
        &self,
        limits_of: impl Fn(StatedBudget) -> Found,
    ) -> Vec<(Limit, Vec<Period>)> {
        let mut found = Vec::<(Limit, Vec<Period>)>::new();
        for &(period, budget) in &self.parts {
            for limit in limits_of(budget) {
                match found.iter_mut().find(|(known, _)| *known == limit) {
                    Some((_, periods)) => extend(periods, period),
                    None => found.push((limit, vec![period])),
                }
            }
        }
        found
    }

    /// The members' statistics for `periods`. `all` has their statistics for the whole period,
    /// which can be more exact than their histories.
    pub(crate) fn observations<'a>(
        &self,
        all: &'a [Observation],
        evidence: &Evidence,
        periods: &[Period],
    ) -> Cow<'a, [Observation]> {
        if self.parts.len() == 1 {
            return Cow::Borrowed(all);
        }
        periods.iter().flat_map(|period| evidence.observations(*period)).collect()
    }
}

/// Adds `next` to `periods`. Adjacent periods become one, so that no slice counts in both.
fn extend(periods: &mut Vec<Period>, next: Period) {
    match periods.last_mut() {
        Some(last) if last.until == next.from => last.until = next.until,
        _ => periods.push(next),
    }
}
