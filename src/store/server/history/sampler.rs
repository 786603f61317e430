//! The thread that detects pauses, probes slow links, and records one slice of statistics each
//! second.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use laconic_common::Url;
use laconic_history::counts::bytes_of;
use laconic_history::{
    CompressedSlice, Disk, Event, History, Level, MemberHistory, NodeReading, Operation, Period,
    Processor, ResourceKind, Save, SaveSchedule, Slice, StatedBudget, file, unix_now,
};
use laconic_mvcc::state::Keys;
use laconic_raft::Micros;
use metrics::gauge;
use rustix::process::{Resource, getrlimit};

use super::past::{LoadedHistory, StartRecord};
use super::writer::{FinishedJob, HistoryWriter, Job};
use crate::connections::listen::take_rejections;
use crate::flags::Flags;
use crate::member::handle::NodeHandle;
use crate::peers::Peers;
use crate::reply::Reply;
use crate::security::tls::Tls;
use crate::telemetry::Telemetry;
use crate::telemetry::metrics::{DiskFigures, families};
use crate::telemetry::sensors::client_links;
use crate::telemetry::sensors::kernel::{ProcessStatsReader, count_disk_writes, machine_kills};
use crate::telemetry::sensors::lease_ages::LeaseAges;
use crate::telemetry::sensors::meters::HistoryRequest;

const SECOND: u64 = 1_000_000;
/// The sampler's sleep times. It measures pauses only to within its sleep time, and waking costs
/// CPU time, so the shortest is used only after a pause or a slow request.
const SHORTEST_TICK: Micros = Micros::from_millis(20);
const BUSY_TICK: Micros = Micros::from_millis(50);
const IDLE_TICK: Micros = Micros::from_millis(200);
/// A thread that wakes less late than this was not paused.
const MIN_PROCESS_PAUSE: Micros = Micros::from_millis(15);
/// A request for the history ends the current slice early, but waits until that slice is this long.
const SHORTEST_SLICE: Micros = Micros::from_millis(50);
/// How long a member waits for its first write of the history file, and for each of its last two.
const SAVE_TIMEOUT: Duration = Duration::from_millis(400);

/// The components that the sampler reads from.
pub struct Sources {
    pub handle: Arc<NodeHandle>,
    pub flags: Arc<Flags>,
    pub telemetry: Telemetry,
    pub peers: Arc<Peers>,
    pub tls: Vec<Arc<Tls>>,
    /// The most connections of clients.
    pub max_connections: u64,
    /// The longest time until the member compacts a revision, if automatic compaction is on.
    pub max_compaction_delay: Option<Micros>,
    pub loaded_history: LoadedHistory,
}

/// A request for the slices that are at most this old.
struct SliceRequest {
    age: Micros,
    reply: Reply<(MemberHistory, Vec<CompressedSlice>)>,
}

struct Sampler {
    flags: Arc<Flags>,
    telemetry: Telemetry,
    handle: Arc<NodeHandle>,
    peers: Arc<Peers>,
    max_connections: u64,
    max_compaction_delay: Option<Micros>,
    history: History,
    schedule: SaveSchedule,
    writer: HistoryWriter,
    process_stats: ProcessStatsReader,
    lease_ages: LeaseAges,
    /// The Unix time at which the member's clock showed 0.
    started_at: Micros,
    /// When the last slice ended, on the member's clock.
    sampled_at: Micros,
    /// The node's figures at the end of the last slice.
    last_node_reading: NodeReading,
    /// The pauses since the last slice.
    pauses: Processor,
    /// Whether the sampler has searched the store for locks that were taken before this process
    /// started.
    has_adopted_locks: bool,
    /// The time of the last backup that the schedule for saving the history knows of.
    last_known_backup_at: Option<Micros>,
    /// How long the thread sleeps.
    tick: Micros,
    /// The requests for the history that wait until the current time slice ends, because that slice
    /// covers the moments just before they were made.
    waiting_requests: Vec<SliceRequest>,
}

/// Starts the threads, and saves this start. They run until the member asks for its last save.
pub fn start(sources: Sources, requests: Receiver<HistoryRequest>) -> io::Result<()> {
    let meters = sources.telemetry.meters.clone();
    let writer = HistoryWriter::start(sources.flags.subdirectory(), meters, sources.tls.clone())?;
    count_disk_writes(&mut Default::default());

    let (saving, saved) = channel::<()>();
    std::thread::Builder::new().name("history".into()).spawn(move || {
        let start = sources.loaded_history.start.clone();
        let mut sampler = Sampler::new(sources, writer);
        sampler.save_start(start);
        drop(saving);
        sampler.run(&requests);
    })?;

    // This wait ends when the thread drops its end of the channel.
    let _ = saved.recv();
    Ok(())
}

