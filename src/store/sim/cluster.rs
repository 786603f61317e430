//! The state of a simulated cluster. Times are on the simulation's global clock, except those
//! passed to a node, which are on that host's drifting clock.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use laconic_campaign::SharedFiles;
use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::Error;
use laconic_mvcc::control::{BudgetEvent, RequestKind};
use laconic_mvcc::disk::Disk;
use laconic_mvcc::measure::{LeaderChange, RequestTimeline};
use laconic_mvcc::node::{Node, RequestId, Settings};
use laconic_mvcc::state::{Members, RANKS};
use laconic_mvcc::watch::WatchIndex;
use laconic_raft::{Index, Member, MemberSet, Micros, Term};

use crate::balance::Balance;
use crate::judge::{Judge, PendingCall, Reply};
use crate::meters::Meters;
use crate::times::{LatencyDistribution, MeasuredDisk};
use crate::watching::Watch;

/// The disk page size in most runs. It is scaled down so that a few entries fill a log segment.
pub const SMALL_PAGE_BYTES: usize = 128;

/// How often each kind of event happened in a run.
pub type Counts = BTreeMap<&'static str, u64>;

/// What stays the same during a run.
#[derive(Clone, Debug)]
pub struct Setup {
    pub members: u64,
    pub settings: Settings,
    /// The shortest time of a message, a sync and an apply job. The longest is twice that.
    pub latency: Micros,
    pub sync: Micros,
    pub apply: Micros,
    /// How much faster than true time a clock may run, in parts per thousand.
    pub drift: u64,
    /// The bandwidth of each connection, in bytes per second.
    pub bandwidth: u64,
    /// The size of the rare large values; 0: there are none.
    pub max_value_bytes: u64,
    /// The disk page size, which is the unit in which simulated disks lose or corrupt data.
    pub page_bytes: usize,
}

impl Setup {
    /// Fast machines on a fast network.
    pub const fn calm(members: u64, settings: Settings) -> Setup {
        Setup {
            members,
            settings,
            latency: Micros(200),
            sync: Micros(1_000),
            apply: Micros(50),
            drift: 0,
            bandwidth: u64::MAX,
            max_value_bytes: 0,
            page_bytes: SMALL_PAGE_BYTES,
        }
    }

    /// Sets the mean delays. Each one varies between two and four thirds of its mean.
    pub const fn set_delays(&mut self, round_trip: Micros, sync: Micros) {
        self.latency = Micros(round_trip.0 / 3 + 1);
        self.sync = Micros(sync.0 * 2 / 3 + 1);
    }
}

/// The machine of one member.
pub struct Host {
    pub id: u64,
    pub rank: Member,
    pub first_incarnation: u32,
    /// The cluster's member list at the time when this host joined.
    pub initial_members: Arc<Members>,
    pub files: SharedFiles,
    /// The speed of this host's clock relative to true time, in parts per thousand.
    pub clock_rate: u64,
    pub process: Option<Process>,
    /// Whether this host has stopped for good.
    pub is_retired: bool,
    pub paused_until: Micros,
    /// This host's disk is stalled until this time: no fsync completes earlier.
    pub stalled_until: Micros,
    /// No entry is applied before this time.
    pub apply_stalled_until: Micros,
    /// The extra network delay of each message from or to this host.
    pub extra_network_delay: Micros,
    /// The extra time to store a snapshot from the leader.
    pub install_time: Micros,
    /// The extra time of each sync.
    pub sync_delay: Micros,
    /// A real disk. One of its times is drawn for each fsync and added to `sync_delay`.
    pub measured_disk: Option<MeasuredDisk>,
    /// The bytes of the messages that this host has sent to each member, by the member's rank
    /// (index).
    pub sent_bytes: [u64; RANKS],
    /// Whether this host's data directory was ever replaced with an old copy or an empty one.
    pub was_rolled_back: bool,
    /// How many times a process was started on this host.
    pub starts: u64,
    /// The machine is powered off until this time, so connection attempts get no response, not even
    /// a refusal.
    pub powered_off_until: Micros,
    /// The content of this host's `history` file. `synced_history_bytes` says how many of its bytes
    /// are synced.
    pub history_file: Vec<u8>,
    pub synced_history_bytes: usize,
}

/// Identifies one start of one member. The member's own incarnation number cannot do that, because
/// it may repeat after disk damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessId {
    pub host: usize,
    pub start: u64,
}

/// A member's term, and the last index of its log. A later state compares as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    pub term: Term,
    pub index: Index,
}

