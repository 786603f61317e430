//! The figures and tables of a report, made from the run's data.

use std::collections::BTreeMap;

use laconic_model::bounds::{self, LedSpan, Wait};
use laconic_raft::{Cause, Micros, Tuning, Why};
use laconic_records::Fate;

use super::disks::Disks;
use super::idle::IdleTime;
use super::leaderships::{PastLeaderships, PutArrival};
use super::ledger::{Closed, MessageCount};
use super::minimum::{Minimum, Noticed, detection};
use super::phases::Phase;
use super::report::{
    BudgetReport, CauseShare, FateRow, Figure, LingerPoint, PhaseRow, Reference, TableRow, TradeOff,
};
use super::run_data::RunData;

/// The lingers on the curve, in microseconds.
const LINGERS_US: [u64; 9] = [0, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000];

/// The three message figures, and two storage figures if the replicas have disks.
pub fn figures(run: &RunData) -> Vec<Figure> {
    let mut figures = vec![a_commit(run), a_read(run), idle(run)];
    figures.extend(stored(&run.disks, run.puts, &run.minimum, run.info.others_needed() + 1));
    figures
}

fn figure(name: &'static str, title: &'static str, floor_means: String) -> Figure {
    Figure { name, title, floor_means, ..Figure::default() }
}

impl Figure {
    pub(super) fn drop_floor(&mut self) {
        (self.floor, self.watched_floor, self.ratio) = (None, None, None);
    }

    /// Sets the value, the floor for the run's settings, and the floor with f idle watchers.
    /// `excess` gives each cause's share of the difference between value and floor.
    fn with(mut self, value: f64, floor: f64, watched: f64, excess: impl Fn(Cause) -> f64) -> Self {
        (self.value, self.floor, self.watched_floor) = (Some(value), Some(floor), Some(watched));
        self.ratio = (floor > 0.0).then(|| value / floor);
        let shares = Cause::ALL.map(|it| CauseShare { cause: it.name(), value: excess(it) });
        self.excess = shares.into_iter().filter(|share| share.value != 0.0).collect();
        self.excess.sort_by(|one, other| other.value.total_cmp(&one.value));
        self
    }
}

fn a_commit(run: &RunData) -> Figure {
    let Minimum { batches, ref batch_limit, noticed, messages: floor, watched_messages } =
        run.minimum;
    let per_batch = run.info.others_needed() + 1;
    let means = format!(
        "the fewest batches if {batch_limit}, at {per_batch} messages each, assuming that {noticed}"
    );
    let figure = figure("messages_per_commit", "Messages per commit", means);
    if run.puts == 0 {
        return figure;
    }
    let puts = run.puts as f64;
    let replicate = (batches * per_batch).min(floor);
    let excess = |cause| {
        let least = match cause {
            Cause::Replicate => replicate,
            Cause::Heartbeat => floor - replicate,
            _ => 0,
        };
        run.ledger.charged(cause) as f64 / puts - least as f64 / puts
    };
    let all = run.messages() as f64;
    figure.with(all / puts, floor as f64 / puts, watched_messages as f64 / puts, excess)
}

fn a_read(run: &RunData) -> Figure {
    let means =
        "0, because a read can be answered under a lease that other messages renew".to_owned();
    let figure = figure("messages_per_read", "Messages per read", means);
    if run.reads == 0 {
        return figure;
    }
    let value = run.ledger.charged(Cause::Confirm) as f64 / run.reads as f64;
    figure.with(value, 0.0, 0.0, |cause| if cause == Cause::Confirm { value } else { 0.0 })
}

fn idle(run: &RunData) -> Figure {
    let title = "Idle messages per second";
    let figure = figure("idle_messages_per_second", title, run.minimum.noticed.to_string());
    let seconds: f64 = run.idle.iter().map(|time| time.to.since(time.from).as_seconds()).sum();
    if seconds == 0.0 {
        return figure;
    }
    let per_second = Cause::ALL.map(|cause| {
        run.idle.iter().map(|time| time.by_cause[cause as usize]).sum::<u64>() as f64 / seconds
    });
    let value = per_second.iter().sum();
    let watched = run.idle.iter().map(|time| idle_floor(run, time)).sum::<f64>() / seconds;
    let floor = match run.minimum.noticed {
        Noticed::Within(_) => watched,
        Noticed::AtNextRequest => 0.0,
        Noticed::Unknown => {
            let floor_means = "unknown, because no follower timed out".to_owned();
            return Figure { value: Some(value), floor_means, ..figure };
        }
    };
    let least = |cause| if cause == Cause::Heartbeat { floor } else { 0.0 };
    figure.with(value, floor, watched, |cause| per_second[cause as usize] - least(cause))
}

