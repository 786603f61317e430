//! The state machine. It is deterministic: time enters only through log entries.

mod allowance;
mod auth;
mod keys;
mod members;
mod restorer;
mod txn;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use laconic_raft::Index;

pub use crate::values::{Revision, Version};
pub use auth::{Auth, ROOT};
pub use keys::{Change, Keys, in_range};
pub use members::{MAX_MEMBERS, Members, RANKS, Slot};
pub(crate) use restorer::MAX_NUMBER;
pub use restorer::Restorer;
pub(crate) use txn::looks_back;

use crate::api::{AlarmMember, AlarmRequest, Bytes, Request, Response, alarm, alarm_action};
use crate::command::{Lease, Write};
use crate::error::Error;
use crate::values::Source;
use allowance::Allowance;
use txn::Txn;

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
    /// The leases by ID. Only the leader knows how much time they have left.
    pub leases: OrdMap<i64, Lease>,
    /// The active alarms, as type and member ID.
    pub alarms: OrdSet<(i32, u64)>,
    /// The members.
    pub members: Arc<Members>,
    /// The users and roles.
    pub auth: Arc<Auth>,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The answer to [`Write::Keys`].
    Keys(Response),
    /// The alarms that [`Write::Alarm`] listed or changed.
    Alarms(Vec<AlarmMember>),
    /// Any other write succeeded, and left this revision.
    Done(Revision),
}

impl State {
    /// The state of a new cluster.
    pub fn new(members: Members) -> State {
        let (keys, members) = (Keys::new(-1), Arc::new(members));
        let (leases, alarms, auth) = Default::default();
        State { index: 0, keys, leases, alarms, members, auth }
    }

    /// The size that counts towards the quota, in bytes.
    pub fn size(&self) -> u64 {
        self.keys.bytes() + (self.leases.len() + self.members.slots.len()) as u64 * ITEM_BYTES
    }

