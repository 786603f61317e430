//! What the settings allow each other: how far one can be changed, and a tuning with some of them
//! turned.

use laconic_model::tuning_file::number_hint;
use laconic_raft::Tuning;
use laconic_raft::tuning::Reads;
use serde::Deserialize;
use serde_json::{Value, json};

use super::report::Change;

/// The longest heartbeat interval that the other settings allow, in microseconds: two heartbeats
/// for each promise and three for each election timeout, so that one or two may be lost.
pub fn longest_heartbeat_us(tuning: &Tuning) -> u64 {
    let by_timeout = tuning.election_timeout_min_us / 3;
    let by_promise = match tuning.promise_us {
        0 => by_timeout,
        promise => (promise / 2).min(tuning.election_timeout_min_us - promise),
    };
    let by_probe = match tuning.probe_interval_us {
        0 => by_timeout,
        probe => probe,
    };
    by_timeout.min(by_promise).min(by_probe).max(tuning.heartbeat_interval_us)
}

/// Turns on reads under a lease, with the settings that a lease needs.
pub fn use_lease(tuning: &mut Tuning) {
    if tuning.reads == Reads::Lease {
        return;
    }
    tuning.reads = Reads::Lease;
    // Otherwise a leader without a quorum renews promises that block elections (rule R24).
    tuning.check_quorum = true;
    if tuning.promise_us == 0 {
        tuning.promise_us =
            tuning.election_timeout_min_us.saturating_sub(tuning.heartbeat_interval_us);
    }
    tuning.lease_margin_us = tuning.lease_margin_us.max(tuning.promise_us / 16);
}

/// `tuning` with `changes`.
///
/// # Errors
/// If the result breaks the rule of a setting; the error is that rule.
pub fn apply(tuning: &Tuning, changes: &[Change]) -> Result<Tuning, String> {
    let tuning = with_values(tuning, changes.iter().map(|change| (change.setting, &change.to)))?;
    tuning.check().map_err(|violation| violation.to_string())?;
    Ok(tuning)
}

/// `tuning` with these settings at these values. The result may break the rules of the settings.
///
/// # Errors
/// If there is no such setting, or a value is of another type; the error names the setting.
pub fn with_values<'a>(
    tuning: &Tuning,
    settings: impl IntoIterator<Item = (&'a str, &'a Value)>,
) -> Result<Tuning, String> {
    let mut all = json!(tuning);
    for (setting, value) in settings {
        if all.get(setting).is_none() {
            return Err(format!("no setting is called {setting}"));
        }
        if all[setting].is_u64() && value.is_number() && !value.is_u64() {
            return Err(format!("{setting}: must be a whole number from 0 on, not {value}"));
        }
        all[setting] = value.clone();
        let parsed = Tuning::deserialize(&all);
        parsed.map_err(|error| {
            match value.as_str().and_then(|text| number_hint(setting, text)) {
                Some(hint) => format!("{setting} {hint}"),
                None => format!("{setting}: {error}"),
            }
        })?;
    }
    serde_json::from_value(all).map_err(|error| error.to_string())
}

/// The value that a person means by `text`: a number (as in 2_000), true or false, JSON, or a word.
pub fn written(text: &str) -> Value {
    let number: Option<u64> = text.replace('_', "").parse().ok();
    let parsed = || serde_json::from_str(text).unwrap_or_else(|_| text.into());
    number.map_or_else(parsed, Value::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_is_as_seldom_as_timeout_and_promise_allow() {
        let course = laconic_model::tuning_file::load("course").unwrap().tuning;
        let longest = |election_timeout_min_us, promise_us, heartbeat_interval_us| {
            longest_heartbeat_us(&Tuning {
                election_timeout_min_us,
                promise_us,
                heartbeat_interval_us,
                ..course.clone()
            })
        };
        assert_eq!(longest(900_000, 0, 1), 300_000);
        assert_eq!(longest(900_000, 400_000, 1), 200_000);
        assert_eq!(longest(900_000, 800_000, 1), 100_000);
        assert_eq!(longest(900_000, 800_000, 250_000), 250_000);
    }
}
