//! Changes settings as a person means it: times have units, and the timers that depend on the given
//! ones follow.

use laconic_model::tuning_file::in_unit_of;
use laconic_raft::Tuning;
use laconic_raft::tuning::Reads;
use laconic_records::{SettingChange, changed_settings};
use serde_json::Value;

use super::settings::with_values;

/// The least distance between the shortest and the longest election timeout, and the shortest
/// timer, in microseconds.
const MILLISECOND: u64 = 1_000;

/// Settings with new values.
#[derive(Debug)]
pub struct Adjusted {
    /// The result.
    pub tuning: Tuning,
    /// The timers that were not given, but had to move.
    pub moved: Vec<SettingChange>,
}

/// `base` with the `given` values. A timer that is not given moves only if it would break a rule,
/// and then keeps its proportion to the timer that it depends on.
///
/// # Errors
/// If there is no such setting, or if the given values break a rule that no other timer can mend.
pub fn adjust(base: &Tuning, given: &[(String, Value)]) -> Result<Adjusted, String> {
    let in_unit = |(name, value): &(String, Value)| {
        value.as_str().and_then(|text| in_unit_of(name, text)).map_or(value.clone(), Value::from)
    };
    let values = Vec::from_iter(given.iter().map(in_unit));
    let asked = with_values(base, given.iter().map(|(name, _)| name.as_str()).zip(&values))?;

    let mut timers = Timers { base, given, new: asked.clone() };
    if asked.check().is_err() {
        timers.raise_to_fit();
        timers.lower_to_fit();
        timers.fit_promises();
    }
    timers.drop_haste();

    let tuning = timers.new;
    tuning.check().map_err(|violation| violation.to_string())?;
    Ok(Adjusted { moved: changed_settings(&asked, &tuning), tuning })
}

struct Timers<'a> {
    base: &'a Tuning,
    given: &'a [(String, Value)],
    new: Tuning,
}

/// The time that is to `new` as `part` is to `old`.
fn in_proportion(part: u64, old: u64, new: u64) -> u64 {
    (part as f64 * new as f64 / old.max(1) as f64).round() as u64
}

/// Sets the timer `$name` to `$value` if `$is_wrong` holds, unless the user has given that timer.
macro_rules! mend {
    ($timers:ident, $name:ident, $is_wrong:expr, $value:expr) => {
        if $is_wrong && $timers.given.iter().all(|(name, _)| name != stringify!($name)) {
            $timers.new.$name = $value;
        }
    };
}

impl Timers<'_> {
    /// A shorter timeout under load would undo a new election timeout.
    fn drop_haste(&mut self) {
        let has_moved = self.new.election_timeout_min_us != self.base.election_timeout_min_us;
        mend!(self, election_timeout_under_load_us, has_moved, 0);
    }

    /// The shortest election timeout that the heartbeats and the promise allow.
    fn least_timeout(&self) -> u64 {
        let Tuning { heartbeat_interval_us: heartbeat, resend_timeout_us, inquiries, .. } =
            self.new;
        let is_promise_given = self.given.iter().any(|(name, _)| name == "promise_us");
        let promise = if is_promise_given { self.new.promise_us } else { 0 };
        if inquiries > 0 {
            promise.max(heartbeat.saturating_add(resend_timeout_us.saturating_mul(2)))
        } else {
            promise.max(heartbeat).saturating_add(heartbeat)
        }
    }

    /// The base's `timer`, scaled as the election timeout is.
    fn with_timeout(&self, timer: u64) -> u64 {
        in_proportion(timer, self.base.election_timeout_min_us, self.new.election_timeout_min_us)
    }

    /// Goes from the shortest timer to the longest, and lengthens each that a given one outgrows.
    fn raise_to_fit(&mut self) {
        let base = self.base;
        let is_longer = |of: fn(&Tuning) -> u64, new: &Tuning| of(new) > of(base);

        let resend = self.new.resend_timeout_us;
        let is_short = is_longer(|it| it.resend_timeout_us, &self.new)
            && self.new.heartbeat_interval_us < resend;
        mend!(self, heartbeat_interval_us, is_short, resend);

        let heartbeat = self.new.heartbeat_interval_us;
        let usual =
            in_proportion(base.election_timeout_min_us, base.heartbeat_interval_us, heartbeat);
        let least = self.least_timeout();
        let is_short = self.new.election_timeout_min_us < least;
        mend!(self, election_timeout_min_us, is_short, usual.max(least));

        let timeout = self.new.election_timeout_min_us;
        let is_short = self.new.election_timeout_max_us < timeout.saturating_add(MILLISECOND);
        let longest = self.with_timeout(base.election_timeout_max_us);
        let longest = longest.max(timeout.saturating_add(MILLISECOND));
        mend!(self, election_timeout_max_us, is_short, longest);

        let is_short = (1..heartbeat).contains(&self.new.probe_interval_us);
        mend!(self, probe_interval_us, is_short, heartbeat);
    }

    /// Goes from the longest timer to the shortest, and shortens each that no longer fits.
    fn lower_to_fit(&mut self) {
        let base = self.base;

        let longest = self.new.election_timeout_max_us;
        let is_long = self.new.election_timeout_min_us.saturating_add(MILLISECOND) > longest;
        let usual =
            in_proportion(base.election_timeout_min_us, base.election_timeout_max_us, longest);
        mend!(self, election_timeout_min_us, is_long, usual);

        let timeout = self.new.election_timeout_min_us;
        let room = if self.new.inquiries > 0 {
            timeout.saturating_sub(self.new.resend_timeout_us.saturating_mul(2)).max(timeout / 3)
        } else {
            timeout / 2
        };
        let usual = self.with_timeout(base.heartbeat_interval_us);
        mend!(self, heartbeat_interval_us, timeout < self.least_timeout(), usual.min(room));

        let heartbeat = self.new.heartbeat_interval_us;
        let spare = timeout.saturating_sub(heartbeat) / 2;
        let room = if self.new.inquiries > 0 { heartbeat.min(spare) } else { heartbeat };
        let usual = in_proportion(base.resend_timeout_us, base.heartbeat_interval_us, heartbeat);
        let is_long = self.new.resend_timeout_us > room;
        mend!(self, resend_timeout_us, is_long, usual.min(room).max(MILLISECOND));
    }

    /// Fits the promises into the election timeout, and the lease's margin into the promises.
    fn fit_promises(&mut self) {
        let base = self.base;
        let Tuning { heartbeat_interval_us: heartbeat, election_timeout_min_us: timeout, .. } =
            self.new;
        let asks = self.new.inquiries > 0;

        let least = if self.new.pre_vote && !asks { heartbeat } else { 0 };
        let most = if asks { timeout } else { timeout.saturating_sub(heartbeat) };
        let is_wrong = !(least..=most).contains(&self.new.promise_us);
        mend!(self, promise_us, is_wrong, self.with_timeout(base.promise_us).min(most).max(least));

        // The margin keeps its share of the promise, and so the lease tolerates the same drift.
        let promise = self.new.promise_us;
        let with_promise = |timer| in_proportion(timer, base.promise_us, promise);
        let is_long = self.new.promise_under_load_us > promise;
        mend!(self, promise_under_load_us, is_long, with_promise(base.promise_under_load_us));

        let (margin, under_load) = (self.new.lease_margin_us, self.new.promise_under_load().0);
        let has_grown = promise > base.promise_us && margin.saturating_mul(100) < promise;
        let is_wrong = self.new.reads == Reads::Lease && (margin >= under_load || has_grown);
        mend!(self, lease_margin_us, is_wrong, with_promise(base.lease_margin_us));

        let is_wrong = !(under_load..=timeout).contains(&self.new.election_timeout_under_load().0);
        // This timer only hastens a failover, so it gives way to all others.
        let checks_leader = asks && self.new.pre_vote && self.new.check_quorum;
        mend!(self, election_timeout_under_load_us, is_wrong || !checks_leader, 0);
    }
}

