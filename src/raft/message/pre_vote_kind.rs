//! The requests that a pre-vote message can carry.
//!
//! On the wire, each kind of request is a range of values of one number, the `question` field. Only
//! this file knows those ranges. They must not change, so that a cluster can be upgraded one
//! replica at a time.

use super::incarnation::Incarnation;
use crate::types::{MAX_RANKS, Member};

const JOIN: u64 = 1 << 32;
const REMOVE: u64 = 1 << 33;
const LOSS_REPORT_BASE: u64 = 1 << 61;
const LOSS_ANSWER_BASE: u64 = LOSS_REPORT_BASE + (1 << 60);
const LOSS_MARK_RANGE: u64 = 1 << 28;
const STARTED_BASE: u64 = 1 << 62;
const MARK_RANGE: u64 = 1 << 30;

/// What the sender of a pre-vote message asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreVoteKind {
    /// The sender asks whether the receiver would vote for it.
    Vote,
    /// The sender asks whether the receiver is still the leader. The attempts of one such check are
    /// numbered from 1 (rule R28).
    Inquiry(u32),
    /// The sender got a new disk in this incarnation, and asks to be readmitted (rule R39).
    Join(u32),
    /// The sender asks for the removal of this member (rule R41).
    Remove(Member),
    /// The sender has started as this incarnation, and asks whether its disk is up to date
    /// (rule R43).
    Started(Incarnation),
}

impl PreVoteKind {
    /// The value of the `question` field.
    pub const fn encode(self) -> u64 {
        match self {
            PreVoteKind::Vote => 0,
            PreVoteKind::Inquiry(number) => number as u64,
            PreVoteKind::Join(incarnation) => JOIN + incarnation as u64,
            PreVoteKind::Remove(member) => REMOVE + member.0 as u64,
            PreVoteKind::Started(incarnation) => {
                STARTED_BASE
                    + incarnation.number as u64 * MARK_RANGE
                    + incarnation.mark as u64 % MARK_RANGE
            }
        }
    }

    /// Decodes the `question` field; `None` for an unknown value.
    pub fn decode(field: u64) -> Option<PreVoteKind> {
        match field {
            0 => Some(PreVoteKind::Vote),
            1..JOIN => Some(PreVoteKind::Inquiry(field as u32)),
            JOIN..REMOVE => Some(PreVoteKind::Join((field - JOIN) as u32)),
            REMOVE..STARTED_BASE => {
                let rank = field - REMOVE;
                (rank < MAX_RANKS as u64).then_some(PreVoteKind::Remove(Member(rank as u8)))
            }
            STARTED_BASE.. => {
                let number = u32::try_from((field - STARTED_BASE) / MARK_RANGE).ok()?;
                Some(PreVoteKind::Started(Incarnation {
                    number,
                    mark: (field % MARK_RANGE) as u32,
                }))
            }
        }
    }
}

/// A follower's report that its log has lost entries, so that the leader must forget the follower's
/// acknowledgements (rule R67).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LossReport {
    /// The incarnation (numbered start) in which the sender joined the cluster with its present
    /// disk.
    pub joined_in: u32,
    /// A random number that distinguishes the leader's answer from an answer to an earlier process.
    mark: u64,
}

impl LossReport {
    /// The report of a member that runs as `incarnation`.
    pub const fn new(joined_in: u32, incarnation: Incarnation) -> LossReport {
        LossReport { joined_in, mark: incarnation.mark as u64 % LOSS_MARK_RANGE }
    }

    /// The value of the `question` field.
    pub const fn encode(self) -> u64 {
        LOSS_REPORT_BASE + self.joined_in as u64 * LOSS_MARK_RANGE + self.mark
    }

    /// The value of the `question` field in the leader's answer. The value differs from the
    /// report's, because a leader of an earlier version echoes the report without understanding it.
    pub const fn encode_answer(self) -> u64 {
        self.encode() - LOSS_REPORT_BASE + LOSS_ANSWER_BASE
    }

    /// Decodes the `question` field; `None` if it is no report.
    pub fn decode(field: u64) -> Option<LossReport> {
        let joined_in =
            u32::try_from(field.checked_sub(LOSS_REPORT_BASE)? / LOSS_MARK_RANGE).ok()?;
        Some(LossReport { joined_in, mark: field % LOSS_MARK_RANGE })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn questions_keep_their_released_numbers() {
        for (question, field) in [
            (PreVoteKind::Vote, 0),
            (PreVoteKind::Inquiry(2), 2),
            (PreVoteKind::Join(7), 4_294_967_303),
            (PreVoteKind::Remove(Member(3)), 8_589_934_595),
            (PreVoteKind::Started(Incarnation { number: 2, mark: 5 }), 4_611_686_020_574_871_557),
        ] {
            assert_eq!((question.encode(), PreVoteKind::decode(field)), (field, Some(question)));
        }
        assert_eq!([REMOVE + 32, u64::MAX].map(PreVoteKind::decode), [None, None]);
    }
}
