//! The simplest users and roles that can judge the workload (`docs/reference/security.md`).
//!
//! To check a permission for a range, the real store merges the permitted ranges and looks for a
//! gap. This model tries keys one by one instead. That is exact, because the workload's keys and
//! the ends of its ranges are single letters.

use std::collections::{BTreeMap, BTreeSet};

use laconic_mvcc::Error;
use laconic_mvcc::api::permission::{READ, READ_WRITE, WRITE};
use laconic_mvcc::api::{Bytes, KeyValue, Request, User};
use laconic_mvcc::command::{AuthChange, Caller, Write};
use laconic_mvcc::state::Auth;

pub const ROOT: &str = "root";

/// The keys of a store, by key.
pub type Map = BTreeMap<Bytes, KeyValue>;

/// Whether the range from `start` to `end`, in etcd's notation, contains `key`.
pub fn covers(key: &Bytes, start: &Bytes, end: &Bytes) -> bool {
    if end.is_empty() { key == start } else { key >= start && (**end == [0] || key < end) }
}

/// The keys that stand for the whole key space: each letter, and one key between that letter and
/// the next.
fn representative_keys() -> impl Iterator<Item = Bytes> {
    (b'a'..=b'g').flat_map(|letter| [vec![letter], vec![letter, 0]]).map(Bytes::from)
}

fn require(is_met: bool, error: Error) -> Result<(), Error> {
    if is_met { Ok(()) } else { Err(error) }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Account {
    password: Bytes,
    roles: BTreeSet<String>,
}

/// The kind of each permission of a role, by its start and end.
type Permissions = BTreeMap<(Bytes, Bytes), i32>;

/// The users and roles after one log entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Users {
    pub is_enabled: bool,
    /// How many times the users or roles have changed. The auth revision is one more.
    pub changes: u64,
    accounts: BTreeMap<String, Account>,
    roles: BTreeMap<String, Permissions>,
}

impl Users {
    /// Converts the real store's users and roles, so that they can be compared with the model's.
    pub fn of(auth: &Auth) -> Users {
        let mut users =
            Users { is_enabled: auth.is_enabled, changes: auth.changes, ..Users::default() };
        for user in auth.users.values() {
            let roles = user.roles.iter().cloned().collect();
            let account = Account { password: user.password.clone(), roles };
            users.accounts.insert(user.name.clone(), account);
        }
        for role in auth.roles.values() {
            let permissions = users.roles.entry(role.name.clone()).or_default();
            for given in &role.permissions {
                permissions.insert((given.key.clone(), given.range_end.clone()), given.kind);
            }
        }
        users
    }

    /// What a simple token of this user would carry now; `None` if there is no such user.
    pub fn password_id(&self, name: &str) -> Option<u64> {
        let password = self.accounts.get(name)?.password.clone();
        Some(User { password, ..User::default() }.password_id())
    }

    pub fn has_role(&self, name: &str, role: &str) -> bool {
        self.accounts.get(name).is_some_and(|account| account.roles.contains(role))
    }

    fn account(&mut self, name: &str) -> Result<&mut Account, Error> {
        self.accounts.get_mut(name).ok_or(Error::UserNotFound)
    }

    fn role(&mut self, name: &str) -> Result<&mut Permissions, Error> {
        self.roles.get_mut(name).ok_or(Error::RoleNotFound)
    }

    /// Makes a change. After an error, the caller must discard `self`.
    pub fn change(&mut self, change: AuthChange) -> Result<(), Error> {
        let protects_root = self.is_enabled;
        match change {
            AuthChange::Enable(true) => {
                require(self.accounts.contains_key(ROOT), Error::RootUserMissing)?;
                require(self.has_role(ROOT, ROOT), Error::RootRoleMissing)?;
                self.is_enabled = true;
                return Ok(());
            }
            AuthChange::Enable(false) if !self.is_enabled => return Ok(()),
            AuthChange::Enable(false) => self.is_enabled = false,
            AuthChange::AddUser(User { name, password, .. }) => {
                require(!self.accounts.contains_key(&name), Error::UserExists)?;
                self.accounts.insert(name, Account { password, roles: BTreeSet::new() });
            }
            AuthChange::DeleteUser(name) => {
                require(!(protects_root && name == ROOT), Error::InvalidAuthChange)?;
                self.accounts.remove(&name).ok_or(Error::UserNotFound)?;
            }
            AuthChange::SetPassword(user) => self.account(&user.name)?.password = user.password,
            AuthChange::GrantRole(grant) => {
                if self.has_role(&grant.user, &grant.role) {
                    return Ok(());
                }
                self.account(&grant.user)?.roles.insert(grant.role.clone());
                let is_known = grant.role == ROOT || self.roles.contains_key(&grant.role);
                require(is_known, Error::RoleNotFound)?;
            }
            AuthChange::RevokeRole(grant) => {
                let is_root = grant.user == ROOT && grant.role == ROOT;
                require(!(protects_root && is_root), Error::InvalidAuthChange)?;
                let had_role = self.account(&grant.user)?.roles.remove(&grant.role);
                require(had_role, Error::RoleNotGranted)?;
            }
            AuthChange::AddRole(name) => {
                require(!self.roles.contains_key(&name), Error::RoleExists)?;
                self.roles.insert(name, Permissions::new());
            }
            AuthChange::DeleteRole(name) => {
                require(!(protects_root && name == ROOT), Error::InvalidAuthChange)?;
                self.roles.remove(&name).ok_or(Error::RoleNotFound)?;
                for account in self.accounts.values_mut() {
                    account.roles.remove(&name);
                }
            }
            AuthChange::GrantPermission(grant) => {
                let given = grant.permission.ok_or(Error::PermissionNotGiven)?;
                let is_valid_range = covers(&given.key, &given.key, &given.range_end);
                require(is_valid_range, Error::InvalidAuthChange)?;
                self.role(&grant.role)?.insert((given.key, given.range_end), given.kind);
            }
            AuthChange::RevokePermission(revocation) => {
                let range = (revocation.key, revocation.range_end);
                self.role(&revocation.role)?.remove(&range).ok_or(Error::PermissionNotGranted)?;
            }
            AuthChange::TokenKey(_) => unreachable!("only the server signs tokens"),
        }
        self.changes += 1;
        Ok(())
    }

