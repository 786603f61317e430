//! The Watch service.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::filter::{NO_DELETE, NO_PUT};
use laconic_mvcc::api::{Bytes, WatchCreateRequest, WatchRequest, WatchResponse};
use laconic_mvcc::watch::{Watchers, refusal};
use tokio::sync::{Notify, SemaphorePermit};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::stream::{Requests, Responses};
use super::watch_guard::{WatchGuard, admit};
use crate::handle::Handle;
use crate::metrics::{SERIES, WatchStream};
use crate::reading::Patience;
use crate::{account, tasks};

/// Serves one stream. No view is held while it waits, so a client that never reads keeps no old
/// state alive.
pub async fn watch(
    handle: Arc<Handle>,
    mut requests: Requests<WatchRequest>,
    responses: Responses<WatchResponse>,
) -> Result<(), Error> {
    let _counted = WatchStream::open();
    let woken = Arc::new(Notify::new());
    let mut stream = StreamWatchers::new(&handle, woken.clone());
    let mut rare_changes = handle.subscribe_to_rare_changes();
    let mut ticks = progress_ticks(handle.flags.watch_progress_notify_interval);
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
            // With responses to send, nothing below is waited for.
            () = std::future::ready(()), if !ready.is_empty() => {}
            () = woken.notified() => {}
            _ = rare_changes.changed() => {}
        }
        for response in &mut ready {
            handle.complete(&mut response.header);
            account::note_events(&response.events);
            SERIES.events.increment(response.events.len() as u64);
        }
        if !ready.is_empty() {
            responses.send_all(ready).await?;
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

/// The watchers of one stream, with their permissions and their places under `--max-watchers`.
struct StreamWatchers<'a> {
    handle: &'a Handle,
    watchers: Watchers,
    guard: WatchGuard,
    permits: Vec<SemaphorePermit<'a>>,
}

impl<'a> StreamWatchers<'a> {
    /// `woken` is notified when a watcher may have new events.
    fn new(handle: &'a Handle, woken: Arc<Notify>) -> StreamWatchers<'a> {
        let max_bytes = handle.flags.max_request_bytes as usize;
        let watchers = Watchers::new(&handle.watch_index, max_bytes, move || woken.notify_one());
        let guard = WatchGuard::new(&handle.view().state);
        StreamWatchers { handle, watchers, guard, permits: Vec::new() }
    }

    /// The responses that are due in the current view.
    async fn poll(&mut self) -> Result<Vec<WatchResponse>, Error> {
        let ready = match self.poll_if_quick() {
            Some(ready) => Ok(ready),
            None => Box::pin(self.poll_patiently()).await,
        };
        self.permits.truncate(self.watchers.count());
        ready
    }

    async fn poll_patiently(&mut self) -> Result<Vec<WatchResponse>, Error> {
        let mut patience = Patience::new(self.handle);
        loop {
            let ready = tasks::aside_for_disk(|| self.poll_slowly()).await;
            if !patience.waits_after(ready.as_ref().err().copied()).await {
                return ready;
            }
        }
    }

    fn poll_if_quick(&mut self) -> Option<Vec<WatchResponse>> {
        let state = &self.handle.view().state;
        if self.guard.has_checked(state) { self.watchers.poll_if_quick(&state.keys) } else { None }
    }

    fn poll_slowly(&mut self) -> Result<Vec<WatchResponse>, Error> {
        let state = &self.handle.view().state;
        // Permissions come first, so that no event is read from a state that forbids it.
        let revoked = self.guard.revoke(self.handle, state, &mut self.watchers)?;
        // A poll can fail, and must not take these with it. The next one follows at once.
        if revoked.is_empty() { self.watchers.poll(&state.keys) } else { Ok(revoked) }
    }

    async fn on_request(&mut self, request: WatchRequest) -> Option<WatchResponse> {
        if request.progress.is_some() {
            self.watchers.request_progress(&self.handle.view().state.keys);
        }
        if let Some(create) = request.create {
            return Some(self.create(create).await);
        }
        let id = request.cancel?.watch_id;
        self.watchers.cancel(&self.handle.view().state.keys, id)
    }

    async fn create(&mut self, mut request: WatchCreateRequest) -> WatchResponse {
        // These are slices that would keep the connection's whole buffer alive.
        request.key = Bytes::copy_from_slice(&request.key);
        request.range_end = Bytes::copy_from_slice(&request.range_end);
        // A list may repeat a filter a million times.
        request.filters =
            [NO_PUT, NO_DELETE].into_iter().filter(|it| request.filters.contains(it)).collect();
        let admitted = admit(self.handle, &request).await;
        let keys = &self.handle.view().state.keys;
        if let Err(reason) = admitted {
            return refusal(keys, &reason);
        }
        let Some(permit) = self.handle.reserve_watcher() else {
            return refusal(keys, "too many watchers");
        };
        self.permits.push(permit);
        self.watchers.create(keys, request)
    }
}

impl Drop for StreamWatchers<'_> {
    fn drop(&mut self) {
        if self.watchers.count() > tasks::FEW_ITEMS {
            let none = Watchers::new(&self.handle.watch_index, 0, || ());
            let many = std::mem::replace(&mut self.watchers, none);
            tasks::in_background(move || drop(many));
        }
    }
}
