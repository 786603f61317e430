//! What the judge counts during a run. The tally also ends a run as soon as its failover is known.

use std::ops::Range;

use laconic_raft::{Event, Member, Micros};
use laconic_records::{AnswerKind, Fact, Record, Sink};
use laconic_replica::Replica;
use laconic_sim::scenario::{Fault, FaultKind, Scenario};
use laconic_sim::virtual_time::Observer;

use super::variants::Variant;

/// Waiting for a leader that pauses for at most this long costs less than replacing that leader.
const SHORT_PAUSE: Micros = Micros::from_seconds(1);

/// The failure of the leader whose failover is measured.
#[derive(Clone, Copy)]
enum Failure {
    /// The failover ends with the next `ok`.
    Crash(Micros),
    /// The simulator's clients never leave a silent leader, so the failover ends with the election.
    Silence(Micros),
}

/// The counts of one run.
pub struct Tally {
    replicas: usize,
    /// The periods in which a fault justifies an election.
    disturbed: Vec<Range<Micros>>,
    lifetime: Range<Micros>,
    /// The latest leader, unless a fault has given the others a reason to replace it.
    healthy_leader: Option<Member>,
    failure: Option<Failure>,
    /// The messages within the lifetime.
    pub messages: u64,
    /// The elections that replaced a healthy leader.
    pub needless_elections: u64,
    /// The failover, if the variant has one and it has ended.
    pub failover: Option<Micros>,
}

impl Tally {
    /// A tally for a `scenario` whose faults are shortened by the factor `shortening`.
    pub fn new(scenario: &Scenario, variant: Variant, shortening: f64) -> Tally {
        let start = scenario.start_wait;
        let faults = &scenario.network.faults;
        let failure = match variant {
            // The simulator kills the leader up to 100 ms late, and the record of the kill corrects
            // this time. The time stays if there is no leader to kill.
            Variant::Crash => {
                Some(Failure::Crash(start + scenario.events[0].at + Micros::from_millis(200)))
            }
            Variant::Silence => Some(Failure::Silence(start + faults[0].at)),
            _ => None,
        };

        let reasons = faults.iter().filter(|fault| justifies_election(fault, shortening));
        Tally {
            replicas: scenario.replicas,
            disturbed: reasons.map(|it| start + it.at..start + it.at + it.lasts).collect(),
            lifetime: start..start + scenario.lifetime,
            healthy_leader: None,
            failure,
            messages: 0,
            needless_elections: 0,
            failover: None,
        }
    }

    fn on_elected(&mut self, at: Micros, leader: Member) {
        let is_justified = self.disturbed.iter().any(|period| period.contains(&at));
        self.needless_elections += u64::from(self.healthy_leader.is_some() && !is_justified);
        self.healthy_leader = Some(leader);

        if let Some(Failure::Silence(since)) = self.failure {
            self.end_failover(since, at);
        }
    }

    fn end_failover(&mut self, failed_at: Micros, now: Micros) {
        if failed_at < now {
            self.failover.get_or_insert(now.since(failed_at));
        }
    }
}

fn justifies_election(fault: &Fault, shortening: f64) -> bool {
    use FaultKind::{Cut, Deaf, Mute, Pause, Split};
    match fault.kind {
        Cut { .. } | Split { .. } | Mute { .. } | Deaf { .. } => true,
        Pause { .. } => fault.lasts.0 as f64 * shortening > SHORT_PAUSE.0 as f64,
        _ => false,
    }
}

impl Sink for Tally {
    fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::Sent { to, .. } if self.lifetime.contains(&record.at) => {
                self.messages += to.receivers(record.source, self.replicas).len() as u64;
            }
            Fact::Partitioned { majority } if !majority.is_empty() => {
                self.healthy_leader.take_if(|leader| !majority.contains(*leader));
            }
            Fact::Killed { member, .. } => {
                self.healthy_leader.take_if(|leader| *leader == member);
                if let Some(Failure::Crash(at)) = &mut self.failure {
                    *at = record.at;
                }
            }
            Fact::State(Event::BecameLeader { .. }) => self.on_elected(record.at, record.source),
            Fact::Answered { outcome: AnswerKind::Ok, .. } => {
                if let Some(Failure::Crash(since)) = self.failure {
                    self.end_failover(since, record.at);
                }
            }
            _ => {}
        }
    }
}

impl Observer for Tally {
    fn join(&mut self, _: &Replica) {}
    fn sample(&mut self, _: Micros, _: Micros, _: &Replica) {}

    fn goes_on(&self) -> bool {
        self.failover.is_none()
    }
}
