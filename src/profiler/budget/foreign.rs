//! Adapts a report to another program. The findings address its author and name none of our
//! settings.

use laconic_model::observation::UNKNOWN_CAUSE;
use laconic_raft::Member;
use laconic_records::archive::{Program, Symptom, Unknown};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, counted, number, percent, spaced, time};
use serde_json::Value;

use super::figures::drop_impossible_floors;
use super::report::{BudgetReport, CauseShare, EventRow, Finding, Model, ModelRow, TableRow};

/// The report of a run whose replicas are `program`. If it `begins_with_leader`, no candidacy came
/// before its first leader.
pub(super) fn report(
    mut report: BudgetReport,
    program: Program,
    begins_with_leader: bool,
) -> BudgetReport {
    let symptoms = program.symptoms.iter().map(finding);
    report.findings.splice(0..0, symptoms);
    if !is_complete(&report) {
        // The findings were made from all messages, and their savings would be absurd shares.
        report.findings.clear();
    }
    if report.run.engine == "imported" {
        // The course's minimum does not apply to an imported run.
        report.references.retain(|reference| reference.name != "floor_simulator");
    }
    // A floor assumes timers, which are only estimated here.
    drop_impossible_floors(&mut report);
    report.run.messages += program.others();
    count_per_commit(&mut report, program.others());
    report.run.bytes += program.others_bytes.values().sum::<u64>();
    report.run.settings.clear();
    report.run.command.clone_from(&program.command);
    let all = report.run.messages.max(1) as f64;
    report.table.iter_mut().for_each(|row| row.share = row.count as f64 / all);
    report.table.extend(program.others.iter().map(|(name, count)| TableRow {
        kind: "other",
        why: name.clone(),
        words: format!("called {name}"),
        form: "own",
        cause: UNKNOWN_CAUSE,
        count: *count,
        bytes: program.others_bytes.get(name).copied().unwrap_or_default(),
        share: *count as f64 / all,
        per_put: (report.run.puts > 0).then(|| *count as f64 / report.run.puts as f64),
    }));
    for others in &program.others_by_link {
        for row in report.links.iter_mut().filter(|row| (row.from, row.to) == others.link) {
            row.sent += others.messages;
            row.received += others.messages;
            row.bytes += others.bytes;
        }
    }

    if program.is_captured() {
        report.linger.clear();
        report.story = None;
        if begins_with_leader {
            drop_first_election(&mut report);
        }
    }
    report.program = Some(program);
    if is_unknown(&report, Unknown::Batches) {
        drop_batches(&mut report);
    }
    report
}

/// The first leader was elected before the capture began.
fn drop_first_election(report: &mut BudgetReport) {
    let Some(first) = report.events.iter().position(|event| event.kind == "leader") else { return };
    let seen_at_us = report.events.remove(first).at_us;
    report.run.elections -= 1;
    report.run.leaderless_us = report.run.leaderless_us.saturating_sub(seen_at_us);
}

/// Whether the input of the run can show the report's part with this `id`.
pub(super) fn can_show(report: &BudgetReport, id: &str) -> bool {
    match id {
        // No simulator has counted the messages of an import, so only a damaged run fails this.
        "books" if report.run.engine == "imported" => !report.books.faults.is_empty(),
        "references" | "fates" | "trade_off" | "latency" => {
            !report.program.as_ref().is_some_and(Program::is_captured)
        }
        _ => true,
    }
}

/// Whether the input of an imported run has left `what` unknown.
pub fn is_unknown(report: &BudgetReport, what: Unknown) -> bool {
    report.program.as_ref().is_some_and(|program| program.unknown.contains(&what))
}

/// `figure`, or a word in its place if `what` is unknown.
pub(super) fn if_known(report: &BudgetReport, what: Unknown, figure: String) -> String {
    if is_unknown(report, what) { "unknown".to_owned() } else { figure }
}

/// Removes all that is computed from the batches.
fn drop_batches(report: &mut BudgetReport) {
    let per_commit = &mut report.figures[0];
    per_commit.drop_floor();
    per_commit.excess.clear();
    per_commit.floor_means = "too little data to say".to_owned();
    report.references.clear();
    report.linger.clear();
    report.latency.iter_mut().for_each(|row| row.stages.clear());
    report.story = None;
}

/// Sets each count that the input has left unknown to `null` in `json`, which is this `report`.
pub fn mark_unknown(report: &BudgetReport, json: &mut Value) {
    let counts =
        [(Unknown::Puts, "puts"), (Unknown::Batches, "batches"), (Unknown::Bytes, "bytes")];
    for (_, key) in counts.into_iter().filter(|(what, _)| is_unknown(report, *what)) {
        json["run"][key] = Value::Null;
    }
    if is_unknown(report, Unknown::Bytes) {
        for table in ["table", "fates", "links"] {
            let rows = json[table].as_array_mut().into_iter().flatten();
            rows.for_each(|row| row["bytes"] = Value::Null);
        }
    }
}

/// Whether the records have the messages that were counted, or nearly all of them.
fn is_complete(report: &BudgetReport) -> bool {
    report.books.sent * 10 >= report.books.counted * 9
}

/// Adds the messages that are not part of Raft to the messages per commit, and to the ratios.
fn count_per_commit(report: &mut BudgetReport, others: u64) {
    let all = report.run.messages as f64;
    for reference in &mut report.references {
        reference.ratio = reference.ratio.map(|_| all / reference.messages);
    }

    let per_commit = others as f64 / report.run.puts.max(1) as f64;
    let figure = &mut report.figures[0];
    if let Some(value) = &mut figure.value {
        *value += per_commit;
        figure.ratio = figure.ratio.and(figure.floor).map(|floor| *value / floor);
    }
    if others > 0 && !figure.excess.is_empty() {
        figure.excess.push(CauseShare { cause: UNKNOWN_CAUSE, value: per_commit });
    }
}

