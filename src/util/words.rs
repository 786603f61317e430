//! Formats numbers and phrases for people.

/// Breaks `text` at its spaces into lines of at most `width` columns, each with a line feed. The
/// first line starts with `first`, and the others with `rest`.
pub fn wrap(text: &str, width: usize, first: &str, rest: &str) -> String {
    let mut words = text.split(' ');
    let (mut out, mut line) = (String::new(), [first, words.next().unwrap_or_default()].concat());
    for word in words {
        if line.chars().count() + 1 + word.chars().count() > width {
            out += &(std::mem::replace(&mut line, [rest, word].concat()) + "\n");
        } else {
            line.extend([" ", word]);
        }
    }
    out + &line + "\n"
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
