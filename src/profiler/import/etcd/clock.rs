//! A monotonic clock for a capture.

/// Packets captured on different CPUs may be this far out of order.
const DISORDER_US: u64 = 1_000_000;
/// If a connection continues seamlessly after this long a pause, the clock was set or the machine
/// slept. Members send several messages per election timeout, which is at most 50 s.
const PAUSE_US: u64 = 50_000_000;

/// Follows the clock of the machine that captured.
#[derive(Debug, Default)]
pub struct Clock {
    last_us: u64,
    /// The offset that compensates for clock steps.
    shift_us: i64,
    /// How often the clock was set.
    pub steps: u64,
}

impl Clock {
    /// The time of the latest packet.
    pub fn now_us(&self) -> u64 {
        self.last_us
    }

    /// When a packet was captured whose own time is `at_us`. `goes_on` says whether it continues a
    /// connection right where that was.
    pub fn read(&mut self, at_us: u64, goes_on: impl FnOnce() -> bool) -> u64 {
        let at = at_us.saturating_add_signed(self.shift_us);
        let is_set = self.last_us > 0
            && (self.last_us - self.last_us.min(at) > DISORDER_US
                || (at - at.min(self.last_us) > PAUSE_US && goes_on()));
        if is_set {
            self.shift_us = self.last_us.wrapping_sub(at_us) as i64;
            self.steps += 1;
        }
        self.last_us = self.last_us.max(at_us.saturating_add_signed(self.shift_us));
        self.last_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_on_where_packets_are_out_of_order_and_where_the_clock_is_set() {
        let mut clock = Clock::default();
        let hour = 3_600_000_000;
        let times = [(hour, false), (hour + 9, false), (hour + 5, false), (hour + 12, false)];
        let mut read = |(at, goes_on)| clock.read(at, || goes_on) - hour;
        assert_eq!(times.map(&mut read), [0, 9, 9, 12]);
        // Back by half an hour, and forward by two.
        assert_eq!([(hour / 2, true), (hour / 2 + 3, true)].map(&mut read), [12, 15]);
        assert_eq!([(hour * 3, true), (hour * 3 + 4, true)].map(&mut read), [15, 19]);
        // Nobody spoke for a minute, and then others did.
        assert_eq!(read((hour * 3 + 60_000_004, false)), 60_000_019);
        assert_eq!(clock.steps, 2);
    }
}
