//! Finds the holders of locks that keep others waiting.

use std::collections::BTreeMap;

use laconic_budget::words::counted;
use laconic_history::{HeldLock, Period};

use crate::kind::Kind;
use crate::phrases::time;
use crate::scene::{SECOND, Scene};
use crate::suspect::{Severity, Sighting, Suspect};
use crate::thresholds::MANY_WAITERS;

fn suspect(sighting: Sighting, lock: &HeldLock, holder: Option<&str>) -> Suspect {
    let HeldLock { what, lease, waiters, waited_us, .. } = lock;
    let who = holder.unwrap_or("An unknown client");
    Suspect {
        words: format!(
            "{who} holds the lock {} and does not release it: {} for up to {}.",
            what.trim_end_matches('/'),
            counted(*waiters, "other client has waited", "other clients have waited"),
            time(*waited_us),
        ),
        subject: what.clone(),
        advice: format!(
            "If that client hangs, stop it. Then `etcdctl lease revoke {lease:x}` frees the lock \
             at once, and deletes all keys of that lease."
        ),
        severity: Some(if *waiters >= MANY_WAITERS { Severity::Warning } else { Severity::Note }),
        ..Suspect::new(Kind::StuckLock, holder.unwrap_or_default().to_owned(), vec![sighting])
    }
}

pub fn suspects(scene: &Scene) -> Vec<Suspect> {
    let mut seen: BTreeMap<_, Vec<(Period, &HeldLock)>> = BTreeMap::new();
    for slice in scene.members().flat_map(|member| member.during(scene.period)) {
        for lock in &slice.locks {
            seen.entry((&lock.what, lock.lease)).or_default().push((slice.period, lock));
        }
    }
    let of_lock = |rows: Vec<(Period, &HeldLock)>| {
        let holder = rows.iter().map(|(_, lock)| lock.who.as_str()).rfind(|who| !who.is_empty());
        // A member that has just started has seen only the end of the wait.
        let end = rows.iter().map(|(period, _)| period.until).max()?;
        let latest = rows.iter().filter(|(period, _)| period.until + SECOND > end);
        let (period, lock) = latest.max_by_key(|(_, lock)| lock.waited_us)?;
        Some(suspect(Sighting::of_delay(*period, lock.waited_us), lock, holder))
    };
    seen.into_values().filter_map(of_lock).collect()
}
