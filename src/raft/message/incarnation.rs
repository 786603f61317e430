//! The incarnations (numbered starts) of a member, which expose a restart from an outdated disk
//! (rule R43), and their encoding in messages. The encoding reuses existing fields, so that earlier
//! versions can read these messages.

use std::sync::Arc;

use crate::types::{Index, Member, MemberSet, Micros, Term};

/// The base value that encodes [`StaleDiskEvidence::IncarnationReused`] in a message's term field.
/// No real term is this high. The incarnation's number is added from bit 30 on, and the request's
/// random mark in the lower bits.
const REUSED_TERM_OFFSET: Term = 1 << 62;
/// The offset of [`StaleDiskEvidence::LacksAcknowledged`] in a term field.
const LACKS_ACKNOWLEDGED_TERM_OFFSET: Term = 1 << 61;
const LACKS_EARLY_COMMIT_TERM_OFFSET: Term = LACKS_ACKNOWLEDGED_TERM_OFFSET + (1 << 60);

/// One run of a member's process on its disk, from a start to an exit or crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Incarnation {
    /// How often the member has started, including this time. 0 means unknown.
    pub number: u32,
    /// A random number below 2^30. A member restored from a backup reuses an incarnation's number,
    /// but with a different mark.
    pub mark: u32,
}

/// Evidence that a member's disk is outdated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StaleDiskEvidence {
    /// The member has started with this incarnation number before, so its disk must be an old copy.
    /// The evidence echoes the request's random mark, so that the member can ignore a reply to a
    /// delayed request of an earlier process.
    IncarnationReused {
        /// The incarnation.
        incarnation: u32,
        /// The random mark in the request.
        request_mark: u32,
    },
    /// The member has acknowledged the log up to this index, but the log that it reported at its
    /// start is shorter, or ends in an older term.
    LacksAcknowledged(Index),
    /// The member has all entries that it acknowledged, but lacks later ones up to this index,
    /// which the leader had allowed it to commit before the leader did (rule R93).
    LacksEarlyCommit(Index),
}

impl StaleDiskEvidence {
    /// Encodes the evidence as a value for a message's term field.
    pub const fn to_term(self) -> Term {
        match self {
            StaleDiskEvidence::IncarnationReused { incarnation, request_mark: asked } => {
                REUSED_TERM_OFFSET + ((incarnation as Term) << 30) + asked as Term
            }
            StaleDiskEvidence::LacksAcknowledged(index) => LACKS_ACKNOWLEDGED_TERM_OFFSET + index,
            StaleDiskEvidence::LacksEarlyCommit(index) => LACKS_EARLY_COMMIT_TERM_OFFSET + index,
        }
    }

    /// Decodes the evidence from a term field. Returns `None` if `term` is a real term.
    pub fn from_term(term: Term) -> Option<StaleDiskEvidence> {
        match term.checked_sub(REUSED_TERM_OFFSET) {
            Some(found) => {
                let asked = (found % (1 << 30)) as u32;
                u32::try_from(found >> 30).ok().map(|incarnation| {
                    StaleDiskEvidence::IncarnationReused { incarnation, request_mark: asked }
                })
            }
            None if term >= LACKS_EARLY_COMMIT_TERM_OFFSET => {
                Some(StaleDiskEvidence::LacksEarlyCommit(term - LACKS_EARLY_COMMIT_TERM_OFFSET))
            }
            None => term
                .checked_sub(LACKS_ACKNOWLEDGED_TERM_OFFSET)
                .map(StaleDiskEvidence::LacksAcknowledged),
        }
    }
}

/// This member's incarnation and the known incarnations of the others.
#[derive(Clone, Debug, Default, Hash)]
pub struct Incarnations {
    /// The incarnation that this member announces; the number is 0 without a disk.
    pub own: Incarnation,
    /// The incarnation (numbered start) of this process. A member of the store may announce an
    /// earlier one to a peer that has not confirmed the earlier one yet (rule R80).
    pub process: Incarnation,
    /// The incarnation that this member announces to each peer in place of `own`, by the peer's
    /// rank. Only members of the store keep one for each peer.
    pub announced: Vec<Incarnation>,
    /// The members whose latest start showed an outdated disk, and until when their messages are
    /// ignored.
    ignored_members: MemberSet,
    ignored_until: Micros,
    /// The latest known incarnation of each member, by rank.
    pub known: Arc<[Incarnation]>,
    /// The peers that have not yet confirmed that this member started from an up-to-date disk.
    pub peers_yet_to_confirm: MemberSet,
    /// The ranks (member indices) that belonged to no voter when this member started. If a message
    /// arrives from such a rank, its sender is asked to confirm that this member's disk is up to
    /// date.
    pub unasked: MemberSet,
    /// How many times the peers were asked to confirm this incarnation, and when they were last
    /// asked.
    pub times_asked: u8,
    pub asked_at: Micros,
    /// When this member stops waiting for its peers to confirm that its disk is up to date, and may
    /// vote anyway.
    may_vote_at: Micros,
    /// The member that found this disk outdated, and the latest incarnation that it knows.
    pub outdated_by: Option<(Member, u32)>,
}

impl Incarnations {
    /// Creates the state for a process that starts as incarnation `own`. At `asked_at`, it will ask
    /// the `others` to confirm that its disk is up to date.
    pub fn begin(
        own: Incarnation,
        known: Arc<[Incarnation]>,
        others: MemberSet,
        asked_at: Micros,
        may_vote_at: Micros,
    ) -> Incarnations {
        let silent = if own.number > 0 { others } else { MemberSet::EMPTY };
        Incarnations {
            own,
            process: own,
            known,
            peers_yet_to_confirm: silent,
            asked_at,
            may_vote_at,
            ..Incarnations::default()
        }
    }

    /// Until when this member waits for a peer to report that its disk is outdated.
    pub fn unconfirmed_until(&self) -> Micros {
        if self.peers_yet_to_confirm.is_empty() { Micros(0) } else { self.may_vote_at }
    }

    /// The incarnation that this member announces to `member`.
    pub fn announced_to(&self, member: Member) -> Incarnation {
        self.announced.get(member.rank()).copied().unwrap_or(self.own)
    }

    /// The members that are ignored, because their directories are outdated.
    pub fn ignored_members(&self, now: Micros) -> MemberSet {
        if now < self.ignored_until { self.ignored_members } else { MemberSet::EMPTY }
    }

    /// Ignores the messages of `member`, whose disk seems outdated. This lasts only for `span`,
    /// because the evidence may come from a delayed message of an earlier process.
    pub fn ignore_for(&mut self, member: Member, now: Micros, span: Micros) {
        self.ignored_members = self.ignored_members(now);
        self.ignored_members.insert(member);
        self.ignored_until = now + span;
    }

    /// Stops ignoring `member`.
    pub fn stop_ignoring(&mut self, member: Member) {
        self.ignored_members.remove(member);
    }

    /// The latest known incarnation of `member`.
    pub fn of(&self, member: Member) -> Incarnation {
        self.known.get(member.rank()).copied().unwrap_or_default()
    }

    /// Records `incarnation` as the latest incarnation of `member`.
    pub fn record(&mut self, member: Member, incarnation: Incarnation) {
        let mut known = self.known.to_vec();
        known.resize(known.len().max(member.rank() + 1), Incarnation::default());
        known[member.rank()] = incarnation;
        self.known = known.into();
    }
}
