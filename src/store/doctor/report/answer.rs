//! The verdict, the troubles and the changes as a document. What is wrong now fits one screen.

use laconic_history::time_of_day;
use laconic_util::blocks::{Block, heading, list};
use laconic_util::terminal::text;
use laconic_util::words::counted;

use crate::causes::trouble::Trouble;
use crate::causes::verdict::{Status, Verdict};
use crate::diagnosis::Diagnosis;
use crate::etcd::contents;
use crate::etcd::remarks::MessageCount;
use crate::model::context::MAX_INCIDENT_GAP;
use crate::model::phrases::about;
use crate::model::suspect::Severity;
use crate::timeline::TimelineEvent;

/// The number of lines that every terminal has.
pub const SCREEN_LINES: usize = 24;
/// At most this many headlines stand for the troubles that the first screen has no room for.
const MAX_HEADLINES: usize = 5;
/// The number of latest events in a short timeline.
const MAX_TIMELINE_EVENTS: usize = 30;
/// The length of a short list of other messages.
const MAX_MESSAGES: usize = 5;

/// Since when a trouble was seen, and whether it is over.
fn describe_time_span(trouble: &Trouble, verdict: &Verdict) -> String {
    let first = trouble.periods[0];
    let last = trouble.periods[trouble.periods.len() - 1];
    let began = time_of_day(first.from);
    let pause = verdict.period.until.since(last.until).as_seconds();
    let ago = about(pause);
    // If the problem was there when the period began, its real start may be earlier, because the
    // detectors look at most a little beyond the period.
    let began =
        if first.from <= verdict.period.from { format!("{began} or earlier") } else { began };
    match (trouble.periods.len(), trouble.is_ongoing) {
        (1, _) if trouble.has_unknown_start => {
            format!("Until {}, {ago} ago. Its start was not seen.", time_of_day(last.until))
        }
        (1, true) if verdict.sampled_from.is_some_and(|from| first.from <= from) => {
            "Since the start of the samples, or earlier.".to_owned()
        }
        (1, true) if pause > MAX_INCIDENT_GAP.as_seconds() => {
            format!("Since {began}, last {ago} ago.")
        }
        (1, true) => format!("Since {began}."),
        (1, false) => format!("From {began} for {}; it ended {ago} ago.", about(first.seconds())),
        (times, true) => format!("{times} times since {began}, last {ago} ago. It goes on."),
        (times, false) => format!("{times} times since {began}; the last ended {ago} ago."),
    }
}

/// How much a trouble matters now, in a word or two.
pub fn label(trouble: &Trouble) -> &'static str {
    match trouble.severity {
        Severity::Hurt if trouble.is_current() => "Hurt",
        Severity::Hurt => "Hurt earlier",
        Severity::Warning if trouble.is_current() => "Warning",
        Severity::Warning => "Earlier warning",
        Severity::Note if trouble.is_expected => "Expected",
        Severity::Note => "Note",
    }
}

/// The lines below the headline of a trouble, each with its label.
pub fn details(trouble: &Trouble, verdict: &Verdict) -> Vec<(&'static str, String)> {
    let remedy = if trouble.severity == Severity::Note { "If it matters" } else { "What to do" };
    let mut lines = vec![
        ("When", describe_time_span(trouble, verdict)),
        ("Effect", trouble.effect.clone()),
        ("Evidence", trouble.words.clone()),
        (remedy, trouble.advice.clone()),
    ];
    lines.retain(|(_, words)| !words.is_empty());
    lines
}

fn headline(trouble: &Trouble) -> String {
    format!("{} ({}, {})", trouble.headline, trouble.kind, label(trouble).to_lowercase())
}

fn entries(troubles: &[Trouble], verdict: &Verdict) -> Vec<Block> {
    let entry = |trouble| {
        let lines = details(trouble, verdict).into_iter();
        let lines = lines.map(|(label, words)| {
            let separator = if words.contains('\n') { '\n' } else { ' ' };
            format!("{label}:{separator}{words}")
        });
        [heading(&headline(trouble)), Block::List(lines.collect())]
    };
    troubles.iter().flat_map(entry).collect()
}

