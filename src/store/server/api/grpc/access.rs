//! Connects a call to the state's check of permissions.
//!
//! The table in `routes` gives each method its [`Permission`]. Handlers then ask for what
//! their request needs. A write is checked once more when it applies. Only a serializable read may
//! rely on this member's own users and roles, which may be outdated (rule R71).

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use hyper::HeaderMap;
use hyper::header::HeaderName;
use laconic_mvcc::Error;
use laconic_mvcc::api::Request;
use laconic_mvcc::command::{Caller, Write};
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Outcome, State};

use super::method::Permission;
use super::users;
use crate::api::context::Api;
use crate::member::contact::Availability;
use crate::security::auth::LoginConnection;
use crate::tasks;

static TOKEN: HeaderName = HeaderName::from_static("token");

tokio::task_local! {
    /// The credentials of the call that this task serves.
    pub static CREDENTIALS: Credentials;
}

struct Token {
    text: String,
    /// The token's user, set by the first check. The result is kept because a stream may outlive
    /// its token.
    caller: OnceLock<Caller>,
}

/// The token or the certificate with which a client authenticates.
#[derive(Clone)]
pub struct Credentials {
    pub origin: Arc<LoginConnection>,
    /// The common name in the client's certificate, if certificates identify users.
    name: Option<Arc<str>>,
    token: Option<Arc<Token>>,
    /// Why the credentials name no user, if that was found at the start of their call.
    auth_error: Option<Error>,
    /// Whether the client's login must return a token, even while authentication is off.
    pub needs_token: bool,
}

impl Credentials {
    /// The credentials of a connection.
    pub fn new(address: IpAddr, name: Option<String>) -> Credentials {
        let origin = LoginConnection::new(address);
        let name = name.map(Arc::from);
        Credentials { origin, name, token: None, auth_error: None, needs_token: false }
    }

    /// The credentials of one request on this connection. A token takes precedence over the
    /// certificate.
    pub fn with(&self, headers: &HeaderMap) -> Credentials {
        let token = headers.get(&TOKEN).or_else(|| headers.get(hyper::header::AUTHORIZATION));
        let text = token.map(|token| String::from_utf8_lossy(token.as_bytes()).into_owned());
        let token = text.map(|text| Arc::new(Token { text, caller: OnceLock::new() }));
        Credentials { token, ..self.clone() }
    }

    /// Why the credentials name no user in `state`, if they do not.
    pub fn auth_error_in(&self, api: &Api, state: &State) -> Option<Error> {
        let caller = self.caller(api, state);
        caller.and_then(|caller| state.authorize(caller.as_ref(), RequiredPermission::User)).err()
    }

    /// The user of the token, once the token is checked.
    pub fn user_of_token(&self) -> Option<&str> {
        Some(&self.token.as_ref()?.caller.get()?.user)
    }

    /// Makes every later check of this call fail at once with `error`.
    pub const fn refuse(&mut self, error: Error) {
        self.auth_error = Some(error);
    }

    pub const fn auth_error(&self) -> Option<Error> {
        self.auth_error
    }

    fn caller(&self, api: &Api, state: &State) -> Result<Option<Caller>, Error> {
        let Some(token) = &self.token else {
            let named = |name: &str| Caller { user: name.to_owned(), ..Caller::default() };
            return Ok(self.name.as_deref().map(named));
        };
        if let Some(caller) = token.caller.get() {
            return Ok(Some(caller.clone()));
        }
        let caller = api.tokens.verify(&state.auth, &token.text).ok_or(Error::InvalidToken)?;
        Ok(Some(token.caller.get_or_init(|| caller).clone()))
    }
}

/// Checks that the current call has the `permission` of its method, before the handler runs.
pub async fn admit(api: &Api, permission: Permission) -> Result<(), Error> {
    match permission {
        Permission::Public | Permission::PerRequest => Ok(()),
        Permission::User => require(api, RequiredPermission::User).await.map(drop),
        Permission::CurrentUser => require_with_current_users(api, RequiredPermission::User).await,
        Permission::Root => require_with_current_users(api, RequiredPermission::Root).await,
    }
}

/// Checks the current call against `state`. Returns its caller, if authentication is on. A
/// permission for keys or leases can take long to check, and must be checked with [`check_keys`].
pub fn check(api: &Api, state: &State, need: RequiredPermission) -> Result<Option<Caller>, Error> {
    if !state.auth.is_enabled || matches!(need, RequiredPermission::Nothing) {
        return Ok(None);
    }
    let caller = current_caller(api, state)?;
    state.authorize(caller.as_ref(), need)?;
    Ok(caller)
}

/// Does what [`check`] does, without delaying other clients (rule R69).
pub async fn check_keys(
    api: &Api,
    state: &State,
    need: RequiredPermission<'_>,
) -> Result<Option<Caller>, Error> {
    if !state.auth.is_enabled {
        return Ok(None);
    }
    let caller = current_caller(api, state)?;
    match state.authorize_if_quick(caller.as_ref(), need) {
        Some(verdict) => verdict?,
        None => Box::pin(tasks::block_in_place(|| state.authorize(caller.as_ref(), need))).await?,
    }
    Ok(caller)
}

