//! What every check shares: its result, and the settings that it changes.

use laconic_raft::Tuning;
use laconic_raft::tuning::Control;
use laconic_records::Setting;
use laconic_util::words::{measured, number};
use serde_json::{Value, json};

use crate::report::{Change, Finding, FindingVerdict, Number};
use crate::run_data::RunData;
use crate::settings::apply;

/// Savings below this share of all messages are not reported.
const SIGNIFICANT_SHARE: f64 = 0.01;

/// Savings of fewer messages than this are not reported.
const FEWEST: f64 = 5.0;

/// A check needs at least this many messages.
pub const MIN_MESSAGES: u64 = 50;

/// Looks for one kind of waste.
pub(super) struct Check {
    /// Its name in JSON.
    pub name: &'static str,
    /// What it looks at. This is the finding's title if nothing was found, so that a check that
    /// has passed does not read as a fault.
    pub subject: &'static str,
    /// The finding's title if something was found.
    pub title: &'static str,
    /// What its change costs, as a sentence; empty if it never suggests a change.
    pub price: &'static str,
    pub find: fn(&RunData) -> Finding,
}

/// The results of a check. They have no name and no title yet.
impl Finding {
    /// There is nothing to save.
    pub(crate) fn nothing(summary: impl Into<String>) -> Finding {
        Finding { summary: summary.into(), ..Finding::default() }
    }

    /// The run is too short or too quiet to tell.
    pub(super) fn too_little(summary: impl Into<String>) -> Finding {
        Finding { verdict: FindingVerdict::TooLittle, ..Finding::nothing(summary) }
    }

    /// Something happened that no setting would have prevented.
    pub fn noted(summary: impl Into<String>) -> Finding {
        Finding { verdict: FindingVerdict::Found, ..Finding::nothing(summary) }
    }

    /// Something happened that costs time or syncs, not messages, and this is what to do.
    pub(super) fn advised(summary: impl Into<String>, advice: impl Into<String>) -> Finding {
        Finding { advice: Some(advice.into()), ..Finding::noted(summary) }
    }

    /// `changes` would save `saving` messages. The first change is the main one, and the others are
    /// required by it. A small saving or an impossible change is reported as nothing.
    pub(super) fn saving(
        run: &RunData,
        saving: f64,
        changes: impl IntoIterator<Item = Change>,
        summary: String,
    ) -> Finding {
        let changes: Vec<Change> = changes.into_iter().collect();
        if changes.is_empty() || !is_significant(run, saving) {
            return Finding::nothing(summary);
        }
        if let Some(obstacle) = obstacle(&run.info.tuning, &changes) {
            return Finding::nothing(format!("{summary} {obstacle}"));
        }
        let floor = run.info.simulator_floor();
        let all = run.messages() as f64;
        if all >= floor && all - saving < floor {
            // Never suggest a change that makes the run fail.
            let floor = number(floor, 0);
            let why = format!(
                "Do not change that here: the run would send fewer messages than the simulator \
                 demands, {floor}, and fail."
            );
            return Finding { too_quiet: true, ..Finding::nothing(format!("{summary} {why}")) };
        }
        Finding { changes, expected_saving: saving, ..Finding::noted(summary) }
    }

    /// Reports what has happened even if no change would prevent it.
    pub(super) fn or_noted(self) -> Finding {
        if self.changes.is_empty() { Finding::noted(self.summary) } else { self }
    }

    /// Adds a number that the finding depends on.
    pub fn number(mut self, name: &'static str, value: f64, unit: &'static str) -> Finding {
        self.numbers.push(Number { name, value, unit, text: measured(value, unit) });
        self
    }
}

pub(super) fn is_significant(run: &RunData, messages: f64) -> bool {
    messages >= FEWEST.max(run.messages() as f64 * SIGNIFICANT_SHARE)
}

/// The finding of a check.
pub(super) fn make(run: &RunData, check: &Check) -> Finding {
    let found = if run.messages() < MIN_MESSAGES {
        Finding::too_little(format!("The run has fewer than {MIN_MESSAGES} messages."))
    } else {
        (check.find)(run)
    };
    let title = if found.verdict == FindingVerdict::Found { check.title } else { check.subject };
    Finding { name: check.name, title, ..found }
}

/// Why `changes` cannot be made, as a sentence; `None` if they can.
fn obstacle(tuning: &Tuning, changes: &[Change]) -> Option<String> {
    let first = changes.first()?.setting;
    if let Some(controlled) = controlled(tuning, first) {
        return Some(controlled);
    }
    let rule = apply(tuning, changes).err()?;
    Some(format!("The other settings do not let {first} change: {rule}."))
}

/// A sentence that says that the controller sets `setting`; `None` if the operator does.
pub(super) fn controlled(tuning: &Tuning, setting: &str) -> Option<String> {
    let is_controlled = tuning.control == Control::Adaptive && setting.parse::<Setting>().is_ok();
    is_controlled.then(|| format!("The controller sets {setting}."))
}

/// A change of `setting` from its value in `tuning`; `None` if it has the new value already.
pub(super) fn turn(tuning: &Tuning, setting: &'static str, to: impl Into<Value>) -> Option<Change> {
    let from = json!(tuning)[setting].take();
    let to = to.into();
    (from != to).then_some(Change { setting, from, to })
}
