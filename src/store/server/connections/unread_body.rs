//! Keeps an HTTP/1 connection usable after an answer that did not need the request's whole body.
//!
//! hyper closes a connection whose request has an unread body, and its answer does not say so. The
//! client's pool would use that connection again, and may not repeat the POST that then fails.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::{CONNECTION, HeaderValue};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long an answer waits for the rest of its request.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// A request's body, which goes to its [`UnreadBody`] when the handler drops it.
pub struct LentBody(Option<(Incoming, oneshot::Sender<Incoming>)>);

/// The part of a request's body that the handler has not read.
pub struct UnreadBody(oneshot::Receiver<Incoming>);

pub fn lend(body: Incoming) -> (LentBody, UnreadBody) {
    let (sender, receiver) = oneshot::channel();
    (LentBody(Some((body, sender))), UnreadBody(receiver))
}

impl UnreadBody {
    /// Discards the rest of the body. If that takes too long, the `headers` of the answer announce
    /// that the connection closes.
    pub async fn discard(mut self, headers: &mut HeaderMap) {
        // The handler of a stream keeps the body, and goes on reading it.
        let Ok(mut body) = self.0.try_recv() else { return };
        let to_end = async { while let Some(Ok(_)) = body.frame().await {} };
        if timeout(DISCARD_TIMEOUT, to_end).await.is_err() {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

impl Body for LentBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        self.0.as_mut().map_or(Poll::Ready(None), |(body, _)| Pin::new(body).poll_frame(context))
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.0.as_ref().map(|(body, _)| body.size_hint()).unwrap_or_default()
    }
}

impl Drop for LentBody {
    fn drop(&mut self) {
        if let Some((body, sender)) = self.0.take().filter(|(body, _)| !body.is_end_stream()) {
            // If this fails, the answer has begun already.
            let _ = sender.send(body);
        }
    }
}
