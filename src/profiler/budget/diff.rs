//! What changed from one run to another, by cause. Sentences come first.

use laconic_util::blocks::{Block, Table};
use laconic_util::words::{failed_check, knob_value, number, spaced, time};
use serde::Serialize;
use serde_json::Value;

use super::external::{is_external, leaderless_us};
use super::report::{BudgetReport, ChangedKnob, RunVerdict, SCHEMA};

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
    /// The settings that differ, by name. It is empty unless both runs are of Laconic's replicas.
    pub settings: Vec<SettingChange>,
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
    Difference {
        schema: SCHEMA,
        forked_at_us: None,
        words,
        causes,
        figures,
        settings: changed_settings([before, after]),
    }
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
        words.push(format!("Messages: {}; {by_cause}.", all.words()));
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
        let cells = |row| cells(row, |messages| number(messages, 0));
        blocks.push(table("cause", self.causes.iter().map(cells).collect()));
        blocks.push(Block::Heading("Figures".to_owned()));
        blocks.push(table("figure", self.figures.iter().map(cells_of_figure).collect()));
        blocks
    }
}

fn cells_of_figure(row: &DifferenceRow) -> Vec<String> {
    match row.name.strip_suffix(", µs") {
        Some(name) => cells(&DifferenceRow { name: name.to_owned(), ..row.clone() }, time),
        None => cells(row, |value| number(value, 2)),
    }
}

fn cells(row: &DifferenceRow, show: fn(f64) -> String) -> Vec<String> {
    let cell = |value: Option<f64>| value.map_or("-".to_owned(), show);
    let change = match row.before.and(row.after).map(|_| row.change()) {
        Some(change) if change > 0.0 => format!("+{}", show(change)),
        Some(change) if change < 0.0 => format!("-{}", show(-change)),
        Some(_) => "0".to_owned(),
        None => "-".to_owned(),
    };
    vec![spaced(&row.name), cell(row.before), cell(row.after), change]
}

fn table(what: &'static str, rows: Vec<Vec<String>>) -> Block {
    Block::Table(Table { head: vec![what, "before", "after", "change"], rows, left: 1, bars: None })
}

/// A setting that differs between two runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SettingChange {
    /// Its name in a profile.
    pub setting: String,
    /// Its value in the first run.
    pub before: Value,
    /// Its value in the second run.
    pub after: Value,
}

impl SettingChange {
    /// Both values with their units.
    pub(super) fn shown(&self) -> [String; 2] {
        [&self.before, &self.after].map(|value| knob_value(&self.setting, value))
    }
}

/// The settings that differ between two runs of Laconic's replicas, by name.
fn changed_settings(reports: [&BudgetReport; 2]) -> Vec<SettingChange> {
    if reports.iter().any(|report| report.program.is_some()) {
        return Vec::new();
    }

    // A report lists only the settings that differ from the profile `course`.
    let value_in = |report: &BudgetReport, listed: &ChangedKnob| {
        let own = report.run.knobs.iter().find(|it| it.knob == listed.knob);
        own.map_or(&listed.course, |it| &it.run).clone()
    };
    let change = |listed: &ChangedKnob| {
        let [before, after] = reports.map(|report| value_in(report, listed));
        SettingChange { setting: listed.knob.clone(), before, after }
    };
    let mut all = Vec::from_iter(reports.iter().flat_map(|it| &it.run.knobs).map(change));
    all.retain(|change| change.before != change.after);
    all.sort_by(|one, other| one.setting.cmp(&other.setting));
    all.dedup();
    all
}

/// What two runs cannot show if these settings differ, as a sentence.
pub(crate) fn caveat(changes: &[SettingChange]) -> Option<&'static str> {
    let parts = ["heartbeat", "election", "promise", "inquiries", "quiet", "control", "detection"];
    let affects_failover = |it: &SettingChange| parts.iter().any(|part| it.setting.contains(part));
    changes.iter().any(affects_failover).then_some(
        "The changed settings affect the failover, which `laconic compare profiles` measures.",
    )
}

/// The `changes` as a part of a document; empty if there are none.
pub fn table_of_settings(changes: &[SettingChange]) -> Vec<Block> {
    if changes.is_empty() {
        return Vec::new();
    }
    let row = |it: &SettingChange| [it.setting.clone()].into_iter().chain(it.shown()).collect();
    let rows = changes.iter().map(row).collect();
    let table = Table { head: vec!["setting", "before", "after"], rows, left: 1, bars: None };
    let mut blocks = vec![Block::Heading("Settings that differ".to_owned()), Block::Table(table)];
    blocks.extend(caveat(changes).map(|sentence| Block::Paragraph(sentence.to_owned())));
    blocks
}
