//! Users and roles, and how they change. `permissions` decides what they allow.

use std::collections::BTreeMap;

use prost::Message;

use super::keys::in_range;
use crate::api::{Bytes, GrantPermissionRequest, Permission, Role, User, UserRoleRequest};
use crate::command::AuthChange;
use crate::error::Error;

/// The role that may do everything, and the user that must have it while authentication is on.
pub const ROOT: &str = "root";

/// The users and roles of a cluster. It is stored on disk, so field numbers must never change.
#[derive(Clone, PartialEq, Message)]
pub struct Auth {
    /// Whether clients must say who they are.
    #[prost(bool, tag = "1")]
    pub is_enabled: bool,
    /// The number of changes. etcd's auth revision is one more.
    #[prost(uint64, tag = "2")]
    pub changes: u64,
    /// The users by name.
    #[prost(btree_map = "string, message", tag = "3")]
    pub users: BTreeMap<String, User>,
    /// The roles by name.
    #[prost(btree_map = "string, message", tag = "4")]
    pub roles: BTreeMap<String, Role>,
    /// The key that signs simple tokens. It is empty until the first login, and in no backup.
    #[prost(bytes = "bytes", tag = "5")]
    pub token_key: Bytes,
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

    /// Whether anything has ever changed. Members of `3281029` cannot follow such a cluster.
    pub fn is_used(&self) -> bool {
        *self != Auth::default()
    }

    fn user(&mut self, name: &str) -> Result<&mut User, Error> {
        self.users.get_mut(name).ok_or(Error::UserNotFound)
    }

    fn role(&mut self, name: &str) -> Result<&mut Role, Error> {
        self.roles.get_mut(name).ok_or(Error::RoleNotFound)
    }

    /// Refuses a change that `takes_root_away` while authentication is on. Nobody could manage the
    /// cluster afterwards.
    fn protect_root(&self, takes_root_away: bool) -> Result<(), Error> {
        require(!(self.is_enabled && takes_root_away), Error::InvalidAuthChange)
    }

    /// Makes a change. One that fails changes nothing.
    pub(super) fn change(&mut self, change: AuthChange) -> Result<(), Error> {
        match change {
            // As in etcd, these leave the revision as it is.
            AuthChange::Enable(true) => return self.enable(),
            AuthChange::Enable(false) if !self.is_enabled => return Ok(()),
            AuthChange::TokenKey(key) => return self.set_token_key(key),
            AuthChange::GrantRole(UserRoleRequest { user, role }) => {
                let exists = role == ROOT || self.roles.contains_key(&role);
                let roles = &mut self.user(&user)?.roles;
                require(exists, Error::RoleNotFound)?;
                match roles.binary_search(&role) {
                    Ok(_) => return Ok(()),
                    Err(position) => roles.insert(position, role),
                }
            }
            AuthChange::Enable(false) => {
                self.is_enabled = false;
                // Tokens from before must not become valid again with authentication.
                self.token_key = Bytes::new();
            }
            AuthChange::AddUser(user) => {
                require(!user.name.is_empty(), Error::UserEmpty)?;
                require(!self.users.contains_key(&user.name), Error::UserExists)?;
                self.users.insert(user.name.clone(), user);
            }
            AuthChange::DeleteUser(name) => {
                self.protect_root(name == ROOT)?;
                self.users.remove(&name).ok_or(Error::UserNotFound)?;
            }
            AuthChange::SetPassword(User { name, password, .. }) => {
                let user = self.user(&name)?;
                if user.has_password() {
                    user.password = password;
                }
            }
            AuthChange::RevokeRole(UserRoleRequest { user, role }) => {
                self.protect_root(user == ROOT && role == ROOT)?;
                remove(&mut self.user(&user)?.roles, |own| *own == role, Error::RoleNotGranted)?;
            }
            AuthChange::AddRole(name) => {
                require(!name.is_empty(), Error::RoleEmpty)?;
                require(!self.roles.contains_key(&name), Error::RoleExists)?;
                self.roles.insert(name.clone(), Role { name, permissions: Vec::new() });
            }
            AuthChange::DeleteRole(name) => {
                self.protect_root(name == ROOT)?;
                self.roles.remove(&name).ok_or(Error::RoleNotFound)?;
                for user in self.users.values_mut() {
                    user.roles.retain(|own| *own != name);
                }
            }
            AuthChange::GrantPermission(request) => self.grant(request)?,
            AuthChange::RevokePermission(request) => {
                let permissions = &mut self.role(&request.role)?.permissions;
                let is_named = |old: &Permission| old.has_range(&request.key, &request.range_end);
                remove(permissions, is_named, Error::PermissionNotGranted)?;
            }
        }
        self.changes = self.changes.saturating_add(1);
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
        let all = &mut self.role(&request.role)?.permissions;
        if let Some(old) = all.iter_mut().find(|old| old.has_range(&new.key, &new.range_end)) {
            old.kind = new.kind;
        } else {
            // etcd lists a role's permissions by key.
            let position = all.partition_point(|old| old.key <= new.key);
            all.insert(position, new);
        }
        Ok(())
    }
}
