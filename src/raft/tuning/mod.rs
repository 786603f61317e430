//! The settings of the core. Each has its unit in its name, and its limits.

pub(crate) mod limits;
pub(crate) mod policy;

use serde::{Deserialize, Serialize};
use strum::VariantNames;

use crate::types::Micros;

/// The election timeout for followers that get no idle heartbeats. The timeout is finite, so that
/// such a follower eventually checks on its leader.
pub(crate) const NO_HEARTBEAT_ELECTION_TIMEOUT: Micros = Micros::from_seconds(120);

/// The most times that a follower can be told to ask a silent leader whether it is alive
/// (rule R28).
pub const MAX_INQUIRIES: u64 = 20;

/// The minimum time between two of a follower's checks that its leader is alive.
const MIN_LEADER_CHECK_GAP: Micros = Micros(3_000);

/// The minimum resend timeout.
pub(crate) const MIN_RESEND_TIMEOUT: Micros = Micros(1_000);

/// The shortest wait for the leader's reply to a liveness check. A busy leader handles other
/// messages first.
pub const MIN_INQUIRY_TIMEOUT: Micros = Micros(1_500);

/// If a follower checks on its leader at most this many times, the second check is sent early.
const MAX_LEADER_CHECKS_WITH_EARLY_RETRY: u64 = 2;

/// The pause after attempt number `asked`, of the `inquiries` attempts in which a follower asks its
/// silent leader whether it is alive (rule R28). `timeout` is the time that the leader has for one
/// reply. The attempts overlap, because waiting for each reply would be too slow on a long link.
/// Many attempts are configured only on a lossy network, where the leader is usually still alive.
/// The first attempt then gets about the usual reply time, and the rest follow quickly.
pub fn inquiry_gap(timeout: Micros, inquiries: u64, asked: u64) -> Micros {
    let gap = if inquiries <= MAX_LEADER_CHECKS_WITH_EARLY_RETRY {
        timeout.0 / 4
    } else if asked == 1 {
        timeout.0 * 7 / 10
    } else {
        (timeout.0 / 6 / (inquiries - 2)).min(timeout.0 / 16)
    };
    Micros(gap).max(MIN_LEADER_CHECK_GAP).min(timeout)
}

/// The time until the last of a follower's `inquiries` (checks that its leader is alive) times out
/// (rule R28).
pub fn inquiries_take(timeout: Micros, inquiries: u64) -> Micros {
    (1..inquiries).fold(timeout, |sum, asked| sum + inquiry_gap(timeout, inquiries, asked))
}

/// Whether the settings adapt while a replica runs.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Control {
    /// The settings never change.
    #[default]
    Static,
    /// The replica's tuning controller adapts the settings to its measurements.
    Adaptive,
}

/// How the leader sends a batch to the f followers that form a quorum with it, in a cluster of n.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum FanOut {
    /// One datagram to everyone: 2(n-1) messages for a batch.
    Broadcast,
    /// One datagram to each member: 2(n-1) messages for a batch.
    Star,
    /// One datagram to each of f followers, rotating (rule R17): 2f messages for a batch.
    Thrifty,
    /// The batch is relayed along a rotating chain of f followers, and the last one acknowledges
    /// for all: f+1 messages for a batch.
    Chain,
}

impl FanOut {
    /// Whether a batch is first sent only to as many followers as a quorum needs, and not to all.
    /// Vote requests are then limited in the same way.
    pub const fn is_to_a_quorum(self) -> bool {
        matches!(self, FanOut::Thrifty | FanOut::Chain)
    }
}

/// How reads make sure that this replica still leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Reads {
    /// Reads use the leader lease while it is valid, and otherwise a quorum's confirmation
    /// (rules R7 to R10). This is safe only if `lease_margin_us` covers the drift of the clocks.
    Lease,
    /// Reads always wait for a quorum's confirmation (ReadIndex).
    Confirm,
}

/// Which followers reply to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum HeartbeatAnswers {
    /// All followers reply, so the leader notices a silent follower at once.
    Everyone,
    /// Only as many followers reply, in turn, as the lease and check-quorum need. Followers that
    /// are suspected to be down are asked too.
    Quorum,
}

