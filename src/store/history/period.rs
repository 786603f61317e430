//! Times of day. Every time in a history is Unix time in microseconds.

use std::time::{Duration, SystemTime};

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

/// The time of day on this machine.
pub fn unix_now() -> Micros {
    Micros(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64)
}

/// A period of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Period {
    /// The start of the period.
    #[serde(rename = "from_us")]
    pub from: Micros,
    /// The end of the period.
    #[serde(rename = "until_us")]
    pub until: Micros,
}

impl Period {
    /// All times.
    pub const ALWAYS: Period = Period { from: Micros(0), until: Micros::NEVER };

    /// The time from `from` until `until`.
    pub const fn new(from: Micros, until: Micros) -> Period {
        Period { from, until }
    }

    /// The length of the period.
    pub const fn length(self) -> Micros {
        self.until.since(self.from)
    }

    /// The period's length in seconds. Rates divide by this, so it is never 0.
    pub fn seconds(self) -> f64 {
        self.length().max(Micros(1)).as_seconds()
    }

    /// Whether the two periods have some time in common.
    pub fn overlaps(self, other: Period) -> bool {
        self.from < other.until && other.from < self.until
    }

    /// The shortest period that contains both.
    #[must_use]
    pub fn joined(self, other: Period) -> Period {
        Period::new(self.from.min(other.from), self.until.max(other.until))
    }

    /// This period, with more time `before` and `after` it.
    #[must_use]
    pub const fn widened(self, before: Micros, after: Micros) -> Period {
        Period::new(self.from.since(before), Micros(self.until.0.saturating_add(after.0)))
    }

    /// The moment in the middle, as a period without length.
    pub const fn middle(self) -> Period {
        let middle = Micros(self.from.0.midpoint(self.until.0));
        Period::new(middle, middle)
    }
}

/// A Unix time as `2026-01-31 09:41:07 UTC`.
pub fn time_of_day(time: Micros) -> String {
    // The library cannot write a year with five digits.
    let seconds = (time.0 / 1_000_000).min(253_402_300_799);
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    humantime::format_rfc3339_seconds(time).to_string().replace('T', " ").replace('Z', " UTC")
}
