//! The parts of sentences that a diagnosis uses everywhere.

use laconic_history::counts::{Tally, part};
use laconic_history::{ErrorCause, Operation, Slice, UsageRow};
use laconic_util::words::{TIME_UNITS, counted, in_unit, number, percent, size};

/// A writer is named only if it has this share of the writes. If the writes come from everywhere,
/// naming one writer would mislead.
const MAIN_WRITER_SHARE: f64 = 0.3;

/// A delay in microseconds, written with two or three digits and never in µs.
pub fn time(us: u64) -> String {
    let decimals = match us {
        120_000_000.. => return about(us as f64 / 1e6),
        ..10_000 | 1_000_000..10_000_000 => 1,
        _ => 0,
    };
    in_unit(us as f64, &TIME_UNITS[1..], decimals)
}

/// Formats a long time in the largest unit of which it has at least two.
pub fn about(seconds: f64) -> String {
    let units =
        [(86_400.0, "day", "days"), (3_600.0, "hour", "hours"), (60.0, "minute", "minutes")];
    let unit = units.into_iter().find(|(size, ..)| seconds >= 2.0 * size);
    let (size, one, many) = unit.unwrap_or((1.0, "second", "seconds"));
    counted((seconds / size).round().max(1.0) as u64, one, many)
}

/// `a`, `a and b`, or `a, b and c`.
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    let items = Vec::from_iter(items);
    match items.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => items.concat(),
    }
}

/// A list of the first few `names`, and how many others there are.
pub fn list_first_few(names: &[String]) -> String {
    match names {
        [first, second, rest @ ..] if rest.len() > 1 => {
            format!("{first}, {second} and {} others", rest.len())
        }
        _ => list(names.to_vec()),
    }
}

/// Formats the rate of `count` things in these `seconds`, per second.
pub fn rate(count: u64, seconds: f64) -> String {
    let rate = count as f64 / seconds;
    number(rate, usize::from(rate < 10.0))
}

/// Formats the rate of `count` bytes in these `seconds`, per second.
pub fn byte_rate(count: u64, seconds: f64) -> String {
    format!("{} a second", size((count as f64 / seconds) as u64))
}

/// The client `who` at the start of a sentence. Most sources of etcd do not name it.
pub fn client_name_or_default(who: &str) -> &str {
    if who.is_empty() { "A client" } else { who }
}

/// ` under PREFIX`, or nothing if there is none.
pub fn under(prefix: &str) -> String {
    if prefix.is_empty() { String::new() } else { format!(" under {prefix}") }
}

/// The row with the largest value of the measure `of`, if any is above 0.
pub fn largest(rows: &[UsageRow], of: impl Fn(&Tally) -> u64) -> Option<&UsageRow> {
    rows.iter().filter(|row| of(&row.tally) > 0).max_by_key(|row| of(&row.tally))
}

/// The client that has written the most in `sum`, which covers the whole cluster, and a sentence
/// about it.
pub fn top_writer(sum: &Slice) -> Option<(UsageRow, String)> {
    let mut writers = Vec::new();
    for UsageRow { who, tally, .. } in sum.sources.iter().cloned() {
        UsageRow { who, tally, ..UsageRow::default() }.add_to(&mut writers);
    }
    let writer = largest(&writers, |tally| tally.bytes_written)?;
    let own = Vec::from_iter(sum.sources.iter().filter(|row| row.who == writer.who).cloned());
    let source = largest(&own, |tally| tally.bytes_written)?;
    let written = source.tally.bytes_written;
    if part(written, sum.total.bytes_written) < MAIN_WRITER_SHARE {
        return None;
    }
    let key = largest(&sum.keys, |tally| tally.bytes_written)
        .filter(|key| key.who == source.who && 2 * key.tally.bytes_written > written);
    let place = key.map_or_else(|| under(&source.what), |key| format!(" to the key {}", key.what));
    let share = percent(part(written, sum.total.bytes_written).min(1.0));
    let writer = client_name_or_default(&source.who);
    let words = format!("{writer} wrote {}{place}, {share} of the bytes.", size(written));
    Some((source.clone(), words))
}

/// Why calls to the peer URL of the member `to` end with `error`, and what to do. `odd` is the one
/// member that all failing calls have at one end.
pub fn rejection(error: &str, to: &str, odd: Option<&str>) -> (String, String) {
    let sign = ErrorCause::of(error);
    let whose = odd.unwrap_or("the members");
    if sign == Some(ErrorCause::OldVersion) {
        // Do not name `to` as the old member. Connections fail with this error in both directions,
        // so `to` may be the newer one.
        let old = odd.unwrap_or("the older member");
        let advice = format!("Upgrade {old} to Laconic 0.6.0, and then to the others' version.");
        (format!("{old} runs a version that is too old for this cluster"), advice)
    } else if sign == Some(ErrorCause::ExpiredCertificate) {
        let advice = "Renew the files of --peer-cert-file and --peer-key-file, on all members if \
                      they have the same age.";
        (format!("the peer certificate of {to} has expired"), advice.to_owned())
    } else if sign.is_some_and(ErrorCause::is_about_certificates) {
        let why = match odd {
            Some(odd) => format!("the peer certificate or the CA of {odd} does not fit"),
            None => "their peer certificates or CAs do not fit".to_owned(),
        };
        let advice = format!(
            "Check --peer-cert-file and --peer-trusted-ca-file of {whose}, with `openssl x509 \
             -text -in FILE`. A certificate must be current, name the host of its peer URL, and \
             come from a CA that all members trust."
        );
        (why, advice)
    } else if sign == Some(ErrorCause::Dns) {
        let advice = format!("Repair the DNS for {whose}, or add the names to /etc/hosts.");
        ("the host names in the peer URLs do not resolve (DNS)".to_owned(), advice)
    } else {
        let advice = format!(
            "Compare the peer URL of {to} in `etcdctl member list` with its --listen-peer-urls, \
             and correct it with `etcdctl member update`. If they agree, look for a firewall or a \
             proxy in between."
        );
        (format!("the peer URL of {to} does not lead to it"), advice)
    }
}

/// A sentence about the maintenance in `sum`, if there was any that needs the disk and the CPU.
pub fn maintenance(sum: &Slice) -> String {
    let jobs = [(Operation::Defragment, "a defragmentation"), (Operation::Backup, "a backup")];
    let found = jobs.into_iter().find_map(|(operation, job)| {
        let source = sum.sources.iter().find(|source| source.operation == operation)?;
        Some(format!("{} ran {job} at that time.", client_name_or_default(&source.who)))
    });
    found.unwrap_or_default()
}
