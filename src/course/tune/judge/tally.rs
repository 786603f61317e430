//! What the judge counts during a run. The tally also ends a run as soon as its result is known.

use std::ops::Range;

use laconic_budget::Phases;
use laconic_model::faults::AppliedFault;
use laconic_raft::{Event, Member, Micros};
use laconic_records::{AnswerKind, Fact, Record, Sink};
use laconic_sim::scenario::{EventKind, Fault, FaultKind, FaultTarget, Scenario};
use laconic_sim::virtual_time::Observer;

use super::variants::{ENOUGH_ELECTIONS, ENOUGH_MESSAGES, Variant};

/// Waiting for a leader that pauses for at most this long costs less than replacing that leader.
const SHORT_PAUSE: Micros = Micros::from_seconds(1);

/// The counts of one run.
pub struct Tally {
    variant: Variant,
    replicas: usize,
    /// The periods in which a fault justifies an election.
    disturbed: Vec<Range<Micros>>,
    lifetime: Range<Micros>,
    /// The coming moments at which the scenario needs a leader, the next one last.
    needs_leader_at: Vec<Micros>,
    /// The latest leader, unless it has stepped down or crashed.
    leader: Option<Member>,
    /// The latest leader, unless a fault has given the others a reason to replace it.
    healthy_leader: Option<Member>,
    /// The leader at the latest moment that needed one, and that moment.
    target: Option<(Member, Micros)>,
    /// When the target was killed.
    killed_at: Option<Micros>,
    /// When the first leader was elected.
    pub first_led_at: Option<Micros>,
    /// Measures the time without a leader.
    pub phases: Phases,
    /// The moments that needed a leader and had none. A fault that aims at the leader is then lost.
    pub missed_leaders: u64,
    /// The messages within the lifetime.
    pub messages: u64,
    /// The elections that replaced a healthy leader.
    pub needless_elections: u64,
    /// The failover, if the variant has one and it has ended. After a crash, it ends with the next
    /// `ok`. The simulator's clients never leave a silent leader, so that failover ends with the
    /// election.
    pub failover: Option<Micros>,
}

impl Tally {
    /// A tally for a `scenario` whose faults are shortened by the factor `shortening`.
    pub fn new(scenario: &Scenario, variant: Variant, shortening: f64) -> Tally {
        let start = scenario.start_wait;
        let mut needs_leader_at = Vec::from_iter(faults_of_leader(scenario).map(|at| start + at));
        needs_leader_at.extend((variant == Variant::Idle).then_some(start));
        needs_leader_at.sort_by_key(|at| std::cmp::Reverse(*at));

        let faults = scenario.network.faults.iter();
        let reasons = faults.filter(|fault| justifies_election(fault, shortening));
        Tally {
            variant,
            replicas: scenario.replicas,
            disturbed: reasons.map(|it| start + it.at..start + it.at + it.lasts).collect(),
            lifetime: start..start + scenario.lifetime,
            needs_leader_at,
            leader: None,
            healthy_leader: None,
            target: None,
            killed_at: None,
            first_led_at: None,
            phases: Phases::new(scenario.replicas),
            missed_leaders: 0,
            messages: 0,
            needless_elections: 0,
            failover: None,
        }
    }

    /// Whether the run has shown what its variant is for, given the faults that it has `applied`.
    /// The simulator aims at the leader that messages last named, which may be none or an old one.
    pub fn counts(&self, applied: &[AppliedFault]) -> bool {
        let is_paused = |(leader, _): (Member, Micros)| {
            applied.iter().any(|fault| fault.replica == Some(leader.0))
        };
        match self.variant {
            Variant::Idle => self.missed_leaders == 0,
            Variant::Crash => self.killed_at.is_some(),
            Variant::Silence => self.target.is_some_and(is_paused),
            _ => true,
        }
    }

    fn advance_to(&mut self, now: Micros) {
        while let Some(at) = self.needs_leader_at.pop_if(|at| *at <= now) {
            self.target = self.leader.map(|leader| (leader, at));
            self.missed_leaders += u64::from(self.leader.is_none());
        }
    }

    fn on_elected(&mut self, at: Micros, leader: Member) {
        let is_justified = self.disturbed.iter().any(|period| period.contains(&at));
        self.needless_elections += u64::from(self.healthy_leader.is_some() && !is_justified);
        self.healthy_leader = Some(leader);
        self.leader = Some(leader);
        self.first_led_at.get_or_insert(at);

        if let (Variant::Silence, Some((_, paused_at))) = (self.variant, self.target) {
            self.end_failover(paused_at, at);
        }
    }

    fn on_killed(&mut self, at: Micros, member: Member) {
        self.leader.take_if(|leader| *leader == member);
        self.healthy_leader.take_if(|leader| *leader == member);
        if self.target.is_some_and(|(target, _)| target == member) {
            self.killed_at = Some(at);
        }
    }

    fn end_failover(&mut self, failed_at: Micros, now: Micros) {
        if failed_at < now {
            self.failover.get_or_insert(now.since(failed_at));
        }
    }
}

/// When the faults of `scenario` that aim at the leader are due, from the end of `start_wait`.
fn faults_of_leader(scenario: &Scenario) -> impl Iterator<Item = Micros> {
    let events = scenario.events.iter();
    let events =
        events.filter(|it| matches!(it.kind, EventKind::KillLeader | EventKind::CutLeader));
    let faults = scenario.network.faults.iter();
    let faults = faults.filter(|it| it.kind.target() == Some(FaultTarget::Leader));
    events.map(|event| event.at).chain(faults.map(|fault| fault.at))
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
        self.advance_to(record.at);
        self.phases.record(record);
        match record.fact {
            Fact::Sent { to, .. } if self.lifetime.contains(&record.at) => {
                self.messages += to.receivers(record.source, self.replicas).len() as u64;
            }
            Fact::Partitioned { majority } if !majority.is_empty() => {
                self.healthy_leader.take_if(|leader| !majority.contains(*leader));
            }
            Fact::Killed { member, .. } => self.on_killed(record.at, member),
            Fact::State(Event::BecameLeader { .. }) => self.on_elected(record.at, record.source),
            Fact::State(Event::SteppedDown { .. }) => {
                self.leader.take_if(|leader| *leader == record.source);
            }
            Fact::Answered { outcome: AnswerKind::Ok, .. } => {
                if let (Variant::Crash, Some(killed_at)) = (self.variant, self.killed_at) {
                    self.end_failover(killed_at, record.at);
                }
            }
            _ => {}
        }
    }
}

impl Observer for Tally {
    fn goes_on(&self) -> bool {
        let is_spoilt = self.variant.needs_leader() && self.missed_leaders > 0;
        let has_enough = self.variant == Variant::IdleLoss
            && (self.needless_elections >= ENOUGH_ELECTIONS || self.messages >= ENOUGH_MESSAGES);
        self.failover.is_none() && !is_spoilt && !has_enough
    }
}
