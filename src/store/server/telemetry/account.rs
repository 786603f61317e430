//! Tracks each call from its arrival to its last byte. The call is then counted for its client, its
//! prefix and its operation, and logged if it was slow.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use hyper::HeaderMap;
use laconic_history::counts::{NotableEvent, Span, longest_prefix, member_name, printable};
use laconic_history::{
    ErrorKind, Operation, ReadHashes, RequestError, ServedRequest, Stage, Timing, Usage,
};
use laconic_mvcc::api::{Request, Response, SharedEvent};
use laconic_mvcc::state::Members;
use laconic_raft::{Member, Micros};
use laconic_records::MonotonicClock;
use prost::Message;
use rustc_hash::FxBuildHasher;
use tracing::Instrument;
use tracing::field::{Empty, display};

use super::kubernetes::Controllers;
use super::spans::{self, Parent, span_below, stage_of};
use crate::flags::Flags;
use crate::tasks::locked;

/// The shortest time between two lines about slow requests.
const SLOW_LOG_INTERVAL: Micros = Micros::from_seconds(1);
/// A request is slow after this time, if the flag is 0. It is etcd's default.
const DEFAULT_SLOW_AFTER: Micros = Micros::from_millis(300);
/// A read that takes this long is named as the cause in the logs of the requests that wait for it.
const LONG_SCAN: Micros = Micros::from_millis(10);
/// A range read of more keys than this should be paginated.
const PAGE_KEYS: u64 = 1_000;
/// A request is huge if it touches this many keys, reads this much, or writes this much.
const HUGE_KEYS: u64 = 10_000;
const HUGE_READ_BYTES: u64 = 10 << 20;
const HUGE_WRITE_BYTES: u64 = 1 << 20;
/// gRPC's libraries refuse a larger response, unless they are told otherwise.
const GRPC_DEFAULT_LIMIT_BYTES: u64 = 4 << 20;

tokio::task_local! {
    /// The account of the call that this task serves.
    static CURRENT: Arc<Account>;
}

/// The account of the current call. The member's own requests have none.
pub fn current() -> Option<Arc<Account>> {
    CURRENT.try_with(Arc::clone).ok()
}

/// Changes the account of the current call, if it has one.
pub fn update(change: impl FnOnce(&mut ServedRequest)) {
    let _ = CURRENT.try_with(|account| change(&mut account.served()));
}

/// Runs `work`, which hashes a password, as a stage of the current call.
pub async fn hashing_password<T>(work: impl Future<Output = T>) -> T {
    let Some(account) = current() else { return work.await };
    let clock = account.profiler.clock;

    let began = clock.now();
    let result = work.instrument(stage_of!(account.span, "password")).await;
    account.served().add_stage_time(Stage::Password, clock.now().since(began));
    result
}

/// The client of the current call.
pub fn client() -> Arc<str> {
    CURRENT.try_with(|account| account.served().client.clone()).unwrap_or_default()
}

/// The memory of the current call's request.
pub fn request_bytes() -> u64 {
    CURRENT.try_with(|account| account.request_bytes.load(Ordering::Relaxed)).unwrap_or(0)
}

/// Counts the events that the current call is about to send.
pub fn count_events<'a>(events: impl Iterator<Item = &'a SharedEvent>) {
    let Some(account) = current() else { return };
    let sizes =
        events.flat_map(|event| Some((&*event.kv.as_ref()?.key, event.encoded_len() as u64)));
    let client = account.served().client.clone();
    account.profiler.with_usage(|usage| usage.add_events(&client, sizes));
}

/// Collects a member's statistics about its clients' requests.
pub struct Profiler {
    pub clock: MonotonicClock,
    pub controllers: Controllers,
    /// Whether the accounting of calls is turned off by `--no-instruments`.
    pub is_disabled: bool,
    slow_after: Micros,
    latency_goal: Micros,
    span_sample_one_in: u64,
    hides_prefixes: bool,
    /// How many of a million requests begin an exported trace; `None` if no span is exported.
    exported_per_million: Option<u64>,
    /// How many requests could have been sampled.
    requests: AtomicU64,
    state: Mutex<ProfilerState>,
}

#[derive(Default)]
struct ProfilerState {
    usage: Usage,
    members: Arc<Members>,
    slow_log: SlowLog,
    /// A description of the long read that ended last.
    last_scan: Option<Arc<str>>,
}

/// Limits the lines about slow requests, because under overload all requests are slow.
#[derive(Default)]
struct SlowLog {
    /// When the next line may be logged.
    next_at: Micros,
    /// The slow requests since the last line.
    skipped_requests: u64,
}