impl Sampler {
    fn new(sources: Sources, writer: HistoryWriter) -> Sampler {
        let started = unix_now().since(sources.telemetry.profiler.clock.now());
        let LoadedHistory { history, file_bytes, .. } = sources.loaded_history;
        Sampler {
            // The time of day can go back, but a history cannot.
            started_at: started.max(history.end().unwrap_or_default() + Micros(1)),
            schedule: SaveSchedule::new(file_bytes),
            history,
            writer,
            process_stats: ProcessStatsReader::new(),
            lease_ages: LeaseAges::default(),
            peers: sources.peers,
            max_connections: sources.max_connections,
            max_compaction_delay: sources.max_compaction_delay,
            sampled_at: Micros(0),
            last_node_reading: NodeReading::default(),
            pauses: Processor::default(),
            has_adopted_locks: false,
            last_known_backup_at: sources.telemetry.meters.last_backup(),
            tick: BUSY_TICK,
            waiting_requests: Vec::new(),
            handle: sources.handle,
            flags: sources.flags,
            telemetry: sources.telemetry,
        }
    }

    fn now(&self) -> Micros {
        self.telemetry.profiler.clock.now()
    }

    /// When the current slice ends.
    fn next_slice_at(&self) -> Micros {
        let earliest = self.sampled_at + SHORTEST_SLICE;
        if !self.waiting_requests.is_empty() {
            return earliest;
        }

        // All members end their slices at about the same time.
        Micros((self.started_at + earliest).0.next_multiple_of(SECOND)).since(self.started_at)
    }

