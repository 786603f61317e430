//! The advice as sentences and tables.

use laconic_advice::{Measure, Price, Scorecard, scorecard_table};
use laconic_budget::report::Change;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{counted, percent, setting_value};

use super::choice::{Advice, Choice, Part, PartName};
use super::rules::MIN_GAIN;

/// A short text lists at most this many changes of a part.
const MAX_LISTED: usize = 4;
/// The figures that a short table always has, if the scenario has them.
const MAIN_FIGURES: [Measure; 7] = [
    Measure::Messages,
    Measure::AnswersPerSecond,
    Measure::P50LatencyUs,
    Measure::P99LatencyUs,
    Measure::FailoverUs,
    Measure::SilentFailoverUs,
    Measure::NeedlessElectionsPerDay,
];

/// What is wrong with a run whose lease is unsafe, as the beginning of a sentence.
pub(super) const STALE_READS: &str =
    "Reads can be stale, because the clocks differ by more than the lease's margin";

/// How much a text says, in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd)]
pub enum Detail {
    /// Only the recommendation and its parts.
    Summary,
    /// Also the main figures, and the second choice.
    Brief,
    /// All figures, and each change.
    Full,
    /// Also the reason for each change, in a table that is too wide for a terminal.
    Page,
}

/// A change with the units of its values: `heartbeat_interval_us 150 ms → 225 ms`.
pub(super) fn change_in_words(Change { setting, from, to }: &Change) -> String {
    format!("{setting} {} → {}", setting_value(setting, from), setting_value(setting, to))
}

/// A saving as the end of a sentence that has a singular subject.
fn saves(share: f64) -> String {
    if share < 0.0 {
        format!("sends {} more messages", percent(-share))
    } else {
        format!("saves {} of the messages", percent(share))
    }
}

impl PartName {
    /// Its name for people.
    pub(super) const fn title(self) -> &'static str {
        match self {
            PartName::TimersAndBatching => "Timers and batching",
            PartName::OwnMechanisms => "Laconic's own mechanisms",
        }
    }
}

impl Part {
    fn summary(&self) -> String {
        let title = match self.name {
            PartName::TimersAndBatching => "Timers and batching, which every Raft has",
            PartName::OwnMechanisms => "Then what suits only Laconic or this scenario",
        };
        if self.changes.is_empty() {
            return format!("{title}: no change.");
        }

        let changes = if self.changes.len() <= MAX_LISTED {
            Vec::from_iter(self.changes.iter().map(change_in_words)).join(", ")
        } else {
            format!("{} settings", self.changes.len())
        };
        let price = if self.prices.is_empty() {
            "nothing gets a quarter worse".to_owned()
        } else {
            Price::list(&self.prices)
        };
        format!("{title}: {changes}. That {}. Price: {price}.", saves(self.saving))
    }
}

impl Choice {
    /// Its saving, its price and its warnings, as sentences.
    pub fn effect(&self) -> String {
        let repair = if self.repairs { "makes the run pass, and " } else { "" };
        let mut sentences = vec![format!("That {repair}{}.", saves(self.saving))];
        if self.is_only_faster() {
            sentences.push(format!("Gain: {}.", Price::list(&self.gains)));
        }
        if !self.prices.is_empty() {
            sentences.push(format!("Price: {}.", Price::list(&self.prices)));
        }
        sentences.extend(self.caveats());
        sentences.join(" ")
    }

    /// Whether it is advised for a latency or a failover, and not for its messages.
    pub(super) fn is_only_faster(&self) -> bool {
        self.saving < MIN_GAIN && !self.repairs && !self.gains.is_empty()
    }

    /// What its saving and its prices leave out, as sentences.
    pub(super) fn caveats(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if let Some(exact) = self.exact_saving.filter(|it| (it - self.saving).abs() > 0.03) {
            sentences.push(format!("With exact times (`--precise`), it {}.", saves(exact)));
        }
        if !self.risks.is_empty() {
            let risks = Price::list(&self.risks);
            sentences.push(format!("Risk, in the worst of 200 groups of seeds: {risks}."));
        }
        sentences.extend_from_slice(&self.warnings);
        sentences
    }

