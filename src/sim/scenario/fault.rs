//! Faults of the virtual network and of single replicas, each with a beginning and an end (our own
//! key `network.faults`).

use laconic_raft::{Member, MemberSet, Micros};
use strum::{EnumString, IntoStaticStr, VariantNames};

/// The replica that a fault meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whom {
    /// The one that the simulator takes for the leader when the fault begins. If it knows none,
    /// nothing happens.
    Leader,
    /// The one of this rank.
    Replica(Member),
}

impl Whom {
    /// The replica, while `leader` is taken for the leader.
    pub(crate) fn resolve(self, leader: Option<Member>) -> Option<Member> {
        match self {
            Whom::Leader => leader,
            Whom::Replica(member) => Some(member),
        }
    }
}

/// What a replica finds on its disk when it comes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, VariantNames, IntoStaticStr, EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum Found {
    /// What it had stored.
    #[default]
    Kept,
    /// Nothing, as if it had answered before anything was stored.
    Empty,
    /// What was there when it had last begun, as if somebody had put back a copy. If the others say
    /// so, it asks to be taken in anew (rule R43).
    Old,
    /// A new disk, with nothing on it. It knows that, and asks to be taken in (rule R39).
    New,
    /// What it had stored, with one bit changed. Where that bit counts, the replica refuses to
    /// begin.
    Rotten,
    /// What it had stored, but for the end of the newest file, which was cut off. It asks to be
    /// taken in anew.
    Truncated,
    /// The same without the newest file.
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
        whom: Whom,
    },
    /// A replica is heard by the others and does not hear them. It hears clients.
    Deaf {
        /// The replica.
        whom: Whom,
    },
    /// A replica stands still while its clock runs on, as after SIGSTOP.
    Pause {
        /// The replica.
        whom: Whom,
    },
    /// A replica's clock jumps: from the beginning of the fault on it shows more than it should.
    ClockJump {
        /// The replica.
        whom: Whom,
        /// How much more.
        by: Micros,
    },
    /// A replica's turns take long: what it sends leaves late.
    Slow {
        /// The replica.
        whom: Whom,
        /// How long a turn takes at most. Each takes a random part of it.
        turn: Micros,
    },
    /// A replica's disk is slow. Where this occurs, all replicas store what they must.
    SlowDisk {
        /// The replica.
        whom: Whom,
        /// How much longer a sync takes at most. Each takes a random part of it.
        sync: Micros,
    },
    /// A replica's disk is full. The first write that fails ends the process, and nothing that was
    /// stored is lost. It begins again when the fault ends. Where this occurs, all replicas store
    /// what they must.
    FullDisk {
        /// The replica.
        whom: Whom,
    },
    /// An operator lets a replica go (rule R41). It ends when it knows, and has a new disk when it
    /// comes back, which is when the fault ends. Where this occurs, all replicas store what they
    /// must.
    Leave {
        /// The replica.
        whom: Whom,
    },
    /// A replica's socket holds little, and loses what comes when it is full.
    SmallSocket {
        /// The replica.
        whom: Whom,
        /// How much the kernel charges for what the socket holds at most, in bytes.
        bytes: u64,
    },
    /// A replica's machine fails when the fault begins, and what it had not synced may be lost. It
    /// comes back when the fault ends. Where this occurs, all replicas store what they must.
    Restart {
        /// The replica.
        whom: Whom,
        /// What it finds then. No replica can make up for what others count on and is gone.
        found: Found,
        /// Whether the replica is told to stop before, so that it can hand over its office (rule
        /// R38).
        told: bool,
    },
    /// The same to all replicas at once.
    RestartAll {
        /// What each finds then.
        found: Found,
    },
}

impl FaultKind {
    /// The fault's name in scenario files.
    pub fn name(self) -> &'static str {
        self.into()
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

    /// Whether only virtual time has it: real machines cannot be told to be wrong, and
    /// what real replicas have stored is not tampered with.
    pub(super) const fn is_virtual(self) -> bool {
        !matches!(
            self,
            FaultKind::Restart { found: Found::Kept | Found::New, .. }
                | FaultKind::RestartAll { found: Found::Kept }
        )
    }

    /// Whether it meets nothing in a cluster of `replicas` replicas: no deliveries, or nobody on
    /// one of its sides.
    fn is_empty(self, replicas: usize) -> bool {
        match self {
            FaultKind::Loss { fraction }
            | FaultKind::Delay { fraction, .. }
            | FaultKind::Duplicates { fraction, .. }
            | FaultKind::Repeats { fraction, .. } => fraction == 0.0,
            FaultKind::Cut { from, to } => from.is_empty() || to.is_empty(),
            FaultKind::Split { side } => side.is_empty() || side.len() == replicas,
            _ => false,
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
    /// The same as faults that each meet one replica at most, in a run of `replicas`.
    pub(crate) fn of_each(self, replicas: usize) -> impl Iterator<Item = Fault> {
        let is_of_all = matches!(self.kind, FaultKind::RestartAll { .. });
        let whom = (0..if is_of_all { replicas as u8 } else { 1 }).map(Member).map(Whom::Replica);
        whom.map(move |whom| match self.kind {
            FaultKind::RestartAll { found } => {
                Fault { kind: FaultKind::Restart { whom, found, told: false }, ..self }
            }
            _ => self,
        })
    }

    /// Why it changes nothing in a run of `replicas` replicas that ends at `end`, a time like its
    /// own; `None` if it may change something.
    pub(super) fn why_idle(&self, replicas: usize, end: Micros) -> Option<&'static str> {
        let reasons = [
            (self.at >= end, "begins after the end of the run"),
            (self.lasts == Micros(0), "lasts no time"),
            (self.kind.is_empty(replicas), "meets nothing"),
        ];
        reasons.into_iter().find_map(|(is_so, reason)| is_so.then_some(reason))
    }
}
