//! The thresholds from which a trouble is reported. The manual's table is generated from these.

use std::fmt;

use laconic_history::MemberHistory;
use laconic_history::counts::part;
use laconic_raft::Micros;

/// A delay in hundredths of the latency goal. It is displayed as its length under the default goal.
#[derive(Clone, Copy)]
pub struct Delay(pub u64);

impl Delay {
    /// The delay's microseconds under this `goal`.
    pub const fn under(self, goal: u64) -> u64 {
        goal * self.0 / 100
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} ms", self.under(MemberHistory::DEFAULT_LATENCY_GOAL.0) / 1_000)
    }
}

/// A share in percent.
#[derive(Clone, Copy)]
pub struct Percent(pub u64);

impl Percent {
    /// Whether `amount` is at least this share of `all`. An amount of zero never is.
    pub fn is_reached(self, amount: u64, all: u64) -> bool {
        all > 0 && part(amount, all) >= self.0 as f64 / 100.0
    }

    pub const fn of(self, all: u64) -> u64 {
        all.saturating_mul(self.0) / 100
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} %", self.0)
    }
}

/// How many things clients must hold before that counts as a leak.
#[derive(Clone, Copy)]
pub struct LeakThreshold {
    /// The threshold for a count that grows steadily.
    pub if_growing: u64,
    /// The threshold for any count.
    pub absolute: u64,
}

impl fmt::Display for LeakThreshold {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} and growing, or {}", self.if_growing, self.absolute)
    }
}

// Members

/// Restarts within this many minutes count as a loop. Maintenance does not repeat a step this
/// quickly, but a loop does, even with kubelet's backoff.
pub const LOOP_WINDOW_MINUTES: u64 = 15;
pub const MANY_RESTARTS: usize = 3;
pub const MANY_LEADER_TRANSFERS: usize = 4;
pub const MANY_SNAPSHOTS: usize = 3;
/// A member of etcd can be this many entries behind for a moment under load, but not for this many
/// seconds.
pub const BACKLOG_ENTRIES: u64 = 100;
pub const BACKLOG_SECONDS: f64 = 8.0;
/// A cluster with fewer voters survives no failure.
pub const MIN_VOTERS: usize = 3;
/// etcd warns of this difference too.
pub const CLOCK_SKEW_SECONDS: u64 = 1;

// CPU and disk

/// A pause that is long enough to hurt any request that meets it.
pub const LONG_PAUSE: Delay = Delay(500);
pub const THROTTLED_SHARE: Percent = Percent(25);
pub const LONG_APPLY: Delay = Delay(1_000);
/// The threshold for a slow sync. A write can wait for three syncs: one in progress, the leader's
/// and a follower's.
pub const SLOW_SYNC: Delay = Delay(30);
pub const LONG_SYNC: Delay = Delay(800);

// Links

/// The threshold for a distant member. A forwarded write needs two round trips.
pub const DISTANT_ROUND_TRIP: Delay = Delay(40);
pub const LONG_SILENCE: Delay = Delay(1_000);
pub const LINK_LOSS: Percent = Percent(1);
/// How long the fault of a link must last: three slices, of which the last may be short.
pub const LINK_SECONDS: f64 = 2.5;
pub const MANY_CLOSES: u64 = 3;
pub const STUCK_CONNECTIONS: u64 = 2;
pub const CLIENT_LINK_LOSS: Percent = Percent(2);
pub const CLIENT_LINK_SECONDS: f64 = 3.5;
pub const IDLE_DISCONNECTS: usize = 3;

// Settings

/// A `--batch-wait` of at least this counts as long. A member then raises its latency goal to allow
/// for the wait.
pub const LONG_BATCH_WAIT: Micros = Micros(MemberHistory::DEFAULT_LATENCY_GOAL.0 / 3);

// Levels

pub const FULL_QUOTA: Percent = Percent(80);
pub const FULL_DISK: Percent = Percent(90);
/// The share of the limit on memory, watchers or connections that counts as nearly full.
pub const NEARLY_FULL: Percent = Percent(85);
/// How far ahead a full resource is reported. Anything later can wait until the morning.
pub const FORECAST_HOURS: f64 = 6.0;
pub const WATCHERS: LeakThreshold = LeakThreshold { if_growing: 500, absolute: 10_000 };
pub const CONNECTIONS: LeakThreshold = LeakThreshold { if_growing: 200, absolute: 2_000 };
pub const LEASES: LeakThreshold = LeakThreshold { if_growing: 300, absolute: 10_000 };
pub const WAITERS: LeakThreshold = LeakThreshold { if_growing: 5, absolute: 10 };
/// A client with a smaller share of a leak is not to blame for it.
pub const LARGE_SHARE: Percent = Percent(15);
/// The fewest waiters for a lock that are reported. One or two may be standby processes that wait
/// for the holder to fail.
pub const MANY_WAITERS: u64 = 3;
/// A certificate is reported in this last share of its validity. Automatic renewals come earlier.
pub const CERTIFICATE_RENEWAL_SHARE: Percent = Percent(20);
pub const CERTIFICATE_RENEWAL_DAYS: u64 = 30;

