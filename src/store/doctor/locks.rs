//! Finds the holders of locks that keep others waiting.

use std::collections::BTreeMap;

use laconic_budget::words::counted;
use laconic_history::HeldLock;

use crate::kind::Kind;
use crate::phrases::time;
use crate::scene::Scene;
use crate::suspect::{Severity, Sighting, Suspect};
use crate::thresholds::MANY_WAITERS;

fn suspect(sighting: Sighting, lock: &HeldLock) -> Suspect {
    let HeldLock { who, what, lease, waiters, waited_us } = lock;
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
        ..Suspect::new(Kind::StuckLock, who.clone(), vec![sighting])
    }
}

pub fn suspects(scene: &Scene) -> Vec<Suspect> {
    let mut latest = BTreeMap::new();
    for slice in scene.members().flat_map(|member| member.during(scene.period)) {
        for lock in &slice.locks {
            let sighting = Sighting::of_delay(slice.period, lock.waited_us);
            latest.insert((&lock.what, lock.lease), (sighting, lock));
        }
    }
    latest.into_values().map(|(sighting, lock)| suspect(sighting, lock)).collect()
}
