//! The one check of permissions. It denies whatever no role allows.
//!
//! A read is checked against the state that answers it, and a write against the state in which it
//! applies. So no request can slip past a revocation that was acknowledged before it began
//! (rule R63).

use std::cell::Cell;
use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

use crate::api::{Request, User};
use crate::command::{Caller, Write};
use crate::error::Error;
use crate::key_range::RangeEnd;
use crate::state::{Access, Auth, ROOT, State, UserPermissions, in_range};

/// A permission check counts as quick if it needs at most this many searches in the user's
/// permissions. The largest usual transaction needs fewer.
const MAX_QUICK_CHECK_STEPS: u64 = 1_000;

/// The permission that a request needs while authentication is on. The role `root` has every
/// permission.
#[derive(Clone, Copy)]
pub enum RequiredPermission<'a> {
    /// Nothing, not even a user.
    Nothing,
    /// Any user.
    User,
    /// The role `root`.
    Root,
    /// The caller must be the user with this name.
    OwnUser(&'a str),
    /// The caller must have the role with this name.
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
    /// The permission that the write's caller needs.
    pub fn permission(&self) -> RequiredPermission<'_> {
        match self {
            Write::Keys(op) => {
                op.request.as_ref().map_or(RequiredPermission::Root, RequiredPermission::Keys)
            }
            Write::Grant(_) => RequiredPermission::User,
            Write::Revoke(id) => RequiredPermission::WriteLease(*id),
            // No client can ask for this.
            Write::Expire(_) => RequiredPermission::Nothing,
            _ => RequiredPermission::Root,
        }
    }
}

impl User {
    /// A hash that changes with the password, and is never 0. The password's salt keeps the hash
    /// from revealing anything.
    pub fn password_id(&self) -> u64 {
        xxh3_64(&self.password).max(1)
    }
}

impl Auth {
    /// The caller to name in a member's own writes. While authentication is off, entries name no
    /// caller.
    pub fn internal_caller(&self) -> Option<Caller> {
        self.is_enabled.then(|| Caller { is_member: true, ..Caller::default() })
    }
}

impl State {
    /// Checks that `caller` has what a request needs. `None` is a client without a name.
    ///
    /// # Errors
    /// As in etcd.
    #[inline]
    pub fn authorize(
        &self,
        caller: Option<&Caller>,
        need: RequiredPermission,
    ) -> Result<(), Error> {
        let Some(user) = self.user_to_check(caller, need)? else { return Ok(()) };
        let known = self.auth.cached_permissions(user);
        let coverage = known.unwrap_or_else(|| self.auth.compute_permissions(user));
        PermissionCheck::new(self, coverage, u64::MAX).check_permission(need)
    }

    /// The result of [`State::authorize`], if the check takes little time (rule R69). Returns
    /// `None` for a user's first request after a change of users or roles, or for keys that need
    /// very many different permissions.
    pub fn authorize_if_quick(
        &self,
        caller: Option<&Caller>,
        need: RequiredPermission,
    ) -> Option<Result<(), Error>> {
        let user = match self.user_to_check(caller, need) {
            Ok(Some(user)) => user,
            Ok(None) => return Some(Ok(())),
            Err(error) => return Some(Err(error)),
        };
        let rights =
            PermissionCheck::new(self, self.auth.cached_permissions(user)?, MAX_QUICK_CHECK_STEPS);
        let verdict = rights.check_permission(need);
        (rights.steps_left.get() > 0).then_some(verdict)
    }

    /// Validates the identity of `caller`. Returns its user if the decision depends on that user's
    /// permissions.
    #[inline]
    fn user_to_check(
        &self,
        caller: Option<&Caller>,
        need: RequiredPermission,
    ) -> Result<Option<&User>, Error> {
        let is_member = caller.is_some_and(|caller| caller.is_member);
        if !self.auth.is_enabled || matches!(need, RequiredPermission::Nothing) || is_member {
            return Ok(None);
        }
        let caller = caller.filter(|caller| !caller.user.is_empty()).ok_or(Error::UserEmpty)?;
        let user = self.auth.users.get(&caller.user);
        // A simple token becomes invalid when the user's password changes.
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
            // As in etcd, a trusted certificate satisfies "any user" even if no user has its name.
            (_, RequiredPermission::User) => Ok(None),
            (Some(user), _) if user.has_role(ROOT) => Ok(None),
            (Some(user), RequiredPermission::OwnUser(name)) if user.name == name => Ok(None),
            (Some(user), RequiredPermission::Role(role)) if user.has_role(role) => Ok(None),
            (
                Some(_),
                RequiredPermission::Root
                | RequiredPermission::OwnUser(_)
                | RequiredPermission::Role(_),
            ) => Err(Error::PermissionDenied),
            (Some(user), _) => Ok(Some(user)),
            (
                None,
                RequiredPermission::Root
                | RequiredPermission::OwnUser(_)
                | RequiredPermission::Role(_),
            ) => Err(Error::UserNotFound),
            (None, _) => Err(Error::PermissionDenied),
        }
    }
}