/// The verdict, the first `count` of the `current` troubles in full, and the others' headlines.
fn first_screen(verdict: &Verdict, current: &[Trouble], count: usize) -> Vec<Block> {
    let (whole, rest) = current.split_at(count);
    let mut blocks = vec![Block::Paragraph(verdict.words.clone())];
    blocks.extend(entries(whole, verdict));
    let mut headlines = Vec::from_iter(rest.iter().take(MAX_HEADLINES).map(headline));
    if rest.len() > MAX_HEADLINES {
        headlines.push(format!("and {} more", rest.len() - MAX_HEADLINES));
    }
    blocks.extend(list("Also wrong now, with details below", headlines));
    blocks
}

/// The text that is shown if there are no changes.
pub const fn no_changes(diagnosis: &Diagnosis) -> &'static str {
    if diagnosis.has_past {
        "Nothing differs much from before."
    } else {
        "The members remember too little to compare with."
    }
}

/// The verdict, the troubles and the changes. Every command shows them in these words.
pub fn answer(diagnosis: &Diagnosis) -> Vec<Block> {
    let Diagnosis { verdict, troubles, changes, .. } = diagnosis;
    let (current, others) = troubles.split_at(troubles.partition_point(Trouble::is_current));
    let fits = |count: &usize| {
        text(&first_screen(verdict, current, *count)).lines().count() <= SCREEN_LINES
    };
    // A single problem is always shown in full, even if it does not fit on one screen.
    let least = usize::from(current.len() == 1);
    let count = (least..=current.len().min(MAX_HEADLINES)).rfind(fits).unwrap_or(least);
    let mut blocks = first_screen(verdict, current, count);
    blocks.extend(entries(&current[count..], verdict));
    blocks.extend(entries(others, verdict));
    // Omit the section on changes for etcd if its sources have no history. The notes at the end of
    // the answer already say that.
    let lacks_past = !diagnosis.has_past && !diagnosis.unseen.is_empty();
    if verdict.status != Status::Unknown && !lacks_past {
        blocks.push(heading("What changed"));
        blocks.push(if changes.is_empty() {
            Block::Paragraph(no_changes(diagnosis).to_owned())
        } else {
            Block::List(changes.iter().map(|change| change.words.clone()).collect())
        });
    }
    blocks
}

fn other_messages(all: &[MessageCount], is_full: bool) -> Vec<Block> {
    let line = |MessageCount { member, quote, count, period }: &MessageCount| {
        let (first, last) = (time_of_day(period.from), time_of_day(period.until));
        let when =
            if first == last { format!("at {first}") } else { format!("from {first} to {last}") };
        format!("{member}, {} {when}: \"{quote}\"", counted(*count, "line", "lines"))
    };

    let shown = if is_full { all.len() } else { MAX_MESSAGES };
    let mut lines = Vec::from_iter(all.iter().take(shown).map(line));
    if all.len() > shown {
        lines.push(format!("--full shows {} more.", all.len() - shown));
    }
    list("Other warnings and errors", lines)
}

/// The timeline of etcd's logs, and the contents of its snapshot. They are short unless `is_full`.
pub fn background(diagnosis: &Diagnosis, is_full: bool) -> Vec<Block> {
    let mut blocks = other_messages(&diagnosis.other_messages, is_full);
    let all = &diagnosis.timeline;
    let left_out = if is_full { 0 } else { all.len().saturating_sub(MAX_TIMELINE_EVENTS) };
    let earlier = (left_out > 0).then(|| format!("--full also shows the {left_out} earlier ones."));
    let line = |moment: &TimelineEvent| format!("{}: {}", time_of_day(moment.at_us), moment.words);
    let lines = earlier.into_iter().chain(all[left_out..].iter().map(line));
    blocks.extend(list("What happened", lines.collect()));
    blocks.extend(diagnosis.contents.iter().flat_map(|it| contents::document(it, is_full)));
    blocks
}