    fn run(mut self, requests: &Receiver<HistoryRequest>) {
        loop {
            if self.now() >= self.next_slice_at() {
                self.sample();
            }

            let request = self.sleep(requests);
            let (meters, now) = (&self.telemetry.meters, self.now());
            let is_overdue = meters.longest_wait(now) >= self.probe_threshold();
            if is_overdue {
                self.tick = SHORTEST_TICK;
            }
            if is_overdue || meters.is_profiled(now) {
                self.peers.probe_all();
            }

            match request {
                Ok(HistoryRequest::Read { age, reply }) => {
                    self.waiting_requests.push(SliceRequest { age, reply })
                }
                Ok(HistoryRequest::Stop { event, done }) => {
                    self.stop(event);
                    return done.send(Ok(()));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// A request that waits this long is a reason to probe the links.
    fn probe_threshold(&self) -> Micros {
        // A resource budget may delay a write by half of the latency goal on purpose, so the
        // threshold is higher with a budget.
        let quarters = if self.flags.budget().is_empty() { 2 } else { 3 };
        Micros(self.flags.latency_goal().0 * quarters / 4)
    }

    /// Waits for a tick or a request, and counts how late that ends.
    fn sleep(
        &mut self,
        requests: &Receiver<HistoryRequest>,
    ) -> Result<HistoryRequest, RecvTimeoutError> {
        let now = self.now();
        // This is in the past if the process was paused while it ended the last slice.
        let due = self.next_slice_at().min(now + self.tick);
        let request = requests.recv_timeout(Duration::from_micros(due.since(now).0));

        let late = self.now().since(due);
        if late >= MIN_PROCESS_PAUSE {
            let pause =
                Processor { paused_us: late.0, longest_pause_us: late.0, ..Processor::default() };
            self.pauses.merge(&pause);
            self.tick = SHORTEST_TICK;
        }
        request
    }

    /// Ends the current slice, and answers the readers.
    fn sample(&mut self) {
        let slice = self.measure_slice();
        self.tick = self.tick_after(&slice);
        self.peers.probe_suspicious(&slice, self.flags.latency_goal());

        self.history.push(CompressedSlice::of(&slice));
        self.schedule.add(slice);
        let backup = self.telemetry.meters.last_backup();
        if self.last_known_backup_at != backup {
            self.last_known_backup_at = backup;
            self.schedule.on_backup();
        }

        self.collect_save(Duration::ZERO);
        if !self.writer.is_busy()
            && let Some(save) = self.schedule.take_due_save()
        {
            self.save(save);
        }

        for SliceRequest { age, reply } in std::mem::take(&mut self.waiting_requests) {
            reply.send(Ok(self.recent_history(age)));
        }
    }

    fn tick_after(&self, slice: &Slice) -> Micros {
        let is_idle = slice.total.requests + slice.spent.log_syncs + slice.standing.waiting == 0;
        let was_held_back = slice.processor.paused_us + slice.processor.throttled_us > 0;
        if is_idle {
            IDLE_TICK
        } else if was_held_back || slice.total.slow > 0 {
            SHORTEST_TICK
        } else {
            self.probe_threshold().clamp(SHORTEST_TICK, BUSY_TICK)
        }
    }

    fn measure_slice(&mut self) -> Slice {
        let Telemetry { profiler, meters } = &self.telemetry;
        let flags = &self.flags;
        let now = self.now();
        let period = Period::new(self.started_at + self.sampled_at, self.started_at + now);
        self.sampled_at = now;

        let rejections = take_rejections();
        let mut slice = profiler.with_usage(|usage| {
            for (from, error, count) in rejections {
                usage.add_error(&from.to_string(), Operation::Connect, &[], &error, count);
            }
            usage.take_slice(period, self.started_at)
        });
        measure_client_links(flags.latency_goal(), &mut slice);
        slice.trim();

        slice.links = self.peers.take_links(now);
        meters.add_round_trips(now, &self.peers.take_round_trips());
        let (mut reading, longest_turn) = meters.take_node();
        count_disk_writes(&mut reading.observation.spent);
        reading.fill(&self.last_node_reading, flags.quota(), &mut slice);
        self.last_node_reading = reading;
        slice.budget =
            Some(StatedBudget { kept: flags.budget(), reported: flags.profile().limits() });
        (slice.syncs, slice.applying) = meters.take_work(now);

        let (processor, memory) = self.process_stats.take();
        slice.processor = Processor { longest_turn_us: longest_turn.0, ..processor };
        slice.processor.merge(&std::mem::take(&mut self.pauses));
        slice.levels.insert(ResourceKind::Memory, memory);
        measure_disk(&mut slice);

        self.adopt_locks();
        self.measure_client_resources(now, &mut slice);
        let state = self.handle.view().state.clone();
        self.lease_ages.measure(&state, now, &mut slice.standing);
        mark_covering_keys(&state.keys, &mut slice);
        slice
    }

    fn adopt_locks(&mut self) {
        let view = self.handle.view();
        if view.is_ready && !self.has_adopted_locks {
            self.telemetry.meters.locks.add_existing_candidates(&view.state);
            self.has_adopted_locks = true;
        }
    }

    fn measure_client_resources(&self, now: Micros, slice: &mut Slice) {
        let meters = &self.telemetry.meters;
        let flags = &self.flags;

        let revision = self.handle.view().state.keys.revision();
        let snapshot = meters.client_resources.snapshot(now, revision, flags.latency_goal());
        gauge!(families::SLOW_WATCHERS.name).set(snapshot.late_watchers as f64);
        slice.late = snapshot.late_streams;
        slice.locks = meters.locks.snapshot(now, || self.handle.view().state.keys.clone());
        slice.levels.extend(snapshot.levels);

        let limits = [
            (ResourceKind::Watchers, flags.max_watchers.into()),
            (ResourceKind::Connections, self.max_connections),
        ];
        for (resource_kind, limit) in limits {
            slice.levels.entry(resource_kind).or_default().limit = limit;
        }

        let streams = snapshot.busiest_connection.amount;
        let limit = flags.max_concurrent_streams.into();
        if limit > 0 && 2 * streams >= limit {
            let level =
                Level { holders: vec![snapshot.busiest_connection], ..Level::new(streams, limit) };
            slice.levels.insert(ResourceKind::Streams, level);
        }

        if let Some(level) = meters.certificate_level(snapshot.client_certificate) {
            slice.levels.insert(ResourceKind::Certificate, level);
        }
    }

    /// The member's description for its history, without the slices.
    fn state(&self) -> MemberHistory {
        let now = self.started_at + self.now();
        let mut state = self.last_node_reading.observation.without_counts();
        state.cluster = format!("{:x}", self.handle.identity.cluster_id);
        state.limits = self.flags.profile().limits();
        state.profile_failover = self.flags.profile_failover();
        let is_short_of_files = self.max_connections < self.flags.max_connections.into();
        let limits = [
            ("--max-request-bytes", self.flags.max_request_bytes.into()),
            ("--max-txn-ops", self.flags.max_txn_ops as u64),
            ("--max-concurrent-streams", self.flags.max_concurrent_streams.into()),
            ("--max-connections", self.flags.max_connections.into()),
            ("--max-watchers", self.flags.max_watchers.into()),
            ("--auth-token-ttl", self.flags.auth_token_ttl),
        ];

        MemberHistory {
            state,
            flags: limits.into_iter().map(|(flag, value)| (flag.to_owned(), value)).collect(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            latency_goal: self.flags.latency_goal(),
            compacts_within: self.max_compaction_delay,
            is_only_local: is_only_local(&self.flags),
            open_files: getrlimit(Resource::Nofile).current.filter(|_| is_short_of_files),
            last_backup: self.telemetry.meters.last_backup(),
            machine_kills: machine_kills(),
            prefix_limits: self.handle.view().state.limits.all().iter().map(Into::into).collect(),
            now,
            clock_ahead_us: unix_now().0 as i64 - now.0 as i64,
            ..MemberHistory::default()
        }
    }

    /// The member's state, and its slices up to this `age`.
    fn recent_history(&self, age: Micros) -> (MemberHistory, Vec<CompressedSlice>) {
        let mut state = self.state();
        let from = state.now.since(age);
        state.suffered_before = self.history.last_impact_before(from);
        (state, self.history.since(from).to_vec())
    }

    fn save(&mut self, save: Save) {
        let state = self.state();
        self.writer.begin(match save {
            Save::Append(slices) => Job::Append(file::encode(&state, &slices)),
            Save::Rewrite => Job::Replace(file::encode(&state, self.history.since(Micros(0)))),
        });
    }

    /// Records in the file that this process runs. Otherwise the next process could not tell an
    /// early crash from an orderly stop, or from an upgrade of a version that kept no history.
    fn save_start(&mut self, start: StartRecord) {
        let marker = CompressedSlice::of(&Slice::start_marker(self.started_at, start.event));
        let job = match self.schedule.save_at_start(marker.clone()) {
            // Append only the slices. The state saved in the file is newer than this member's,
            // which has not applied its log yet.
            Save::Append(slices) => Job::Append(file::encode_slices(&slices)),
            Save::Rewrite => {
                let state = MemberHistory { state: start.state, ..self.state() };
                let slices = [self.history.since(Micros(0)), &[marker]].concat();
                Job::Replace(file::encode(&state, &slices))
            }
        };

        self.writer.begin(job);
        self.collect_save(SAVE_TIMEOUT);
    }

    fn collect_save(&mut self, timeout: Duration) {
        if let Some(FinishedJob { bytes, file_bytes }) = self.writer.result(timeout) {
            self.schedule.on_saved(bytes, file_bytes);
        }
    }

    fn stop(&mut self, event: Event) {
        self.telemetry.profiler.record(event);
        self.sample();
        self.collect_save(SAVE_TIMEOUT);

        if !self.writer.is_busy() {
            let save = self.schedule.save_at_stop();
            self.save(save);
            self.collect_save(SAVE_TIMEOUT);
        }
    }
}

/// Whether the member takes clients only on loopback, although it advertises another IP address. A
/// name may stand for loopback.
fn is_only_local(flags: &Flags) -> bool {
    let mut listened = flags.listen_client_urls.iter();
    let mut advertised = flags.advertise_client_urls.iter();
    listened.all(|url| url.host == "localhost" || is_loopback(url) == Some(true))
        && advertised.any(|url| is_loopback(url) == Some(false))
}

/// Whether `url` has a loopback address; `None` if its host is a name.
fn is_loopback(url: &Url) -> Option<bool> {
    let address: IpAddr = url.host.parse().ok()?;
    Some(address.is_loopback())
}

/// Marks each written key that is also a prefix of another key. A prefix limit on such a key would
/// affect the others too: one on `job1` also covers `job10`.
fn mark_covering_keys(keys: &Keys, slice: &mut Slice) {
    for row in slice.keys.iter_mut().filter(|row| row.tally.commits > 0) {
        let key = bytes_of(&row.what);
        let end = [&key[..], &[u8::MAX; 8]].concat();
        let found = Vec::from_iter(keys.range(&key, &end, keys.revision()).take(2));
        row.covers_other_keys = !matches!(found[..], [only] if only.key() == &key[..]);
    }
}

fn measure_client_links(latency_goal: Micros, slice: &mut Slice) {
    let observed = client_links::take();
    for (address, link) in observed.links {
        slice.add_client_link_if_degraded(address.to_string(), link, latency_goal);
    }

    for (address, silence) in observed.abrupt_closes {
        let (who, silent_us) = (address.to_string(), silence.as_micros() as u64);
        slice.events.push((slice.period.from, Event::StreamsCut { who, silent_us }));
    }
}

fn measure_disk(slice: &mut Slice) {
    let figures = DiskFigures::get();
    let reads = laconic_wal::take_reads();
    slice.disk = Disk {
        reads: reads.count,
        read_us: reads.time_us,
        longest_read_us: reads.longest_us,
        lacks_room: figures.lacks_room_for_snapshot.into(),
        lacks_directory: figures.lacks_directory.into(),
    };

    if let Some(room) = figures.space {
        let used = room.size.saturating_sub(room.free);
        slice.levels.insert(ResourceKind::Disk, Level::new(used, room.size));
    }
    if figures.lost_values > 0 {
        slice.levels.insert(ResourceKind::LostValues, Level::new(figures.lost_values, 0));
    }
}
