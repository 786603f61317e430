//! Finds the holders of locks that keep others waiting.

use std::collections::BTreeMap;

use laconic_budget::words::counted;
use laconic_history::HeldLock;

use crate::phrases::time;
use crate::scene::Scene;
use crate::suspect::{Severity, Sighting, Suspect};

/// One or two may be spare processes that wait for the holder to fail.
const MANY_WAITERS: u64 = 3;

fn suspect(sighting: Sighting, lock: &HeldLock) -> Suspect {
    let HeldLock { who, what, lease, waiters, waited_us } = lock;
    Suspect {
        words: format!(
            "{who} holds the lock {} and does not release it: {} for up to {}.",
            what.trim_end_matches('/'),
            counted(*waiters, "other client has waited", "other clients have waited"),
            time(*waited_us),
        ),
        advice: format!(
            "If that client hangs, restart it, or run `etcdctl lease revoke {lease:x}`."
        ),
        severity: Some(if *waiters >= MANY_WAITERS { Severity::Warning } else { Severity::Note }),
        ..Suspect::new("stuck_lock", who.clone(), vec![sighting])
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
