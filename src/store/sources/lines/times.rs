//! Reads times and durations.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use laconic_history::unix_now;
use laconic_raft::Micros;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const DAY: Micros = Micros::from_seconds(86_400);

/// The number of the month with this short `name`.
pub fn month_number(name: &str) -> Option<usize> {
    MONTHS.iter().position(|month| month.eq_ignore_ascii_case(name)).map(|place| place + 1)
}

/// Whether `word` begins like `2026-01-31`.
pub const fn is_date(word: &str) -> bool {
    matches!(word.as_bytes(), [b'1' | b'2', _, _, _, b'-', _, _, b'-', _, _, ..])
}

/// A time as etcd writes it. Its zone is `Z`, `+01:00` or `+0100`. Without one, it counts as UTC.
pub fn parse_time(text: &str) -> Option<Micros> {
    let zone = text.rfind(['Z', '+', '-']).filter(|place| *place > 10);
    let (local, zone) = text.split_at(zone.unwrap_or(text.len()));
    let local = humantime::parse_rfc3339_weak(local).ok()?.duration_since(UNIX_EPOCH).ok()?;
    let local = Micros(local.as_micros() as u64);

    let clock: u16 = if zone.len() <= 1 { 0 } else { zone[1..].replace(':', "").parse().ok()? };
    let offset = Micros::from_seconds(u64::from(clock / 100) * 3_600 + u64::from(clock % 100) * 60);
    Some(if zone.starts_with('-') { local + offset } else { local.since(offset) })
}

/// The latest time with this month, day and clock time that is not in the future.
pub fn time_without_year(month: usize, day: u8, clock: &str) -> Option<Micros> {
    static YEAR: LazyLock<u32> = LazyLock::new(|| {
        let today = humantime::format_rfc3339(SystemTime::now()).to_string();
        today[..4].parse().expect("a date begins with its year")
    });
    // The 29th of February can be four years ago.
    let in_year = |ago| parse_time(&format!("{}-{month:02}-{day:02}T{clock}", *YEAR - ago));
    (0..=4).filter_map(in_year).find(|time| *time < unix_now() + DAY)
}

/// A duration as Go writes it, such as `1m2.5s` or `301.4ms`.
pub fn parse_duration(text: &str) -> Option<u64> {
    // Cut the text at a comma or a parenthesis, because in etcd's text format the rest of a
    // sentence can follow the duration.
    let length = |text: &str, is_part: fn(&u8) -> bool| text.bytes().take_while(is_part).count();
    let mut text =
        Some(&text[..length(text, |it| !matches!(it, b',' | b')'))]).filter(|it| !it.is_empty())?;

    let mut micros = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(length(text, |it| matches!(it, b'0'..=b'9' | b'.')));
        let (unit, rest) = rest.split_at(length(rest, |it| !it.is_ascii_digit()));
        let scale = match unit {
            "ns" => 1e-3,
            "µs" | "μs" | "us" => 1.0,
            "ms" => 1e3,
            "s" => 1e6,
            "m" => 60e6,
            "h" => 3_600e6,
            _ => return None,
        };
        micros += number.parse::<f64>().ok()? * scale;
        text = rest;
    }
    // The duration is capped, so that no sum of durations can overflow.
    Some(micros.min(1e12) as u64)
}
