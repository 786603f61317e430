//! Limits the memory of the ranges that a client has requested but not read.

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

impl Backlog {
    pub fn new() -> Backlog {
        Backlog(Arc::new(Semaphore::new(MAX_BYTES)))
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
