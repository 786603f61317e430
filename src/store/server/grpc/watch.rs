//! The Watch service.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, WatchRequest, WatchResponse};
use laconic_mvcc::watch::{Watchers, refusal};
use tokio::sync::{Notify, SemaphorePermit};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::call::{Requests, Responses};
use super::watch_guard::{Guard, admit};
use crate::handle::Handle;
use crate::{account, series};

/// No view is held while this waits, so a client that never reads keeps no old state alive.
pub async fn watch(
    handle: Arc<Handle>,
    mut requests: Requests<WatchRequest>,
    responses: Responses<WatchResponse>,
) -> Result<(), Error> {
    let (woken, max_bytes) = (Arc::new(Notify::new()), handle.flags.max_request_bytes as usize);
    let waker = woken.clone();
    let mut watchers = Watchers::new(&handle.watch_index, max_bytes, move || waker.notify_one());
    let (mut changes, mut permits) = (handle.rare_changes.subscribe(), Vec::new());
    let mut is_sending = true;
    let (mut guard, _counted) = (Guard::default(), series::WatchStream::open());
    let period = match handle.flags.watch_progress_notify_interval {
        Duration::ZERO => Duration::from_secs(600),
        period => period.clamp(Duration::from_millis(100), Duration::from_secs(1 << 30)),
    };
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        changes.mark_unchanged();
        let mut ready = {
            let state = &handle.view().state;
            let mut ready = guard.revoke(&handle, state, &mut watchers);
            ready.extend(watchers.poll(&state.keys)?);
            ready
        };
        ready.iter().filter(|it| it.canceled).for_each(|ended| guard.remove(ended.watch_id));
        permits.truncate(watchers.count());
        tokio::select! {
            biased;
            request = requests.next(), if is_sending => {
                if requests.has_failed() {
                    return Ok(());
                }
                is_sending = request.is_some();
                let request = request.unwrap_or_default();
                let answer = on_request(&handle, &mut watchers, &mut guard, &mut permits, request);
                ready.extend(answer.await);
            }
            _ = ticks.tick() => watchers.tick(),
            () = std::future::ready(()), if !ready.is_empty() => {}
            () = woken.notified() => {}
            _ = changes.changed() => {}
        }
        for response in &mut ready {
            handle.complete(&mut response.header);
            account::note_events(&response.events);
            series::EVENTS.add(response.events.len() as u64);
        }
        if !ready.is_empty() {
            responses.send_all(ready).await?;
        }
    }
}

async fn on_request<'a>(
    handle: &'a Handle,
    watchers: &mut Watchers,
    guard: &mut Guard,
    permits: &mut Vec<SemaphorePermit<'a>>,
    request: WatchRequest,
) -> Option<WatchResponse> {
    if request.progress.is_some() {
        watchers.request_progress();
    }
    let Some(mut create) = request.create else {
        let id = request.cancel?.watch_id;
        guard.remove(id);
        return watchers.cancel(&handle.view().state.keys, id);
    };
    // These are slices that would keep the connection's whole buffer alive.
    for bound in [&mut create.key, &mut create.range_end] {
        *bound = Bytes::copy_from_slice(bound);
    }
    let admitted = admit(handle, &create).await;
    let keys = &handle.view().state.keys;
    let range = match admitted {
        Ok(range) => range,
        Err(reason) => return Some(refusal(keys, &reason)),
    };
    let Ok(permit) = handle.watchers.try_acquire() else {
        return Some(refusal(keys, "too many watchers"));
    };
    permits.push(permit);
    let created = watchers.create(keys, create);
    if !created.canceled {
        guard.add(created.watch_id, range);
    }
    Some(created)
}
