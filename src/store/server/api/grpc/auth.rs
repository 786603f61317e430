//! The Auth service.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::{AuthChange, Write};
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Auth, ROOT};

use super::access::{self, CREDENTIALS};
use super::{kv, users};
use crate::api::context::Api;
use crate::member::contact::Availability;
use crate::security::auth::new_key;
use crate::telemetry::account;
use crate::telemetry::metrics::DiskFigures;

type ChangeResult = Result<HeaderResponse, Error>;

async fn change(api: &Api, change: AuthChange) -> ChangeResult {
    let write = Write::from(change);
    if write.encoded_len() > api.flags.max_request_bytes as usize {
        return Err(Error::TooLarge);
    }
    kv::write(api, write).await
}

/// Reads the users and roles linearizably, if the caller has the permission `need`.
async fn read(api: &Api, need: RequiredPermission<'_>) -> Result<Arc<Auth>, Error> {
    let state = &api.admission.linearizable().await?.state;
    access::check(api, state, need).map(|_| state.auth.clone())
}

/// The answer to a login while authentication is off. A client that needs a token gets one that is
/// never valid, and so logs in again once authentication is on.
fn login_without_auth(api: &Api) -> Result<AuthenticateResponse, Error> {
    if !CREDENTIALS.with(|shown| shown.needs_token) {
        return Err(Error::AuthNotEnabled);
    }
    Ok(AuthenticateResponse { header: api.header(), token: "none".to_owned() })
}

pub async fn authenticate(
    api: Arc<Api>,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse, Error> {
    let mut auth = match users::current(&api).await {
        Ok(state) => state.auth,
        // The current users cannot be read, but authentication is off in this member's state.
        // Answer as if it is off: the member that serves a later request checks that itself.
        Err(_) if !api.node.is_auth_enabled() => return login_without_auth(&api),
        Err(error) => return Err(error),
    };
    if !auth.is_enabled {
        return login_without_auth(&api);
    }
    let user = auth.users.get(&request.name).ok_or(Error::AuthFailed)?.clone();
    // A name that is no user may be a password in the wrong field, so it is never kept.
    account::update(|served| {
        served.client = format!("{} at {}", request.name, served.client).into()
    });
    let origin = CREDENTIALS.with(|it| it.origin.clone());
    let check = api.passwords.check(&user, &request.password, &origin);
    account::hashing_password(check).await?;
    let is_survivor = api.node.view().availability == Availability::LastSurvivor;
    let can_write = !is_survivor && !DiskFigures::get().lacks_directory;
    if api.tokens.lacks_key(&auth) && can_write {
        if api.tokens.lacks_key(&api.node.view().state.auth) {
            api.node.write(AuthChange::TokenKey(new_key()?).into()).await?;
        }
        auth = api.node.view().state.auth.clone();
    }
    let token = api.tokens.issue(&auth, &user)?;
    Ok(AuthenticateResponse { header: api.header(), token })
}

pub async fn status(api: Arc<Api>, (): ()) -> Result<AuthStatusResponse, Error> {
    let auth = read(&api, RequiredPermission::Nothing).await?;
    Ok(AuthStatusResponse {
        header: api.header(),
        enabled: auth.is_enabled,
        auth_revision: auth.revision(),
    })
}

pub async fn enable(api: Arc<Api>, (): ()) -> ChangeResult {
    change(&api, AuthChange::Enable(true)).await
}

pub async fn disable(api: Arc<Api>, (): ()) -> ChangeResult {
    change(&api, AuthChange::Enable(false)).await
}

pub async fn add_user(api: Arc<Api>, request: UserAddRequest) -> ChangeResult {
    let options = Some(request.options.unwrap_or_default());
    let mut user = User { name: request.name, options, ..User::default() };
    if user.has_password() {
        let hash = api.passwords.hash(request.password);
        user.password = account::hashing_password(hash).await?;
    }
    change(&api, AuthChange::AddUser(user)).await
}

pub async fn change_password(api: Arc<Api>, request: ChangePasswordRequest) -> ChangeResult {
    let ChangePasswordRequest { name, password, hashed_password } = request;
    // As in etcd, an empty password leaves an empty hash, which no password matches.
    let password = if hashed_password.is_empty() && !password.is_empty() {
        account::hashing_password(api.passwords.hash(password)).await?
    } else {
        BASE64_STANDARD.decode(hashed_password).map_err(|_| Error::NoPasswordUser)?.into()
    };
    change(&api, AuthChange::SetPassword(User { name, password, ..User::default() })).await
}

pub async fn delete_user(api: Arc<Api>, request: Name) -> ChangeResult {
    change(&api, AuthChange::DeleteUser(request.name)).await
}

pub async fn grant_role(api: Arc<Api>, request: UserRoleRequest) -> ChangeResult {
    change(&api, AuthChange::GrantRole(request)).await
}

pub async fn revoke_role(api: Arc<Api>, request: UserRoleRequest) -> ChangeResult {
    change(&api, AuthChange::RevokeRole(request)).await
}

pub async fn add_role(api: Arc<Api>, request: Name) -> ChangeResult {
    change(&api, AuthChange::AddRole(request.name)).await
}

pub async fn delete_role(api: Arc<Api>, request: Name) -> ChangeResult {
    change(&api, AuthChange::DeleteRole(request.name)).await
}

pub async fn grant_permission(api: Arc<Api>, request: GrantPermissionRequest) -> ChangeResult {
    change(&api, AuthChange::GrantPermission(request)).await
}

pub async fn revoke_permission(api: Arc<Api>, request: RevokePermissionRequest) -> ChangeResult {
    change(&api, AuthChange::RevokePermission(request)).await
}

pub async fn get_user(api: Arc<Api>, request: Name) -> Result<NamesResponse, Error> {
    let auth = read(&api, RequiredPermission::OwnUser(&request.name)).await?;
    let user = auth.users.get(&request.name).ok_or(Error::UserNotFound)?;
    Ok(NamesResponse { header: api.header(), names: user.roles.clone() })
}

pub async fn get_role(api: Arc<Api>, request: Name) -> Result<RoleGetResponse, Error> {
    let auth = read(&api, RequiredPermission::Role(&request.name)).await?;
    let role = auth.roles.get(&request.name).ok_or(Error::RoleNotFound)?;
    // The role `root` stores no permissions, but etcd shows one for all keys.
    let everything = Permission {
        kind: permission::READ_WRITE,
        key: Bytes::new(),
        range_end: Bytes::from_static(&[0]),
    };
    let permissions = if role.name == ROOT { vec![everything] } else { role.permissions.clone() };
    Ok(RoleGetResponse { header: api.header(), permissions })
}

pub async fn list_users(api: Arc<Api>, (): ()) -> Result<NamesResponse, Error> {
    let auth = read(&api, RequiredPermission::Root).await?;
    let names = auth.users.values().map(|it| it.name.clone()).collect();
    Ok(NamesResponse { header: api.header(), names })
}

pub async fn list_roles(api: Arc<Api>, (): ()) -> Result<NamesResponse, Error> {
    let auth = read(&api, RequiredPermission::Root).await?;
    let names = auth.roles.values().map(|it| it.name.clone()).collect();
    Ok(NamesResponse { header: api.header(), names })
}
