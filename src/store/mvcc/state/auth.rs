//! Users and roles, and how they change. `permissions` decides what they allow.

use std::collections::BTreeMap;

use prost::Message;

use super::keys::in_range;
use crate::api::{Bytes, GrantPermissionRequest, Role, User, UserRoleRequest};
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

fn require(is_met: bool, error: Error) -> Result<(), Error> {
    if is_met { Ok(()) } else { Err(error) }
}

/// Removes the items that satisfy `test`, and says whether there were any.
fn remove<T>(items: &mut Vec<T>, test: impl Fn(&T) -> bool) -> bool {
    let before = items.len();
    items.retain(|item| !test(item));
    items.len() < before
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

    /// While authentication is on, the user `root` must keep its role.
    fn keep_root(&self, names: &[&str]) -> Result<(), Error> {
        require(
            !self.is_enabled || names.iter().any(|name| *name != ROOT),
            Error::InvalidAuthChange,
        )
    }

    /// Makes a change. One that fails changes nothing.
    pub(super) fn change(&mut self, change: AuthChange) -> Result<(), Error> {
        match change {
            // As in etcd, these leave the revision as it is.
            AuthChange::Enable(true) => return self.enable(),
            AuthChange::Enable(false) if !self.is_enabled => return Ok(()),
            AuthChange::TokenKey(key) => {
                require(self.is_enabled, Error::AuthNotEnabled)?;
                if self.token_key.is_empty() {
                    self.token_key = key;
                }
                return Ok(());
            }
            AuthChange::GrantRole(UserRoleRequest { user, role }) => {
                let exists = role == ROOT || self.roles.contains_key(&role);
                let roles = &mut self.user(&user)?.roles;
                require(exists, Error::RoleNotFound)?;
                let Err(place) = roles.binary_search(&role) else { return Ok(()) };
                roles.insert(place, role);
            }
            AuthChange::Enable(false) => (self.is_enabled, self.token_key) = (false, Bytes::new()),
            AuthChange::AddUser(user) => {
                require(!user.name.is_empty(), Error::UserEmpty)?;
                require(!self.users.contains_key(&user.name), Error::UserExists)?;
                self.users.insert(user.name.clone(), user);
            }
            AuthChange::DeleteUser(name) => {
                self.keep_root(&[&name])?;
                self.users.remove(&name).ok_or(Error::UserNotFound)?;
            }
            AuthChange::SetPassword(User { name, password, .. }) => {
                let user = self.user(&name)?;
                if user.has_password() {
                    user.password = password;
                }
            }
            AuthChange::RevokeRole(UserRoleRequest { user, role }) => {
                self.keep_root(&[&user, &role])?;
                let had = remove(&mut self.user(&user)?.roles, |own| *own == role);
                require(had, Error::RoleNotGranted)?;
            }
            AuthChange::AddRole(name) => {
                require(!name.is_empty(), Error::RoleEmpty)?;
                require(!self.roles.contains_key(&name), Error::RoleExists)?;
                self.roles.insert(name.clone(), Role { name, permissions: Vec::new() });
            }
            AuthChange::DeleteRole(name) => {
                self.keep_root(&[&name])?;
                self.roles.remove(&name).ok_or(Error::RoleNotFound)?;
                self.users.values_mut().for_each(|user| user.roles.retain(|own| *own != name));
            }
            AuthChange::GrantPermission(request) => self.grant(request)?,
            AuthChange::RevokePermission(request) => {
                let had = remove(&mut self.role(&request.role)?.permissions, |old| {
                    (&old.key, &old.range_end) == (&request.key, &request.range_end)
                });
                require(had, Error::PermissionNotGranted)?;
            }
        }
        self.changes = self.changes.saturating_add(1);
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
        match all.iter_mut().find(|old| (&old.key, &old.range_end) == (&new.key, &new.range_end)) {
            Some(old) => old.kind = new.kind,
            None => all.insert(all.partition_point(|old| old.key <= new.key), new),
        }
        Ok(())
    }
}
