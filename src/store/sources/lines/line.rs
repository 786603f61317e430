//! One line of etcd's log, whichever format it had.

use std::borrow::Cow;

use laconic_history::LogLevel;
use laconic_raft::Micros;

use super::fields::{Fields, without_cut_mark};

/// One line of etcd's log.
pub struct Line<'a> {
    /// The timestamp that etcd has given the line.
    pub at: Option<Micros>,
    pub level: LogLevel,
    pub message: Cow<'a, str>,
    pub fields: Fields<'a>,
    /// The original sentence of etcd 3.4, if the message and the fields are translated from that.
    pub sentence: Option<&'a str>,
}

impl Line<'_> {
    /// A line without fields.
    pub fn plain(at: Option<Micros>, level: LogLevel, message: &str) -> Line<'_> {
        Line { at, level, message: message.into(), fields: Fields::default(), sentence: None }
    }

    /// Whether the line is cut off before the end of its error, which decides what many messages
    /// mean.
    pub fn may_lack_error(&self) -> bool {
        let text = self.sentence.unwrap_or(&self.message);
        (self.fields.is_truncated && self.fields.whole("error").is_none())
            || text.ends_with(['>', '…'])
    }

    /// The line's message up to a cut. systemctl can also leave out the middle of a line.
    pub fn start_of_message(&self) -> &str {
        let gap = self.message.find("...").or_else(|| self.message.find('…'));
        without_cut_mark(&self.message[..gap.unwrap_or(self.message.len())])
    }

    /// Whether the line is a function, a file or a heading in the stack that Go prints after a
    /// panic.
    pub fn is_part_of_stack(&self) -> bool {
        let is_frame = |word: &str| {
            let is_call = word.contains('(') && (word.contains('.') || word.starts_with("panic("));
            is_call || word.contains(".go:") || ["goroutine", "[signal", "created"].contains(&word)
        };
        self.level == LogLevel::Unstated && self.message.split(' ').next().is_some_and(is_frame)
    }
}
