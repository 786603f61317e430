//! What a follower concludes from the state of its connection to the leader (rule R91).

use super::inquiry;
use crate::event::Event;
use crate::state::{Context, Core};
use crate::types::{Member, Micros};

/// Handles the closing of the connection to the leader. The leader may still be alive, and
/// reconnecting takes longer than the usual check that it is. So the follower refuses to vote or
/// campaign for up to `promise_us`, which gives the leader time to reconnect.
pub(crate) fn on_connection_closed(context: &mut Context<'_>) {
    let Context { core, now, .. } = context;
    // The election timeout is never extended, so the failover time stays within its goal however
    // often a connection closes.
    let reconnected_by = (*now + core.tuning.promise()).min(core.election_at);
    core.no_vote_until = core.no_vote_until.max(reconnected_by);
    inquiry::begin_leader_check(context);
}

/// Handles a refused connection to `leader`, which means that its process has probably ended, by
/// bringing the next election forward. This member still does not vote before `leased_until`,
/// because the leader's read lease may rely on that.
pub(crate) fn on_connection_refused(
    context: &mut Context<'_>,
    leader: Member,
    leased_until: Micros,
) {
    let Context { core, now, .. } = context;
    core.no_vote_until = core.no_vote_until.min(leased_until.max(*now));

    // Another member has already asked for a pre-vote, and was waiting for this member to check on
    // the leader. End that check now, so that the other member's attempt is handled first.
    let inquiries = core.leader_check_attempts();
    if let Some(inquiry) = &mut core.term_state.leader_check
        && (!inquiry.deferred_pre_votes.is_empty() || inquiry.outdated_pre_candidate.is_some())
    {
        inquiry.attempts = inquiries;
        inquiry.next_at = *now;
        return;
    }

    // All followers see the leader refuse their connections at the same moment. They campaign one
    // after the other, to avoid a split vote.
    let wait = Micros(core.voters_campaigning_first(leader) * core.delay_between_campaigns().0);
    core.term_state.leader_check = None;
    core.election_at = core.election_at.min(core.vote_blocked_until().max(*now) + wait);
    if !std::mem::replace(&mut core.term_state.leader_timed_out, true) {
        let term = core.term;
        context.emit(Event::LeaderGivenUp { leader, term });
    }
}

impl Core {
    /// How many followers may campaign before this member. The followers take turns in the order of
    /// their ranks, beginning after `first`.
    pub fn voters_campaigning_first(&self, first: Member) -> u64 {
        let place = |member: Member| {
            (member.rank() + self.member_count - first.rank() - 1) % self.member_count
        };
        if !self.policies.has_streams() {
            return place(self.me) as u64;
        }

        // A member's rank is its index in a table of fixed size. In the store most ranks are
        // unused, so count only those that have a member.
        let followers =
            self.other_voters().iter().filter(|member| Some(*member) != self.term_state.leader);
        followers.filter(|member| place(*member) < place(self.me)).count() as u64
    }

    /// The delay between the campaigns of two followers that take turns. It is two or three round
    /// trips on a fast network, so that each follower receives the previous one's request before it
    /// starts its own election.
    pub fn delay_between_campaigns(&self) -> Micros {
        Micros(self.tuning.resend_timeout_us / 4).max(self.usual_round_trip)
    }
}
