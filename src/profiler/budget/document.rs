//! A report as headings, sentences, tables and lists. Terminal, Markdown and page only lay them
//! out, so all have the same words and numbers.

use laconic_records::archive::Unknown;
use laconic_util::blocks::{Block, Table, heading, list, or_dash, table, two};
use laconic_util::words::{
    bytes, capital, count, counted, failed_check, limited, number, percent, spaced, time, value,
};

use super::advice::{findings, findings_with, item, verification};
use super::external::{self, is_external};
use super::foreign;
use super::report::{
    Accounting, BudgetReport, ChangedSetting, Figure, FindingVerdict, Reference, RunSummary,
    RunVerdict,
};
use super::tables::{
    decisions, delays, events, latency, limit_table, links, messages, phases_and_fates, story,
};

/// A part of the report: its ID in the page, the charts that the page draws for it, and its blocks,
/// of which the first is its heading.
pub(super) type Part = (&'static str, &'static [&'static str], Vec<Block>);

/// The whole report.
pub fn document(report: &BudgetReport) -> Vec<Block> {
    parts(report, false).into_iter().flat_map(|(_, _, blocks)| blocks).collect()
}

/// The non-empty parts of the report. `whole` includes all of the controller's decisions.
pub(super) fn parts(report: &BudgetReport, whole: bool) -> Vec<Part> {
    let parts: [Part; 18] = [
        ("partial", &[], partial(report)),
        ("headline", &[], headline(report)),
        ("unknown", &[], external::unknown(report)),
        ("findings", &[], findings(report)),
        ("verification", &[], verification(report)),
        ("model", &[], foreign::model(report)),
        ("seconds", &["seconds"], events(report)),
        ("references", &["figures", "references"], from_the_floor(report)),
        ("limits", &["limits"], limits(report)),
        ("books", &[], accounting(report)),
        ("knobs", &["knobs"], decisions(report, whole)),
        ("causes", &["causes"], messages(report)),
        ("fates", &["phases", "fates"], phases_and_fates(report)),
        ("program", &[], foreign::part(report)),
        ("links", &["matrix"], links(report)),
        ("trade_off", &["trade_off", "linger_saved", "linger_wait"], delays(report)),
        ("latency", &["latency"], latency(report)),
        ("story", &["story"], story(report)),
    ];
    let is_shown = |(id, _, blocks): &Part| !blocks.is_empty() && foreign::can_show(report, id);
    parts.into_iter().filter(is_shown).collect()
}

/// What a capture of another program's messages lacks.
fn incomplete(report: &BudgetReport) -> Vec<Block> {
    let missing = report.program.iter().flat_map(|program| program.missing.clone());
    list("Incomplete: the input has gaps", missing.collect())
}

pub(super) fn partial(report: &BudgetReport) -> Vec<Block> {
    let title = "Partial: not all of the run could be read.";
    [incomplete(report), list(title, report.run.problems.clone())].concat()
}

/// How the run was judged, with the worst tier if that has no full credit.
pub(super) fn verdict(run: &RunSummary) -> String {
    let word = match &run.verdict {
        None if run.engine == "imported" => "read from its messages",
        None if external::has_gaps(run) => "in the records that could be read",
        None if is_external(run) => "read from the replicas' records",
        None => "not judged",
        Some(verdict) if verdict.interrupted => "interrupted",
        Some(verdict) if verdict.passed => "passed",
        Some(_) => "failed",
    };

    match lost_credit(run) {
        Some(loss) if word == "passed" => format!("{word}, but {loss}"),
        _ => word.to_owned(),
    }
}

/// The worst tier of a run that has passed, as a clause, if that tier has no full credit.
pub(super) fn lost_credit(run: &RunSummary) -> Option<String> {
    let verdict = run.verdict.as_ref().filter(|verdict| verdict.passed && !verdict.interrupted)?;
    match verdict.tiers.iter().max_by_key(|tier| tier.1)? {
        (name, 2) => Some(format!("the course gives partial credit for {}", graded(name))),
        (name, 3) => Some(format!("the course gives no credit for {}", graded(name))),
        _ => None,
    }
}

/// What the course's benchmark `name` grades.
fn graded(name: &str) -> String {
    if name == "total_msgs" { "messages".to_owned() } else { spaced(name) }
}

/// What went wrong, one sentence each: unanswered requests, then failed checks.
pub fn problems(run: &RunSummary) -> Vec<String> {
    let Some(RunVerdict { unanswered, failed_checks, passed, .. }) = &run.verdict else {
        return Vec::new();
    };

    let mut sentences = Vec::new();
    if *unanswered > 0 {
        let all = counted(run.puts + run.reads + unanswered, "request", "requests");
        let verb = if *unanswered == 1 { "was" } else { "were" };
        let mut lost = format!("{} of {all} {verb} not answered.", count(*unanswered));
        if *passed {
            lost += " The run still passes, because its scenario allows some. The usual cause is \
                 a server that crashes or is cut off while it holds a request.";
        }
        sentences.push(lost);
    }

    for name in failed_checks {
        sentences.push(format!("{}.", capital(failed_check(name))));
    }
    sentences
}

/// What a commit cost.
pub(super) fn cost(report: &BudgetReport) -> String {
    let commit = report.figures.iter().find(|figure| figure.name == "messages_per_commit");
    let Some(&Figure { value: Some(cost), ratio, .. }) = commit else {
        return counted(report.run.messages, "message", "messages");
    };

    let mut words = format!("{} messages per commit", number(cost, 2));
    if let Some(ratio) = ratio {
        words +=
            &format!(", {} × the minimum at this latency and election timeout", number(ratio, 2));
    }
    words
}

/// How the run was judged, and how it was done.
fn judged(run: &RunSummary) -> Vec<String> {
    if run.engine == "imported" {
        return vec![format!("Read by laconic {}: {}", run.ran_by, run.command)];
    }
    if is_external(run) {
        return vec![format!("Recorded by replicas of laconic {}.", run.ran_by)];
    }

    let outcome = run.verdict.as_ref().map_or(Some("The run was killed.".to_owned()), grades);
    let command = format!("Run by laconic {}: {}", run.ran_by, run.command);
    outcome.into_iter().chain([command]).collect()
}

/// A sentence with the tiers of `verdict`. They count only if the run has passed.
fn grades(verdict: &RunVerdict) -> Option<String> {
    let tiers = verdict.tiers.iter().map(|(name, tier)| format!("{} {tier}", graded(name)));
    let tiers = Vec::from_iter(tiers).join(", ");
    let is_graded = verdict.passed && !verdict.interrupted && !tiers.is_empty();
    is_graded.then(|| format!("The course's tiers, from 0 (bonus) to 3 (no credit): {tiers}."))
}

/// What a run prints at its end: the figures beside their floors, the limits, and the mistakes of
/// another program.
pub fn summary(report: &BudgetReport) -> Vec<Block> {
    let mut blocks = incomplete(report);
    blocks.push(heading("Message budget"));
    blocks.extend(foreign::silences(report));
    blocks.push(figures(report));
    blocks.extend(foreign::can_show(report, "references").then(|| references(report)));
    blocks.extend(limits(report));

    if report.program.is_some() {
        let found = findings_with(report, FindingVerdict::Found).map(|it| item(report, it));
        blocks.extend(list("What to fix", found.collect()));
    }
    blocks
}

fn headline(report: &BudgetReport) -> Vec<Block> {
    let run = &report.run;
    let told = |figure: &Figure| format!("{}. {}", figure.title, floor_means(figure));
    let setting = |ChangedSetting { setting, run, course }: &ChangedSetting| {
        format!("{setting} {} (course: {})", value(run), value(course))
    };
    let mut lines = judged(run);
    if !run.settings.is_empty() {
        let settings = Vec::from_iter(run.settings.iter().map(setting));
        lines.push(format!("Settings: {}", settings.join(", ")));
    }

    let mut blocks = opening(report, next_step(report));
    blocks.extend(problems(run).into_iter().map(Block::Paragraph));
    blocks.extend([
        Block::Paragraph(format!("{}.", totals(report).join(", "))),
        figures(report),
        Block::List(report.figures.iter().map(told).collect()),
        Block::List(lines),
    ]);
    blocks
}

/// What the reader should do next, as the end of a sentence. `None` if reruns have measured the
/// findings, because their advice then says that.
pub(super) fn next_step(report: &BudgetReport) -> Option<String> {
    if let Some(program) = &report.program {
        Some(foreign::advice(report, program))
    } else if external::has_gaps(&report.run) {
        Some("advice needs all records".to_owned())
    } else if report.findings.iter().any(|finding| finding.measured.is_some()) {
        None
    } else {
        let savings = report.findings.iter().map(|finding| finding.expected_saving);
        let most = savings.reduce(f64::max).filter(|most| *most > 0.0)?;
        let share = percent(most / report.run.messages as f64);
        Some(format!("the first finding says how to save an estimated {share}"))
    }
}

/// The run's name in headings.
pub(super) fn title(run: &RunSummary) -> String {
    if is_simulated_here(run) {
        format!("{}, seed {}", run.scenario, run.seed)
    } else {
        run.scenario.clone()
    }
}

/// Whether our own simulator did the run, so that it has a seed and a verdict.
pub(super) fn is_simulated_here(run: &RunSummary) -> bool {
    run.engine != "imported" && !is_external(run)
}

/// What ran, and how.
pub(super) fn setup(report: &BudgetReport) -> String {
    let run = &report.run;
    let replicas = run.replicas;
    if run.engine == "imported" {
        return format!("{replicas} replicas, messages of another program.");
    }
    if is_external(run) {
        let profile = external::profile_in_words(&run.profile);
        return format!("{replicas} replicas with {profile}, started by another simulator.");
    }

    let with = if report.program.is_some() { "of the program" } else { "with the profile" };
    let time = if run.engine == "real" { "as real processes" } else { "in virtual time" };
    let mut words = format!("{replicas} replicas {with} {}, {time}", run.profile);
    if run.timing == "precise" {
        words += ", with exact times";
    }
    if run.drops > 0.0 {
        words += &format!(", {} of deliveries lost", percent(run.drops));
    }
    words + "."
}

/// The opening: the setup, the verdict and the cost. `more` ends the verdict's sentence.
pub(super) fn opening(report: &BudgetReport, more: Option<String>) -> Vec<Block> {
    let run = &report.run;
    let more = more.map(|more| format!("; {more}")).unwrap_or_default();
    let mut blocks = vec![
        heading(&format!("Message budget of {}", title(run))),
        Block::Paragraph(setup(report)),
        Block::Paragraph(format!(
            "{}: {} answered, {}{more}.",
            capital(&verdict(run)),
            if foreign::is_unknown(report, Unknown::Puts) {
                "an unknown number of requests".to_owned()
            } else {
                counted(run.puts + run.reads, "request", "requests")
            },
            cost(report)
        )),
    ];
    blocks.extend(foreign::silences(report));
    blocks
}

/// The run's totals, each with its label.
fn totals(report: &BudgetReport) -> [String; 9] {
    let run = &report.run;
    let known = |what, total: String, label: &str| {
        if foreign::is_unknown(report, what) { format!("unknown {label}") } else { total }
    };
    let (median, median_us) = report.observation().waits()[0];
    let median_ms = median_us.map(|us| format!("{} ms", number(us / 1e3, 3)));
    let leaderless = external::leaderless_us(run).map(|us| time(us as f64));
    [
        counted(run.messages, "message", "messages"),
        known(Unknown::Bytes, format!("{} sent", bytes(run.bytes)), "bytes sent"),
        known(Unknown::Puts, counted(run.puts, "put", "puts"), "puts"),
        counted(run.reads, "read", "reads"),
        known(Unknown::Batches, counted(run.batches, "batch", "batches"), "batches"),
        counted(run.elections, "election won", "elections won"),
        format!("{} {median}", median_ms.as_deref().unwrap_or("unknown")),
        format!("{} without a leader", leaderless.as_deref().unwrap_or("an unknown time")),
        format!("{} in total", time(run.duration_us as f64)),
    ]
}

pub(super) fn accounting(report: &BudgetReport) -> Vec<Block> {
    let Accounting { sent, counted, unread, lost, faults } = &report.books;
    let [sent, counted, unread, lost] = [sent, counted, unread, lost].map(|number| count(*number));
    let verdict = if faults.is_empty() { "The counts match." } else { "The counts do not match:" };
    let check = if is_external(&report.run) {
        format!("their own counters: {sent} recorded, {counted} counted")
    } else {
        format!(
            "the simulator's own count: {sent} sent = {counted} counted + {unread} unread in its \
             sockets + {lost} lost by the kernel"
        )
    };

    let words = format!("The replicas' records are checked against {check}. {verdict}");
    let mut blocks = vec![heading("Message accounting"), Block::Paragraph(words)];
    if !faults.is_empty() {
        blocks.push(Block::List(faults.clone()));
    }
    blocks
}

pub(super) fn figures(report: &BudgetReport) -> Block {
    let rows = report.figures.iter().map(|figure| {
        vec![
            figure.title.to_owned(),
            figure.value.map_or("unknown".to_owned(), two),
            or_dash(figure.floor),
            or_dash(figure.ratio),
        ]
    });
    table(&["figure", "seen", "minimum", "ratio"], 1, rows.collect())
}

/// What a figure's floor assumes, and what the run spent beyond it.
fn floor_means(figure: &Figure) -> String {
    if figure.value.is_none() {
        return "Too little data to say.".to_owned();
    }

    let mut words = format!("Minimum: {}.", figure.floor_means);
    if !figure.excess.is_empty() {
        let shares = figure
            .excess
            .iter()
            .map(|share| format!("{} {:+.2}", spaced(share.cause), share.value));
        words += &format!(" Above the minimum: {}.", Vec::from_iter(shares).join(", "));
    }
    if let Some(lower) = figure.watched_floor.filter(|lower| Some(*lower) != figure.floor) {
        let lower = number(lower, 2);
        words += &format!(" With heartbeats to a majority, the minimum would be {lower}.");
    }
    words
}

fn from_the_floor(report: &BudgetReport) -> Vec<Block> {
    let premise = |each: &Reference| format!("{}: {}", capital(&each.title), each.premise);
    vec![
        heading("From the minimum to textbook Raft"),
        references(report),
        Block::List(report.references.iter().map(premise).collect()),
    ]
}

fn references(report: &BudgetReport) -> Block {
    let RunSummary { messages, puts, .. } = report.run;
    let per_put = (puts > 0).then(|| messages as f64 / puts as f64);
    let others = report.references.iter().map(|it| (&*it.title, it.messages, it.per_put, it.ratio));
    let all = others.chain([("this run", messages as f64, per_put, Some(1.0))]);
    let rows = all.clone().map(|(title, messages, per_put, ratio)| {
        vec![title.to_owned(), number(messages, 0), or_dash(per_put), or_dash(ratio)]
    });
    Block::Table(Table {
        head: vec!["the same puts", "messages", "per commit", "run / this"],
        rows: rows.collect(),
        left: 1,
        bars: Some(all.map(|(_, messages, ..)| messages).collect()),
    })
}

pub(super) fn limits(report: &BudgetReport) -> Vec<Block> {
    limit_table(&report.limits, limited)
}
