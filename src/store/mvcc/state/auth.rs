//! Users and roles, and how they change. `permissions` decides what they allow.

use std::collections::BTreeMap;
use std::fmt;

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType};
use prost::{DecodeError, Message};

use super::coverage::{PermissionCache, UserPermissions};
use super::keys::in_range;
use super::table::Table;
use crate::api::{Bytes, GrantPermissionRequest, Permission, Role, User, UserRoleRequest};
use crate::command::AuthChange;
use crate::error::Error;

/// The role that may do everything, and the user that must have it while authentication is on.
pub const ROOT: &str = "root";

/// The users and roles of a cluster. A clone takes constant time.
#[derive(Clone, Default)]
pub struct Auth {
    /// Whether authentication is on.
    pub is_enabled: bool,
    /// The number of changes. etcd's auth revision is one more.
    pub changes: u64,
    /// The users by name.
    pub users: Table<User>,
    /// The roles by name.
    pub roles: Table<Role>,
    /// The key that signs simple tokens. It is empty until the first login, and in no backup.
    pub token_key: Bytes,
    permission_cache: PermissionCache,
}

/// An [`Auth`] as it is stored on disk, so field numbers must never change.
#[derive(PartialEq, Message)]
struct StoredAuth {
    #[prost(bool, tag = "1")]
    is_enabled: bool,
    #[prost(uint64, tag = "2")]
    changes: u64,
    #[prost(btree_map = "string, message", tag = "3")]
    users: BTreeMap<String, User>,
    #[prost(btree_map = "string, message", tag = "4")]
    roles: BTreeMap<String, Role>,
    #[prost(bytes = "bytes", tag = "5")]
    token_key: Bytes,
}

impl StoredAuth {
    fn without_tables(auth: &Auth) -> StoredAuth {
        let Auth { is_enabled, changes, .. } = *auth;
        let token_key = auth.token_key.clone();
        StoredAuth { is_enabled, changes, token_key, ..StoredAuth::default() }
    }

    fn of(auth: &Auth) -> StoredAuth {
        StoredAuth {
            users: auth.users.values().map(|user| (user.name.clone(), user.clone())).collect(),
            roles: auth.roles.values().map(|role| (role.name.clone(), role.clone())).collect(),
            ..StoredAuth::without_tables(auth)
        }
    }
}

impl Message for Auth {
    fn encode_raw(&self, out: &mut impl BufMut) {
        StoredAuth::of(self).encode_raw(out);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        input: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut stored = StoredAuth::without_tables(self);
        stored.merge_field(tag, wire_type, input, context)?;
        self.is_enabled = stored.is_enabled;
        self.changes = stored.changes;
        self.token_key = stored.token_key;
        stored.users.into_values().for_each(|user| self.users.insert(user));
        stored.roles.into_values().for_each(|role| self.roles.insert(role));
        Ok(())
    }

    fn encoded_len(&self) -> usize {
        StoredAuth::of(self).encoded_len()
    }

    fn clear(&mut self) {
        *self = Auth::default();
    }
}

impl PartialEq for Auth {
    fn eq(&self, other: &Auth) -> bool {
        StoredAuth::without_tables(self) == StoredAuth::without_tables(other)
            && self.users == other.users
            && self.roles == other.roles
    }
}

impl fmt::Debug for Auth {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        StoredAuth::of(self).fmt(out)
    }
}

impl User {
    /// Whether the user has this role.
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own == role)
    }

    /// Whether the user can log in with a password, and not only with a certificate.
    pub fn has_password(&self) -> bool {
        !self.options.as_ref().is_some_and(|options| options.no_password)
    }
}

impl Permission {
    fn has_range(&self, key: &Bytes, range_end: &Bytes) -> bool {
        self.key == key && self.range_end == range_end
    }
}

fn require(is_met: bool, error: Error) -> Result<(), Error> {
    if is_met { Ok(()) } else { Err(error) }
}

/// Removes the items that satisfy `test`. Fails with `error` if there are none.
fn remove<T>(items: &mut Vec<T>, test: impl Fn(&T) -> bool, error: Error) -> Result<(), Error> {
    require(items.iter().any(&test), error)?;
    items.retain(|item| !test(item));
    Ok(())
}

impl Auth {
    /// etcd's auth revision. It starts at 1.
    pub const fn revision(&self) -> u64 {
        self.changes.saturating_add(1)
    }

    /// Whether users, roles or authentication have ever been used.
    pub fn is_used(&self) -> bool {
        let Auth { is_enabled, changes, users, roles, token_key, permission_cache: _ } = self;
        let is_empty = users.is_empty() && roles.is_empty() && token_key.is_empty();
        *is_enabled || *changes > 0 || !is_empty
    }

    /// The key ranges that `user` may read and write, if they have been computed since the last
    /// change of users or roles.
    pub(crate) fn cached_permissions(&self, user: &User) -> Option<UserPermissions> {
        self.permission_cache.get(user)
    }

    /// Computes the key ranges that `user` may read and write. The time is proportional to the
    /// number of the user's permissions.
    pub(crate) fn compute_permissions(&self, user: &User) -> UserPermissions {
        self.permission_cache.compute(user, &self.roles)
    }

