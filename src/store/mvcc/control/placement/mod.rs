//! Leader placement: finds out whether the clients would be clearly better off under another leader
//! (rule R92).
//!
//! Followers do not talk to each other, so the round trips between them are unknown. In a
//! [`PingSurvey`], each voter pings its peers once, and reports the round trips with the request
//! counts of its `clients`. From those reports, `latency` estimates each client's latency under
//! each leader, and the leader's `search` compares several surveys. Each member's
//! [`LeaderPlacement`] keeps the state that must survive a change of leader. After a transfer, the
//! members' `shares` of the load decide which of them can have the transfer undone.

mod clients;
mod latency;
mod search;
mod shares;

use std::collections::BTreeMap;

use laconic_raft::{Member, MemberSet, Micros, Term};

pub use clients::{ClientLatencies, RequestKind, TransferOutcome};
pub use latency::{ProtocolOptions, commit_time, is_early_commit_worthwhile};
pub use search::{LeaderSearch, MAX_PADDING, SearchStep};
pub use shares::LoadShares;

use crate::frame::TransferReason;

/// The cooldown after a leadership transfer for lower latency. Each further transfer doubles the
/// cooldown.
const MIN_COOLDOWN: Micros = Micros::from_seconds(300);
const MAX_COOLDOWN: Micros = Micros::from_seconds(24 * 3_600);
/// A member whose process or disk stalls for this long does not offer to lead for a while.
const STALL_THRESHOLD: Micros = Micros::from_millis(200);
const INELIGIBLE_AFTER_STALL: Micros = Micros::from_seconds(300);

/// One voter's measurement of its links.
#[derive(Debug, Default)]
pub struct PingSurvey {
    /// The leader's term, and the survey's number in that term.
    id: (Term, u64),
    began_at: Micros,
    awaited_peers: MemberSet,
    round_trips_us: BTreeMap<u32, u64>,
}

impl PingSurvey {
    /// Starts a measurement whose pings are sent to the `others` at `now`.
    pub const fn new(now: Micros, name: (Term, u64), others: MemberSet) -> PingSurvey {
        PingSurvey {
            id: name,
            began_at: now,
            awaited_peers: others,
            round_trips_us: BTreeMap::new(),
        }
    }

    /// A voter has answered. After the last answer, this returns the round trips by rank. So a
    /// member that cannot reach all others makes no report.
    pub fn on_pong(
        &mut self,
        now: Micros,
        name: (Term, u64),
        from: Member,
    ) -> Option<BTreeMap<u32, u64>> {
        if name != self.id || !self.awaited_peers.contains(from) {
            return None;
        }
        self.awaited_peers.remove(from);
        self.round_trips_us.insert(from.0.into(), now.since(self.began_at).0);
        self.awaited_peers.is_empty().then(|| std::mem::take(&mut self.round_trips_us))
    }
}

/// The last leadership transfer that was made to lower the clients' latency.
#[derive(Clone, Copy, Debug)]
pub struct LeadershipTransfer {
    pub from: Member,
    pub to: Member,
}

/// The state that each member keeps about leadership transfers for lower latency.
#[derive(Debug, Default)]
pub struct LeaderPlacement {
    /// The length of the cooldown after the last transfer, and when it ends.
    cooldown: Micros,
    cooldown_until: Micros,
    last_transfer: Option<LeadershipTransfer>,
    /// This member does not offer to lead before then.
    ineligible_until: Micros,
    /// The reason that the last leader gave for transferring leadership. It is kept until there is
    /// a new leader.
    pub transfer_reason: Option<TransferReason>,
    pub survey: PingSurvey,
    pub clients: ClientLatencies,
}

impl LeaderPlacement {
    /// This member's process or its disk has stalled for `length`.
    pub fn on_delay(&mut self, now: Micros, length: Micros) {
        if length >= STALL_THRESHOLD {
            self.ineligible_until = now + INELIGIBLE_AFTER_STALL;
        }
    }

    /// Whether this member may take over leadership to lower the clients' latency.
    pub fn is_eligible(&self, now: Micros) -> bool {
        now >= self.ineligible_until && !self.is_in_cooldown(now)
    }

    pub fn is_in_cooldown(&self, now: Micros) -> bool {
        now < self.cooldown_until
    }

    /// The cooldown that must follow the next leadership transfer.
    pub fn next_cooldown(&self) -> Micros {
        (self.cooldown + self.cooldown).clamp(MIN_COOLDOWN, MAX_COOLDOWN)
    }

    /// Begins a cooldown of at least `length` that is also longer than the last cooldown, up to the
    /// maximum.
    pub fn begin_cooldown(&mut self, now: Micros, length: Micros) {
        self.cooldown = length.clamp(self.next_cooldown(), MAX_COOLDOWN);
        self.cooldown_until = now + self.cooldown;
    }

    /// Records that the leader `from`, which may be this member, is transferring leadership.
    pub fn on_transfer_reason(
        &mut self,
        now: Micros,
        from: Member,
        transfer_reason: TransferReason,
    ) {
        self.transfer_reason = Some(transfer_reason);
        self.last_transfer = None;
        let Some(gain) = transfer_reason.gain else { return };

        self.begin_cooldown(now, Micros(transfer_reason.cooldown_us));
        self.last_transfer = u8::try_from(transfer_reason.to)
            .ok()
            .map(|to| LeadershipTransfer { from, to: Member(to) });
        self.clients.begin_trial(Micros(gain.before_us));
    }

    /// Records that `leader` has won an election. If it is not the chosen successor, the last
    /// transfer is no longer evaluated.
    pub fn on_leader(&mut self, leader: Member) {
        let is_chosen = self.transfer_reason.take().is_some_and(|it| it.to == u32::from(leader.0));
        if !is_chosen {
            self.last_transfer = None;
        }
    }

    /// The transfer that made `leader` the leader, if there is one. The transfer can be undone if
    /// it harms clients.
    pub fn transfer_on_trial(&self, leader: Member) -> Option<LeadershipTransfer> {
        self.last_transfer.filter(|it| it.to == leader)
    }

    /// Stops evaluating the last leadership transfer, because it is being undone.
    pub const fn end_trial(&mut self) {
        self.last_transfer = None;
    }
}
