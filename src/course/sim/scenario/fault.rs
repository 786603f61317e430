//! Faults of the virtual network and of single replicas, each with a beginning and an end (our own
//! key `network.faults`).

use laconic_raft::{Member, MemberSet, Micros};
use strum::{EnumString, IntoStaticStr, VariantNames};

/// The replica that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The believed leader when the fault begins. If there is none, nothing happens.
    Leader,
    /// The one of this rank.
    Replica(Member),
}

impl FaultTarget {
    /// The affected replica, given the believed `leader`.
    pub(crate) fn resolve(self, leader: Option<Member>) -> Option<Member> {
        match self {
            FaultTarget::Leader => leader,
            FaultTarget::Replica(member) => Some(member),
        }
    }
}

/// The state of a replica's disk at a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, VariantNames, IntoStaticStr, EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum Found {
    /// Intact.
    #[default]
    Kept,
    /// Empty, without the replica knowing. It is as if it had acknowledged data without storing it.
    Empty,
    /// A copy from its previous start. If other replicas detect that, it asks to be readmitted
    /// (rule R43).
    Old,
    /// New and empty. The replica knows this and asks to be readmitted (rule R39).
    New,
    /// One bit is flipped. If the bit matters, the replica refuses to start.
    Rotten,
    /// The newest file is truncated. The replica asks to be readmitted.
    Truncated,
    /// The newest file is deleted. The replica asks to be readmitted.
    Deleted,
}

/// What goes wrong while a fault lasts.
#[derive(Clone, Copy, Debug, PartialEq, VariantNames, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum FaultKind {
    /// Deliveries between replicas are lost.
    Loss {
        /// The probability that one is.
        fraction: f64,
    },
    /// Deliveries between replicas are held back, so that others overtake them.
    Delay {
        /// The probability that one is.
        fraction: f64,
        /// The longest delay. Long ones are rarer than short ones.
        most: Micros,
    },
    /// Deliveries between replicas arrive twice.
    Duplicates {
        /// The probability that one does.
        fraction: f64,
        /// The longest time until the second copy comes.
        most: Micros,
    },
    /// Requests of clients arrive twice at their replica.
    Repeats {
        /// The probability that one does.
        fraction: f64,
        /// The longest time until the second copy comes.
        most: Micros,
    },
    /// One way is cut: nothing passes from some replicas to others.
    Cut {
        /// The senders.
        from: MemberSet,
        /// The receivers.
        to: MemberSet,
    },
    /// A partition: nothing passes between these replicas and all others, either way.
    Split {
        /// One side.
        side: MemberSet,
    },
    /// A replica hears the others and is not heard by them. Clients hear it.
    Mute {
        /// The replica.
        whom: FaultTarget,
    },
    /// A replica is heard by the others and does not hear them. It hears clients.
    Deaf {
        /// The replica.
        whom: FaultTarget,
    },
    /// A replica is paused while its clock keeps running, as after SIGSTOP.
    Pause {
        /// The replica.
        whom: FaultTarget,
    },
    /// A replica's clock jumps ahead and stays ahead.
    ClockJump {
        /// The replica.
        whom: FaultTarget,
        /// The size of the jump.
        by: Micros,
    },
    /// A replica's turns take long: what it sends leaves late.
    Slow {
        /// The replica.
        whom: FaultTarget,
        /// How long a turn takes at most. Each takes a random part of it.
        turn: Micros,
    },
    /// A replica's disk is slow. This fault gives all replicas disks.
    SlowDisk {
        /// The replica.
        whom: FaultTarget,
        /// How much longer a sync takes at most. Each takes a random part of it.
        sync: Micros,
    },
    /// A replica's disk is full. The process exits at the first failed write, without losing stored
    /// data. It restarts when the fault ends. This fault gives all replicas disks.
    FullDisk {
        /// The replica.
        whom: FaultTarget,
    },
    /// An operator removes a replica (rule R41), which exits when it learns that. It rejoins with a
    /// new disk when the fault ends. This fault gives all replicas disks.
    Leave {
        /// The replica.
        whom: FaultTarget,
    },
    /// A replica's receive buffer is small, and drops datagrams when it is full.
    SmallSocket {
        /// The replica.
        whom: FaultTarget,
        /// The buffer's size in bytes, including the kernel's overhead.
        bytes: u64,
    },
    /// A replica crashes, and clients notice that. When the fault ends, it restarts with all that
    /// it knew, even if an event has killed it. It needs no disk, so the past stays as it is.
    Crash {
        /// The replica.
        whom: FaultTarget,
    },
    /// A replica's machine crashes and may lose unsynced data. It restarts when the fault ends.
    /// This fault gives all replicas disks.
    Restart {
        /// The replica.
        whom: FaultTarget,
        /// The state of its disk at the restart. Undetected loss of acknowledged data breaks
        /// safety.
        found: Found,
        /// Whether the replica gets SIGTERM first, so that it can transfer leadership (rule R38).
        told: bool,
    },
    /// All replicas crash and restart together.
    RestartAll {
        /// The state of their disks at the restart.
        found: Found,
    },
}

