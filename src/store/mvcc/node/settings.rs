//! A member's timers and limits.

use laconic_raft::tuning::{FanOut, HeartbeatTo, Reads};
use laconic_raft::{Micros, Tuning};

use crate::control::{Goals, TimerController};

/// A member's timers and limits.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The core's settings, before the controller changes any.
    pub tuning: Tuning,
    /// The controller's goals.
    pub goals: Goals,
    /// A write should be answered within this time, also if it waits for the budget.
    pub latency_goal: Micros,
    /// How long a request may wait before it fails.
    pub request_timeout: Micros,
    /// This many new entries trigger a snapshot, if the state file is not much larger than those
    /// entries.
    pub snapshot_entries: u64,
    /// New entries of this total size trigger a snapshot. If the state file is larger, its size is
    /// the threshold.
    pub snapshot_bytes: u64,
    /// How many applied entries stay in memory for slow followers. The log grows to twice as many
    /// before it drops any, and further while a follower is catching up.
    pub retained_log_entries: u64,
    /// The limit on the total size of the applied entries in memory. It works like the limit on
    /// their number.
    pub retained_log_bytes: u64,
    /// The size of the unsynced or unapplied entries at which a member stops taking more.
    pub backlog_bytes: u64,
    /// A follower never delays the fsync of this many bytes, because its next acknowledgement would
    /// then be slow.
    pub delayed_sync_bytes: u64,
    /// How long a member can be silent because of process pauses like the recent ones. The
    /// controller sets this value.
    pub tolerated_silence: Micros,
    /// The time in which the background scrub checks all data that the member has stored.
    pub scrub_period: Micros,
    /// Whether this member gives or takes leadership to serve the clients faster.
    pub has_leader_placement: bool,
    /// Whether a leader lets its followers commit before it does (rule R93). Only the simulator
    /// turns this off, to compare.
    pub has_early_commits: bool,
    /// Whether a leader asks spare followers after late answers (rule R90). Only replays turn this
    /// off.
    pub uses_spare_followers: bool,
}

impl Settings {
    /// The minimum election timeout that goes with the default failover goal.
    pub const ELECTION_TIMEOUT: Micros = Micros::from_seconds(2);

    /// The settings for a controller with these goals.
    pub fn for_goals(failover: Micros, batch_wait: Micros) -> Settings {
        Settings::with(
            Goals { failover: Some(failover), batch_wait, ..Goals::default() },
            Micros(0),
        )
    }

    /// The settings for `goals`. Without a failover goal, `pinned` is the election timeout.
    pub fn with(goals: Goals, pinned: Micros) -> Settings {
        let timeout = goals.failover.map_or(pinned, |goal| Micros(goal.0 * 2 / 3));
        let mut settings = Settings { goals, ..Settings::new(timeout) };
        if let Some(interval) = goals.heartbeat {
            settings.tuning.heartbeat_interval_us = interval.0;
            settings.tuning.resend_timeout_us = settings.tuning.resend_timeout_us.min(interval.0);
        }
        settings
    }

    /// The settings that go with a pinned minimum election timeout.
    pub fn new(election_timeout: Micros) -> Settings {
        let percent = |share| election_timeout.0 * share / 100;
        let tuning = Tuning {
            heartbeat_interval_us: percent(65).min(10_000_000),
            // Every follower has clients, and must notice when it is cut off.
            heartbeat_to: HeartbeatTo::Everyone,
            election_timeout_min_us: percent(100),
            election_timeout_max_us: percent(130),
            startup_silence_us: 0,
            promise_us: percent(40),
            promise_under_load_us: 0,
            reads: Reads::Lease,
            lease_margin_us: percent(4),
            // TCP repairs losses, so a missing reply means a slow or crashed follower.
            resend_timeout_us: percent(3),
            silence_is_loss_above_per_mille: 1_000,
            probe_interval_us: 0,
            fan_out: FanOut::Thrifty,
            lag_most_entries: 256,
            ..Tuning::default()
        };
        Settings {
            tuning,
            goals: Goals::default(),
            latency_goal: Goals::LATENCY,
            request_timeout: Micros::from_seconds(5) + election_timeout,
            snapshot_entries: 100_000,
            snapshot_bytes: 16 << 20,
            retained_log_entries: 5_000,
            retained_log_bytes: 8 << 20,
            backlog_bytes: 32 << 20,
            delayed_sync_bytes: 1 << 20,
            tolerated_silence: Micros(0),
            scrub_period: Micros::from_seconds(7 * 24 * 3_600),
            has_leader_placement: false,
            has_early_commits: true,
            uses_spare_followers: true,
        }
    }

    /// Whether the heartbeat interval is short enough that a late heartbeat causes no election.
    pub const fn has_room_for_heartbeats(&self) -> bool {
        self.tuning.heartbeat_interval_us <= self.tuning.election_timeout_min_us * 65 / 100
    }

    /// The core's settings at a start.
    pub(super) fn first_tuning(&self) -> Tuning {
        if self.goals.failover.is_none() {
            return self.tuning.clone();
        }
        // No round trips are measured yet, so start with a timeout that is long enough for any
        // network.
        let timeout = self.tuning.election_timeout_min().max(Settings::ELECTION_TIMEOUT);
        TimerController::with_timeout(&self.tuning, timeout, &self.goals)
    }

    /// How long a request waits before its member checks that the leader is alive. A client needs
    /// about as long to find a new leader.
    pub(super) fn leader_check_delay(&self) -> Micros {
        Micros(self.tuning.election_timeout_min_us / 2).max(self.tolerated_silence)
    }

    /// How long a write may take before its disk counts as stalled.
    pub(super) fn disk_stall_threshold(&self) -> Micros {
        Micros(self.tuning.election_timeout_min_us / 2).max(self.tolerated_silence)
    }

    /// How long a member may delay a reply before it sends a keepalive. The time is far below an
    /// election timeout.
    pub(super) const fn keepalive_delay(&self) -> Micros {
        Micros(self.tuning.election_timeout_min_us / 10)
    }
}
