//! Answers reads while a large deletion is still being applied (rule R64).
//!
//! A preview applies the same entries to its own copy of the state, but deletes only the first key
//! of a range or a lease. That raises the revision as the whole deletion does. The other keys stay,
//! so the preview is wrong about them, and right about all else.

use laconic_raft::{Entry, Index};

use crate::api::{Bytes, DeleteRangeRequest, Request, RequestOp};
use crate::apply::Decoded;
use crate::command::Write;
use crate::error::{ApplyError, Error};
use crate::state::{Client, State, in_range, looks_back};

/// Keys that are deleted, but still in the preview.
#[derive(Debug)]
enum Leftover {
    Range { start: Bytes, end: Bytes },
    Lease(i64),
}

/// The preview cannot tell cheaply what an entry does, so the entry must wait for the real state.
struct Uncertain;

/// A state that is ahead of the member's, and right about most keys.
#[derive(Debug)]
pub struct Preview {
    state: State,
    leftovers: Vec<Leftover>,
    /// Whether it takes no further entries.
    is_stuck: bool,
}

fn may_delete_many_keys(entry: &Decoded) -> bool {
    match entry {
        Decoded::Write(Write::Keys(op), ..) => {
            op.request.as_ref().is_some_and(Request::has_wide_delete)
        }
        Decoded::Write(Write::Revoke(_) | Write::Expire(_), ..) => true,
        _ => false,
    }
}

impl Preview {
    /// Begins at `state`. It advances only if the `unapplied` entries may delete many keys.
    /// Otherwise it would be no quicker than the real state.
    pub fn new(state: State, unapplied: &[Entry]) -> Preview {
        let mut entries = (state.index + 1..).zip(unapplied);
        let helps = entries.any(|(index, entry)| may_delete_many_keys(&Decoded::of(index, entry)));
        Preview { state, leftovers: Vec::new(), is_stuck: !helps }
    }

    /// The last entry that it contains.
    pub const fn index(&self) -> Index {
        self.state.index
    }

    /// Whether it may take further entries.
    pub const fn can_advance(&self) -> bool {
        !self.is_stuck
    }

    /// A state that gives the right answer to `request`.
    pub fn state_for(&self, request: &Request) -> Option<&State> {
        if self.touches(request) { None } else { Some(&self.state) }
    }

    /// Adds the next entries, as far as their effects are certain.
    pub fn advance(&mut self, entries: &[Entry]) {
        assert!(!self.is_stuck, "a preview skips an entry");
        for entry in entries {
            let before = self.state.clone();
            if let Err(Uncertain) = self.apply(entry) {
                self.state = before;
                self.is_stuck = true;
                return;
            }
        }
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), Uncertain> {
        self.state.index += 1;
        let (mut write, command, source) = match Decoded::of(self.state.index, entry) {
            Decoded::Internal => return Ok(()),
            Decoded::Write(write, command, source) if !write.is_deep() => (write, command, source),
            _ => return Err(Uncertain),
        };
        // Leftovers on a lease could cause a denial, but never a permission.
        if self.state.permit(command.caller.as_deref(), write.need()).is_err() {
            return Err(Uncertain);
        }
        match &mut write {
            Write::Keys(RequestOp { request: Some(request) }) => self.narrow(request)?,
            Write::Grant(_) | Write::Compact(_) => {}
            Write::Revoke(id) => return self.end_lease(*id, |state| state.revoke(*id, 1)),
            Write::Expire(lease) => {
                return self.end_lease(lease.id, |state| state.expire(*lease, 1));
            }
            _ => return Err(Uncertain),
        }
        match self.state.apply_entry(write, source, Client::Elsewhere) {
            // The real state refuses the write for the same reason.
            Ok(_) | Err(ApplyError::Client(_)) => Ok(()),
            // The real state meets this error too, and stops the member.
            Err(ApplyError::Fatal(_)) => Err(Uncertain),
        }
    }

    /// Makes each deletion in `request` delete only its first key.
    fn narrow(&mut self, request: &mut Request) -> Result<(), Uncertain> {
        // An operation that looks back could fail only because its key is gone.
        let may_fail = request.has_wide_delete() && looks_back(request);
        if may_fail || request.has_wide_read() || self.touches(request) {
            return Err(Uncertain);
        }
        match request {
            Request::DeleteRange(deletion) => self.narrow_deletion(deletion),
            // A nested transaction looks back, so all wide deletions are at this level.
            Request::Txn(txn) => {
                for op in txn.success.iter_mut().chain(&mut txn.failure) {
                    if let Some(Request::DeleteRange(deletion)) = &mut op.request {
                        self.narrow_deletion(deletion);
                    }
                }
            }
            Request::Range(_) | Request::Put(_) => {}
        }
        Ok(())
    }

    fn narrow_deletion(&mut self, deletion: &mut DeleteRangeRequest) {
        if deletion.range_end.is_empty() {
            return;
        }
        let keys = &self.state.keys;
        let start = deletion.key.clone();
        let end = deletion.range_end.clone();
        let Some(first) = keys.range(&start, &end, keys.revision()).next() else { return };
        deletion.key = Bytes::copy_from_slice(first.key());
        deletion.range_end = Bytes::new();
        self.leftovers.push(Leftover::Range { start, end });
    }

    /// Calls `end`, which revokes the lease `id` but deletes only its first key.
    fn end_lease(
        &mut self,
        id: i64,
        end: impl FnOnce(&mut State) -> Result<(), Error>,
    ) -> Result<(), Uncertain> {
        // If that key is really gone, the lease may have no keys, and its end makes no revision.
        let first = self.state.keys.of_lease(id, &[]).next();
        if first.is_some_and(|key| self.has_leftover(key, &[])) {
            return Err(Uncertain);
        }
        if end(&mut self.state).is_ok() {
            self.leftovers.push(Leftover::Lease(id));
        }
        Ok(())
    }

    /// Whether `request` names a key that may be a leftover.
    fn touches(&self, request: &Request) -> bool {
        match request {
            Request::Range(range) => self.has_leftover(&range.key, &range.range_end),
            Request::Put(put) => self.has_leftover(&put.key, &[]),
            Request::DeleteRange(delete) => self.has_leftover(&delete.key, &delete.range_end),
            Request::Txn(txn) => {
                txn.compare.iter().any(|one| self.has_leftover(&one.key, &one.range_end))
                    || txn.operations().any(|request| self.touches(request))
            }
        }
    }

    fn has_leftover(&self, start: &[u8], end: &[u8]) -> bool {
        self.leftovers.iter().any(|leftover| match leftover {
            // Two ranges overlap if one begins within the other.
            Leftover::Range { start: from, end: to } => {
                in_range(from, start, end) || in_range(start, from, to)
            }
            Leftover::Lease(id) => {
                let mut leased = self.state.keys.of_lease(*id, start);
                leased.next().is_some_and(|key| in_range(key, start, end))
            }
        })
    }
}
