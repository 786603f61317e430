//! Decodes a line in each of etcd's formats.

use laconic_history::LogLevel;
use laconic_raft::Micros;

use super::fields::Fields;
use super::line::Line;
use super::prefix::Prefix;
use super::text::parse_text_message;
use super::times::parse_time;
use crate::registry::parse_id;

/// The packages of etcd's server. Other programs use the same libraries for their logs.
const PACKAGES: [&str; 17] = [
    "etcdserver",
    "etcdmain",
    "embed",
    "raft",
    "rafthttp",
    "mvcc",
    "wal",
    "traceutil",
    "v3rpc",
    "txn",
    "etcdhttp",
    "membership",
    "snap",
    "v3compactor",
    "osutil",
    "fileutil",
    "netutil",
];
/// The server's source files in the packages whose names other programs use too.
const FILES: [&str; 7] = [
    "/raft.go",
    "/backend.go",
    "/batch_tx.go",
    "auth/store.go",
    "/simple_token.go",
    "/lessor.go",
    "read/read.go",
];
/// The source files of etcd's client library, whose lines k3s, the API server and etcdctl log.
const CLIENT_FILES: [&str; 5] =
    ["retry_interceptor.go", "v3_snapshot.go", "clientv3/", "client.go", "etcdutl/"];
/// The messages that etcd logs as warnings or errors just before it exits.
const FATAL_MESSAGES: [&str; 3] =
    ["failed to start etcd", "bootstrap failed", "creating peer listener failed"];

/// The starts of warnings that no other program has. They show that a line is etcd's even if a log
/// viewer has kept nothing but its message.
const OWN_WARNINGS: [&str; 13] = [
    "apply request took too long",
    "dropped Raft message",
    "dropped internal Raft message",
    "failed to publish local member",
    "failed to reach the peer URL",
    "ignored out-of-date read index",
    "leader failed to send out heartbeat",
    "lost TCP streaming connection with remote peer",
    "prober detected unhealthy status",
    "prober found high clock drift",
    "slow fdatasync",
    "timed out waiting for read index",
    "waiting for ReadIndex response",
];

/// A decoded log line, and the prefix that stood before it.
pub struct DecodedLine<'a> {
    pub prefix: Prefix<'a>,
    pub line: Line<'a>,
    /// Whether the line's form shows that etcd's server has written it.
    pub is_of_etcd: bool,
}

fn level_of(word: &str) -> Option<LogLevel> {
    Some(match word {
        "debug" | "info" | "DEBUG" | "INFO" | "D" | "I" | "N" => LogLevel::Info,
        "warn" | "WARN" | "W" => LogLevel::Warning,
        "error" | "dpanic" | "ERROR" | "E" => LogLevel::Error,
        "fatal" | "panic" | "FATAL" | "PANIC" | "C" => LogLevel::Fatal,
        _ => return None,
    })
}

fn is_of_server(caller: &str) -> bool {
    let is_in = |package: &&str| {
        let rest = caller.strip_prefix(package).map(str::as_bytes);
        matches!(rest, Some([] | [b'/' | b'@', ..]))
    };
    PACKAGES.iter().any(is_in) || FILES.iter().any(|file| caller.contains(file))
}

fn decode_structured<'a>(prefix: &'a str, mut line: Line<'a>, caller: &str) -> DecodedLine<'a> {
    if FATAL_MESSAGES.contains(&&*line.message) {
        line.level = LogLevel::Fatal;
    }

    // Of the errors of etcd's client library, only "space exceeded" says more than the server's own
    // lines.
    let is_of_etcd = is_of_server(caller) || line.fields.raw("local-member-id").is_some();
    let is_of_client = !is_of_etcd && CLIENT_FILES.iter().any(|file| caller.contains(file));
    if is_of_client && !line.fields.text("error").contains("space exceeded") {
        line = Line::plain(None, LogLevel::Unstated, "");
    }
    DecodedLine { prefix: Prefix(prefix), line, is_of_etcd }
}

fn decode_json_line(text: &str) -> Option<DecodedLine<'_>> {
    let (prefix, object) = text.split_at(text.find("{\"")?);
    let fields = Fields::parse(object);
    let level = level_of(&fields.text("level"))?;
    fields.raw("msg")?;

    let time = fields.text("ts");
    let in_seconds = || Some(Micros((time.parse::<f64>().ok()?.min(1e11) * 1e6) as u64));
    let at = parse_time(&time).or_else(in_seconds);
    let caller = fields.text("caller");
    let line = Line { at, level, message: fields.text("msg"), fields, sentence: None };
    Some(decode_structured(prefix, line, &caller))
}

/// A line of `--log-format=console`. A paste may have spaces in place of its tabs.
fn decode_console_line(text: &str) -> Option<DecodedLine<'_>> {
    let (head, rest) = text.split_once(".go:")?;
    let mut words = head.split_whitespace().rev();
    let caller = format!("{}.go", words.next()?);
    let level = words.by_ref().take(2).find_map(level_of)?;
    let time = words.next()?;

    let rest = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let (message, object) = rest.split_at(rest.find("{\"").unwrap_or(rest.len()));
    let line = Line::plain(Some(parse_time(time)?), level, message.trim());
    let line = Line { fields: Fields::parse(object), ..line };
    Some(decode_structured(&head[..head.rfind(time)?], line, &caller))
}

