//! Repairs the values that are missing in another member's snapshot from this member's own log
//! entries (rule R61).
//!
//! A member gives copies only of the values that it has applied. So the last copy of a value can be
//! in an entry behind a gap in its log, and the snapshot that closes the gap replaces that entry.

use std::collections::BTreeMap;

use laconic_raft::Entry;
use prost::Message;

use crate::api::{Bytes, PutRequest, Request, RequestOp};
use crate::command::{Command, Write};
use crate::values::{DamageTracker, Version};

/// Repairs each value that `damage` wants and that one of `entries` puts. An entry need not be
/// committed, because the version's checksum decides.
pub fn from_entries<'a>(damage: &DamageTracker, entries: impl Iterator<Item = &'a Entry>) {
    let wanted = damage.versions_to_fetch(|_| true);
    let mut by_key: BTreeMap<&[u8], Vec<&Version>> = BTreeMap::new();
    for version in &wanted {
        by_key.entry(version.key()).or_default().push(version);
    }
    for request in entries.filter_map(request_of) {
        for_each_put(&request, &mut |put| {
            for version in by_key.get(&*put.key).into_iter().flatten() {
                damage.repair(version.revision(), version.digest(), put.value.clone());
            }
        });
    }
}

/// The request for keys in `entry`, if it has one.
fn request_of(entry: &Entry) -> Option<Request> {
    let command = Command::decode(Bytes::from_owner(entry.command.clone())).ok()?;
    match command.write? {
        Write::Keys(RequestOp { request }) => request,
        _ => None,
    }
}

fn for_each_put(request: &Request, visit: &mut impl FnMut(&PutRequest)) {
    match request {
        Request::Put(put) => visit(put),
        Request::Txn(txn) => txn.operations().for_each(|inner| for_each_put(inner, visit)),
        Request::Range(_) | Request::DeleteRange(_) => {}
    }
}