impl FaultKind {
    /// The fault's name in scenario files.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The affected replica, if the fault affects a single one.
    pub fn target(mut self) -> Option<FaultTarget> {
        self.whom().copied()
    }

    /// The place of [`FaultKind::target`].
    pub(crate) fn whom(&mut self) -> Option<&mut FaultTarget> {
        use FaultKind::*;
        match self {
            Mute { whom } | Deaf { whom } | SmallSocket { whom, .. } => Some(whom),
            Pause { whom } | ClockJump { whom, .. } | Slow { whom, .. } => Some(whom),
            SlowDisk { whom, .. } | FullDisk { whom } => Some(whom),
            Crash { whom } | Restart { whom, .. } | Leave { whom } => Some(whom),
            Loss { .. } | Delay { .. } | Duplicates { .. } | Repeats { .. } => None,
            Cut { .. } | Split { .. } | RestartAll { .. } => None,
        }
    }

    /// The probability that a datagram is affected, if the fault is random.
    pub(crate) fn fraction(self) -> Option<f64> {
        match self {
            FaultKind::Loss { fraction }
            | FaultKind::Delay { fraction, .. }
            | FaultKind::Duplicates { fraction, .. }
            | FaultKind::Repeats { fraction, .. } => Some(fraction),
            _ => None,
        }
    }

    /// Whether replicas need a disk for it.
    pub const fn needs_disks(self) -> bool {
        matches!(
            self,
            FaultKind::Restart { .. }
                | FaultKind::RestartAll { .. }
                | FaultKind::Leave { .. }
                | FaultKind::SlowDisk { .. }
                | FaultKind::FullDisk { .. }
        )
    }

    /// Whether only the virtual engine supports it. The real engine cannot disturb the machine, and
    /// does not tamper with data directories.
    pub(super) const fn is_virtual(self) -> bool {
        !matches!(
            self,
            FaultKind::Restart { found: Found::Kept | Found::New, .. }
                | FaultKind::RestartAll { found: Found::Kept }
        )
    }

    /// Whether it affects nothing, because its probability is 0 or one of its sides is empty.
    fn is_empty(self, replicas: usize) -> bool {
        match self {
            FaultKind::Cut { from, to } => from.is_empty() || to.is_empty(),
            FaultKind::Split { side } => side.is_empty() || side.len() == replicas,
            _ => self.fraction() == Some(0.0),
        }
    }
}

/// A fault with its time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Fault {
    /// What goes wrong.
    pub kind: FaultKind,
    /// When it begins, counted from the end of `start_wait`.
    pub at: Micros,
    /// How long it lasts.
    pub lasts: Micros,
}

impl Fault {
    /// Expands `RestartAll` into one restart per replica. Other faults stay as they are.
    pub(crate) fn of_each(self, replicas: usize) -> impl Iterator<Item = Fault> {
        let is_of_all = matches!(self.kind, FaultKind::RestartAll { .. });
        let whom =
            (0..if is_of_all { replicas as u8 } else { 1 }).map(Member).map(FaultTarget::Replica);
        whom.map(move |whom| match self.kind {
            FaultKind::RestartAll { found } => {
                Fault { kind: FaultKind::Restart { whom, found, told: false }, ..self }
            }
            _ => self,
        })
    }

    /// Whether it is a crash that lasts no time. That ends the replica's other outages too.
    pub(crate) fn is_revival(&self) -> bool {
        matches!(self.kind, FaultKind::Crash { .. }) && self.lasts == Micros(0)
    }

    /// Why it has no effect in a run that ends at `end` (counted like `at`); `None` if it may have
    /// one.
    pub(super) fn why_idle(&self, replicas: usize, end: Micros) -> Option<&'static str> {
        let reasons = [
            (self.at >= end, "begins after the end of the run"),
            (self.lasts == Micros(0) && !self.is_revival(), "lasts no time"),
            (self.kind.is_empty(replicas), "affects nothing"),
        ];
        reasons.into_iter().find_map(|(is_so, reason)| is_so.then_some(reason))
    }
}
