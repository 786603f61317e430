//! The messages that a cluster sends while it has no requests.

use laconic_raft::{Cause, Micros, Tuning, Why};
use laconic_records::{Fact, Record};

use super::ledger::ByCause;
use super::minimum::detection;
use super::phases::Phase;

/// A period without requests, and the messages sent in it.
///
/// The period starts one interval before its first heartbeat and ends with the last answered one,
/// so it contains whole intervals. Partial intervals would distort the rate of a short run. Without
/// heartbeats it is the whole pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdleTime {
    /// Its beginning.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
    /// The messages sent in it, with their answers.
    pub by_cause: ByCause,
}

/// Finds the idle times of a run in its records.
#[derive(Debug, Default)]
pub struct IdleTimes {
    replicas: usize,
    /// A shorter pause is not kept.
    least: Micros,
    /// The followers' election timeout under load, or 0 if it is the same as when they are idle.
    loaded_timeout: Micros,
    /// When that timeout ends after the last batch. An earlier heartbeat does not count as idle.
    loaded_until: Micros,
    /// When the leader last sent something that is a heartbeat too.
    heard_at: Micros,
    /// The start of the current pause; `None` while the cluster is not steady.
    since: Option<Micros>,
    /// What was sent since then.
    sent: ByCause,
    /// The start of the first heartbeat interval in the pause.
    first_interval: Option<Micros>,
    /// The idle time up to the last heartbeat that was answered.
    measured: Option<IdleTime>,
    /// The idle times, each with the length of its pause.
    found: Vec<(Micros, IdleTime)>,
}

impl IdleTimes {
    /// For `replicas` replicas with this `tuning`.
    pub fn new(replicas: usize, tuning: &Tuning) -> IdleTimes {
        let loaded_timeout = Micros(tuning.election_timeout_under_load_us);
        IdleTimes { replicas, least: detection(tuning), loaded_timeout, ..IdleTimes::default() }
    }

    /// Processes a record, after which the cluster is in `phase`.
    pub fn record(&mut self, record: &Record, phase: Phase) {
        let at = record.at;
        match record.fact {
            Fact::Asked { .. } => self.end(at),
            Fact::Sent { why, .. } if is_for_requests(why.cause()) => {
                self.loaded_until = at + self.loaded_timeout;
                self.end(at);
            }
            Fact::Sent { why: Why::Own(Cause::Heartbeat), .. } if at < self.loaded_until => {
                self.end(at);
            }
            Fact::Sent { why, to, .. } => {
                let receivers = to.receivers(record.source, self.replicas).len() as u64;
                self.count(why, receivers);
            }
            _ => {}
        }
        if let Fact::Sent { why: Why::Own(cause), .. } = record.fact
            && (is_for_requests(cause) || cause == Cause::Heartbeat)
        {
            self.heard_at = at;
        }
        if phase != Phase::Steady {
            self.end(at);
            self.since = None;
        } else {
            self.since.get_or_insert(at);
        }
    }

    /// The idle times of a run that ended at `end`. Pauses shorter than the failure `detection`
    /// time are ignored.
    pub fn finish(mut self, end: Micros, detection: Micros) -> Vec<IdleTime> {
        self.end(end);
        let long = self.found.into_iter().filter(|(pause, _)| *pause >= detection);
        long.map(|(_, idle)| idle).collect()
    }

    fn count(&mut self, why: Why, receivers: u64) {
        let is_own = matches!(why, Why::Own(_));
        if !is_own && self.sent == ByCause::default() {
            // This answers a message from before the pause.
            return;
        }
        self.sent[why.cause() as usize] += receivers;
        match why {
            Why::Own(Cause::Heartbeat) => {
                self.first_interval.get_or_insert(self.heard_at);
            }
            Why::Ack(Cause::Heartbeat) => {
                let (to, by_cause) = (self.heard_at, self.sent);
                self.measured = self.first_interval.map(|from| IdleTime { from, to, by_cause });
            }
            _ => {}
        }
    }

    /// Ends the pause at `at`, because of a request or because the cluster is no longer steady.
    fn end(&mut self, at: Micros) {
        let since = self.since.replace(at).unwrap_or(at);
        let (measured, by_cause) = (self.measured.take(), std::mem::take(&mut self.sent));
        self.first_interval = None;
        let pause = at.since(since);
        if pause >= self.least {
            let whole = IdleTime { from: since, to: at, by_cause };
            self.found.push((pause, measured.unwrap_or(whole)));
        }
    }
}

/// Whether messages of this cause are sent because something was asked.
const fn is_for_requests(cause: Cause) -> bool {
    use Cause::{CatchUp, Commit, Confirm, Replicate, Resend};
    matches!(cause, Replicate | Resend | CatchUp | Confirm | Commit)
}
