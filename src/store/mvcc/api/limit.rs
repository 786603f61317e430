//! Limits by prefix. This service is Laconic's own, and not part of etcd's API.

use prost::Message;
use prost::bytes::Bytes;

/// The quota and the write rate limit of a key prefix. 0 means no limit of that kind, and setting
/// both to 0 removes the limit.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Limit {
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
    #[prost(uint64, tag = "2")]
    pub max_bytes: u64,
    #[prost(uint64, tag = "3")]
    pub writes_per_second: u64,
}

/// The limit of a key prefix, with the prefix's current usage.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LimitUse {
    #[prost(message, required, tag = "1")]
    pub limit: Limit,
    /// The bytes that the prefix's current and uncompacted versions count towards the quota.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// How many requests have put a key under the prefix since the limit was set.
    #[prost(uint64, tag = "3")]
    pub writes: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LimitsResponse {
    #[prost(message, repeated, tag = "1")]
    pub limits: Vec<LimitUse>,
}