#[cfg(test)]
mod tests {
    use laconic_model::tuning_file::{EMBEDDED, load};

    use super::*;

    fn adjusted(profile: &str, given: &[(&str, &str)]) -> Result<Adjusted, String> {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), crate::written(value)));
        adjust(&load(profile).unwrap().tuning, &Vec::from_iter(given))
    }

    fn moved(profile: &str, given: &[(&str, &str)]) -> Vec<String> {
        let moved = adjusted(profile, given).unwrap().moved;
        moved.iter().map(|it| format!("{} {}", it.name, it.after)).collect()
    }

    #[test]
    fn only_a_timer_that_would_break_a_rule_moves_and_it_keeps_its_proportion() {
        assert_eq!(moved("textbook", &[("heartbeat_interval_us", "100ms")]), [""; 0]);
        let expected = ["election_timeout_max_us 3000000", "election_timeout_min_us 1500000"];
        assert_eq!(moved("textbook", &[("heartbeat_interval_us", "0.5 s")]), expected);
        let expected = ["heartbeat_interval_us 30000", "resend_timeout_us 10000"];
        assert_eq!(moved("textbook", &[("election_timeout_min_us", "90ms")]), expected);
    }

    #[test]
    fn every_built_in_profile_takes_any_ordinary_timers() {
        let [heartbeat, min, max] =
            ["heartbeat_interval_us", "election_timeout_min_us", "election_timeout_max_us"];
        for (profile, _) in EMBEDDED {
            for ms in [10, 20, 50, 100, 500, 2_000, 5_000] {
                let [one, three, ten] = [1, 3, 10].map(|factor| format!("{}ms", ms * factor));
                for given in [
                    &[(heartbeat, &*one)][..],
                    &[(min, &three)],
                    &[(max, &ten)],
                    &[(heartbeat, &one), (min, &three)],
                    &[(heartbeat, &one), (min, &three), (max, &ten)],
                ] {
                    let result = adjusted(profile, given);
                    assert!(result.is_ok(), "{profile} {given:?}: {result:?}");
                }
            }
        }
    }

    #[test]
    fn a_given_timer_never_moves() {
        let given = [("heartbeat_interval_us", "1s"), ("election_timeout_min_us", "1s")];
        let refused = adjusted("textbook", &given).unwrap_err();
        assert_eq!(refused, "election_timeout_min_us: must be 2000000 to 60000000, is 1000000");

        let huge = u64::MAX.to_string();
        assert!(adjusted("course", &[("heartbeat_interval_us", &huge)]).is_err());
    }
}
