//! Formats numbers and phrases for people.

use serde_json::Value;
use textwrap::{Options, WordSplitter};

/// Stands for a space at which [`wrap`] does not break. Unicode reserves it for such internal use.
pub(crate) const KEPT_SPACE: &str = "\u{fdd0}";

/// Breaks `text` at its spaces into lines of at most `width` columns, each with a line feed. The
/// first line starts with `first`, and the others with `rest`.
pub fn wrap(text: &str, width: usize, first: &str, rest: &str) -> String {
    // A per cent sign stays with its number.
    let text = text.replace(" %", &format!("{KEPT_SPACE}%"));
    let options = Options::new(width).initial_indent(first).subsequent_indent(rest);
    let options = options.break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(&text, options).replace(KEPT_SPACE, " ") + "\n"
}

/// A number with groups of three digits and at most `decimals` decimals, without trailing zeros. A
/// number too small for that keeps one significant digit, so that only 0 is printed as 0.
pub fn number(value: f64, decimals: usize) -> String {
    let tiny = value != 0.0 && value.abs() < 0.5 * 10f64.powi(-(decimals as i32));
    let decimals = if tiny { (-value.abs().log10().floor()) as usize } else { decimals };
    let text = format!("{value:.decimals$}");
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let (sign, digits) = whole.strip_prefix('-').map_or(("", whole), |digits| ("-", digits));
    let mut grouped = String::from(sign);
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place) % 3 == 0 {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.is_empty() { grouped } else { format!("{grouped}.{fraction}") }
}

/// A count with groups of three digits.
pub fn count(value: u64) -> String {
    number(value as f64, 0)
}

/// A count with its noun: `1 election`, `2,000 elections`.
pub fn counted(value: u64, one: &str, many: &str) -> String {
    format!("{} {}", count(value), if value == 1 { one } else { many })
}

/// The message for the check `name` if it has passed. The name itself is promised in JSON.
pub fn passed_check(name: &str) -> &str {
    match name {
        "each put's ok came after f others had recorded it" => {
            "a majority had each put before its ok"
        }
        "the books balance" => "the message counts add up",
        other => other,
    }
}

/// The message for a failure of the check `name`.
pub fn failed_check(name: &str) -> &str {
    match name {
        "no incorrect message" => "a replica sent an incorrect message",
        "no replica ended by itself" => "a replica exited unexpectedly",
        "a put was acknowledged" => "no put was acknowledged",
        "enough gets were answered" => "too few gets were answered",
        "enough puts were answered" => "too few puts were answered",
        "enough gets could be generated" => "too few gets could be generated",
        "enough messages for a replicated store" => "too few messages for a replicated store",
        "the history is linearizable" => "a client read a wrong value",
        "Raft's invariants hold after every step" => "an invariant of Raft was broken",
        "each put's ok came after f others had recorded it" => {
            "a put was acknowledged before a majority had it"
        }
        "the books balance" => "messages are missing from the records",
        other => other,
    }
}

/// The name of a unit, and how many microseconds or bytes it has.
pub type Unit = (&'static str, f64);

/// The units of time, from the smallest.
pub const TIME_UNITS: [Unit; 3] = [("µs", 1.0), ("ms", 1e3), ("s", 1e6)];
/// The units of size, from the smallest.
pub const BYTE_UNITS: [Unit; 4] = [("B", 1.0), ("kB", 1e3), ("MB", 1e6), ("GB", 1e9)];

/// `value` in the largest of the `units` that it reaches, or else in the first.
pub fn in_unit(value: f64, units: &[Unit], decimals: usize) -> String {
    let (name, size) = units.iter().rfind(|(_, size)| value.abs() >= *size).unwrap_or(&units[0]);
    format!("{} {name}", number(value / size, decimals))
}

/// Microseconds in a fitting unit: µs, ms or s.
pub fn time(us: f64) -> String {
    in_unit(us, &TIME_UNITS, if us.abs() < 1e3 { 0 } else { 2 })
}

/// A predicted time in microseconds, with three digits at most.
pub fn rough(time_us: f64) -> String {
    let unit = 10_f64.powf(time_us.max(1.0).log10().floor() - 2.0);
    time((time_us / unit).round() * unit)
}

/// A number with its unit: `1 batch`, `311 batches`. A time gets a fitting unit. Units are named in
/// the plural, except `µs`.
pub fn measured(value: f64, unit: &str) -> String {
    if unit == "µs" {
        return time(value);
    }
    let one = match unit.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None => unit
            .strip_suffix("es")
            .filter(|stem| stem.ends_with("ch"))
            .map_or_else(|| unit.strip_suffix('s').unwrap_or(unit).to_owned(), str::to_owned),
    };
    format!("{} {}", number(value, 2), if value == 1.0 { &one } else { unit })
}

