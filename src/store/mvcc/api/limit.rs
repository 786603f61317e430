//! Limits by prefix. This service is Laconic's own, and not part of etcd's API.

use prost::Message;
use prost::bytes::Bytes;

/// What a prefix may use. A 0 means no limit of that kind, so two remove the limit.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Limit {
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
    #[prost(uint64, tag = "2")]
    pub max_bytes: u64,
    #[prost(uint64, tag = "3")]
    pub writes_per_second: u64,
}

/// A limit, and what its prefix uses.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LimitUse {
    #[prost(message, required, tag = "1")]
    pub limit: Limit,
    /// What the prefix's current and its uncompacted versions cost towards the quota.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// The requests that have put a key under it since the limit was set.
    #[prost(uint64, tag = "3")]
    pub writes: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LimitsResponse {
    #[prost(message, repeated, tag = "1")]
    pub limits: Vec<LimitUse>,
}