/// One check of the permissions of a user without the role `root`.
struct PermissionCheck<'a> {
    state: &'a State,
    coverage: UserPermissions,
    /// How many more searches the check may make. When none is left, it denies everything.
    steps_left: Cell<u64>,
}

impl<'a> PermissionCheck<'a> {
    const fn new(state: &'a State, coverage: UserPermissions, steps: u64) -> PermissionCheck<'a> {
        PermissionCheck { state, coverage, steps_left: Cell::new(steps) }
    }

    /// Uses up one step. Returns whether there was one.
    fn take_step(&self) -> bool {
        let left = self.steps_left.get();
        self.steps_left.set(left.saturating_sub(1));
        left > 0
    }

    fn check_permission(&self, need: RequiredPermission) -> Result<(), Error> {
        let is_allowed = match need {
            RequiredPermission::Nothing
            | RequiredPermission::User
            | RequiredPermission::Root
            | RequiredPermission::OwnUser(_)
            | RequiredPermission::Role(_) => {
                unreachable!("only a need for keys depends on permissions")
            }
            RequiredPermission::Keys(request) => self.allows(request, &mut BTreeSet::new()),
            RequiredPermission::Read(key, end) => self.covers(Access::Read, key, end),
            RequiredPermission::ReadLease(id) => self.covers_lease(Access::Read, id),
            RequiredPermission::WriteLease(id) => self.covers_lease(Access::Write, id),
            RequiredPermission::ReadLeases => {
                self.state.leases.iter().all(|lease| self.covers_lease(Access::Read, lease.id))
            }
        };
        if is_allowed { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// Whether every branch of `request` is allowed. `checked_leases` grows on the way.
    fn allows(&self, request: &Request, checked_leases: &mut BTreeSet<i64>) -> bool {
        let may_read = |key, end| self.covers(Access::Read, key, end);
        let may_write = |key, end, returns_old: bool| {
            self.covers(Access::Write, key, end) && (!returns_old || may_read(key, end))
        };
        match request {
            Request::Range(range) => may_read(&range.key, &range.range_end),
            Request::Put(put) => {
                may_write(&put.key, &[], put.prev_kv) && self.may_attach(put.lease, checked_leases)
            }
            Request::DeleteRange(delete) => {
                may_write(&delete.key, &delete.range_end, delete.prev_kv)
            }
            Request::Txn(txn) => {
                txn.compare.iter().all(|one| may_read(&one.key, &one.range_end))
                    && txn.operations().all(|request| self.allows(request, checked_leases))
            }
        }
    }

    /// Whether the user may attach a key to the lease `id`. A key on another user's lease would
    /// keep that user from revoking it. A lease may have many keys, so it is checked only once.
    fn may_attach(&self, id: i64, checked_leases: &mut BTreeSet<i64>) -> bool {
        let has_no_lease = id == 0;
        if has_no_lease || !checked_leases.insert(id) {
            return true;
        }
        self.covers_lease(Access::Write, id)
    }

    /// Whether all keys of a lease are allowed. It looks at one key in each allowed range.
    fn covers_lease(&self, access: Access, id: i64) -> bool {
        // All keys of the lease before this one are allowed.
        let mut next: &[u8] = &[];
        while self.take_step() {
            let Some(key) = self.state.keys.keys_of_lease(id, next).next() else { return true };
            match self.coverage.allowed_range_end(access, key) {
                None => return false,
                Some(RangeEnd::Unbounded) => return true,
                Some(RangeEnd::Before(end)) => next = end,
            }
        }
        false
    }

    /// Whether the user's permissions together leave no gap in the range.
    fn covers(&self, access: Access, key: &[u8], end: &[u8]) -> bool {
        // All keys of the range before this one are allowed.
        let mut next = key;
        while self.take_step() {
            match self.coverage.allowed_range_end(access, next) {
                None => return false,
                Some(RangeEnd::Before(reached)) if in_range(reached, key, end) => next = reached,
                Some(_) => return true,
            }
        }
        false
    }
}