fn finding(symptom: &Symptom) -> Finding {
    let Symptom { disease, what, example, change, saving } = symptom;
    let summary = [what.clone()].into_iter().chain(example.clone()).chain([change.clone()]);
    Finding {
        name: disease.name(),
        title: disease.title(),
        expected_saving: *saving as f64,
        ..Finding::noted(summary.collect::<Vec<_>>().join(" "))
    }
}

/// The maximum number of leader silences that are listed.
const MAX_SILENCES: usize = 3;

/// When leaders fell silent, and how long there was no leader.
pub(super) fn silences(report: &BudgetReport) -> Vec<Block> {
    let names = report.program.iter().flat_map(|program| &program.names).collect::<Vec<_>>();
    let name = |event: &EventRow| {
        let rank = event.member.unwrap_or_default();
        names
            .get(usize::from(rank))
            .map_or_else(|| Member(rank).to_string(), |name| (*name).clone())
    };
    let silent = || report.events.iter().filter(|event| event.kind == "silent");
    let tell = |event: &EventRow| {
        let begin =
            format!("At {} the leader {} fell silent.", time(event.at_us as f64), name(event));
        let is_next = |next: &&EventRow| next.kind == "leader" && next.at_us >= event.at_us;
        match report.events.iter().find(is_next) {
            Some(next) => {
                let gap = time((next.at_us - event.at_us) as f64);
                format!("{begin} There was no leader for {gap}, until {} took over.", name(next))
            }
            None => format!("{begin} There was no leader after that."),
        }
    };
    let mut told: Vec<String> = silent().take(MAX_SILENCES).map(tell).collect();
    let more = silent().count().saturating_sub(MAX_SILENCES);
    if more > 0 {
        told.push(format!("That happened {} more.", counted(more as u64, "time", "times")));
    }
    if told.is_empty() { Vec::new() } else { vec![Block::Paragraph(told.join(" "))] }
}

/// With fewer puts, most checks of a program cannot find anything.
const MIN_PUTS: u64 = 10;

/// What a reader is to do next, as the end of a sentence.
pub(super) fn advice(report: &BudgetReport, program: &Program) -> String {
    match report.findings.first().filter(|_| !program.symptoms.is_empty()) {
        _ if !is_complete(report) => "advice needs all records".to_owned(),
        None if !program.missing.is_empty() => "too much is missing for advice".to_owned(),
        None if report.run.puts < MIN_PUTS => "there are too few puts for advice".to_owned(),
        None => "none of the mistakes that Laconic looks for was seen".to_owned(),
        Some(worst) => format!("look at this first: {}", worst.title),
    }
}

/// What was found, and what it would save.
pub(super) fn sentences(report: &BudgetReport, finding: &Finding) -> Vec<String> {
    let share = percent(finding.expected_saving / report.run.messages.max(1) as f64);
    let saving = number(finding.expected_saving, 0);
    let saved = (finding.expected_saving > 0.0)
        .then(|| format!("That saves about {saving} messages ({share})."));
    [Some(finding.summary.clone()), saved].into_iter().flatten().collect()
}

/// What the same requests cost in the model, by cause.
pub(super) fn model(report: &BudgetReport) -> Vec<Block> {
    let Some(Model { one_way_us, rows }) = &report.model else {
        return Vec::new();
    };
    let sum = |of: fn(&ModelRow) -> u64| rows.iter().map(of).sum();
    let all = ModelRow { cause: "all", seen: sum(|row| row.seen), predicted: sum(|r| r.predicted) };
    let cells = |row: &ModelRow| {
        let share = row.predicted as f64 / row.seen as f64;
        let told = if row.seen == 0 { "-".to_owned() } else { percent(share) };
        vec![spaced(row.cause), count(row.seen), count(row.predicted), told]
    };
    vec![
        heading("The same requests in the model"),
        Block::Paragraph(format!(
            "In the model, Laconic's replicas behave like etcd: appends go to all followers, \
             heartbeats are unconditional, each commit is announced at once, and reads need a \
             round of messages. The one-way delay is {}.",
            time(*one_way_us as f64)
        )),
        table(
            &["cause", "seen", "model", "model / seen"],
            1,
            rows.iter().chain([&all]).map(cells).collect(),
        ),
    ]
}

/// The confidence in the inferred causes, and the program's non-Raft messages.
pub(super) fn part(report: &BudgetReport) -> Vec<Block> {
    let Some(program) = &report.program else {
        return Vec::new();
    };
    let all = program.grounds.values().sum::<u64>().max(1) as f64;
    let share = |count: u64| percent(count as f64 / all);
    let words = "The cause of a message is inferred from its content and timing.";
    let mut blocks = vec![heading("Confidence in the causes"), Block::Paragraph(words.to_owned())];
    let rows = program.grounds.iter().map(|(ground, messages)| {
        let sureness = if ground.is_sure() { "certain" } else { "likely" };
        vec![ground.words().to_owned(), sureness.to_owned(), count(*messages), share(*messages)]
    });
    blocks.push(table(&["evidence", "cause", "messages", "share"], 2, rows.collect()));
    if !program.doubts.is_empty() {
        blocks.push(Block::List(program.doubts.clone()));
    }
    if !program.names.is_empty() {
        let names = program.names.iter().zip(0..);
        let named = names.map(|(name, rank)| format!("{} is {name}", Member(rank)));
        blocks.push(Block::Paragraph(format!("{}.", named.collect::<Vec<_>>().join(", "))));
    }
    blocks
}