impl SlowLog {
    /// Counts a slow request. If it may be logged, returns how many slow requests before it were
    /// not logged.
    fn admit(&mut self, now: Micros) -> Option<u64> {
        if now < self.next_at {
            self.skipped_requests += 1;
            return None;
        }

        self.next_at = now + SLOW_LOG_INTERVAL;
        Some(std::mem::take(&mut self.skipped_requests))
    }
}

impl Profiler {
    pub fn new(flags: &Flags, clock: MonotonicClock) -> Profiler {
        let slow_after = match Micros(flags.warning_unary_request_duration.as_micros() as u64) {
            Micros(0) => DEFAULT_SLOW_AFTER,
            time => time,
        };
        let usage = Usage::new(flags.latency_goal());

        Profiler {
            clock,
            controllers: Controllers::default(),
            is_disabled: flags.no_instruments,
            slow_after,
            latency_goal: flags.latency_goal(),
            span_sample_one_in: flags.spans,
            hides_prefixes: flags.hide_prefixes,
            exported_per_million: flags
                .enable_distributed_tracing
                .then_some(flags.distributed_tracing_sampling_rate),
            requests: AtomicU64::new(0),
            state: Mutex::new(ProfilerState { usage, ..ProfilerState::default() }),
        }
    }

    pub fn with_usage<T>(&self, call: impl FnOnce(&mut Usage) -> T) -> T {
        call(&mut locked(&self.state).usage)
    }

    /// Keeps a notable event for the budget report.
    pub fn record_notable_event(&self, event: NotableEvent) {
        self.with_usage(|usage| usage.record_notable_event(self.clock.now(), event));
    }

    /// Keeps an event for the history.
    pub fn record(&self, event: laconic_history::Event) {
        self.with_usage(|usage| usage.record(self.clock.now(), event));
    }

    /// Counts an `error` of `client` that ends no call.
    pub fn count_error(&self, client: &str, operation: Operation, key: &[u8], error: RequestError) {
        self.with_usage(|usage| usage.add_error(client, operation, key, &error, 1));
    }

    /// Updates the members, whose names appear in explanations.
    pub fn update_members(&self, members: &Arc<Members>) {
        locked(&self.state).members = members.clone();
    }

    /// A description of the long read that ended last.
    pub fn last_scan(&self) -> Option<Arc<str>> {
        locked(&self.state).last_scan.clone()
    }

    /// Remembers a long read that has just ended, so that the reads behind it can name it.
    pub fn record_scan(&self, words: String) {
        locked(&self.state).last_scan = Some(words.into());
    }

    /// The span that the caller with these `headers` is in, if this member exports spans.
    pub fn caller(&self, headers: &HeaderMap) -> Option<Parent> {
        self.exported_per_million?;
        Parent::of_headers(headers)
    }

    /// Counts a request, and returns the parent of its span if it gets one. As in etcd, a `caller`
    /// that has a span decides whether ours is exported.
    fn sample(&self, caller: Option<Parent>) -> Option<Parent> {
        const MILLION: u64 = 1_000_000;
        let count = self.requests.fetch_add(1, Ordering::Relaxed) + 1;
        let is_drawn = |rate| hash_count(count) % MILLION < rate;
        match caller {
            Some(caller) if caller.is_exported() => Some(caller),
            None if self.exported_per_million.is_some_and(is_drawn) => Some(Parent::Root),
            _ => count.is_multiple_of(self.span_sample_one_in).then_some(Parent::Local),
        }
    }

    /// Counts a request that has ended. Returns the line to log about it, if any: the caller logs
    /// it, so that no other request waits for the log under this lock.
    fn finish(
        &self,
        now: Micros,
        served: &mut ServedRequest,
        span: &tracing::Span,
    ) -> Option<String> {
        let took = now.since(served.arrived_at);
        served.tally.busy_us = took.0;
        let state = &mut *locked(&self.state);
        state.usage.add(served);
        if let Some(huge) = huge_request_event(served) {
            state.usage.record_notable_event(now, huge);
        }

        let name = |rank| name_of(&state.members, rank);
        let is_slow = served.timing == Timing::Timed && took >= self.slow_after;
        let skipped = if is_slow { state.slow_log.admit(now) } else { None };
        let is_logged = skipped.is_some();
        let is_sampled = !span.is_disabled() && served.timing == Timing::Timed;
        if is_logged || is_sampled {
            let stages = served.stages.iter().map(|(stage, time)| (stage.words(name), *time));
            state.usage.keep_span(Span {
                name: served.words(),
                began: served.arrived_at,
                took,
                stages: stages.collect(),
                runs: spans::take_runs(span),
            });
        }

        let skipped = skipped?;
        let line = served.explain(name);
        state.usage.record_notable_event(now, NotableEvent::Slow(line.clone()));
        if skipped == 0 {
            return Some(line);
        }
        Some(format!("{line} ({skipped} more were slow since the last such line)"))
    }
}

