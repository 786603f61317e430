//! What a line of etcd's log means. Of a request, only the prefix of its key is kept.

use laconic_history::counts::{longest_prefix, printable, printable_in_full};
use laconic_history::{Act, ErrorKind, Operation, Sign};

use super::line::Line;
use crate::etcd::roster::parse_id;

const MAX_ERROR_BYTES: usize = 200;

/// A request that etcd has called slow.
#[derive(Clone)]
pub struct Request {
    pub operation: Operation,
    pub prefix: String,
    /// Its client's address. Only the line `request stats` has it, from 300 ms on.
    pub client: Option<String>,
    pub took_us: u64,
    pub keys: u64,
    pub bytes: u64,
}

/// A line that matters for a diagnosis.
#[derive(Clone)]
pub enum Entry {
    Start {
        is_new: bool,
        quota: Option<u64>,
    },
    Ready,
    /// The failure that ends the process; empty if it was asked to stop.
    Stop(String),
    /// The leader's ID and its term; `None` if the member has lost its leader.
    Leader(Option<(u64, u64)>),
    /// A leader has asked a follower to take over.
    Transfer,
    PeerUp(u64),
    PeerDown {
        id: u64,
        error: String,
    },
    /// A probe of that peer has failed. etcd repeats that every five seconds.
    PeerUnhealthy {
        id: u64,
        error: String,
    },
    Removed(u64),
    SnapshotSent(u64),
    Acted(Act),
    Defragmented {
        took_us: u64,
        size: Option<(u64, u64)>,
    },
    /// The size of the database after a compaction, and the part that is in use.
    Compacted(Option<(u64, u64)>),
    QuotaExceeded(u64),
    Corrupt,
    SlowSync(u64),
    LateHeartbeat(u64),
    ClockDrift {
        id: u64,
        drift_us: u64,
    },
    Slow(Request),
    Failed {
        kind: ErrorKind,
        text: String,
        who: String,
        operation: Operation,
    },
    /// Any other line. It shows that the member was running.
    Other,
}

/// The text between `start` and the next of the letters `end`.
fn between<'a>(text: &'a str, start: &str, end: &[char]) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

/// The text of an error, without the times that Go adds to that of a certificate.
fn error_text(text: &str) -> String {
    if text.contains("has expired or is not yet valid") {
        let is_early = text.contains(" is before ");
        return if is_early { "certificate not valid yet" } else { "certificate expired" }
            .to_owned();
    }
    printable_in_full(&text.as_bytes()[..text.len().min(MAX_ERROR_BYTES)])
}

/// The address in `remote`, without its port.
fn host(remote: &str) -> String {
    let host = remote.rsplit_once(':').map_or(remote, |(host, _)| host);
    printable(host.trim_matches(['[', ']']).as_bytes())
}

fn prefix_of(request: &str) -> String {
    printable(longest_prefix(between(request, "key:\"", &['"']).unwrap_or_default().as_bytes()))
}

/// The kind of an error that a request has ended with, if the cluster has caused it.
fn kind_of(error: &str) -> Option<ErrorKind> {
    let kinds = [
        ("no space", ErrorKind::NoSpace),
        ("space exceeded", ErrorKind::NoSpace),
        ("corrupt cluster", ErrorKind::Corrupt),
        ("deadline exceeded", ErrorKind::TimedOut),
        ("timed out", ErrorKind::TimedOut),
        ("leader changed", ErrorKind::Unavailable),
        ("no leader", ErrorKind::Unavailable),
    ];
    kinds.into_iter().find(|(phrase, _)| error.contains(phrase)).map(|(_, kind)| kind)
}

/// The line of a request that has failed, or has taken over 100 ms to apply.
fn applied(line: &Line) -> Option<Entry> {
    let (request, response) = (line.text("request"), line.text("response"));
    let kinds = [
        (" txn:", Operation::Txn),
        (" put:", Operation::Put),
        (" delete_range:", Operation::Delete),
        (" lease_grant:", Operation::LeaseGrant),
    ];
    let operation = if line.text("prefix").starts_with("read-only") {
        Operation::Range
    } else {
        kinds.into_iter().find(|(mark, _)| request.contains(mark))?.1
    };
    if let Some(kind) = kind_of(line.text("error")) {
        let text = error_text(line.text("error"));
        return Some(Entry::Failed { kind, text, who: String::new(), operation });
    }
    let number = |name| between(response, name, &[' ']).and_then(|it| it.parse::<u32>().ok());
    (line.text("msg") != "failed to apply request").then_some(Entry::Slow(Request {
        operation,
        prefix: prefix_of(request),
        client: None,
        took_us: line.micros("took")?,
        keys: number("range_response_count:").unwrap_or(0).into(),
        bytes: number("size:").unwrap_or(0).into(),
    }))
}

