//! Reads points in time. One without a zone counts as UTC, and one before 1970 is not read.

use std::time::Duration;

use jiff::civil::{DateTime, date};
use jiff::fmt::strtime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

/// The time since 1970 of an ISO 8601 `text`, such as `2026-01-31T09:41:00.5+01:00`. The seconds,
/// or the whole time of day, may be left out.
pub fn parse(text: &str) -> Option<Duration> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    since_1970(local, pieces.to_numeric_offset())
}

/// The time since 1970 of a `text` in this `format` of `strptime`.
pub fn parse_as(format: &str, text: &str) -> Option<Duration> {
    let parts = strtime::parse(format, text).ok()?;
    since_1970(parts.to_datetime().ok()?, parts.offset())
}

/// jiff's own timestamps end before the last day of 9999, on which some certificates expire.
fn since_1970(local: DateTime, offset: Option<Offset>) -> Option<Duration> {
    let ahead = offset.unwrap_or(Offset::UTC).duration_since(Offset::UTC);
    (local.duration_since(date(1970, 1, 1).into()) - ahead).try_into().ok()
}

#[test]
fn every_common_spelling_of_a_time_is_read() {
    let at = Some(Duration::from_secs(86_400 + 9 * 3_600));
    for text in ["1970-01-02T09:00:00Z", "1970-01-02 09:00", "1970-01-02T10:30:00.000+0130"] {
        assert_eq!(parse(text), at, "{text}");
    }
    assert_eq!(parse_as("%Y %b %d %H:%M", "1970 jan 2 09:00"), at);
    assert_eq!(parse("9999-12-31T23:59:59Z"), Some(Duration::from_secs(253_402_300_799)));
    assert_eq!([parse("1969-12-31"), parse("2026-02-30"), parse("09:00")], [None; 3]);
}
