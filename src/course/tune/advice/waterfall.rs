//! Measures what each step of the advice saves, for the picture on the first screen.

use laconic_budget::BudgetReport;
use laconic_budget::overview::{minimum_line, total};
use laconic_budget::report::Change;
use laconic_budget::waterfall::{Step, StepGroup, Total, Waterfall};
use laconic_raft::{Cause, Tuning};
use laconic_util::words::{percent, setting_value};

use super::candidates::{built_in, changes};
use super::choice::Choice;
use super::levers::{OTHERS, Pulled, way};
use super::words::change_in_words;
use crate::judge::Judge;

/// A step that changes less than this share of the first bar gets no row of its own.
const MIN_SHARE: f64 = 0.015;

/// From the run of `report` through each change of `choice` to the result.
pub fn to_advice(report: &BudgetReport, judge: &Judge, choice: &Choice) -> Waterfall {
    let start = total("This run", report);
    let messages = start.messages();

    let mut groups = Vec::new();
    let mut from = judge.base();
    for part in choice.parts.iter().filter(|part| !part.changes.is_empty()) {
        let steps = measured(judge, [from, &part.tuning, &choice.tuning], messages, part.saving);
        let sign = if part.saving < 0.0 { '+' } else { '−' };
        let heading = format!("{}: {sign}{}", part.name.title(), percent(part.saving.abs()));
        groups.push(StepGroup { heading: Some(heading), steps });
        from = &part.tuning;
    }

    let result = messages * (1.0 - choice.saving);
    let minimum = judge.minimum_share(&choice.tuning).map(|share| share * result);
    Waterfall {
        title: "Where the messages go, and what each change removes".to_owned(),
        start,
        groups,
        end: Some(scaled("With the advice", judge, &choice.tuning, result)),
        minimum: minimum.map(|it| ("Minimum at the advised timers".to_owned(), it)),
    }
}

/// From textbook Raft to the run of `report`; `None` if textbook Raft fails here, or is not clearly
/// worse.
pub fn from_textbook(report: &BudgetReport, judge: &Judge) -> Option<Waterfall> {
    let (_, textbook) = built_in().find(|(name, _)| *name == "textbook")?;
    let once = judge.screening();
    let factor = once.messages(&textbook) / once.messages(judge.base()).max(1.0);
    if factor < 1.1 || once.failures(&textbook) > 0 {
        return None;
    }

    let end = total("This run", report);
    let messages = end.messages() * factor;
    let saving = 1.0 - 1.0 / factor;
    let steps = measured(judge, [&textbook, judge.base(), judge.base()], messages, saving);
    Some(Waterfall {
        title: "Where the messages go, and what this run saves already".to_owned(),
        start: scaled("Textbook Raft", judge, &textbook, messages),
        groups: vec![StepGroup { heading: None, steps }],
        end: Some(end),
        minimum: minimum_line(report),
    })
}

/// A bar of these `messages`, divided as a run with `tuning` divides them.
fn scaled(name: &str, judge: &Judge, tuning: &Tuning, messages: f64) -> Total {
    let counts = judge.screening().runs(tuning)[0].by_cause;
    let all = counts.iter().sum::<u64>().max(1) as f64;
    let part = |(cause, count): (Cause, u64)| (cause.name(), messages * count as f64 / all);
    Total {
        name: name.to_owned(),
        by_cause: Cause::ALL.into_iter().zip(counts).map(part).collect(),
    }
}

/// The steps `from` one tuning `to` another, below a first bar of `start` messages. Later
/// steps lead on to the `last` tuning.
///
/// Each step is measured on one seed. The largest step takes up the difference from `saving`, the
/// share that they save on all seeds, so that the picture agrees with the text.
fn measured(judge: &Judge, [from, to, last]: [&Tuning; 3], start: f64, saving: f64) -> Vec<Step> {
    let once = judge.screening();
    let way = way(from, to);
    once.prepare(&Vec::from_iter(way.iter().map(|step| step.tuning.clone())));

    let mut steps = Vec::new();
    let mut previous = from;
    for pulled in &way {
        steps.push(step(&once, previous, pulled, &changes(to, last)));
        previous = &pulled.tuning;
    }

    // A run that `max_packets` has stopped has fewer messages than its reruns.
    let scale = start / once.messages(from).max(once.messages(judge.base())).max(1.0);
    steps.iter_mut().for_each(|step| step.change *= scale);
    let error = -saving * start - steps.iter().map(|step| step.change).sum::<f64>();
    if let Some(largest) = steps.iter_mut().max_by_key(|step| step.change.abs() as u64) {
        largest.change += error;
    }
    fold_small(steps, &way, start)
}

/// The step that `pulled` is. `later` are the changes of the next part.
fn step(once: &Judge, previous: &Tuning, pulled: &Pulled, later: &[Change]) -> Step {
    let [old, new] = [previous, &pulled.tuning].map(|tuning| once.runs(tuning)[0].clone());
    let difference =
        |cause: &Cause| old.by_cause[*cause as usize].abs_diff(new.by_cause[*cause as usize]);
    let cause = Cause::ALL.into_iter().max_by_key(difference).unwrap_or(Cause::Replicate);

    let mut detail = pulled.changes.first().map(change_in_words).unwrap_or_default();
    let is_main =
        |it: &&Change| pulled.changes.first().is_some_and(|main| main.setting == it.setting);
    if let Some(Change { setting, to, .. }) = later.iter().find(is_main) {
        detail += &format!(", in the end {}", setting_value(setting, to));
    } else if pulled.changes.len() > 1 {
        detail += &format!(", and {} more", pulled.changes.len() - 1);
    }
    let change = new.messages - old.messages;
    Step { name: pulled.name.to_owned(), detail, change, cause: cause.name() }
}

/// Replaces several small steps with one.
fn fold_small(steps: Vec<Step>, way: &[Pulled], start: f64) -> Vec<Step> {
    let is_small = |step: &Step| step.name == OTHERS || step.change.abs() < start * MIN_SHARE;
    if steps.iter().filter(|step| is_small(step)).count() < 2 {
        return steps;
    }

    let small = || steps.iter().zip(way).filter(|(step, _)| is_small(step));
    let settings: usize = small().map(|(_, pulled)| pulled.changes.len()).sum();
    let detail = format!("{settings} settings");
    let change = small().map(|(step, _)| step.change).sum();
    let others = Step { name: OTHERS.to_owned(), detail, change, cause: "others" };
    steps.iter().filter(|step| !is_small(step)).cloned().chain([others]).collect()
}
