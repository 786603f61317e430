//! The Watch service.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use laconic_history::{ErrorKind, Operation, RequestError, ResourceKind};
use laconic_mvcc::Error;
use laconic_mvcc::api::filter::{NO_DELETE, NO_PUT};
use laconic_mvcc::api::{Bytes, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use laconic_mvcc::state::Keys;
use laconic_mvcc::watch::{PollError, WatchError, Watchers, create_failed};
use tokio::sync::{Notify, SemaphorePermit};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::stream::{Requests, Responses};
use super::watch_guard::{WatchGuard, authorize_watcher};
use super::watch_requests::WatchRequests;
use crate::api::context::Api;
use crate::member::values::RepairWait;
use crate::tasks;
use crate::telemetry::account;
use crate::telemetry::metrics::{SERIES, WatchStream};
use crate::telemetry::sensors::client_resources::ResourceGuard;
use crate::telemetry::sensors::held_locks::lock_of;

/// Serves one stream. No view is held while it waits, so a client that never reads keeps no old
/// state alive.
pub async fn watch(
    api: Arc<Api>,
    requests: Requests<WatchRequest>,
    responses: Responses<WatchResponse>,
) -> Result<(), Error> {
    let _counted = WatchStream::open();
    let mut requests = WatchRequests::new(api.clone(), requests);
    let woken = Arc::new(Notify::new());
    let mut stream = StreamWatchers::new(&api, &responses, woken.clone());
    let mut rare_changes = api.subscribers.subscribe_to_rare_changes();
    let mut ticks = progress_ticks(api.flags.watch_progress_notify_interval);
    // A client may close its side and still want events.
    let mut is_client_sending = true;
    loop {
        rare_changes.mark_unchanged();
        let mut ready = stream.poll().await?;
        tokio::select! {
            biased;
            request = requests.next(), if is_client_sending => match request {
                Some(request) => ready.extend(stream.on_request(request).await),
                None if requests.has_failed() => return Ok(()),
                None => is_client_sending = false,
            },
            _ = ticks.tick() => stream.watchers.tick(),
            // If responses are ready, this branch completes at once, so they are sent without
            // waiting for another event.
            () = std::future::ready(()), if !ready.is_empty() => {}
            () = woken.notified() => {}
            _ = rare_changes.changed() => {}
        }
        if !ready.is_empty() {
            let own = api.header().unwrap_or_default();
            for header in ready.iter_mut().map(|response| &mut response.header) {
                let revision = header.take().unwrap_or_default().revision;
                *header = Some(ResponseHeader { revision, ..own });
            }
            SERIES.events.increment(ready.iter().map(|it| it.events.len() as u64).sum());
            account::count_events(ready.iter().flat_map(|response| &response.events));
            stream.send(ready).await?;
        }
    }
}

/// The times of progress notifications, with etcd's default and its lower limit.
fn progress_ticks(flag: Duration) -> Interval {
    let period = match flag {
        Duration::ZERO => Duration::from_secs(600),
        // The upper limit keeps the sum below from overflowing.
        period => period.clamp(Duration::from_millis(100), Duration::from_secs(1 << 30)),
    };
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// The watchers of one stream, with their permissions and their permits under `--max-watchers`.
struct StreamWatchers<'a> {
    api: &'a Api,
    watchers: Watchers,
    guard: WatchGuard,
    permits: Vec<SemaphorePermit<'a>>,
    /// Counts the watchers for the member's history.
    resource_guard: ResourceGuard,
    /// The IDs of the watchers that wait for a lock, and the guard that counts them. The first such
    /// watcher creates the guard.
    lock_waiters: Option<(HashSet<i64>, ResourceGuard)>,
    responses: &'a Responses<WatchResponse>,
}

/// Whether `request` is how etcd's client library waits for a lock or an election: it watches the
/// one key before its own, whose name ends with that key's lease.
fn waits_for_lock(request: &WatchCreateRequest, keys: &Keys) -> bool {
    let version = keys.get(&request.key).filter(|_| request.range_end.is_empty());
    version.is_some_and(|it| lock_of(&request.key, it.lease()).is_some())
}

const fn kind_of(error: WatchError) -> ErrorKind {
    match error {
        WatchError::EmptyRange | WatchError::DuplicateId => ErrorKind::Mistake,
        WatchError::TooManyLongKeys => ErrorKind::TooManyWatchers,
        WatchError::Failed(error) => ErrorKind::of(error),
    }
}

impl<'a> StreamWatchers<'a> {
    /// `woken` is notified when a watcher may have new events.
    fn new(
        api: &'a Api,
        responses: &'a Responses<WatchResponse>,
        woken: Arc<Notify>,
    ) -> StreamWatchers<'a> {
        let max_bytes = api.flags.max_request_bytes as usize;
        let watchers =
            Watchers::new(&api.subscribers.watch_index, max_bytes, move || woken.notify_one());
        let guard = WatchGuard::new(&api.node.view().state);
        let resource_guard = api.resource_guard(ResourceKind::Watchers);
        StreamWatchers {
            api,
            watchers,
            guard,
            permits: Vec::new(),
            resource_guard,
            lock_waiters: None,
            responses,
        }
    }

    /// The responses that are due in the current view.
    async fn poll(&mut self) -> Result<Vec<WatchResponse>, Error> {
        let ready = match self.poll_if_quick() {
            Some(ready) => Ok(ready),
            None => Box::pin(self.poll_until_readable()).await,
        };
        if ready.as_ref().is_ok_and(Vec::is_empty) {
            // There is nothing to send, and the stream may stay idle for long, so release its
            // reserved memory.
            self.responses.reservation().release();
        }

        if self.permits.len() > self.watchers.count() {
            self.permits.truncate(self.watchers.count());
            self.resource_guard.reduce_to(self.watchers.count());
            self.report_future_start();
        }
        if self.watchers.unsynced_count() == 0 && ready.as_ref().is_ok_and(Vec::is_empty) {
            self.resource_guard.set_up_to_date();
        }
        ready
    }

    /// Records for the history that a watcher waits for a revision in the future.
    fn report_future_start(&self) {
        let revision = self.api.node.view().state.keys.revision();
        let now = self.api.profiler.clock.now();
        self.resource_guard.set_future_start(now, self.watchers.before_latest_start(), revision);
    }

    /// Sends `ready` when the client can take it, and records for the history how far the stream is
    /// behind.
    async fn send(&mut self, ready: Vec<WatchResponse>) -> Result<(), Error> {
        ready.iter().filter(|response| response.canceled).for_each(|it| self.on_canceled(it));
        for error in self.watchers.take_errors() {
            self.count_error(RequestError::new(kind_of(error), error.to_string()));
        }

        let events = ready.iter().filter_map(|response| response.events.last()?.kv.as_ref());
        let Some(revision) = events.map(|version| version.mod_revision).min() else {
            return self.responses.send_all(ready).await;
        };
        let clock = self.api.profiler.clock;
        self.resource_guard.begin_send(clock.now(), revision, self.watchers.unsynced_count());
        self.responses.send_all(ready).await?;
        self.resource_guard.end_send(clock.now(), self.watchers.unsynced_count() > 0);
        Ok(())
    }

    fn on_canceled(&mut self, response: &WatchResponse) {
        if let Some((ids, resource_guard)) = &mut self.lock_waiters {
            ids.remove(&response.watch_id);
            resource_guard.reduce_to(ids.len());
        }
        if response.compact_revision != 0 {
            self.count_error(Error::Compacted.into());
        }
    }

    fn refuse(&self, keys: &Keys, reason: RequestError) -> WatchResponse {
        let response = create_failed(keys, &reason.text);
        self.count_error(reason);
        response
    }

    fn count_error(&self, error: RequestError) {
        let prefix = self.resource_guard.prefix();
        self.api.profiler.count_error(&account::client(), Operation::Watch, &prefix, error);
    }

    /// Polls until there is memory for the next events, and their values can be read.
    async fn poll_until_readable(&mut self) -> Result<Vec<WatchResponse>, Error> {
        let mut repair_wait = RepairWait::new(&self.api.node);
        loop {
            match tasks::block_in_place_for_disk(|| self.poll_blocking()).await {
                Ok(ready) => return Ok(ready),
                Err(PollError::NeedsMemory(bytes)) => {
                    self.responses.reservation().reserve(bytes).await?;
                }
                Err(PollError::Failed(error)) => {
                    self.responses.reservation().release();
                    if !repair_wait.wait_for_retry(Some(error)).await {
                        return Err(error);
                    }
                }
            }
        }
    }

    fn poll_if_quick(&mut self) -> Option<Vec<WatchResponse>> {
        let state = &self.api.node.view().state;
        if !self.guard.has_checked(state) {
            return None;
        }
        let reservation = self.responses.reservation();
        self.watchers.poll_if_quick(&state.keys, &|bytes| reservation.try_reserve(bytes))
    }

    fn poll_blocking(&mut self) -> Result<Vec<WatchResponse>, PollError> {
        let state = &self.api.node.view().state;
        // Permissions come first, so that no event is read from a state that forbids it.
        let mut revoked = Vec::new();
        for (id, reason) in self.guard.revoked_watchers(self.api, state, &self.watchers)? {
            let last = self.watchers.cancel(&state.keys, id).expect("a revoked watcher exists");
            revoked.push(WatchResponse { cancel_reason: reason.text.to_string(), ..last });
            self.count_error(reason);
        }
        if !revoked.is_empty() {
            // Return the cancellations at once, because a poll can fail and would lose them. The
            // next poll follows immediately.
            return Ok(revoked);
        }

        let reservation = self.responses.reservation();
        self.watchers.poll_within(&state.keys, &|bytes| reservation.try_reserve(bytes))
    }

    async fn on_request(&mut self, request: WatchRequest) -> Option<WatchResponse> {
        if request.progress.is_some() {
            self.watchers.request_progress(&self.api.node.view().state.keys);
        }
        if let Some(create) = request.create {
            return Some(self.create(create).await);
        }
        let id = request.cancel?.watch_id;
        self.watchers.cancel(&self.api.node.view().state.keys, id)
    }

    async fn create(&mut self, mut request: WatchCreateRequest) -> WatchResponse {
        // Copy the keys, because they are slices that would keep the connection's whole read buffer
        // alive.
        request.key = Bytes::copy_from_slice(&request.key);
        request.range_end = Bytes::copy_from_slice(&request.range_end);
        // Deduplicate the filters, because a request may repeat one a million times.
        request.filters =
            [NO_PUT, NO_DELETE].into_iter().filter(|it| request.filters.contains(it)).collect();

        let admitted = authorize_watcher(self.api, &request).await;
        let keys = &self.api.node.view().state.keys;
        if let Err(reason) = admitted {
            return self.refuse(keys, reason);
        }
        let Some(permit) = self.api.reserve_watcher() else {
            let reason = RequestError::new(ErrorKind::TooManyWatchers, "too many watchers");
            return self.refuse(keys, reason);
        };

        self.permits.push(permit);
        self.resource_guard.add(&request.key);
        let client = account::client();
        self.api
            .profiler
            .with_usage(|it| it.add_action(&client, Operation::NewWatcher, &request.key));

        let lock = waits_for_lock(&request, keys).then(|| request.key.clone());
        let response = self.watchers.create(keys, request);
        self.api.node.on_new_watcher();
        self.report_future_start();
        if let Some(key) = lock.filter(|_| !response.canceled) {
            let open = || (HashSet::new(), self.api.resource_guard(ResourceKind::Waiters));
            let (ids, resource_guard) = self.lock_waiters.get_or_insert_with(open);
            ids.insert(response.watch_id);
            resource_guard.add(&key);
        }
        response
    }
}

impl Drop for StreamWatchers<'_> {
    fn drop(&mut self) {
        if self.watchers.count() > tasks::FEW_ITEMS {
            let none = Watchers::new(&self.api.subscribers.watch_index, 0, || ());
            let many = std::mem::replace(&mut self.watchers, none);
            tasks::in_background(move || drop(many));
        }
    }
}