/// The caller of the current call. `None` if the client has sent no credentials.
fn current_caller(api: &Api, state: &State) -> Result<Option<Caller>, Error> {
    CREDENTIALS.try_with(|shown| shown.caller(api, state)).unwrap_or(Ok(None))
}

/// Checks an open stream again, against `state`. Only its user's permissions count, so a new
/// password does not end the stream.
///
/// A stream from before authentication was turned on has no valid token, because none could be
/// issued. It gets an error after which clients log in and resume the stream.
pub fn check_again(api: &Api, state: &State, need: RequiredPermission) -> Result<(), Error> {
    if !state.auth.is_enabled {
        return Ok(());
    }
    let Ok(Some(Caller { user, .. })) = current_caller(api, state) else {
        return Err(Error::AuthTurnedOn);
    };
    state.authorize(Some(&Caller { user, ..Caller::default() }), need)
}

/// Counts a request on an open stream as a use of its token. Some clients open a broken stream
/// again with the same token, and never log in for that.
pub fn touch_token(api: &Api) {
    if let Ok(Some(token)) = CREDENTIALS.try_with(|shown| shown.token.clone()) {
        api.tokens.touch(&api.node.view().state.auth, &token.text);
    }
}

/// Fails if the current call has named no user at its start.
pub fn check_identity(api: &Api) -> Result<(), Error> {
    match CREDENTIALS.try_with(Credentials::auth_error) {
        Ok(Some(error)) if api.node.is_auth_enabled() => Err(error),
        _ => Ok(()),
    }
}

/// Checks the current call against this member's state. That state may lack a recent grant or
/// login, so the member first catches up, if it can, before it denies the call.
pub async fn require(api: &Api, need: RequiredPermission<'_>) -> Result<Option<Caller>, Error> {
    if matches!(need, RequiredPermission::Nothing) || !api.node.is_auth_enabled() {
        return Ok(None);
    }
    check_identity(api)?;
    let (checked, can_catch_up) = {
        let view = api.node.view();
        let has_leader = view.is_ready && view.leader.is_some();
        let can_catch_up = has_leader || view.availability == Availability::LastSurvivor;
        (check_keys(api, &view.state, need).await, can_catch_up)
    };
    if checked.is_ok() || !can_catch_up {
        return checked;
    }
    // Without the box, this rare step would enlarge the future of every call.
    match Box::pin(users::current(api)).await {
        Ok(state) => Box::pin(check_current(api, &state, need)).await,
        Err(_) => checked,
    }
}

/// Checks the current call against a `state` whose users are current, but perhaps not its keys.
async fn check_current(
    api: &Api,
    state: &State,
    need: RequiredPermission<'_>,
) -> Result<Option<Caller>, Error> {
    let names_lease = match need {
        RequiredPermission::Keys(request) => {
            request.any(|it| matches!(it, Request::Put(put) if put.lease != 0))
        }
        _ => matches!(need, RequiredPermission::WriteLease(_)),
    };
    match check_keys(api, state, need).await {
        // A lease may have lost a forbidden key since this state (rule R83).
        Err(Error::PermissionDenied) if names_lease => {
            check_keys(api, &api.admission.linearizable().await?.state, need).await
        }
        checked => checked,
    }
}

/// Checks the current call against a linearizable read of the users and roles. Use this for an
/// action whose permission is not checked again later, when it is applied or in a linearizable
/// read.
pub async fn require_with_current_users(
    api: &Api,
    need: RequiredPermission<'_>,
) -> Result<(), Error> {
    if !api.node.has_users_or_roles() {
        return Ok(());
    }
    check_identity(api)?;
    let state = match Box::pin(users::current(api)).await {
        Ok(state) => state,
        // Authentication is off in this member's state, so all its data was open to every client.
        Err(_) if !api.node.is_auth_enabled() => return Ok(()),
        Err(error) => return Err(error),
    };
    check_current(api, &state, need).await.map(drop)
}

/// Makes a write for the current call.
pub async fn write(api: &Api, write: Write) -> Result<Outcome, Error> {
    let caller = require(api, write.permission()).await?;
    write_as(api, write, caller, 0).await
}

/// Makes a write for the current call, whose `caller` is the result of [`require`].
pub async fn write_as(
    api: &Api,
    write: Write,
    caller: Option<Caller>,
    cost_to_apply: u64,
) -> Result<Outcome, Error> {
    let may_be_enabled = caller.is_none() && api.node.has_users_or_roles();
    // Keep a copy for a retry, in case authentication is turned on just before the write applies. A
    // cluster without users or roles skips the copy.
    let copy = may_be_enabled.then(|| Box::new(write.clone()));
    let bytes = write.encoded_len() as u64;
    let submit = |ticket| api.node.write_as(write, caller, Some(ticket));
    let result = api.admission.write(bytes, cost_to_apply, submit).await;
    match (result, copy) {
        // Authentication was turned on just before the write, which therefore had no effect.
        (Err(Error::UserEmpty), Some(write)) => {
            let caller = check_keys(api, &api.node.view().state, write.permission()).await?;
            Box::pin(api.node.write_as(*write, Some(caller.ok_or(Error::UserEmpty)?), None)).await
        }
        (result, _) => result,
    }
}