/// Which followers get heartbeats from an idle leader.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum HeartbeatTo {
    /// Every follower: each notices the leader's death by itself.
    #[default]
    Everyone,
    /// Only f followers get heartbeats, relayed along a chain: f + 1 messages per interval. With
    /// the leader they are a majority, so one of them survives f crashes and notices a crashed
    /// leader.
    Watchers,
}

/// How the resend timeout is determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum ResendFrom {
    /// Always `resend_timeout_us`.
    Fixed,
    /// Each follower's own measured round trip plus four deviations (RFC 6298), at least
    /// `resend_timeout_us` and at most a heartbeat interval.
    RoundTrip,
}

/// The settings. All times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tuning {
    /// Whether the settings adapt while a replica runs.
    #[serde(default)]
    pub control: Control,
    /// How many microseconds of client latency the tuning controller accepts to save one message.
    /// Only that controller uses this setting.
    #[serde(default)]
    pub message_price_us: u64,
    /// The time within which the controller aims to detect a crashed leader.
    #[serde(default = "usual::<1_300_000>")]
    pub detection_target_us: u64,
    /// How many needless elections a day, with the leader still alive, the tuning controller
    /// tolerates when it chooses the timers.
    #[serde(default = "usual::<1>")]
    pub wrong_elections_per_day: u64,
    /// The tuning controller keeps the number of messages per hundred commits above this value. 0
    /// means no limit.
    #[serde(default)]
    pub least_messages_per_hundred_commits: u64,
    /// The tuning controller keeps the number of messages per hundred commits below this value. 0
    /// means no limit.
    #[serde(default)]
    pub most_messages_per_hundred_commits: u64,
    /// The tuning controller keeps an idle cluster's messages per minute above this value. 0 means
    /// no limit.
    #[serde(default)]
    pub least_idle_messages_per_minute: u64,
    /// The tuning controller keeps an idle cluster's messages per minute below this value. 0 means
    /// no limit.
    #[serde(default)]
    pub most_idle_messages_per_minute: u64,
    /// A follower hears from its leader at least this often.
    pub heartbeat_interval_us: u64,
    /// Send heartbeats at this interval even to those who got entries within it, as the paper does.
    pub heartbeat_always: bool,
    /// Which followers reply to heartbeats.
    pub heartbeat_answers: HeartbeatAnswers,
    /// Which followers get heartbeats from an idle leader (rule R30).
    #[serde(default)]
    pub heartbeat_to: HeartbeatTo,
    /// Whether a leader sends nothing at all while the cluster is idle (rule R30).
    #[serde(default)]
    pub quiet: bool,
    /// How many times a follower asks its silent leader whether it is alive before it starts an
    /// election (rule R28). 0 turns these checks off.
    #[serde(default)]
    pub inquiries: u64,
    /// The minimum election timeout. A leader that hears from no quorum for this long steps down.
    pub election_timeout_min_us: u64,
    /// The maximum election timeout. Each timeout is drawn between the minimum and this.
    pub election_timeout_max_us: u64,
    /// A member starts no election for this long after its start, because the other members may not
    /// be ready to receive yet.
    pub startup_silence_us: u64,
    /// Whether to ask for pre-votes before a candidacy.
    pub pre_vote: bool,
    /// Whether to step down when no quorum answers for `election_timeout_min_us`.
    pub check_quorum: bool,
    /// How long a member that accepts an append must not vote or start an election. 0 means no
    /// promises.
    pub promise_us: u64,
    /// The duration of the promise not to vote that batches ask for, instead of `promise_us`. Under
    /// load each batch renews the promise, so it can be short. 0 means the same as `promise_us`.
    #[serde(default)]
    pub promise_under_load_us: u64,
    /// The minimum election timeout that batches tell followers to use, instead of
    /// `election_timeout_min_us` (rule R29). 0 means the same as that setting.
    #[serde(default)]
    pub election_timeout_under_load_us: u64,
    /// How reads are made safe.
    pub reads: Reads,
    /// How much shorter the leader's read lease is than the followers' promise not to vote. The
    /// margin must cover the clock drift during a promise, and the longest step.
    pub lease_margin_us: u64,
    /// How long a batch's first entry waits for more entries. 0 means only until the socket is
    /// drained.
    pub linger_us: u64,
    /// A batch with this many entries is sent at once. 0 means that only `batch_most_entries`
    /// applies.
    #[serde(default)]
    pub linger_enough_entries: u64,
    /// A batch is sent when the waiting times of its entries add up to this. 0 means that only
    /// `linger_us` applies.
    #[serde(default)]
    pub linger_waited_us: u64,
    /// A batch is sent when no new entry has arrived for this long. 0 means that only `linger_us`
    /// applies.
    #[serde(default)]
    pub linger_pause_us: u64,
    /// The expected size of a burst. Its last entry sends the batch at once. A pause of `linger_us`
    /// ends a burst. 0 means that bursts are not counted.
    #[serde(default)]
    pub linger_burst_entries: u64,
    /// Most new entries in a batch.
    pub batch_most_entries: u64,
    /// Most encoded bytes of entries in an append.
    pub batch_most_bytes: u64,
    /// Most batches that may be sent and not yet committed.
    pub pipeline_window: u64,
    /// How long to wait for an answer before sending again.
    pub resend_timeout_us: u64,
    /// The longest interval between probes of an unresponsive follower, while the other followers
    /// are enough for a quorum. 0 means the heartbeat interval.
    #[serde(default)]
    pub probe_interval_us: u64,
    /// Whether the resend timeout is fixed or follows the measured round trip.
    pub resend_from: ResendFrom,
    /// How batches reach their quorum.
    pub fan_out: FanOut,
    /// How many followers beyond a quorum get a batch that is sent directly (rule R16). If messages
    /// are lost, a spare follower replies sooner than a resend would.
    #[serde(default)]
    pub quorum_spares: u64,
    /// Most followers in one chain; several chains run side by side. 0 means all f in one chain.
    pub chain_length: u64,
    /// A batch with more entries than this goes to each follower directly instead of along a chain,
    /// because that is faster and several clients wait for such a batch. The chain is kept if
    /// another batch is in flight, or if the network is lossy. 0 means no limit.
    #[serde(default)]
    pub chain_most_entries: u64,
    /// Above this loss rate, in thousandths, a timeout counts as a lost message and not as a crash.
    /// Chains then become direct sends (rule R16), and a first timeout does not send the batch to
    /// another follower.
    pub silence_is_loss_above_per_mille: u64,
    /// Whether one message acknowledges all appends that were queued in the socket together (rule
    /// R13).
    #[serde(default)]
    pub shared_acknowledgements: bool,
    /// How many entries a follower that is left out of batches may fall behind before the leader
    /// sends it a catch-up append.
    pub lag_most_entries: u64,
    /// Whether each new commit index is spread at once, by messages of its own (as etcd does).
    pub eager_commit: bool,
    /// How long a replica keeps a request while it knows no leader.
    pub hold_time_us: u64,
    /// Limits the replies to clients, so that they do not overflow the simulator's socket buffer
    /// (rule R27). Another reply is sent only while at most this many small datagrams, or the same
    /// size in larger ones, may be unread there. A value above the number of all requests turns the
    /// limit off.
    #[serde(default = "usual::<1_000_000>")]
    pub answer_window: u64,
    /// How long a busy simulator takes at most to read one more datagram from that socket.
    #[serde(default = "usual::<2_000>")]
    pub answer_interval_us: u64,
    /// How many requests may wait here for their answers. One more is refused at once (rule R33).
    #[serde(default = "usual::<1_024>")]
    pub waiting_most_requests: u64,
}

