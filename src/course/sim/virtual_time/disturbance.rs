//! Applies a scenario's `network.faults` during a run: which are active, and how they affect a
//! delivery.

use laconic_campaign::random_stream::{Probability, RandomStream};
use laconic_model::faults::AppliedFault;
use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::Fate;

use crate::scenario::{Fault, FaultKind, FaultTarget, Scenario};

/// The time from SIGTERM to the crash in a graceful restart.
const NOTICE: Micros = Micros(2_000);

/// The start or end of a fault's effect on a replica.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    /// It is paused until this time.
    Pause(Micros),
    /// Its turns take up to this much longer.
    Turn(Micros),
    /// Its clock jumps ahead by this much.
    Jump(Micros),
    /// Its socket holds this many bytes.
    Socket(u64),
    /// Its syncs take up to this much longer.
    Sync(Micros),
    /// Its disk is full.
    Full,
    /// It is to leave the cluster from this time on.
    Leave(Micros),
    /// It gets SIGTERM.
    Stop,
    /// Its machine fails.
    Crash,
    /// Its machine fails, and clients notice that.
    Vanish,
    /// This fault ends.
    End(FaultKind),
    /// It restarts, if it is down.
    Start,
}

impl Change {
    /// The state in which a fault of this `kind` keeps its replica while it lasts.
    const fn lasting(kind: FaultKind) -> Option<Change> {
        match kind {
            FaultKind::Slow { turn, .. } => Some(Change::Turn(turn)),
            FaultKind::SlowDisk { sync, .. } => Some(Change::Sync(sync)),
            FaultKind::FullDisk { .. } => Some(Change::Full),
            FaultKind::SmallSocket { bytes, .. } => Some(Change::Socket(bytes)),
            _ => None,
        }
    }
}

/// Whether a fault of this `kind` keeps its replica down for all its time.
const fn is_outage(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Crash { .. } | FaultKind::Restart { .. })
}

/// Whether a replica restarts when the fault `ended` is over, while these `others` still affect it.
fn restarts_after(ended: FaultKind, others: &[FaultKind]) -> bool {
    let may_stop = matches!(ended, FaultKind::Leave { .. } | FaultKind::FullDisk { .. });
    let is_held = others.iter().any(|other| is_outage(*other) || other.name() == ended.name());
    (is_outage(ended) || may_stop) && !is_held
}

/// An active fault.
struct ActiveFault {
    kind: FaultKind,
    /// The affected replica, if any.
    whom: Option<Member>,
    /// The links that it cuts, from the first set to the second.
    cut: Option<(MemberSet, MemberSet)>,
    chance: Probability,
    until: Micros,
}

/// All faults of a run.
pub(super) struct Disturbance {
    /// Those that have not begun, the next one last.
    coming: Vec<Fault>,
    active: Vec<ActiveFault>,
    /// Those that have begun and leave no record.
    pub applied: Vec<AppliedFault>,
    /// When the next one begins or ends.
    pub next_at: Micros,
    all: MemberSet,
    random: RandomStream,
}

impl Disturbance {
    pub fn new(scenario: &Scenario, seed: u64) -> Disturbance {
        let all = MemberSet::all(scenario.replicas);
        let faults = scenario.network.faults.iter().flat_map(|fault| fault.of_each(all.len()));
        let mut coming: Vec<Fault> = faults.collect();
        coming.iter_mut().for_each(|fault| fault.at += scenario.start_wait);
        coming.sort_by_key(|fault| std::cmp::Reverse(fault.at));
        let next_at = coming.last().map_or(Micros::NEVER, |fault| fault.at);
        Disturbance {
            coming,
            active: Vec::new(),
            applied: Vec::new(),
            next_at,
            all,
            random: RandomStream::new(seed, "faults", 0),
        }
    }

    /// Ends and begins what is due at `now`. Returns what changes for which replica.
    pub fn advance(&mut self, now: Micros, leader: Option<Member>) -> Vec<(Member, Change)> {
        let mut changes = Vec::new();
        while let Some(place) = self.active.iter().position(|fault| fault.until <= now) {
            let ActiveFault { kind, whom, .. } = self.active.remove(place);
            if let Some(member) = whom {
                changes.extend(self.after_end(kind, member).map(|change| (member, change)));
            }
        }
        while let Some(fault) = self.coming.pop_if(|fault| fault.at <= now) {
            self.begin(now, fault, leader, &mut changes);
        }
        let ends = self.active.iter().map(|fault| fault.until).min();
        let begins = self.coming.last().map(|fault| fault.at);
        self.next_at = ends.into_iter().chain(begins).min().unwrap_or(Micros::NEVER);
        changes
    }

