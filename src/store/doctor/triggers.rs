//! Finds what an operator or a script did just before a trouble that such an act can cause.

use std::collections::BTreeSet;

use laconic_budget::words::counted;
use laconic_history::{Act, Event, Period};
use laconic_raft::Micros;

use crate::phrases::{about, list};
use crate::scene::{GAP, SECOND, Scene};
use crate::suspect::{Severity, span};
use crate::trouble::Trouble;

/// A client with a token or a cache notices an act only after a while.
const LONGEST_LEAD: Micros = Micros::from_seconds(300);
/// Moving the leadership this often is no maintenance.
const MANY_MOVES: usize = 4;

/// The act that can cause the trouble with this `name`, and its words.
fn trigger_of(name: &str) -> Option<(Act, &'static str)> {
    Some(match name {
        "compacted_revision" => (Act::Compaction, "compacted the history"),
        "saturated_link" => (Act::Backup, "began a backup"),
        "transfer" => (Act::LeaderMove, "moved the leadership"),
        "peer_unreachable" | "member_removed" => (Act::MemberChange, "changed the members"),
        "wrong_password" | "invalid_token" => {
            (Act::UserChange, "changed a password or deleted a user")
        }
        "permission_denied" => (Act::Revocation, "took a role or a permission away"),
        "no_credentials" => (Act::Lockdown, "turned authentication on"),
        _ => return None,
    })
}

/// When each client has done `wanted` in `period`.
fn acts<'a>(scene: &Scene<'a>, wanted: Act, period: Period) -> Vec<(Micros, &'a String)> {
    let slices = scene.members().flat_map(|member| member.during(period));
    let found = slices.flat_map(|slice| &slice.events).filter_map(|(at, event)| match event {
        Event::Acted { who, act } if *act == wanted => Some((*at, who)),
        _ => None,
    });
    found.collect()
}

/// Adds to `trouble` who has set it off, if someone has.
pub fn add_to(scene: &Scene, trouble: &mut Trouble) {
    let Some((act, deed)) = trigger_of(trouble.name) else { return };
    let period = span(trouble.periods.iter().copied());
    let lead = match act {
        Act::LeaderMove => SECOND,
        Act::Backup => GAP,
        _ => LONGEST_LEAD,
    };
    let acts = acts(scene, act, period.widened(lead, Micros(0)));
    let clients = list(BTreeSet::from_iter(acts.iter().map(|(_, who)| (*who).clone())));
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
    if act == Act::LeaderMove && acts.len() >= MANY_MOVES {
        trouble.severity = trouble.severity.max(Severity::Warning);
        trouble.advice = "Stop that client: requests wait during each move.".into();
    }
}
