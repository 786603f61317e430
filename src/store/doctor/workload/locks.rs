//! Finds the holders of locks that keep others waiting.

use std::collections::BTreeMap;

use laconic_history::{HeldLock, Period};
use laconic_util::words::counted;

use crate::model::advice::{Advice, shell_argument};
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::time;
use crate::model::suspect::{Occurrence, Severity, Suspect};
use crate::model::thresholds::MANY_WAITERS;

/// The step that shows which key holds the lock with this `prefix`.
pub fn holder_step(prefix: &str) -> String {
    let read = "etcdctl get --prefix --sort-by=CREATE --limit=1 --keys-only";
    format!("See which key holds the lock with `{read} {}`.", shell_argument(prefix))
}

/// The suspect for a lock that is held by a key of some other program.
fn stray_key_suspect(occurrence: Occurrence, lock: &HeldLock) -> Suspect {
    let HeldLock { what, lease, stray_key, waiters, waited_us, .. } = lock;
    let fate = if *lease == 0 { "It has no lease, so it never expires." } else { "" };
    let mut suspect = Suspect {
        description: format!(
            "The key {stray_key} holds the lock {}, because it is the oldest key under that \
             prefix. No client of the lock has put it.",
            what.trim_end_matches('/'),
        ),
        impact: describe_waiters(*waiters, *waited_us),
        subject: what.clone(),
        advice: Advice::from([
            format!("If that key is not needed, run `etcdctl del {}`.", shell_argument(stray_key)),
            "Keep other keys out of the lock's prefix.".to_owned(),
        ]),
        severity: Some(Severity::Hurt),
        ..Suspect::new(Kind::StuckLock, stray_key.clone(), vec![occurrence])
    };
    suspect.add_sentence(fate);
    suspect
}

/// A sentence about this many `waiters`.
pub fn describe_waiters(waiters: u64, waited_us: u64) -> String {
    let clients = counted(waiters, "client has waited", "clients have waited");
    format!("{clients} for the lock, for up to {}.", time(waited_us))
}

fn held_lock_suspect(occurrence: Occurrence, lock: &HeldLock, holder: Option<&str>) -> Suspect {
    if !lock.stray_key.is_empty() {
        return stray_key_suspect(occurrence, lock);
    }
    let HeldLock { what, lease, waiters, waited_us, .. } = lock;
    let who = holder.unwrap_or("An unknown client");
    Suspect {
        description: format!(
            "{who} holds the lock {} and does not release it: {} for up to {}.",
            what.trim_end_matches('/'),
            counted(*waiters, "other client has waited", "other clients have waited"),
            time(*waited_us),
        ),
        subject: what.clone(),
        advice: format!(
            "If that client hangs, stop it. Then `etcdctl lease revoke {lease:x}` frees the lock \
             at once, and deletes all keys of that lease."
        )
        .into(),
        severity: Some(if *waiters >= MANY_WAITERS { Severity::Warning } else { Severity::Note }),
        ..Suspect::new(Kind::StuckLock, holder.unwrap_or_default().to_owned(), vec![occurrence])
    }
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut seen: BTreeMap<_, Vec<(Period, &HeldLock)>> = BTreeMap::new();
    for slice in context.members().flat_map(|member| member.during(context.period)) {
        for lock in &slice.locks {
            seen.entry((&lock.what, lock.lease)).or_default().push((slice.period, lock));
        }
    }
    let of_lock = |rows: Vec<(Period, &HeldLock)>| {
        let holder = rows.iter().map(|(_, lock)| lock.who.as_str()).rfind(|who| !who.is_empty());
        // Of the members' latest reports, take the longest wait, because a member that has just
        // started has seen only the end of the wait.
        let end = rows.iter().map(|(period, _)| period.until).max()?;
        let latest = rows.iter().filter(|(period, _)| period.until + SECOND > end);
        let (period, lock) = latest.max_by_key(|(_, lock)| lock.waited_us)?;
        Some(held_lock_suspect(Occurrence::of_delay(*period, lock.waited_us), lock, holder))
    };
    seen.into_values().filter_map(of_lock).collect()
}