/// The event for a request that is large enough to delay others.
fn huge_request_event(served: &ServedRequest) -> Option<NotableEvent> {
    let has_many_keys = served.keys >= HUGE_KEYS;
    let reads_much = served.tally.bytes_returned >= HUGE_READ_BYTES;
    let writes_much = served.tally.bytes_written >= HUGE_WRITE_BYTES;
    let is_write = served.tally.commits > 0;
    let may_be_refused =
        served.tally.bytes_returned > GRPC_DEFAULT_LIMIT_BYTES && !served.is_go_client;

    if may_be_refused && !is_write {
        let limit = "whose response is above the 4 MiB that most gRPC clients accept by default";
        Some(NotableEvent::HugeRead(format!("{}, {limit},", served.words())))
    } else if !(has_many_keys || reads_much || writes_much) {
        None
    } else if is_write {
        Some(NotableEvent::HugeWrite(served.words()))
    } else {
        Some(NotableEvent::HugeRead(served.words()))
    }
}

/// A member's name, for people.
pub fn name_of(members: &Members, rank: Member) -> String {
    let member = members.slots.get(rank.rank()).map(|slot| &slot.member);
    member.map_or_else(|| rank.to_string(), |member| member_name(&member.name, member.id))
}

fn request_span(parent: &Parent, operation: Operation) -> tracing::Span {
    span_below!(
        parent,
        "request",
        %operation,
        client = Empty,
        prefix = Empty,
        error = Empty,
        otel.name = Empty,
        otel.kind = "server",
        code = Empty,
    )
}

/// The text about `error` that a span may show.
fn error_in_span(error: &RequestError, hides_prefixes: bool) -> &str {
    // The text of a limit's refusal names the limited prefix.
    if hides_prefixes && error.kind == ErrorKind::Limited {
        return "a limit has refused the call";
    }

    // The store's other errors have fixed texts. A foreign error could quote the request.
    let is_own = error.text.starts_with("etcdserver:") || error.text.starts_with("laconic:");
    if is_own { &error.text } else { "the call has failed" }
}

/// Fills in the fields that are known only when a request ends.
fn complete(span: &tracing::Span, served: &ServedRequest, hides_prefixes: bool) {
    span.record("client", display(printable(served.sender().as_bytes())));
    if !hides_prefixes {
        span.record("prefix", display(printable(longest_prefix(&served.key))));
    }
    if let Some(error) = &served.error {
        span.record("error", display(error_in_span(error, hides_prefixes)));
    }
}

/// The times at which a long read was queued and admitted.
pub struct ScanWait {
    pub asked_at: Micros,
    pub admitted_at: Micros,
    pub was_queued: bool,
}

/// The statistics of one call. The driver and the response hold the account too, so it outlives a
/// client that has left.
pub struct Account {
    profiler: Arc<Profiler>,
    served: Mutex<ServedRequest>,
    /// When the response was ready.
    answered_at: Mutex<Option<Micros>>,
    /// How long the client waits for one response.
    timeout: OnceLock<Micros>,
    /// The memory of the request.
    request_bytes: AtomicU64,
    /// The call's span, which is disabled unless the call is sampled.
    span: tracing::Span,
}

impl Account {
    /// Opens the account of a call that has just arrived. It is counted when it is dropped.
    pub fn open(
        profiler: &Arc<Profiler>,
        client: &Arc<str>,
        operation: Operation,
        timing: Timing,
        caller: Option<Parent>,
    ) -> Arc<Account> {
        let mut served = ServedRequest {
            client: client.clone(),
            operation,
            arrived_at: profiler.clock.now(),
            timing,
            ..ServedRequest::default()
        };
        served.tally.requests = 1;

        let is_timed = timing == Timing::Timed && !profiler.is_disabled;
        let parent =
            if is_timed { profiler.sample(caller) } else { caller.filter(Parent::is_exported) };
        let span = parent.map_or_else(tracing::Span::none, |it| request_span(&it, operation));
        spans::keep_runs(&span, profiler.clock);

        Arc::new(Account {
            profiler: profiler.clone(),
            served: Mutex::new(served),
            answered_at: Mutex::new(None),
            timeout: OnceLock::new(),
            request_bytes: AtomicU64::new(0),
            span,
        })
    }

