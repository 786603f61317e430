//! The batching delay (linger): how long a batch waits for more entries before it is sent.

use crate::tuning::Tuning;
use crate::types::Micros;

/// The limits on how long a batch waits for more entries. The batch is sent when the first limit is
/// reached, and by default at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct LingerRule {
    /// How long the first entry waits at most. 0 means only until the socket is drained.
    pub linger_us: u64,
    /// A batch with this many entries is sent at once. 0 means no limit.
    pub enough: u64,
    /// The longest total wait of all entries. 0 means no limit.
    pub waited_us: u64,
    /// How long the newest entry waits for the next one at most. 0 means no limit.
    pub pause_us: u64,
    /// The expected size of a burst. Its last entry sends the batch at once. A pause of `linger_us`
    /// ends a burst. 0 means no limit.
    pub burst_entries: u64,
}

impl Tuning {
    /// The limits on how long a batch waits for more entries.
    pub const fn linger_rule(&self) -> LingerRule {
        LingerRule {
            linger_us: self.linger_us,
            enough: self.linger_enough_entries,
            waited_us: self.linger_waited_us,
            pause_us: self.linger_pause_us,
            burst_entries: self.linger_burst_entries,
        }
    }

    /// Sets the linger settings from `rule`.
    pub const fn set_linger_rule(&mut self, rule: LingerRule) {
        let LingerRule { linger_us, enough, waited_us, pause_us, burst_entries } = rule;
        self.linger_us = linger_us;
        self.linger_enough_entries = enough;
        self.linger_waited_us = waited_us;
        self.linger_pause_us = pause_us;
        self.linger_burst_entries = burst_entries;
    }
}

/// The entries that wait for the next batch.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Lingering {
    /// When the first entry arrived.
    first_at: Micros,
    /// The number of waiting entries.
    count: u64,
    /// The sum of the waiting entries' arrival times, in microseconds.
    arrival_times_sum_us: u64,
    /// When the newest entry of the current burst arrived. It is updated only if
    /// `LingerRule::burst_entries` is set.
    newest_at: Micros,
    /// How many entries of the current burst have arrived, including those already sent.
    burst_entries: u64,
}

impl Lingering {
    /// Records the arrival of an entry. Returns when the batch is due if no further entry arrives.
    ///
    /// The limit on the total wait comes from dynamic TCP acknowledgement (Dooly, Goldman, Scott
    /// 1998): send a batch when waiting has cost as much as sending.
    pub fn add(&mut self, rule: LingerRule, now: Micros) -> Micros {
        if self.count == 0 {
            self.first_at = now;
        }
        self.count += 1;
        self.arrival_times_sum_us += now.0;
        if rule.burst_entries > 0 {
            let goes_on = now.since(self.newest_at) <= Micros(rule.linger_us);
            self.burst_entries = if goes_on { self.burst_entries + 1 } else { 1 };
            self.newest_at = now;
        }
        let ends_burst = rule.burst_entries > 0 && self.burst_entries == rule.burst_entries;
        if ends_burst || (rule.enough > 0 && self.count >= rule.enough) {
            return now;
        }
        let longest = self.first_at + Micros(rule.linger_us);
        let waited = match rule.waited_us {
            0 => Micros::NEVER,
            waited => Micros((waited + self.arrival_times_sum_us).div_ceil(self.count)),
        };
        let paused = match rule.pause_us {
            0 => Micros::NEVER,
            pause => now + Micros(pause),
        };
        longest.min(waited).min(paused).max(now)
    }

    /// How long the entries have waited in sum by `now`, in microseconds.
    pub const fn waited_us(&self, now: Micros) -> u64 {
        (self.count * now.0).saturating_sub(self.arrival_times_sum_us)
    }

    /// How many entries wait.
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Resets the state after the waiting entries were sent. The count of the current burst is
    /// kept.
    pub fn clear(&mut self) {
        self.first_at = Micros(0);
        self.count = 0;
        self.arrival_times_sum_us = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When the batch goes after each of the entries that come at these times.
    fn due(rule: LingerRule, came: &[u64]) -> Vec<u64> {
        let mut lingering = Lingering::default();
        let mut last_due = Micros::NEVER;
        let due = came.iter().map(|now| {
            if last_due < Micros(*now) {
                lingering.clear();
            }
            last_due = lingering.add(rule, Micros(*now));
            last_due.0
        });
        due.collect()
    }

    #[test]
    fn a_pause_counts_from_the_newest_entry() {
        let rule = LingerRule { linger_us: 1_000, pause_us: 300, ..LingerRule::default() };
        assert_eq!(due(rule, &[5_000, 5_200, 5_499, 5_750]), [5_300, 5_500, 5_799, 6_000]);
    }

    #[test]
    fn the_last_entry_of_a_burst_goes_at_once_also_when_others_have_gone_before() {
        let rule = LingerRule {
            linger_us: 1_000,
            pause_us: 100,
            burst_entries: 3,
            ..LingerRule::default()
        };
        // The second comes when the first has gone. With the third nobody waits any more.
        assert_eq!(due(rule, &[5_000, 5_400, 5_450, 5_460]), [5_100, 5_500, 5_450, 5_560]);
        // After a longer silence than the linger it is a new burst.
        let times = due(rule, &[5_000, 6_000, 7_001, 7_002, 7_003]);
        assert_eq!(times, [5_100, 6_100, 7_101, 7_102, 7_003]);
    }

    #[test]
    fn bursts_that_have_no_limit_are_not_counted() {
        let mut lingering = Lingering::default();
        lingering.add(LingerRule::default(), Micros(7));
        lingering.clear();
        assert_eq!(format!("{lingering:?}"), format!("{:?}", Lingering::default()));
    }
}
