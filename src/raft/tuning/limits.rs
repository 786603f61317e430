//! The valid values of each setting, alone and in combination.

use strum::VariantNames;

use super::{HeartbeatTo, MAX_INQUIRIES, MIN_RESEND_TIMEOUT, Reads, Tuning, Violation};
use crate::tuning;
use crate::types::Micros;

/// The upper limit of most durations.
const MINUTE: u64 = 60_000_000;

/// A numeric setting and its range.
struct SettingRange {
    key: &'static str,
    min: u64,
    max: u64,
    get: fn(&Tuning) -> u64,
}

macro_rules! setting {
    ($field:ident, $least:expr, $most:expr) => {
        SettingRange {
            key: stringify!($field),
            min: $least,
            max: $most,
            get: |tuning| tuning.$field,
        }
    };
}

/// The settings that may have any value in their range.
const INDEPENDENT_SETTINGS: &[SettingRange] = &[
    setting!(heartbeat_interval_us, 1_000, 10_000_000),
    setting!(message_price_us, 0, 1_000_000),
    setting!(detection_target_us, 50_000, MINUTE),
    setting!(wrong_elections_per_day, 1, 1_000_000),
    setting!(inquiries, 0, MAX_INQUIRIES),
    setting!(startup_silence_us, 0, MINUTE),
    setting!(linger_us, 0, 1_000_000),
    setting!(linger_enough_entries, 0, 4_096),
    setting!(linger_waited_us, 0, MINUTE),
    setting!(linger_pause_us, 0, 1_000_000),
    setting!(linger_burst_entries, 0, 4_096),
    setting!(batch_most_entries, 1, 4_096),
    setting!(batch_most_bytes, 1_000, 64_000),
    setting!(pipeline_window, 1, 256),
    setting!(quorum_spares, 0, 20),
    setting!(chain_length, 0, 10),
    setting!(chain_most_entries, 0, 4_096),
    setting!(silence_is_loss_above_per_mille, 0, 1_000),
    setting!(lag_most_entries, 1, 1_000_000),
    setting!(hold_time_us, 10_000, MINUTE),
    setting!(answer_window, 1, 1_000_000),
    setting!(answer_interval_us, 100, 1_000_000),
    setting!(waiting_most_requests, 1, 1_000_000),
];

/// The settings whose range other settings narrow ([`Tuning::check`]).
const DEPENDENT_SETTINGS: &[SettingRange] = &[
    setting!(election_timeout_min_us, 2_000, MINUTE),
    setting!(election_timeout_max_us, 3_000, 2 * MINUTE),
    setting!(election_timeout_under_load_us, 0, MINUTE),
    setting!(promise_us, 0, MINUTE),
    setting!(promise_under_load_us, 0, MINUTE),
    setting!(lease_margin_us, 0, MINUTE),
    setting!(resend_timeout_us, MIN_RESEND_TIMEOUT.0, 10_000_000),
    setting!(probe_interval_us, 0, MINUTE),
];

/// The range of the setting `key`, if it is a number with limits.
pub fn limits_of(key: &str) -> Option<(u64, u64)> {
    let range =
        INDEPENDENT_SETTINGS.iter().chain(DEPENDENT_SETTINGS).find(|range| range.key == key)?;
    Some((range.min, range.max))
}

/// The values of the setting `key`, if it is a choice between words.
pub fn choices_of(key: &str) -> Option<&'static [&'static str]> {
    Some(match key {
        "control" => tuning::Control::VARIANTS,
        "fan_out" => tuning::FanOut::VARIANTS,
        "heartbeat_answers" => tuning::HeartbeatAnswers::VARIANTS,
        "heartbeat_to" => tuning::HeartbeatTo::VARIANTS,
        "reads" => tuning::Reads::VARIANTS,
        "resend_from" => tuning::ResendFrom::VARIANTS,
        _ => return None,
    })
}

impl Tuning {
    /// Checks every limit.
    ///
    /// # Errors
    /// The first setting that breaks its rule.
    pub fn check(&self) -> Result<(), Violation> {
        let within = |key, value: u64, low: u64, high: u64| {
            if (low..=high).contains(&value) {
                Ok(())
            } else {
                Err(Violation { key, rule: format!("must be {low} to {high}, is {value}") })
            }
        };
        let limits = |key| limits_of(key).unwrap_or_default();
        self.check_limits()?;
        for range in INDEPENDENT_SETTINGS {
            within(range.key, (range.get)(self), range.min, range.max)?;
        }
        // If followers check on a silent leader first, a lost heartbeat causes no election.
        let least = if self.inquiries > 0 {
            self.heartbeat_interval_us + self.resend_timeout_us * 2
        } else {
            self.heartbeat_interval_us * 2
        };
        let key = "election_timeout_min_us";
        within(key, self.election_timeout_min_us, least, limits(key).1)?;
        let key = "election_timeout_max_us";
        let least = self.election_timeout_min_us + 1_000;
        within(key, self.election_timeout_max_us, least, limits(key).1)?;
        let least = MIN_RESEND_TIMEOUT.0;
        within("resend_timeout_us", self.resend_timeout_us, least, self.heartbeat_interval_us)?;
        if self.probe_interval_us != 0 {
            let key = "probe_interval_us";
            let least = self.heartbeat_interval_us;
            within(key, self.probe_interval_us, least, limits(key).1)?;
        }
        self.check_promises()?;
        self.check_inquiries()
    }

