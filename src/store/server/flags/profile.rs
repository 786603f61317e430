//! A profile of `laconic serve`: the controller's goals, and the limits of the budget.

use std::num::NonZeroU64;

use laconic_model::limits::{Limits, microseconds};
use laconic_mvcc::control::Budget;
use laconic_util::text_file;
use laconic_util::times::Unit;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

const BUILT_IN: [(&str, &str); 3] = [
    ("default", include_str!("../../../../profiles/serve/default.toml")),
    ("flash", include_str!("../../../../profiles/serve/flash.toml")),
    ("regions", include_str!("../../../../profiles/serve/regions.toml")),
];

/// A profile of `laconic serve`. Flags override it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Profile {
    /// The same as `--failover-goal`, in milliseconds.
    #[serde(deserialize_with = "milliseconds")]
    pub failover_goal_ms: Option<u32>,
    /// The same as `--batch-wait`, in milliseconds.
    #[serde(deserialize_with = "milliseconds")]
    pub batch_wait_ms: Option<u32>,
    /// The same as `--latency-goal`, in milliseconds.
    #[serde(deserialize_with = "milliseconds")]
    pub latency_goal_ms: Option<u32>,
    budget: BudgetTable,
}

/// The table `[budget]`: the keys of a [`Budget`], and those of [`Limits`]. serde cannot both
/// flatten a type and name the line of an unknown key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct BudgetTable {
    messages_per_second: Option<NonZeroU64>,
    syncs_per_second: Option<NonZeroU64>,
    #[serde(deserialize_with = "number_or_size")]
    bytes_per_day: Option<u64>,
    #[serde(alias = "messages_a_commit")]
    messages_per_commit: Option<f64>,
    #[serde(alias = "messages_a_read")]
    messages_per_read: Option<f64>,
    #[serde(alias = "idle_messages_a_second")]
    idle_messages_per_second: Option<f64>,
    #[serde(deserialize_with = "microseconds")]
    p50_latency_us: Option<f64>,
    #[serde(deserialize_with = "microseconds")]
    p99_latency_us: Option<f64>,
    #[serde(deserialize_with = "microseconds")]
    leaderless_us: Option<f64>,
}

fn milliseconds<'a, D: Deserializer<'a>>(input: D) -> Result<Option<u32>, D::Error> {
    let Some(number) = Unit::Milliseconds.deserialize(input)? else {
        return Ok(None);
    };
    let whole = number as u32;
    if f64::from(whole) != number {
        return Err(D::Error::custom(format!(
            "must be whole milliseconds from 0 on, not {number}"
        )));
    }
    Ok(Some(whole))
}

fn number_or_size<'a, D: Deserializer<'a>>(input: D) -> Result<Option<u64>, D::Error> {
    let value = serde_json::Value::deserialize(input)?;
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    parse_size(&text).map(Some).map_err(|rule| D::Error::custom(format!("bytes_per_day {rule}")))
}

/// The bytes in a size such as `20GB`, `1.5 GiB` or `4096`.
///
/// # Errors
/// The rule that `text` breaks.
pub fn parse_size(text: &str) -> Result<u64, &'static str> {
    let size = text.trim().parse::<bytesize::ByteSize>().ok().map(|size| size.as_u64());
    // The parser returns the maximum for a size that overflows.
    if size == Some(u64::MAX) {
        return Err("is too large");
    }
    size.filter(|bytes| *bytes > 0).ok_or("must be a size above 0, such as 500MB or 20GiB")
}

impl Profile {
    /// The limits that the controller keeps.
    pub fn budget(&self) -> Budget {
        Budget {
            messages_per_second: self.budget.messages_per_second.map(u64::from),
            syncs_per_second: self.budget.syncs_per_second.map(u64::from),
            bytes_per_day: self.budget.bytes_per_day,
        }
    }

    /// The limits that are only reported.
    pub const fn limits(&self) -> Limits {
        Limits {
            messages_per_commit: self.budget.messages_per_commit,
            messages_per_read: self.budget.messages_per_read,
            idle_messages_per_second: self.budget.idle_messages_per_second,
            p50_latency_us: self.budget.p50_latency_us,
            p99_latency_us: self.budget.p99_latency_us,
            leaderless_us: self.budget.leaderless_us,
        }
    }

    /// The built-in profile with this name, or else the one in this file.
    ///
    /// # Errors
    /// One line with the cause and the place.
    pub fn load(name: &str) -> Result<Profile, String> {
        let text = match BUILT_IN.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
            Some((_, text)) => (*text).to_owned(),
            None => text_file::read(name).map_err(|error| {
                let known = BUILT_IN.map(|(known, _)| known).join(", ");
                format!("{error}; the server's profiles are {known}, or a TOML file")
            })?,
        };
        let profile: Profile = toml::from_str(&text).map_err(|error| {
            let before = &text[..error.span().map_or(0, |span| span.start)];
            let cause = text_file::printable(error.message());
            format!("line {}: {cause}", before.matches('\n').count() + 1)
        })?;
        profile.limits().check().map_err(|(key, rule)| format!("budget.{key} {rule}"))?;
        Ok(profile)
    }
}

#[test]
fn a_time_may_have_a_unit() {
    let text = "failover_goal_ms = '1.5s'\nbatch_wait_ms = 2\n[budget]\np99_latency_us = '20ms'";
    let profile: Profile = toml::from_str(text).unwrap();
    assert_eq!((profile.failover_goal_ms, profile.batch_wait_ms), (Some(1_500), Some(2)));
    assert_eq!(profile.limits().p99_latency_us, Some(20_000.0));
    assert!(toml::from_str::<Profile>("batch_wait_ms = '500us'").is_err());
}

#[test]
fn the_built_in_profiles_are_valid() {
    let goals = |name| Profile::load(name).map(|it| (it.failover_goal_ms, it.batch_wait_ms));
    assert_eq!(goals("default"), Ok((Some(3_000), Some(0))));
    let expected = [Ok((Some(6_000), Some(50))), Ok((Some(6_000), Some(10)))];
    assert_eq!([goals("Flash"), goals("regions")], expected);
    assert!(goals("course").unwrap_err().contains("default, flash, regions"));
}
