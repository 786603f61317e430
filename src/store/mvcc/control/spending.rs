//! Measures at a leader the messages, fsyncs and written bytes of its whole cluster, window by
//! window.
//!
//! The leader sends or receives nearly every message itself. Its followers add their
//! [`DiskCounters`] to the frames that they send anyway, so measuring costs no message.

use std::collections::BTreeMap;

use laconic_raft::{Member, Micros};

use super::budget::{Obstacle, Resource};
use super::forecast::{Cost, Load};
use crate::frame::{Body, DiskCounters};
use crate::measure::Purpose;

/// Writes that arrive closer together count as one arrival, which bounds a window's memory.
const ARRIVAL_RESOLUTION: Micros = Micros(500);
/// The bytes of a snapshot are spread over about this time, so that a snapshot does not look like a
/// jump in the load.
const SNAPSHOT_AMORTIZATION_SECONDS: f64 = 120.0;
/// About how many bytes a write adds to the next snapshot. These bytes are charged to the budget in
/// advance.
const SNAPSHOT_BYTES_PER_WRITE: f64 = 64.0;

/// One member's reports of its fsyncs and written bytes.
#[derive(Debug)]
struct DiskReports {
    /// The last report before this window, and the latest one, each with its time.
    first: (Micros, DiskCounters),
    latest: (Micros, DiskCounters),
    /// The bytes that the member has written outside its log, and that no window has been charged
    /// for yet.
    uncharged_bytes: f64,
}

/// One disk's fsyncs and written bytes per second.
#[derive(Default)]
struct DiskRates {
    syncs: f64,
    log_bytes: f64,
    other_bytes: f64,
}

impl DiskReports {
    fn take_rates(&mut self) -> DiskRates {
        let (from, before) = std::mem::replace(&mut self.first, self.latest);
        let (until, after) = self.latest;
        if until == from {
            return DiskRates::default();
        }
        // Compute each disk's rates over the time between its own reports, because a follower
        // outside the quorum reports rarely.
        let seconds = until.since(from).as_seconds().max(1.0);
        // After a restart the counts are lower, and that member's share of one window is lost.
        let added =
            |count: fn(DiskCounters) -> u64| count(after).saturating_sub(count(before)) as f64;
        self.uncharged_bytes += added(|it| it.other_bytes);
        let charged = self.uncharged_bytes * (seconds / SNAPSHOT_AMORTIZATION_SECONDS).min(1.0);
        self.uncharged_bytes -= charged;
        DiskRates {
            syncs: added(|it| it.syncs) / seconds,
            log_bytes: added(|it| it.log_bytes) / seconds,
            other_bytes: charged / seconds,
        }
    }
}

/// The counts of one window.
#[derive(Debug, Default)]
struct Window {
    since: Micros,
    arrivals: Vec<Micros>,
    writes: u64,
    write_bytes: u64,
    overlapping_writes: u64,
    /// For how long a write was in flight.
    busy_time: Micros,
    own_syncs: u64,
    /// The fsyncs inferred from the acknowledgements of members that send no disk counters.
    implied_syncs: u64,
    messages: u64,
    batch_messages: u64,
    heartbeat_messages: u64,
    forwarding_messages: u64,
    read_messages: u64,
    other_messages: u64,
}

/// The leader's measurement of the cluster's messages, fsyncs and written bytes.
#[derive(Debug)]
pub struct SpendingMeter {
    window: Window,
    disks: BTreeMap<Member, DiskReports>,
    busy_since: Option<Micros>,
}

impl SpendingMeter {
    /// Begins the first window.
    pub fn new(now: Micros) -> SpendingMeter {
        let window = Window { since: now, ..Window::default() };
        SpendingMeter { window, disks: BTreeMap::new(), busy_since: None }
    }

    /// The length of the present window.
    pub const fn length(&self, now: Micros) -> Micros {
        now.since(self.window.since)
    }

    /// How much of `resource` the leader itself has used in this window.
    pub fn leader_usage(&self, resource: Resource, me: Member) -> u64 {
        let added =
            |disk: &DiskReports| disk.latest.1.log_bytes.saturating_sub(disk.first.1.log_bytes);
        match resource {
            Resource::Messages => self.window.messages,
            Resource::Syncs => self.window.own_syncs,
            Resource::Bytes => self.disks.get(&me).map_or(0, added),
        }
    }

