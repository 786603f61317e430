//! Shrinks large values, because the simulator keeps every write in memory.
//!
//! The sizes of values decide how many entries fit into an append, and when a lagging follower gets
//! them. So all limits and bandwidths shrink by the same factor, and the cluster behaves the same.

use laconic_mvcc::api::{self, LeaseGrantRequest, PutRequest};
use laconic_mvcc::command::Write;
use laconic_mvcc::node::Settings;
use laconic_raft::MemberSet;

use super::load::{Load, Request};
use crate::case::scaled;
use crate::judge::Call;
use crate::workload::{get, renewal};

/// The mean write shrinks to about this size.
const USUAL_BYTES: u64 = 1_024;
/// The core's limit on an append cannot shrink by more.
const MAX_FACTOR: u64 = 60;
/// The size of a put without its key and value, plus the size of the key that a replay uses.
const PUT_OVERHEAD_BYTES: u64 = 12;
/// The lease that all renewals are for. It outlasts any replay.
pub(super) const LEASE: LeaseGrantRequest = LeaseGrantRequest { id: 1, ttl: 1_000_000 };

/// The factor by which a replay shrinks all sizes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scale(pub u64);

/// A key below a prefix that only these `watchers` watch.
pub(super) fn key_for(watchers: MemberSet) -> String {
    let bits: u32 = watchers.iter().map(|member| 1 << member.rank()).sum();
    format!("{bits}/k")
}

impl Scale {
    pub fn of(load: &Load) -> Scale {
        let mean = load.write_sizes().sum::<u64>() / load.write_sizes().count().max(1) as u64;
        Scale((mean / USUAL_BYTES).clamp(1, MAX_FACTOR))
    }

    pub fn settings(self, settings: &Settings) -> Settings {
        let delayed_sync_bytes = settings.delayed_sync_bytes / self.0;
        Settings { delayed_sync_bytes, ..scaled(settings.clone(), self.0) }
    }

    /// The size of the value that stands for `request`. It is rounded up, so that two values of
    /// 30,000 bytes still fill a batch of 60,000.
    fn value_bytes(self, request: Request) -> u64 {
        request.write_bytes().unwrap_or(0).div_ceil(self.0).saturating_sub(PUT_OVERHEAD_BYTES)
    }

    /// By how many bytes `request` shrinks.
    pub fn lacking(self, request: Request) -> u64 {
        let bytes = request.write_bytes().unwrap_or(0);
        bytes.saturating_sub(PUT_OVERHEAD_BYTES + self.value_bytes(request))
    }

    /// How much time and memory `request` takes in the simulator. A usual request counts as 1.
    pub fn work(self, request: Request) -> u64 {
        (self.value_bytes(request) / USUAL_BYTES).max(1)
    }

    pub fn call(self, request: Request) -> Call {
        match request {
            Request::Write { watchers, .. } => {
                let key = key_for(watchers).into();
                let value = vec![b'v'; self.value_bytes(request) as usize].into();
                let put = PutRequest { key, value, ..PutRequest::default() };
                Call::Write(Write::Keys(api::Request::Put(put).into()))
            }
            Request::Read => get(),
            Request::Renewal { has_users } => renewal(LEASE.id, has_users),
        }
    }
}
