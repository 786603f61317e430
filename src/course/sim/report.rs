//! A run's outcome as text: the course's summary, the requests that went wrong, and the message
//! table.

use std::fmt::{self, Display, Formatter};

use laconic_util::columns::aligned;
use laconic_util::words::counted;

use super::course::score::{Duplicate, Unanswered};
use super::course::summary::{OneLine, Summary, write_wrapped};
use super::outcome::{Messages, RunOutcome, Setup};

/// The most entries printed per list; `--json` has all.
const MAX_LISTED: usize = 10;

/// The whole report.
pub struct RunReport<'a>(pub &'a RunOutcome);

impl Display for RunReport<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let run = self.0;
        write!(f, "{}", Summary(&run.conclusion))?;
        if run.failed_by_chance_alone {
            writeln!(f, "  (by chance: no replica can pass with this seed's requests)")?;
        }
        write_stories(f, "Remarks", run.remarks.iter().cloned())?;
        write_stories(f, "Not linearizable", run.faults.iter().cloned())?;
        write_stories(f, "Unanswered", run.conclusion.unanswered.iter().map(describe_unanswered))?;
        let duplicates = run.conclusion.duplicates.iter().map(describe_duplicate);
        write_stories(f, "Answered twice", duplicates)?;
        let setup = &run.setup;
        let (by, of) =
            if setup.foreign { ("type", "program") } else { ("type and cause", "profile") };
        let Setup { engine, timing, profile: name, .. } = setup;
        let time = if *engine == "real" { "real processes" } else { "virtual time" };
        let exact = if *timing == "precise" { ", exact times" } else { "" };
        writeln!(f, "\nMessages by {by} ({time}{exact}, {of} {name})")?;
        write_table(f, &run.messages, setup.foreign)
    }
}

/// The outcome in one line, for a list of runs.
pub struct Line<'a>(pub &'a RunOutcome);

impl Display for Line<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", OneLine(&self.0.conclusion))?;
        if self.0.failed_by_chance_alone {
            write!(f, " (by chance)")?;
        }
        Ok(())
    }
}

fn write_stories(
    f: &mut Formatter<'_>,
    title: &str,
    stories: impl ExactSizeIterator<Item = String>,
) -> fmt::Result {
    let omitted = stories.len().saturating_sub(MAX_LISTED);
    if stories.len() > 0 {
        writeln!(f, "{title}:")?;
    }
    for story in stories.take(MAX_LISTED) {
        write_wrapped(f, &story)?;
    }
    match omitted {
        0 => Ok(()),
        _ => writeln!(f, "  and {omitted} more"),
    }
}

fn describe_unanswered(story: &Unanswered) -> String {
    let kind = if story.is_put { "put" } else { "get" };
    let Unanswered { client, mid, created_at, sent_to, .. } = story;
    let end = match (story.killed_at, story.ended_at) {
        (Some(at), _) => format!("which was killed at {at} s"),
        (_, Some(at)) => format!("which exited unexpectedly at {at} s"),
        (None, None) => "which is still running".to_owned(),
    };
    format!("{kind} {mid} of client {client}, sent at {created_at} s to {sent_to}, {end}")
}

fn describe_duplicate(story: &Duplicate) -> String {
    let kind = if story.is_put { "put" } else { "get" };
    let Duplicate { client, mid, first_by, first_at, second_by, second_at, .. } = story;
    format!(
        "{kind} {mid} of client {client}, by {first_by} at {first_at} s and by {second_by} at \
         {second_at} s"
    )
}

/// A share in percent; of a total of 0, nothing.
fn share(count: u64, total: u64) -> String {
    format!("{:.1} %", if total == 0 { 0.0 } else { count as f64 * 100.0 / total as f64 })
}

fn per(count: u64, of: u64) -> String {
    if of == 0 { "-".into() } else { format!("{:.2}", count as f64 / of as f64) }
}

fn write_table(f: &mut Formatter<'_>, messages: &Messages, foreign: bool) -> fmt::Result {
    if foreign {
        return write_types(f, messages);
    }
    let total = messages.total;
    let mut lines = vec![["type", "cause", "count", "share", "per commit"].map(str::to_owned)];
    let mut add = |kind: &str, why: &str, count: u64| {
        let per_put = per(count, messages.committed_puts);
        lines.push([kind.into(), why.into(), count.to_string(), share(count, total), per_put]);
    };
    messages.table.iter().for_each(|row| add(&row.kind, &row.words, row.count));
    add("total", "", total);
    write_lines(f, &lines, 2)?;
    let Messages { counted: read, unread, lost, .. } = messages;
    writeln!(f, "  = {read} counted by the simulator")?;
    writeln!(f, "  + {unread} unread in closed sockets + {lost} lost by the kernel")?;
    let Messages { committed_puts, batches, elections, resend_timeouts, .. } = messages;
    let puts = counted(*committed_puts, "put", "puts");
    let per_batch = per(messages.batch_messages, *batches);
    let batches = counted(*batches, "batch", "batches");
    writeln!(f, "  {puts} in {batches}, {per_batch} messages per batch to its quorum")?;
    let timeouts = counted(*resend_timeouts, "resend timeout", "resend timeouts");
    writeln!(f, "  {} won, {timeouts}", counted(*elections, "election", "elections"))
}

fn write_lines<const COLUMNS: usize>(
    f: &mut Formatter<'_>,
    lines: &[[String; COLUMNS]],
    left: usize,
) -> fmt::Result {
    aligned(lines, left).iter().try_for_each(|line| writeln!(f, "  {line}"))
}

/// Writes a foreign program's messages by type, since their causes are not known.
fn write_types(f: &mut Formatter<'_>, messages: &Messages) -> fmt::Result {
    let total = messages.total;
    let line = |name: &str, count: u64| [name.into(), count.to_string(), share(count, total)];
    let mut lines = vec![["type", "count", "share"].map(str::to_owned)];
    lines.extend(messages.table.iter().map(|row| line(&row.kind, row.count)));
    lines.push(line("total", total));
    write_lines(f, &lines, 1)
}
