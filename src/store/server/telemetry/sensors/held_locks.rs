//! Finds the locks that stay with one holder while others wait.
//!
//! A lock is only a convention: each candidate puts an empty key `NAME/LEASE`, and the oldest one
//! holds it. Any other key under `NAME/` takes a place in the queue too.
//! The state has the queue, and only the candidate's member knows which client it is.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use laconic_history::HeldLock;
use laconic_history::counts::{printable, printable_in_full};
use laconic_mvcc::api::{Bytes, Request};
use laconic_mvcc::state::{Keys, State, Version};
use laconic_raft::Micros;

use crate::tasks::locked;

/// Limits that bound the memory, and the work in each second.
const MAX_CANDIDATES: usize = 256;
const MAX_KEY_BYTES: usize = 512;
const MAX_QUEUE: usize = 1_000;
/// After a restart, the member looks for locks in this many leases, and in this many keys of each.
const MAX_ADOPTED_LEASES: usize = 10_000;
const MAX_ADOPTED_KEYS: usize = 4;
/// A wait for a lock is reported from this length on. Shorter waits are normal.
const LONG_WAIT: Micros = Micros::from_seconds(5);

struct Candidate {
    client: Arc<str>,
    /// Since when this candidate has held the lock while others wait, or has itself waited behind a
    /// stray key (one under the lock's name that belongs to no candidate).
    blocks_since: Option<Micros>,
}

/// The candidates among this member's clients, by their keys.
#[derive(Default)]
pub struct Locks(Mutex<BTreeMap<Bytes, Candidate>>);

/// The name of the lock, with its slash, if `key` is that of a candidate with this `lease`.
pub fn lock_of(key: &[u8], lease: i64) -> Option<&[u8]> {
    let name = (lease != 0).then(|| key.strip_suffix(format!("{lease:x}").as_bytes()))??;
    name.ends_with(b"/").then_some(name)
}

/// The key of `request`, if that asks for a lock. A candidate of an election has a value, and its
/// rivals wait on purpose.
pub fn candidate_key(request: &Request) -> Option<Bytes> {
    let is_candidate = |part: &Request| match part {
        Request::Put(put) => put.value.is_empty() && lock_of(&put.key, put.lease).is_some(),
        _ => false,
    };
    let key = request.first_key().filter(|key| key.len() <= MAX_KEY_BYTES)?;
    // Copy the key, because a slice would keep the connection's whole read buffer alive.
    request.any(is_candidate).then(|| Bytes::copy_from_slice(key))
}

/// The key that holds the lock `name`, and how many wait.
fn holder_and_waiter_count<'a>(keys: &'a Keys, name: &[u8]) -> Option<(&'a Version, u64)> {
    let end = [&name[..name.len() - 1], b"0"].concat();
    let all = Vec::from_iter(keys.range(name, &end, keys.revision()).take(MAX_QUEUE));
    let first = keys.get(all.iter().min_by_key(|version| version.create_revision())?.key())?;
    let waiting = all.iter().filter(|version| version.create_revision() > first.create_revision());
    let candidates = waiting.filter(|version| lock_of(version.key(), version.lease()).is_some());
    Some((first, candidates.count() as u64))
}

impl Locks {
    /// Records that the client `who` has put this `key` to queue for a lock.
    pub fn add(&self, key: Bytes, who: Arc<str>) {
        let mut candidates = locked(&self.0);
        // Candidates that were found after a restart have no known client. They may fill only half
        // of the table, to leave room for this member's own clients.
        let room = if who.is_empty() { MAX_CANDIDATES / 2 } else { MAX_CANDIDATES };
        if candidates.len() < room {
            candidates.entry(key).or_insert(Candidate { client: who, blocks_since: None });
        }
    }

    /// Adds the candidates in `state`, whose clients a restart has made unknown.
    pub fn add_existing_candidates(&self, state: &State) {
        for lease in state.leases.iter().take(MAX_ADOPTED_LEASES) {
            for key in state.keys.keys_of_lease(lease.id, &[]).take(MAX_ADOPTED_KEYS) {
                let is_empty = state.keys.get(key).is_some_and(|it| it.has_value(b""));
                if is_empty && key.len() <= MAX_KEY_BYTES && lock_of(key, lease.id).is_some() {
                    self.add(Bytes::copy_from_slice(key), Arc::default());
                }
            }
        }
    }

    /// The locks for which clients have waited long. Call it once a second.
    pub fn snapshot(&self, now: Micros, latest: impl FnOnce() -> Keys) -> Vec<HeldLock> {
        // Take the candidates out of the lock, so that no client waits for the searches below.
        let mut candidates = std::mem::take(&mut *locked(&self.0));
        // Read the keys only now. An earlier view could lack a candidate, which would then be
        // forgotten.
        let keys = &latest();
        let mut queues = BTreeMap::new();
        let mut found = Vec::new();
        candidates.retain(|key, Candidate { client: who, blocks_since }| {
            let Some(version) = keys.get(key) else { return false };
            let Some(name) = lock_of(key, version.lease()) else { return false };
            let queue =
                *queues.entry(name.to_vec()).or_insert_with(|| holder_and_waiter_count(keys, name));
            let Some((holder, waiters)) = queue else { return false };
            let lease = holder.lease();
            // A stray key is under the lock's name, but belongs to no candidate. No member tracks
            // such a key, so the candidates that wait behind it report it.
            let is_stray = lock_of(holder.key(), lease).is_none();
            let blocks = (is_stray || holder.key() == version.key()) && waiters > 0;
            *blocks_since = blocks.then(|| blocks_since.unwrap_or(now));
            let waited_us = now.since(blocks_since.unwrap_or(now)).0;
            if waited_us >= LONG_WAIT.0 {
                let (who, stray_key) = if is_stray {
                    (
                        String::new(),
                        printable_in_full(&holder.key()[..holder.key().len().min(MAX_KEY_BYTES)]),
                    )
                } else {
                    (printable(who.as_bytes()), String::new())
                };
                let what = printable(name);
                HeldLock { who, what, lease, stray_key, waiters, waited_us }.add_to(&mut found);
            }
            true
        });
        locked(&self.0).append(&mut candidates);
        found
    }
}