/// A member's running process, from its start until it stops or crashes.
pub struct Process {
    pub node: Node,
    pub disk: Disk<SharedFiles>,
    pub watch_index: WatchIndex,
    pub incarnation: u32,
    pub started_at: Micros,
    pub turn_at: Micros,
    /// How many consecutive turns of the node's event loop have asked for another turn immediately.
    pub busy_turns: u32,
    /// When the thread that writes the log will have finished all its queued jobs.
    pub log_free_at: Micros,
    /// The bytes written to the log, counted in whole pages as a kernel would count them.
    pub log_bytes: u64,
    /// The term and the last log index that are synced to disk.
    pub synced_log_end: LogEnd,
    /// The commit index up to which the checker (`Judge`) has verified this process.
    /// `checked_applied` is the same for the applied index.
    pub checked_commit: Index,
    pub checked_applied: Index,
    pub pending_calls: BTreeMap<RequestId, PendingCall>,
    pub links: [Link; RANKS],
    /// The members whose incoming connections this process believes to be open.
    pub incoming_connections: MemberSet,
    /// For each follower that this leader has not yet sent its commit index, since when that has
    /// been so, by this process's clock.
    pub behind_since: BTreeMap<Member, Micros>,
    pub commit_of_last_turn: u64,
    pub meters: Option<Box<Meters>>,
}

/// A process's outgoing connection to one member.
#[derive(Default)]
pub struct Link {
    /// The host that this connection leads to: the newest one known to have that member's rank
    /// (index).
    pub host: Option<usize>,
    /// The process at the other end, or `None` while the connection is closed.
    pub peer: Option<ProcessId>,
    pub last_arrival: Micros,
    /// When the last byte that was queued on this connection will have been sent.
    pub free_at: Micros,
    /// Whether the connection looks open but delivers nothing, as behind a broken proxy.
    pub is_silent: bool,
    /// Whether an attempt to connect was refused since the connection was last open.
    pub was_refused: bool,
    /// The term and index of the last entry that was sent on this connection.
    pub last_sent_entry: LogEnd,
    /// How many more times the leader may resend entries on this connection. A rejected append or a
    /// new learner allows one resend. These add up only while the connection is closed.
    pub allowed_resends: u32,
    /// The frames that wait for the connection to open, each with the time at which it was queued.
    pub queued_frames: Vec<(Micros, Vec<u8>)>,
}

/// One direction of the network between two hosts, beside what [`Setup`] says about all of them.
#[derive(Clone, Copy, Debug)]
pub struct Path {
    pub delay: Micros,
    pub bytes_per_second: u64,
    /// How many packets in a thousand TCP must send again.
    pub loss_per_mille: u64,
}

impl Path {
    pub const IDEAL: Path =
        Path { delay: Micros(0), bytes_per_second: u64::MAX, loss_per_mille: 0 };
}

/// A request that has ended.
#[derive(Clone, Copy, Debug)]
pub struct FinishedRequest {
    pub host: usize,
    pub id: RequestId,
    /// The kind of request; `None` for a query about a lease.
    pub kind: Option<RequestKind>,
    pub sent_at: Micros,
    pub latency: Micros,
    pub has_failed: bool,
}

/// How long requests have waited.
#[derive(Default)]
pub struct LatencyStats {
    pub longest: Micros,
    /// How many requests took longer than the default latency goal.
    pub slow_requests: u64,
    pub longest_queue: Micros,
    pub last_timeline: RequestTimeline,
}

pub struct Event {
    /// The process in which this event happens, if any. The event is delayed while that process is
    /// paused, and dropped if it crashes.
    pub owner: Option<ProcessId>,
    pub run: Box<dyn FnOnce(&mut Cluster)>,
}