// Loads, each per second

pub const READ_MEGABYTES: f64 = 15.0;
/// The seconds spent reading keys, per second, from which reads count as expensive. This catches
/// sorting and counting, which take long but return little.
pub const READ_SECONDS: f64 = 0.45;
pub const WRITTEN_MEGABYTES: f64 = 4.5;
pub const FLOOD_REQUESTS: f64 = 1_000.0;
/// The rewrites of one key from which it counts as hot. Kubernetes renews a leader's lease once in
/// two seconds, and nothing else more often.
pub const HOT_KEY_REWRITES: f64 = 1.8;
/// A hot key must also be written at this rate. A counter is rewritten often too, but is small.
pub const HOT_KEY_KILOBYTES: f64 = 48.0;
/// The writes of objects by one controller. This is just above the default rate limit of
/// Kubernetes' Go client.
pub const OBJECT_WRITE_RATE: f64 = 6.0;
/// The objects per second that Kubernetes' own programs may write. It is higher because they write
/// many objects in a rollout, and all kubelets share one name.
pub const KUBERNETES_OBJECT_WRITE_RATE: f64 = 90.0;
pub const CONFLICT_RATE: f64 = 4.5;
pub const CONFLICT_SHARE: Percent = Percent(25);
pub const WATCH_EVENT_RATE: f64 = 6_000.0;
/// The logins of one client. A token lasts for minutes, so a client needs far fewer.
pub const LOGIN_RATE: f64 = 1.0;
pub const CONNECT_RATE: f64 = 15.0;
pub const NEW_WATCHER_RATE: f64 = 30.0;

// Losses

pub const LARGE_DELETION: Percent = Percent(10);
pub const EXPIRED_KEYS: u64 = 5_000;
pub const EXPIRED_LEASES: u64 = 500;
/// The fewest lapsed leases that are reported. A single lease expires whenever its client is
/// killed.
pub const LAPSED_LEASES: u64 = 2;
pub const MANY_LAPSED_LEASES: u64 = 5;
pub const LAPSED_SHARE: Percent = Percent(50);
/// The duration of a Kubernetes node's lease.
pub const KUBERNETES_LEASE_SECONDS: u64 = 40;
pub const SILENCE_SECONDS: u64 = 30;
pub const SILENCE_FACTOR: u64 = 5;

// Stalls

/// Work counts as regular after this many steps.
pub const MIN_REGULAR_STEPS: usize = 5;
pub const OVERDUE_LEASES: u64 = 5;
/// The fewest repetitions of a huge read that are reported. A client that starts reads everything
/// once, and again after a reconnection.
pub const REPEATED_READS: usize = 3;

// Errors in a row. Fewer are part of normal work.

pub const REPEATED_ERRORS: u64 = 2;
pub const FEW_ERRORS: u64 = 3;
pub const CLIENT_ERRORS: u64 = 5;
/// The threshold for token errors is higher, because all requests in progress fail when their token
/// expires.
pub const TOKEN_ERRORS: u64 = 10;

// The files of etcd

/// Logged requests are an incident if this many seconds of one episode have such a delay.
pub const LOGGED_DELAYS: [(usize, Delay); 3] =
    [(1, Delay(1_000)), (5, Delay(300)), (15, Delay(100))];
/// The share of long syncs that is reported. etcd's own advice on disks is about the 99th
/// percentile.
pub const LONG_SYNC_SHARE: Percent = Percent(1);
pub const UNKNOWN_WARNINGS: u64 = 5;
/// A counter since a member's start is reported from this many changes of leader, if they also come
/// that often in a week. A rollout of five members has at most five.
pub const COUNTED_ELECTIONS: u64 = 6;
/// The same for failed requests. Slow requests and late heartbeats need ten times as many.
pub const COUNTED_EVENTS: u64 = 100;
/// The failed requests must also be this share of the member's syncs.
pub const COUNTED_SHARE: f64 = 0.001;
