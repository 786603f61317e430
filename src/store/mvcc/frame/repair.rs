//! The messages with which members repair each other's values (rule R61).

use prost::Message;

use crate::api::Bytes;
use crate::values::Version;

/// A version whose value the sender cannot read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Wanted {
    /// Its key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// Its revision.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// Its digest. One transaction can make several versions of a key.
    #[prost(fixed64, tag = "3")]
    pub digest: u64,
}

impl Wanted {
    pub(crate) fn of(version: &Version) -> Wanted {
        let key = Bytes::copy_from_slice(version.key());
        Wanted { key, revision: version.revision(), digest: version.digest() }
    }
}

/// A request for copies of values.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Fetch {
    /// The number that the answer repeats.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The versions.
    #[prost(message, repeated, tag = "2")]
    pub wanted: Vec<Wanted>,
}

/// The value of a [`Wanted`] version.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Copy {
    /// The version's revision.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Its digest.
    #[prost(fixed64, tag = "2")]
    pub digest: u64,
    /// Its value.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The answer to a [`Fetch`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Copies {
    /// The number of the request.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The last entry that the sender had applied when it looked.
    #[prost(uint64, tag = "2")]
    pub applied: u64,
    /// The values that it has.
    #[prost(message, repeated, tag = "3")]
    pub copies: Vec<Copy>,
}
