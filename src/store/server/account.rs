//! Follows each call from its arrival to its last byte. Then it is counted for its client, its
//! prefix and its operation, and logged if it was slow.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use laconic_mvcc::api::{Event, Request, Response};
use laconic_mvcc::state::{Keys, Members};
use laconic_raft::{Member, Micros};
use laconic_records::MonotonicClock;
use laconic_store_budget::{Happening, Served, Span, Stage, Usage, member_name};
use prost::Message;
use tracing::Instrument;

use crate::flags::Flags;
use crate::spans;

/// The shortest time between two lines about slow requests.
const LOG_PAUSE: Micros = Micros::from_seconds(1);
/// A list of more keys should have pages.
const PAGE_KEYS: u64 = 1_000;
/// A request is huge if it touches this many keys, reads this much, or writes this much.
const HUGE_KEYS: u64 = 10_000;
const HUGE_READ_BYTES: u64 = 10 << 20;
const HUGE_WRITE_BYTES: u64 = 1 << 20;

tokio::task_local! {
    /// The account of the call that this task serves.
    static CURRENT: Arc<Account>;
}

/// The account of the current call. The member's own requests have none.
pub fn current() -> Option<Arc<Account>> {
    CURRENT.try_with(Arc::clone).ok()
}

/// Changes the account of the current call.
pub fn update(change: impl FnOnce(&mut Served)) {
    let _ = CURRENT.try_with(|account| change(&mut account.served()));
}

/// Counts the events of one response of the current call.
pub fn note_events(events: &[Event]) {
    let sizes = events
        .iter()
        .flat_map(|event| Some((&*event.kv.as_ref()?.key, event.encoded_len() as u64)));
    let _ = CURRENT.try_with(|account| {
        let client = account.served().client.clone();
        account.profiler.with_usage(|usage| usage.add_events(&client, sizes));
    });
}

pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What a member knows about its clients.
pub struct Profiler {
    pub clock: MonotonicClock,
    slow_after: Micros,
    spans_every: u64,
    /// How many requests could have been sampled.
    requests: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    usage: Usage,
    members: Arc<Members>,
    /// When the next slow request may be logged, and how many were not.
    log_at: Micros,
    unlogged: u64,
    /// The long read that ended last.
    last_scan: Option<Arc<str>>,
}

impl Profiler {
    pub fn new(flags: &Flags, clock: MonotonicClock) -> Profiler {
        let slow_after = Micros(flags.warning_unary_request_duration.as_micros() as u64);
        let slow_after =
            if slow_after == Micros(0) { Micros::from_millis(300) } else { slow_after };
        let (requests, state) = Default::default();
        Profiler { clock, slow_after, spans_every: flags.spans, requests, state }
    }

    pub fn with_usage<T>(&self, call: impl FnOnce(&mut Usage) -> T) -> T {
        call(&mut locked(&self.state).usage)
    }

    pub fn note(&self, happening: Happening) {
        self.with_usage(|usage| usage.note(self.clock.now(), happening));
    }

    pub fn learn(&self, members: &Arc<Members>) {
        locked(&self.state).members = members.clone();
    }

    /// Remembers the long read that has just ended, and returns the one before.
    pub fn swap_scan(&self, words: Option<String>) -> Option<Arc<str>> {
        let last = &mut locked(&self.state).last_scan;
        words.map_or(last.clone(), |words| last.replace(words.into()))
    }

