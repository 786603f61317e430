//! A warning or an error in a log, with its row in the doctor's table.

use laconic_doctor::Kind;
use laconic_doctor::messages::{MessageEffect, Row};
use laconic_history::LogLevel;
use laconic_util::text_file::printable;

use crate::lines::Line;

/// The letters that a quote keeps of the start and of the end of a long text. Go puts the reason of
/// an error last.
const HEAD_CHARS: usize = 90;
const TAIL_CHARS: usize = 150;
/// The marks at which a quote is cut, because a request, a value or a secret can follow them.
const REDACTION_MARKERS: [&str; 9] = [
    "value:",
    "value\":",
    "val:",
    "key:\"",
    "key:\\",
    "password:",
    "password=",
    "token: ",
    "data:",
];
const PEER_FIELDS: [&str; 3] = ["remote-peer-id", "peer-id", "remote-member-id"];

/// One line that is not known to be harmless.
#[derive(Clone)]
pub struct Message {
    pub row: Option<&'static Row>,
    pub level: LogLevel,
    pub quote: String,
    /// The ID of the other member that the message is about.
    pub peer: Option<u64>,
}

/// `text` as the doctor may show it: short, without values, and never like a command.
pub fn sanitize_for_display(text: &str) -> String {
    let lowercase = text.to_ascii_lowercase();
    let text = match REDACTION_MARKERS.iter().filter_map(|mark| lowercase.find(mark)).min() {
        Some(end) => format!("{}...", &text[..end]),
        None => text.trim().to_owned(),
    };

    let head = text.char_indices().nth(HEAD_CHARS);
    let short = match head.zip(text.char_indices().nth_back(TAIL_CHARS)) {
        Some(((end, _), (start, _))) if end < start => [&text[..end], &text[start..]].join(" ... "),
        _ => text,
    };
    printable(&short).replace('`', "'")
}

/// The address in `remote`, without its port.
pub fn host_without_port(remote: &str) -> &str {
    remote.rsplit_once(':').map_or(remote, |(host, _)| host).trim_matches(['[', ']'])
}

impl Message {
    /// The message in `line`, unless that is harmless or mere information.
    pub fn of(line: &Line) -> Option<Message> {
        let mut text = line.message.to_string();
        if line.level != LogLevel::Info {
            let caller = line.fields.text("remote-addr");
            if !caller.is_empty() {
                text.extend([" from ", host_without_port(&caller)]);
            }
            let details = ["environment-variable", "error", "reason", "output"]
                .map(|it| line.fields.text(it));
            for detail in details.iter().filter(|detail| !detail.is_empty()) {
                text.extend([": ", detail]);
            }
            if line.fields.raw("remote-peer-active") == Some("false") {
                text += ": the peer is inactive";
            }
        }

        let row = Row::find(&text, line.level);
        // The rest of a truncated line could show that it is harmless, so its start alone is not
        // reported.
        let is_vague =
            row.is_none_or(|row| row.effect == MessageEffect::Hint) && line.may_lack_error();
        if is_vague && line.level < LogLevel::Fatal && Row::may_begin_harmless(&text) {
            return None;
        }

        let level = match row {
            Some(row) if row.effect == MessageEffect::Harmless => return None,
            Some(row) if row.ends_process() => LogLevel::Fatal,
            None if line.level == LogLevel::Unstated && looks_like_error(&text) => {
                LogLevel::Warning
            }
            None if line.level <= LogLevel::Unstated => return None,
            None if is_vague && line.level == LogLevel::Error => LogLevel::Warning,
            _ => line.level,
        };
        let peer = PEER_FIELDS.iter().find_map(|name| line.fields.id(name));
        let quote = sanitize_for_display(line.sentence.unwrap_or(&text));
        Some(Message { row, level, quote, peer: peer.filter(|_| level < LogLevel::Fatal) })
    }

    /// Whether the message's row has this `kind` of trouble.
    pub fn is_about(&self, kind: Kind) -> bool {
        self.row.is_some_and(|row| row.trouble == Some(kind))
    }

    /// The text that the message's repetitions have in common. Their IDs, times and addresses
    /// differ.
    pub fn shape(&self) -> String {
        let words =
            self.quote.split(' ').filter(|word| !word.contains(|it: char| it.is_ascii_digit()));
        self.row.map_or_else(|| words.collect(), |row| row.name.clone())
    }
}

/// Whether a line without a level is worded like etcd's errors.
fn looks_like_error(text: &str) -> bool {
    ["failed ", "cannot ", "could not ", "error ", "unexpected "]
        .iter()
        .any(|it| text.starts_with(it))
}
