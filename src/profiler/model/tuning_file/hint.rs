//! Corrections for common values that are not valid TOML: `linger_us = 2ms`, `2,000`, `fan_out =
//! chain`, `quiet = True`.

/// The units of a time, by their size in microseconds, and those of a length, in bytes.
const TIMES: [(&str, f64); 6] =
    [("ns", 1e-3), ("us", 1.0), ("µs", 1.0), ("ms", 1e3), ("s", 1e6), ("min", 6e7)];
const SIZES: [(&str, f64); 5] =
    [("B", 1.0), ("kB", 1e3), ("KiB", 1024.0), ("MB", 1e6), ("MiB", 1_048_576.0)];

/// Suggests a valid form of `value` for `key`.
pub(super) fn hint(key: &str, value: &str) -> Option<String> {
    let value = value.split('#').next()?.trim();
    number_hint(key, value.trim_matches(['"', '\''])).or_else(|| word_hint(value))
}

/// A number with a unit, with commas or with a point, as the whole number in the key's unit.
pub fn number_hint(key: &str, value: &str) -> Option<String> {
    Some(format!("takes {}: {}", unit_of(key).1, number_in_unit(key, value)?.round()))
}

/// The time or size `text`, such as `100ms`, in the unit of the setting `key`; `None` if it has no
/// unit that fits.
pub fn in_unit_of(key: &str, text: &str) -> Option<u64> {
    let number = number_in_unit(key, text).filter(|_| text.ends_with(char::is_alphabetic))?;
    (number >= 0.0).then(|| number.round() as u64)
}

/// The units that a value of `key` can be written in, and the name of the key's own unit.
fn unit_of(key: &str) -> (&'static [(&'static str, f64)], &'static str) {
    match key.rsplit('_').next() {
        Some("us") => (&TIMES, "microseconds"),
        Some("bytes") => (&SIZES, "bytes"),
        _ => (&[], "a whole number"),
    }
}

fn number_in_unit(key: &str, value: &str) -> Option<f64> {
    let (units, _) = unit_of(key);
    let unit_at = value.find(char::is_alphabetic).unwrap_or(value.len());
    let (number, unit) = value.split_at(unit_at);
    let number = number.trim().replace('_', "");
    // A comma may be a decimal mark. Read it as a thousands separator only between groups of three
    // digits.
    let groups: Vec<&str> = number.split(',').collect();
    let is_sure = groups.iter().skip(1).all(|group| group.len() == 3) && !number.contains('.');
    let number: f64 = match groups.as_slice() {
        [one] => one.parse().ok()?,
        groups if is_sure => groups.concat().parse().ok()?,
        _ => return None,
    };
    let size = match unit {
        "" => 1.0,
        _ => units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?.1,
    };
    Some(number * size)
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
