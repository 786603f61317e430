//! Formats times and members for people to read.

use laconic_raft::{Member, Micros};
use laconic_records::Address;
use laconic_util::words::time;

use super::prefix::printable;

/// Formats a duration in a suitable unit.
pub fn shown(span: Micros) -> String {
    time(span.0 as f64)
}

/// A member's name for display. A member that has not started yet has no name, so the result is its
/// ID as etcdctl shows it.
pub fn member_name(name: &str, id: u64) -> String {
    if name.is_empty() { format!("{id:x}") } else { printable(name.as_bytes()) }
}

/// Returns a `line` of a flight record, with the members' IDs and the addresses of their clients
/// replaced by the names that `name` returns.
pub fn with_names(line: &str, name: impl Fn(Member) -> Option<String>) -> String {
    let named = |word: &str| {
        let id = word.trim_end_matches([' ', ',', ':']);
        let member = u8::from_str_radix(id, 16).ok().map(Member).filter(|it| it.to_string() == id);
        let address =
            u16::from_str_radix(id, 16).ok().map(Address).filter(|it| it.to_string() == id);
        let host = address.and_then(Address::member_of_store_client).and_then(&name);
        let client = host.map(|host| format!("a client of {host}"));
        member
            .and_then(&name)
            .or(client)
            .map_or_else(|| word.to_owned(), |name| name + &word[id.len()..])
    };
    line.split_inclusive(' ').map(named).collect()
}
