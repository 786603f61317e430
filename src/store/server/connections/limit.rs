//! The bound on the connections of some ports, and the idle connections that make way for new ones.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::tasks::locked;

/// How long to wait for an evicted idle connection to close. It closes at once, unless its next
/// request has just arrived. After this time, another one is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// A limit on open connections. Each holds one permit.
pub struct ConnectionLimit {
    size: usize,
    permits: Arc<Semaphore>,
    pub idle: Arc<IdleConnections>,
}

impl ConnectionLimit {
    pub fn new(size: usize) -> Arc<ConnectionLimit> {
        let permits = Arc::new(Semaphore::new(size));
        Arc::new(ConnectionLimit { size, permits, idle: Arc::default() })
    }

    /// A permit for a new connection. At the limit, this closes the connection that has been idle
    /// for the longest time; `None` if there is no such connection.
    pub async fn acquire(&self) -> Option<OwnedSemaphorePermit> {
        loop {
            if let Ok(place) = self.permits.clone().try_acquire_owned() {
                return Some(place);
            }

            let (_, close) = locked(&self.idle.by_age).pop_first()?;
            close.cancel();
            if let Ok(place) = timeout(CLOSE_TIMEOUT, self.permits.clone().acquire_owned()).await {
                return place.ok();
            }
        }
    }

    /// Waits until all connections have ended. No others are admitted meanwhile.
    pub async fn until_empty(&self) {
        let _all = self.permits.acquire_many(self.size as u32).await;
    }
}

/// The connections that are between two requests.
#[derive(Default)]
pub struct IdleConnections {
    serials: AtomicU64,
    by_age: Mutex<BTreeMap<u64, CancellationToken>>,
}

impl IdleConnections {
    /// Lists a connection until the result is dropped. `close` is cancelled if its place is needed.
    pub fn add(self: &Arc<Self>, close: CancellationToken) -> IdleEntry {
        let serial = self.serials.fetch_add(1, Ordering::Relaxed);
        locked(&self.by_age).insert(serial, close);
        IdleEntry { list: self.clone(), serial }
    }
}

/// An entry of [`IdleConnections`].
pub struct IdleEntry {
    list: Arc<IdleConnections>,
    serial: u64,
}

impl Drop for IdleEntry {
    fn drop(&mut self) {
        locked(&self.list.by_age).remove(&self.serial);
    }
}
