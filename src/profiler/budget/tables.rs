//! The report's tables of single messages, requests and decisions, and what belongs to them.

use std::cmp::Reverse;

use laconic_raft::Member;
use laconic_records::archive::Unknown;
use laconic_util::blocks::{Block, Table, heading, or_dash, table, two};
use laconic_util::words::{
    count, counted, limit as limit_in_words, moment, number, setting_value, time,
};

use super::external;
use super::foreign::{if_known, is_unknown};
use super::report::{BudgetReport, DecisionRow, Distribution, EventRow, LimitRow};
use super::terms::{meanings, outcome};

/// What stands in place of a figure that was not measured.
const UNKNOWN: &str = "unknown";

/// The maximum number of decisions of a controller in the document.
const MAX_DECISIONS: usize = 40;

/// The messages of one type and cause.
#[derive(Clone, Debug)]
pub struct MessageCount {
    /// Their type.
    pub kind: String,
    /// Their cause in words, such as `yes to replicate`.
    pub cause: String,
    /// How many were sent.
    pub messages: u64,
    /// Their size, if that is known.
    pub bytes: Option<u64>,
}

impl MessageCount {
    fn sum(kind: &str, cause: String, rows: &[MessageCount]) -> MessageCount {
        let messages = rows.iter().map(|row| row.messages).sum();
        let bytes = rows.iter().map(|it| it.bytes).sum();
        MessageCount { kind: kind.into(), cause, messages, bytes }
    }
}

/// The table of `all` messages and their total, below its heading. A short report has `max_rows`:
/// its rarest messages share a row, and bars replace the bytes.
pub fn message_table(
    mut all: Vec<MessageCount>,
    commits: u64,
    max_rows: Option<usize>,
) -> [Block; 2] {
    let total = MessageCount::sum("total", String::new(), &all);
    all.sort_by_key(|row| Reverse(row.messages));
    if let Some(rows) = max_rows.filter(|rows| all.len() > *rows) {
        let rare = all.split_off(rows - 1);
        all.push(MessageCount::sum("others", format!("{} rarer ones", rare.len()), &rare));
    }

    let cells = |MessageCount { kind, cause, messages, bytes }: &MessageCount| {
        let share = format!("{:.1} %", *messages as f64 * 100.0 / total.messages.max(1) as f64);
        let per_commit = or_dash((commits > 0).then(|| *messages as f64 / commits as f64));
        let mut cells = vec![kind.clone(), cause.clone(), count(*messages), share, per_commit];
        cells.extend(max_rows.is_none().then(|| bytes.map_or(UNKNOWN.to_owned(), count)));
        cells
    };
    let mut head = vec!["type", "cause", "count", "share", "per commit"];
    head.extend(max_rows.is_none().then_some("bytes"));
    let rows = all.iter().chain([&total]).map(cells).collect();
    let bars = max_rows.map(|_| all.iter().map(|row| row.messages as f64).collect());
    [heading("Messages by type and cause"), Block::Table(Table { head, rows, left: 2, bars })]
}

pub fn message_counts(report: &BudgetReport) -> Vec<MessageCount> {
    let rows = report.table.iter().map(|row| MessageCount {
        kind: row.kind.to_owned(),
        cause: row.words.clone(),
        messages: row.count,
        bytes: (!is_unknown(report, Unknown::Bytes)).then_some(row.bytes),
    });
    rows.collect()
}

pub fn messages(report: &BudgetReport) -> Vec<Block> {
    let [title, table] = message_table(message_counts(report), report.run.puts, None);
    let words = "A reply says yes or no, and counts for the cause of the message that it answers. \
                 A relay is an append that one follower passes to the next.";
    let legend = meanings(report.table.iter().map(|row| row.cause));
    vec![title, Block::Paragraph(words.to_owned()), table, Block::List(legend)]
}

/// The stated `limits` beside what was spent; empty if there are none. `shown` puts a value of the
/// named limit into words.
pub fn limit_table(limits: &[LimitRow], shown: fn(&str, f64) -> String) -> Vec<Block> {
    if limits.is_empty() {
        return Vec::new();
    }

    let rows = limits.iter().map(|limit| {
        let verdict = match limit.spent {
            _ if limit.exceeded => "EXCEEDED",
            Some(_) => "kept",
            None if limit.lacks_load() => "NO LOAD",
            None => "too little data",
        };
        vec![
            limit_in_words(limit.name),
            limit.stated_by.to_owned(),
            verdict.to_owned(),
            limit.spent.map_or(UNKNOWN.to_owned(), |spent| shown(limit.name, spent)),
            shown(limit.name, limit.allowed),
        ]
    });
    let head = ["budget", "stated by", "verdict", "spent", "allowed"];
    vec![heading("Budget"), table(&head, 3, rows.collect())]
}

pub fn phases_and_fates(report: &BudgetReport) -> Vec<Block> {
    let is_known = |name: &str| !external::is_unknown(&report.run, name);
    let phases = report.phases.iter().filter(|row| is_known(row.phase)).map(|row| {
        let seconds = row.duration_us as f64 / 1e6;
        let rate = if seconds > 0.0 { two(row.messages as f64 / seconds) } else { "-".to_owned() };
        vec![row.phase.to_owned(), count(row.messages), format!("{seconds:.3}"), rate]
    });
    let fates = report.fates.iter().filter(|row| row.count > 0).map(|row| {
        let bytes = if_known(report, Unknown::Bytes, count(row.bytes));
        vec![outcome(row.fate), count(row.count), bytes]
    });
    vec![
        heading("Messages by phase and outcome"),
        table(&["phase", "messages", "seconds", "per second"], 1, phases.collect()),
        table(&["outcome", "count", "bytes"], 1, fates.collect()),
    ]
}

