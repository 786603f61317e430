//! The kinds of client operations. The server's statistics are kept by operation, and the doctor
//! uses them for its diagnosis.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Declares each operation beside its name, so that writing and reading a name cannot disagree.
macro_rules! operations {
    ($($(#[$attribute:meta])* $variant:ident = $name:literal,)*) => {
        /// The kind of a client's request. Histories and reports store an operation as its name, so
        /// a name must never change.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        pub enum Operation {
            $($(#[$attribute])* $variant,)*
            /// An operation that only another version of Laconic knows.
            Unknown(UnknownName),
        }

        impl Operation {
            /// The operation's name in files, logs and reports.
            pub fn name(&self) -> &str {
                match self {
                    $(Operation::$variant => $name,)*
                    Operation::Unknown(name) => name.as_str(),
                }
            }

            /// The operation with this `name`.
            pub fn from_name(name: &str) -> Operation {
                match name {
                    $($name => Operation::$variant,)*
                    _ => Operation::Unknown(UnknownName::new(name)),
                }
            }
        }
    };
}

operations! {
    /// Stands for all operations, in a row that counts only by client or by key.
    #[default]
    Any = "",
    /// Reading a key or a range, in one answer or as a stream.
    Range = "range",
    /// Writing a key.
    Put = "put",
    /// Deleting a key or a range.
    Delete = "delete",
    /// A transaction.
    Txn = "txn",
    /// Discarding old revisions.
    Compact = "compact",
    /// A stream of watchers, and the events that it carries.
    Watch = "watch",
    /// Creating a watcher on an open stream.
    NewWatcher = "new watcher",
    /// Creating a lease.
    LeaseGrant = "lease grant",
    /// Ending a lease.
    LeaseRevoke = "lease revoke",
    /// Listing the leases, or asking for the remaining time of a lease.
    LeaseQuery = "lease query",
    /// One renewal of a lease.
    KeepAlive = "keep-alive",
    /// The stream that carries renewals.
    KeepAliveStream = "keep-alive stream",
    /// Any call of the services for locks and elections.
    LockOrElection = "lock or election",
    /// Exchanging a password for a token.
    Login = "login",
    /// Freeing unused space on a member's disk.
    Defragment = "defragment",
    /// Downloading a snapshot.
    Backup = "backup",
    /// Any other call, such as one about members, users or alarms.
    Maintenance = "maintenance",
    /// Opening a connection.
    Connect = "connect",
    /// An HTTP request that is no call of the API.
    Http = "HTTP",
}

impl Operation {
    /// Whether this is a renewal of a lease, or a stream of renewals.
    pub const fn renews_leases(self) -> bool {
        matches!(self, Operation::KeepAlive | Operation::KeepAliveStream)
    }
}

/// Operations sort by name, which is the order that a reader of a table expects.
impl Ord for Operation {
    fn cmp(&self, other: &Operation) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for Operation {
    fn partial_cmp(&self, other: &Operation) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl Serialize for Operation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Operation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Operation, D::Error> {
        String::deserialize(deserializer).map(|name| Operation::from_name(&name))
    }
}

/// The first 30 bytes of the name of an unknown operation. They are stored inline, so that an
/// [`Operation`] is `Copy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UnknownName {
    length: u8,
    bytes: [u8; UnknownName::MAX_BYTES],
}

impl UnknownName {
    const MAX_BYTES: usize = 30;

    fn new(name: &str) -> UnknownName {
        let mut length = name.len().min(UnknownName::MAX_BYTES);
        while !name.is_char_boundary(length) {
            length -= 1;
        }

        let mut bytes = [0; UnknownName::MAX_BYTES];
        bytes[..length].copy_from_slice(&name.as_bytes()[..length]);
        UnknownName { length: length as u8, bytes }
    }

    fn as_str(&self) -> &str {
        std::str::from_utf8(&self.bytes[..self.length.into()]).expect("only whole characters")
    }
}
