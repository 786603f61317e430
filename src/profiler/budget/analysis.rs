//! The analysis of a run: one fold over its records, and the report made from it.

use std::collections::BTreeMap;

use laconic_model::faults::AppliedFault;
use laconic_model::run_info::{ChangedSetting, EXTERNAL_ENGINE, RunInfo};
use laconic_raft::{Cause, Index, Member, Micros};
use laconic_records::archive::Program;
use laconic_records::{AnswerKind, ClientRequest, Fact, Fate, Record, SIMULATOR, Sink};
use rustc_hash::FxHashMap;

use super::decisions::Decisions;
use super::disks::Disks;
use super::evidence::Evidence;
use super::excerpt::Excerpt;
use super::external;
use super::figures;
use super::findings;
use super::foreign;
use super::idle::IdleTimes;
use super::latency::Requests;
use super::leaderships::Leaderships;
use super::ledger::{Closed, Delivery, Ledger};
use super::minimum::{Minimum, Noticed, detection};
use super::outages::{self, event_of};
use super::phases::Phases;
use super::report::{
    Accounting, BudgetReport, EventRow, Figure, LimitRow, LinkRow, RunSummary, SCHEMA, spent,
};
use super::run_data::RunData;
use super::space_time::space_time;

/// How many of a run's first messages are kept one by one, for the space-time diagram.
const MAX_MESSAGES_KEPT: usize = 40_000;
/// The maximum number of elections and faults that are kept for the report.
const MAX_EVENTS: usize = 1_000;

/// The fold over a run's records, which ends in a report.
///
/// `examples/budget.rs` shows how to use it.
#[derive(Debug)]
pub struct Analysis {
    info: RunInfo,
    phases: Phases,
    ledger: Ledger,
    leaderships: Leaderships,
    requests: Requests,
    evidence: Evidence,
    events: Vec<EventRow>,
    decisions: Decisions,
    /// The indexes at which a put was answered `ok`: 64 of them to a word.
    answered: FxHashMap<Index, u64>,
    puts: u64,
    reads: u64,
    idle: IdleTimes,
    newest: Micros,
    answers: Excerpt<(u64, u8, bool)>,
    /// The faults without a record that have not begun yet, the next one last.
    coming: Vec<EventRow>,
    disks: Disks,
    program: Option<Program>,
    /// The number of clients, if they are known to be a closed loop.
    clients: Option<u64>,
}

impl Analysis {
    /// An analysis of the run that `info` describes.
    pub fn new(info: RunInfo) -> Analysis {
        let replicas = info.replicas;
        Analysis {
            phases: Phases::new(replicas),
            ledger: Ledger::new(replicas, MAX_MESSAGES_KEPT),
            leaderships: Leaderships::new(replicas),
            requests: Requests::new(replicas),
            evidence: Evidence::new(replicas, &info.tuning),
            events: Vec::new(),
            decisions: Decisions::default(),
            answered: FxHashMap::default(),
            puts: 0,
            reads: 0,
            idle: IdleTimes::new(replicas, &info.tuning),
            newest: Micros(0),
            answers: Excerpt::new(MAX_MESSAGES_KEPT),
            coming: Vec::new(),
            disks: Disks::default(),
            program: None,
            clients: None,
            info,
        }
    }

    /// Marks the run as that of another program.
    pub fn of_program(self, program: Program) -> Analysis {
        Analysis { program: Some(program), ..self }
    }

    /// Adds the run's `faults` that leave no record, in order of time.
    pub fn with_faults(self, faults: &[AppliedFault]) -> Analysis {
        Analysis { coming: faults.iter().rev().map(event_of).collect(), ..self }
    }

    /// States the number of closed-loop `clients`, if the scenario has such clients. Their requests
    /// do not show it, because the simulator sends each from a random address.
    pub fn with_clients(self, clients: Option<u64>) -> Analysis {
        Analysis { clients, ..self }
    }

    /// Replaces the provisional run description after the last record. Returns `None` if the final
    /// detection time is shorter than the provisional one, because idle times are missing then.
    pub fn settle(self, info: RunInfo, program: Program) -> Option<Analysis> {
        let is_known = detection(&info.tuning) >= detection(&self.info.tuning);
        is_known.then_some(Analysis { info, program: Some(program), ..self })
    }

    /// Whether a record names only replicas of this run.
    fn is_of_run(&self, record: &Record) -> bool {
        let replicas = self.info.replicas;
        let known = |member: Member| member.rank() < replicas;
        if !known(record.source) && record.source != SIMULATOR {
            return false;
        }

        match record.fact {
            Fact::Routed { from, to, .. } => known(from) && known(to),
            Fact::Received { from, .. } => known(from),
            Fact::Killed { member, .. } => known(member),
            _ => true,
        }
    }

