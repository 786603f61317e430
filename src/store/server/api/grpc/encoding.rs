//! Keeps costly encoding off the threads that serve other clients (rule R64).
//!
//! tonic encodes and compresses a response when its body is polled. For a large one, gzip takes
//! seconds.

use std::pin::Pin;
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

/// Wraps `body`. While it is polled, another thread serves the other clients.
pub fn aside(body: Body) -> Body {
    Body::new(Aside { body, threads: PollSemaphore::new(THREADS.clone()) })
}

/// Makes each costly body wait until the result is dropped.
#[cfg(test)]
pub fn take_free_threads() -> impl Drop {
    THREADS.try_acquire_many(THREADS.available_permits() as u32).expect("they are free")
}

struct Aside {
    body: Body,
    threads: PollSemaphore,
}

impl hyper::body::Body for Aside {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let _permit = ready!(self.threads.poll_acquire(context));
        tokio::task::block_in_place(|| Pin::new(&mut self.body).poll_frame(context))
    }
}