    /// A write of this many `bytes` has arrived. It `overlaps` if another is in flight.
    pub fn on_write(&mut self, now: Micros, bytes: usize, overlaps: bool) {
        let window = &mut self.window;
        if window.arrivals.last().is_none_or(|last| now >= *last + ARRIVAL_RESOLUTION) {
            window.arrivals.push(now);
        }
        window.writes += 1;
        window.write_bytes += bytes as u64;
        window.overlapping_writes += u64::from(overlaps);
        self.busy_since.get_or_insert(now);
    }

    /// No write is in flight.
    pub fn on_idle(&mut self, now: Micros) {
        if let Some(since) = self.busy_since.take() {
            self.window.busy_time += now.since(since.max(self.window.since));
        }
    }

    /// The leader has synced its log.
    pub const fn on_synced(&mut self) {
        self.window.own_syncs += 1;
    }

    /// The leader sends or receives a message.
    pub fn on_message(&mut self, body: &Body) {
        self.window.messages += 1;
        match Purpose::of(body) {
            Purpose::Write | Purpose::Notice => self.window.batch_messages += 1,
            Purpose::Heartbeat => self.window.heartbeat_messages += 1,
            Purpose::Forward => self.window.forwarding_messages += 1,
            Purpose::Ask | Purpose::Confirm => self.window.read_messages += 1,
            Purpose::CatchUp | Purpose::Election => self.window.other_messages += 1,
        }
    }

    /// A frame has arrived. A member of an older version, or without a budget, adds no `meter`.
    pub fn on_frame(
        &mut self,
        now: Micros,
        from: Member,
        body: &Body,
        meter: Option<DiskCounters>,
    ) {
        self.on_message(body);
        match meter {
            Some(meter) => self.on_disk_counters(now, from, meter),
            None => self.window.implied_syncs += u64::from(Purpose::of(body) == Purpose::Write),
        }
    }

    /// Records the latest disk counters of `member`, which may be the leader.
    pub fn on_disk_counters(&mut self, now: Micros, member: Member, meter: DiskCounters) {
        let report = (now, meter);
        let new = DiskReports { first: report, latest: report, uncharged_bytes: 0.0 };
        self.disks.entry(member).or_insert(new).latest = report;
    }

    /// Ends the present window, and begins the next.
    pub fn take_load(&mut self, now: Micros) -> Load {
        let seconds = self.length(now).as_seconds();
        assert!(seconds > 0.0, "a window of the budget has no length");
        let next = Window { since: now, ..Window::default() };
        let window = std::mem::replace(&mut self.window, next);
        let rate = |count: u64| count as f64 / seconds;
        let disks = Vec::from_iter(self.disks.values_mut().map(DiskReports::take_rates));
        let most = |of: fn(&DiskRates) -> f64| disks.iter().map(of).fold(0.0, f64::max);

        let messages =
            Cost { total: rate(window.messages), for_batches: rate(window.batch_messages) };
        let syncs = disks.iter().map(|it| it.syncs).sum::<f64>() + rate(window.implied_syncs);
        let log_bytes = most(|it| it.log_bytes);
        let set_aside = rate(window.writes) * SNAPSHOT_BYTES_PER_WRITE;
        let day = Resource::Bytes.seconds();
        let bytes = Cost {
            total: day * (log_bytes + most(|it| it.other_bytes).max(set_aside)),
            for_batches: day * (log_bytes - rate(window.write_bytes)).max(0.0),
        };
        let causes = [
            (window.other_messages, Obstacle::FixedCosts),
            (window.forwarding_messages, Obstacle::Forwarding),
            (window.read_messages, Obstacle::Reads),
            (window.heartbeat_messages, Obstacle::Heartbeats),
        ];
        let largest = causes.into_iter().max_by_key(|(messages, _)| *messages);
        Load {
            main_message_source: largest.map_or(Obstacle::FixedCosts, |(_, cause)| cause),
            seconds,
            writes: window.writes as f64,
            overlapping_writes: window.overlapping_writes as f64,
            busy_share: window.busy_time.as_seconds() / seconds,
            own_syncs: window.own_syncs as f64,
            heartbeat_messages: rate(window.heartbeat_messages),
            costs: [messages, Cost { total: syncs, for_batches: syncs }, bytes],
            arrivals: window.arrivals,
        }
    }
}