pub struct Cluster {
    pub setup: Setup,
    pub random: RandomStream,
    pub now: Micros,
    /// The scheduled events, ordered by time and then by serial number.
    pub events: BTreeMap<(Micros, u64), Event>,
    pub serial: u64,
    /// The limit on the events of a run. Exceeding it counts as a message storm.
    pub max_events: u64,
    /// Inputs that arrive within this time are handled in the same turn of a node's event loop.
    pub turn_length: Micros,
    /// Frames arrive only at multiples of this time, so those that are close come together.
    pub link_tick: Micros,
    /// How late a node's timer fires.
    pub timer_delay: Micros,
    /// How many real bytes each byte of a write to a measured disk stands for.
    pub size_factor: u64,
    pub hosts: Vec<Host>,
    /// The network conditions from one host to another. A pair without an entry has no extra delay
    /// or loss.
    pub paths: BTreeMap<(usize, usize), Path>,
    /// Round trips measured on a real network, from one host to another. Simulated message delays
    /// vary as much as these samples do.
    pub round_trips: BTreeMap<(usize, usize), LatencyDistribution>,
    /// Until when nothing gets from one host to another.
    pub blocked_until: BTreeMap<(usize, usize), Micros>,
    /// Until when connection attempts from one host to another are actively refused, rather than
    /// just unanswered.
    pub refused_until: BTreeMap<(usize, usize), Micros>,
    /// Whether the nodes are told when their connection attempts are refused.
    pub reports_refusals: bool,
    /// Until this time, each acknowledged write is followed at once by a read at another member.
    pub reads_back_until: Micros,
    /// Until this time, frames can get lost and disks can fail while a snapshot is saved.
    pub flaky_until: Micros,
    /// The time that one read from a disk takes.
    pub read_time: Micros,
    /// The host that the operator is removing.
    pub host_being_removed: Option<usize>,
    /// The one host that may lose a part of its log or its state file during the faults.
    pub damaged_host: Option<usize>,
    /// The highest index that any member has written to its disk.
    pub highest_written_index: Index,
    /// Whether the workload has clients with names and tokens.
    pub has_users: bool,
    /// When `laconic doctor` fetches the members' histories; `None` if the members keep none in
    /// this run.
    pub diagnosed_at: Option<Micros>,
    pub watches: Vec<Watch>,
    pub judge: Judge,
    /// The latest answer to any client.
    pub last_reply: Option<Result<Reply, Error>>,
    /// The longest time that an answer may take.
    pub max_allowed_latency: Micros,
    pub latency_stats: LatencyStats,
    /// Every finished request, or `None` if this run does not record them.
    pub finished_requests: Option<Vec<FinishedRequest>>,
    /// What the members have reported about their leaders.
    pub leader_changes: Vec<LeaderChange>,
    /// The events that the leaders' budget controllers have reported.
    pub budget_events: Vec<BudgetEvent>,
    /// The messages and fsyncs used by processes that have since stopped.
    pub costs_of_past_processes: Balance,
    pub counts: Counts,
    /// The run's event log, with one line per event; `None` if it is not recorded.
    pub event_log: Option<String>,
}

impl Cluster {
    pub fn process(&mut self, host: usize) -> &mut Process {
        self.hosts[host].process.as_mut().expect("the member runs")
    }

    /// Calls `count` with the meters of `host` and the current time, if that host has meters.
    pub fn meter(&mut self, host: usize, count: impl FnOnce(&mut Meters, Micros)) {
        let now = self.now;
        if let Some(meters) = &mut self.process(host).meters {
            count(meters, now);
        }
    }

    pub fn node(&self, host: usize) -> &Node {
        &self.hosts[host].process.as_ref().expect("the member runs").node
    }

    pub fn incarnation(&self, host: usize) -> Option<u32> {
        self.hosts[host].process.as_ref().map(|process| process.incarnation)
    }

    /// The process that runs on `host` now, if there is one.
    pub fn process_id(&self, host: usize) -> Option<ProcessId> {
        let Host { process, starts, .. } = &self.hosts[host];
        process.as_ref().map(|_| ProcessId { host, start: *starts })
    }

    /// Whether `process` has not stopped or crashed.
    pub fn is_running(&self, process: ProcessId) -> bool {
        self.process_id(process.host) == Some(process)
    }

    pub fn running(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| self.incarnation(*host).is_some()).collect()
    }

    /// The messages and fsyncs that all processes of this run have used, with their minimums.
    pub fn balance(&self) -> Balance {
        let mut sum = self.costs_of_past_processes;
        for host in self.running() {
            sum += Balance::of(self.node(host));
        }
        sum
    }

    pub fn any_running(&mut self) -> Option<usize> {
        let running = self.running();
        self.random.pick(&running).copied()
    }

    pub fn host_of(&self, id: u64) -> Option<usize> {
        self.hosts.iter().position(|host| host.id == id)
    }

    /// The leader with the highest term.
    pub fn leader(&self) -> Option<usize> {
        let leaders = self.running().into_iter().filter(|host| self.node(*host).raft().is_leader());
        leaders.max_by_key(|host| self.node(*host).raft().term())
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.random.below(count) == 0
    }

    /// A time between `least` and twice that.
    pub fn random_time_up_to_double(&mut self, least: Micros) -> Micros {
        least + Micros(self.random.below(least.0))
    }

    pub fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub fn count_of(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }

    pub fn log_event(&mut self, host: usize, text: fmt::Arguments<'_>) {
        if let Some(story) = &mut self.event_log {
            *story += &format!("{} member {}: {text}\n", self.now, self.hosts[host].rank.0);
        }
    }
}
