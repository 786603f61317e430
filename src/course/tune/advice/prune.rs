//! Drops each change that does not help, and says why the others are needed.

use laconic_budget::apply;
use laconic_budget::report::Change;
use laconic_raft::Tuning;

use super::candidates::{changes, is_fragile};
use super::rules::Rules;
use crate::judge::Judge;

/// Changes, each with the reason why it is needed.
pub type Reasons = Vec<(Change, String)>;

/// The settings with the fewest changes from `origin` that are as good as the `best` ones.
pub fn prune(rules: &Rules, origin: &Tuning, best: &Tuning) -> (Tuning, Reasons) {
    let need = |judge: &Judge, simpler: &Tuning| rules.need(judge, best, simpler);
    let stages = rules.judge.stages();
    let mut needed = Reasons::new();
    loop {
        // Few seeds are nearly always enough to see whether a change is needed.
        let (drops, reasons) = drops(rules, origin, best, &needed);
        let Some((_, simplest)) = drops.last() else { return (best.clone(), reasons) };
        let Some(judge) = stages.iter().find(|judge| need(judge, simplest).is_some()) else {
            return (simplest.clone(), reasons);
        };

        // More seeds miss one of the dropped changes, and a bisection finds which.
        let earlier = &drops[..drops.len() - 1];
        let harmless = earlier.partition_point(|(_, it)| need(judge, it).is_none());
        needed.extend(drops[harmless..].iter().find_map(|(change, simpler)| {
            Some((change.clone(), format!("Without it, {}", need(judge, simpler)?)))
        }));
    }
}

/// Drops one change after another, unless it is `needed` or few seeds miss it. Returns each dropped
/// change with the settings that it leaves, and the reasons for the other changes.
fn drops(
    rules: &Rules,
    origin: &Tuning,
    best: &Tuning,
    needed: &Reasons,
) -> (Vec<(Change, Tuning)>, Reasons) {
    let quick = rules.judge.quick();
    let mut tuning = best.clone();
    let mut drops = Vec::new();
    let mut reasons = needed.clone();

    let mut open = changes(origin, &tuning);
    open.retain(|change| needed.iter().all(|(other, _)| other != change));
    let without = |tuning: &Tuning, it: &Change| {
        let simpler = apply(tuning, &[Change { to: it.from.clone(), ..it.clone() }]).ok()?;
        let base = quick.base();
        let becomes_fragile = is_fragile(base, &simpler) && !is_fragile(base, tuning);
        (!becomes_fragile && (rules.allows(&simpler) || !rules.allows(tuning))).then_some(simpler)
    };

    // A change that another change needs can only go after that one has gone.
    while let Some((place, simpler)) =
        open.iter().enumerate().find_map(|(place, it)| Some((place, without(&tuning, it)?)))
    {
        let change = open.remove(place);
        if quick.tells_apart(&tuning, &simpler)
            && let Some(need) = rules.need(&quick, best, &simpler)
        {
            reasons.push((change, format!("Without it, {need}")));
        } else {
            tuning = simpler.clone();
            drops.push((change, simpler));
        }
    }

    reasons.extend(open.into_iter().map(|change| (change, "Another change needs it".into())));
    reasons.sort_by_key(|(change, _)| change.setting);
    (drops, reasons)
}
