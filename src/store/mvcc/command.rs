//! The entries of the store's log, and the checks that a request must pass to become one.

use std::collections::BTreeSet;

use prost::{Message, Oneof};

use crate::api::*;
use crate::error::Error;

/// A log entry. It is stored on disk, so field numbers must never change.
#[derive(Clone, PartialEq, Message)]
pub struct Command {
    /// The rank of the member that answers the client.
    #[prost(uint32, tag = "1")]
    pub origin: u32,
    /// That member's incarnation.
    #[prost(uint32, tag = "2")]
    pub incarnation: u32,
    /// The request's number in that incarnation.
    #[prost(uint64, tag = "3")]
    pub request: u64,
    /// An index that the origin had applied.
    #[prost(uint64, tag = "4")]
    pub seen_index: u64,
    /// The digest of its state at that index. Every member compares it with its own (rule R51).
    #[prost(fixed64, tag = "5")]
    pub seen_digest: u64,
    /// The change to make.
    #[prost(oneof = "Write", tags = "6, 7, 8, 9, 10, 11, 12, 13, 14, 16, 18")]
    pub write: Option<Write>,
    /// Set if [`Write::is_deep`]. Without it, such a write is from `3281029`, which skipped it.
    #[prost(bool, tag = "17")]
    pub is_deep: bool,
    /// Who asked for it; `None` while authentication is off at the origin.
    #[prost(message, optional, boxed, tag = "19")]
    pub caller: Option<Box<Caller>>,
}

/// Who makes a request. The member that received it has checked the token or the certificate.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Caller {
    /// The user's name.
    #[prost(string, tag = "1")]
    pub user: String,
    /// If not 0, the token is valid only while [`User::password_id`] has this value.
    #[prost(fixed64, tag = "2")]
    pub password_id: u64,
    /// If not 0, the token is valid only up to this auth revision.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Whether a member makes the request for itself. It needs no permission.
    #[prost(bool, tag = "4")]
    pub is_member: bool,
}

/// An [`AuthChange`] as a message.
#[derive(Clone, PartialEq, Message)]
pub struct AuthWrite {
    /// The change.
    #[prost(oneof = "AuthChange", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub change: Option<AuthChange>,
}

/// A change of users or roles. It holds the hash of a password, never the password.
#[derive(Clone, PartialEq, Oneof)]
pub enum AuthChange {
    /// Turns authentication on or off.
    #[prost(bool, tag = "1")]
    Enable(bool),
    /// Adds a user without roles.
    #[prost(message, tag = "2")]
    AddUser(User),
    /// Deletes the user with this name.
    #[prost(string, tag = "3")]
    DeleteUser(String),
    /// Sets the password of the user with the given name.
    #[prost(message, tag = "4")]
    SetPassword(User),
    /// Gives a user a role.
    #[prost(message, tag = "5")]
    GrantRole(UserRoleRequest),
    /// Takes a role from a user.
    #[prost(message, tag = "6")]
    RevokeRole(UserRoleRequest),
    /// Adds a role with this name.
    #[prost(string, tag = "7")]
    AddRole(String),
    /// Deletes the role with this name, and takes it from all users.
    #[prost(string, tag = "8")]
    DeleteRole(String),
    /// Adds a permission to a role, or replaces the one for the same range.
    #[prost(message, tag = "9")]
    GrantPermission(GrantPermissionRequest),
    /// Takes a permission from a role.
    #[prost(message, tag = "10")]
    RevokePermission(RevokePermissionRequest),
    /// Sets the key that signs simple tokens, unless there is one.
    #[prost(bytes = "bytes", tag = "11")]
    TokenKey(Bytes),
}

impl From<AuthChange> for Write {
    fn from(change: AuthChange) -> Write {
        Write::Auth(AuthWrite { change: Some(change) })
    }
}

