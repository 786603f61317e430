//! What `laconic sim` prints about a single run: a short text for a terminal, or the whole text.

use laconic_budget::brief::shortest;
use laconic_budget::{self as budget, BudgetReport};
use laconic_sim::report::RunReport;
use laconic_tune::Detail;
use laconic_util::blocks::{Block, heading};
use laconic_util::terminal;

use super::engines::Done;
use crate::cli::budget::{Results, Throughput};
use crate::cli::failure::Failure;
use crate::cli::output::{print, print_styled};

/// Prints about 25 lines.
pub fn print_short(done: &Done, results: &Results) -> Result<(), Failure> {
    // The author of another program needs the course's summary, and all findings.
    let Some(report) = done.budget.as_ref().filter(|report| report.program.is_none()) else {
        return print_whole(done, results);
    };

    let mut blocks = shortest(report, done.throughput.map(Throughput::paragraph).as_slice());
    blocks.extend(results.searched(Detail::Summary).unwrap_or_else(|| possible_savings(report)));
    let more = "\nAdd `--full` for the course's summary, all checks and all tables.\n";
    print_styled(&(terminal::text(&blocks) + more))
}

/// Prints the course's summary, the checks, all messages and the budget.
pub fn print_whole(done: &Done, results: &Results) -> Result<(), Failure> {
    print(&RunReport(&done.outcome).to_string())?;
    let Some(report) = &done.budget else { return Ok(()) };

    let mut blocks = budget::summary(report);
    blocks.extend(done.throughput.map(Throughput::paragraph));
    blocks.extend(results.searched(Detail::Brief).unwrap_or_else(|| possible_savings(report)));
    print_styled(&terminal::text(&blocks))
}

/// Without reruns, the text only names the findings.
fn possible_savings(report: &BudgetReport) -> Vec<Block> {
    let found = report.findings.iter().filter(|finding| !finding.changes.is_empty());
    let titles = Vec::from_iter(found.map(|finding| format!("{}.", finding.title)));
    if titles.is_empty() {
        return Vec::new();
    }
    let words = "`laconic budget` and `--report` measure which changes help, and their price.";
    vec![heading("Possible savings"), Block::List(titles), Block::Paragraph(words.to_owned())]
}