    /// Each change of each part, with its reason.
    fn table_of_changes(&self) -> Block {
        let mut rows = Vec::new();
        for part in &self.parts {
            for (place, Change { setting, from, to }) in part.changes.iter().enumerate() {
                // The reason is that of the setting's last change.
                let is_final = self.changes.iter().any(|it| it.setting == *setting && it.to == *to);
                let reason = self.reasons.get(setting).filter(|_| is_final);
                rows.push(vec![
                    if place == 0 { part.name.title() } else { "" }.to_owned(),
                    (*setting).to_owned(),
                    format!("{} → {}", setting_value(setting, from), setting_value(setting, to)),
                    reason.cloned().unwrap_or_default(),
                ]);
            }
        }
        table(&["part", "setting", "change", "reason"], 4, rows)
    }

    /// The same as lists, which fit into a terminal.
    fn lists_of_changes(&self) -> Vec<Block> {
        let parts = self.parts.iter().filter(|part| !part.changes.is_empty());
        let list = |part: &Part| Block::List(part.changes.iter().map(change_in_words).collect());
        parts.flat_map(|part| [heading(part.name.title()), list(part)]).collect()
    }
}

impl Advice {
    /// The advice as a part of a text.
    pub fn document(&self, detail: Detail) -> Vec<Block> {
        let seeds = counted(self.seeds.len() as u64, "seed", "seeds");
        let title = heading(&format!("What to change, measured on {seeds}"));
        let mut blocks = vec![title, Block::List(self.sentences(detail))];
        if detail == Detail::Page {
            blocks.extend(self.recommended.iter().map(Choice::table_of_changes));
        }
        if detail >= Detail::Brief {
            blocks.push(self.figures(detail));
        }
        if detail == Detail::Full {
            blocks.extend(self.recommended.iter().flat_map(Choice::lists_of_changes));
        }
        blocks
    }

    fn sentences(&self, detail: Detail) -> Vec<String> {
        let mut items = Vec::from_iter(self.unsafe_lease.then(|| format!("{STALE_READS}.")));
        items.extend(self.unsolved.clone());
        if let Some(choice) = &self.recommended {
            let settings = counted(choice.changes.len() as u64, "setting", "settings");
            items.push(format!("Recommended: change {settings}. {}", choice.effect()));
            items.extend(choice.parts.iter().map(Part::summary));
        } else if self.searched {
            let price = if self.second_choice.is_some() { " at a low price" } else { "" };
            items.push(format!(
                "Recommended: nothing. No tried change saves messages{price}, or is clearly \
                 faster for the same messages."
            ));
        } else {
            items.push("Only the report of a single run searches for better settings.".to_owned());
        }

        if detail != Detail::Summary {
            items.extend(self.second_choice.iter().map(|choice| {
                format!("Second choice, with `--accept-price`: {}", choice.effect())
            }));
            items.extend_from_slice(&self.notes);
        }
        items
    }

    fn figures(&self, detail: Detail) -> Block {
        let mut columns = vec![("before", &self.before)];
        if let Some(choice) = &self.recommended {
            if choice.parts.iter().all(|part| !part.changes.is_empty()) {
                columns.push(("first part", &choice.parts[0].after));
            }
            columns.push(("after", &choice.after));
        }
        columns.extend(self.second_choice.iter().map(|choice| ("second choice", &choice.after)));

        // The first column decides which rows the table has.
        let mut before: Scorecard = self.before.clone();
        before.retain(|figure, _| detail >= Detail::Full || MAIN_FIGURES.contains(figure));
        columns[0].1 = &before;
        scorecard_table(&columns)
    }
}