fn sentence(at: Option<Micros>, level: LogLevel, text: &str) -> Option<Line<'_>> {
    let (message, fields) = parse_text_message(text)?;
    let level = match level {
        _ if fields.raw("error").is_some() => LogLevel::Warning,
        LogLevel::Unstated if fields.raw("remote-peer-id").is_none() => LogLevel::Info,
        stated => stated,
    };
    Some(Line { at, level, message: message.into(), fields, sentence: Some(text) })
}

/// A line such as `2026-01-31 09:41:07.123456 W | wal: ...`.
fn text_of_server(text: &str) -> Option<DecodedLine<'_>> {
    const TIME_BYTES: usize = 26;
    let (head, level, rest) = text.match_indices(" | ").find_map(|(place, bar)| {
        let (head, level) = text[..place].rsplit_once(' ').unwrap_or(("", &text[..place]));
        Some((head, level_of(level)?, &text[place + bar.len()..]))
    })?;
    let (prefix, time) = head.split_at_checked(head.len().saturating_sub(TIME_BYTES))?;
    let at = parse_time(time);

    let (package, message) =
        rest.split_once(": ").filter(|(it, _)| !it.contains(' ')).unwrap_or(("", rest));
    let line = sentence(at, level, message).unwrap_or_else(|| Line::plain(at, level, message));
    let prefix = Prefix(if at.is_some() { prefix } else { head });
    Some(DecodedLine { prefix, line, is_of_etcd: is_of_server(package.trim_start_matches("pkg/")) })
}

/// A line such as `raft2026/01/31 09:41:07 INFO: ...`. Only a panic has no level.
fn text_of_raft(text: &str) -> Option<DecodedLine<'_>> {
    let (prefix, rest) = text.split_at(text.find("raft2")?);
    let (time, rest) = rest["raft".len()..].split_at_checked("2026/01/31 09:41:07".len())?;
    let at = parse_time(&time.replace('/', "-"))?;

    let stated =
        rest.split_once(": ").and_then(|(word, rest)| Some((level_of(word.trim())?, rest)));
    let (level, message) = stated.unwrap_or((LogLevel::Unstated, rest.trim()));
    let line = Line::plain(Some(at), level, message);
    Some(DecodedLine { prefix: Prefix(prefix), line, is_of_etcd: true })
}

/// A line without a time or a level: from Go's runtime, from etcd 3.4 under systemd, or not etcd's.
fn bare_line(text: &str) -> DecodedLine<'_> {
    let (prefix, message) = Prefix::split(text);
    let is_of_etcd = prefix.program().is_some_and(|it| it.contains("etcd") && !it.contains("ctl"));

    // A pasted line can begin with the package's name. Clients' errors begin with "etcdserver" too.
    let in_package = message.split_once(": ").filter(|(name, rest)| {
        ["etcdmain", "rafthttp"].contains(name)
            || (PACKAGES.contains(name) && parse_text_message(rest).is_some())
    });
    let (message, is_of_etcd) = in_package.map_or((message, is_of_etcd), |(_, rest)| (rest, true));

    let is_panic = ["panic: ", "fatal error: "].iter().any(|start| message.starts_with(start));
    let has_failed =
        message.starts_with("etcd.service: Main process exited") && message.ends_with("/FAILURE");
    let level = if is_panic || has_failed { LogLevel::Fatal } else { LogLevel::Unstated };
    if !is_of_etcd && OWN_WARNINGS.iter().any(|start| message.starts_with(start)) {
        let line = Line::plain(None, LogLevel::Warning, message);
        return DecodedLine { prefix, line, is_of_etcd: true };
    }
    let is_of_raft = message.starts_with("raft.node: ")
        || message.split_once(' ').is_some_and(|(id, rest)| {
            id.len() >= 12 && parse_id(id).is_some() && rest.contains(" term")
        });
    let is_of_etcd = is_of_etcd || is_of_raft;

    match sentence(None, level, message) {
        // These two messages alone do not prove that the text is etcd's log: `etcd --version`
        // prints the first too, and many other files contain the second.
        Some(line)
            if is_of_etcd || !["starting an etcd server", "setting"].contains(&&*line.message) =>
        {
            DecodedLine { prefix, line, is_of_etcd: true }
        }
        _ => DecodedLine { prefix, line: Line::plain(None, level, message), is_of_etcd },
    }
}

/// The line in `text`, whichever format it has.
pub fn decode(text: &str) -> DecodedLine<'_> {
    let formats = [decode_json_line, text_of_server, text_of_raft, decode_console_line];
    formats.iter().find_map(|format| format(text)).unwrap_or_else(|| bare_line(text))
}
