//! A member whose disk has lost entries that it may have acknowledged (rule R67).
//!
//! This follows protocol-aware recovery (Alagappan et al., FAST 2018). The member still knows its
//! term, and an upper bound on where its log ended. It votes as if its log reached that bound, so
//! any leader that it helps to elect has every entry that was committed with its acknowledgement.
//! It does not campaign, because it could not send the lost entries.
//!
//! A leader sends it the entries again. Without a leader, another member's snapshot can close the
//! gap before the entries that are still readable.

use crate::event::{Disposition, Event};
use crate::message::pre_vote_kind::LossReport;
use crate::message::{Append, Cause, Message, Position, PreVote};
use crate::state::loss::{Fragment, LogIntegrity, Loss};
use crate::state::{Context, Core};
use crate::types::{Index, Micros};

/// How often a loss is reported during one minimum election timeout, until the leader answers.
const LOSS_REPORTS_PER_ELECTION_TIMEOUT: u64 = 4;

impl Core {
    /// The entries that this member's log has lost through disk damage. `None` if the log is intact
    /// or has recovered.
    pub const fn loss(&self) -> Option<&Loss> {
        match &self.integrity {
            LogIntegrity::Lost { loss, .. } => Some(loss),
            LogIntegrity::Intact => None,
        }
    }

    /// Begins the recovery from `loss`.
    pub fn begin_recovery(&mut self, loss: Loss) {
        self.integrity =
            LogIntegrity::Lost { loss, acknowledged_in_term: 0, next_report_at: Micros(0) };
    }

    /// Whether this member may answer a candidate whose log ends at `last`. A candidate that may
    /// lack a lost entry gets no answer: a refusal would suggest that this member will campaign.
    pub fn may_answer_candidate(&self, last: Position) -> bool {
        self.may_vote() && self.loss().is_none_or(|loss| last >= loss.through)
    }

    /// Whether this member's acknowledgements count towards a quorum. They do if it may vote, which
    /// requires the entry that admitted it (rule R39). Disk damage may have destroyed that entry,
    /// so they also count once the leader has answered this member's report of the damage: a leader
    /// answers only admitted members.
    pub fn counts_towards_quorum(&self) -> bool {
        let is_answered = matches!(
            self.integrity,
            LogIntegrity::Lost { acknowledged_in_term: answered_in, .. } if answered_in == self.term
        );
        is_answered || self.may_vote()
    }

    /// Marks the persistent state for a write, because the loss or an incarnation has changed.
    pub fn mark_dirty(&mut self) {
        self.persistence.iter_mut().for_each(|persistence| persistence.is_dirty = true);
    }
}

/// Reports this member's lost entries to the leader that has sent `append`, or handles that
/// leader's answer. The answer names the last entry that the leader has sent to any member, so this
/// member cannot have acknowledged a later one.
pub(crate) fn on_append(context: &mut Context<'_>, append: &Append) {
    let Context { core, now, .. } = context;
    let report = LossReport::new(core.joined_in, core.incarnations.process);
    let pause = Micros(core.tuning.election_timeout_min_us / LOSS_REPORTS_PER_ELECTION_TIMEOUT);
    let LogIntegrity::Lost {
        loss,
        acknowledged_in_term: answered_in,
        next_report_at: reports_from,
    } = &mut core.integrity
    else {
        return;
    };
    if append.question == report.encode_answer() {
        *answered_in = append.term;
        loss.through = loss.through.min(append.previous);
        core.mark_dirty();
    } else if *answered_in != append.term && *now >= *reports_from {
        *reports_from = *now + pause;
        let term = core.term + 1;
        let last = core.log.last();
        let request = PreVote { term, last, cause: Cause::Inquiry, question: report.encode() };
        context.send(append.leader, Message::PreVote(request));
    }
}

/// Records whether the leader's log conflicts with entries that this member has committed (rule
/// R81). `disposition` is the result of an append that ended at `through`.
pub(crate) fn check_divergence(core: &mut Core, through: Index, disposition: Disposition) {
    match disposition {
        Disposition::Implausible => core.has_diverged = core.policies.has_snapshots(),
        Disposition::Accepted if through >= core.commit => core.has_diverged = false,
        _ => {}
    }
}

/// Appends the entries that survived behind a gap, once the log has reached them. Ends the recovery
/// if no entry is missing any more.
pub(crate) fn on_log_grown(context: &mut Context<'_>) {
    let LogIntegrity::Lost { loss, .. } = &mut context.core.integrity else { return };
    let through = loss.through;
    let mut fragments = std::mem::take(&mut loss.fragments);
    fragments.retain(|fragment| {
        append_fragment(context, fragment);
        fragment.last_index() > context.core.log.last_index()
    });
    let core = &mut context.core;
    if core.log.last() >= through {
        core.integrity = LogIntegrity::Intact;
        core.mark_dirty();
    } else if let LogIntegrity::Lost { loss, .. } = &mut core.integrity {
        loss.fragments = fragments;
    }
}

/// Appends the entries of `fragment` (a readable part of the damaged log) that come after the end
/// of the log, if they are known to continue it. That is safe, because the member would still hold
/// these entries without the damage.
fn append_fragment(context: &mut Context<'_>, fragment: &Fragment) {
    let core = &mut context.core;
    let Some(rest) = fragment.entries_after(&core.log, core.commit) else { return };
    let Some(newest) = rest.last() else { return };
    let first = core.log.last_index() + 1;
    for entry in rest {
        core.log.push(entry.clone());
    }
    let last = core.log.last_index();
    context.emit(Event::Appended { first, last, term: newest.term });
    context.commit_through(fragment.commit.min(last));
}
