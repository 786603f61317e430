//! How a member leaves the cluster (rule R41). Any member can ask the leader for it. That one puts
//! into the log that the member belongs to it no more, and then sends it the log up to there, so
//! that it knows, and can end.

use super::core::{Context, Core};
use super::event::Output;
use super::joining::ask_leader;
use super::leader::Leader;
use super::mark::Mark;
use super::message::{Cause, Position, PreVote};
use super::role::Role;
use super::step::Raft;
use super::types::{Index, Member, Micros};

impl Raft {
    /// What `member` has `asked` for is done, if this one leads and it was a change of members: to
    /// be taken in itself (rule R39), or that another is let go. If it has begun a life, it is told
    /// what its disk does not know (rule R43). Outputs are appended to `out`.
    pub fn change_members(
        &mut self,
        now: Micros,
        member: Member,
        asked: PreVote,
        out: &mut Vec<Output>,
    ) {
        self.hear_of_life(now, member, asked, out);
        if let Some(other) = asked.takes_out() {
            self.let_go(now, other, asked.last, out);
        } else if let Some(joined_in) = asked.takes_in()
            && let Raft { core, role: Role::Leader(leader) } = self
        {
            leader.take_in(&mut Context { core, now, out }, member, joined_in);
        }
    }

    /// If this member leads, it lets `member` go, as [`Leader::let_go`] says, or gives up its
    /// office if it is itself meant.
    fn let_go(&mut self, now: Micros, member: Member, known: Position, out: &mut Vec<Output>) {
        match self {
            Raft { core, role: Role::Leader(_) } if core.me == member => self.hand_over(now, out),
            Raft { core, role: Role::Leader(leader) } => {
                leader.let_go(&mut Context { core, now, out }, member, known);
            }
            _ => {}
        }
    }

    /// `member` is to belong to the cluster no more. A leader lets it go, unless another change
    /// waits, or gives up its office if it is itself meant; any other member asks the leader. To be
    /// repeated until [`Raft::configuration`] says that it is done. Outputs are appended to `out`.
    pub fn take_out(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        if self.is_leader() {
            self.let_go(now, member, self.core.log.last(), out);
        } else {
            let context = &mut Context { core: &mut self.core, now, out };
            ask_leader(context, PreVote::to_take_out(member));
        }
    }

    /// Whether this member knows that it was let go. Then it has nothing left to do.
    pub fn is_dismissed(&self) -> bool {
        let Core { me, commit, joined_in, log, .. } = &self.core;
        log.configuration(*commit).is_some_and(|(_, said)| said.has_let_go(*me, *joined_in))
    }
}

impl Leader {
    /// Puts into the log that `member` belongs to the cluster no more, or tells it so once more.
    /// Whoever wants that has a log that ends in `known`: a copy of an old question may come when
    /// the member is taken in again.
    fn let_go(&mut self, context: &mut Context<'_>, member: Member, known: Position) {
        let core = &context.core;
        let Some((index, now_in)) = self.settled(core) else {
            return;
        };
        let is_news = known.index >= index && core.log.holds(known);
        let next = now_in.without(member).filter(|next| is_news && next.voters.len() > 1);
        if let Some(next) = &next {
            context.mark(Mark::MemberLetGo);
            self.configure(context, next);
        }
        if next.is_some() || !now_in.has(member) {
            self.dismiss_anew(member);
        }
    }

    /// `member` does not belong to the cluster, and is to be told so, also if it was told before:
    /// it may have forgotten it.
    pub fn dismiss_anew(&mut self, member: Member) {
        self.dismissed = Some(member);
        self.progress[member.rank()].told_commit = 0;
    }

    /// Tells `member`, which was let go by the entry at `index`, that it was. One that does not
    /// answer is left alone: it hears of it when it asks.
    pub fn dismiss(&mut self, context: &mut Context<'_>, member: Member, index: Index) {
        if self.progress[member.rank()].knows(index) {
            self.dismissed = None;
        } else {
            self.ship_to(context, member, Cause::CatchUp, true);
        }
    }
}