    /// Runs a read on a thread of its own, after this `wait`, and adds the time of both.
    pub fn run_scan<T>(&self, wait: ScanWait, read: impl FnOnce() -> T) -> T {
        let behind = if wait.was_queued { self.profiler.last_scan() } else { None };
        let result = self.span.in_scope(|| stage_of!(self.span, "read").in_scope(read));
        let took = self.profiler.clock.now().since(wait.admitted_at);

        let mut served = self.served();
        served.blocking_read = behind;
        served.add_stage_time(Stage::Queue, wait.admitted_at.since(wait.asked_at));
        served.add_stage_time(Stage::Read, took);
        served.tally.read_us += took.0;

        if took > LONG_SCAN {
            self.profiler.record_scan(served.words());
        }
        result
    }

    /// Runs `work` as the current call.
    pub fn run<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), work.instrument(self.span.clone()))
    }

    /// Opens a separate account for one request on this stream.
    pub fn for_stream_request(&self, operation: Operation) -> Arc<Account> {
        let stream = self.served();
        let account = Account::open(&self.profiler, &stream.client, operation, Timing::Timed, None);
        account.served().connection = stream.connection;
        account
    }

    /// The call's span. It is disabled unless the call is sampled.
    pub const fn span(&self) -> &tracing::Span {
        &self.span
    }

    pub fn served(&self) -> MutexGuard<'_, ServedRequest> {
        locked(&self.served)
    }

    pub fn set_request_bytes(&self, bytes: u64) {
        self.request_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The client stops waiting for the response after `timeout`.
    pub fn set_timeout(&self, timeout: Duration) {
        self.timeout.get_or_init(|| Micros(timeout.as_micros().try_into().unwrap_or(u64::MAX)));
    }

    /// Records that the call ends with `error`, unless it has another error or was answered.
    pub fn fail(&self, error: RequestError) {
        if locked(&self.answered_at).is_none() {
            self.served().error.get_or_insert(error);
        }
    }

    /// The error of a call that has no answer after this time, if its client has given up.
    fn missed_deadline(&self, took: Micros) -> Option<RequestError> {
        // The client's timer started before ours.
        let timeout = self.timeout.get().filter(|timeout| took.0 >= timeout.0 / 10 * 8)?;

        let is_short = *timeout < self.profiler.latency_goal;
        let kind = if is_short { ErrorKind::ShortDeadline } else { ErrorKind::TimedOut };
        let text = format!("deadline of {:.1?} exceeded", Duration::from_micros(timeout.0));
        Some(RequestError::new(kind, text))
    }

    /// The response is ready. The remaining time is spent on sending it.
    pub fn on_answered(&self, bytes: usize) {
        self.served().tally.bytes_returned = bytes as u64;
        *locked(&self.answered_at) = Some(self.profiler.clock.now());
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        if self.profiler.is_disabled {
            return;
        }

        let now = self.profiler.clock.now();
        let mut served = locked(&self.served);
        if let Some(at) = *locked(&self.answered_at) {
            served.add_stage_time(Stage::Send, now.since(at));
        } else if served.error.is_none() && served.timing == Timing::Timed {
            served.error = self.missed_deadline(now.since(served.arrived_at));
        }

        if let Some(line) = self.profiler.finish(now, &mut served, &self.span) {
            let took_us = served.tally.busy_us;
            tracing::warn!(operation = served.operation.name(), took_us, "slow request: {line}");
        }

        if !self.span.is_disabled() {
            // Enter the span once more, because an exported span's end time is the time at which it
            // was last exited.
            self.span.in_scope(|| complete(&self.span, &served, self.profiler.hides_prefixes));
        }
    }
}

/// A number that looks random, and is always the same for this `count`.
fn hash_count(count: u64) -> u64 {
    let mut hasher = DefaultHasher::new();
    count.hash(&mut hasher);
    hasher.finish()
}

/// Records the size of a response to the read `request`, and the wasteful patterns that it shows.
pub fn record_read(served: &mut ServedRequest, request: &Request, response: &Response) {
    let (Request::Range(asked), Response::Range(answer)) = (request, response) else { return };
    served.keys = answer.kvs.len() as u64;
    if asked.limit <= 0 && served.keys > PAGE_KEYS {
        served.tally.unpaged = 1;
        served.tally.unpaged_keys = served.keys;
    }

    // Kubernetes and etcdctl poll a key named "health" as a health check. Such repeated reads are
    // not wasteful.
    if asked.key.rsplit(|byte| *byte == b'/').next() == Some(b"health") {
        return;
    }

    // A change in the range changes its count or its newest revision, so the fingerprint need not
    // hash any value.
    let newest = answer.kvs.iter().map(|version| version.mod_revision).max();
    let question =
        FxBuildHasher.hash_one((&served.client, &asked.key, &asked.range_end, asked.revision));
    let answer = FxBuildHasher.hash_one((answer.count, newest));
    served.read_hashes = Some(ReadHashes { request_hash: question, result_hash: answer });
}