    /// What changes for `member` when a fault of this `kind` has ended. Its other faults go on.
    fn after_end(&self, kind: FaultKind, member: Member) -> impl Iterator<Item = Change> {
        let own = self.active.iter().filter(|fault| fault.whom == Some(member));
        let others = Vec::from_iter(own.map(|fault| fault.kind));
        let start = restarts_after(kind, &others).then_some(Change::Start);
        let lasting = others.into_iter().filter_map(Change::lasting);
        std::iter::once(Change::End(kind)).chain(lasting).chain(start)
    }

    fn begin(
        &mut self,
        now: Micros,
        fault: Fault,
        leader: Option<Member>,
        changes: &mut Vec<(Member, Change)>,
    ) {
        let mut kind = fault.kind;
        let until = now + fault.lasts;
        let mut affected = None;
        let mut cut = match kind {
            FaultKind::Cut { from, to } => Some((from, to)),
            FaultKind::Split { side } => Some((side, self.all.without(side))),
            _ => None,
        };
        if let Some(whom) = kind.whom() {
            affected = whom.resolve(leader);
            let Some(member) = affected else { return };
            if fault.is_revival() {
                let own = self.active.iter_mut().filter(|other| other.whom == affected);
                own.filter(|other| is_outage(other.kind)).for_each(|outage| outage.until = now);
            }
            let mut apply = |change| changes.push((member, change));
            match kind {
                FaultKind::Restart { found, told: true, .. } => {
                    apply(Change::Stop);
                    let whom = FaultTarget::Replica(member);
                    let kind = FaultKind::Restart { whom, found, told: false };
                    self.coming.push(Fault { kind, at: fault.at + NOTICE, ..fault });
                    return self.coming.sort_by_key(|fault| std::cmp::Reverse(fault.at));
                }
                FaultKind::Restart { .. } => apply(Change::Crash),
                FaultKind::Crash { .. } => apply(Change::Vanish),
                FaultKind::Mute { .. } => cut = Some((MemberSet::only(member), self.all)),
                FaultKind::Deaf { .. } => cut = Some((self.all, MemberSet::only(member))),
                FaultKind::ClockJump { by, .. } => apply(Change::Jump(by)),
                FaultKind::Leave { .. } => apply(Change::Leave(now)),
                _ => apply(Change::lasting(kind).unwrap_or(Change::Pause(until))),
            }
        }
        use FaultKind::{Crash, Leave, Restart};
        if !matches!(kind, Crash { .. } | Restart { .. } | Leave { .. }) {
            self.applied.push(AppliedFault {
                kind: kind.name().to_owned(),
                replica: affected.map(|member| member.0),
                at_us: now.0,
                lasts_us: fault.lasts.0,
            });
        }
        let chance = Probability::of(kind.fraction().unwrap_or(0.0));
        self.active.push(ActiveFault { kind, whom: affected, cut, chance, until });
    }

    /// Decides whether to duplicate a client's request. Returns the duplicate's delay.
    pub fn repeat(&mut self) -> Option<Micros> {
        let Disturbance { active, random, .. } = self;
        active.iter().find_map(|fault| match fault.kind {
            FaultKind::Repeats { most, .. } => {
                random.chance(fault.chance).then(|| tail(random, most))
            }
            _ => None,
        })
    }

    /// Applies the active faults to a delivery.
    pub fn deliver(&mut self, from: Member, to: Member) -> Passage {
        let mut passage = Passage { fate: Fate::Delivered, delay: Micros(0), copy: None };
        for fault in &self.active {
            if let Some((senders, receivers)) = fault.cut {
                let parted = senders.contains(from) && receivers.contains(to);
                let two_way = matches!(fault.kind, FaultKind::Split { .. });
                let back = two_way && senders.contains(to) && receivers.contains(from);
                if parted || back {
                    return Passage { fate: Fate::CutOff, ..passage };
                }
            } else if self.random.chance(fault.chance) {
                match fault.kind {
                    FaultKind::Loss { .. } => return Passage { fate: Fate::Dropped, ..passage },
                    FaultKind::Delay { most, .. } => {
                        passage.delay += tail(&mut self.random, most);
                    }
                    FaultKind::Duplicates { most, .. } => {
                        passage.copy = Some(tail(&mut self.random, most));
                    }
                    _ => {}
                }
            }
        }
        passage
    }
}

/// What becomes of a delivery.
pub(super) struct Passage {
    /// Delivered, cut off or dropped.
    pub fate: Fate,
    /// How long it is held back.
    pub delay: Micros,
    /// How much later a second copy comes, if one does.
    pub copy: Option<Micros>,
}

/// A delay of at most `most`. Half of all are shorter than a fifth of it.
fn tail(random: &mut RandomStream, most: Micros) -> Micros {
    let part = random.below(most.0 + 1);
    Micros(random.below(part + 1))
}
