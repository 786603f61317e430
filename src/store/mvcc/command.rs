//! The entries of the store's log.

use laconic_raft::Member;
use prost::{Message, Oneof};

use crate::api::*;
use crate::operation::Operation;

/// The number of a client's request at one member. The first is 1.
pub type RequestId = u64;

/// The number in a command that no client waits for.
pub const NO_REQUEST: RequestId = 0;

/// Identifies the process at which a write's client waits. After a restart a member has other
/// clients, and numbers their requests from 1 again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The member's rank.
    pub member: Member,
    /// The member's incarnation, which counts its starts.
    pub incarnation: u32,
}

/// A log entry. It is stored on disk, so field numbers must never change.
#[derive(Clone, PartialEq, Message)]
pub struct Command {
    /// The rank of the member that answers the client.
    #[prost(uint32, tag = "1")]
    pub origin: u32,
    /// The incarnation (number of the start) of the member that answers the client.
    #[prost(uint32, tag = "2")]
    pub incarnation: u32,
    /// The request's number in that incarnation, or [`NO_REQUEST`].
    #[prost(uint64, tag = "3")]
    pub request: u64,
    /// An index that the proposing member had applied.
    #[prost(uint64, tag = "4")]
    pub seen_index: u64,
    /// The digest of the proposing member's state at `seen_index`. Every member compares the digest
    /// with its own, to detect divergence (rule R51).
    #[prost(fixed64, tag = "5")]
    pub seen_digest: u64,
    /// The change to make.
    #[prost(oneof = "Write", tags = "6, 7, 8, 9, 10, 11, 12, 13, 14, 16, 18, 20, 21")]
    pub write: Option<Write>,
    /// Set if the write is a deeply nested transaction ([`Write::is_deeply_nested`]). Such a write
    /// without this flag was proposed by version 0.1.3, which skipped it.
    #[prost(bool, tag = "17")]
    pub is_deep: bool,
    /// The user that made the request. `None` while authentication is off at the proposing member.
    #[prost(message, optional, boxed, tag = "19")]
    pub caller: Option<Box<Caller>>,
}

impl Command {
    /// Whether the command's client waits at `origin`.
    pub fn is_from(&self, origin: Origin) -> bool {
        self.origin == u32::from(origin.member.0) && self.incarnation == origin.incarnation
    }
}

/// The fields of a [`Command`] that a leader needs before it is applied. Decoding only these skips
/// the keys and values, which would take time on the core's thread. A test keeps the numbers equal.
#[derive(Message)]
pub(crate) struct CommandSummary {
    #[prost(uint32, tag = "2")]
    pub incarnation: u32,
    #[prost(uint64, tag = "3")]
    pub request: u64,
    #[prost(uint64, tag = "4")]
    pub seen_index: u64,
    /// Present for a [`Write::Keys`].
    #[prost(message, optional, tag = "6")]
    pub changes_keys: Option<()>,
    /// The lease of a [`Write::Revoke`].
    #[prost(int64, optional, tag = "9")]
    pub revoked_lease: Option<i64>,
    /// Present for a [`Write::UpdateMember`].
    #[prost(message, optional, tag = "13")]
    pub updates_member: Option<()>,
    /// Present for a [`Write::Auth`].
    #[prost(message, optional, tag = "18")]
    pub changes_users: Option<()>,
}

/// The authenticated identity behind a request. The member that received the request has checked
/// the token or the certificate.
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
    /// Whether the request is a member's own, internal one. Such a request needs no permission.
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

/// A change of users or roles. The change holds the hash of a password, never the password.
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
    /// Deletes a lease and its keys, because the leader saw it run out (rule R50).
    #[prost(message, tag = "10")]
    Expire(Lease),
    /// Lists, raises or clears alarms.
    #[prost(message, tag = "11")]
    Alarm(AlarmRequest),
    /// Adds a member with the given ID.
    #[prost(message, tag = "12")]
    AddMember(MemberInfo),
    /// Sets a member's peer URLs if any are given, and otherwise its name and client URLs.
    #[prost(message, tag = "13")]
    UpdateMember(MemberInfo),
    /// Removes the member with this ID.
    #[prost(uint64, tag = "14")]
    RemoveMember(u64),
    /// Makes the learner with this ID a voter.
    #[prost(uint64, tag = "16")]
    PromoteMember(u64),
    /// Changes users or roles.
    #[prost(message, tag = "18")]
    Auth(AuthWrite),
    /// Sets or removes the limit of a prefix.
    #[prost(message, tag = "20")]
    Limit(Limit),
    /// From this entry on, each prefix at its quota may take some extra bytes, its overdraft
    /// (rule R86). Earlier entries are replayed without an overdraft, as the members of that time
    /// applied them.
    #[prost(message, tag = "21")]
    BeginOverdraft(()),
}

/// A granted lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Lease {
    /// The lease's ID.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The lease's time to live, in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// The log index of the lease's grant. The index distinguishes leases that reuse an ID.
    #[prost(uint64, tag = "3")]
    pub granted: u64,
}

impl Write {
    /// The operation under which this write is counted, and its first key.
    pub fn summary(&self) -> (Operation, Bytes) {
        let operation = match self {
            Write::Keys(RequestOp { request: Some(request) }) => {
                return (request.operation(), request.first_key().cloned().unwrap_or_default());
            }
            Write::Compact(_) => Operation::Compact,
            Write::Grant(_) => Operation::LeaseGrant,
            Write::Revoke(_) | Write::Expire(_) => Operation::LeaseRevoke,
            _ => Operation::Maintenance,
        };
        (operation, Bytes::new())
    }

    /// The ID of the lease that this write grants or deletes.
    pub const fn lease_id(&self) -> Option<i64> {
        match self {
            Write::Grant(LeaseGrantRequest { id, .. })
            | Write::Expire(Lease { id, .. })
            | Write::Revoke(id) => Some(*id),
            _ => None,
        }
    }

    /// Whether the write is a transaction that members of 0.1.3 cannot decode.
    pub fn is_deeply_nested(&self) -> bool {
        matches!(
            self,
            Write::Keys(RequestOp { request: Some(request) }) if request.is_deeply_nested()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary_of(write: Write) -> CommandSummary {
        let command = Command {
            incarnation: 7,
            request: 8,
            seen_index: 6,
            write: Some(write),
            ..Command::default()
        };
        CommandSummary::decode(&*command.encode_to_vec()).unwrap()
    }

    #[test]
    fn a_summary_has_the_fields_of_its_command() {
        let revocation = summary_of(Write::Revoke(9));
        assert_eq!((revocation.incarnation, revocation.request), (7, 8));
        assert_eq!((revocation.revoked_lease, revocation.updates_member), (Some(9), None));

        let update = summary_of(Write::UpdateMember(MemberInfo { id: 1, ..MemberInfo::default() }));
        assert_eq!((update.revoked_lease, update.updates_member), (None, Some(())));

        assert_eq!(summary_of(AuthChange::Enable(true).into()).changes_users, Some(()));

        let put = summary_of(Write::Keys(Request::Put(PutRequest::default()).into()));
        assert_eq!((put.changes_keys, put.seen_index), (Some(()), 6));

        let other = summary_of(Write::Compact(9));
        assert_eq!((other.changes_users, other.changes_keys), (None, None));
        assert_eq!((other.revoked_lease, other.updates_member), (None, None));
    }
}
