//! What changed from one run to another, by cause. Sentences come first.

use laconic_util::blocks::{Block, Table};
use laconic_util::words::{failed_check, spaced, time};
use serde::Serialize;

use super::external::{is_external, leaderless_us};
use super::report::{BudgetReport, RunVerdict, SCHEMA};

/// The difference between two runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// Version of the schema, which is the report's.
    pub schema: u32,
    /// For a what-if run, the time at which the knobs changed, in microseconds. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forked_at_us: Option<u64>,
    /// The changes in sentences, largest first.
    pub words: Vec<String>,
    /// Messages by the cause that they are charged to, largest change first. The last row is the
    /// sum.
    pub causes: Vec<DifferenceRow>,
    /// Messages per commit, messages per read, idle messages per second, latency, and the time
    /// without a leader, of both runs.
    pub figures: Vec<DifferenceRow>,
}

/// One number in both runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DifferenceRow {
    /// The number's name.
    pub name: String,
    /// Its value in the first run.
    pub before: Option<f64>,
    /// Its value in the second run.
    pub after: Option<f64>,
}

impl DifferenceRow {
    /// The change, rounded to hundredths to hide timer jitter.
    fn change(&self) -> f64 {
        let change = self.after.unwrap_or_default() - self.before.unwrap_or_default();
        // Adding zero turns -0 into 0.
        (change * 100.0).round() / 100.0 + 0.0
    }

    /// The change as text: `replicate -309 (-25.0 %)`.
    fn words(&self) -> String {
        let change = self.change();
        let before = self.before.unwrap_or_default();
        if before == 0.0 {
            format!("{} {change:+.0} (from none)", spaced(&self.name))
        } else {
            format!("{} {change:+.0} ({:+.1} %)", spaced(&self.name), change * 100.0 / before)
        }
    }
}

/// What changed from `before` to `after`.
pub fn diff(before: &BudgetReport, after: &BudgetReport) -> Difference {
    let mut causes: Vec<DifferenceRow> = before
        .causes
        .iter()
        .map(|cause| row(cause, Some(charged(before, cause)), Some(charged(after, cause))))
        .collect();
    causes.sort_by(|one, other| other.change().abs().total_cmp(&one.change().abs()));
    causes.retain(|row| row.before != Some(0.0) || row.after != Some(0.0));
    let all = |report: &BudgetReport| Some(report.run.messages as f64);
    causes.push(row("all", all(before), all(after)));
    let mut figures: Vec<DifferenceRow> = before
        .figures
        .iter()
        .zip(&after.figures)
        .map(|(one, other)| row(one.title, one.value, other.value))
        .collect();
    let latency = |report: &BudgetReport| report.latency.first().map(|row| row.total);
    let (one, other) = (latency(before), latency(after));
    let median = |total: super::report::Distribution| total.p50_us as f64;
    let late = |total: super::report::Distribution| total.p99_us as f64;
    figures.push(row("Median latency, µs", one.map(median), other.map(median)));
    figures.push(row("99th percentile, µs", one.map(late), other.map(late)));
    let leaderless = |report: &BudgetReport| leaderless_us(&report.run).map(|us| us as f64);
    figures.push(row("Without a leader, µs", leaderless(before), leaderless(after)));
    let words = words(before, after, &causes, &figures);
    Difference { schema: SCHEMA, forked_at_us: None, words, causes, figures }
}

fn row(name: &str, before: Option<f64>, after: Option<f64>) -> DifferenceRow {
    DifferenceRow { name: name.to_owned(), before, after }
}

fn charged(report: &BudgetReport, cause: &str) -> f64 {
    let rows = report.table.iter().filter(|row| row.cause == cause);
    rows.map(|row| row.count).sum::<u64>() as f64
}