    fn samples_next(&self) -> bool {
        (self.requests.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(self.spans_every)
    }

    /// Counts a request. Returns the line to log about it, if any.
    fn finish(&self, served: &mut Served, is_timed: bool, span: &tracing::Span) -> Option<String> {
        let (now, state) = (self.clock.now(), &mut *locked(&self.state));
        let took = now.since(served.began);
        served.tally.busy_us = took.0;
        state.usage.add(served, is_timed);
        let (tally, name) = (&served.tally, |rank| name_of(&state.members, rank));
        if served.keys >= HUGE_KEYS
            || tally.bytes_returned >= HUGE_READ_BYTES
            || tally.bytes_written >= HUGE_WRITE_BYTES
        {
            let huge = if tally.commits > 0 { Happening::HugeWrite } else { Happening::HugeRead };
            state.usage.note(now, huge(served.words()));
        }
        let is_slow = is_timed && took >= self.slow_after;
        let is_logged = is_slow && now >= state.log_at;
        if is_logged || !span.is_disabled() {
            let stages = served.stages.iter().map(|(stage, time)| (stage.words(name), *time));
            let (began, stages, runs) = (served.began, stages.collect(), spans::take_runs(span));
            state.usage.keep_span(Span { name: served.words(), began, took, stages, runs });
        }
        state.unlogged += u64::from(is_slow && !is_logged);
        if is_logged {
            let line = served.explain(name);
            state.log_at = now + LOG_PAUSE;
            state.usage.note(now, Happening::Slow(line.clone()));
            let more = match std::mem::take(&mut state.unlogged) {
                0 => String::new(),
                count => format!(" ({count} more were slow since the last such line)"),
            };
            return Some(line + &more);
        }
        None
    }
}

/// A member's name, for people.
pub fn name_of(members: &Members, rank: Member) -> String {
    let member = members.slots.get(rank.rank()).map(|slot| &slot.member);
    member.map_or_else(|| rank.to_string(), |member| member_name(&member.name, member.id))
}

/// One call. The driver and the response hold it too, so it outlives a client that has left.
pub struct Account {
    pub profiler: Arc<Profiler>,
    served: Mutex<Served>,
    /// False if the call waits on purpose.
    is_timed: bool,
    /// When its response was ready.
    answered_at: Mutex<Option<Micros>>,
    /// It is disabled unless the call is sampled.
    pub span: tracing::Span,
}

impl Account {
    pub fn open(
        profiler: &Arc<Profiler>,
        client: &Arc<str>,
        operation: &'static str,
        is_timed: bool,
    ) -> Arc<Account> {
        let (client, began) = (client.clone(), profiler.clock.now());
        let mut served = Served { client, operation, began, ..Served::default() };
        served.tally.requests = 1;
        let is_sampled = is_timed && profiler.samples_next();
        let span =
            if is_sampled { spans::open(operation, profiler.clock) } else { tracing::Span::none() };
        let (profiler, served) = (profiler.clone(), served.into());
        Arc::new(Account { profiler, served, is_timed, answered_at: None.into(), span })
    }

    /// Runs `work` as the current call.
    pub fn run<F: Future>(self: &Arc<Self>, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), work.instrument(self.span.clone()))
    }

    /// An account for one request on this stream.
    pub fn beside(&self, operation: &'static str) -> Arc<Account> {
        Account::open(&self.profiler, &self.served().client, operation, true)
    }

    pub fn served(&self) -> MutexGuard<'_, Served> {
        locked(&self.served)
    }

    /// The response is ready. The remaining time is spent on sending it.
    pub fn on_answered(&self, bytes: usize) {
        self.served().tally.bytes_returned = bytes as u64;
        *locked(&self.answered_at) = Some(self.profiler.clock.now());
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let mut served = locked(&self.served);
        if let Some(at) = *locked(&self.answered_at) {
            served.spend(Stage::Send, self.profiler.clock.now().since(at));
        }
        if let Some(line) = self.profiler.finish(&mut served, self.is_timed, &self.span) {
            tracing::warn!("slow request: {line}");
        }
    }
}

/// Whether every operation that `request` would run first stores what `keys` has already.
pub fn changes_nothing(request: &Request, keys: &Keys) -> bool {
    match request {
        Request::Put(put) => keys
            .get(&put.key)
            .is_some_and(|old| old.lease() == put.lease && old.has_value(&put.value)),
        Request::Txn(txn) => {
            let mut requests = txn.success.iter().flat_map(|op| &op.request);
            !txn.success.is_empty() && requests.all(|request| changes_nothing(request, keys))
        }
        Request::Range(_) | Request::DeleteRange(_) => false,
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Notes the size of a response to the read `request`, and the habits that it shows.
pub fn note_read(served: &mut Served, request: &Request, response: &Response) {
    let (Request::Range(asked), Response::Range(answer)) = (request, response) else { return };
    served.keys = answer.kvs.len() as u64;
    if asked.limit <= 0 && served.keys > PAGE_KEYS {
        (served.tally.unpaged, served.tally.unpaged_keys) = (1, served.keys);
    }
    let newest = answer.kvs.iter().map(|version| version.mod_revision).max();
    let question = hash((&served.client, &asked.key, &asked.range_end, asked.revision));
    served.fingerprints = Some((question, hash((answer.count, newest))));
}
