//! The state machine. It is deterministic: time enters only through log entries, so all members
//! have the same state at the same index.
//!
//! A [`State`] is never shared while it changes. An apply job changes a clone, which then replaces
//! the member's state. Reads, watchers and snapshots keep their own clones, called *views*.
//!
//! - `keys` has the versions of the keys, and drops them after a compaction.
//! - `txn` runs puts, deletions and transactions, `range` runs reads, and `read_limit` bounds both.
//! - `leases`, `alarms`, `members`, `limits` and `auth` are the small parts. `table` and `coverage`
//!   serve `auth`.
//! - `loader` fills a response, and `unread` leaves its slow parts to the client's own thread.
//! - `sizes` finds out how large a response will be.
//! - `restorer` builds the keys from a snapshot.

mod alarms;
mod auth;
mod coverage;
mod keys;
mod leases;
mod limits;
mod loader;
mod members;
mod range;
mod read_limit;
mod restorer;
mod sizes;
mod table;
mod txn;
mod unread;

use std::sync::Arc;

use laconic_raft::Index;

pub use crate::values::{Revision, Version};
pub use alarms::Alarms;
pub use auth::{Auth, ROOT};
pub(crate) use coverage::{Access, UserPermissions};
pub use keys::{Change, Keys, NEVER_COMPACTED, in_range};
pub use leases::Leases;
pub use limits::Limits;
pub(crate) use limits::StoredLimits;
pub use members::{MAX_MEMBERS, MemberSlot, Members, RANKS};
pub(crate) use read_limit::returned_bytes;
pub(crate) use restorer::MAX_NUMBER;
pub use restorer::Restorer;
pub use sizes::{RangeSizes, written_value_bytes};
pub use table::{Named, Table};
pub(crate) use txn::{ClientLocation, LostValuePolicy};
pub use unread::DraftResponse;

use crate::api::{AlarmMember, Bytes, Request, Response, alarm};
use crate::command::{Lease, Write};
use crate::error::{ApplyError, Error};
use crate::values::SourceEntry;
use loader::ValueLoader;
use read_limit::ReadLimit;
use txn::{ResponseStatus, Txn, needs_prior_state};

/// The bytes that a lease or a member counts towards the quota. A lease takes at least as much in
/// etcd.
const LEASE_OR_MEMBER_BYTES: u64 = 28;
/// The longest lease that etcd grants, in seconds.
const MAX_TTL: i64 = 9_000_000_000;

/// The result of all entries up to an index. A clone takes constant time.
#[derive(Clone, Debug)]
pub struct State {
    /// The last applied index.
    pub index: Index,
    /// The keys and their history.
    pub keys: Keys,
    /// The leases.
    pub leases: Leases,
    /// The active alarms.
    pub alarms: Alarms,
    /// The members.
    pub members: Arc<Members>,
    /// The users and roles.
    pub auth: Arc<Auth>,
    /// The limits by prefix.
    pub limits: Arc<Limits>,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The response to a [`Write::Keys`] whose client waits at this member.
    Keys(DraftResponse),
    /// The alarms that [`Write::Alarm`] listed or changed.
    Alarms(Vec<AlarmMember>),
    /// Any other write has succeeded. The store is now at this revision.
    Done(Revision),
}

impl State {
    /// The state of a new cluster. Its values stay in memory.
    pub fn new(members: Members) -> State {
        State {
            index: 0,
            keys: Keys::new(NEVER_COMPACTED, None),
            leases: Leases::default(),
            alarms: Alarms::default(),
            members: Arc::new(members),
            auth: Arc::default(),
            limits: Arc::default(),
        }
    }

    /// The size that counts towards the quota, in bytes.
    pub fn size(&self) -> u64 {
        let items = self.leases.len() + self.members.slots.len();
        self.keys.quota_bytes() + items as u64 * LEASE_OR_MEMBER_BYTES
    }