/// Settings for a local network that are safe with any clocks, because a quorum confirms each read.
impl Default for Tuning {
    fn default() -> Tuning {
        Tuning {
            control: Control::Static,
            message_price_us: 0,
            detection_target_us: 1_300_000,
            wrong_elections_per_day: 1,
            least_messages_per_hundred_commits: 0,
            most_messages_per_hundred_commits: 0,
            least_idle_messages_per_minute: 0,
            most_idle_messages_per_minute: 0,
            heartbeat_interval_us: 1_270_000,
            heartbeat_always: false,
            heartbeat_answers: HeartbeatAnswers::Quorum,
            heartbeat_to: HeartbeatTo::Watchers,
            quiet: false,
            inquiries: 2,
            election_timeout_min_us: 1_300_000,
            election_timeout_max_us: 1_900_000,
            startup_silence_us: 1_000_000,
            pre_vote: true,
            check_quorum: true,
            promise_us: 800_000,
            promise_under_load_us: 400_000,
            election_timeout_under_load_us: 0,
            reads: Reads::Confirm,
            lease_margin_us: 50_000,
            linger_us: 0,
            linger_enough_entries: 0,
            linger_waited_us: 0,
            linger_pause_us: 0,
            linger_burst_entries: 0,
            batch_most_entries: 256,
            batch_most_bytes: 60_000,
            pipeline_window: 16,
            resend_timeout_us: 3_000,
            probe_interval_us: 4_000_000,
            resend_from: ResendFrom::RoundTrip,
            fan_out: FanOut::Chain,
            quorum_spares: 0,
            chain_length: 0,
            chain_most_entries: 1,
            silence_is_loss_above_per_mille: 30,
            shared_acknowledgements: true,
            lag_most_entries: 64,
            eager_commit: false,
            hold_time_us: 500_000,
            answer_window: 128,
            answer_interval_us: 2_000,
            waiting_most_requests: 1_024,
        }
    }
}

