//! Meters that time work while it is in progress, so that work which never ends shows too.

use std::collections::BTreeMap;

use laconic_raft::Micros;

use crate::counts::Histogram;
use crate::figures::{Link, Work};

/// Times the jobs that one thread runs in sequence.
#[derive(Debug, Default)]
pub struct WorkMeter {
    busy_since: Option<Micros>,
    completed_work: Work,
    times: Histogram,
    times_by_bytes: BTreeMap<u64, Histogram>,
}

impl WorkMeter {
    /// Records that a job begins.
    pub const fn begin(&mut self, now: Micros) {
        self.busy_since = Some(now);
    }

    /// Records that the current job ends.
    pub fn end(&mut self, now: Micros) {
        let Some(began) = self.busy_since.take() else { return };
        let took = now.since(began).0;
        self.completed_work.merge(&Work { count: 1, time_us: took, longest_us: took });
        self.times.add(Micros(took));
    }

    /// The times of all jobs that have ended.
    pub const fn times(&self) -> &Histogram {
        &self.times
    }

    /// Records the size of a job that has ended, and that `took` this long.
    pub fn add_size(&mut self, bytes: u64, took: Micros) {
        self.times_by_bytes.entry(bytes.next_power_of_two()).or_default().add(took);
    }

    /// The times of the jobs that have a size, by that size rounded up to a power of two.
    pub const fn times_by_bytes(&self) -> &BTreeMap<u64, Histogram> {
        &self.times_by_bytes
    }

    /// Returns the figures of the work since the last call.
    pub fn take(&mut self, now: Micros) -> Work {
        let mut work = std::mem::take(&mut self.completed_work);
        let age = self.busy_since.map_or(0, |began| now.since(began).0);
        work.longest_us = work.longest_us.max(age);
        work
    }
}

/// Tracks the state of the connection to one member, and times its probes.
///
/// A probe asks the other member for a receipt, which needs no disk there. Members probe only while
/// something is slow or they are profiled, so a healthy link usually carries none.
#[derive(Debug, Default)]
pub struct ProbeMeter {
    /// Since when the connection is not open, but no earlier than the end of the last time slice.
    down_since: Option<Micros>,
    /// When the unanswered probe was sent.
    probe_sent_at: Option<Micros>,
    next_probe_at: Micros,
    link: Link,
    times: Histogram,
}

impl ProbeMeter {
    /// The shortest time between two probes.
    const MIN_PROBE_INTERVAL: Micros = Micros::from_millis(200);

    /// Records that the connection is wanted, but not open.
    pub fn on_down(&mut self, now: Micros) {
        self.down_since.get_or_insert(now);
        // A probe for a rank that had no member yet was never sent, and gets no receipt.
        self.probe_sent_at = None;
    }

    /// Records that the connection has opened.
    pub fn on_open(&mut self, now: Micros) {
        self.link.down_us += self.down_since.take().map_or(0, |since| now.since(since).0);
        self.link.opens += 1;
    }

    /// Records that the connection has closed.
    pub fn on_closed(&mut self, now: Micros) {
        let unanswered = self.probe_sent_at.take().map_or(0, |asked_at| now.since(asked_at).0);
        self.link.merge(&Link { closes: 1, longest_probe_us: unanswered, ..Link::default() });
        self.on_down(now);
    }

    /// Adds figures that the caller has measured.
    pub fn add(&mut self, figures: &Link) {
        self.link.merge(figures);
    }

    /// Returns whether to send a probe now. If so, starts timing the probe.
    pub fn begin_probe(&mut self, now: Micros) -> bool {
        let is_free = self.down_since.is_none() && self.probe_sent_at.is_none();
        let is_due = is_free && now >= self.next_probe_at;
        if is_due {
            self.probe_sent_at = Some(now);
            self.next_probe_at = now + ProbeMeter::MIN_PROBE_INTERVAL;
        }
        is_due
    }

    /// Records the receipt that answers the probe.
    pub fn on_receipt(&mut self, now: Micros) {
        let Some(asked_at) = self.probe_sent_at.take() else { return };
        let took = now.since(asked_at).0.max(1);
        let probe =
            Link { probes: 1, fastest_probe_us: took, longest_probe_us: took, ..Link::default() };
        self.link.merge(&probe);
        self.times.add(Micros(took));
    }

    /// The times of the probes since the last call.
    pub fn take_times(&mut self) -> Histogram {
        std::mem::take(&mut self.times)
    }

    /// The figures since the last call.
    pub fn take(&mut self, now: Micros) -> Link {
        let mut link = std::mem::take(&mut self.link);
        if let Some(since) = &mut self.down_since {
            link.down_us += now.since(*since).0;
            *since = now;
        }
        let unanswered = self.probe_sent_at.map_or(0, |asked_at| now.since(asked_at).0);
        link.longest_probe_us = link.longest_probe_us.max(unanswered);
        link
    }
}
