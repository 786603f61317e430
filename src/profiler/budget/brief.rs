//! The short report that the terminal shows by default: the verdict, the messages by type and
//! cause, and what to change.

use laconic_util::blocks::{Block, heading, list};
use laconic_util::terminal::text;
use laconic_util::words::{capital, counted, time};

use super::advice::{findings_with, item, overlap};
use super::document::{accounting, figures, limits, opening, partial, problems};
use super::external::{self, has_gaps};
use super::findings::MIN_MESSAGES;
use super::foreign;
use super::report::{BudgetReport, Finding, FindingVerdict};
use super::tables::{message_counts, message_table};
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
    /// The room of a report that fits in no other way.
    const LEAST: Room = Room { rows: 2, items: 0, has_legend: false };

    /// Whether a report must leave out all that it can.
    pub const fn is_least(self) -> bool {
        self.rows == Room::LEAST.rows
    }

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
    fitting.unwrap_or_else(|| form(Room::LEAST))
}

/// The short report of a run. `more_figures` follow its figures. If a search has given `advice`,
/// the findings only explain it. The `ending` says what to do next.
pub fn brief(
    report: &BudgetReport,
    more_figures: &[Block],
    advice: Option<&[Block]>,
    ending: &[Block],
) -> Vec<Block> {
    let form = |room| {
        let answer = match advice {
            Some(advice) => [&explanations(report, room), advice].concat(),
            None => what_to_change(report, room),
        };
        [counts(report, more_figures, room), answer].concat()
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
    if room.items == 0 { Vec::new() } else { list("Findings", room.shorten(found)) }
}

fn counts(report: &BudgetReport, more_figures: &[Block], room: Room) -> Vec<Block> {
    let shortened = |block| match block {
        Block::List(items) => Block::List(room.shorten(items)),
        other => other,
    };
    let mut blocks = Vec::from_iter(partial(report).into_iter().map(shortened));
    let (name, median_us) = report.observation().waits()[0];
    let latency = format!("the {name} is {}", median_us.map_or("unknown".to_owned(), time));
    blocks.extend(opening(report, Some(latency)));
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

fn messages(report: &BudgetReport, room: Room) -> Vec<Block> {
    let mut blocks =
        message_table(message_counts(report), report.run.puts, Some(room.rows)).to_vec();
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
    blocks.extend(overlap(report));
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
