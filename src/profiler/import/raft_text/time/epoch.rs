//! Times as a number of seconds since 1970, or of smaller units.

use super::stamp::{Date, Stamp};

/// Seconds that a log of our days can name: from 2001 to 2096.
const SECONDS: std::ops::Range<u64> = 1_000_000_000..4_000_000_000;

/// The time that a number at `place` is, and where it ends.
pub(super) fn at(text: &str, place: usize) -> Option<(Stamp, usize)> {
    let rest = &text[place..];
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let whole = digits(rest);
    if !matches!(whole, 1 | 10 | 13 | 16 | 19) {
        return None;
    }
    let is_word = |letter: char| letter.is_alphanumeric() || ".:-/".contains(letter);
    if text[..place].ends_with(is_word) && !text[..place].ends_with(':') {
        return None;
    }
    let fraction = rest[whole..].strip_prefix('.').map_or(0, digits);
    let mut end = whole + if fraction > 0 { fraction + 1 } else { 0 };
    let number = &rest[..end];
    if whole == 1 {
        // As 1.7726687951234e9.
        let power = rest[end..].strip_prefix(['e', 'E'])?;
        let power = power.strip_prefix('+').unwrap_or(power);
        if fraction == 0 || !matches!(&power[..digits(power)], "9" | "09") {
            return None;
        }
        end = rest.len() - power.len() + digits(power);
        let seconds = number.parse::<f64>().ok()? * 1e9;
        let at_us = (seconds * 1e6).round() as i64;
        let is_time = SECONDS.contains(&(seconds as u64));
        let digits = fraction.saturating_sub(9).min(6) as u8;
        return is_time.then_some((Stamp { at_us, date: Date::Full, digits }, place + end));
    }
    // Seconds and what follows them, whatever the unit.
    let (seconds, part) = rest[..whole].split_at(10);
    let part = part.to_owned() + number[whole..].trim_start_matches('.');
    let seconds = seconds.parse().ok().filter(|seconds| SECONDS.contains(seconds))?;
    let at_us = seconds as i64 * 1_000_000 + micros(&part);
    let digits = part.len().min(6) as u8;
    Some((Stamp { at_us, date: Date::Full, digits }, place + end))
}

/// The digits after a second's point as microseconds.
pub(super) fn micros(digits: &str) -> i64 {
    let six = &digits[..digits.len().min(6)];
    six.parse::<i64>().unwrap_or(0) * 10_i64.pow(6 - six.len() as u32)
}