/// A change of the state.
#[derive(Clone, PartialEq, Oneof)]
pub enum Write {
    /// A put, a deletion or a transaction.
    #[prost(message, tag = "6")]
    Keys(RequestOp),
    /// Drops the history before a revision.
    #[prost(int64, tag = "7")]
    Compact(i64),
    /// Creates a lease with the given ID.
    #[prost(message, tag = "8")]
    Grant(LeaseGrantRequest),
    /// Deletes a lease and its keys.
    #[prost(int64, tag = "9")]
    Revoke(i64),
    /// The same, because the leader saw the lease run out (rule R50).
    #[prost(message, tag = "10")]
    Expire(Lease),
    /// Lists, raises or clears alarms.
    #[prost(message, tag = "11")]
    Alarm(AlarmRequest),
    /// Adds a member with the given ID.
    #[prost(message, tag = "12")]
    AddMember(Member),
    /// Sets a member's peer URLs if any are given, and otherwise its name and client URLs.
    #[prost(message, tag = "13")]
    UpdateMember(Member),
    /// Removes the member with this ID.
    #[prost(uint64, tag = "14")]
    RemoveMember(u64),
    /// Makes the learner with this ID a voter.
    #[prost(uint64, tag = "16")]
    PromoteMember(u64),
    /// Changes users or roles.
    #[prost(message, tag = "18")]
    Auth(AuthWrite),
}

/// A granted lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Lease {
    /// Its ID.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Its time to live, in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// The index of its grant. It distinguishes leases that reuse an ID.
    #[prost(uint64, tag = "3")]
    pub granted: u64,
}

impl Write {
    /// Its operation in a word, and its first key.
    pub fn summary(&self) -> (&'static str, Bytes) {
        let operation = match self {
            Write::Keys(RequestOp { request: Some(request) }) => {
                return (request.operation(), request.first_key().cloned().unwrap_or_default());
            }
            Write::Compact(_) => "compact",
            Write::Grant(_) => "lease grant",
            Write::Revoke(_) | Write::Expire(_) => "lease revoke",
            _ => "maintenance",
        };
        (operation, Bytes::new())
    }

    /// See [`Request::is_deep`].
    pub fn is_deep(&self) -> bool {
        matches!(self, Write::Keys(RequestOp { request: Some(request) }) if request.is_deep())
    }
}

impl From<Request> for RequestOp {
    fn from(request: Request) -> RequestOp {
        RequestOp { request: Some(request) }
    }
}

