//! What a controller decides about a setting, and how the settings of two tunings differ.

use std::sync::LazyLock;

use laconic_raft::{Tuning, choices_of};
use serde::Serialize;
use serde_json::{Value, json};
use strum::{EnumString, IntoStaticStr, VariantArray};

/// The default value of each setting, which shows its type.
static DEFAULTS: LazyLock<Value> = LazyLock::new(|| json!(Tuning::default()));

/// A setting with a value in two tunings.
#[derive(Clone, Debug, PartialEq)]
pub struct SettingChange {
    /// The setting's name, as in a profile.
    pub name: String,
    /// Its value in the one, as in a profile.
    pub before: Value,
    /// Its value in the other.
    pub after: Value,
}

/// The settings of `after` that differ from `before`, by name.
pub fn changed_settings(before: &Tuning, after: &Tuning) -> Vec<SettingChange> {
    let (Value::Object(before), Value::Object(after)) = (json!(before), json!(after)) else {
        return Vec::new();
    };
    // Both have the same names in the same order.
    let pairs = before.into_iter().zip(after).filter(|((_, before), (_, after))| before != after);
    pairs.map(|((name, before), (_, after))| SettingChange { name, before, after }).collect()
}

/// A setting that a controller changes.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, VariantArray, IntoStaticStr, EnumString,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
#[allow(missing_docs, reason = "each is documented where the tuning has it")]
pub enum Setting {
    HeartbeatIntervalUs = 0,
    HeartbeatAlways = 1,
    HeartbeatAnswers = 2,
    HeartbeatTo = 3,
    Inquiries = 4,
    ElectionTimeoutMinUs = 5,
    ElectionTimeoutMaxUs = 6,
    PreVote = 7,
    CheckQuorum = 8,
    PromiseUs = 9,
    PromiseUnderLoadUs = 10,
    LingerUs = 11,
    LingerEnoughEntries = 12,
    LingerWaitedUs = 13,
    BatchMostEntries = 14,
    ResendTimeoutUs = 15,
    ProbeIntervalUs = 16,
    ResendFrom = 17,
    FanOut = 18,
    ChainLength = 19,
    QuorumSpares = 20,
    SilenceIsLossAbovePerMille = 21,
    SharedAcknowledgements = 22,
    EagerCommit = 23,
    MessagePriceUs = 24,
    DetectionTargetUs = 25,
    ChainMostEntries = 26,
    LingerPauseUs = 27,
    LingerBurstEntries = 28,
}

impl Setting {
    /// Every setting that a controller changes.
    pub const ALL: [Setting; Setting::VARIANTS.len()] = *Setting::VARIANTS.first_chunk().unwrap();

    /// The setting's name, as in a profile.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the setting's value is a time, in microseconds.
    pub fn is_time(self) -> bool {
        self.name().ends_with("_us")
    }

    /// The names of the choices that the setting has; none if its value is a number, or on or off.
    fn choices(self) -> &'static [&'static str] {
        choices_of(self.name()).unwrap_or_default()
    }

    /// A value of the setting in a profile as the number that records have. A choice is the number
    /// of its place, and what is on is 1.
    pub fn to_number(self, value: &Value) -> u64 {
        let place = |name: &str| self.choices().iter().position(|choice| *choice == name);
        match value {
            Value::Bool(is_on) => u64::from(*is_on),
            Value::String(name) => place(name).unwrap_or_default() as u64,
            value => value.as_u64().unwrap_or_default(),
        }
    }

    /// The value that profiles have for a number of the records.
    pub fn of_number(self, number: u64) -> Value {
        match self.choices().get(number as usize) {
            Some(name) => json!(name),
            None if DEFAULTS[self.name()].is_boolean() => json!(number == 1),
            None => json!(number),
        }
    }

    /// The same value in words.
    pub fn word(self, number: u64) -> String {
        match self.of_number(number) {
            Value::String(choice) => choice,
            value => value.to_string(),
        }
    }

    /// What the setting follows.
    pub const fn reason(self) -> Reason {
        match self {
            Setting::LingerUs
            | Setting::LingerEnoughEntries
            | Setting::LingerWaitedUs
            | Setting::LingerPauseUs
            | Setting::LingerBurstEntries => Reason::Arrivals,
            Setting::MessagePriceUs | Setting::DetectionTargetUs => Reason::Spending,
            Setting::FanOut | Setting::ChainLength => Reason::RoundTrip,
            Setting::QuorumSpares
            | Setting::Inquiries
            | Setting::HeartbeatTo
            | Setting::HeartbeatIntervalUs
            | Setting::ElectionTimeoutMinUs
            | Setting::ElectionTimeoutMaxUs
            | Setting::PromiseUs
            | Setting::PromiseUnderLoadUs
            | Setting::ProbeIntervalUs
            | Setting::ResendTimeoutUs => Reason::Loss,
            _ => Reason::Always,
        }
    }
}

/// What a decision follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, VariantArray, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Reason {
    /// It is better whatever the load.
    Always = 0,
    /// When the puts come; the number is the price of a message, in microseconds.
    Arrivals = 1,
    /// The share of messages that are lost; the number is in parts per million.
    Loss = 2,
    /// The round trip; the number is in microseconds.
    RoundTrip = 3,
    /// What is spent, against the profile's limits; the number is messages per hundred commits, or
    /// a minute when idle.
    Spending = 4,
}

impl Reason {
    /// The reason's name in records.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A setting was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Decision {
    /// Which one.
    #[serde(rename = "knob")]
    pub setting: Setting,
    /// Its value before, as [`Setting::to_number`] has it.
    pub before: u64,
    /// Its value from now on.
    pub after: u64,
    /// What the decision follows.
    pub reason: Reason,
    /// What was measured of that.
    pub measured: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_raft::tuning::FanOut;

    fn profile(name: &str) -> Tuning {
        crate::test_profiles::load(name)
    }

    #[test]
    fn the_value_of_every_setting_is_a_number_in_records_and_itself_again_in_profiles() {
        for name in &crate::test_profiles::names() {
            let values = json!(profile(name));
            for setting in Setting::ALL {
                let value =
                    values.get(setting.name()).unwrap_or_else(|| panic!("{}", setting.name()));
                let restored = setting.of_number(setting.to_number(value));
                assert_eq!(restored, *value, "{name} {}", setting.name());
                assert_eq!(setting.name().parse(), Ok(setting));
            }
        }
        assert_eq!(Setting::HeartbeatIntervalUs.to_number(&json!(1_100_000)), 1_100_000);
        assert_eq!(Setting::PreVote.to_number(&json!(true)), 1);
        assert_eq!(Setting::FanOut.to_number(&json!("chain")), 3);
        assert_eq!(Setting::ChainLength.of_number(1), 1);
    }

    #[test]
    fn only_settings_that_differ_are_changed_and_each_has_both_values() {
        let before = profile("course");
        assert_eq!(changed_settings(&before, &before), []);
        let after = Tuning { linger_us: 187, fan_out: FanOut::Star, ..before.clone() };
        let change = |name: &str, before, after| {
            let name = name.to_owned();
            SettingChange { name, before, after }
        };
        let wanted = [
            change("fan_out", json!(before.fan_out), json!("star")),
            change("linger_us", json!(before.linger_us), json!(187)),
        ];
        assert_eq!(changed_settings(&before, &after), wanted);
    }
}
