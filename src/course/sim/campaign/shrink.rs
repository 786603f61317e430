//! Shrinks a failing case while it keeps the same kind of violation: fewer faults, requests and
//! replicas, a shorter run, and settings closer to a profile.
//!
//! A smaller run draws different random numbers, so the bug often needs another seed. Each
//! candidate is therefore tried with several.

use laconic_campaign::Shrinker;
use laconic_campaign::random_stream::scramble;
use laconic_raft::{MemberSet, Micros};
use laconic_records::{SettingChange, changed_settings};
use serde_json::json;

use super::case::{Case, Options};
use crate::scenario::{FaultKind, FaultTarget, Found, Scenario};

/// Seeds per candidate in each phase. Few come first, because most candidates fail either quickly
/// or never.
const SEEDS: [u64; 3] = [8, 32, 128];

/// How many requests a much smaller case has.
const REQUESTS_AFTER_A_LEAP: [u64; 4] = [4, 8, 16, 32];

/// Applies all passes, with more seeds in each phase.
pub(super) fn in_phases(shrinker: &mut Shrinker<'_, Options>) {
    for seeds in SEEDS {
        let mut passes = Passes { shrinker, seeds };
        passes.shorten();
        passes.leap();
        while passes.pass() {}
    }
}

/// The size of a case: its faults, events and requests.
pub fn size(case: &Case) -> usize {
    let scenario = &case.scenario;
    scenario.network.faults.len() + scenario.events.len() + scenario.requests as usize
}

struct Passes<'a, 'b> {
    shrinker: &'a mut Shrinker<'b, Options>,
    /// With how many seeds a smaller case is tried.
    seeds: u64,
}

impl Passes<'_, '_> {
    /// Tries everything once. Returns whether anything became smaller.
    fn pass(&mut self) -> bool {
        let mut smaller = self.shorten();
        smaller |= self.remove_some(|scenario| &mut scenario.network.faults);
        smaller |= self.remove_some(|scenario| &mut scenario.events);
        smaller |= self.ask_less();
        smaller |= self.simplify();
        smaller |= self.shrink_cluster();
        smaller |= self.shorten_faults();
        smaller |= self.untune();
        smaller
    }

    /// Applies `change` to the best case, and keeps the result if it differs and has the same kind
    /// of violation.
    fn attempt(&mut self, change: impl FnOnce(&mut Case)) -> bool {
        let mut changed = self.shrinker.best.case.clone();
        change(&mut changed);
        if changed == self.shrinker.best.case || changed.tuning.check().is_err() {
            return false;
        }
        let first = changed.run_seed;
        (0..self.seeds).any(|number| {
            changed.run_seed = if number == 0 { first } else { scramble(first ^ number) };
            self.shrinker.accepts(&changed)
        })
    }

    /// Tries very few requests right away, at the same rate or over the same time. Small steps
    /// would take long to get there.
    fn leap(&mut self) {
        for few in REQUESTS_AFTER_A_LEAP {
            let first = |case: &mut Case| ask_first(case, few.min(case.scenario.requests));
            let thin = |case: &mut Case| case.scenario.requests = few.min(case.scenario.requests);
            if self.attempt(thin) || self.attempt(first) {
                return;
            }
        }
    }

    /// Ends the requests at the violation, and the run soon after it.
    fn shorten(&mut self) -> bool {
        let mut smaller = false;
        if let Some(at) = self.shrinker.best.violation.at {
            smaller |= self.attempt(|case| {
                let Scenario { start_wait, lifetime, requests, .. } = case.scenario;
                let asking = at.since(start_wait).min(lifetime);
                let asked = (requests * asking.0 / lifetime.0.max(1)).clamp(1, requests);
                ask_first(case, asked);
                case.scenario.end_wait = case.scenario.end_wait.min(Micros::from_seconds(1));
            });
        }
        smaller | self.attempt(|case| case.scenario.end_wait.0 /= 2)
    }

    /// Removes elements of a list, many at first and then one by one.
    fn remove_some<T: Clone>(&mut self, list: fn(&mut Scenario) -> &mut Vec<T>) -> bool {
        let mut smaller = false;
        let mut count = list(&mut self.shrinker.best.case.scenario).len();
        while count > 0 {
            let mut first = 0;
            while first < list(&mut self.shrinker.best.case.scenario).len() {
                let removed = self.attempt(|case| {
                    let list = list(&mut case.scenario);
                    let end = (first + count).min(list.len());
                    list.drain(first..end);
                });
                smaller |= removed;
                first += if removed { 0 } else { count };
            }
            count /= 2;
        }
        smaller
    }

