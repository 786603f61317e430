//! The short report that the terminal shows by default: the verdict, the messages by type and
//! cause, and what to change.

use std::cmp::Reverse;

use laconic_util::blocks::{Block, Table, heading, or_dash};
use laconic_util::terminal::text;
use laconic_util::words::{capital, count, counted, time};

use super::advice::{OVERLAP, expected_effect, findings_with, savings_overlap, sentences};
use super::document::{accounting, figures, latency_name, limits, opening, partial, problems};
use super::external::{self, has_gaps};
use super::findings::MIN_MESSAGES;
use super::foreign;
use super::report::{BudgetReport, Finding, FindingVerdict};
use super::terms::meanings;

/// The most lines of a short report.
pub const MAX_LINES: usize = 50;

/// How much of each list a short report shows.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// The rows of the table of messages.
    pub rows: usize,
    /// The items of any other list.
    pub items: usize,
    /// Whether the causes are explained.
    pub has_legend: bool,
}

impl Room {
    /// The first items of `all`, and a line that counts the others.
    pub fn shorten(self, mut all: Vec<String>) -> Vec<String> {
        let others = all.len().saturating_sub(self.items);
        all.truncate(self.items);
        if others > 0 {
            all.push(format!("and {others} more"));
        }
        all
    }
}

/// The longest form of a report that fits into [`MAX_LINES`] together with its `ending`. The legend
/// goes first, then the rarest messages, and then the last items of the other lists.
pub fn fitted(report: impl Fn(Room) -> Vec<Block>, ending: &[Block]) -> Vec<Block> {
    const MIN_ROWS: usize = 6;
    const MAX_ITEMS: usize = 12;
    let whole = Room { rows: MAX_LINES, items: MAX_ITEMS, has_legend: true };
    let without_legend = Room { has_legend: false, ..whole };
    let fewer_rows = (MIN_ROWS..=MAX_LINES).rev().map(|rows| Room { rows, ..without_legend });
    let short_table = Room { rows: MIN_ROWS, ..without_legend };
    let fewer_items = (1..MAX_ITEMS).rev().map(|items| Room { items, ..short_table });
    let form = |room| [&report(room), ending].concat();
    let bare = (3..=MIN_ROWS).rev().map(|rows| Room { rows, items: 0, has_legend: false });
    let mut forms = [whole].into_iter().chain(fewer_rows).chain(fewer_items).chain(bare).map(form);
    let fitting = forms.find(|blocks| text(blocks).lines().count() <= MAX_LINES);
    fitting.unwrap_or_else(|| form(Room { rows: 2, items: 0, has_legend: false }))
}

/// The number of messages of one type and cause.
#[derive(Clone, Debug)]
pub struct MessageCount {
    /// Their type.
    pub kind: String,
    /// Their cause in words, such as `yes to replicate`.
    pub cause: String,
    /// How many were sent.
    pub messages: u64,
}

/// The table of the most frequent messages, with one row for all others and one for the total.
pub fn message_table(mut all: Vec<MessageCount>, commits: u64, room: Room) -> Block {
    let sum = |rows: &[MessageCount]| rows.iter().map(|row| row.messages).sum::<u64>();
    let total = sum(&all);
    all.sort_by_key(|row| Reverse(row.messages));
    if all.len() > room.rows {
        let rare = all.split_off(room.rows - 1);
        let cause = format!("{} rarer ones", rare.len());
        all.push(MessageCount { kind: "others".to_owned(), cause, messages: sum(&rare) });
    }
    let bars = Vec::from_iter(all.iter().map(|row| row.messages as f64));
    all.push(MessageCount { kind: "total".to_owned(), cause: String::new(), messages: total });
    let cells = |MessageCount { kind, cause, messages }| {
        let share = format!("{:.1} %", messages as f64 * 100.0 / total.max(1) as f64);
        let per_commit = (commits > 0).then(|| messages as f64 / commits as f64);
        vec![kind, cause, count(messages), share, or_dash(per_commit)]
    };
    Block::Table(Table {
        head: vec!["type", "cause", "count", "share", "per commit"],
        rows: all.into_iter().map(cells).collect(),
        left: 2,
        bars: Some(bars),
    })
}

/// The short report of a run. `more_figures` follow its figures. If a search has given `advice`,
/// the findings only explain it. The `ending` says what to do next.
pub fn brief(
    report: &BudgetReport,
    more_figures: &[Block],
    advice: Option<&[Block]>,
    ending: &[Block],
) -> Vec<Block> {
    let form = |room| match advice {
        Some(advice) => {
            [counts(report, more_figures, room), explanations(report, room), advice.to_vec()]
                .concat()
        }
        None => [counts(report, more_figures, room), what_to_change(report, room)].concat(),
    };
    fitted(form, ending)
}

