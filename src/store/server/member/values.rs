//! Reads values for clients. A read may wait for the disk or for a repair, so it never runs on a
//! thread that serves others (rule R64).

use std::time::{Duration, Instant};

use laconic_mvcc::Error;
use laconic_mvcc::api::{KeyValue, Request, Response};
use laconic_mvcc::state::{DraftResponse, Keys, Version};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::events::DriverEvent;
use super::handle::NodeHandle;
use crate::tasks;

/// The pause before a read is retried. It doubles each time, up to `MAX_RETRY_DELAY`.
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(2);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The threads that read the values of responses.
static READER_PERMITS: Semaphore = Semaphore::const_new(64);
/// The most values on disk that this member's writes in progress may depend on. Every member reads
/// them while it applies those writes, and all other requests wait for that.
const MAX_DISK_DEPENDENCIES: usize = 64;
static DISK_DEPENDENCY_PERMITS: Semaphore = Semaphore::const_new(MAX_DISK_DEPENDENCIES);

/// Tracks how much longer one request may wait for the repair of a value.
pub struct RepairWait<'a> {
    handle: &'a NodeHandle,
    /// When the request gives up. Set at the first failure.
    deadline: Option<Instant>,
    pause: Duration,
}

impl RepairWait<'_> {
    pub const fn new(handle: &NodeHandle) -> RepairWait<'_> {
        RepairWait { handle, deadline: None, pause: INITIAL_RETRY_DELAY }
    }

    /// The pause before the attempt with this `error` is retried. `None` if there is no retry.
    fn pause_after(&mut self, error: Option<Error>) -> Option<Duration> {
        if error != Some(Error::Repairing) {
            return None;
        }
        let now = Instant::now();
        let until = *self.deadline.get_or_insert(now + self.handle.request_timeout());
        // Wake the driver with an empty event, so that the node notices the damaged value and
        // starts its repair.
        self.handle.inbox.try_send(DriverEvent::call(|_, _| {}));
        let pause = self.pause;
        self.pause = (2 * pause).min(MAX_RETRY_DELAY);
        (now < until).then_some(pause)
    }

    /// Waits a little if an attempt has met a value that is being repaired. Returns whether to
    /// repeat it.
    pub async fn wait_for_retry(&mut self, error: Option<Error>) -> bool {
        let Some(pause) = self.pause_after(error) else { return false };
        tokio::time::sleep(pause).await;
        true
    }

    /// Reads `version`, on a thread that may block.
    pub fn load(&mut self, keys: &Keys, version: &Version) -> Result<KeyValue, Error> {
        loop {
            let loaded = keys.load(version);
            match self.pause_after(loaded.as_ref().err().copied()) {
                Some(pause) => std::thread::sleep(pause),
                None => return loaded,
            }
        }
    }
}

/// Runs `read` on a thread of its own, until it no longer meets values that are being repaired.
async fn with_retries<T: Send + 'static>(
    handle: &NodeHandle,
    mut work: T,
    read: fn(&mut T) -> Result<(), Error>,
) -> Result<T, Error> {
    let mut repair_wait = RepairWait::new(handle);
    loop {
        let permit = READER_PERMITS.acquire().await;
        let attempt = tasks::blocking(move || {
            // The thread keeps the permit, so a client that leaves cannot start more of them.
            let _permit = permit;
            (read(&mut work), work)
        });
        let (result, rest) = attempt.await.ok_or(Error::Stopped)?;
        work = rest;
        if !repair_wait.wait_for_retry(result.err()).await {
            return result.map(|()| work);
        }
    }
}

/// The response with all its values.
pub async fn complete(handle: &NodeHandle, mut draft: DraftResponse) -> Result<Response, Error> {
    draft.read_cached();
    if !draft.is_complete() {
        draft = Box::pin(with_retries(handle, draft, DraftResponse::read)).await?;
    }
    Ok(draft.into_response())
}

/// One version with its value.
pub async fn load(handle: &NodeHandle, keys: &Keys, version: &Version) -> Result<KeyValue, Error> {
    if let Some(whole) = keys.load_if_quick(version) {
        return Ok(whole);
    }
    let work = (keys.clone(), version.clone(), KeyValue::default());
    let read = with_retries(handle, work, |(keys, version, whole)| {
        *whole = keys.load(version)?;
        Ok(())
    });
    Ok(read.await?.2)
}

/// Makes sure that the values which decide the write `request` can be read, so that no member is
/// blocked by a lost value (rule R61). Hold the returned permit until the write has ended.
pub async fn check_dependencies(
    handle: &NodeHandle,
    request: &Request,
) -> Result<Option<SemaphorePermit<'static>>, Error> {
    match read_dependencies(handle, request).await {
        // This member's state may be stale, and the lost value may just have been overwritten
        // through another member. So catch up, and try again.
        Err(Error::Unreadable) => handle.catch_up_if_behind().await,
        checked => return checked,
    }
    read_dependencies(handle, request).await
}

async fn read_dependencies(
    handle: &NodeHandle,
    request: &Request,
) -> Result<Option<SemaphorePermit<'static>>, Error> {
    let view = handle.view();
    let find = || view.state.values_on_disk(request);
    let versions = if request.has_wide_read() { tasks::block_in_place(find).await } else { find() };
    if versions.is_empty() {
        return Ok(None);
    }
    let weight = versions.len().min(MAX_DISK_DEPENDENCIES) as u32;
    let work = (view.state.keys.clone(), versions);
    drop(view);
    let read = with_retries(handle, work, |(keys, versions)| {
        while let Some(version) = versions.last() {
            keys.load(version)?;
            versions.pop();
        }
        Ok(())
    });
    read.await?;
    Ok(DISK_DEPENDENCY_PERMITS.acquire_many(weight).await.ok())
}
