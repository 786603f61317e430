//! The permissions of one stream's watchers. They are checked at creation, and again in each state
//! with other users or roles, before any event is read from it.

use std::sync::Arc;

use laconic_history::{ErrorKind, RequestError};
use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, WatchCreateRequest};
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Auth, State};
use laconic_mvcc::watch::Watchers;

use super::access;
use super::errors::status;
use crate::api::context::Api;

pub struct WatchGuard {
    /// The users and roles under which all watchers were allowed.
    checked_auth: Arc<Auth>,
}

/// The reason for a denied watcher. Go's client recognises a denial by this text.
fn denial_reason(error: Error) -> RequestError {
    let text = format!("rpc error: code = {:?} desc = {error}", status(error).code());
    RequestError::new(ErrorKind::of(error), text)
}

/// Checks a new watcher. The error is the reason to refuse it.
pub async fn authorize_watcher(
    api: &Api,
    request: &WatchCreateRequest,
) -> Result<(), RequestError> {
    access::touch_token(api);
    if request.start_revision < 0 {
        return Err(RequestError::new(ErrorKind::Mistake, Error::Compacted.to_string()));
    }
    // As in etcd, an empty key stands for the smallest one.
    let key = if request.key.is_empty() { Bytes::from_static(&[0]) } else { request.key.clone() };
    access::require(api, RequiredPermission::Read(&key, &request.range_end))
        .await
        .map_err(denial_reason)?;
    Ok(())
}

impl WatchGuard {
    /// The guard of a stream that opens in `state`.
    pub fn new(state: &State) -> WatchGuard {
        WatchGuard { checked_auth: state.auth.clone() }
    }

    /// Whether [`WatchGuard::revoked_watchers`] has nothing to do in `state`.
    pub fn has_checked(&self, state: &State) -> bool {
        Arc::ptr_eq(&self.checked_auth, &state.auth)
    }

    /// The IDs of the watchers that `state` no longer allows, each with the reason. The caller must
    /// cancel them. This can take long.
    ///
    /// # Errors
    /// If the client must open a new stream.
    pub fn revoked_watchers(
        &mut self,
        api: &Api,
        state: &State,
        watchers: &Watchers,
    ) -> Result<Vec<(i64, RequestError)>, Error> {
        if self.has_checked(state) {
            return Ok(Vec::new());
        }
        let before = std::mem::replace(&mut self.checked_auth, state.auth.clone());
        if !before.is_enabled {
            access::check_again(api, state, RequiredPermission::User)?;
        }

        let denied = Vec::from_iter(watchers.ranges().filter_map(|(id, key, end)| {
            let denial =
                access::check_again(api, state, RequiredPermission::Read(key, end)).err()?;
            Some((id, denial_reason(denial)))
        }));
        Ok(denied)
    }
}
