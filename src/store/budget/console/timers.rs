//! Caches the finding about pinned timers from one view to the next, because computing it needs
//! replays.

use crate::findings::Finding;
use crate::report::Report;
use laconic_history::{Evidence, Period};
use laconic_mvcc::control::Goals;

/// A cached finding is used until an end of the period has moved by the period's length divided by
/// this number.
const MAX_MOVE_DIVISOR: u64 = 10;

/// The latest finding, and the report for which it was made.
struct CachedFinding {
    period: Period,
    goals: Goals,
    finding: Option<Finding>,
}

impl CachedFinding {
    fn fits(&self, report: &Report) -> bool {
        let (old, new) = (self.period, report.diagnosis.verdict.period);
        let moved_us = old.from.0.abs_diff(new.from.0).max(old.until.0.abs_diff(new.until.0));
        self.goals == report.settings.goals && moved_us <= old.length().0 / MAX_MOVE_DIVISOR
    }
}

/// Adds `pinned_timers` to a console's reports.
#[derive(Default)]
pub struct TimerCheck(Option<CachedFinding>);

impl TimerCheck {
    /// Adds the finding to `report`, which was made of `evidence`.
    pub fn complete(&mut self, report: &mut Report, evidence: &Evidence) {
        self.0.take_if(|checked| !checked.fits(report));
        let checked = self.0.get_or_insert_with(|| CachedFinding {
            period: report.diagnosis.verdict.period,
            goals: report.settings.goals,
            finding: report.pinned_timers(evidence),
        });
        report.findings.splice(..0, checked.finding.clone());
    }
}
