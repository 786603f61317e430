//! Finds the locks that stay with one holder while others wait.
//!
//! A lock is only a convention: each candidate puts an empty key `NAME/LEASE`, and the oldest one
//! holds it. The state has the queue, and only the candidate's member knows which client it is.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use laconic_history::HeldLock;
use laconic_history::counts::printable;
use laconic_mvcc::api::{Bytes, Request};
use laconic_mvcc::state::{Keys, Revision, State};
use laconic_raft::Micros;

use crate::tasks::locked;

/// These bound the memory, and the work in each second.
const MAX_CANDIDATES: usize = 256;
const MAX_KEY_BYTES: usize = 512;
const MAX_QUEUE: usize = 1_000;
/// A start looks at this many leases, and at this many keys of each.
const MAX_ADOPTED_LEASES: usize = 10_000;
const MAX_ADOPTED_KEYS: usize = 4;
/// A shorter wait is what locks are for.
const LONG_WAIT: Micros = Micros::from_seconds(5);

struct Candidate {
    who: Arc<str>,
    /// Since when it holds the lock while others wait.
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
    // A slice would keep the connection's whole buffer alive.
    request.any(is_candidate).then(|| Bytes::copy_from_slice(key))
}

/// The revision at which the holder of the lock `name` was created, and how many wait.
fn queue(keys: &Keys, name: &[u8]) -> (Revision, u64) {
    let (start, end) = (name, [&name[..name.len() - 1], b"0"].concat());
    let created = keys.range(start, &end, keys.revision()).map(|it| it.create_revision());
    let all = Vec::from_iter(created.take(MAX_QUEUE));
    (all.iter().copied().min().unwrap_or(0), all.len().saturating_sub(1) as u64)
}

impl Locks {
    /// The client `who` has put this `key` of a candidate.
    pub fn add(&self, key: Bytes, who: Arc<str>) {
        let mut candidates = locked(&self.0);
        // Adopted candidates must leave room for those of this member's own clients.
        let room = if who.is_empty() { MAX_CANDIDATES / 2 } else { MAX_CANDIDATES };
        if candidates.len() < room {
            candidates.entry(key).or_insert(Candidate { who, blocks_since: None });
        }
    }

    /// Adds the candidates in `state`, whose clients a restart has made unknown.
    pub fn adopt(&self, state: &State) {
        for lease in state.leases.iter().take(MAX_ADOPTED_LEASES) {
            for key in state.keys.of_lease(lease.id, &[]).take(MAX_ADOPTED_KEYS) {
                let is_empty = state.keys.get(key).is_some_and(|it| it.has_value(b""));
                if is_empty && key.len() <= MAX_KEY_BYTES && lock_of(key, lease.id).is_some() {
                    self.add(Bytes::copy_from_slice(key), Arc::default());
                }
            }
        }
    }

    /// The locks for which clients have waited long. Call it once a second.
    pub fn census(&self, now: Micros, latest: impl FnOnce() -> Keys) -> Vec<HeldLock> {
        // No client waits for the searches below.
        let mut candidates = std::mem::take(&mut *locked(&self.0));
        // Keys from before that could lack a candidate, which would then be forgotten.
        let keys = &latest();
        let mut queues = BTreeMap::new();
        let mut found = Vec::new();
        candidates.retain(|key, Candidate { who, blocks_since }| {
            let Some(version) = keys.get(key) else { return false };
            let lease = version.lease();
            let Some(name) = lock_of(key, lease) else { return false };
            let (first, waiters) =
                *queues.entry(name.to_vec()).or_insert_with(|| queue(keys, name));
            let blocks = first == version.create_revision() && waiters > 0;
            *blocks_since = blocks.then(|| blocks_since.unwrap_or(now));
            let waited = now.since(blocks_since.unwrap_or(now));
            if waited >= LONG_WAIT {
                let (who, what) = (printable(who.as_bytes()), printable(name));
                HeldLock { who, what, lease, waiters, waited_us: waited.0 }.add_to(&mut found);
            }
            true
        });
        locked(&self.0).append(&mut candidates);
        found
    }
}
