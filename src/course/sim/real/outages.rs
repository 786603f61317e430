//! The schedule of a scenario's `restart` and `restart_all` faults.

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

/// The pending stops and launches.
pub(super) struct Outages {
    /// The pending stops, with the next one last.
    ends: Vec<End>,
    launches: Vec<(Micros, Member, Found)>,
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
        Outages { ends, launches: Vec::new() }
    }

    /// Takes the next action due at `now`. `leader` is the believed leader.
    pub fn take_due(&mut self, now: Micros, leader: Option<Member>) -> Option<Turn> {
        if let Some(place) = self.launches.iter().position(|(at, ..)| *at <= now) {
            let (_, member, found) = self.launches.swap_remove(place);
            return Some(Turn::Launch(member, found));
        }
        let End { lasts, whom, found, told, .. } = self.ends.pop_if(|end| end.at <= now)?;
        let member = whom.resolve(leader)?;
        self.launches.push((now + lasts, member, found));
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
}