    /// A copy of a user, to change and insert again.
    fn user(&self, name: &str) -> Result<User, Error> {
        self.users.get(name).cloned().ok_or(Error::UserNotFound)
    }

    /// A copy of a role, to change and insert again.
    fn role(&self, name: &str) -> Result<Role, Error> {
        self.roles.get(name).cloned().ok_or(Error::RoleNotFound)
    }

    /// Refuses a change that `takes_root_away` while authentication is on. Nobody could manage the
    /// cluster afterwards.
    fn protect_root(&self, takes_root_away: bool) -> Result<(), Error> {
        require(!(self.is_enabled && takes_root_away), Error::InvalidAuthChange)
    }

    /// Applies a change of users or roles, without checking the caller's permission.
    ///
    /// # Errors
    /// If the change is invalid. It then changes nothing.
    pub fn change(&mut self, change: AuthChange) -> Result<(), Error> {
        match change {
            // As in etcd, these changes do not raise the auth revision.
            AuthChange::Enable(true) => return self.enable(),
            AuthChange::Enable(false) if !self.is_enabled => return Ok(()),
            AuthChange::TokenKey(key) => return self.set_token_key(key),
            AuthChange::GrantRole(UserRoleRequest { user, role }) => {
                let mut user = self.user(&user)?;
                require(role == ROOT || self.roles.get(&role).is_some(), Error::RoleNotFound)?;
                let Err(position) = user.roles.binary_search(&role) else { return Ok(()) };
                user.roles.insert(position, role);
                self.users.insert(user);
            }
            AuthChange::Enable(false) => {
                self.is_enabled = false;
                // Old tokens must not become valid again when authentication is turned back on.
                self.token_key = Bytes::new();
            }
            AuthChange::AddUser(user) => {
                require(!user.name.is_empty(), Error::UserEmpty)?;
                require(self.users.get(&user.name).is_none(), Error::UserExists)?;
                self.users.insert(user);
            }
            AuthChange::DeleteUser(name) => {
                self.protect_root(name == ROOT)?;
                require(self.users.remove(&name), Error::UserNotFound)?;
            }
            AuthChange::SetPassword(User { name, password, .. }) => {
                let user = self.user(&name)?;
                if user.has_password() {
                    self.users.insert(User { password, ..user });
                }
            }
            AuthChange::RevokeRole(UserRoleRequest { user, role }) => {
                self.protect_root(user == ROOT && role == ROOT)?;
                let mut user = self.user(&user)?;
                remove(&mut user.roles, |own| *own == role, Error::RoleNotGranted)?;
                self.users.insert(user);
            }
            AuthChange::AddRole(name) => {
                require(!name.is_empty(), Error::RoleEmpty)?;
                require(self.roles.get(&name).is_none(), Error::RoleExists)?;
                self.roles.insert(Role { name, permissions: Vec::new() });
            }
            AuthChange::DeleteRole(name) => self.delete_role(&name)?,
            AuthChange::GrantPermission(request) => self.grant(request)?,
            AuthChange::RevokePermission(request) => {
                let mut role = self.role(&request.role)?;
                let is_named = |old: &Permission| old.has_range(&request.key, &request.range_end);
                remove(&mut role.permissions, is_named, Error::PermissionNotGranted)?;
                self.roles.insert(role);
            }
        }
        self.permission_cache = PermissionCache::default();
        self.changes = self.changes.saturating_add(1);
        Ok(())
    }

    fn delete_role(&mut self, name: &str) -> Result<(), Error> {
        self.protect_root(name == ROOT)?;
        require(self.roles.remove(name), Error::RoleNotFound)?;
        let holders = self.users.values().filter(|user| user.has_role(name));
        for mut user in Vec::from_iter(holders.cloned()) {
            user.roles.retain(|own| own != name);
            self.users.insert(user);
        }
        Ok(())
    }

    fn set_token_key(&mut self, key: Bytes) -> Result<(), Error> {
        require(self.is_enabled, Error::AuthNotEnabled)?;
        // Several members may each propose a key for their first login. The first one counts.
        if self.token_key.is_empty() {
            self.token_key = key;
        }
        Ok(())
    }

    fn enable(&mut self) -> Result<(), Error> {
        let root = self.users.get(ROOT).ok_or(Error::RootUserMissing)?;
        require(root.has_role(ROOT), Error::RootRoleMissing)?;
        self.is_enabled = true;
        Ok(())
    }

    fn grant(&mut self, request: GrantPermissionRequest) -> Result<(), Error> {
        let new = request.permission.ok_or(Error::PermissionNotGiven)?;
        let is_range = !new.key.is_empty() && in_range(&new.key, &new.key, &new.range_end);
        require(is_range, Error::InvalidAuthChange)?;
        let mut role = self.role(&request.role)?;
        let all = &mut role.permissions;
        if let Some(old) = all.iter_mut().find(|old| old.has_range(&new.key, &new.range_end)) {
            old.kind = new.kind;
        } else {
            // etcd lists a role's permissions by key.
            let position = all.partition_point(|old| old.key <= new.key);
            all.insert(position, new);
        }
        self.roles.insert(role);
        Ok(())
    }
}