fn words(
    before: &BudgetReport,
    after: &BudgetReport,
    causes: &[DifferenceRow],
    figures: &[DifferenceRow],
) -> Vec<String> {
    let changed: Vec<&DifferenceRow> = causes.iter().filter(|row| row.change() != 0.0).collect();
    let same_figures = figures.iter().all(|row| row.before == row.after);
    if changed.is_empty() && same_figures {
        return vec!["No difference.".to_owned()];
    }
    let verdicts = [before, after].map(|report| report.run.verdict.as_ref());
    let mut words = newly_failed(verdicts);
    let by_cause: Vec<String> =
        changed.iter().filter(|row| row.name != "all").map(|row| row.words()).collect();
    if let Some(all) = causes.last() {
        let by_cause =
            if by_cause.is_empty() { "no cause changed".to_owned() } else { by_cause.join(", ") };
        words.push(format!("Messages: {by_cause}; {}.", all.words()));
    }
    words.push(price(before, after));
    let (one, other) = (&before.run, &after.run);
    let are_known = !is_external(one) && !is_external(other);
    if are_known && (&one.scenario, one.seed) != (&other.scenario, other.seed) {
        words.push(format!(
            "The runs differ in scenario or seed: {} seed {} and {} seed {}.",
            one.scenario, one.seed, other.scenario, other.seed
        ));
    }
    if one.puts != other.puts {
        words.push(format!("Puts: {} and {}; compare the figures per put.", one.puts, other.puts));
    }
    words
}

/// What the clients have paid for the change: their latency, and the time without a leader.
fn price(before: &BudgetReport, after: &BudgetReport) -> String {
    let both = |of: fn(&BudgetReport) -> Option<u64>| {
        let told = |report| of(report).map_or("unknown".to_owned(), |us| time(us as f64));
        format!("{} to {}", told(before), told(after))
    };
    let mut words = format!(
        "For clients, the median latency goes from {}, its 99th percentile from {}, and the time \
         without a leader from {}.",
        both(|report| Some(report.latency.first()?.total.p50_us)),
        both(|report| Some(report.latency.first()?.total.p99_us)),
        both(|report| leaderless_us(&report.run)),
    );
    if is_external(&before.run) || is_external(&after.run) {
        words += " In a run of another simulator, the latency is only that inside the replicas.";
    }
    words
}

/// The checks that only one of both runs failed.
fn newly_failed(verdicts: [Option<&RunVerdict>; 2]) -> Vec<String> {
    let [Some(before), Some(after)] = verdicts else {
        return Vec::new();
    };
    let only = |when, one: &RunVerdict, other: &RunVerdict| {
        let failed = one.failed_checks.iter().filter(|name| !other.failed_checks.contains(name));
        let names: Vec<&str> = failed.map(|name| failed_check(name)).collect();
        (!names.is_empty()).then(|| format!("Failed only {when}: {}.", names.join("; ")))
    };
    [only("after", after, before), only("before", before, after)].into_iter().flatten().collect()
}

impl Difference {
    /// As headings, sentences and tables.
    pub fn document(&self) -> Vec<Block> {
        let mut blocks = vec![Block::Heading("What changed".to_owned())];
        blocks.extend(self.words.iter().cloned().map(Block::Paragraph));
        blocks.push(table("cause", &self.causes, |_| 0));
        blocks.push(table(
            "figure",
            &self.figures,
            |row| if row.name.ends_with("µs") { 0 } else { 2 },
        ));
        blocks
    }
}

fn table(
    what: &'static str,
    rows: &[DifferenceRow],
    decimals: fn(&DifferenceRow) -> usize,
) -> Block {
    let rows = rows.iter().map(|row| {
        let show = |value: f64| format!("{value:.*}", decimals(row));
        let cell = |value: Option<f64>| value.map_or("-".to_owned(), show);
        let both = row.before.is_some() && row.after.is_some();
        let change = cell(Some(row.change()).filter(|_| both));
        vec![spaced(&row.name), cell(row.before), cell(row.after), change]
    });
    Block::Table(Table {
        head: vec![what, "before", "after", "change"],
        rows: rows.collect(),
        left: 1,
        bars: None,
    })
}
