//! Dates beside a time of day.

use jiff::civil;
use jiff::fmt::strtime;

use super::stamp::Date;

/// The forms of a date: the digits in each of its words (0 for a name), and their meaning. The
/// order of day and month is ambiguous, so the day comes first if possible.
const FORMS: [(&[&[usize]], &str); 9] = [
    (&[&[4], &[1, 2], &[1, 2]], "%Y %m %d"),
    (&[&[1, 2], &[1, 2], &[4]], "%d %m %Y"),
    (&[&[1, 2], &[1, 2], &[4]], "%m %d %Y"),
    (&[&[1, 2], &[0], &[4]], "%d %b %Y"),
    (&[&[0], &[1, 2], &[4]], "%b %d %Y"),
    (&[&[8]], "%Y%m%d"),
    (&[&[6]], "%y%m%d"),
    (&[&[0], &[1, 2]], "%b %d"),
    // As klog has it: I0304.
    (&[&[4]], "%m%d"),
];

/// The date that `before` ends with, as days since 1970 or, without a year, since January. A year
/// can also start `after` the time.
pub(super) fn around(before: &str, after: &str) -> (i64, Date) {
    let before = before.trim_end_matches([' ', 'T', 't', '_', ':', ',']);
    let words = last_words(before);
    let digits = |word: &str| word.bytes().filter(u8::is_ascii_digit).count();
    let read = |(shape, format): &(&[&[usize]], &str)| {
        let words = &words[words.len().checked_sub(shape.len())?..];
        let fits = words.iter().zip(*shape).all(|(word, sizes)| sizes.contains(&digits(word)));
        let is_klog = || before[..before.len() - 4].ends_with(char::is_alphabetic);
        if !fits || (*format == "%m%d" && !is_klog()) {
            return None;
        }
        let parts = strtime::parse(format, words.join(" ")).ok()?;
        let later = after.strip_prefix(' ').filter(|_| *format == "%b %d");
        let later =
            later.and_then(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
        let year = parts.year().or(later.filter(|year| (1970..2100).contains(year)));
        // A date without a year may be the 29th of February.
        let month = civil::Date::new(year.unwrap_or(1970), parts.month()?, 1).ok()?;
        let first = month.duration_since(civil::date(1970, 1, 1)).as_hours() / 24;
        let date = if year.is_some() { Date::Full } else { Date::Day };
        (first >= 0).then_some((first + i64::from(parts.day()?) - 1, date))
    };
    FORMS.iter().find_map(read).unwrap_or((0, Date::None))
}

/// Up to three runs of digits or letters at the end of `text`.
fn last_words(mut text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    while words.len() < 3 && text.ends_with(|last: char| last.is_ascii_alphanumeric()) {
        let is_number = text.ends_with(|last: char| last.is_ascii_digit());
        let is_part = |c: char| c.is_ascii_alphanumeric() && c.is_ascii_digit() == is_number;
        let rest = text.trim_end_matches(is_part);
        words.insert(0, &text[rest.len()..]);
        text = rest.trim_end_matches([' ', '/', '-', '.', ',']);
    }
    words
}
