//! The one check of permissions. It denies whatever no role allows.
//!
//! A read is checked against the state that answers it, and a write against the state in which it
//! applies. So no request can slip past a revocation that was acknowledged before it began
//! (rule R63).

use xxhash_rust::xxh3::xxh3_64;

use crate::api::permission::{READ, READ_WRITE, WRITE};
use crate::api::{Permission, Request, User};
use crate::command::{Caller, Write};
use crate::error::Error;
use crate::state::{Auth, ROOT, State, in_range};

/// What a request needs while authentication is on. The role `root` has all of it.
#[derive(Clone, Copy)]
pub enum Need<'a> {
    /// Nothing, not even a user.
    Nothing,
    /// Any user.
    User,
    /// The role `root`.
    Root,
    /// To be the user with this name.
    Named(&'a str),
    /// The role with this name.
    Role(&'a str),
    /// Every permission that any branch of this request could use.
    Keys(&'a Request),
    /// To read this range.
    Read(&'a [u8], &'a [u8]),
    /// To read all keys of this lease.
    ReadLease(i64),
    /// To write all keys of this lease.
    WriteLease(i64),
    /// To read all keys of all leases.
    ReadLeases,
}

impl Write {
    /// What its caller needs.
    pub fn need(&self) -> Need<'_> {
        match self {
            Write::Keys(op) => op.request.as_ref().map_or(Need::Root, Need::Keys),
            Write::Grant(_) => Need::User,
            Write::Revoke(id) => Need::WriteLease(*id),
            // No client can ask for this.
            Write::Expire(_) => Need::Nothing,
            _ => Need::Root,
        }
    }
}

impl User {
    /// A number that changes with the password, and is never 0. The salt keeps it from revealing
    /// anything.
    pub fn password_id(&self) -> u64 {
        xxh3_64(&self.password).max(1)
    }
}

impl Auth {
    /// The caller of a member's own writes. While authentication is off, entries name none.
    pub fn member(&self) -> Option<Caller> {
        self.is_enabled.then(|| Caller { is_member: true, ..Caller::default() })
    }
}

impl State {
    /// Checks that `caller` has what a request needs. `None` is a client without a name.
    ///
    /// # Errors
    /// As in etcd.
    #[inline]
    pub fn permit(&self, caller: Option<&Caller>, need: Need) -> Result<(), Error> {
        if self.auth.is_enabled { self.permit_user(caller, need) } else { Ok(()) }
    }

    fn permit_user(&self, caller: Option<&Caller>, need: Need) -> Result<(), Error> {
        if matches!(need, Need::Nothing) || caller.is_some_and(|caller| caller.is_member) {
            return Ok(());
        }
        let caller = caller.filter(|caller| !caller.user.is_empty()).ok_or(Error::UserEmpty)?;
        let user = self.auth.users.get(&caller.user);
        // A simple token ends with the password that it was given for.
        let is_tied_to_password = caller.password_id != 0;
        if is_tied_to_password && user.map(User::password_id) != Some(caller.password_id) {
            return Err(Error::InvalidToken);
        }
        // As in etcd, a JWT ends with any change of users or roles.
        let is_tied_to_revision = caller.revision != 0;
        if is_tied_to_revision && caller.revision < self.auth.revision() {
            return Err(Error::OldAuthRevision);
        }
        match (user, need) {
            (Some(user), _) if user.has_role(ROOT) || Rights::of(self, user).has(need) => Ok(()),
            // A trusted certificate is enough for this, as in etcd.
            (None, Need::User) => Ok(()),
            (None, Need::Root | Need::Named(_) | Need::Role(_)) => Err(Error::UserNotFound),
            _ => Err(Error::PermissionDenied),
        }
    }
}

/// The permissions of a user without the role `root`.
struct Rights<'a> {
    state: &'a State,
    user: &'a User,
    /// Those of all its roles, sorted by key.
    permissions: Vec<&'a Permission>,
}

impl<'a> Rights<'a> {
    fn of(state: &'a State, user: &'a User) -> Rights<'a> {
        let roles = user.roles.iter().filter_map(|name| state.auth.roles.get(name));
        let mut permissions = Vec::from_iter(roles.flat_map(|role| &role.permissions));
        permissions.sort_by_key(|permission| &permission.key);
        Rights { state, user, permissions }
    }

    fn has(&self, need: Need) -> bool {
        match need {
            Need::Nothing | Need::User => true,
            Need::Root => false,
            Need::Named(name) => self.user.name == name,
            Need::Role(role) => self.user.has_role(role),
            Need::Keys(request) => self.allows(request, &mut Vec::new()),
            Need::Read(key, end) => self.covers(READ, key, end),
            Need::ReadLease(id) => self.covers_lease(READ, id),
            Need::WriteLease(id) => self.covers_lease(WRITE, id),
            Need::ReadLeases => {
                self.state.leases.iter().all(|lease| self.covers_lease(READ, lease.id))
            }
        }
    }

    /// Whether every branch of `request` is allowed. `checked_leases` grows on the way.
    fn allows(&self, request: &Request, checked_leases: &mut Vec<i64>) -> bool {
        let may_write = |key, end, returns_old: bool| {
            self.covers(WRITE, key, end) && (!returns_old || self.covers(READ, key, end))
        };
        match request {
            Request::Range(range) => self.covers(READ, &range.key, &range.range_end),
            Request::Put(put) => {
                may_write(&put.key, &[], put.prev_kv) && self.may_attach(put.lease, checked_leases)
            }
            Request::DeleteRange(delete) => {
                may_write(&delete.key, &delete.range_end, delete.prev_kv)
            }
            Request::Txn(txn) => {
                txn.compare.iter().all(|one| self.covers(READ, &one.key, &one.range_end))
                    && txn.operations().all(|request| self.allows(request, checked_leases))
            }
        }
    }

    /// Whether the user may attach a key to the lease `id`. A key on another user's lease would
    /// keep that user from revoking it. A lease may have many keys, so it is checked only once.
    fn may_attach(&self, id: i64, checked_leases: &mut Vec<i64>) -> bool {
        let has_no_lease = id == 0;
        if has_no_lease || checked_leases.contains(&id) {
            return true;
        }
        checked_leases.push(id);
        self.covers_lease(WRITE, id)
    }

    fn covers_lease(&self, kind: i32, id: i64) -> bool {
        self.state.keys.of_lease(id, &[]).all(|key| self.covers(kind, key, &[]))
    }

    /// Whether the permissions of this kind together leave no gap in the range.
    fn covers(&self, kind: i32, key: &[u8], end: &[u8]) -> bool {
        // All keys of the range before this one are covered.
        let mut next = key.to_vec();
        let is_of_kind = |given: &&&Permission| given.kind == kind || given.kind == READ_WRITE;
        for given in self.permissions.iter().filter(is_of_kind) {
            if !in_range(&next, &given.key, &given.range_end) {
                continue;
            }
            next = match &given.range_end[..] {
                [0] => return true,
                // The key that follows a single key has one more zero byte.
                [] => [&given.key, &[0][..]].concat(),
                range_end => range_end.to_vec(),
            };
            if !in_range(&next, key, end) {
                return true;
            }
        }
        false
    }
}
