//! A report as headings, sentences, tables and lists. Terminal, Markdown and page only lay them
//! out, so all have the same words and numbers.

use laconic_util::words::failed_check;

use super::blocks::{Block, Table, heading, or_dash, table, two};
use super::foreign;
use super::report::{
    Accounting, BudgetReport, Change, ChangedKnob, Figure, Finding, FindingVerdict, Recommendation,
    Reference, RunSummary, RunVerdict, Spread, Verification, VerifiedRow,
};
use super::tables::{decisions, delays, events, latency, links, messages, phases_and_fates, story};
use super::words::{
    bytes, capital, count, counted, limit as limit_in_words, limited, number, percent, spaced,
    time, value,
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
    let parts: [Part; 17] = [
        ("partial", &[], partial(report)),
        ("headline", &[], headline(report)),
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
    parts.into_iter().filter(|(_, _, blocks)| !blocks.is_empty()).collect()
}

/// What a capture of another program's messages lacks.
fn incomplete(report: &BudgetReport) -> Vec<Block> {
    let missing = report.program.as_ref().map(|program| &program.missing);
    let missing = missing.filter(|missing| !missing.is_empty());
    missing.map_or_else(Vec::new, |missing| {
        vec![heading("Incomplete: messages are missing"), Block::List(missing.clone())]
    })
}

fn partial(report: &BudgetReport) -> Vec<Block> {
    let mut blocks = incomplete(report);
    let problems = &report.run.problems;
    if !problems.is_empty() {
        let title = "Partial: not all of the run could be read.";
        blocks.extend([heading(title), Block::List(problems.clone())]);
    }
    blocks
}

/// How the run was judged, with the worst tier if that has no full credit.
pub(super) fn verdict(run: &RunSummary) -> String {
    let word = match &run.verdict {
        None if run.engine == "imported" => "read from its messages",
        None => "not judged",
        Some(verdict) if verdict.interrupted => "interrupted",
        Some(verdict) if verdict.passed => "passed",
        Some(_) => "failed",
    };
    let worst = run.verdict.iter().flat_map(|verdict| &verdict.tiers).max_by_key(|tier| tier.1);
    match worst {
        Some((name, 2)) if word == "passed" => {
            format!("{word}, with partial credit for {}", spaced(name))
        }
        Some((name, 3)) if word == "passed" => {
            format!("{word}, without credit for {}", spaced(name))
        }
        _ => word.to_owned(),
    }
}

/// What went wrong, one sentence each: unanswered requests, then failed checks.
pub fn problems(run: &RunSummary) -> Vec<String> {
    let Some(RunVerdict { unanswered, failed_checks, passed, .. }) = &run.verdict else {
        return Vec::new();
    };
    let all = counted(run.puts + run.reads + unanswered, "request", "requests");
    let verb = if *unanswered == 1 { "was" } else { "were" };
    let mut lost = format!("{} of {all} {verb} not answered.", count(*unanswered));
    if *passed {
        lost += " The run still passes, because its scenario allows some. The usual cause is a \
                 server that crashes or is cut off while it holds a request.";
    }
    let failed = failed_checks.iter().map(|name| format!("{}.", capital(failed_check(name))));
    (*unanswered > 0).then_some(lost).into_iter().chain(failed).collect()
}

/// What a commit cost.
pub(super) fn cost(report: &BudgetReport) -> String {
    let commit = report.figures.iter().find(|figure| figure.name == "messages_per_commit");
    let told = commit.and_then(|figure| {
        let ratio = figure.ratio.map(|ratio| format!(", {} × the minimum", number(ratio, 2)));
        let cost = number(figure.value?, 2);
        Some(format!("{cost} messages per commit{}", ratio.unwrap_or_default()))
    });
    told.unwrap_or_else(|| counted(report.run.messages, "message", "messages"))
}

/// How the run was judged, and how it was done.
pub(super) fn judged(run: &RunSummary) -> Vec<String> {
    let judged = run.verdict.as_ref().map(|verdict| {
        let tiers = verdict.tiers.iter().map(|(name, tier)| format!("{} {tier}", spaced(name)));
        let how = match (verdict.interrupted, verdict.passed) {
            (true, _) => "Interrupted".to_owned(),
            (false, true) => {
                format!("Tiers (0 is best): {}", tiers.collect::<Vec<_>>().join(", "))
            }
            (false, false) => {
                let failed: Vec<&str> =
                    verdict.failed_checks.iter().map(|name| failed_check(name)).collect();
                format!("Failed: {}", failed.join("; "))
            }
        };
        format!("{how}; {} unanswered.", counted(verdict.unanswered, "request", "requests"))
    });
    if run.engine == "imported" {
        return vec![format!("Read by laconic {}: {}", run.ran_by, run.command)];
    }
    vec![
        judged.unwrap_or_else(|| "The run was killed.".to_owned()),
        format!("Run by laconic {}: {}", run.ran_by, run.command),
    ]
}

/// The knobs that differ from the profile `course`.
pub(super) fn knobs(run: &RunSummary) -> Vec<String> {
    let told = |knob: &ChangedKnob| {
        format!("{} {} (course: {})", knob.knob, value(&knob.run), value(&knob.course))
    };
    run.knobs.iter().map(told).collect()
}

/// What a run prints at its end: the figures beside their floors, limits, and what could be saved.
pub fn summary(report: &BudgetReport) -> Vec<Block> {
    let mut blocks = incomplete(report);
    blocks.push(heading("Message budget"));
    blocks.extend(foreign::silences(report));
    blocks.push(figures(report));
    blocks.push(references(report));
    blocks.extend(limits(report));
    let is_told = |finding: &&Finding| {
        let is_found = finding.verdict == FindingVerdict::Found;
        finding.expected_saving > 0.0 || (report.program.is_some() && is_found)
    };
    let found = report.findings.iter().filter(is_told);
    let items: Vec<String> = found
        .map(|finding| {
            let saving = finding.expected_saving;
            if report.program.is_some() {
                return format!("{}. {}", finding.title, sentences(report, finding).join(" "));
            }
            format!(
                "{}: {} would save {saving:.0} messages",
                finding.title,
                changes(&finding.changes)
            )
        })
        .collect();
    if !items.is_empty() {
        let of_program = report.program.is_some();
        blocks.push(heading(if of_program { "What to fix" } else { "What could be saved" }));
        blocks.push(Block::List(items));
    }
    blocks
}

fn headline(report: &BudgetReport) -> Vec<Block> {
    let run = &report.run;
    let spent = spent(report).map(|(number, what)| format!("{number} {what}"));
    let told = |figure: &Figure| format!("{}. {}", figure.title, floor_means(figure));
    let mut lines = judged(run);
    if !run.knobs.is_empty() {
        lines.push(format!("Knobs: {}", knobs(run).join(", ")));
    }
    let mut blocks = opening(report);
    blocks.extend([
        Block::Paragraph(format!("{}.", spent.join(", "))),
        figures(report),
        Block::List(report.figures.iter().map(told).collect()),
        Block::List(lines),
    ]);
    blocks
}

/// The opening: the setup, the verdict, the cost, and the next step.
pub(super) fn opening(report: &BudgetReport) -> Vec<Block> {
    let run = &report.run;
    let lost = match run.drops {
        0.0 => String::new(),
        drops => format!(", {} of deliveries lost", percent(drops)),
    };
    let savings = report.findings.iter().map(|finding| finding.expected_saving);
    let most = savings.fold(0.0, f64::max);
    let next = if let Some(program) = &report.program {
        foreign::advice(program)
    } else if most > 0.0 {
        let share = percent(most / run.messages as f64);
        format!("the first finding says how to save {share}, and at what price")
    } else {
        "no knob would save messages".to_owned()
    };
    let (title, how) = if run.engine == "imported" {
        (run.scenario.clone(), "messages of another program".to_owned())
    } else {
        let kind = if report.program.is_some() { "program" } else { "profile" };
        let how = format!("{} engine, {} timing, {kind} {}", run.engine, run.timing, run.profile);
        (format!("{}, seed {}", run.scenario, run.seed), how)
    };
    let mut blocks = vec![
        heading(&format!("Message budget of {title}")),
        Block::Paragraph(format!("{} replicas, {how}{lost}.", run.replicas)),
        Block::Paragraph(format!(
            "{}: {} answered, {}; {next}.",
            capital(&verdict(run)),
            counted(run.puts + run.reads, "request", "requests"),
            cost(report)
        )),
    ];
    blocks.extend(foreign::silences(report));
    blocks
}

/// The run's totals, each with its label.
pub(super) fn spent(report: &BudgetReport) -> [(String, &'static str); 9] {
    let run = &report.run;
    let median_ms = report.latency.first().map(|row| number(row.total.p50_us as f64 / 1e3, 3));
    let of = |value, one, many| (count(value), if value == 1 { one } else { many });
    [
        of(run.messages, "message", "messages"),
        (bytes(run.bytes), "sent"),
        of(run.puts, "put", "puts"),
        of(run.reads, "read", "reads"),
        of(run.batches, "batch", "batches"),
        of(run.elections, "election won", "elections won"),
        (median_ms.map_or("unknown".to_owned(), |ms| format!("{ms} ms")), "median latency"),
        (time(run.leaderless_us as f64), "without a leader"),
        (time(run.duration_us as f64), "in total"),
    ]
}

fn accounting(report: &BudgetReport) -> Vec<Block> {
    let Accounting { sent, counted, unread, lost, faults } = &report.books;
    let [sent, counted, unread, lost] = [sent, counted, unread, lost].map(|number| count(*number));
    let verdict = if faults.is_empty() { "The counts match." } else { "The counts do not match:" };
    let mut blocks = vec![
        heading("Message accounting"),
        Block::Paragraph(format!(
            "The replicas' records are checked against the simulator's own count: {sent} sent = \
             {counted} counted + {unread} unread in its sockets + {lost} lost by the kernel. \
             {verdict}"
        )),
    ];
    if !faults.is_empty() {
        blocks.push(Block::List(faults.clone()));
    }
    blocks
}

fn figures(report: &BudgetReport) -> Block {
    // Where the knobs themselves keep f idle watchers, both floors are one.
    let differ = report.figures.iter().any(|figure| figure.watched_floor != figure.floor);
    let shown = if differ { 5 } else { 4 };
    let rows = report.figures.iter().map(|figure| {
        let cells = [
            figure.title.to_owned(),
            or_dash(figure.value),
            or_dash(figure.floor),
            or_dash(figure.ratio),
            or_dash(figure.watched_floor),
        ];
        cells[..shown].to_vec()
    });
    table(&["figure", "seen", "floor", "ratio", "watchers"][..shown], 1, rows.collect())
}

/// What a figure's floor assumes, and what the run spent beyond it.
pub(super) fn floor_means(figure: &Figure) -> String {
    if figure.value.is_none() {
        return "Too little data to say.".to_owned();
    }
    let excess = figure.excess.iter();
    let excess: Vec<String> =
        excess.map(|share| format!("{} {:+.2}", spaced(share.cause), share.value)).collect();
    let beyond =
        if excess.is_empty() { String::new() } else { format!(" Excess: {}.", excess.join(", ")) };
    format!("Floor: {}.{beyond}", figure.floor_means)
}

fn from_the_floor(report: &BudgetReport) -> Vec<Block> {
    let premise = |each: &Reference| format!("{}: {}", capital(&each.title), each.premise);
    vec![
        heading("From the theoretical minimum (floor) to textbook Raft"),
        references(report),
        Block::List(report.references.iter().map(premise).collect()),
    ]
}

fn references(report: &BudgetReport) -> Block {
    let run = &report.run;
    let all = run.messages as f64;
    let mut rows = Vec::new();
    let mut bars = Vec::new();
    for reference in &report.references {
        rows.push(vec![
            reference.title.clone(),
            number(reference.messages, 0),
            or_dash(reference.per_put),
            or_dash(reference.ratio),
        ]);
        bars.push(reference.messages);
    }
    let per_put = (run.puts > 0).then(|| all / run.puts as f64);
    rows.push(vec!["this run".to_owned(), count(run.messages), or_dash(per_put), two(1.0)]);
    bars.push(all);
    Block::Table(Table {
        head: vec!["the same puts", "messages", "per put", "run / this"],
        rows,
        left: 1,
        bars: Some(bars),
    })
}

fn limits(report: &BudgetReport) -> Vec<Block> {
    if report.limits.is_empty() {
        return Vec::new();
    }
    let rows = report.limits.iter().map(|limit| {
        let verdict = match (limit.exceeded, limit.spent) {
            (true, _) => "EXCEEDED",
            (false, Some(_)) => "kept",
            (false, None) => "too little data",
        };
        vec![
            limit_in_words(limit.name),
            limit.stated_by.to_owned(),
            verdict.to_owned(),
            limit.spent.map_or("-".to_owned(), |spent| limited(limit.name, spent)),
            limited(limit.name, limit.allowed),
        ]
    });
    let head = ["budget", "stated by", "verdict", "spent", "allowed"];
    vec![heading("Budget"), table(&head, 3, rows.collect())]
}

/// Changes of knobs as text: `fan_out thrifty → chain`.
pub fn changes(changes: &[Change]) -> String {
    let one = |change: &Change| {
        format!("{} {} → {}", change.knob, value(&change.from), value(&change.to))
    };
    changes.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Headings for the findings without a saving.
pub(super) const WITHOUT_SAVING: [(FindingVerdict, &str); 2] = [
    (FindingVerdict::Nothing, "Checked, with nothing to save"),
    (FindingVerdict::TooLittle, "Too little data to say"),
];

/// The findings with this verdict.
pub(super) fn findings_with(
    report: &BudgetReport,
    verdict: FindingVerdict,
) -> impl Iterator<Item = &Finding> {
    report.findings.iter().filter(move |finding| finding.verdict == verdict)
}

/// A finding's summary, its numbers, and the suggested change.
pub(super) fn sentences(report: &BudgetReport, finding: &Finding) -> Vec<String> {
    let numbers = finding.numbers.iter();
    let numbers: Vec<String> =
        numbers.map(|number| format!("{}: {}", limit_in_words(number.name), number.text)).collect();
    let saving = finding.expected_saving;
    if report.program.is_some() {
        return foreign::sentences(report, finding);
    }
    let turn = if let Some(advice) = &finding.advice {
        advice.clone()
    } else if finding.changes.is_empty() {
        "No knob saves messages here.".to_owned()
    } else {
        let share = percent(saving / report.run.messages.max(1) as f64);
        let saving = number(saving, 0);
        format!("Change {}: saves about {saving} messages ({share}).", changes(&finding.changes))
    };
    let numbers = (!numbers.is_empty()).then(|| format!("{}.", capital(&numbers.join("; "))));
    [Some(finding.summary.clone()), numbers, Some(turn)].into_iter().flatten().collect()
}

fn findings(report: &BudgetReport) -> Vec<Block> {
    let told =
        |finding: &Finding| format!("{}. {}", finding.title, sentences(report, finding).join(" "));
    let found = findings_with(report, FindingVerdict::Found).map(told).collect();
    let mut blocks = vec![heading("Findings"), Block::List(found)];
    for (verdict, words) in WITHOUT_SAVING {
        let titles: Vec<&str> =
            findings_with(report, verdict).map(|finding| finding.title).collect();
        if !titles.is_empty() {
            blocks.push(Block::Paragraph(format!("{words}: {}.", titles.join("; "))));
        }
    }
    blocks
}

/// The results of the reruns.
fn verification(report: &BudgetReport) -> Vec<Block> {
    let Some(verification) = &report.verification else {
        return Vec::new();
    };
    let Verification { seeds, messages, p50_latency_us, passed, rows, recommended } = verification;
    let first = seeds.first().copied().unwrap_or_default();
    let mut blocks = vec![
        heading("Verified by rerun"),
        Block::Paragraph(format!(
            "{} runs in virtual time, starting at seed {first}. Unchanged: {} messages, median \
             latency {}, {passed} passed. Messages saved per run:",
            seeds.len(),
            spread(messages, |messages| number(messages, 0)),
            spread(p50_latency_us, time)
        )),
    ];
    let cells = rows.iter().map(|row| {
        vec![
            row.name.to_owned(),
            format!("{:.0}", row.expected.mean),
            format!("{:.0}", row.seen.mean),
            format!("{:.0}..{:.0}", row.seen.least, row.seen.most),
            or_dash(row.seen_of_expected),
            format!("{:.0}", row.p50_latency_us.mean),
            row.passed.to_string(),
        ]
    });
    let head = ["finding", "expected", "seen", "min..max", "ratio", "p50, µs", "passed"];
    blocks.push(table(&head, 1, cells.collect()));
    blocks.push(Block::Paragraph(recommendation(verification, recommended.as_ref())));
    blocks.extend(rows.iter().filter(|row| !row.failed_checks.is_empty()).map(failures));
    let turned = rows.iter().map(|row| format!("{}: {}", row.name, changes(&row.changes)));
    blocks.push(Block::List(turned.collect()));
    let nothing = report.findings.iter().filter(|finding| finding.changes.is_empty()).count();
    blocks.push(Block::Paragraph(format!("The other {nothing} findings expect to save 0.")));
    blocks
}

/// Which knobs to turn, in words. Only changes with which the runs pass are named.
fn recommendation(verification: &Verification, recommended: Option<&Recommendation>) -> String {
    let Some(Recommendation { row, .. }) = recommended else {
        return "Recommended: nothing. No change saves messages and passes as many runs."
            .to_owned();
    };
    let (before, saved) = (verification.messages.mean, row.seen.mean);
    format!(
        "Recommended: {}. It saves {saved:.0} of {before:.0} messages ({:.1} %); {} of {} pass; \
         median latency {} instead of {}.",
        changes(&row.changes),
        saved * 100.0 / before.max(1.0),
        row.passed,
        counted(verification.seeds.len() as u64, "run", "runs"),
        time(row.p50_latency_us.mean),
        time(verification.p50_latency_us.mean)
    )
}

/// Why a change is not recommended.
fn failures(row: &VerifiedRow) -> Block {
    let checks = row.failed_checks.iter();
    let checks: Vec<String> = checks
        .map(|check| {
            format!("{} in {}", failed_check(check.name), counted(check.runs, "run", "runs"))
        })
        .collect();
    Block::Paragraph(format!("{} fails: {}.", row.name, checks.join(", ")))
}

fn spread(spread: &Spread, told: fn(f64) -> String) -> String {
    format!("{} ({} to {})", told(spread.mean), told(spread.least), told(spread.most))
}
