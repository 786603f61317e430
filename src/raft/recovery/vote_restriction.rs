//! Restricts the votes of a member of the store from its start until it has caught up with a leader
//! (rules R79 and R80).
//!
//! The member may have lost entries without knowing it, because its disk dropped a write or its
//! data directory is an old copy. Raft's usual voting rule is then unsafe. But starting members
//! tell each other where their logs end (rule R43). So this member votes only for the longest log
//! that it has heard of, and only for members that have checked its data directory for being
//! outdated.

use super::disk_check;
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Cause, Message, Position};
use crate::node::Role;
use crate::state::loss::{LostEarlyCommit, VoteRestriction};
use crate::state::{Context, Core};
use crate::types::{Member, Micros};

/// For this many election timeouts, a restarted member votes only for the longest log that it has
/// heard of. The wait is limited because the member with that log may have crashed since.
const TIMEOUTS_FOR_LONGEST_LOG: u64 = 4;
/// How long a member waits for the next absent voter to report its log, before it votes without
/// that report. This applies if the member discarded a torn write at its start, which it may have
/// acknowledged.
const MAX_WAIT_AFTER_TORN_WRITE: Micros = Micros::from_seconds(10);

impl Core {
    /// Ends the vote restriction if this member has all that a leader has committed.
    pub fn maybe_end_vote_restriction(&mut self, leads: bool) {
        let Some(VoteRestriction { has_dropped_torn_write: is_in_doubt, .. }) =
            self.vote_restriction
        else {
            return;
        };
        let follows =
            self.term_state.last_accepted_round > 0 && self.commit >= self.highest_known_commit;
        let has_commit_of_term = self.log.term_at(self.commit) == Some(self.term);
        if (leads || follows) && has_commit_of_term && self.loss().is_none() {
            self.vote_restriction = None;
            if is_in_doubt {
                // The next write also clears the flag on disk that marks a dropped torn write.
                self.mark_dirty();
            }
        }
    }

    /// Makes this member wait before it votes for a log that ends before `through`. The leader had
    /// allowed it to commit up to there ahead of the leader (rule R93), so it may have served those
    /// entries and then lost them.
    ///
    /// The wait is limited, because the entries may simply not have been synced before an ordinary
    /// restart, and the leader that has them may never return. Two healthy members would then be
    /// without a leader for ever.
    pub fn wait_for_early_commits(&mut self, now: Micros, through: Position) {
        if through.term >= self.term {
            self.lost_early_commit = Some(LostEarlyCommit { through, since: now });
        }
    }

    /// Whether this member still refuses to vote for a log that ends at `last`, because that log
    /// lacks entries that this member may have committed ahead of the leader and then lost. It
    /// refuses for one election timeout, in case the leader that has them returns.
    fn awaits_early_commits(&self, now: Micros, last: Position) -> bool {
        let Some(LostEarlyCommit { through, since }) = self.lost_early_commit else {
            return false;
        };
        let leader_heard_at = since.max(self.leader_heard_at);
        last < through && now < leader_heard_at + self.tuning.election_timeout_min()
    }

    /// Whether the vote restriction has ended, or `other` has confirmed this member's start.
    fn is_start_confirmed_by(&self, other: Member) -> bool {
        self.vote_restriction.is_none() || !self.incarnations.peers_yet_to_confirm.contains(other)
    }

    /// Whether this recently restarted member may vote for `other`, or count the vote of `other`
    /// for itself. `last` is the end of the candidate's log.
    fn may_elect(&self, now: Micros, other: Member, last: Position) -> bool {
        if self.awaits_early_commits(now, last) {
            return false;
        }

        let Some(VoteRestriction {
            has_dropped_torn_write: is_in_doubt,
            longest_log_end: longest,
            wait_started_at,
            confirmed_at: answered_at,
        }) = self.vote_restriction
        else {
            return true;
        };
        let silent = self.incarnations.peers_yet_to_confirm;
        if !self.is_start_confirmed_by(other) || last.index < self.highest_known_commit {
            return false;
        }
        let mut max_wait = Micros(TIMEOUTS_FOR_LONGEST_LOG * self.tuning.election_timeout_min_us);
        if is_in_doubt {
            max_wait = max_wait.max(MAX_WAIT_AFTER_TORN_WRITE);
        }
        let waits_for_longer_log = last < longest && now < wait_started_at + max_wait;
        // After discarding a torn write, wait for the voters that have not confirmed this start.
        // The wait counts from the last confirmation, so news of a longer log does not restart it.
        let lacks_answer = self.other_voters().iter().any(|voter| silent.contains(voter));
        let waits_for_voter = is_in_doubt && lacks_answer && now < answered_at + max_wait;
        !waits_for_longer_log && !waits_for_voter
    }
}

/// Applies the vote restriction to `message`, and records the sender's last log position. Returns
/// false if the message must be ignored, because this member may have lost state that would forbid
/// accepting it.
pub(crate) fn accepts_message(
    role: &Role,
    context: &mut Context<'_>,
    from: Member,
    message: &Message,
) -> bool {
    if !context.core.policies.has_snapshots() || matches!(role, Role::Leader(_)) {
        return true;
    }
    if context.core.incarnations.ignored_members(context.now).contains(from) {
        // The sender's disk seems to be an outdated copy, so its log may differ despite equal
        // terms. It will stop soon.
        return false;
    }
    let own = context.core.log.last();
    if let Message::PreVote(request) = message {
        record_log_end(context, from, request.last);
        if matches!(request.asks(), Some(PreVoteKind::Started(_))) && request.last < own {
            // The sender has just started, and must learn that this member has a longer log. The
            // reply to its request has no field for a log position, so this member also sends its
            // own start announcement, which has one.
            context.send(from, disk_check::start_announcement(context.core, from));
        }
    }
    let candidate = match message {
        Message::PreVote(request) if request.cause != Cause::Inquiry => request.last,
        Message::Vote(request) => request.last,
        Message::PreVoteReply(reply) if reply.granted => own,
        Message::VoteReply(reply) if reply.granted => own,
        // A member with an outdated data directory may have forgotten a later term, and would reuse
        // the numbers of its requests. So it accepts appends only from a leader that has confirmed
        // its start.
        Message::Append(_) => return context.core.is_start_confirmed_by(from),
        _ => return true,
    };
    context.core.may_elect(context.now, from, candidate)
}

fn record_log_end(context: &mut Context<'_>, from: Member, last: Position) {
    let is_voter = context.core.other_voters().contains(from);
    if let Some(call) = &mut context.core.vote_restriction
        && is_voter
        && last > call.longest_log_end
    {
        call.longest_log_end = last;
        call.wait_started_at = context.now;
    }
}
