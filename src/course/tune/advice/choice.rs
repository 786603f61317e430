//! The advice as data and in words. `laconic budget --format json` has it under `advice`.

use std::collections::BTreeMap;

use laconic_budget::measured;
use laconic_budget::report::Change;
use laconic_raft::Tuning;
use laconic_util::blocks::{Block, heading};
use laconic_util::words::{counted, percent};
use serde::Serialize;

use super::candidates::changes;
use crate::judge::{Judge, Price, Scorecard, scorecard_table, warnings};

/// Settings that the judge has compared with the user's present ones.
#[derive(Clone, Debug, Serialize)]
pub struct Choice {
    /// The settings.
    #[serde(skip)]
    pub tuning: Tuning,
    /// How they differ from the present ones.
    pub changes: Vec<Change>,
    /// Why each change is needed, by setting. Only a saved profile has these.
    pub reasons: BTreeMap<&'static str, String>,
    /// The share of the messages that they save.
    pub saving: f64,
    /// Whether they make a run pass that has failed.
    pub repairs: bool,
    /// Their figures.
    pub after: Scorecard,
    /// The figures that get noticeably worse.
    pub prices: Vec<Price>,
    /// The other figures that can be noticeably worse by chance, because they vary much.
    pub risks: Vec<Price>,
    /// What they rely on, one sentence each.
    pub warnings: Vec<&'static str>,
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
            repairs: judge.repairs(tuning),
            after: judge.scorecard(tuning),
            prices: judge.prices(base, tuning).collect(),
            risks: judge.risks(base, tuning),
            warnings: warnings(base, tuning),
        }
    }

    /// Its saving, its price and its warnings, as sentences.
    pub fn effect(&self) -> String {
        let repair = if self.repairs { "makes the run pass, and " } else { "" };
        let share = percent(self.saving.abs());
        let mut sentences = vec![if self.saving < 0.0 {
            format!("That {repair}sends {share} more messages.")
        } else {
            format!("That {repair}saves {share} of the messages.")
        }];
        if !self.prices.is_empty() {
            sentences.push(format!("Price: {}.", Price::list(&self.prices)));
        }
        if !self.risks.is_empty() {
            sentences.push(format!("Risk: {}.", Price::list(&self.risks)));
        }
        sentences.extend(self.warnings.iter().map(|warning| (*warning).to_owned()));
        sentences.join(" ")
    }

    fn summary(&self, detail: Detail) -> String {
        let changes = if detail == Detail::Full || self.changes.len() == 1 {
            measured::changes(&self.changes)
        } else if self.reasons.is_empty() {
            format!("{} settings (see `--full`)", self.changes.len())
        } else {
            // The saved profile lists them.
            format!("{} settings", self.changes.len())
        };
        format!("change {changes}. {}", self.effect())
    }
}

/// How much a text says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// It only counts the changes.
    Brief,
    /// It lists them.
    Full,
}

/// What the experiments advise.
#[derive(Clone, Debug, Serialize)]
pub struct Advice {
    /// The seeds on which the scenario was run.
    pub seeds: Vec<u64>,
    /// Whether all settings were searched. Otherwise only the findings were tried.
    pub searched: bool,
    /// How the reruns differ from the user's run, one sentence each.
    pub notes: Vec<String>,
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
    /// The advice as a part of a report.
    pub fn document(&self, detail: Detail) -> Vec<Block> {
        let mut columns = vec![("before", &self.before)];
        let mut items = Vec::from_iter(self.unsolved.clone());
        if let Some(choice) = &self.recommended {
            columns.push(("after", &choice.after));
            items.push(format!("Recommended: {}", choice.summary(detail)));
        } else {
            let price = if self.second_choice.is_some() { " at a low price" } else { "" };
            items.push(format!("Recommended: nothing. No tried change helps{price}."));
        }

        if let Some(choice) = &self.second_choice {
            columns.push(("second choice", &choice.after));
            let summary = choice.summary(detail);
            items.push(format!("Second choice, with `--accept-price`: {summary}"));
        }
        items.extend_from_slice(&self.notes);
        if detail == Detail::Full && !self.searched {
            items.push("Only the findings were tried. `--save-profile` searches further.".into());
        }

        let seeds = counted(self.seeds.len() as u64, "seed", "seeds");
        let title = heading(&format!("Advice, measured on {seeds}"));
        vec![title, scorecard_table(&columns), Block::List(items)]
    }
}
