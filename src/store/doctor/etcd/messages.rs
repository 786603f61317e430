//! The table of etcd's messages, which is in `messages.toml`.

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use laconic_history::{LogLevel, LoggedMessage};
use serde::Deserialize;

use super::procedures::Procedure;
use crate::model::kind::Kind;

/// The shortest start of a pattern that counts as a match in a truncated line. A shorter part can
/// end any line.
const MIN_PART_BYTES: usize = 6;

/// What a log message says about the member that has written it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum MessageEffect {
    /// A healthy member logs the message too.
    Harmless,
    /// The message has many causes, so it is a trouble only if no other trouble explains it.
    Hint,
    /// The message names a cause by itself.
    Fault,
    /// The member has no leader.
    Leaderless,
    /// The process ends, whatever the level of the line is.
    Stop,
    /// The message says why a process ends. In a line that is not fatal, these words mean something
    /// else.
    Ending,
}

/// A row of the table: the log messages that have one cause.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// Saved evidence refers to the row by this name.
    pub name: String,
    /// The versions of etcd that write some of these messages.
    pub versions: String,
    /// What the messages say about their member.
    pub effect: MessageEffect,
    /// The patterns, which are searched in "message: error". One `*` may stand for any text. Case
    /// matters only after it.
    pub(crate) patterns: Vec<String>,
    /// Whether etcd logs the messages at the level info.
    #[serde(default)]
    is_info: bool,
    /// Whether the trouble is only worth a note.
    #[serde(default)]
    pub(crate) is_note: bool,
    /// The fewest consecutive lines that count. Fewer are part of normal work.
    #[serde(default)]
    pub(crate) min_lines: u64,
    /// For how many minutes the lines must repeat. For a shorter time they are harmless.
    #[serde(default)]
    pub(crate) min_minutes: u64,
    /// Whether each line is a request that has failed.
    #[serde(default)]
    pub is_failed_request: bool,
    /// Whether the messages refuse a change of the members, and so mean nothing once a change
    /// succeeds.
    #[serde(default)]
    pub refuses_change: bool,
    /// The kind of trouble as which the messages are reported.
    pub trouble: Option<Kind>,
    /// The cause. `procedures::fill_placeholders` lists the names that may stand in braces.
    pub(crate) cause: String,
    /// What to do first.
    #[serde(default)]
    pub(crate) steps: Vec<String>,
    /// The steps that follow, and that several rows share.
    pub(crate) procedure: Option<Procedure>,
}

static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct Table {
        row: Vec<Row>,
    }
    toml::from_str::<Table>(include_str!("messages.toml")).expect("a test reads the table").row
});

/// Searches a line for all patterns at once.
struct PatternMatcher {
    /// The part of each pattern before its `*`.
    pattern_prefixes: AhoCorasick,
    /// The row and the rest of each pattern.
    pattern_suffixes: Vec<(&'static Row, &'static str)>,
}

static MATCHER: LazyLock<PatternMatcher> = LazyLock::new(|| {
    let (mut starts, mut rests) = (Vec::new(), Vec::new());
    for row in Row::all() {
        for pattern in &row.patterns {
            let (start, rest) = pattern.split_once('*').unwrap_or((pattern, ""));
            starts.push(start);
            rests.push((row, rest));
        }
    }

    let starts = AhoCorasick::builder().ascii_case_insensitive(true).build(starts);
    PatternMatcher {
        pattern_prefixes: starts.expect("the patterns are few"),
        pattern_suffixes: rests,
    }
});

impl Row {
    /// The name of the row for a long wait for a leader, which a start or a join explains.
    pub const PLANNED_WAIT: &str = "planned_wait";
    /// The name of the row for a member without a leader.
    pub const NO_LEADER: &str = "no_leader";
    /// The name of the row for a member without a leader, if its cluster waits for new members.
    pub const FORMING: &str = "forming";
    /// The name of the row for a start that never finishes. No log line says that directly.
    pub const NEVER_READY: &str = "never_ready";

