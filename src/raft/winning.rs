//! A candidate becomes the leader.

use super::core::{Context, Core};
use super::event::Event;
use super::leader::Leader;
use super::role::Role;
use super::types::Member;

/// The only voter leads once its vote is stored. Before that, a power loss would let it vote again
/// in this term, for a member that it had promoted (rule R35).
pub(super) fn lead_if_alone(role: &mut Role, context: &mut Context<'_>) {
    let Core { storing, term, voted_for, .. } = &*context.core;
    let is_stored = storing.as_ref().is_none_or(|it| it.has_state(*term, *voted_for));
    if matches!(role, Role::Candidate(_)) && context.core.is_alone() && is_stored {
        lead(role, context, None);
    }
}

/// Becomes the leader. `suspect` is the previous leader, if it fell silent.
pub(super) fn lead(role: &mut Role, context: &mut Context<'_>, suspect: Option<Member>) {
    let term = context.core.term;
    let heard_commit = context.core.heard_commit;
    assert!(context.core.loss().is_none(), "a member leads without its lost entries (rule R67)");
    let opened = context.core.log.last_index() + 1;
    context.emit(Event::BecameLeader { term, heard_commit, opened });
    context.core.leader = Some(context.core.me);
    *role = Role::Leader(Box::new(Leader::open(context, suspect)));
}
