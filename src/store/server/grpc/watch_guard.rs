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
use super::call::status;
use crate::handle::Handle;

/// A key and the end of its range.
pub type Range = (Bytes, Bytes);

#[derive(Default)]
pub struct Guard {
    ranges: BTreeMap<i64, Range>,
    /// The users and roles under which all ranges were allowed.
    checked: Arc<Auth>,
}

/// Go's client knows a denial by this text.
fn reason(error: Error) -> String {
    format!("rpc error: code = {:?} desc = {error}", status(error).code())
}

/// The range of a new watcher, or the reason to refuse it.
pub async fn admit(handle: &Handle, request: &WatchCreateRequest) -> Result<Range, String> {
    if request.start_revision < 0 {
        return Err(Error::Compacted.to_string());
    }
    let key = if request.key.is_empty() { Bytes::from_static(&[0]) } else { request.key.clone() };
    access::require(handle, Need::Read(&key, &request.range_end)).await.map_err(reason)?;
    Ok((key, request.range_end.clone()))
}

impl Guard {
    pub fn add(&mut self, id: i64, range: Range) {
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
        let cancel = |(id, (key, end)): (&i64, &Range)| {
            let denial = access::check_again(handle, state, Need::Read(key, end)).err()?;
            let cancelled = watchers.cancel(&state.keys, *id)?;
            Some(WatchResponse { cancel_reason: reason(denial), ..cancelled })
        };
        self.ranges.iter().filter_map(cancel).collect()
    }
}