impl Request {
    /// Its operation in a word.
    pub const fn operation(&self) -> &'static str {
        match self {
            Request::Range(_) => "range",
            Request::Put(_) => "put",
            Request::DeleteRange(_) => "delete",
            Request::Txn(_) => "txn",
        }
    }

    /// The first key of its operations, or else of its comparisons.
    pub fn first_key(&self) -> Option<&Bytes> {
        match self {
            Request::Range(RangeRequest { key, .. })
            | Request::Put(PutRequest { key, .. })
            | Request::DeleteRange(DeleteRangeRequest { key, .. }) => Some(key),
            Request::Txn(txn) => {
                let mut all = txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
                all.find_map(Request::first_key).or(txn.compare.first().map(|one| &one.key))
            }
        }
    }

    /// Whether this request, or any in its branches, satisfies `test`.
    pub fn any(&self, test: impl Fn(&Request) -> bool + Copy) -> bool {
        let Request::Txn(txn) = self else { return test(self) };
        txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request).any(|op| op.any(test))
    }

    /// Whether it may look at many keys.
    pub fn has_wide_read(&self) -> bool {
        match self {
            Request::Range(range) => !range.range_end.is_empty(),
            Request::Txn(txn) => {
                let mut requests =
                    txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
                txn.compare.iter().any(|compare| !compare.range_end.is_empty())
                    || requests.any(Request::has_wide_read)
            }
            Request::Put(_) | Request::DeleteRange(_) => false,
        }
    }

    /// Whether it may delete many keys.
    pub fn has_wide_delete(&self) -> bool {
        self.any(|it| matches!(it, Request::DeleteRange(delete) if !delete.range_end.is_empty()))
    }

    /// Whether it may add data.
    pub fn has_put(&self) -> bool {
        self.any(|request| matches!(request, Request::Put(_)))
    }

    /// Makes the checks that do not depend on the state.
    ///
    /// # Errors
    /// The first error, in etcd's order.
    pub fn check(&self, max_ops: usize) -> Result<(), Error> {
        self.check_fields(max_ops, MAX_TXN_DEPTH)?;
        self.written().map(drop)
    }

    fn check_fields(&self, max_ops: usize, max_depth: usize) -> Result<(), Error> {
        let fail_if = |is_wrong, error| if is_wrong { Err(error) } else { Ok(()) };
        match self {
            Request::Range(range) => {
                fail_if(range.key.is_empty(), Error::EmptyKey)?;
                let is_known = (0..=sort_order::DESCEND).contains(&range.sort_order)
                    && (0..=sort_target::VALUE).contains(&range.sort_target);
                fail_if(!is_known, Error::InvalidSort)
            }
            Request::Put(put) => {
                fail_if(put.key.is_empty(), Error::EmptyKey)?;
                fail_if(put.ignore_value && !put.value.is_empty(), Error::ValueProvided)?;
                fail_if(put.ignore_lease && put.lease != 0, Error::LeaseProvided)
            }
            Request::DeleteRange(delete) => fail_if(delete.key.is_empty(), Error::EmptyKey),
            Request::Txn(txn) => {
                let ops = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
                let left = max_ops.checked_sub(ops).ok_or(Error::TooManyOps)?;
                let deeper = max_depth.checked_sub(1).ok_or(Error::TooManyOps)?;
                fail_if(txn.compare.iter().any(|compare| compare.key.is_empty()), Error::EmptyKey)?;
                let mut all = txn.success.iter().chain(&txn.failure);
                all.try_for_each(|op| {
                    op.request.as_ref().ok_or(Error::KeyNotFound)?.check_fields(left, deeper)
                })
            }
        }
    }

    /// The keys that the request may write. Fails if one branch could write a key twice.
    fn written(&self) -> Result<Written<'_>, Error> {
        let mut written = Written::default();
        match self {
            Request::Range(_) => {}
            Request::Put(put) => drop(written.puts.insert(&put.key)),
            Request::DeleteRange(delete) => written.deletes.push(delete),
            Request::Txn(txn) => {
                for ops in [&txn.success, &txn.failure] {
                    // Like etcd, compare puts only with the deletions before them in this order.
                    let mut ops: Vec<&Request> = ops.iter().flat_map(|op| &op.request).collect();
                    ops.sort_by_key(|op| {
                        (matches!(op, Request::Put(_)), matches!(op, Request::Txn(_)))
                    });
                    let mut branch = Written::default();
                    for op in ops {
                        let next = op.written()?;
                        if next.puts.iter().any(|key| branch.contains(key)) {
                            return Err(Error::DuplicateKey);
                        }
                        branch.extend(next);
                    }
                    written.extend(branch);
                }
            }
        }
        Ok(written)
    }
}

#[derive(Default)]
struct Written<'a> {
    puts: BTreeSet<&'a Bytes>,
    deletes: Vec<&'a DeleteRangeRequest>,
}

impl Written<'_> {
    /// As in etcd, a deletion without an upper end conflicts with no put.
    fn contains(&self, key: &Bytes) -> bool {
        let covers = |delete: &&DeleteRangeRequest| {
            if delete.range_end.is_empty() {
                delete.key == key
            } else {
                (&delete.key..&delete.range_end).contains(&key)
            }
        };
        self.puts.contains(key) || self.deletes.iter().any(covers)
    }

    fn extend(&mut self, other: Self) {
        self.puts.extend(other.puts);
        self.deletes.extend(other.deletes);
    }
}
