//! Times as hours and minutes, with the date before or after them and the zone.

use super::date;
use super::epoch::micros;
use super::stamp::{DAY_US, Date, Stamp};

/// The number that two digits at `place` are.
fn pair(text: &str, place: usize) -> Option<i64> {
    let two = text.get(place..place + 2)?;
    two.bytes().all(|byte| byte.is_ascii_digit()).then(|| two.parse().ok())?
}

/// The time whose hour is at `place`, and where it ends. Its date comes after `from`.
pub(super) fn at(text: &str, place: usize, from: usize) -> Option<(Stamp, usize)> {
    let bytes = text.as_bytes();
    let is_colon = |place: usize| bytes.get(place) == Some(&b':');
    let is_digit = |place: usize| bytes.get(place).is_some_and(u8::is_ascii_digit);
    let hour = pair(text, place).filter(|hour| *hour < 24)?;
    // 23:59:55, or 235955 after a T.
    let is_plain = is_colon(place + 2);
    let step = if is_plain { 3 } else { 2 };
    let follows_date = place >= 9 && bytes[place - 1] == b'T';
    if !is_plain && !follows_date {
        return None;
    }
    let minute = pair(text, place + step).filter(|minute| *minute < 60)?;
    let has_seconds = !is_plain || is_colon(place + 5);
    let second = if has_seconds { pair(text, place + step * 2) } else { Some(0) };
    // A leap second is the next one.
    let second = second.filter(|second| *second <= 60)?;
    let mut end = place + if has_seconds { step * 2 + 2 } else { 5 };
    if is_digit(end) || is_colon(end) {
        return None;
    }
    let mut fraction = "";
    if let Some(rest) = text[end..].strip_prefix(['.', ',']) {
        fraction = &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()];
        end += if fraction.is_empty() { 0 } else { fraction.len() + 1 };
    }
    let clock = (hour * 3_600 + minute * 60 + second) * 1_000_000 + micros(fraction);
    let (zone_us, end) = zone(text, end);
    let (day, date, end) = date::around(text, from, place, end);
    let has_date = date > Date::None;
    if !has_date && !has_seconds {
        // It may as well be a port or a line of code.
        return None;
    }
    let at_us = day * DAY_US + clock - zone_us;
    let digits = fraction.len().min(6) as u8;
    Some((Stamp { at_us, date, digits }, end))
}

/// How far the zone at `place` is ahead of UTC, in microseconds, and where it ends.
fn zone(text: &str, place: usize) -> (i64, usize) {
    let rest = &text[place..];
    let signed = rest.strip_prefix(' ').unwrap_or(rest);
    let begin = text.len() - signed.len();
    let sign = match signed.as_bytes().first() {
        Some(b'+') => 1,
        Some(b'-') => -1,
        _ => return (0, place),
    };
    let hours = pair(text, begin + 1).filter(|hours| *hours <= 14);
    let colon = usize::from(text.as_bytes().get(begin + 3) == Some(&b':'));
    let minutes = pair(text, begin + 3 + colon).filter(|minutes| *minutes < 60);
    let Some(hours) = hours else {
        return (0, place);
    };
    let end = if minutes.is_some() { begin + 5 + colon } else { begin + 3 };
    if text.as_bytes().get(end).is_some_and(u8::is_ascii_alphanumeric) {
        return (0, place);
    }
    (sign * (hours * 60 + minutes.unwrap_or(0)) * 60_000_000, end)
}
