//! The analysis of a run: one fold over its records, and the report made from it.

use laconic_model::faults::AppliedFault;
use laconic_model::run_info::{ChangedKnob, EXTERNAL_ENGINE, RunInfo};
use laconic_raft::{Cause, Deposed, Event, Index, Member, MemberSet, Micros};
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
use super::knobs::longest_heartbeat_us;
use super::latency::Requests;
use super::leaderships::Leaderships;
use super::ledger::{Delivery, Ledger};
use super::outages;
use super::outages::event_of;
use super::phases::Phases;
use super::premise;
use super::report::spent;
use super::report::{
    Accounting, BudgetReport, DecisionRow, EventRow, LinkRow, RequestStory, RunSummary, SCHEMA,
};
use super::run_data::{OwnFloor, RunData};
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
}

impl Analysis {
    /// An analysis of the run that `info` describes.
    pub fn new(info: RunInfo) -> Analysis {
        let replicas = info.replicas;
        let longer_us = longest_heartbeat_us(&info.tuning);
        Analysis {
            phases: Phases::new(replicas),
            ledger: Ledger::new(replicas, MAX_MESSAGES_KEPT),
            leaderships: Leaderships::new(replicas),
            requests: Requests::new(replicas),
            evidence: Evidence::new(replicas, &info.tuning, longer_us),
            events: Vec::new(),
            decisions: Decisions::new(),
            answered: FxHashMap::default(),
            puts: 0,
            reads: 0,
            idle: IdleTimes::new(replicas, premise::detection(&info.tuning)),
            newest: Micros(0),
            answers: Excerpt::new(MAX_MESSAGES_KEPT),
            coming: Vec::new(),
            disks: Disks::default(),
            program: None,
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

    /// Replaces the provisional run description after the last record. Returns `None` if the final
    /// detection time is shorter than the provisional one, because idle times are missing then.
    pub fn settle(self, info: RunInfo, program: Program) -> Option<Analysis> {
        let is_known = premise::detection(&info.tuning) >= premise::detection(&self.info.tuning);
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

        // A new leader may answer a put again (rule R3), so each index counts only once.
        let word = self.answered.entry(index / 64).or_default();
        let bit = 1 << (index % 64);
        if *word & bit == 0 {
            self.puts += 1;
        }
        *word |= bit;
    }

    fn add_event(&mut self, at: Micros, kind: &'static str, member: Option<Member>, text: String) {
        if self.events.len() < MAX_EVENTS {
            let member = member.map(|member| member.0);
            self.events.push(EventRow { at_us: at.0, kind, member, text });
            self.ledger.on_event();
            self.answers.on_event();
        }
    }

    fn on_event(&mut self, record: &Record) {
        let (at, source) = (record.at, record.source);
        while let Some(fault) = self.coming.pop_if(|fault| fault.at_us <= at.0) {
            self.add_event(Micros(fault.at_us), fault.kind, fault.member.map(Member), fault.text);
        }

        match record.fact {
            Fact::State(Event::BecameLeader { term, .. }) => {
                let text = format!("{source} leads term {term}");
                self.add_event(at, "leader", Some(source), text);
            }
            Fact::State(Event::SteppedDown { term, reason: Deposed::Silent }) => {
                let text = format!("{source} fell silent; it led term {term}");
                self.add_event(at, "silent", Some(source), text);
            }
            Fact::State(Event::SteppedDown { term, reason }) => {
                let why = reason.name();
                let text = format!("{source} stepped down in term {term} ({why})");
                self.add_event(at, "stepped_down", Some(source), text);
            }
            // All replicas are retuned at once, so report one event.
            Fact::Retuned { .. } => {
                let mut latest = self.events.iter().rev().take_while(|event| event.at_us == at.0);
                if !latest.any(|event| event.kind == "retuned") {
                    self.add_event(at, "retuned", None, "the replicas were retuned".to_owned());
                }
            }
            Fact::Killed { member, by_itself: false } => {
                let text = format!("{member} was killed");
                self.add_event(at, "killed", Some(member), text);
            }
            Fact::Began { life, .. } if life > 1 => {
                self.add_event(at, "began", Some(source), format!("{source} restarted"));
            }
            Fact::Killed { member, by_itself: true } => {
                let text = format!("{member} exited");
                self.add_event(at, "ended", Some(member), text);
            }
            Fact::Partitioned { majority: MemberSet::EMPTY } => {
                self.add_event(at, "healed", None, "the partition ended".to_owned());
            }
            Fact::Partitioned { majority } => {
                let side: Vec<String> = majority.iter().map(|member| member.to_string()).collect();
                let text = format!("{} cut off from the others", side.join(" "));
                self.add_event(at, "partitioned", None, text);
            }
            _ => {}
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

        // Without a simulator's records, a loss shows only as a message that nobody has read.
        let is_external = self.info.engine == EXTERNAL_ENGINE;
        let lost = if is_external { Fate::UnreadByReceiver } else { Fate::Dropped };
        let dropped = ledger.count(|cell| cell.fate == lost);
        let counted = ledger.count(|cell| cell.fate.is_counted());

        let led = self.leaderships.finish(end);
        let a_batch = figures::messages_per_batch(&ledger, &led);
        let gathered = RunData {
            floor: OwnFloor::of(&self.info, &led),
            linger: figures::linger(&self.info.tuning, &led, a_batch),
            led,
            evidence: self.evidence,
            puts: self.puts,
            reads: self.reads,
            idle: self.idle.finish(end, premise::detection(&self.info.tuning)),
            loss: dropped as f64 / counted.max(1) as f64,
            ledger,
            latency,
            disks: self.disks,
            info: self.info,
        };

        let (answers, _) = self.answers.finish();
        let (events, decisions) = (self.events, self.decisions.finish());
        let parts = Parts {
            durations,
            leaderless,
            story,
            events,
            decisions,
            answers,
            problems,
            // These have no records.
            others: self.program.as_ref().map(Program::others),
        };

        let mut report = gathered.report(end, parts);
        outages::note_pauses(&mut report, requests);
        match self.program {
            Some(program) => foreign::report(report, program),
            None if is_external => external::report(report),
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
            self.leaderships.record(record, self.info.replicas);
        }
        let delivery = self.ledger.record(record, self.phases.now());
        if !is_from_replica {
            return;
        }

        self.decisions.record(record);
        self.disks.record(record, self.leaderships.led_by(record.source).is_some());
        if record.fact.begins_step() {
            self.requests.begin_step(record.source);
        }

        // Most of the evidence is for findings about our own knobs.
        let has_knobs = self.program.is_none();
        match &delivery {
            Some(Delivery::Received(hop)) => {
                self.leaderships.on_delivery(hop);
                if has_knobs {
                    self.evidence.on_delivery(hop, &self.leaderships);
                } else {
                    self.evidence.note_way(hop);
                }
                self.requests.on_delivery(hop);
            }
            Some(Delivery::SentFor(hop)) if has_knobs => self.evidence.on_sent_for(hop),
            _ => {}
        }

        if has_knobs || matches!(record.fact, Fact::State(_)) {
            self.evidence.record(record, &self.phases);
        }
        self.requests.record(record, &self.leaderships);
        if let Fact::Answered { outcome, index, .. } = record.fact {
            self.answers.push((record.at.0, record.source.0, outcome == AnswerKind::Ok));
            self.on_answered(outcome, index);
        }
    }
}

/// Results that go into the report unchanged.
struct Parts {
    durations: [Micros; 5],
    leaderless: Micros,
    story: Option<RequestStory>,
    events: Vec<EventRow>,
    decisions: (Vec<DecisionRow>, u64),
    answers: Vec<(u64, u8, bool)>,
    problems: Vec<String>,
    /// The number of non-Raft messages of another program.
    others: Option<u64>,
}

impl RunData {
    fn report(self, end: Micros, parts: Parts) -> BudgetReport {
        let Parts { durations, leaderless, story, events, answers, problems, .. } = parts;
        let (decisions, decisions_left_out) = parts.decisions;
        let all = self.ledger.sum(|_| true);
        let books = self.accounting(all.count + parts.others.unwrap_or_default());
        let figures = figures::figures(&self);

        // The findings about another program are made when it is imported.
        let is_ours = parts.others.is_none();
        let mut findings = if is_ours { findings::findings(&self) } else { Vec::new() };
        let spent = spent(&figures, &self.latency, leaderless.0);
        let limits: Vec<_> =
            self.info.limits.iter().flat_map(|(by, limits)| limits.rows(*by, &spent)).collect();
        findings.push(findings::exceeded(&limits));

        let space_time = space_time(&self.ledger, answers);
        BudgetReport {
            schema: SCHEMA,
            laconic_version: env!("CARGO_PKG_VERSION"),
            run: self.summary(end, leaderless, problems),
            figures,
            references: figures::references(&self),
            table: figures::table(&self),
            books,
            phases: figures::phases(&self, &durations),
            fates: figures::fates(&self),
            causes: Cause::ALL.map(Cause::name).to_vec(),
            seconds: self.ledger.seconds.rows.iter().map(|row| row.to_vec()).collect(),
            seconds_each: self.ledger.seconds.each,
            links: self.links(),
            events,
            decisions,
            decisions_left_out,
            story,
            trade_off: figures::trade_off(&self),
            linger: self.linger,
            latency: self.latency,
            findings,
            limits,
            space_time,
            verification: None,
            model: None,
            program: None,
        }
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
            knobs: ChangedKnob::all_of(&facts.tuning),
            problems,
        }
    }

    fn accounting(&self, sent: u64) -> Accounting {
        use Fate::{LostInSocket, UnreadBySimulator};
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

    fn links(&self) -> Vec<LinkRow> {
        let replicas = self.info.replicas as u8;
        let mut rows = Vec::new();
        for from in 0..replicas {
            for to in (0..replicas).filter(|to| *to != from) {
                rows.push(self.link(from, to));
            }
        }
        rows
    }

    /// The messages from one rank to another, by their fates.
    fn link(&self, from: u8, to: u8) -> LinkRow {
        let mut row =
            LinkRow { from, to, sent: 0, bytes: 0, counted: 0, unread: 0, lost: 0, received: 0 };
        for (cell, tally) in &self.ledger.cells {
            if (cell.from.0, cell.to.0) != (from, to) {
                continue;
            }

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
        row
    }
}
