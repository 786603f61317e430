//! A timestamp and its precision.

/// A day, in microseconds.
pub const DAY_US: i64 = 86_400_000_000;

/// How much of the date a timestamp includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Date {
    /// It names the hour, and no day.
    None,
    /// It names the day, and no year.
    Day,
    /// It names the full date.
    Full,
}

/// A timestamp in a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// In microseconds since 1970, or since the beginning of an unknown year or day.
    pub at_us: i64,
    pub date: Date,
    /// Digits after the second, up to six.
    pub digits: u8,
}
