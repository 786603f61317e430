//! Corrections for common values that are not valid TOML: `linger_us = 2ms`, `2,000`, `fan_out =
//! chain`, `quiet = True`.

use laconic_util::times::Unit;

/// The units of a length, in bytes.
const SIZES: [(&str, f64); 5] =
    [("B", 1.0), ("kB", 1e3), ("KiB", 1024.0), ("MB", 1e6), ("MiB", 1_048_576.0)];

/// Suggests a valid form of `value` for `key`.
pub(super) fn hint(key: &str, value: &str) -> Option<String> {
    let value = value.split('#').next()?.trim();
    number_hint(key, value.trim_matches(['"', '\''])).or_else(|| word_hint(value))
}

/// A number with a unit, with commas or with a point, as the whole number in the key's unit.
pub fn number_hint(key: &str, value: &str) -> Option<String> {
    let unit = match key.rsplit('_').next() {
        Some("us") => "microseconds",
        Some("bytes") => "bytes",
        _ => "a whole number",
    };
    Some(format!("takes {unit}: {}", number_in_unit(key, &without_commas(value)?)?.round()))
}

/// The time or size `text`, such as `100ms`, in the unit of the setting `key`; `None` if it has no
/// unit that fits.
pub fn in_unit_of(key: &str, text: &str) -> Option<u64> {
    let number = number_in_unit(key, text).filter(|_| text.ends_with(char::is_alphabetic))?;
    (number >= 0.0).then(|| number.round() as u64)
}

/// `text` without its thousands separators; `None` if a comma may be a decimal mark.
fn without_commas(text: &str) -> Option<String> {
    let has_three_digits =
        |group: &str| group.chars().take_while(char::is_ascii_digit).count() == 3;
    let is_sure =
        text.split(',').skip(1).all(|group| has_three_digits(group) && !text.contains('.'));
    is_sure.then(|| text.replace([',', '_'], ""))
}

fn number_in_unit(key: &str, text: &str) -> Option<f64> {
    if key.ends_with("_us") {
        return Unit::Microseconds.number(text).filter(|number| number.is_finite());
    }

    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let number: f64 = number.trim().replace('_', "").parse().ok()?;
    if unit.is_empty() {
        return Some(number);
    }
    let (_, size) = SIZES.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
    key.ends_with("_bytes").then_some(number * size)
}

/// A word without quotes, or a yes or no in other words.
fn word_hint(value: &str) -> Option<String> {
    let is_word = !value.is_empty()
        && value.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    match value.to_lowercase().as_str() {
        "true" | "yes" | "on" => Some("takes true or false: true".to_owned()),
        "false" | "no" | "off" => Some("takes true or false: false".to_owned()),
        _ if is_word => Some(format!("takes a word in quotes: \"{value}\"")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_value_gets_its_correct_spelling() {
        for (key, value, told) in [
            ("linger_us", " 2ms", "takes microseconds: 2000"),
            ("linger_us", "\"1.5 ms\" # long", "takes microseconds: 1500"),
            ("resend_timeout_us", "0.25s", "takes microseconds: 250000"),
            ("batch_most_bytes", "8KiB", "takes bytes: 8192"),
            ("linger_us", "1,270,000", "takes microseconds: 1270000"),
            ("inquiries", "2.0", "takes a whole number: 2"),
            ("fan_out", "chain", "takes a word in quotes: \"chain\""),
            ("quiet", "True", "takes true or false: true"),
            ("quiet", "no", "takes true or false: false"),
        ] {
            assert_eq!(hint(key, value).as_deref(), Some(told), "{key} = {value}");
        }
        for (key, value) in [("linger_us", "1,5 ms"), ("linger_us", "2 moons"), ("fan_out", "[1]")]
        {
            assert_eq!(hint(key, value), None, "{key} = {value}");
        }
    }
}
