//! Reads times and durations.

use std::time::Duration;

use jiff::fmt::strtime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use laconic_history::unix_now;
use laconic_raft::Micros;
use laconic_util::dates;

const DAY: Micros = Micros::from_seconds(86_400);
/// Durations are capped, so that no sum of them can overflow.
const MAX_DURATION: Duration = Duration::from_secs(1_000_000);

/// The short names of each month in common languages, because journalctl uses its machine's.
const MONTHS: [&str; 12] = [
    "jan janv ene gen sty янв",
    "feb févr fev lut фев",
    "mar mär mrz mars mrt мар",
    "apr avril avr abr kwi апр",
    "may mai mag mei maj мая май",
    "jun juin giu cze июн",
    "jul juil lug lip июл",
    "aug août ago sie авг",
    "sep sept set wrz сен",
    "oct okt ott out paź окт",
    "nov lis ноя",
    "dec dez déc dic gru дек",
];

/// The number of the month whose short name is `word`. Chinese, Japanese and Korean use numbers.
fn month_number(word: &str) -> Option<usize> {
    let word = word.trim_end_matches('.').to_lowercase();
    let named = MONTHS.iter().position(|names| names.split(' ').any(|name| name == word));
    named.map(|place| place + 1).or_else(|| word.strip_suffix(['月', '월'])?.parse().ok())
}

/// Whether `word` is the short name of a month in English. Other names could be those of members.
pub fn is_month(word: &str) -> bool {
    word.len() == 3 && strtime::parse("%b", word).is_ok()
}

/// Whether `word` begins like `2026-01-31`.
pub const fn is_date(word: &str) -> bool {
    matches!(word.as_bytes(), [b'1' | b'2', _, _, _, b'-', _, _, b'-', _, _, ..])
}

/// A date with its time of day, as etcd writes it.
pub fn parse_time(text: &str) -> Option<Micros> {
    let has_time = is_date(text) && text.contains(':');
    has_time.then(|| dates::parse(text))?.map(|time| Micros(time.as_micros() as u64))
}

/// The latest time with this month, day and clock time that is not in the future.
pub fn time_without_year(month: &str, day: &str, clock: &str) -> Option<Micros> {
    let (month, day) = (month_number(month)?, day.parse::<u8>().ok()?);
    let latest = unix_now() + DAY;
    let year = Offset::UTC.to_datetime(Timestamp::from_microsecond(latest.0 as i64).ok()?).year();
    let in_year = |year| {
        let time = dates::parse_as("%Y %m %d %T%.f", &format!("{year} {month} {day} {clock}"))?;
        Some(Micros(time.as_micros() as u64))
    };
    // The 29th of February can be four years ago.
    (year - 4..=year).rev().filter_map(in_year).find(|time| *time < latest)
}

/// The microseconds of a duration as Go writes it, such as `1m2.5s` or `301.4ms`.
pub fn parse_duration(text: &str) -> Option<u64> {
    // In etcd's text format, the rest of a sentence can follow the duration.
    let duration: SignedDuration = text.split([',', ')']).next()?.parse().ok()?;
    Some(capped_micros(duration.try_into().ok()?))
}

/// The microseconds of a duration that is a bare number of seconds.
pub fn parse_seconds(text: &str) -> Option<u64> {
    Duration::try_from_secs_f64(text.parse().ok()?).ok().map(capped_micros)
}

fn capped_micros(duration: Duration) -> u64 {
    duration.min(MAX_DURATION).as_micros() as u64
}
