//! The state of a virtual cluster. Times are true times, unless they are passed to a node.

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
use crate::judge::{Asked, Judge, Reply};
use crate::meters::Meters;
use crate::times::Times;
use crate::watching::Watch;

/// Most runs scale their pages down, so that a few entries fill a segment.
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
    /// Of each connection, in bytes per second.
    pub bandwidth: u64,
    /// The size of the rare large values; 0: there are none.
    pub max_value_bytes: u64,
    /// The unit in which the disks fail.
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
    pub since: u32,
    /// The members when it joined.
    pub known: Arc<Members>,
    pub files: SharedFiles,
    /// The speed of its clock, in parts per thousand.
    pub rate: u64,
    pub process: Option<Process>,
    /// Whether it never starts again.
    pub is_retired: bool,
    pub paused_until: Micros,
    /// No sync ends before this time.
    pub stalled_until: Micros,
    /// No entry is applied before this time.
    pub applies_from: Micros,
    /// The extra time of each message from or to it.
    pub distance: Micros,
    /// The extra time to store a snapshot from the leader.
    pub install_time: Micros,
    /// The extra time of each sync.
    pub sync_delay: Micros,
    /// The measured times of its syncs, which add to that.
    pub sync_times: Option<Times>,
    /// The bytes of the messages that it has sent to each rank.
    pub sent_bytes: [u64; RANKS],
    /// Whether it has had an old copy of its directory, or an empty one.
    pub was_rolled_back: bool,
    /// How many processes it has run.
    pub starts: u64,
    /// Until then, the machine answers no call, not even with a refusal.
    pub is_off_until: Micros,
    /// The content of its file `history`, and how much of that is synced.
    pub history_file: Vec<u8>,
    pub synced_history: usize,
}

/// Names one start of one member. Its incarnation cannot, because damage may repeat one.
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

/// One incarnation of a member.
pub struct Process {
    pub node: Node,
    pub disk: Disk<SharedFiles>,
    pub watch_index: WatchIndex,
    pub incarnation: u32,
    pub started: Micros,
    pub turn_at: Micros,
    /// How many turns in a row have asked for another at once.
    pub busy_turns: u32,
    /// When the log's thread has done all its jobs.
    pub log_free_at: Micros,
    /// The bytes of the log as a kernel would count them.
    pub log_bytes: u64,
    /// What is on disk.
    pub synced: LogEnd,
    /// The commit index and the applied index that the judge has seen.
    pub checked_commit: Index,
    pub checked_applied: Index,
    pub asked: BTreeMap<RequestId, Asked>,
    pub links: [Link; RANKS],
    /// The ranks whose connections to this process it takes for open.
    pub callers: MemberSet,
    /// By its own clock, since when each follower has lacked one of its commits.
    pub behind_since: BTreeMap<Member, Micros>,
    pub commit_of_last_turn: u64,
    pub meters: Option<Box<Meters>>,
}

/// The connection on which a process sends to one rank.
#[derive(Default)]
pub struct Link {
    /// The latest known host with that rank.
    pub host: Option<usize>,
    /// The process at the other end, while it is open.
    pub peer: Option<ProcessId>,
    pub last_arrival: Micros,
    /// When its last byte has left.
    pub free_at: Micros,
    /// Whether it looks open but delivers nothing, as behind a broken proxy.
    pub is_silent: bool,
    /// Whether a call was refused since it was last open.
    pub was_refused: bool,
    /// The end of the entries that were sent on it.
    pub sent: LogEnd,
    /// How often entries may be sent again, because the receiver has refused an append.
    pub repeats: u32,
    /// The frames that wait for a connection, and since when.
    pub waiting: Vec<(Micros, Vec<u8>)>,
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
pub struct Served {
    pub host: usize,
    /// `None` for a question about a lease.
    pub kind: Option<RequestKind>,
    pub asked_at: Micros,
    pub took: Micros,
    pub has_failed: bool,
}

/// How long requests have waited.
#[derive(Default)]
pub struct Waited {
    pub sum: Micros,
    pub longest: Micros,
    /// How many took longer than the default latency goal.
    pub slow: u64,
    pub longest_queue: Micros,
    pub last: RequestTimeline,
}

pub struct Event {
    /// The process in which it happens. It then waits for a pause, and is lost in a crash.
    pub owner: Option<ProcessId>,
    pub run: Box<dyn FnOnce(&mut Cluster)>,
}

pub struct Cluster {
    pub setup: Setup,
    pub random: RandomStream,
    pub now: Micros,
    /// By time and serial number.
    pub events: BTreeMap<(Micros, u64), Event>,
    pub serial: u64,
    /// A run with more events has a message storm.
    pub max_events: u64,
    pub hosts: Vec<Host>,
    /// From one host to another; those that are missing are ideal.
    pub paths: BTreeMap<(usize, usize), Path>,
    /// The measured round trips from one host to another. A message varies as much as they do.
    pub round_trips: BTreeMap<(usize, usize), Times>,
    /// Until when nothing gets from one host to another.
    pub blocked: BTreeMap<(usize, usize), Micros>,
    /// Until when the calls from one host to another are refused, and not just unanswered.
    pub refused: BTreeMap<(usize, usize), Micros>,
    /// Whether the nodes hear of those refusals.
    pub reports_refusals: bool,
    /// Until then, a client whose write is answered reads at another member at once.
    pub reads_back_until: Micros,
    /// Until then, frames get lost and disks fail in the middle of a snapshot.
    pub flaky_until: Micros,
    /// The time that one read from a disk takes.
    pub read_time: Micros,
    /// The host that the operator is removing.
    pub leaving: Option<usize>,
    /// The one host that may lose a part of its log or its state file during the faults.
    pub damaged_host: Option<usize>,
    /// The highest index that any member has written to its disk.
    pub highest_written: Index,
    /// Whether the workload has clients with names and tokens.
    pub has_users: bool,
    /// When the members are asked for their histories; `None` if they keep none.
    pub asked_at: Option<Micros>,
    pub watches: Vec<Watch>,
    pub judge: Judge,
    /// The latest answer to any client.
    pub answer: Option<Result<Reply, Error>>,
    /// The longest time that an answer may take.
    pub patience: Micros,
    pub waited: Waited,
    /// Each request that has ended, if they are wanted.
    pub served: Option<Vec<Served>>,
    /// What the members have reported about their leaders.
    pub changes: Vec<LeaderChange>,
    /// What the leaders have said about the budget.
    pub budget_news: Vec<BudgetEvent>,
    /// What the processes have spent that no longer run.
    pub spent_before: Balance,
    pub counts: Counts,
    /// A line for each event, if they are wanted.
    pub story: Option<String>,
}

impl Cluster {
    pub fn process(&mut self, host: usize) -> &mut Process {
        self.hosts[host].process.as_mut().expect("the member runs")
    }

    /// Lets the meters of `host` count something now, if it has any.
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

    /// What all processes of this run have counted.
    pub fn balance(&self) -> Balance {
        let mut sum = self.spent_before;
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
    pub fn about(&mut self, least: Micros) -> Micros {
        least + Micros(self.random.below(least.0))
    }

    pub fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub fn counted(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }

    pub fn note(&mut self, host: usize, text: fmt::Arguments<'_>) {
        if let Some(story) = &mut self.story {
            *story += &format!("{} member {}: {text}\n", self.now, self.hosts[host].rank.0);
        }
    }
}