fn request_stats(line: &Line) -> Option<Entry> {
    let operation = match line.text("response type").rsplit('/').next()? {
        "Range" => Operation::Range,
        "Put" => Operation::Put,
        "DeleteRange" => Operation::Delete,
        "Txn" => Operation::Txn,
        "LeaseGrant" => Operation::LeaseGrant,
        _ => return None,
    };
    // At the level `debug`, etcd logs all requests.
    (line.text("level") != "debug").then_some(Entry::Slow(Request {
        operation,
        prefix: prefix_of(line.text("request content")),
        client: Some(host(line.text("remote"))),
        took_us: line.micros("time spent")?,
        keys: line.number("response count").unwrap_or(0),
        bytes: line.number("response size").unwrap_or(0),
    }))
}

/// A connection that has failed in its handshake. One that just closes is a probe of the port.
fn rejection(line: &Line) -> Option<Entry> {
    let text = error_text(line.text("error"));
    let is_peer = line.text("msg").contains("peer");
    let kind = if is_peer { ErrorKind::Stranger } else { ErrorKind::Tls };
    let who = host(line.text("remote-addr"));
    let is_of_tls =
        Sign::of(&text).is_some_and(|it| it.is_about_certificates() || it == Sign::WrongScheme);
    is_of_tls.then_some(Entry::Failed { kind, text, who, operation: Operation::Connect })
}

/// A line of the Raft library, whose facts are in its message.
fn of_raft(message: &str) -> Option<Entry> {
    if message.contains("MsgTimeoutNow") {
        return Some(Entry::Transfer);
    }
    let words = Vec::from_iter(message.strip_prefix("raft.node: ")?.split(' '));
    match words[..] {
        [_, "lost", "leader", ..] => Some(Entry::Leader(None)),
        [_, "elected" | "changed", .., id, "at", "term", term] => {
            Some(Entry::Leader(Some((parse_id(id)?, term.parse().ok()?))))
        }
        _ => None,
    }
}

fn known(line: &Line) -> Option<Entry> {
    let error = || error_text(line.text("error"));
    let size =
        line.number("current-db-size-bytes").zip(line.number("current-db-size-in-use-bytes"));
    Some(match line.text("msg") {
        "starting an etcd server" => Entry::Start {
            is_new: line.flag("member-initialized") == Some(false),
            quota: line.number("quota-backend-bytes").or(line.number("quota-size-bytes")),
        },
        "ready to serve client requests" => Entry::Ready,
        "received signal; shutting down" => Entry::Stop(String::new()),
        "peer became active" => Entry::PeerUp(line.id("peer-id")?),
        "peer became inactive (message send to peer failed)" => {
            Entry::PeerDown { id: line.id("peer-id")?, error: error() }
        }
        "prober detected unhealthy status" => {
            Entry::PeerUnhealthy { id: line.id("remote-peer-id")?, error: error() }
        }
        "prober found high clock drift" => Entry::ClockDrift {
            id: line.id("remote-peer-id")?,
            drift_us: line.micros("clock-drift")?,
        },
        "removed member" => Entry::Removed(line.id("removed-remote-peer-id")?),
        "sending merged snapshot" => Entry::SnapshotSent(line.id("to")?),
        "leadership transfer starting" => Entry::Acted(Act::LeaderMove),
        "sending database snapshot to client" => Entry::Acted(Act::Backup),
        "finished defragmenting directory" => {
            Entry::Defragmented { took_us: line.micros("took")?, size }
        }
        "finished scheduled compaction" => Entry::Compacted(size),
        "message exceeded backend quota; raising alarm" => {
            Entry::QuotaExceeded(line.number("quota-size-bytes").unwrap_or(0))
        }
        "found different hash values from remote peer" => Entry::Corrupt,
        "alarm raised" if line.text("alarm") == "CORRUPT" => Entry::Corrupt,
        "slow fdatasync" => Entry::SlowSync(line.micros("took")?),
        "apply request took too long" | "failed to apply request" => applied(line)?,
        "request stats" => request_stats(line)?,
        "request cluster ID mismatch" => Entry::Failed {
            kind: ErrorKind::Stranger,
            text: "cluster ID mismatch".to_owned(),
            who: String::new(),
            operation: Operation::Connect,
        },
        message if message.starts_with("leader failed to send out heartbeat on time") => {
            Entry::LateHeartbeat(
                line.micros("exceeded-duration")? + line.micros("heartbeat-interval")?,
            )
        }
        message if message.starts_with("rejected connection") => rejection(line)?,
        message if matches!(line.text("level"), "fatal" | "panic") => {
            let cause = [message, line.text("error")].join(": ");
            Entry::Stop(error_text(cause.trim_end_matches(": ")))
        }
        message => of_raft(message)?,
    })
}

impl Entry {
    pub fn of(line: &Line) -> Entry {
        known(line).unwrap_or(Entry::Other)
    }
}
