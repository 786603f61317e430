//! The permissions of one stream's watchers. They are checked at creation, and again in each state
//! with other users or roles, before any event is read from it.

use std::collections::BTreeMap;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, WatchCreateRequest, WatchResponse};
use laconic_mvcc::permissions::Need;
use laconic_mvcc::state::{Auth, State};
use laconic_mvcc::watch::Watchers;

use super::access;
use super::errors::status;
use crate::handle::Handle;

/// A key and the end of its range.
pub type KeyRange = (Bytes, Bytes);

#[derive(Default)]
pub struct WatchGuard {
    ranges: BTreeMap<i64, KeyRange>,
    /// The users and roles under which all ranges were allowed.
    checked: Arc<Auth>,
}

/// Go's client knows a denial by this text.
fn reason(error: Error) -> String {
    format!("rpc error: code = {:?} desc = {error}", status(error).code())
}

/// The range of a new watcher, or the reason to refuse it.
pub async fn admit(handle: &Handle, request: &WatchCreateRequest) -> Result<KeyRange, String> {
    if request.start_revision < 0 {
        return Err(Error::Compacted.to_string());
    }
    // As in etcd, an empty key stands for the smallest one.
    let key = if request.key.is_empty() { Bytes::from_static(&[0]) } else { request.key.clone() };
    access::require(handle, Need::Read(&key, &request.range_end)).await.map_err(reason)?;
    Ok((key, request.range_end.clone()))
}

impl WatchGuard {
    pub fn add(&mut self, id: i64, range: KeyRange) {
        self.ranges.insert(id, range);
    }

    pub fn remove(&mut self, id: i64) {
        self.ranges.remove(&id);
    }

    /// Cancels the watchers that `state` no longer allows.
    pub fn revoke(
        &mut self,
        handle: &Handle,
        state: &State,
        watchers: &mut Watchers,
    ) -> Vec<WatchResponse> {
        if Arc::ptr_eq(&self.checked, &state.auth) {
            return Vec::new();
        }
        self.checked = state.auth.clone();
        let mut responses = Vec::new();
        for (id, (key, end)) in &self.ranges {
            if let Err(denial) = access::check_again(handle, state, Need::Read(key, end))
                && let Some(cancelled) = watchers.cancel(&state.keys, *id)
            {
                responses.push(WatchResponse { cancel_reason: reason(denial), ..cancelled });
            }
        }
        responses
    }
}
