//! Keeps costly encoding off the threads that serve other clients (rule R64).
//!
//! tonic encodes and compresses a response when its body is polled. For a large one, gzip takes
//! seconds.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};

use hyper::body::Frame;
use prost::bytes::Bytes;
use tokio::sync::Semaphore;
use tokio_util::sync::PollSemaphore;
use tonic::Status;
use tonic::body::Body;

/// Smaller responses take less than a millisecond.
const COSTLY_BYTES: usize = 1 << 20;
const COSTLY_GZIP_BYTES: usize = 16 << 10;

static THREADS: LazyLock<Arc<Semaphore>> = LazyLock::new(|| Semaphore::new(8).into());

/// Whether a response of this size should be encoded [`aside`].
pub const fn is_costly(bytes: usize, uses_gzip: bool) -> bool {
    bytes >= if uses_gzip { COSTLY_GZIP_BYTES } else { COSTLY_BYTES }
}

/// Whether the next poll of a body meets costly responses. A stream's source sets it, because only
/// that knows their size. Small responses must not wait for a thread behind other clients' large
/// ones.
#[derive(Clone, Default)]
pub struct CostFlag(Arc<AtomicBool>);

impl CostFlag {
    /// Every poll is costly.
    pub fn always() -> CostFlag {
        CostFlag(Arc::new(true.into()))
    }

    pub fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, is_costly: bool) {
        self.0.store(is_costly, Ordering::Relaxed);
    }
}

/// Wraps `body`. While a poll of it is `costly`, another thread serves the other clients.
pub fn aside(body: Body, costly: CostFlag) -> Body {
    Body::new(Aside { body, costly, threads: PollSemaphore::new(THREADS.clone()) })
}

struct Aside {
    body: Body,
    costly: CostFlag,
    threads: PollSemaphore,
}

impl hyper::body::Body for Aside {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if !self.costly.get() {
            return Pin::new(&mut self.body).poll_frame(context);
        }
        let _permit = ready!(self.threads.poll_acquire(context));
        tokio::task::block_in_place(|| Pin::new(&mut self.body).poll_frame(context))
    }
}