/// The value of the limit `name`, allowed or spent. It is a time if the name says so.
pub fn limited(name: &str, value: f64) -> String {
    if name.ends_with("_us") { time(value) } else { number(value, 2) }
}

/// The name of a limit in words, without its unit, which the value has.
pub fn limit(name: &str) -> String {
    spaced(name.strip_suffix("_us").unwrap_or(name))
}

/// The text with a capital first letter.
pub fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}

/// A moment of the run in seconds, to the millisecond.
pub fn moment(us: u64) -> String {
    format!("{:.3} s", us as f64 / 1e6)
}

/// A share of 1 in percent.
pub fn percent(share: f64) -> String {
    format!("{} %", number(share * 100.0, if share < 0.1 { 1 } else { 0 }))
}

/// Bytes in a fitting unit: B, kB or MB.
pub fn bytes(count: u64) -> String {
    in_unit(count as f64, &BYTE_UNITS[..3], if count < 1_000_000 { 1 } else { 2 })
}

/// A name of the schema in words: `catch_up` is `catch up`.
pub fn spaced(name: &str) -> String {
    name.replace('_', " ")
}

/// The value of the setting `name` in words: a time gets a fitting unit.
pub fn setting_value(name: &str, of_profile: &Value) -> String {
    of_profile.as_f64().map_or_else(|| value(of_profile), |number| limited(name, number))
}

/// A setting's value. Text has no quotes.
pub fn value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A number of bytes, also a large one.
pub fn size(count: u64) -> String {
    match count {
        1_000_000_000.. => in_unit(count as f64, &BYTE_UNITS, 1),
        10_000_000.. => in_unit(count as f64, &BYTE_UNITS, 0),
        _ => bytes(count),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_does_not_break_before_a_per_cent_sign() {
        assert_eq!(wrap("saves 56 % now", 8, "", ""), "saves\n56 % now\n");
    }

    #[test]
    fn numbers_are_grouped_and_only_zero_is_zero() {
        let told =
            [(0.0, "0"), (1_234_567.0, "1,234,567"), (-1_234.5, "-1,234.5"), (0.004, "0.004")];
        for (value, wanted) in told {
            assert_eq!(number(value, 2), wanted);
        }
        assert_eq!((number(3.294, 2), number(2.0, 2)), ("3.29".to_owned(), "2".to_owned()));
    }

    #[test]
    fn a_unit_agrees_with_its_number() {
        let told = [(1.0, "batches", "1 batch"), (2.0, "batches", "2 batches")];
        let more = [(1.0, "entries", "1 entry"), (1.0, "messages", "1 message")];
        let time = [(102.0, "µs", "102 µs"), (520_740.0, "µs", "520.74 ms")];
        for (value, unit, wanted) in told.into_iter().chain(more).chain(time) {
            assert_eq!(measured(value, unit), wanted);
        }
    }

    #[test]
    fn a_time_has_one_unit() {
        let told = [(999.0, "999 µs"), (520_740.0, "520.74 ms"), (1_210_000.0, "1.21 s")];
        for (us, wanted) in told {
            assert_eq!(time(us), wanted);
        }
    }

    #[test]
    fn a_number_that_is_too_small_keeps_one_digit_and_bytes_have_a_fitting_unit() {
        assert_eq!([number(0.000_4, 2), number(0.005, 2), number(0.0, 2)], ["0.0004", "0.01", "0"]);
        let told = [999, 1_000, 999_999, 1_000_000, 2_340_000].map(bytes);
        assert_eq!(told, ["999 B", "1 kB", "1,000 kB", "1 MB", "2.34 MB"]);
    }
}