    fn on_answered(&mut self, outcome: AnswerKind, index: Index) {
        if outcome != AnswerKind::Ok {
            return;
        }
        if index == 0 {
            self.reads += 1;
            return;
        }

        // A new leader may answer a put again (rule R3), so each index counts only once. But
        // another program may lose an entry, and give its index to the next put.
        let has_only_first_answers = self.program.is_some() && self.info.engine == "real";
        let word = self.answered.entry(index / 64).or_default();
        let bit = 1 << (index % 64);
        if *word & bit == 0 || has_only_first_answers {
            self.puts += 1;
        }
        *word |= bit;
    }

    fn add_event(&mut self, event: EventRow) {
        // All replicas are retuned at once, so report one event.
        let mut latest = self.events.iter().rev().take_while(|other| other.at_us == event.at_us);
        let is_repeated = event.kind == "retuned" && latest.any(|other| *other == event);
        if self.events.len() < MAX_EVENTS && !is_repeated {
            self.events.push(event);
            self.ledger.on_event();
            self.answers.on_event();
        }
    }

    fn on_event(&mut self, record: &Record) {
        while let Some(fault) = self.coming.pop_if(|fault| fault.at_us <= record.at.0) {
            self.add_event(fault);
        }
        if let Some(event) = outages::event_in(record) {
            self.add_event(event);
        }
    }

    /// Processes all `records` of a run. They may come in the order in which they were recorded.
    pub fn take_in(&mut self, mut records: Vec<Record>) {
        records.sort_by_key(|record| (record.at, record.source));
        for record in &records {
            self.record(record);
        }
    }

    /// The report. `requests` is what the clients saw, `problems` what could not be read.
    pub fn finish(mut self, requests: &[ClientRequest], mut problems: Vec<String>) -> BudgetReport {
        let end = self.info.ended_at.max(self.newest);
        let (durations, leaderless) = self.phases.finish(end);
        let (latency, story, untraced) = self.requests.finish(requests, &self.disks);
        if untraced > 0 {
            problems.push(format!("{untraced} answered requests have no records of their answer"));
        }
        self.disks.on_requests(requests);
        self.evidence.finish(end);
        let ledger = self.ledger.finish();

        let led = self.leaderships.finish(end);
        let a_batch = figures::messages_per_batch(&ledger, &led);
        let noticed = Noticed::of(&self.info.tuning, self.program.as_ref());
        let fastest_way = self.evidence.fastest_way.unwrap_or_default();
        let begins_with_leader = self.evidence.begins_with_leader;
        let run = RunData {
            minimum: Minimum::of(&self.info, &led, requests, self.clients, fastest_way, noticed),
            linger: figures::linger(&self.info.tuning, &led, a_batch),
            led,
            evidence: self.evidence,
            puts: self.puts,
            reads: self.reads,
            idle: self.idle.finish(end, detection(&self.info.tuning)),
            loss: loss(&self.info, &ledger),
            ledger,
            latency,
            disks: self.disks,
            info: self.info,
        };

        let figures = figures::figures(&run);
        let limits = run.limits(&figures, leaderless);
        // The findings about another program are made when it is imported.
        let mut findings = if self.program.is_none() { findings::findings(&run) } else { vec![] };
        findings.push(findings::exceeded(&limits));

        let (decisions, decisions_left_out) = self.decisions.finish();
        let mut report = BudgetReport {
            schema: SCHEMA,
            laconic_version: env!("CARGO_PKG_VERSION"),
            run: run.summary(end, leaderless, problems),
            figures,
            references: figures::references(&run),
            table: figures::table(&run),
            books: run.accounting(self.program.as_ref()),
            phases: figures::phases(&run, &durations),
            fates: figures::fates(&run),
            causes: Cause::ALL.map(Cause::name).to_vec(),
            seconds: run.ledger.seconds.rows.iter().map(|row| row.to_vec()).collect(),
            seconds_each: run.ledger.seconds.each,
            links: run.links(),
            events: self.events,
            decisions,
            decisions_left_out,
            story,
            trade_off: figures::trade_off(&run),
            space_time: space_time(&run.ledger, self.answers.finish().0),
            linger: run.linger,
            latency: run.latency,
            findings,
            limits,
            verification: None,
            model: None,
            program: None,
        };
        outages::note_pauses(&mut report, requests);
        match self.program {
            Some(program) => foreign::report(report, program, begins_with_leader),
            None if external::is_external(&report.run) => external::report(report),
            None => report,
        }
    }
}

