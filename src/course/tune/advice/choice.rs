//! The advice as data. `laconic budget --format json` has it under `advice`.

use std::collections::BTreeMap;

use laconic_advice::{Measure, Price, Scorecard};
use laconic_budget::report::Change;
use laconic_raft::Tuning;
use serde::Serialize;

use super::candidates::{LATENCIES, changes};
use crate::judge::{Judge, warnings};

/// Settings that the judge has compared with the user's present ones.
#[derive(Clone, Debug, Serialize)]
pub struct Choice {
    /// The settings.
    #[serde(skip)]
    pub tuning: Tuning,
    /// How they differ from the present ones.
    pub changes: Vec<Change>,
    /// Why each change is needed, by setting. Only the recommended choice has these.
    pub reasons: BTreeMap<&'static str, String>,
    /// The share of the messages that they save.
    pub saving: f64,
    /// The share that they save with exact times, if the scenario has that figure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exact_saving: Option<f64>,
    /// Whether they make a run pass that has failed.
    pub repairs: bool,
    /// Their figures.
    pub after: Scorecard,
    /// The figures that get noticeably worse.
    pub prices: Vec<Price>,
    /// The main figures that get clearly better.
    pub gains: Vec<Price>,
    /// The other figures that can be noticeably worse by chance, because they vary much.
    pub risks: Vec<Price>,
    /// What they rely on, one sentence each.
    pub warnings: Vec<String>,
    /// The way to these settings, in two parts. Only the recommended choice has these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<Part>,
}

/// The two kinds of settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PartName {
    /// What every Raft has. This part holds without the other.
    TimersAndBatching,
    /// What only Laconic has, and the timers and batching that suit only that or this scenario.
    OwnMechanisms,
}

/// A part of a choice. Each part begins with the settings of the previous one.
#[derive(Clone, Debug, Serialize)]
pub struct Part {
    /// Its kind of settings.
    pub name: PartName,
    /// The settings at its end.
    #[serde(skip)]
    pub tuning: Tuning,
    /// Its changes. There may be none.
    pub changes: Vec<Change>,
    /// The share of the user's present messages that it saves. The shares of the parts add up. The
    /// first part has the lesser of its savings with the scenario's timing and with exact times.
    pub saving: f64,
    /// The figures at its end.
    pub after: Scorecard,
    /// The figures that are noticeably worse than at present, unless the previous part has that
    /// price already.
    pub prices: Vec<Price>,
}

impl Choice {
    /// Compares `tuning` with the base of `judge`.
    pub fn of(judge: &Judge, tuning: &Tuning) -> Choice {
        let base = judge.base();
        Choice {
            tuning: tuning.clone(),
            changes: changes(base, tuning),
            reasons: BTreeMap::new(),
            saving: judge.saving(tuning),
            exact_saving: judge.exact_saving(tuning),
            repairs: judge.repairs(tuning),
            after: judge.all_figures(tuning),
            prices: judge.prices(base, tuning).collect(),
            gains: judge.gains(base, tuning, &[LATENCIES, &Measure::FAILOVERS].concat()),
            risks: judge.risks(base, tuning),
            warnings: warnings(base, tuning),
            parts: Vec::new(),
        }
    }

    /// Like [`Choice::of`]. The first part leads to the `common` settings.
    pub(super) fn in_parts(judge: &Judge, common: &Tuning, tuning: &Tuning) -> Choice {
        let base = judge.base();
        let part = |name, from: &Tuning, to: &Tuning, saving| {
            let paid = Vec::from_iter(judge.prices(base, from));
            let is_new = |price: &Price| {
                let earlier = paid.iter().find(|it| it.figure == price.figure);
                earlier.is_none_or(|it| Price::of(it.figure, it.after, price.after).is_some())
            };
            Part {
                name,
                tuning: to.clone(),
                changes: changes(from, to),
                saving,
                after: judge.all_figures(to),
                prices: judge.prices(base, to).filter(is_new).collect(),
            }
        };

        let exact = (common != base).then(|| judge.with_exact_times().exact_saving(common));
        let saving = judge.saving(common).min(exact.flatten().unwrap_or(f64::MAX));
        let first = part(PartName::TimersAndBatching, base, common, saving);
        let second = part(PartName::OwnMechanisms, common, tuning, judge.saving(tuning) - saving);
        Choice { parts: vec![first, second], ..Choice::of(judge, tuning) }
    }
}

/// What the experiments advise.
#[derive(Clone, Debug, Serialize)]
pub struct Advice {
    /// The seeds on which the scenario was run.
    pub seeds: Vec<u64>,
    /// Whether settings were searched. Otherwise there is no choice.
    pub searched: bool,
    /// How the reruns differ from the user's run, one sentence each.
    pub notes: Vec<String>,
    /// Whether the present settings can give stale reads with the scenario's clocks.
    pub unsafe_lease: bool,
    /// What stays wrong with the user's run in spite of the advice, as a sentence.
    pub unsolved: Option<String>,
    /// The figures of the present settings.
    pub before: Scorecard,
    /// The advised settings; `None` if the present ones should stay.
    pub recommended: Option<Choice>,
    /// Settings that save more, at a higher price.
    pub second_choice: Option<Choice>,
}

impl Advice {
    /// Only the figures of the present settings.
    pub fn without_search(judge: &Judge) -> Advice {
        let mut notes = judge.gaps(judge.base());
        if judge.is_shortened() {
            notes.push("The reruns are shortened, and their messages are scaled up.".to_owned());
        }
        Advice {
            seeds: judge.seeds(),
            searched: false,
            notes,
            unsafe_lease: judge.has_unsafe_lease(judge.base()),
            unsolved: None,
            before: judge.all_figures(judge.base()),
            recommended: None,
            second_choice: None,
        }
    }

    /// The recommended settings, if they differ from the present ones.
    pub fn settings(&self) -> Option<&Tuning> {
        self.recommended.as_ref().map(|choice| &choice.tuning)
    }
}
