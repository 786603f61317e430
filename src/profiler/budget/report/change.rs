//! A knob to turn: part of the report's schema.

use laconic_util::words::value;
use serde::Serialize;
use serde_json::Value;

/// A knob to turn.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The knob's name in a profile.
    pub knob: &'static str,
    /// Its value in the run.
    pub from: Value,
    /// The value to try.
    pub to: Value,
}

impl Change {
    /// All `changes` as text: `fan_out thrifty → chain`.
    pub fn list(changes: &[Change]) -> String {
        let one = |it: &Change| format!("{} {} → {}", it.knob, value(&it.from), value(&it.to));
        Vec::from_iter(changes.iter().map(one)).join(", ")
    }
}