    pub(crate) fn all() -> &'static [Row] {
        &ROWS
    }

    /// The row of `remark`, if it has one.
    pub fn of(remark: &LoggedMessage) -> Option<&'static Row> {
        Row::named(remark.row.as_ref()?)
    }

    /// The row with this `name`.
    pub fn named(name: &str) -> Option<&'static Row> {
        Row::all().iter().find(|row| row.name == name)
    }

    /// Whether a line that is truncated after `text` can have been harmless, or has lost the end of
    /// a message that names no cause.
    pub fn may_begin_harmless(text: &str) -> bool {
        let text = text.trim_end_matches(['>', '…', '.']).to_ascii_lowercase();
        let fits = |row: &Row, pattern: &str| {
            let start = pattern.split('*').next().unwrap_or(pattern).to_ascii_lowercase();
            let mut lengths = MIN_PART_BYTES.min(text.len())..start.len();
            let is_begun = lengths.any(|length| text.ends_with(&start[..length]));
            match row.effect {
                MessageEffect::Harmless => is_begun || text.contains(&start),
                MessageEffect::Hint => is_begun && start.starts_with(&text),
                _ => false,
            }
        };
        Row::all().iter().any(|row| row.patterns.iter().any(|pattern| fits(row, pattern)))
    }

    /// The first row that fits a line with this `text` and `level`.
    pub fn find(text: &str, level: LogLevel) -> Option<&'static Row> {
        let fitting = MATCHER.pattern_prefixes.find_overlapping_iter(text).filter(|found| {
            let (row, rest) = MATCHER.pattern_suffixes[found.pattern().as_usize()];
            row.applies_at(level) && text[found.end()..].contains(rest)
        });
        fitting
            .map(|found| found.pattern().as_usize())
            .min()
            .map(|first| MATCHER.pattern_suffixes[first].0)
    }

    fn applies_at(&self, level: LogLevel) -> bool {
        match level {
            LogLevel::Info => self.is_info,
            LogLevel::Unstated => true,
            LogLevel::Warning | LogLevel::Error => self.effect != MessageEffect::Ending,
            LogLevel::Fatal => matches!(
                self.effect,
                MessageEffect::Fault | MessageEffect::Stop | MessageEffect::Ending
            ),
        }
    }

    /// Whether the process ends after these messages.
    pub const fn ends_process(&self) -> bool {
        matches!(self.effect, MessageEffect::Stop | MessageEffect::Ending)
    }
}

#[test]
fn each_row_has_advice_and_no_pattern_is_hidden_by_an_earlier_row() {
    for row in Row::all() {
        let needs_advice =
            !matches!(row.effect, MessageEffect::Harmless | MessageEffect::Leaderless);
        let has_advice = !row.steps.is_empty() || row.procedure.is_some();
        assert_eq!([has_advice, row.trouble.is_some()], [needs_advice; 2], "{}", row.name);

        let level = if row.ends_process() { LogLevel::Fatal } else { LogLevel::Warning };
        for pattern in &row.patterns {
            let found = Row::find(&pattern.replace('*', " and "), level);
            assert_eq!(found.map(|found| &found.name), Some(&row.name), "{pattern}");
        }
    }
}

/// `fill` panics at a name that it does not know.
#[test]
fn each_name_in_braces_can_be_filled_in() {
    use laconic_history::MemberSetup;
    use strum::IntoEnumIterator;

    let of_rows = Row::all().iter().flat_map(|row| row.steps.iter().chain([&row.cause]));
    let of_procedures = Procedure::iter().flat_map(Procedure::steps).copied();

    for text in of_rows.map(String::as_str).chain(of_procedures) {
        let filled =
            super::procedures::fill_placeholders(text, "MEMBER", None, &MemberSetup::default());
        assert_eq!(filled != text, text.contains('{'), "{text}");
    }
}
