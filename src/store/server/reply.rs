//! One answer from another thread.

use laconic_mvcc::Error;
use tokio::sync::oneshot;

/// The channel on which another thread sends its reply.
pub struct Reply<T>(oneshot::Sender<Result<T, Error>>);

impl<T> Reply<T> {
    pub fn send(self, result: Result<T, Error>) {
        // This fails if the client has left, and then nobody needs the result.
        let _ = self.0.send(result);
    }

    /// Whether the receiver has stopped waiting.
    pub fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}

/// A reply, and its answer. A reply that is dropped means that its thread has stopped.
pub fn channel<T>() -> (Reply<T>, impl Future<Output = Result<T, Error>>) {
    let (reply, answer) = oneshot::channel();
    (Reply(reply), async { answer.await.unwrap_or(Err(Error::Stopped)) })
}