    /// Whether any member has raised an alarm of this type.
    pub fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.has(kind)
    }

    /// All active alarms.
    pub fn list_alarms(&self) -> Vec<AlarmMember> {
        self.alarms.list(alarm::NONE)
    }

    /// Answers a request that writes nothing. This may wait for the disk.
    ///
    /// # Errors
    /// As in etcd, or if a value is damaged.
    pub fn read(&self, request: &Request) -> Result<Response, Error> {
        self.answer(request, ValueLoader::eager(ReadLimit::of(&self.keys)))
            .map(DraftResponse::into_response)
    }

    /// Answers a request that writes nothing, but leaves the values that are not in memory unread.
    /// The read waits for the disk only if the request [needs values](Request::needs_values).
    ///
    /// # Errors
    /// As in etcd.
    pub fn read_lazily(&self, request: &Request) -> Result<DraftResponse, Error> {
        self.answer(request, ValueLoader::lazy(ReadLimit::of(&self.keys)))
    }

    fn answer(&self, request: &Request, mut loader: ValueLoader) -> Result<DraftResponse, Error> {
        // Check the cost of the comparisons up front. Ranges are charged to the read limit while
        // they run.
        ReadLimit::of(&self.keys).estimate(&self.keys, request, &|_, _| Ok(()))?;
        self.alarms.check_readable()?;

        if let Request::Range(request) = request {
            let response = range::read(&self.keys, request, &mut loader)?;
            let response = Response::Range(response);
            return Ok(DraftResponse::new(response, &self.keys, loader, Vec::new()));
        }

        let mut keys = self.keys.clone();
        let txn = Txn::new(&mut keys, None, &self.leases, Some(loader), LostValuePolicy::Wait);
        match txn.run(request).map_err(ApplyError::into_read_error)? {
            ResponseStatus::Built(draft) => Ok(draft),
            ResponseStatus::Failed(error) => Err(error),
            ResponseStatus::NotNeeded => unreachable!("the client of a read is here"),
        }
    }

    /// The versions whose values decide what the write `request` does, and are not in memory.
    pub fn values_on_disk(&self, request: &Request) -> Vec<Version> {
        let keys = &self.keys;
        let mut found = Vec::new();
        match request {
            Request::Put(put) if put.ignore_value => found.extend(keys.get(&put.key).cloned()),
            Request::Txn(txn) => {
                for compare in txn.compare.iter().filter(|compare| compare.orders_values()) {
                    let compared = keys.range(&compare.key, &compare.range_end, keys.revision());
                    found.extend(compared.cloned());
                }
                found.extend(txn.operations().flat_map(|inner| self.values_on_disk(inner)));
            }
            Request::Put(_) | Request::Range(_) | Request::DeleteRange(_) => {}
        }

        found.retain(|version| keys.values().in_memory(version).is_none());
        found
    }

    /// Checks that a request would not read too much if it ran now (rule R56). Returns the size of
    /// its ranges. This needs only the key index, and never waits for the disk.
    ///
    /// # Errors
    /// If the request would read too much.
    pub fn check_cost(&self, request: &Request) -> Result<RangeSizes, Error> {
        RangeSizes::of(&self.keys, request)
    }

    /// Applies a write that is not in the log, to try on a copy of the state what it would do.
    ///
    /// # Errors
    /// As in etcd, or if a value is damaged.
    pub fn apply(&mut self, write: Write) -> Result<Outcome, Error> {
        let source = SourceEntry::default();
        let applied = self.apply_entry(write, source, ClientLocation::Here, LostValuePolicy::Wait);
        let mut outcome = applied.map_err(ApplyError::into_read_error)?;

        if let Outcome::Keys(draft) = &mut outcome {
            draft.read().map_err(Error::for_applied_write)?;
        }
        Ok(outcome)
    }

    /// Applies the write of the entry at `self.index`. It was decoded from `source`.
    ///
    /// # Errors
    /// A client's error is as in etcd. After any error the write has changed nothing, except after
    /// [`Error::ResponseTooLarge`] and [`Error::ResponseUnreadable`].
    pub(crate) fn apply_entry(
        &mut self,
        write: Write,
        source: SourceEntry,
        client: ClientLocation,
        on_loss: LostValuePolicy,
    ) -> Result<Outcome, ApplyError> {
        match write {
            Write::Keys(op) => {
                // This is etcd's error for an empty operation.
                let request = op.request.ok_or(Error::KeyNotFound)?;
                return self.write_keys(&request, source, client, on_loss);
            }
            Write::Alarm(request) => return Ok(Outcome::Alarms(self.alarms.apply(&request))),
            Write::Compact(revision) => {
                self.alarms.check_corruption()?;
                self.keys.compact(revision)?;
                Arc::make_mut(&mut self.limits).on_compaction(&self.keys);
            }
            Write::Limit(limit) => {
                self.alarms.check_corruption()?;
                Arc::make_mut(&mut self.limits).set(&self.keys, limit)?;
            }
            Write::BeginOverdraft(()) => Arc::make_mut(&mut self.limits).begin_overdraft(),
            Write::Grant(request) => {
                self.grant(Lease { id: request.id, ttl: request.ttl, granted: self.index })?;
            }
            Write::Revoke(id) => {
                self.alarms.check_corruption()?;
                self.delete_lease(id)?;
            }
            Write::Expire(lease) => self.expire(lease)?,
            Write::AddMember(member) => Arc::make_mut(&mut self.members).add(member)?,
            Write::UpdateMember(member) => Arc::make_mut(&mut self.members).update(member)?,
            Write::RemoveMember(id) => Arc::make_mut(&mut self.members).remove(id, self.index)?,
            Write::PromoteMember(id) => Arc::make_mut(&mut self.members).promote(id)?,
            Write::Auth(write) => {
                let change = write.change.ok_or(Error::InvalidAuthChange)?;
                Arc::make_mut(&mut self.auth).change(change)?;
            }
        }

        Ok(Outcome::Done(self.keys.revision()))
    }

    fn write_keys(
        &mut self,
        request: &Request,
        source: SourceEntry,
        client: ClientLocation,
        on_loss: LostValuePolicy,
    ) -> Result<Outcome, ApplyError> {
        self.alarms.check_corruption()?;
        if request.has_put() {
            self.alarms.check_space()?;
        }
        if self.limits.exceeded_by(&self.keys, request).is_some() {
            return Err(Error::PrefixFull.into());
        }

        // While a clone of the keys exists, each change must copy tree nodes. So only requests that
        // need the prior state make a clone.
        let before = needs_prior_state(request).then(|| self.keys.clone());
        let loader =
            (client == ClientLocation::Here).then(|| ValueLoader::lazy(ReadLimit::of(&self.keys)));
        let txn = Txn::new(&mut self.keys, before.as_ref(), &self.leases, loader, on_loss);
        let result = txn.run(request);
        if result.is_err() {
            if let Some(before) = before {
                self.keys = before;
            }
            assert!(!self.keys.has_open_revision(), "a failed request has changed a key");
        }
        let answer = result?;

        self.close_revision(source);
        match answer {
            ResponseStatus::Built(draft) => Ok(Outcome::Keys(draft)),
            ResponseStatus::NotNeeded => Ok(Outcome::Done(self.keys.revision())),
            ResponseStatus::Failed(error) => Err(error.for_applied_write().into()),
        }
    }

    /// Ends the revision in progress, whose values came from `source`, and counts it for the
    /// limits.
    fn close_revision(&mut self, source: SourceEntry) {
        if self.limits.is_any_touched(&self.keys) {
            Arc::make_mut(&mut self.limits).on_revision(&self.keys);
        }
        self.keys.close_revision(source);
    }

    fn grant(&mut self, lease: Lease) -> Result<(), Error> {
        self.alarms.check_corruption()?;
        self.alarms.check_space()?;
        if lease.ttl > MAX_TTL {
            return Err(Error::TtlTooLarge);
        }
        if self.leases.get(lease.id).is_some() {
            return Err(Error::LeaseExists);
        }

        self.leases.insert(lease);
        Ok(())
    }

    /// Revokes a lease that the leader saw run out.
    fn expire(&mut self, lease: Lease) -> Result<(), Error> {
        // A client may have revoked it meanwhile, and granted another with that ID (rule R50).
        if self.leases.get(lease.id) != Some(lease) {
            return Err(Error::LeaseNotFound);
        }
        self.delete_lease(lease.id)
    }

    fn delete_lease(&mut self, id: i64) -> Result<(), Error> {
        self.leases.remove(id).ok_or(Error::LeaseNotFound)?;

        let keys = self.keys.keys_of_lease(id, &[]);
        for key in Vec::from_iter(keys.map(Bytes::copy_from_slice)) {
            self.keys.delete(key);
        }
        // Deletions have no values that the log could hold.
        self.close_revision(SourceEntry::default());
        Ok(())
    }
}
