//! Limits the memory of the ranges that a client has requested but not read.

use std::cell::Cell;
use std::sync::Arc;

use laconic_mvcc::Error;
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A larger response is sent alone.
const MAX_BYTES: usize = 64 << 20;
/// A smaller response never waits. The limit on streams bounds their number.
const SMALL_BYTES: usize = 16 << 10;

/// The unread responses of one connection.
#[derive(Clone)]
pub struct Backlog(Arc<Semaphore>);

/// The room that one response takes in a backlog. It must be kept until the last byte is sent.
#[derive(Clone)]
pub struct Reservation {
    _permit: Arc<OwnedSemaphorePermit>,
}

tokio::task_local! {
    /// The backlog of the current write, and the room that it has reserved there.
    static WRITE: (Backlog, Cell<Option<Reservation>>);
}

/// Waits until the current write has room for a response of this size. A write cannot be repeated,
/// so it must do that before it begins.
pub async fn reserve_for_write(bytes: u64) {
    let size = bytes.min(MAX_BYTES as u64) as usize;
    if size < SMALL_BYTES {
        return;
    }
    // The member's own writes have no connection.
    let Ok(Backlog(room)) = WRITE.try_with(|(backlog, _)| backlog.clone()) else { return };
    let permit = room.acquire_many_owned(size as u32).await.expect("a backlog is never closed");
    WRITE.with(|(_, reserved)| reserved.set(Some(Reservation { _permit: Arc::new(permit) })));
}

impl Backlog {
    pub fn new() -> Backlog {
        Backlog(Arc::new(Semaphore::new(MAX_BYTES)))
    }

    /// Runs `write`, which may call [`reserve_for_write`].
    pub fn around_write<R>(
        self,
        write: impl Future<Output = Result<R, Error>>,
    ) -> impl Future<Output = Result<(R, Option<Reservation>), Error>> {
        WRITE.scope((self, Cell::new(None)), async {
            let response = write.await?;
            Ok((response, WRITE.with(|(_, reserved)| reserved.take())))
        })
    }

    /// Runs `read`. If its response does not fit, drops it, waits for room and reads again.
    pub async fn fit<R: Message, F: Future<Output = Result<R, Error>>>(
        self,
        read: impl Fn() -> F,
    ) -> Result<(R, Option<Reservation>), Error> {
        let mut response = read().await?;
        let size = response.encoded_len().min(MAX_BYTES);
        if size < SMALL_BYTES {
            return Ok((response, None));
        }
        let permit = match self.0.clone().try_acquire_many_owned(size as u32) {
            Ok(permit) => permit,
            Err(_) => {
                // The point of waiting is not to hold this memory.
                drop(response);
                let permit = self.0.acquire_many_owned(size as u32).await;
                response = read().await?;
                permit.expect("a backlog is never closed")
            }
        };
        Ok((response, Some(Reservation { _permit: Arc::new(permit) })))
    }
}