/// The fewest messages with which a dead leader is noticed in the idle `time`. A part of a
/// detection time counts in proportion.
fn idle_floor(run: &RunData, time: &IdleTime) -> f64 {
    let of_span = |span: &LedSpan| {
        let shared = span.to.min(time.to).since(span.from.max(time.from));
        let windows = shared.0 as f64 / detection(&run.info.tuning).0 as f64;
        windows * span.idle_messages(run.info.others_needed()) as f64
    };
    run.led.spans.iter().map(of_span).sum()
}

/// The disk cost of a commit, if the replicas have disks. A put survives the loss of any f machines
/// only if `copies` = f + 1 replicas have synced it. One sync serves a whole batch, so the floor is
/// f + 1 syncs for each of the fewest batches. The proof is the same as for messages ([`bounds`]).
fn stored(disks: &Disks, puts: u64, minimum: &Minimum, copies: u64) -> Vec<Figure> {
    if disks.syncs == 0 || puts == 0 {
        return Vec::new();
    }
    let Minimum { batches, batch_limit, .. } = minimum;
    let min_syncs = format!("each put on {copies} disks, with the fewest syncs if {batch_limit}");
    let min_bytes = format!("key and value of each put on {copies} disks, and nothing else");
    let a_commit = |figure: Figure, value: u64, floor: u64| {
        let floor = floor as f64 / puts as f64;
        figure.with(value as f64 / puts as f64, floor, floor, |_| 0.0)
    };
    let syncs = figure("syncs_per_commit", "Syncs per commit", min_syncs);
    let bytes = figure("stored_bytes_per_commit", "Bytes stored per commit", min_bytes);
    vec![
        a_commit(syncs, disks.syncs, copies * batches),
        a_commit(bytes, disks.bytes, copies * disks.put_bytes),
    ]
}

/// What the same arrivals would have cost, from the provable least upwards.
pub fn references(run: &RunData) -> Vec<Reference> {
    let info = &run.info;
    let all = run.messages() as f64;
    let mut references = Vec::new();
    let mut add = |name, title: &str, messages: f64, premise: &str| {
        let per_put = (run.puts > 0).then(|| messages / run.puts as f64);
        let ratio = (messages > 0.0).then(|| all / messages);
        let (title, premise) = (title.to_owned(), premise.to_owned());
        references.push(Reference { name, title, messages, per_put, ratio, premise });
    };

    // The lower bound, with its assumptions (design §6).
    let Minimum { ref batch_limit, noticed, messages: floor, .. } = run.minimum;
    let premise = format!("It assumes that {batch_limit}, and that {noticed}.");
    add("floor_wait", "minimum for this run", floor as f64, &premise);

    // The simulator's required minimum, and the cost of textbook Raft.
    let premise = "This is a rule and not a bound: the course's simulator fails a run that sends \
                   fewer messages.";
    add("floor_simulator", "the least that the course accepts", info.simulator_floor(), premise);

    let led = Micros(run.led.spans.iter().map(|span| (span.to - span.from).0).sum());
    let textbook = bounds::textbook(run.led.arrivals.len() as u64, led, info.replicas as u64);
    let premise = "The leader sends each command to every follower, and a heartbeat every 150 ms. \
                   Each message gets a reply.";
    add("textbook", "textbook Raft, without its reads", textbook as f64, premise);
    references
}

/// Removes the floors that are above what was spent. Their assumptions did not hold for this run.
pub fn drop_impossible_floors(report: &mut BudgetReport) {
    for figure in &mut report.figures {
        if figure.floor > figure.value {
            figure.drop_floor();
        }
    }
    let spent = report.run.messages as f64;
    // The simulator's floor is a requirement, not a bound, so a run can be below it.
    report.references.retain(|it| it.name != "floor_wait" || it.messages <= spent);
}

