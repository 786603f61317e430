//! The active alarms. While one is active, the cluster refuses some requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::api::{AlarmMember, AlarmRequest, alarm, alarm_action};
use crate::error::Error;

/// The active alarms, as type and member ID. A clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alarms(Arc<BTreeSet<(i32, u64)>>);

impl Alarms {
    /// Whether any member has raised an alarm of this type.
    pub fn has(&self, kind: i32) -> bool {
        self.0.iter().any(|(active, _)| *active == kind)
    }

    /// The alarms of a store that is closed for a migration ([`AlarmMember::CLOSED_FOR_MIGRATION`])
    /// if `is_closed`, and otherwise no alarms.
    pub fn closed_if(is_closed: bool) -> Alarms {
        is_closed.then_some(AlarmMember::CLOSED_FOR_MIGRATION).into_iter().collect()
    }

    /// Whether the store was made read-only for a migration.
    pub fn is_closed(&self) -> bool {
        let AlarmMember { alarm, member_id } = AlarmMember::CLOSED_FOR_MIGRATION;
        self.0.contains(&(alarm, member_id))
    }

    /// The alarms of this type. As in etcd, [`alarm::NONE`] asks for all.
    pub fn list(&self, kind: i32) -> Vec<AlarmMember> {
        let asked = self.0.iter().filter(|(active, _)| kind == alarm::NONE || kind == *active);
        asked.map(|&(alarm, member_id)| AlarmMember { member_id, alarm }).collect()
    }

    /// Fails while the members' states differ, or the store is closed.
    pub(super) fn check_corruption(&self) -> Result<(), Error> {
        if self.has(alarm::CORRUPT) { Err(Error::Corrupt) } else { Ok(()) }
    }

    /// Fails while the members' states differ. A store that is only closed for a migration stays
    /// readable, because Patroni demotes its database if it cannot read for 10 s.
    pub(super) fn check_readable(&self) -> Result<(), Error> {
        if self.is_closed() && self.list(alarm::CORRUPT) == [AlarmMember::CLOSED_FOR_MIGRATION] {
            return Ok(());
        }
        self.check_corruption()
    }

    /// Fails while no data may be added. Deletions still work, so that space can be freed.
    pub(super) fn check_space(&self) -> Result<(), Error> {
        if self.has(alarm::NO_SPACE) { Err(Error::NoSpace) } else { Ok(()) }
    }

    /// Carries out a request. Returns the alarms that it has listed, raised or cleared.
    pub(super) fn apply(&mut self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let AlarmRequest { action, member_id, alarm } = *request;
        let named = vec![AlarmMember { member_id, alarm }];
        match action {
            alarm_action::GET => self.list(alarm),
            alarm_action::ACTIVATE if alarm != alarm::NONE => {
                Arc::make_mut(&mut self.0).insert((alarm, member_id));
                named
            }
            alarm_action::DEACTIVATE if self.0.contains(&(alarm, member_id)) => {
                Arc::make_mut(&mut self.0).remove(&(alarm, member_id));
                named
            }
            _ => Vec::new(),
        }
    }
}

impl FromIterator<AlarmMember> for Alarms {
    fn from_iter<I: IntoIterator<Item = AlarmMember>>(all: I) -> Alarms {
        Alarms(Arc::new(all.into_iter().map(|active| (active.alarm, active.member_id)).collect()))
    }
}
