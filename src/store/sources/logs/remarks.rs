//! Tracks the warnings and errors of one member: when each began, and what has ended it.

use std::collections::BTreeMap;

use laconic_doctor::Kind;
use laconic_doctor::messages::{MessageEffect, Row};
use laconic_history::{LogLevel, LoggedMessage, Period};
use laconic_raft::Micros;

use super::journal::Record;
use super::message::Message;
use super::plans::TIME_TO_STOP;

/// While a fault lasts, etcd repeats its message within this time.
const MAX_REPEAT_INTERVAL: Micros = Micros::from_seconds(35);
/// Names and peers may take this long to appear when members start.
const STARTUP_TIME: Micros = Micros::from_seconds(60);
/// A member without a leader asks for votes again within this time.
const LONGEST_ELECTION: Micros = Micros::from_seconds(10);
/// Beyond this many runs of one message, its shortest run is added to the count of the first.
const MAX_RUNS: usize = 32;
/// Beyond this many different messages, the unknown ones of each level count as one.
const MAX_MESSAGES: usize = 200;

/// The runs of one message, in order. A run is a series of repetitions, and only the last run can
/// still be open.
struct Runs {
    row: Option<&'static Row>,
    messages: Vec<LoggedMessage>,
}

/// The runs of each message, by its shape, its peer, and whether it is fatal.
#[derive(Default)]
pub struct MessageRuns(BTreeMap<(String, Option<u8>, bool), Runs>);

fn is_leaderless(row: Option<&Row>) -> bool {
    row.is_some_and(|row| row.effect == MessageEffect::Leaderless)
}

fn is_about(row: Option<&Row>, kind: Kind) -> bool {
    row.is_some_and(|row| row.trouble == Some(kind))
}

/// Whether the member serves nothing after `remark`, until a line shows the opposite.
fn is_downtime(row: Option<&Row>, remark: &LoggedMessage) -> bool {
    remark.level == LogLevel::Fatal || is_about(row, Kind::FailedStart)
}

impl MessageRuns {
    /// Adds the `message` in `record`, which the member `rank` has written about a `peer`.
    pub fn add(&mut self, rank: u8, peer: Option<u8>, record: &Record, message: &Message) {
        let Message { row, level, quote, .. } = message.clone();
        let mut key = (message.shape(), peer, level == LogLevel::Fatal);
        if row.is_none() && self.0.len() >= MAX_MESSAGES && !self.0.contains_key(&key) {
            key.0 = format!("{level:?}");
        }
        let runs = &mut self.0.entry(key).or_insert(Runs { row, messages: Vec::new() }).messages;

        let period = Period::new(record.first_at, record.last_at + Micros(1));
        if let Some(last) = runs.last_mut().filter(|last| last.is_open) {
            if is_downtime(row, last) || last.period.until + MAX_REPEAT_INTERVAL >= period.from {
                last.period = last.period.joined(period);
                last.count += record.count;
                last.level = last.level.max(level);
                return;
            }
            last.is_open = false;
        }
        let row = row.map(|row| row.name.clone());
        runs.push(LoggedMessage {
            rank,
            row,
            level,
            quote,
            peer,
            period,
            count: record.count,
            is_open: true,
        });

        if runs.len() > MAX_RUNS {
            // The first and the last run stay, because the answer has their times.
            let shortest = (1..MAX_RUNS).min_by_key(|place| runs[*place].count).unwrap_or(1);
            runs[0].count += runs.remove(shortest).count;
        }
    }

    /// Ends each open run that satisfies `is_over`. A run that was shorter than `normal` is
    /// dropped.
    fn close(&mut self, normal: Micros, is_over: impl Fn(Option<&Row>, &LoggedMessage) -> bool) {
        for Runs { row, messages } in self.0.values_mut() {
            if let Some(last) = messages.pop_if(|last| last.is_open && is_over(*row, last))
                && (last.level == LogLevel::Fatal || last.period.length() >= normal)
            {
                messages.push(LoggedMessage { is_open: false, ..last });
            }
        }
    }

    /// Records that the member has a leader.
    pub fn on_leader(&mut self) {
        self.close(TIME_TO_STOP, |row, _| is_leaderless(row));
    }

    /// Records a successful change of members. Earlier refusals of a change are dropped, because
    /// they only made its client try again.
    pub fn on_member_change(&mut self) {
        self.0.retain(|_, runs| !runs.row.is_some_and(|row| row.refuses_change));
    }

    /// Whether the last lines have shown the member without a leader.
    pub fn lacks_leader(&self) -> bool {
        let is_open = |runs: &Runs| runs.messages.last().is_some_and(|last| last.is_open);
        self.0.values().any(|runs| is_leaderless(runs.row) && is_open(runs))
    }

    /// Records that the member serves clients.
    pub fn on_service(&mut self) {
        self.close(STARTUP_TIME, is_downtime);
    }

    /// Records that the member has finished its start. Until then, health checks and look-ups of
    /// new names may fail.
    pub fn on_ready(&mut self) {
        let kinds = [Kind::PeerUnreachable, Kind::FailingRequests];
        self.close(STARTUP_TIME, |row, it| {
            it.peer.is_none() && kinds.iter().any(|it| is_about(row, *it))
        });
    }

    /// Records that the member reaches this `peer`.
    pub fn on_reached(&mut self, peer: u8) {
        self.close(STARTUP_TIME, |row, it| {
            is_about(row, Kind::PeerUnreachable) && it.peer == Some(peer)
        });
    }

    /// Records that the log ends at `end`, perhaps because the member `has_stopped`.
    pub fn on_end(&mut self, end: Micros, has_stopped: bool) {
        self.close(Micros(0), |row, remark| {
            let is_brief = is_leaderless(row) && remark.period.length() < TIME_TO_STOP;
            let silence = end.since(remark.period.until);
            (is_brief && (has_stopped || silence > LONGEST_ELECTION))
                || (silence > MAX_REPEAT_INTERVAL && !is_downtime(row, remark))
        });
    }

    pub fn into_all(self) -> Vec<LoggedMessage> {
        self.0.into_values().flat_map(|runs| runs.messages).collect()
    }
}