impl Sink for Analysis {
    fn record(&mut self, record: &Record) {
        if !self.is_of_run(record) {
            return;
        }

        self.newest = self.newest.max(record.at);
        self.phases.record(record);
        self.idle.record(record, self.phases.now());
        self.on_event(record);

        let is_from_replica = record.source != SIMULATOR;
        let is_fault = matches!(record.fact, Fact::Killed { .. } | Fact::Partitioned { .. });
        if is_from_replica || is_fault {
            self.leaderships.record(record);
        }
        let delivery = self.ledger.record(record, self.phases.now());
        if !is_from_replica {
            return;
        }

        self.decisions.record(record);
        self.disks.record(record);
        if record.fact.begins_step() {
            self.requests.begin_step(record.source);
        }

        // Most of the evidence is for findings about our own settings.
        let has_settings = self.program.is_none();
        match &delivery {
            Some(Delivery::Received(hop)) => {
                self.leaderships.on_delivery(hop);
                if has_settings {
                    self.evidence.on_delivery(hop, &self.leaderships);
                } else {
                    self.evidence.note_way(hop);
                }
                self.requests.on_delivery(hop);
            }
            Some(Delivery::SentFor(hop)) if has_settings => self.evidence.on_sent_for(hop),
            _ => {}
        }

        if has_settings || matches!(record.fact, Fact::State(_)) {
            self.evidence.record(record, &self.phases);
        }
        self.requests.record(record, &self.leaderships);
        if let Fact::Answered { outcome, index, .. } = record.fact {
            self.answers.push((record.at.0, record.source.0, outcome == AnswerKind::Ok));
            self.on_answered(outcome, index);
        }
    }
}

/// The share of the messages that were lost at random.
fn loss(info: &RunInfo, ledger: &Closed) -> f64 {
    // Without a simulator's records, a loss shows only as a message that nobody has read.
    let lost = if info.engine == EXTERNAL_ENGINE { Fate::UnreadByReceiver } else { Fate::Dropped };
    let counted = ledger.count(|cell| cell.fate.is_counted());
    ledger.count(|cell| cell.fate == lost) as f64 / counted.max(1) as f64
}

impl RunData {
    fn limits(&self, figures: &[Figure], leaderless: Micros) -> Vec<LimitRow> {
        let spent = spent(figures, &self.latency, leaderless.0);
        self.info.limits.iter().flat_map(|(by, limits)| limits.rows(*by, &spent)).collect()
    }

    fn summary(&self, end: Micros, leaderless: Micros, problems: Vec<String>) -> RunSummary {
        let all = self.ledger.sum(|_| true);
        let facts = &self.info;
        RunSummary {
            scenario: facts.scenario.clone(),
            seed: facts.seed,
            engine: facts.engine.clone(),
            timing: facts.timing.clone(),
            profile: facts.profile.clone(),
            replicas: facts.replicas,
            duration_us: end.0,
            drops: facts.drops,
            messages: all.count,
            bytes: all.bytes,
            puts: self.puts,
            reads: self.reads,
            batches: self.led.batches.len() as u64,
            elections: self.evidence.elections,
            leaderless_us: leaderless.0,
            verdict: facts.verdict.clone(),
            command: facts.command(),
            ran_by: facts.ran_by.clone(),
            settings: ChangedSetting::all_of(&facts.tuning),
            problems,
        }
    }

    fn accounting(&self, program: Option<&Program>) -> Accounting {
        use Fate::{LostInSocket, UnreadBySimulator};
        // Another program's messages that are not part of Raft have no records.
        let sent = self.ledger.count(|_| true) + program.map_or(0, Program::others);
        let unread = self.ledger.count(|cell| cell.fate == UnreadBySimulator);
        let lost = self.ledger.count(|cell| cell.fate == LostInSocket);
        let counted = self.info.counted;

        let mut faults = self.ledger.faults.clone();
        if sent != counted + unread + lost {
            faults.push(format!(
                "sent {sent} does not equal counted {counted} + unread {unread} + lost {lost}"
            ));
        }
        Accounting { sent, counted, unread, lost, faults }
    }

    /// The messages from each rank to each other one, by their fates.
    fn links(&self) -> Vec<LinkRow> {
        let replicas = self.info.replicas as u8;
        let mut rows = BTreeMap::new();
        for from in 0..replicas {
            for to in (0..replicas).filter(|to| *to != from) {
                rows.insert((from, to), LinkRow { from, to, ..LinkRow::default() });
            }
        }

        for (cell, tally) in &self.ledger.cells {
            let Some(row) = rows.get_mut(&(cell.from.0, cell.to.0)) else { continue };
            row.sent += tally.count;
            row.bytes += tally.bytes;
            match cell.fate {
                Fate::UnreadBySimulator => row.unread += tally.count,
                Fate::LostInSocket => row.lost += tally.count,
                _ => row.counted += tally.count,
            }
            if cell.fate.is_received() {
                row.received += tally.count;
            }
        }
        rows.into_values().collect()
    }
}
