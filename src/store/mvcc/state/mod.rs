//! The state machine. It is deterministic: time enters only through log entries, so all members
//! have the same state at the same index.
//!
//! A [`State`] is never shared while it changes. An apply job changes a clone, which then replaces
//! the member's state. Reads, watchers and snapshots keep their own clones, called *views*.
//!
//! - `keys` has the versions of the keys, and drops them after a compaction.
//! - `txn` runs puts, deletions and transactions, `range` runs reads, and `read_limit` bounds both.
//! - `leases`, `alarms`, `members` and `auth` are the small parts. `table` and `coverage` serve
//!   `auth`.
//! - `restorer` builds the keys from a snapshot.

mod alarms;
mod auth;
mod coverage;
mod keys;
mod leases;
mod members;
mod range;
mod read_limit;
mod restorer;
mod table;
mod txn;

use std::sync::Arc;

use laconic_raft::Index;

pub use crate::values::{Revision, Source, Version};
pub use alarms::Alarms;
pub use auth::{Auth, ROOT};
pub(crate) use coverage::{Access, Coverage};
pub use keys::{Change, Keys, NEVER_COMPACTED, in_range};
pub use leases::Leases;
pub use members::{MAX_MEMBERS, Members, RANKS, Slot};
pub(crate) use restorer::MAX_NUMBER;
pub use restorer::Restorer;
pub use table::{Named, Table};
pub use txn::Client;
pub(crate) use txn::looks_back;

use crate::api::{AlarmMember, Bytes, Request, Response, alarm};
use crate::command::{Lease, Write};
use crate::error::{ApplyError, Error};
use read_limit::ReadLimit;
use txn::{Answer, Txn};