/// Messages by kind and cause.
pub fn table(run: &RunData) -> Vec<TableRow> {
    let mut rows: BTreeMap<_, (u64, u64)> = BTreeMap::new();
    for (cell, tally) in &run.ledger.cells {
        let row = rows.entry((cell.kind, cell.why.cause(), cell.why)).or_default();
        *row = (row.0 + tally.count, row.1 + tally.bytes);
    }
    let all: u64 = rows.values().map(|(count, _)| count).sum();
    let row = |((kind, charged, why), (count, bytes)): ((_, Cause, Why), (u64, u64))| TableRow {
        kind: laconic_raft::Kind::name(kind),
        why: why.to_string(),
        words: why.words(),
        form: why.form().name(),
        cause: charged.name(),
        count,
        bytes,
        share: count as f64 / all.max(1) as f64,
        per_put: (run.puts > 0).then(|| count as f64 / run.puts as f64),
    };
    rows.into_iter().map(row).collect()
}

/// Messages and time of each phase.
pub fn phases(run: &RunData, durations: &[Micros; 5]) -> Vec<PhaseRow> {
    let row = |(phase, duration): (Phase, &Micros)| PhaseRow {
        phase: phase.name(),
        duration_us: duration.0,
        messages: run.ledger.count(|cell| cell.phase == phase),
        by_cause: run.ledger.by_cause(|cell| cell.phase == phase),
    };
    Phase::ALL.into_iter().zip(durations).map(row).collect()
}

/// Messages by their fate.
pub fn fates(run: &RunData) -> Vec<FateRow> {
    let row = |fate: Fate| {
        let MessageCount { count, bytes } = run.ledger.sum(|cell| cell.fate == fate);
        let by_cause = run.ledger.by_cause(|cell| cell.fate == fate);
        FateRow { fate: fate.name(), count, bytes, by_cause }
    };
    Fate::ALL.into_iter().map(row).collect()
}

/// Messages of a batch against the hops until its commit, with the floor.
pub fn trade_off(run: &RunData) -> TradeOff {
    let others_needed = run.info.others_needed();
    let mut points: BTreeMap<(u64, u64), u64> = BTreeMap::new();
    for batch in &run.led.batches {
        if let Some(proof) = batch.proof {
            *points.entry((proof.hops, batch.messages + proof.others)).or_default() += 1;
        }
    }
    let delays = 2..=others_needed.max(1) + 1;
    TradeOff {
        others_needed,
        floor: delays.map(|d| (d, bounds::messages_per_batch(others_needed, d))).collect(),
        one_way_us: run.evidence.one_way_us,
        points: points.into_iter().map(|((hops, messages), n)| (hops, messages, n)).collect(),
    }
}

/// Messages that a batch cost on average, without resends.
pub fn messages_per_batch(ledger: &Closed, led: &PastLeaderships) -> f64 {
    ledger.charged(Cause::Replicate) as f64 / led.batches.len().max(1) as f64
}

/// How many batches a longer linger would have merged, if each batch costs `each` messages.
pub fn linger(tuning: &Tuning, led: &PastLeaderships, each: f64) -> Vec<LingerPoint> {
    let sent = led.batches.len() as f64;
    let point = |linger_us| {
        let wait = |put: &PutArrival| Wait { from: put.at, until: put.at + Micros(linger_us) };
        let waits = Vec::from_iter(led.arrivals.iter().map(wait));
        let (batches, added_wait_us) = bounds::batches_by_linger(&waits, tuning.batch_most_entries);
        let messages_saved = ((sent - batches as f64) * each).max(0.0);
        LingerPoint { linger_us, batches, messages_saved, added_wait_us }
    };
    LINGERS_US.into_iter().map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_costs_are_shown_beside_their_minimum() {
        let batch_limit = String::new();
        let minimum = Minimum {
            batches: 2,
            batch_limit,
            noticed: Noticed::Unknown,
            watched_messages: 4,
            messages: 4,
        };
        assert!(stored(&Disks::default(), 4, &minimum, 2).is_empty(), "nothing was stored");
        let mut disks = crate::disks::example(&[(0, 0, 9); 6]);
        disks.put_bytes = 40;
        let figures = stored(&disks, 4, &minimum, 2);
        let told = figures.iter().map(|one| (one.name, one.value, one.floor, one.ratio));
        let expected = [
            ("syncs_per_commit", Some(1.5), Some(1.0), Some(1.5)),
            ("stored_bytes_per_commit", Some(150.0), Some(20.0), Some(7.5)),
        ];
        assert_eq!(told.collect::<Vec<_>>(), expected);
    }
}