    /// Reduces the requests, either at the same rate or over the same time.
    fn ask_less(&mut self) -> bool {
        let mut smaller = false;
        let half = |case: &mut Case| case.scenario.requests = case.scenario.requests.div_ceil(2);
        let first_half = |case: &mut Case| ask_first(case, case.scenario.requests.div_ceil(2));
        while self.attempt(half) || self.attempt(first_half) {
            smaller = true;
        }
        for fewer in [8, 4, 2, 1] {
            let left = |case: &Case| case.scenario.requests.saturating_sub(fewer).max(1);
            let first = |case: &mut Case| ask_first(case, left(case));
            let thin = |case: &mut Case| case.scenario.requests = left(case);
            while self.attempt(first) || self.attempt(thin) {
                smaller = true;
            }
        }
        smaller
    }

    /// Turns off features that make a run harder to follow.
    fn simplify(&mut self) -> bool {
        let mut smaller = self.attempt(|case| case.retuning = None);
        smaller |= self.attempt(|case| case.scenario.clock_drift_ppm.clear());
        smaller |= self.attempt(|case| case.through_codec = false);
        smaller |= self.attempt(|case| case.scenario.value_bytes = 0);
        smaller |= self.attempt(|case| case.scenario.burst = 1);
        smaller |= self.attempt(|case| case.scenario.pace = false);
        smaller |= self.attempt(|case| case.precise = true);
        smaller
    }

    /// Removes replicas. Their faults move to the remaining ones.
    fn shrink_cluster(&mut self) -> bool {
        let mut smaller = false;
        loop {
            let now = self.shrinker.best.case.scenario.replicas;
            // Replicas that lost their disks or refuse to start must remain a minority.
            let lost = |found| found != Found::Kept;
            let least = (2 * self.shrinker.best.case.lost_disks(lost).len() + 1).max(3);
            let mut counts =
                [3, 5, now - 1, now - 2].into_iter().filter(|to| (least..now).contains(to));
            if !counts.any(|to| self.attempt(|case| reduce(&mut case.scenario, to))) {
                return smaller;
            }
            smaller = true;
        }
    }

    fn shorten_faults(&mut self) -> bool {
        let mut smaller = false;
        for place in 0..self.shrinker.best.case.scenario.network.faults.len() {
            let halve = |case: &mut Case| {
                let lasts = &mut case.scenario.network.faults[place].lasts;
                // A millisecond is short enough for a reader.
                lasts.0 = lasts.0.min((lasts.0 / 2).max(1_000));
            };
            while self.attempt(halve) {
                smaller = true;
            }
        }
        smaller
    }

    /// Resets settings to the profile's values, all at once or one by one.
    fn untune(&mut self) -> bool {
        let name = self.shrinker.best.case.profile;
        let base = self.shrinker.subject.profiles.iter().find(|(known, _)| *known == name);
        let Some((_, base)) = base.cloned() else {
            return false;
        };
        if self.attempt(|case| case.tuning = base.clone()) {
            return true;
        }
        let mut smaller = false;
        for SettingChange { name, after, .. } in
            changed_settings(&self.shrinker.best.case.tuning, &base)
        {
            smaller |= self.attempt(|case| {
                let mut settings = json!(case.tuning);
                settings[&name] = after;
                if let Ok(tuning) = serde_json::from_value(settings) {
                    case.tuning = tuning;
                }
            });
        }
        smaller
    }
}

/// Keeps only the first `asked` requests, at unchanged times.
fn ask_first(case: &mut Case, asked: u64) {
    let Scenario { lifetime, requests, .. } = case.scenario;
    case.scenario.lifetime = Micros((lifetime.0 * asked).div_ceil(requests.max(1)));
    case.scenario.requests = asked;
}

/// The scenario with the first `replicas` of its replicas.
fn reduce(scenario: &mut Scenario, replicas: usize) {
    scenario.replicas = replicas;
    scenario.clock_drift_ppm.truncate(replicas);
    let all = MemberSet::all(replicas);
    for fault in &mut scenario.network.faults {
        match &mut fault.kind {
            FaultKind::Cut { from, to } => (from.0, to.0) = (from.0 & all.0, to.0 & all.0),
            FaultKind::Split { side } => side.0 &= all.0,
            _ => {}
        }
        if let Some(FaultTarget::Replica(member)) = fault.kind.whom() {
            member.0 %= replicas as u8;
        }
    }
}