    /// The controller's minimum must not exceed its maximum.
    fn check_limits(&self) -> Result<(), Violation> {
        let limits = [
            (
                "most_messages_per_hundred_commits",
                self.least_messages_per_hundred_commits,
                self.most_messages_per_hundred_commits,
            ),
            (
                "most_idle_messages_per_minute",
                self.least_idle_messages_per_minute,
                self.most_idle_messages_per_minute,
            ),
        ];
        for (key, least, most) in limits {
            if most != 0 && most < least {
                let rule = format!("must be 0 or at least the lower limit {least}, is {most}");
                return Err(Violation { key, rule });
            }
        }
        Ok(())
    }

    /// Checks the settings that work only if followers check on a silent leader (`inquiries`,
    /// rules R28 to R30).
    fn check_inquiries(&self) -> Result<(), Violation> {
        let fail = |key, rule: String| Err(Violation { key, rule });
        let asks = self.inquiries > 0 && self.pre_vote && self.check_quorum;
        if !asks {
            let rule = || "needs inquiries, pre_vote and check_quorum".to_owned();
            if self.quiet {
                return fail("quiet", rule());
            }
            if self.heartbeat_to == HeartbeatTo::Watchers {
                return fail("heartbeat_to", rule());
            }
            if self.election_timeout_under_load_us > 0 {
                return fail("election_timeout_under_load_us", rule());
            }
        }
        if self.promise_under_load_us > self.promise_us {
            let rule = format!("must be at most promise_us, is {}", self.promise_under_load_us);
            return fail("promise_under_load_us", rule);
        }
        let promise = self.promise_under_load();
        let timeout = self.election_timeout_under_load();
        if self.reads == Reads::Lease && Micros(self.lease_margin_us) >= promise {
            let rule = "must be more than lease_margin_us while reads use leases".into();
            return fail("promise_under_load_us", rule);
        }
        if timeout > self.election_timeout_min() || timeout < promise {
            let least = promise.0;
            let most = self.election_timeout_min_us;
            let rule = format!("must be {least} to {most}, is {}", timeout.0);
            return fail("election_timeout_under_load_us", rule);
        }
        Ok(())
    }

    /// Checks the durations of the promises not to vote. They must have expired when a candidate
    /// sends its first pre-votes, or those would be refused (rule R18). Also checks the settings
    /// that leases and pre-votes depend on.
    fn check_promises(&self) -> Result<(), Violation> {
        let fail = |key, rule: String| Err(Violation { key, rule });
        // With liveness checks, a voter delays its reply to a pre-vote until its promise has
        // expired, so no spare time is needed (rule R28).
        let spare = if self.inquiries > 0 { 0 } else { self.heartbeat_interval_us };
        let most = self.election_timeout_min_us - spare;
        if self.promise_us > most {
            let less = if spare > 0 { " - heartbeat_interval_us" } else { "" };
            let rule = format!(
                "must be at most election_timeout_min_us{less} = {most}, is {}",
                self.promise_us
            );
            return fail("promise_us", rule);
        }
        if self.promise_us > 0 && !self.check_quorum {
            // Rule R24: a leader that reaches some members but no quorum would keep them from
            // electing another for ever.
            return fail("promise_us", "must be 0 without check_quorum".into());
        }
        if self.pre_vote && self.inquiries == 0 && self.promise_us < self.heartbeat_interval_us {
            let rule = "must be at least heartbeat_interval_us with pre_vote and without \
                        inquiries, or it expires between heartbeats";
            return fail("promise_us", rule.into());
        }
        if self.reads == Reads::Lease && self.lease_margin_us >= self.promise_us {
            return fail(
                "lease_margin_us",
                "must be less than promise_us while reads use it".into(),
            );
        }
        if self.reads == Reads::Lease && self.lease_margin_us * 100 < self.promise_us {
            return fail("lease_margin_us", "must be at least 1 % of promise_us".into());
        }
        Ok(())
    }
}
