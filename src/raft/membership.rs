//! Requests to change the members (rules R39 to R41). Any member can make one, and the leader
//! carries it out (`leader::membership`).

use super::core::{Context, Core};
use super::event::Output;
use super::inquiry;
use super::joining::ask_leader;
use super::message::{Position, PreVote};
use super::question::Question;
use super::role::Role;
use super::step::Raft;
use super::types::{Member, Micros};

impl Raft {
    /// Handles the membership part of a pre-vote from `member`. A leader readmits the sender (rule
    /// R39) or removes a member (rule R41). Any member checks the disk of a restarted sender (rule
    /// R43). Call this before [`Raft::step`] for the same message.
    pub fn change_members(
        &mut self,
        now: Micros,
        member: Member,
        asked: PreVote,
        out: &mut Vec<Output>,
    ) {
        let decides_members = !self.core.policies.caller_decides_members();
        match (asked.asks(), &mut self.role) {
            (Some(Question::Started(incarnation)), _) => {
                self.check_disk_of(now, member, incarnation, asked, out);
            }
            (Some(Question::Remove(other)), _) if decides_members => {
                self.remove_member(now, other, asked.last, out)
            }
            (Some(Question::Join(incarnation)), Role::Leader(leader)) if decides_members => {
                leader.add_learner(
                    &mut Context { core: &mut self.core, now, out },
                    member,
                    incarnation,
                );
            }
            // In a quiet cluster, only a request reveals that the leader is gone (rule R30).
            (Some(Question::Join(_)), role) if self.core.tuning.quiet => {
                inquiry::on_leader_wanted(role, &mut Context { core: &mut self.core, now, out });
            }
            _ => {}
        }
    }

    /// Removes `member` if this member leads. To remove itself, it transfers leadership first.
    fn remove_member(
        &mut self,
        now: Micros,
        member: Member,
        known: Position,
        out: &mut Vec<Output>,
    ) {
        match self {
            Raft { core, role: Role::Leader(_) } if core.me == member => self.hand_over(now, out),
            Raft { core, role: Role::Leader(leader) } => {
                leader.remove_member(&mut Context { core, now, out }, member, known);
            }
            _ => {}
        }
    }

    /// Requests the removal of `member`. A follower forwards the request to its leader. Repeat the
    /// call until [`Raft::configuration`] shows the removal.
    pub fn take_out(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        if self.is_leader() {
            self.remove_member(now, member, self.core.log.last(), out);
        } else {
            let context = &mut Context { core: &mut self.core, now, out };
            ask_leader(context, Question::Remove(member));
        }
    }

    /// Whether this member knows that its removal is committed. It can then exit.
    pub fn is_dismissed(&self) -> bool {
        let Core { me, commit, joined_in, log, .. } = &self.core;
        log.configuration(*commit).is_some_and(|(_, found)| found.has_let_go(*me, *joined_in))
    }
}