pub fn links(report: &BudgetReport) -> Vec<Block> {
    let rows = report.links.iter().filter(|link| link.sent > 0).map(|link| {
        vec![
            format!("{} to {}", Member(link.from), Member(link.to)),
            count(link.sent),
            if_known(report, Unknown::Bytes, count(link.bytes)),
            count(link.received),
        ]
    });
    let head = ["link", "sent", "bytes", "received"];
    vec![heading("Links"), table(&head, 1, rows.collect())]
}

pub fn latency(report: &BudgetReport) -> Vec<Block> {
    let words = "The stages of a request follow each other and add up to its latency.";
    if external::has_gaps(&report.run) {
        return Vec::new();
    }
    let words = if report.latency.is_empty() { "No request was answered." } else { words };
    let mut blocks =
        vec![heading("Request latency by stage, in µs"), Block::Paragraph(words.to_owned())];
    let cells = |name: String, of: &Distribution| {
        let quantiles = [of.p50_us, of.p90_us, of.p99_us, of.max_us].map(count);
        [vec![name, format!("{:.1}", of.mean_us)], quantiles.to_vec()].concat()
    };
    for row in &report.latency {
        let stages = row.stages.iter().map(|stage| cells(stage.stage.clone(), &stage.time));
        let all = cells(format!("total, of {}", count(row.count)), &row.total);
        let head = [requests(row.kind), "mean", "p50", "p90", "p99", "max"];
        blocks.push(table(&head, 1, stages.chain([all]).collect()));
    }
    blocks
}

/// The requests of a row of latencies, as the heading of its table.
fn requests(kind: &str) -> &'static str {
    match kind {
        "all" => "all requests",
        "put" => "puts",
        "get" => "gets",
        _ => "redirected or refused",
    }
}

pub fn story(report: &BudgetReport) -> Vec<Block> {
    let told = report.story.iter().flat_map(|story| {
        let title = format!("A slow request: {}", time(story.latency_us as f64));
        [heading(&title), Block::List(story.lines.clone())]
    });
    told.collect()
}

pub fn delays(report: &BudgetReport) -> Vec<Block> {
    if is_unknown(report, Unknown::Batches) {
        return Vec::new();
    }
    let trade = &report.trade_off;
    let floor = trade.floor.iter();
    let floor: Vec<String> =
        floor.map(|(delays, messages)| format!("{messages} within {delays} delays")).collect();
    let points = report.linger.iter().map(|point| {
        vec![
            count(point.linger_us),
            count(point.batches),
            number(point.messages_saved, 0),
            number(point.added_wait_us, 0),
        ]
    });
    vec![
        heading("Messages against delay"),
        Block::Paragraph(format!(
            "A commit needs f = {} of the followers. To reach them and hear back within d one-way \
             delays takes at least f + ⌈f/(d−1)⌉ messages, here {}. The median delay was {}. A \
             message that served several batches counts for each, so no batch lies below the \
             minimum.",
            trade.others_needed,
            floor.join(", "),
            time(trade.one_way_us as f64)
        )),
        Block::Paragraph(
            "Linger is how long a leader waits for more puts before it sends a batch.".to_owned(),
        ),
        table(&["linger, µs", "batches", "messages saved", "added wait, µs"], 0, points.collect()),
    ]
}

/// The controllers' decisions. Unless `whole` is set, only the first decisions are shown, and only
/// those of leaders if there are any.
pub fn decisions(report: &BudgetReport, whole: bool) -> Vec<Block> {
    if report.decisions.is_empty() {
        return Vec::new();
    }
    let all = whole || !report.decisions.iter().any(|row| row.led);
    let told = report.decisions.iter().filter(|row| row.led || all);
    let most = if whole { usize::MAX } else { MAX_DECISIONS };
    let rows: Vec<Vec<String>> = told.take(most).map(decision).collect();
    let others = report.decisions.len() as u64 + report.decisions_left_out - rows.len() as u64;
    let head = ["at", "replica", "setting", "from", "to", "because"];
    let words = "It follows message_price_us, detection_target_us and the profile's limits.";
    let told = Block::Paragraph(words.to_owned());
    let mut blocks = vec![heading("What the controller decided"), told, table(&head, 6, rows)];
    if others > 0 {
        let others = counted(others, "more decision", "more decisions");
        blocks.push(Block::Paragraph(format!("{others}, not shown here.")));
    }
    blocks
}

fn decision(row: &DecisionRow) -> Vec<String> {
    vec![
        moment(row.at_us),
        Member(row.member).to_string(),
        limit_in_words(row.setting),
        setting_value(row.setting, &row.before),
        setting_value(row.setting, &row.after),
        row.because.clone(),
    ]
}

pub fn events(report: &BudgetReport) -> Vec<Block> {
    let item = |event: &EventRow| format!("{:.6} s: {}", event.at_us as f64 / 1e6, event.text);
    let items: Vec<String> = report.events.iter().map(item).collect();
    let told =
        if items.is_empty() { Block::Paragraph("None.".to_owned()) } else { Block::List(items) };
    vec![heading("Elections and faults"), told]
}