/// The default of a setting that older profiles lack. It keeps their behaviour.
const fn usual<const VALUE: u64>() -> u64 {
    VALUE
}

/// A value outside its limits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {rule}")]
pub struct Violation {
    /// The setting's name.
    pub key: &'static str,
    /// The rule that the value breaks.
    pub rule: String,
}

impl Tuning {
    /// The profile `course`: the default, but with reads from a lease, and a quick failover under
    /// load. That suits the course's simulator, where all replicas have one clock and one machine.
    pub fn course() -> Tuning {
        Tuning {
            reads: Reads::Lease,
            promise_under_load_us: 300_000,
            election_timeout_under_load_us: 450_000,
            ..Tuning::default()
        }
    }

    /// `heartbeat_interval_us` as [`Micros`].
    pub const fn heartbeat_interval(&self) -> Micros {
        Micros(self.heartbeat_interval_us)
    }

    /// `election_timeout_min_us` as [`Micros`].
    pub const fn election_timeout_min(&self) -> Micros {
        Micros(self.election_timeout_min_us)
    }

    /// `resend_timeout_us` as [`Micros`]. It is about ten round trips long.
    pub const fn resend_timeout(&self) -> Micros {
        Micros(self.resend_timeout_us)
    }

    /// `probe_interval_us` as [`Micros`].
    pub const fn probe_interval(&self) -> Micros {
        match self.probe_interval_us {
            0 => self.heartbeat_interval(),
            interval => Micros(interval),
        }
    }

    /// `promise_us` as [`Micros`].
    pub const fn promise(&self) -> Micros {
        Micros(self.promise_us)
    }

    /// How long a follower that accepts a batch of entries must not vote or campaign:
    /// `promise_under_load_us`, or `promise_us` if that is 0.
    pub const fn promise_under_load(&self) -> Micros {
        match self.promise_under_load_us {
            0 => Micros(self.promise_us),
            promise => Micros(promise),
        }
    }

    /// The minimum election timeout that the leader tells followers to use while it is sending them
    /// new entries: `election_timeout_under_load_us`, or `election_timeout_min_us` if that is 0.
    pub const fn election_timeout_under_load(&self) -> Micros {
        match self.election_timeout_under_load_us {
            0 => Micros(self.election_timeout_min_us),
            timeout => Micros(timeout),
        }
    }

    /// The heartbeat interval for a follower whose minimum election timeout is `timeout`. It is
    /// `heartbeat_interval_us`, scaled by the ratio of `timeout` to `election_timeout_min_us`.
    pub const fn heartbeat_within(&self, timeout: Micros) -> Micros {
        if timeout.0 == self.election_timeout_min_us {
            // Fast path: every wake calls this, and a division is slow.
            return Micros(self.heartbeat_interval_us);
        }
        Micros(self.heartbeat_interval_us * timeout.0 / self.election_timeout_min_us)
    }

    /// Whether an idle leader leaves followers without heartbeats.
    pub fn is_sparse(&self) -> bool {
        self.quiet || self.heartbeat_to == HeartbeatTo::Watchers
    }

    /// The duration of the read lease, from the sending of an append that asks followers not to
    /// vote for the time `promise`. Zero if reads use no lease.
    pub fn lease(&self, promise: Micros) -> Micros {
        match self.reads {
            Reads::Lease => Micros(promise.0.saturating_sub(self.lease_margin_us)),
            Reads::Confirm => Micros(0),
        }
    }
}
