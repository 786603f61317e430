//! Parses the log lines about slow requests. Of a request's content, only the prefix of its key is
//! kept.

use std::collections::BTreeMap;

use laconic_history::counts::{Tally, longest_prefix, printable};
use laconic_history::{Event, MemberHistory, Operation, Slice, SlowRequests, Step, UsageRow, Wait};

use super::message::host_without_port;
use crate::lines::{Line, parse_duration};

/// A large response may take a microsecond longer for this many bytes, as in Laconic.
const BYTES_PER_US: u64 = 20;
const HUGE_READ_BYTES: u64 = 8 << 20;
/// Maps a part of the name of each step in etcd's traces to its [`Step`].
const STEPS: [(&str, Step); 8] = [
    ("process raft request", Step::Commit),
    ("agreement among", Step::Agreement),
    ("index tree", Step::Index),
    ("compare", Step::Index),
    ("previous created_revision", Step::Index),
    ("from bolt db", Step::Read),
    ("filter and sort", Step::Read),
    ("assemble the response", Step::Read),
];

/// Requests of one kind that etcd has called slow.
#[derive(Clone)]
pub struct Request {
    pub operation: Operation,
    pub prefix: String,
    /// The address of the requests' client. Only the line `request stats` has it, which etcd writes
    /// from 300 ms on.
    pub client: Option<String>,
    /// Whether the requests are known to have succeeded.
    pub is_served: bool,
    pub longest_us: u64,
    pub tally: Tally,
}

/// The text between `start` and the next `end`.
fn text_between<'a>(text: &'a str, start: &str, end: char) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

/// The operation in a line about a request that has failed, or has taken over 100 ms to apply.
pub fn operation_of(line: &Line) -> Operation {
    if line.fields.text("prefix").starts_with("read-only") || line.fields.raw("range").is_some() {
        return Operation::Range;
    }
    let kinds = [
        (" txn:", Operation::Txn),
        (" put:", Operation::Put),
        (" delete_range:", Operation::Delete),
        (" lease_grant:", Operation::LeaseGrant),
        (" lease_revoke:", Operation::LeaseRevoke),
    ];
    let request = line.fields.raw("request").unwrap_or_default();
    kinds
        .into_iter()
        .find(|(mark, _)| request.contains(mark))
        .map_or(Operation::Maintenance, |it| it.1)
}

/// The longest step in a `line` of a trace, and its time.
pub fn main_step(line: &Line) -> Option<(Step, u64)> {
    let steps = line.fields.raw("steps")?.split(')').filter_map(|text| {
        let (_, step) = STEPS.iter().find(|(name, _)| text.contains(name))?;
        Some((*step, parse_duration(text.rsplit(' ').next()?)?))
    });
    steps.max_by_key(|(_, time_us)| *time_us)
}

impl Request {
    fn new(operation: Operation, content: &str, took_us: u64, keys: u64, bytes: u64) -> Request {
        let key = text_between(content, "key:\"", '"').unwrap_or_default();
        let is_slow = took_us > MemberHistory::DEFAULT_LATENCY_GOAL.0 + bytes / BYTES_PER_US;
        Request {
            operation,
            prefix: printable(longest_prefix(key.as_bytes())),
            client: None,
            is_served: false,
            longest_us: took_us,
            tally: Tally {
                requests: 1,
                slow: is_slow.into(),
                busy_us: took_us,
                keys,
                bytes_returned: bytes,
                ..Tally::default()
            },
        }
    }

    /// The request in the line `apply request took too long`.
    pub fn applied(line: &Line) -> Option<Request> {
        let response = line.fields.text("response");
        let number = |name| text_between(&response, name, ' ')?.parse::<u32>().ok().map(u64::from);
        let (keys, bytes) = (number("range_response_count:").unwrap_or(0), number("size:"));

        let content = line.fields.text("request") + line.fields.text("range");
        let took_us = line.fields.micros("took")?;
        let request = Request::new(operation_of(line), &content, took_us, keys, bytes.unwrap_or(0));
        Some(Request { is_served: bytes.is_some(), ..request })
    }

    /// The request in the line `request stats`.
    pub fn of_stats(Line { fields, .. }: &Line) -> Option<Request> {
        let operation = match fields.text("response type").rsplit('/').next()? {
            "Range" => Operation::Range,
            "Put" => Operation::Put,
            "DeleteRange" => Operation::Delete,
            "Txn" => Operation::Txn,
            "LeaseGrant" => Operation::LeaseGrant,
            "LeaseRevoke" => Operation::LeaseRevoke,
            _ => return None,
        };
        let [keys, bytes] = ["response count", "response size"]
            .map(|it| fields.number(it).unwrap_or(0).min(u32::MAX.into()));

        let request = Request::new(
            operation,
            &fields.text("request content"),
            fields.micros("time spent")?,
            keys,
            bytes,
        );
        Some(Request {
            client: Some(printable(host_without_port(&fields.text("remote")).as_bytes())),
            ..request
        })
    }

    /// Whether the requests show that the cluster could commit.
    pub fn is_served_write(&self) -> bool {
        self.is_served && self.operation != Operation::Range
    }
}

/// Adds the slow `requests`. A request of over 300 ms has two lines, and only the second names its
/// client. `readers` has the client of each prefix that has only one.
pub fn add_requests(slice: &mut Slice, requests: &[Request], readers: &BTreeMap<String, String>) {
    let mut named = BTreeMap::<_, u64>::new();
    for request in requests.iter().filter(|request| request.client.is_some()) {
        *named.entry((request.operation, &request.prefix)).or_default() += request.tally.requests;
    }

    for Request { operation, prefix, client, longest_us, tally, .. } in requests {
        if let (None, Some(twins)) = (client, named.get_mut(&(*operation, prefix)))
            && 2 * *twins >= tally.requests
        {
            *twins = twins.saturating_sub(tally.requests);
            continue;
        }

        let is_read = *operation == Operation::Range;
        let who = client
            .as_ref()
            .or(readers.get(prefix).filter(|_| is_read))
            .cloned()
            .unwrap_or_default();
        if tally.slow > 0 {
            SlowRequests { wait: Wait::Leader, count: tally.slow, longest_us: *longest_us }
                .add_to(&mut slice.slow);
        }
        let bytes = tally.bytes_returned / tally.requests;
        if is_read && bytes >= HUGE_READ_BYTES {
            let from = if who.is_empty() { String::new() } else { format!(" from {who}") };
            let words =
                format!("a range of {} under {prefix}{from}", laconic_util::words::size(bytes));
            slice.events.push((slice.period.from, Event::HugeRead { words }));
        }

        let row = UsageRow { operation: *operation, tally: *tally, ..UsageRow::default() };
        slice.total.add(tally);
        row.add_to(&mut slice.operations);
        UsageRow { who, what: prefix.clone(), ..row }.add_to(&mut slice.sources);
    }
}
