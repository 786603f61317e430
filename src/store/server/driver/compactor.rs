//! Automatic compaction, on etcd's schedule. Only the leader compacts.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_mvcc::command::Write;
use laconic_raft::Micros;
use laconic_util::times;

use crate::flags::{CompactionMode, Flags};
use crate::member::handle::NodeHandle;

const HOUR: Duration = Duration::from_secs(3_600);

/// How much history to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    Time(Duration),
    Revisions(u32),
}

impl Retention {
    /// The retention that `flags` ask for; `None` if automatic compaction is off.
    pub fn of(flags: &Flags) -> Result<Option<Retention>, Failure> {
        let text = &flags.auto_compaction_retention;
        let wrong = |form| {
            Failure::input("--auto-compaction-retention", format!("must be {form}, not {text:?}"))
        };
        match (text.parse(), flags.auto_compaction_mode) {
            (Ok(0), _) => Ok(None),
            (Ok(count), CompactionMode::Revision) => Ok(Some(Retention::Revisions(count))),
            (Err(_), CompactionMode::Revision) => Err(wrong("a number of revisions")),
            (Ok(hours), CompactionMode::Periodic) => Ok(Some(Retention::Time(HOUR * hours))),
            (Err(_), CompactionMode::Periodic) => {
                let time =
                    times::with_unit(text).ok_or_else(|| wrong("hours, or a time such as 5m"))?;
                Ok((!time.is_zero()).then_some(Retention::Time(time)))
            }
        }
    }

    /// The time between compactions, the age of what they drop, and the revisions that they keep.
    fn schedule(self) -> (Duration, Duration, u32) {
        match self {
            Retention::Time(time) => (time.min(HOUR), time, 0),
            Retention::Revisions(count) => (Duration::from_secs(300), Duration::ZERO, count),
        }
    }

    /// The longest time until an old version is compacted.
    pub fn longest_delay(self) -> Micros {
        let (interval, min_age, _) = self.schedule();
        Micros(interval.saturating_add(min_age).as_micros().try_into().unwrap_or(u64::MAX))
    }

    /// Compacts regularly, for as long as the member runs.
    pub async fn compact_periodically(self, handle: Arc<NodeHandle>) {
        let (interval, min_age, kept_revisions) = self.schedule();
        // Revisions have no time, so each member notes when it saw which. A follower does so too,
        // because it may lead later.
        let mut samples = VecDeque::new();
        loop {
            samples.push_back((Instant::now(), handle.view().state.keys.revision()));
            let old = samples.partition_point(|(at, _)| at.elapsed() >= min_age);
            let newest_old = samples.drain(..old).next_back();
            if let Some((_, revision)) = newest_old {
                compact(&handle, revision - i64::from(kept_revisions)).await;
            }
            tokio::time::sleep(interval).await;
        }
    }
}

async fn compact(handle: &NodeHandle, revision: i64) {
    // An empty store has revision 1, so compacting up to that revision frees nothing.
    let frees_history = revision > handle.view().state.keys.compacted().max(1);
    if !handle.is_leader() || !frees_history {
        return;
    }
    if let Err(error) = handle.write(Write::Compact(revision)).await {
        tracing::warn!("automatic compaction failed: {error}");
    }
}