    /// Whether any member has raised an alarm of this type.
    pub fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.iter().any(|(active, _)| *active == kind)
    }

    /// The active alarms.
    pub fn list_alarms(&self) -> Vec<AlarmMember> {
        self.alarms.iter().map(|&(alarm, member_id)| AlarmMember { member_id, alarm }).collect()
    }

    /// Answers a request that writes nothing.
    ///
    /// # Errors
    /// As in etcd.
    pub fn read(&self, request: &Request) -> Result<Response, Error> {
        Allowance::of(&self.keys).estimate(&self.keys, request, &|_, _| Ok(()))?;
        self.check_alarms(false)?;
        let mut allowance = Allowance::of(&self.keys);
        if let Request::Range(range) = request {
            return txn::range(&self.keys, range, &mut allowance).map(Response::Range);
        }
        let (keys, allowance) = (&mut self.keys.clone(), Ok(allowance));
        let mut txn = Txn { before: None, keys, leases: &self.leases, allowance };
        let response = txn.run(request)?;
        txn.allowance.map(|_| response)
    }

    /// Checks that a write would not read too much if it ran now (rule R56).
    ///
    /// # Errors
    /// If it would.
    pub fn check_cost(&self, request: &Request) -> Result<(), Error> {
        Allowance::of(&self.keys).estimate(&self.keys, request, &|request, allowance| {
            let Request::Range(range) = request else { return Ok(()) };
            let error = txn::range(&self.keys, range, allowance).err();
            // Other errors depend on the state in which the write will run.
            error.filter(|error| *error == Error::ReadsTooMuch).map_or(Ok(()), Err)
        })
    }

    /// Runs a request that writes. The inner error is that of a response which cannot be built.
    fn run(&mut self, request: &Request, is_asked: bool) -> Result<Result<Response, Error>, Error> {
        self.check_alarms(request.has_put())?;
        let before = looks_back(request).then(|| self.keys.clone());
        let allowance = is_asked.then(|| Allowance::of(&self.keys)).ok_or(Error::Stopped);
        let (keys, leases) = (&mut self.keys, &self.leases);
        let mut txn = Txn { before: before.as_ref(), keys, leases, allowance };
        let result = txn.run(request).map(|response| txn.allowance.map(|_| response));
        if let Some(before) = before.filter(|_| result.is_err()) {
            self.keys = before;
        }
        result
    }

    fn check_alarms(&self, needs_space: bool) -> Result<(), Error> {
        if self.has_alarm(alarm::CORRUPT) {
            Err(Error::Corrupt)
        } else if needs_space && self.has_alarm(alarm::NO_SPACE) {
            Err(Error::NoSpace)
        } else {
            Ok(())
        }
    }

    /// Applies the write of the entry at `self.index`.
    ///
    /// # Errors
    /// As in etcd. A write that fails changes nothing, except with [`Error::ResponseTooLarge`].
    pub fn apply(&mut self, write: Write) -> Result<Outcome, Error> {
        self.change(write, Source::default(), true)?
    }

    /// The same for a write whose client does not wait here. It builds no response.
    pub fn apply_unasked(&mut self, write: Write) {
        let _ = self.change(write, Source::default(), false);
    }

    /// The same for a write that was decoded from `source`. After the inner error the write has
    /// happened. After an outer [`Error::Unreadable`], this state must not be used (rule R61).
    pub(crate) fn change(
        &mut self,
        write: Write,
        source: Source,
        is_asked: bool,
    ) -> Result<Result<Outcome, Error>, Error> {
        match write {
            Write::Keys(op) => {
                let response = self.run(&op.request.ok_or(Error::KeyNotFound)?, is_asked)?;
                self.keys.close_revision(source);
                let is_large = response == Err(Error::ReadsTooMuch);
                return Ok(if is_large {
                    Err(Error::ResponseTooLarge)
                } else {
                    response.map(Outcome::Keys)
                });
            }
            Write::Compact(revision) => {
                self.check_alarms(false)?;
                self.keys.compact(revision)?;
            }
            Write::Grant(request) => {
                self.grant(Lease { id: request.id, ttl: request.ttl, granted: self.index })?
            }
            Write::Revoke(_) | Write::Expire(_) => self.revoke(&write, usize::MAX)?,
            Write::Alarm(request) => return Ok(Ok(Outcome::Alarms(self.alarm(&request)))),
            Write::AddMember(member) => Arc::make_mut(&mut self.members).add(member)?,
            Write::UpdateMember(member) => Arc::make_mut(&mut self.members).update(member)?,
            Write::RemoveMember(id) => Arc::make_mut(&mut self.members).remove(id, self.index)?,
            Write::PromoteMember(id) => Arc::make_mut(&mut self.members).promote(id)?,
            Write::Auth(write) => Arc::make_mut(&mut self.auth)
                .change(write.change.ok_or(Error::InvalidAuthChange)?)?,
        }
        Ok(Ok(Outcome::Done(self.keys.revision())))
    }

    fn grant(&mut self, lease: Lease) -> Result<(), Error> {
        self.check_alarms(true)?;
        if lease.ttl > MAX_TTL {
            return Err(Error::TtlTooLarge);
        }
        if self.leases.contains_key(&lease.id) {
            return Err(Error::LeaseExists);
        }
        self.leases.insert(lease.id, lease);
        Ok(())
    }

    /// Applies a revocation or an expiry. It deletes at most `max_keys` of the lease's keys.
    pub(crate) fn revoke(&mut self, write: &Write, max_keys: usize) -> Result<(), Error> {
        let id = match write {
            Write::Revoke(id) => self.check_alarms(false).map(|()| *id)?,
            Write::Expire(lease) if self.leases.get(&lease.id) == Some(lease) => lease.id,
            _ => return Err(Error::LeaseNotFound),
        };
        self.leases.remove(&id).ok_or(Error::LeaseNotFound)?;
        let keys = self.keys.of_lease(id, &[]).take(max_keys).map(Bytes::copy_from_slice);
        for key in Vec::from_iter(keys) {
            self.keys.delete(key);
        }
        self.keys.close_revision(Source::default());
        Ok(())
    }

    fn alarm(&mut self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let AlarmRequest { action, member_id, alarm } = *request;
        let is_changed = match action {
            alarm_action::GET => {
                let is_asked = |active: &AlarmMember| [alarm::NONE, active.alarm].contains(&alarm);
                return self.list_alarms().into_iter().filter(is_asked).collect();
            }
            alarm_action::ACTIVATE if alarm != alarm::NONE => {
                self.alarms.insert((alarm, member_id));
                true
            }
            alarm_action::DEACTIVATE => self.alarms.remove(&(alarm, member_id)).is_some(),
            _ => false,
        };
        Vec::from_iter(is_changed.then_some(AlarmMember { member_id, alarm }))
    }
}
