//! The messages with which members repair each other's values (rule R61).

use prost::Message;

use crate::api::Bytes;
use crate::values::Version;

/// A key version whose value the sender cannot read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DamagedVersion {
    /// The version's key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The version's revision.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// The version's digest. One transaction can make several versions of a key.
    #[prost(fixed64, tag = "3")]
    pub digest: u64,
}

impl DamagedVersion {
    pub(crate) fn of(version: &Version) -> DamagedVersion {
        let key = Bytes::copy_from_slice(version.key());
        DamagedVersion { key, revision: version.revision(), digest: version.digest() }
    }
}

/// A request for copies of values.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FetchRequest {
    /// The number of this request, which the response repeats.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The key versions whose values are requested.
    #[prost(message, repeated, tag = "2")]
    pub versions: Vec<DamagedVersion>,
}

/// An intact copy of the value of a [`DamagedVersion`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ValueCopy {
    /// The version's revision.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The version's digest.
    #[prost(fixed64, tag = "2")]
    pub digest: u64,
    /// The version's value.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The answer to a [`FetchRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FetchResponse {
    /// The number of the request.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The sender's applied index when it looked up the values.
    #[prost(uint64, tag = "2")]
    pub applied_index: u64,
    /// The requested values that the sender could read.
    #[prost(message, repeated, tag = "3")]
    pub copies: Vec<ValueCopy>,
}
