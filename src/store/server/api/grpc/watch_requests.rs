//! The requests of a watch stream. A follower may hear of commits late (rule R75), so it catches up
//! before a request whose meaning depends on the current or the compacted revision.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use laconic_mvcc::api::WatchRequest;
use laconic_mvcc::node::Node;
use prost::Message;

use super::stream::Requests;
use crate::api::context::Api;
use crate::tasks::BoxFuture;

/// Watch requests that have arrived together share one ReadIndex request, up to this total size.
const MAX_BATCH_BYTES: usize = 64 << 10;
/// The bytes that a request counts towards that total, besides its content.
const REQUEST_BYTES: usize = 128;

/// The requests of one stream, in their order.
pub struct WatchRequests {
    api: Arc<Api>,
    requests: Requests<WatchRequest>,
    /// The requests that are read, and not handed out yet.
    pending: VecDeque<WatchRequest>,
    /// The linearizable read that the pending requests wait for. It began after the last of them
    /// had arrived.
    catch_up_read: Option<BoxFuture<()>>,
}

/// Brings this member up to date for new watchers, or else only for progress notifications.
async fn catch_up(api: Arc<Api>, has_new_watcher: bool) {
    if has_new_watcher || api.node.with_node(Node::on_progress_request).await != Ok(true) {
        api.node.catch_up_if_behind().await;
    }
}

impl WatchRequests {
    pub const fn new(api: Arc<Api>, requests: Requests<WatchRequest>) -> WatchRequests {
        WatchRequests { api, requests, pending: VecDeque::new(), catch_up_read: None }
    }

    /// As [`Requests::next`]. A call that is cancelled loses nothing, so the stream can send events
    /// while a request waits.
    pub async fn next(&mut self) -> Option<WatchRequest> {
        if self.pending.is_empty() {
            let request = self.requests.next().await?;
            let needs_current_revision = request.create.is_some() || request.progress.is_some();
            let may_be_compacted = request.create.as_ref().is_some_and(|it| it.start_revision > 0);
            let may_be_outdated = needs_current_revision && self.api.node.may_lack_commits();
            if !may_be_compacted && !may_be_outdated {
                return Some(request);
            }
            self.pending.push_back(request);
            self.take_arrived();
            let has_new_watcher = self.pending.iter().any(|request| request.create.is_some());
            self.catch_up_read = Some(Box::pin(catch_up(self.api.clone(), has_new_watcher)));
        }
        if let Some(catching_up) = &mut self.catch_up_read {
            catching_up.await;
            self.catch_up_read = None;
        }
        self.pending.pop_front()
    }

    /// Takes the requests that can be read without waiting.
    fn take_arrived(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        let mut bytes = 0;
        while bytes < MAX_BATCH_BYTES
            && let Poll::Ready(Some(request)) = pin!(self.requests.next()).poll(&mut context)
        {
            bytes += REQUEST_BYTES + request.encoded_len();
            self.pending.push_back(request);
        }
    }

    /// As [`Requests::has_failed`].
    pub fn has_failed(&self) -> bool {
        self.requests.has_failed()
    }
}
