//! Times as hours and minutes, with the date before or after them and the zone.

use jiff::civil::Time;
use jiff::fmt::strtime;

use super::date;
use super::epoch::micros;
use super::stamp::{DAY_US, Date, Stamp};

/// Splits `text` after its first digits and `others`.
fn number<'a>(text: &'a str, others: &str) -> (&'a str, &'a str) {
    text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && !others.contains(c)).unwrap_or(text.len()),
    )
}

/// The time whose hour is at `place`, and where it ends. Its date comes after `from`.
pub(super) fn at(text: &str, place: usize, from: usize) -> Option<(Stamp, usize)> {
    let (clock, rest) = number(&text[place..], ":");
    // 23:59:55, 23:59, or 235955 after a T.
    let follows_date = clock.len() == 6 && place >= 9 && text[..place].ends_with('T');
    if !follows_date && clock.get(2..3) != Some(":") {
        return None;
    }
    let seconds = clock.parse::<Time>().ok()?.duration_since(Time::midnight()).as_secs();
    let (fraction, rest) =
        rest.strip_prefix(['.', ',']).map_or(("", rest), |rest| number(rest, ""));
    let (zone, rest) = zone(rest).unwrap_or((0, rest));
    let (day, date) = date::around(&text[from..place], rest);
    if date == Date::None && clock.len() == 5 {
        // It may as well be a port or a line of code.
        return None;
    }
    let at_us = day * DAY_US + (seconds - zone) * 1_000_000 + micros(fraction);
    Some((Stamp { at_us, date, digits: fraction.len().min(6) as u8 }, text.len() - rest.len()))
}

/// How many seconds the zone at the start of `text` is ahead of UTC, and the text after it.
fn zone(text: &str) -> Option<(i64, &str)> {
    let text = text.strip_prefix(' ').unwrap_or(text);
    let (digits, rest) = number(text.strip_prefix(['+', '-'])?, ":");
    let zone = &text[..=digits.trim_end_matches(':').len()];
    let format = if zone.len() == 5 { "%z" } else { "%:::z" };
    let seconds = i64::from(strtime::parse(format, zone).ok()?.offset()?.seconds());
    (seconds.abs() < 15 * 3_600 && !rest.starts_with(char::is_alphanumeric))
        .then_some((seconds, rest))
}
