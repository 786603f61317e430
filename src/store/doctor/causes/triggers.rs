//! Finds what an operator or a script did just before a trouble that such an action can cause.

use std::collections::BTreeSet;

use laconic_history::{AdminAction, Event, Period};
use laconic_raft::Micros;
use laconic_util::words::counted;

use super::trouble::Trouble;
use crate::model::baseline::{is_loop, is_ongoing};
use crate::model::context::{Context, MAX_INCIDENT_GAP, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, client_name_or_default, list};
use crate::model::suspect::{Severity, span};
use crate::model::thresholds::MANY_LEADER_TRANSFERS;

/// How long before a trouble an action may lie. A client with a token or a cache notices an action
/// only after a while.
const MAX_TRIGGER_DELAY: Micros = Micros::from_seconds(300);

/// The administrative action that can cause this `kind` of trouble, and a phrase for the action.
fn trigger_of(kind: Kind) -> Option<(AdminAction, &'static str)> {
    Some(match kind {
        Kind::CompactedRevision => (AdminAction::Compaction, "compacted the history"),
        Kind::SaturatedLink => (AdminAction::Backup, "began a backup"),
        Kind::Transfer | Kind::OverdueLeases => (AdminAction::LeaderMove, "moved the leadership"),
        Kind::PeerUnreachable | Kind::MemberRemoved => {
            (AdminAction::MemberChange, "changed the members")
        }
        Kind::WrongPassword | Kind::InvalidToken => {
            (AdminAction::UserChange, "changed a password or deleted a user")
        }
        Kind::PermissionDenied => (AdminAction::Revocation, "took a role or a permission away"),
        Kind::NoCredentials => (AdminAction::Lockdown, "turned authentication on"),
        _ => return None,
    })
}

/// The time and the client of each action of the kind `wanted` in `period`.
fn admin_actions<'a>(
    context: &Context<'a>,
    wanted: AdminAction,
    period: Period,
) -> Vec<(Micros, &'a String)> {
    let slices = context.members().flat_map(|member| member.during(period));
    let found = slices.flat_map(|slice| &slice.events).filter_map(|(at, event)| match event {
        Event::Acted { who, act: action } if *action == wanted => Some((*at, who)),
        _ => None,
    });
    found.collect()
}

/// Adds to `trouble` the client whose action has set it off, if there is one.
pub fn add_to(context: &Context, trouble: &mut Trouble) {
    let Some((action, deed)) = trigger_of(trouble.kind) else { return };
    let period = span(trouble.periods.iter().copied());
    let lead = match action {
        AdminAction::LeaderMove => SECOND,
        AdminAction::Backup => MAX_INCIDENT_GAP,
        _ => MAX_TRIGGER_DELAY,
    };
    let acts = admin_actions(context, action, period.widened(lead, Micros(0)));
    let clients = acts.iter().map(|(_, who)| client_name_or_default(who).to_owned());
    let clients = list(BTreeSet::from_iter(clients));
    let times = span(acts.iter().map(|(at, _)| Period::new(*at, *at)));
    trouble.words += &match acts.len() {
        0 => return,
        1 if times.from > period.from + SECOND => return,
        1 => format!(
            " {clients} {deed} {} before.",
            about(period.from.since(times.from).as_seconds())
        ),
        count => format!(
            " {clients} {deed} {} within {}.",
            counted(count as u64, "time", "times"),
            about(times.seconds()),
        ),
    };
    let is_repeated = is_loop(acts.iter().map(|(at, _)| *at), MANY_LEADER_TRANSFERS);
    if trouble.kind == Kind::Transfer && is_repeated && !trouble.is_expected {
        trouble.severity = trouble.severity.max(Severity::Warning);
        trouble.is_ongoing =
            is_ongoing(context, &Vec::from_iter(acts.iter().map(|(at, _)| Period::new(*at, *at))));
        trouble.advise(&"Stop that client: requests wait during each move.".into());
    }
}
