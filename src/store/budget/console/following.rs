//! Follows a running cluster. After the first fetch, only the new part of the members' histories is
//! requested.

use std::time::{Duration, Instant};

use laconic_doctor::Diagnosis;
use laconic_history::{Evidence, MemberHistory, Period};
use laconic_raft::Micros;

use crate::console::absent::AbsentHistories;

/// Evidence is reused for this long, so that many open pages cause no more requests to the members
/// than one does.
const CACHE_TTL: Duration = Duration::from_millis(500);
/// After this time the whole history is fetched again. That drops what is too old, and takes the
/// coarser slices.
const FULL_REFETCH_INTERVAL: Duration = Duration::from_secs(60);
/// The last slices are fetched again, because the members' clocks are known only roughly.
const OVERLAP: Micros = Micros::from_seconds(3);

/// Whether a member also measures what fills the quota. That keeps a CPU core busy for a while.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StorageCount {
    /// The member measures its storage.
    Count,
    /// The member skips the measurement.
    Skip,
}

/// Asks the members for their history since a time. An error says why none has answered.
pub type Fetch = Box<dyn FnMut(Micros, StorageCount) -> Result<Evidence, String> + Send>;

/// When all evidence was last fetched, from which time on, and when it was last extended.
#[derive(Clone, Copy)]
struct FetchTimes {
    at: Instant,
    since: Micros,
    extended_at: Instant,
}

/// The evidence of a running cluster, which is kept up to date.
pub struct LiveEvidence {
    fetch: Fetch,
    evidence: Evidence,
    absent: AbsentHistories,
    fetch_times: Option<FetchTimes>,
}

/// Puts the `earlier` history of a member before its `later` one, which may repeat some slices.
pub(crate) fn join(mut earlier: MemberHistory, later: &mut MemberHistory) {
    // The clock of each answer is aligned separately, and the slices fit together only on one
    // clock.
    let now = Micros(earlier.now.0.saturating_add_signed(later.shift_us - earlier.shift_us));
    earlier.align(Period::new(now, now));
    let first = later.slices.first().map_or(Micros::NEVER, |slice| slice.period.from);
    // A member converts its times anew for each answer, so the same border can move a little.
    earlier.slices.retain(|slice| slice.period.middle().from < first);
    if let Some(last) = earlier.slices.last_mut().filter(|_| first < Micros::NEVER) {
        last.period.until = last.period.until.min(first);
    }
    later.slices.splice(..0, earlier.slices);
    later.suffered_before = earlier.suffered_before;
    later.state.storage = earlier.state.storage;
}

impl LiveEvidence {
    /// Follows the cluster that `fetch` asks.
    pub fn new(fetch: Fetch) -> LiveEvidence {
        LiveEvidence {
            fetch,
            evidence: Evidence::default(),
            absent: AbsentHistories::default(),
            fetch_times: None,
        }
    }

    /// Replaces the evidence, and keeps the histories of the members that `fresh` lacks.
    fn replace(&mut self, fresh: Evidence) {
        let earlier = std::mem::replace(&mut self.evidence, fresh);
        self.absent.update(earlier.members, &self.evidence);
    }

    /// Fetches and adds the new slices. Returns false if an absent member has returned, whose
    /// earlier history is then missing.
    fn extend(&mut self) -> Result<bool, String> {
        let known_until = self.evidence.members.iter().map(|member| member.now).min();
        let mut fresh =
            (self.fetch)(known_until.unwrap_or_default().since(OVERLAP), StorageCount::Skip)?;
        if fresh.members.iter().any(|member| self.evidence.member(member.state.rank).is_none()) {
            return Ok(false);
        }
        for new in &mut fresh.members {
            let rank = new.state.rank;
            for old in self.evidence.members.extract_if(.., |it| it.state.rank == rank) {
                join(old, new);
            }
        }
        self.replace(fresh);
        Ok(true)
    }

    /// Fresh evidence for a diagnosis of the time from `start` on.
    ///
    /// # Errors
    /// If no member answers.
    pub fn since(&mut self, start: Micros) -> Result<&Evidence, String> {
        let since = start.since(Diagnosis::LEAD_TIME);
        let is_usable =
            |it: &FetchTimes| it.since <= since && it.at.elapsed() < FULL_REFETCH_INTERVAL;
        match self.fetch_times.filter(is_usable) {
            Some(fetched) if fetched.extended_at.elapsed() < CACHE_TTL => {}
            Some(fetched) if self.extend()? => {
                self.fetch_times = Some(FetchTimes { extended_at: Instant::now(), ..fetched });
            }
            _ => {
                let fresh = (self.fetch)(since, StorageCount::Count)?;
                self.replace(fresh);
                let now = Instant::now();
                self.fetch_times = Some(FetchTimes { at: now, since, extended_at: now });
            }
        }
        Ok(&self.evidence)
    }

    /// The evidence as it was last fetched, and the histories that it lacks.
    pub(crate) const fn latest(&self) -> (&Evidence, &AbsentHistories) {
        (&self.evidence, &self.absent)
    }
}
