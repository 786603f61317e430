//! Finds the current users and roles, because this member's own may be outdated (rule R71).

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::recovery::with_whole_log;
use laconic_mvcc::state::{Auth, State};
use laconic_raft::{Index, Term};
use tokio::sync::Mutex;

use crate::api::context::Api;
use crate::member::contact::Availability;
use crate::tasks;

/// This member's state, with users and roles that have every acknowledged change.
///
/// # Errors
/// If this member has no leader, unless it is the last survivor. The last survivor uses its whole
/// log, so that the operator can log in and take a backup.
pub async fn current(api: &Api) -> Result<State, Error> {
    let mut changes = api.subscribers.subscribe_to_rare_changes();
    let mut confirmed = std::pin::pin!(api.node.confirm_users());
    loop {
        match api.node.view().availability {
            Availability::Available => {}
            Availability::CannotServe => return Err(Error::CutOff),
            Availability::LastSurvivor => {
                let auth = auth_at_log_end(api).await?;
                return Ok(State { auth, ..api.node.view().state.clone() });
            }
        }
        tokio::select! {
            biased;
            confirmed = &mut confirmed => return confirmed.map(|()| api.node.view().state.clone()),
            _ = changes.changed() => {}
        }
    }
}

/// The users and roles after the last entry of this member's log.
async fn auth_at_log_end(api: &Api) -> Result<Arc<Auth>, Error> {
    /// Any client can trigger this with a login, so the result is cached for each end of the log.
    static CACHE: Mutex<Option<(Term, Index, Arc<Auth>)>> = Mutex::const_new(None);
    let mut last = CACHE.lock().await;
    let end = api.node.with_node(|node, _| node.raft().log().last()).await?;
    if let Some((term, index, auth)) = &*last
        && (*term, *index) == (end.term, end.index)
    {
        return Ok(auth.clone());
    }
    let parts = api.node.with_node(|node, _| (node.state().clone(), node.raft().log().clone()));
    let (state, log) = parts.await?;
    let end = log.last();
    // Unlike a thread of its own, this cannot be cancelled and then started again by many clients.
    let whole = tasks::block_in_place(|| with_whole_log(state, log)).await;
    let auth = whole.state.auth;
    *last = Some((end.term, end.index, auth.clone()));
    Ok(auth)
}
