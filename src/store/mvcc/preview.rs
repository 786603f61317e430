//! Answers reads while a large deletion is still being applied (rule R64).
//!
//! A preview applies the same entries to its own copy of the state, but deletes only the first key
//! of a range or a lease. That raises the revision as the whole deletion does. The other keys stay,
//! so the preview is wrong about them, and right about all else.

use laconic_raft::{Entry, Index};

use crate::api::{Bytes, DeleteRangeRequest, Request, RequestOp};
use crate::apply::decode;
use crate::command::{Lease, Write};
use crate::error::Error;
use crate::state::{State, in_range, looks_back};

/// Keys that are deleted, but still in the preview.
#[derive(Debug)]
enum Leftover {
    Range(Bytes, Bytes),
    Lease(i64),
}

#[derive(Debug)]
pub struct Preview {
    state: State,
    leftovers: Vec<Leftover>,
    /// Whether the next entry must wait for the real state.
    is_stuck: bool,
}

impl Preview {
    /// Begins at `state`. It advances only if the `unapplied` entries may delete many keys.
    pub fn new(state: State, unapplied: &[Entry]) -> Preview {
        let mut writes = unapplied.iter().filter_map(|entry| decode(entry).1?.write);
        let is_stuck = !writes.any(|write| match write {
            Write::Keys(op) => op.request.is_some_and(|request| request.has_wide_delete()),
            write => matches!(write, Write::Revoke(_) | Write::Expire(_)),
        });
        Preview { state, leftovers: Vec::new(), is_stuck }
    }

    /// The last entry that it contains.
    pub const fn index(&self) -> Index {
        self.state.index
    }

    /// The entry after which it can go on, if it can.
    pub fn goes_on_after(&self) -> Option<Index> {
        (!self.is_stuck).then_some(self.state.index)
    }

    /// A state that gives the right answer to `request`.
    pub fn state_for(&self, request: &Request) -> Option<&State> {
        (!self.touches(request)).then_some(&self.state)
    }

    /// Adds the next entries, as far as their effects are certain.
    pub fn advance(&mut self, entries: &[Entry]) {
        for entry in entries {
            let before = self.state.clone();
            if self.apply(entry).is_none() {
                (self.state, self.is_stuck) = (before, true);
                return;
            }
        }
    }

    fn apply(&mut self, entry: &Entry) -> Option<()> {
        self.state.index += 1;
        let (source, Some(command)) = decode(entry) else { return Some(()) };
        let mut write = command.write.filter(|write| !write.is_deep())?;
        // Leftovers on a lease could cause a denial, but never a permission.
        self.state.permit(command.caller.as_deref(), write.need()).ok()?;
        match &mut write {
            Write::Keys(RequestOp { request: Some(request) }) => self.narrow(request)?,
            Write::Revoke(id) | Write::Expire(Lease { id, .. }) => return self.revoke(*id, &write),
            Write::Grant(_) | Write::Compact(_) => {}
            _ => return None,
        }
        let result = self.state.change(write, source, false);
        (result != Err(Error::Unreadable)).then_some(())
    }

    /// Makes each deletion in `request` delete only its first key.
    fn narrow(&mut self, request: &mut Request) -> Option<()> {
        // An operation that looks back could fail only because its key is gone.
        let is_uncertain = request.has_wide_delete() && looks_back(request);
        if is_uncertain || request.has_wide_read() || self.touches(request) {
            return None;
        }
        let operations = match request {
            Request::Txn(txn) => {
                let all = txn.success.iter_mut().chain(&mut txn.failure);
                all.flat_map(|op| &mut op.request).collect()
            }
            request => vec![request],
        };
        let keys = &self.state.keys;
        for operation in operations {
            let Request::DeleteRange(DeleteRangeRequest { key, range_end, .. }) = operation else {
                continue;
            };
            let first = keys.range(key, range_end, keys.revision()).next();
            if let Some(first) = first.map(|first| Bytes::copy_from_slice(first.key()))
                && !range_end.is_empty()
            {
                let start = std::mem::replace(key, first);
                self.leftovers.push(Leftover::Range(start, std::mem::take(range_end)));
            }
        }
        Some(())
    }

    /// Revokes a lease, but deletes only its first key. `write` is the revocation.
    fn revoke(&mut self, id: i64, write: &Write) -> Option<()> {
        let first = self.state.keys.of_lease(id, &[]).next();
        if first.is_some_and(|key| self.has_leftover(key, &[])) {
            return None;
        }
        if self.state.revoke(write, 1).is_ok() {
            self.leftovers.push(Leftover::Lease(id));
        }
        Some(())
    }

    /// Whether `request` names a key that may be a leftover.
    fn touches(&self, request: &Request) -> bool {
        match request {
            Request::Range(range) => self.has_leftover(&range.key, &range.range_end),
            Request::Put(put) => self.has_leftover(&put.key, &[]),
            Request::DeleteRange(delete) => self.has_leftover(&delete.key, &delete.range_end),
            Request::Txn(txn) => {
                let mut all = txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
                txn.compare.iter().any(|one| self.has_leftover(&one.key, &one.range_end))
                    || all.any(|request| self.touches(request))
            }
        }
    }

    fn has_leftover(&self, start: &[u8], end: &[u8]) -> bool {
        self.leftovers.iter().any(|leftover| match leftover {
            Leftover::Range(from, to) => in_range(from, start, end) || in_range(start, from, to),
            Leftover::Lease(id) => {
                let mut leased = self.state.keys.of_lease(*id, start);
                leased.next().is_some_and(|key| in_range(key, start, end))
            }
        })
    }
}