/// The few lines that `laconic sim` prints at a terminal: the verdict, the figures, the most
/// frequent messages and the limits.
pub fn shortest(report: &BudgetReport, more_figures: &[Block]) -> Vec<Block> {
    counts(report, more_figures, Room { rows: 5, items: 3, has_legend: false })
}

/// The findings that a reader can act on, the largest first. `--full` has the others.
fn with_remedy(report: &BudgetReport) -> impl Iterator<Item = &Finding> {
    findings_with(report, FindingVerdict::Found).filter(|finding| {
        report.program.is_some() || finding.advice.is_some() || !finding.changes.is_empty()
    })
}

/// The findings beside measured advice, which has the remedies of those that reruns have confirmed.
fn explanations(report: &BudgetReport, room: Room) -> Vec<Block> {
    let explain = |finding: &Finding| match finding.measured {
        Some(_) => format!("{}.", finding.title),
        None => item(report, finding),
    };
    let found = Vec::from_iter(with_remedy(report).map(explain));
    if found.is_empty() || room.items == 0 {
        return Vec::new();
    }
    vec![heading("Findings"), Block::List(room.shorten(found))]
}

fn counts(report: &BudgetReport, more_figures: &[Block], room: Room) -> Vec<Block> {
    let shortened = |block| match block {
        Block::List(items) => Block::List(room.shorten(items)),
        other => other,
    };
    let mut blocks = Vec::from_iter(partial(report).into_iter().map(shortened));
    blocks.extend(opening(report, Some(latency(report))));
    let problems = problems(&report.run);
    if !problems.is_empty() {
        blocks.push(Block::List(room.shorten(problems)));
    }
    blocks.push(figures(report));
    blocks.extend_from_slice(more_figures);
    blocks.extend(external::unknown(report));
    // The gaps that are listed above explain why the counts do not match.
    if !report.books.faults.is_empty() && !has_gaps(&report.run) {
        blocks.extend(accounting(report).into_iter().map(shortened));
    }
    blocks.extend(messages(report, room));
    blocks.extend(foreign::model(report));
    blocks.extend(limits(report));
    blocks
}

/// The price of the messages, as the end of a sentence.
fn latency(report: &BudgetReport) -> String {
    let median = report.latency.first().map(|row| time(row.total.p50_us as f64));
    format!("the {} is {}", latency_name(&report.run), median.as_deref().unwrap_or("unknown"))
}

fn messages(report: &BudgetReport, room: Room) -> Vec<Block> {
    let rows = report.table.iter().map(|row| MessageCount {
        kind: row.kind.to_owned(),
        cause: row.words.clone(),
        messages: row.count,
    });
    let table = message_table(rows.collect(), report.run.puts, room);
    let mut blocks = vec![heading("Messages by type and cause"), table];
    if room.has_legend {
        let mut legend = meanings(report.table.iter().map(|row| row.cause));
        if report.table.iter().any(|row| row.form == "relay") {
            legend.push("relay: a follower passes the leader's message on to the next".to_owned());
        }
        blocks.push(Block::List(legend));
    }
    blocks
}

fn what_to_change(report: &BudgetReport, room: Room) -> Vec<Block> {
    let items = Vec::from_iter(with_remedy(report).map(|finding| item(report, finding)));
    if items.is_empty() {
        return vec![heading("What to change"), Block::Paragraph(no_change(report))];
    }
    let mut blocks = vec![heading("What to change"), Block::List(room.shorten(items))];
    if savings_overlap(report) {
        blocks.push(Block::Paragraph(OVERLAP.to_owned()));
    }
    blocks
}

/// Why the report suggests nothing.
fn no_change(report: &BudgetReport) -> String {
    if let Some(program) = &report.program {
        return format!("{}.", capital(&foreign::advice(report, program)));
    }
    if has_gaps(&report.run) {
        return "Advice needs the records and the last metrics of all replicas.".to_owned();
    }
    if report.run.verdict.as_ref().is_some_and(|verdict| !verdict.passed && !verdict.interrupted) {
        return "No finding explains the failure.".to_owned();
    }
    let checks = |verdict| findings_with(report, verdict).count() as u64;
    let passed = counted(checks(FindingVerdict::Nothing), "check", "checks");
    match checks(FindingVerdict::TooLittle) {
        _ if report.run.messages < MIN_MESSAGES => "The run is too short to say.".to_owned(),
        0 => format!("Nothing: {passed} found no messages worth saving."),
        others => format!(
            "Nothing: {passed} found no messages worth saving, and {others} had too little data."
        ),
    }
}

/// A finding in a few lines.
fn item(report: &BudgetReport, finding: &Finding) -> String {
    let title = finding.title;
    if finding.changes.is_empty() {
        return format!("{title}. {}", sentences(report, finding).join(" "));
    }
    format!("{title}. {}", expected_effect(report, finding))
}
