//! Dates beside a time of day.

use super::stamp::Date;

/// Days before each month of a year that is not a leap year.
const DAYS_BEFORE: [i64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// The day of the time at `place`, counted from 1970 or, without a year, from January; and where
/// the time ends if a year follows it. Its date comes after `from`.
pub(super) fn around(text: &str, from: usize, place: usize, end: usize) -> (i64, Date, usize) {
    let before = text[from..place].trim_end_matches([' ', 'T', 't', '_', ':', ',']);
    if let Some(day) = in_digits(before) {
        return (day.0, day.1, end);
    }
    let Some((year, month, day)) = in_words(before) else {
        return (0, Date::None, end);
    };
    let follows = text[end..].strip_prefix(' ').filter(|rest| year.is_none() && is_year(rest));
    let followed = follows.map(|rest| &rest[..4]);
    match year.or_else(|| followed?.parse().ok()) {
        Some(year) => {
            let end = if followed.is_some() { end + 5 } else { end };
            (day_of(year, month, day).unwrap_or(0), Date::Full, end)
        }
        None => (day_of(1970, month, day).unwrap_or(0), Date::Day, end),
    }
}

fn is_year(text: &str) -> bool {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    digits == 4 && (text.starts_with("19") || text.starts_with("20"))
}

/// `2026-03-04`, `2026/03/04`, `20260304`, `260304` or `0304` at the end of `text`.
fn in_digits(text: &str) -> Option<(i64, Date)> {
    let is_part = |letter: char| letter.is_ascii_digit() || "-/.".contains(letter);
    let begin = text.rfind(|letter: char| !is_part(letter));
    let begin = begin.map_or(0, |at| at + text[at..].chars().next().map_or(1, char::len_utf8));
    let date = &text[begin..];
    let parts: Vec<&str> = date.split(['-', '/', '.']).collect();
    let number = |part: &str| part.parse::<i64>().ok();
    let (year, month, day) = match parts[..] {
        [year, month, day] if year.len() == 4 => (number(year)?, number(month)?, number(day)?),
        // The order of day and month is ambiguous. Assume that the day is first, if possible.
        [day, month, year] if year.len() == 4 && day.len() <= 2 => {
            let (day, month) = (number(day)?, number(month)?);
            let (day, month) = if month > 12 { (month, day) } else { (day, month) };
            (number(year)?, month, day)
        }
        [all] if date.len() == 8 => (number(&all[..4])?, number(&all[4..6])?, number(&all[6..])?),
        [all] if date.len() == 6 => {
            (2000 + number(&all[..2])?, number(&all[2..4])?, number(&all[4..])?)
        }
        // As klog has it: I0304.
        [all]
            if date.len() == 4
                && text[..begin].ends_with(|letter: char| letter.is_alphabetic()) =>
        {
            return Some((day_of(1970, number(&all[..2])?, number(&all[2..])?)?, Date::Day));
        }
        _ => return None,
    };
    Some((day_of(year, month, day)?, Date::Full))
}

/// `Mar 4`, `4 Mar 2026` or `04/Mar/2026` at the end of `text`: the year, if there is one, the
/// month and the day.
fn in_words(text: &str) -> Option<(Option<i64>, i64, i64)> {
    let mut words = text.rsplit([' ', '/', '-', ',']).filter(|word| !word.is_empty());
    let month = |word: &str| {
        let lower = word.get(word.len().checked_sub(3)?..)?.to_ascii_lowercase();
        let is_one = word.len() == 3
            || !word.is_char_boundary(word.len() - 4)
            || !word.as_bytes()[word.len() - 4].is_ascii_alphabetic();
        let found = MONTHS.iter().position(|month| is_one && *month == lower)?;
        Some(found as i64 + 1)
    };
    let last = words.next()?;
    let before = words.next()?;
    if is_year(last) {
        let (year, day) = (last.parse().ok(), words.next()?);
        let day = day.trim_start_matches(|letter: char| !letter.is_ascii_digit());
        return match month(before) {
            Some(month) => Some((year, month, day.parse().ok()?)),
            None => Some((year, month(day)?, before.parse().ok()?)),
        };
    }
    Some((None, month(before)?, last.parse().ok()?))
}

/// The day's number, counted from the first of January 1970.
fn day_of(year: i64, month: i64, day: i64) -> Option<i64> {
    let before = DAYS_BEFORE.get(usize::try_from(month).ok()?.checked_sub(1)?)?;
    if !(1970..10_000).contains(&year) || !(1..=31).contains(&day) {
        return None;
    }
    let leaps = |year: i64| year / 4 - year / 100 + year / 400;
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let leap_days = leaps(year - 1) - leaps(1969) + i64::from(is_leap && month > 2);
    Some((year - 1970) * 365 + leap_days + before + day - 1)
}
