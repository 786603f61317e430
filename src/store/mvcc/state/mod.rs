//! The state machine. It is deterministic: time enters only through log entries.

mod allowance;
mod auth;
mod keys;
mod members;
mod txn;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use laconic_raft::Index;

pub use auth::{Auth, ROOT};
pub use keys::{Change, Keys, Revision, in_range};
pub use members::{MAX_MEMBERS, Members, RANKS, Slot};

use crate::api::{AlarmMember, AlarmRequest, Request, Response, alarm, alarm_action};
use crate::command::{Lease, Write};
use crate::error::Error;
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

    /// The size that counts towards the quota, in bytes. It is roughly the state's memory.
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
        self.run(request, true)?.0.ok_or(Error::ReadsTooMuch)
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

    /// Returns the new keys, and the response if it is wanted and not too large.
    fn run(&self, request: &Request, is_wanted: bool) -> Result<(Option<Response>, Keys), Error> {
        self.check_alarms(request.has_put())?;
        let (before, allowance) = (&self.keys, is_wanted.then(|| Allowance::of(&self.keys)));
        let mut txn = Txn { before, keys: before.clone(), leases: &self.leases, allowance };
        let response = txn.run(request)?;
        Ok((txn.allowance.map(|_| response), txn.keys))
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
        self.change(write, true)
    }

    /// The same for a write whose client does not wait here. It builds no response.
    pub fn apply_unasked(&mut self, write: Write) {
        let _ = self.change(write, false);
    }

    fn change(&mut self, write: Write, is_asked: bool) -> Result<Outcome, Error> {
        match write {
            Write::Keys(op) => {
                let (response, keys) =
                    self.run(&op.request.ok_or(Error::KeyNotFound)?, is_asked)?;
                self.keys = keys;
                self.keys.close_revision();
                return response.map(Outcome::Keys).ok_or(Error::ResponseTooLarge);
            }
            Write::Compact(revision) => {
                self.check_alarms(false)?;
                self.keys.compact(revision)?;
            }
            Write::Grant(request) => {
                self.grant(Lease { id: request.id, ttl: request.ttl, granted: self.index })?
            }
            Write::Revoke(id) => {
                self.check_alarms(false)?;
                self.revoke(id)?;
            }
            Write::Expire(lease) if self.leases.get(&lease.id) == Some(&lease) => {
                self.revoke(lease.id)?
            }
            Write::Expire(_) => return Err(Error::LeaseNotFound),
            Write::Alarm(request) => return Ok(Outcome::Alarms(self.alarm(&request))),
            Write::AddMember(member) => Arc::make_mut(&mut self.members).add(member)?,
            Write::UpdateMember(member) => Arc::make_mut(&mut self.members).update(member)?,
            Write::RemoveMember(id) => Arc::make_mut(&mut self.members).remove(id, self.index)?,
            Write::PromoteMember(id) => Arc::make_mut(&mut self.members).promote(id)?,
            Write::Auth(write) => Arc::make_mut(&mut self.auth)
                .change(write.change.ok_or(Error::InvalidAuthChange)?)?,
        }
        Ok(Outcome::Done(self.keys.revision()))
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

    fn revoke(&mut self, id: i64) -> Result<(), Error> {
        self.leases.remove(&id).ok_or(Error::LeaseNotFound)?;
        for key in self.keys.of_lease(id) {
            self.keys.delete(key);
        }
        self.keys.close_revision();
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