/// What a lease or a member costs towards the quota.
const ITEM_BYTES: u64 = 128;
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
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The response to a [`Write::Keys`] whose client waits at this member.
    Keys(Response),
    /// The alarms that [`Write::Alarm`] listed or changed.
    Alarms(Vec<AlarmMember>),
    /// Any other write succeeded, and left this revision.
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
        }
    }

    /// The size that counts towards the quota, in bytes.
    pub fn size(&self) -> u64 {
        let items = self.leases.len() + self.members.slots.len();
        self.keys.bytes() + items as u64 * ITEM_BYTES
    }

    /// Whether any member has raised an alarm of this type.
    pub fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.has(kind)
    }

    /// All active alarms.
    pub fn list_alarms(&self) -> Vec<AlarmMember> {
        self.alarms.list(alarm::NONE)
    }

    /// Answers a request that writes nothing.
    ///
    /// # Errors
    /// As in etcd.
    pub fn read(&self, request: &Request) -> Result<Response, Error> {
        // The ranges are counted while they run. The comparisons must be counted before.
        ReadLimit::of(&self.keys).estimate(&self.keys, request, &|_, _| Ok(()))?;
        self.alarms.check_corruption()?;
        if let Request::Range(request) = request {
            let mut limit = ReadLimit::of(&self.keys);
            return range::read(&self.keys, request, &mut limit).map(Response::Range);
        }
        let mut keys = self.keys.clone();
        let txn = Txn::new(&mut keys, None, &self.leases, Client::Here);
        match txn.run(request).map_err(ApplyError::on_a_view)? {
            Answer::Built(response) => Ok(response),
            Answer::Failed(error) => Err(error),
            Answer::Unwanted => unreachable!("the client of a read is here"),
        }
    }

    /// Checks that a write would not read too much if it ran now (rule R56).
    ///
    /// # Errors
    /// If it would.
    pub fn check_cost(&self, request: &Request) -> Result<(), Error> {
        let try_range = |request: &Request, limit: &mut ReadLimit| {
            let Request::Range(request) = request else { return Ok(()) };
            match range::read(&self.keys, request, limit) {
                Err(Error::ReadsTooMuch) => Err(Error::ReadsTooMuch),
                // Other errors depend on the state in which the write will run.
                _ => Ok(()),
            }
        };
        ReadLimit::of(&self.keys).estimate(&self.keys, request, &try_range)
    }

    /// Applies a write that is in no log, to see on a view what it would do.
    ///
    /// # Errors
    /// As in etcd. A view is not the member's state, so no error is fatal.
    pub fn apply(&mut self, write: Write) -> Result<Outcome, Error> {
        self.apply_entry(write, Source::default(), Client::Here).map_err(ApplyError::on_a_view)
    }

    /// Applies the write of the entry at `self.index`. It was decoded from `source`.
    ///
    /// # Errors
    /// A client's error is as in etcd, and the write has changed nothing. The exceptions are
    /// [`Error::ResponseTooLarge`] and [`Error::Unreadable`]: the write has happened, and only its
    /// response has failed. After a fatal error, this state must not be used.
    pub fn apply_entry(
        &mut self,
        write: Write,
        source: Source,
        client: Client,
    ) -> Result<Outcome, ApplyError> {
        match write {
            Write::Keys(op) => {
                // This is etcd's error for an empty operation.
                let request = op.request.ok_or(Error::KeyNotFound)?;
                return self.write_keys(&request, source, client);
            }
            Write::Alarm(request) => return Ok(Outcome::Alarms(self.alarms.apply(&request))),
            Write::Compact(revision) => {
                self.alarms.check_corruption()?;
                self.keys.compact(revision)?;
            }
            Write::Grant(request) => {
                self.grant(Lease { id: request.id, ttl: request.ttl, granted: self.index })?;
            }
            Write::Revoke(id) => self.revoke(id, usize::MAX)?,
            Write::Expire(lease) => self.expire(lease, usize::MAX)?,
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
        source: Source,
        client: Client,
    ) -> Result<Outcome, ApplyError> {
        self.alarms.check_corruption()?;
        if request.has_put() {
            self.alarms.check_space()?;
        }
        // While a clone exists, each change copies its nodes. So most requests do without one.
        let before = looks_back(request).then(|| self.keys.clone());
        let result = Txn::new(&mut self.keys, before.as_ref(), &self.leases, client).run(request);
        if result.is_err() {
            if let Some(before) = before {
                self.keys = before;
            }
            assert!(!self.keys.has_open_revision(), "a failed request has changed a key");
        }
        let answer = result?;
        self.keys.close_revision(source);
        match answer {
            Answer::Built(response) => Ok(Outcome::Keys(response)),
            Answer::Unwanted => Ok(Outcome::Done(self.keys.revision())),
            // The client must not take this for a refusal, and repeat the write.
            Answer::Failed(Error::ReadsTooMuch) => Err(Error::ResponseTooLarge.into()),
            Answer::Failed(error) => Err(error.into()),
        }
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

    /// Revokes a lease for a client. It deletes at most `max_keys` of the lease's keys. Only a
    /// preview passes a limit, and it remembers that the other keys are really gone (rule R64).
    pub(crate) fn revoke(&mut self, id: i64, max_keys: usize) -> Result<(), Error> {
        self.alarms.check_corruption()?;
        self.delete_lease(id, max_keys)
    }

    /// Revokes a lease that the leader saw run out. `max_keys` is as for [`State::revoke`].
    pub(crate) fn expire(&mut self, lease: Lease, max_keys: usize) -> Result<(), Error> {
        // A client may have revoked it meanwhile, and granted another with that ID (rule R50).
        if self.leases.get(lease.id) != Some(lease) {
            return Err(Error::LeaseNotFound);
        }
        self.delete_lease(lease.id, max_keys)
    }

    fn delete_lease(&mut self, id: i64, max_keys: usize) -> Result<(), Error> {
        self.leases.remove(id).ok_or(Error::LeaseNotFound)?;
        let keys = self.keys.of_lease(id, &[]).take(max_keys);
        for key in Vec::from_iter(keys.map(Bytes::copy_from_slice)) {
            self.keys.delete(key);
        }
        // Deletions have no values that the log could hold.
        self.keys.close_revision(Source::default());
        Ok(())
    }
}