    /// Whether `caller` may make `write` in a store with these `keys`.
    pub fn check_write(
        &self,
        caller: Option<&Caller>,
        write: &Write,
        keys: &Map,
    ) -> Result<(), Error> {
        if matches!(write, Write::Expire(_)) {
            return Ok(());
        }
        let Some(name) = self.restricted_user(caller)? else { return Ok(()) };
        let is_allowed = match write {
            Write::Keys(op) => op.request.iter().all(|request| self.allows(name, request, keys)),
            Write::Revoke(id) => {
                self.accounts.contains_key(name) && self.may_write_lease(name, *id, keys)
            }
            Write::Grant(_) => true,
            _ if !self.accounts.contains_key(name) => return Err(Error::UserNotFound),
            _ => false,
        };
        require(is_allowed, Error::PermissionDenied)
    }

    /// Whether `caller` may make the read `request`.
    pub fn check_read(&self, caller: Option<&Caller>, request: &Request) -> Result<(), Error> {
        let Some(name) = self.restricted_user(caller)? else { return Ok(()) };
        require(self.allows(name, request, &Map::new()), Error::PermissionDenied)
    }

    /// Checks the caller's token. Returns its name, or `None` if it may do everything.
    fn restricted_user<'a>(&self, caller: Option<&'a Caller>) -> Result<Option<&'a str>, Error> {
        if !self.is_enabled {
            return Ok(None);
        }
        let caller = caller.ok_or(Error::UserEmpty)?;
        if caller.is_member {
            return Ok(None);
        }
        if caller.password_id != 0 {
            let is_current = self.password_id(&caller.user) == Some(caller.password_id);
            require(is_current, Error::InvalidToken)?;
        }
        if caller.revision != 0 {
            require(caller.revision > self.changes, Error::OldAuthRevision)?;
        }
        Ok(if self.has_role(&caller.user, ROOT) { None } else { Some(&caller.user) })
    }

    fn allows(&self, name: &str, request: &Request, keys: &Map) -> bool {
        let may = |kind, start: &Bytes, end: &Bytes| {
            // An empty range still needs a permission for its start.
            let inside = representative_keys().filter(|probe| covers(probe, start, end));
            inside.chain([start.clone()]).all(|key| self.has_access_to_key(name, kind, &key))
        };
        let may_change = |start, end, returns_old: bool| {
            may(WRITE, start, end) && (!returns_old || may(READ, start, end))
        };
        match request {
            Request::Range(range) => may(READ, &range.key, &range.range_end),
            Request::Put(put) => {
                let may_attach = put.lease == 0 || self.may_write_lease(name, put.lease, keys);
                may_change(&put.key, &Bytes::new(), put.prev_kv) && may_attach
            }
            Request::DeleteRange(delete) => {
                may_change(&delete.key, &delete.range_end, delete.prev_kv)
            }
            Request::Txn(txn) => {
                let mut operations =
                    txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
                txn.compare.iter().all(|compare| may(READ, &compare.key, &compare.range_end))
                    && operations.all(|operation| self.allows(name, operation, keys))
            }
        }
    }

    fn may_write_lease(&self, name: &str, id: i64, keys: &Map) -> bool {
        let mut attached = keys.values().filter(|found| found.lease == id);
        attached.all(|found| self.has_access_to_key(name, WRITE, &found.key))
    }

    /// Whether any role of the user gives this kind of access to `key`.
    fn has_access_to_key(&self, name: &str, kind: i32, key: &Bytes) -> bool {
        let own_roles = self.roles.iter().filter(|(role, _)| self.has_role(name, role));
        let mut permissions = own_roles.flat_map(|(_, permissions)| permissions);
        permissions.any(|((start, end), given)| {
            (*given == kind || *given == READ_WRITE) && covers(key, start, end)
        })
    }
}
