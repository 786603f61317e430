//! Automatic compaction, on etcd's schedule. Only the leader compacts.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laconic_mvcc::command::Write;

use crate::failure::Failure;
use crate::flags::Flags;
use crate::handle::Handle;

const HOUR: Duration = Duration::from_secs(3_600);

/// How much history to keep.
#[derive(Clone, Copy)]
pub enum Retention {
    Time(Duration),
    Revisions(u32),
}

impl Retention {
    /// `None`: automatic compaction is off.
    pub fn of(flags: &Flags) -> Result<Option<Retention>, Failure> {
        let text = &flags.auto_compaction_retention;
        let wrong = |form| {
            Failure::input("--auto-compaction-retention", format!("must be {form}, not {text:?}"))
        };
        match (text.parse(), flags.auto_compaction_mode == "revision") {
            (Ok(0), _) => Ok(None),
            (Ok(count), true) => Ok(Some(Retention::Revisions(count))),
            (Err(_), true) => Err(wrong("a number of revisions")),
            (Ok(hours), false) => Ok(Some(Retention::Time(HOUR * hours))),
            (Err(_), false) => {
                let time = humantime::parse_duration(text)
                    .map_err(|_| wrong("hours, or a time such as 5m"))?;
                Ok((!time.is_zero()).then_some(Retention::Time(time)))
            }
        }
    }

    pub async fn enforce(self, handle: Arc<Handle>) {
        let (interval, age, kept) = match self {
            Retention::Time(time) => (time.min(HOUR), time, 0),
            Retention::Revisions(count) => (Duration::from_secs(300), Duration::ZERO, count),
        };
        let mut samples = VecDeque::new();
        loop {
            samples.push_back((Instant::now(), handle.view().state.keys.revision()));
            let old = samples.partition_point(|(at, _)| at.elapsed() >= age);
            let target = samples
                .drain(..old)
                .next_back()
                .map_or(0, |(_, revision)| revision - i64::from(kept));
            if handle.is_leader()
                && target > handle.view().state.keys.compacted().max(1)
                && let Err(error) = handle.write(Write::Compact(target)).await
            {
                tracing::warn!("automatic compaction failed: {error}");
            }
            tokio::time::sleep(interval).await;
        }
    }
}
