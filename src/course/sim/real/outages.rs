//! The schedule of a scenario's `restart` and `restart_all` faults.

use std::collections::BTreeMap;

use laconic_raft::{Member, Micros};

use crate::scenario::{Fault, FaultKind, FaultTarget, Found, Scenario};

/// What happens to a replica's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// It is killed.
    Kill(Member),
    /// It gets SIGTERM.
    Stop(Member),
    /// It is relaunched with this disk state.
    Launch(Member, Found),
}

/// The end of a process.
struct End {
    at: Micros,
    lasts: Micros,
    whom: FaultTarget,
    found: Found,
    told: bool,
}

/// The next start of a process.
struct Launch {
    at: Micros,
    found: Found,
}

/// The pending stops and launches.
pub(super) struct Outages {
    /// The pending stops, with the next one last.
    ends: Vec<End>,
    launches: BTreeMap<Member, Launch>,
}

impl Outages {
    /// The outages of `scenario`, on the run's clock.
    pub fn new(scenario: &Scenario) -> Outages {
        let each =
            scenario.network.faults.iter().flat_map(|fault| fault.of_each(scenario.replicas));
        let end = |fault: Fault| match fault.kind {
            FaultKind::Restart { whom, found, told } => {
                let at = scenario.start_wait + fault.at;
                Some(End { at, lasts: fault.lasts, whom, found, told })
            }
            _ => None,
        };
        let mut ends: Vec<_> = each.filter_map(end).collect();
        ends.sort_by_key(|end| std::cmp::Reverse(end.at));
        Outages { ends, launches: BTreeMap::new() }
    }

    /// Takes the next action due at `now`. `leader` is the believed leader.
    pub fn take_due(&mut self, now: Micros, leader: Option<Member>) -> Option<Turn> {
        if let Some((member, launch)) = self.launches.extract_if(.., |_, it| it.at <= now).next() {
            return Some(Turn::Launch(member, launch.found));
        }
        let End { lasts, whom, found, told, .. } = self.ends.pop_if(|end| end.at <= now)?;
        let member = whom.resolve(leader)?;
        // A replica that is down already is launched once, after its last outage.
        let launch = self.launches.entry(member).or_insert(Launch { at: now, found });
        launch.at = launch.at.max(now + lasts);
        if found == Found::New {
            launch.found = found;
        }
        Some(if told { Turn::Stop(member) } else { Turn::Kill(member) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_replica_is_relaunched() {
        let mut scenario = Scenario::load("simple-1").unwrap();
        scenario.start_wait = Micros(100);
        let fault = |kind, at| Fault { kind, at: Micros(at), lasts: Micros(5) };
        let leader =
            FaultKind::Restart { whom: FaultTarget::Leader, found: Found::New, told: false };
        scenario.network.faults = vec![fault(leader, 10), fault(leader, 20)];
        let mut outages = Outages::new(&scenario);
        let mut due = |at, leader| outages.take_due(Micros(at), leader);
        assert_eq!(due(109, Some(Member(2))), None);
        assert_eq!(due(110, Some(Member(2))), Some(Turn::Kill(Member(2))));
        assert_eq!(due(114, None), None);
        assert_eq!(due(115, None), Some(Turn::Launch(Member(2), Found::New)));
        assert_eq!(due(120, None), None, "nobody leads");
        assert_eq!(due(200, Some(Member(1))), None);
    }

    #[test]
    fn overlapping_outages_end_with_one_launch() {
        let mut scenario = Scenario::load("simple-1").unwrap();
        scenario.start_wait = Micros(0);
        let whom = FaultTarget::Replica(Member(1));
        let fault = |found, at, lasts| {
            let kind = FaultKind::Restart { whom, found, told: false };
            Fault { kind, at: Micros(at), lasts: Micros(lasts) }
        };
        scenario.network.faults = vec![fault(Found::Kept, 1, 8), fault(Found::New, 2, 1)];
        let mut outages = Outages::new(&scenario);
        let turns = (0..20).filter_map(|at| Some((at, outages.take_due(Micros(at), None)?)));
        let (kill, launch) = (Turn::Kill(Member(1)), Turn::Launch(Member(1), Found::New));
        assert_eq!(Vec::from_iter(turns), [(1, kill), (2, kill), (9, launch)]);
    }
}
