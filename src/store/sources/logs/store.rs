//! Tracks the size of a member's database, and its alarms. An alarm lasts until a line shows its
//! end.

use std::collections::BTreeMap;

use laconic_history::{ErrorKind, Level, Operation, ResourceKind, Slice};

use super::entry::LogEvent;

/// etcd has this quota unless it is given another.
const DEFAULT_QUOTA: u64 = 2 << 30;

/// What is known of the alarm NOSPACE. etcd 3.6 and later do not log its end.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Space {
    #[default]
    Unknown,
    Full,
    /// The file was full, and is below the quota again.
    Freed,
}

/// The state of the database according to the lines so far.
#[derive(Default)]
pub struct Store {
    levels: BTreeMap<ResourceKind, Level>,
    quota: Option<u64>,
    space: Space,
    is_corrupt: bool,
    /// Whether a line of the current slice has shown the alarm NOSPACE.
    has_seen_no_space: bool,
}

impl Store {
    pub fn apply(&mut self, entry: &LogEvent) {
        match *entry {
            LogEvent::Start { quota: Some(0), .. } => self.set_quota(DEFAULT_QUOTA),
            LogEvent::Start { quota: Some(quota), .. } => self.set_quota(quota),
            LogEvent::Compacted(size) => self.set_size(size),
            LogEvent::Defragmented { size, .. } => {
                self.set_size(size);
                let sizes = size.zip(self.quota);
                self.free_if(sizes.is_none_or(|((all, _), quota)| all < quota / 10 * 9));
            }
            LogEvent::QuotaExceeded(quota) => {
                self.quota = quota.filter(|quota| *quota > 0).or(self.quota);
                self.space = Space::Unknown;
                self.on_no_space();
            }
            LogEvent::NoSpace => self.on_no_space(),
            LogEvent::FailedRequest(ref failures, _) if failures.kind == ErrorKind::NoSpace => {
                self.on_no_space()
            }
            LogEvent::FailedRequest(ref failures, _) if failures.kind == ErrorKind::Corrupt => {
                self.is_corrupt = true
            }
            LogEvent::Corrupt(_) => self.is_corrupt = true,
            LogEvent::NoSpaceDisarmed => self.on_space_freed(),
            LogEvent::CorruptDisarmed => self.is_corrupt = false,
            // A successful put ends both alarms, because either one refuses puts.
            LogEvent::SlowRequest(ref request)
                if request.is_served && request.operation == Operation::Put =>
            {
                self.on_space_freed();
                self.is_corrupt = false;
            }
            _ => {}
        }
    }

    /// Adds the levels and the alarms that have held in `slice`, which ends now.
    pub fn fill(&mut self, slice: &mut Slice) {
        slice.levels.clone_from(&self.levels);
        if std::mem::take(&mut self.has_seen_no_space) || self.space == Space::Full {
            slice.standing.no_space_us = slice.period.length().0;
            slice.levels.entry(ResourceKind::Quota).or_default();
        }
        if self.is_corrupt {
            slice.standing.corrupt_us = slice.period.length().0;
        }
    }

    fn free_if(&mut self, has_room: bool) {
        if has_room && self.space == Space::Full {
            self.space = Space::Freed;
        }
    }

    fn set_size(&mut self, size: Option<(u64, u64)>) {
        if let Some((all, in_use)) = size {
            self.levels.insert(ResourceKind::Quota, Level::new(all, self.quota.unwrap_or(0)));
            self.levels.insert(ResourceKind::FreePages, Level::new(all.saturating_sub(in_use), 0));
        }
    }

    fn set_quota(&mut self, quota: u64) {
        self.free_if(self.quota.is_some_and(|before| quota > before));
        self.quota = Some(quota);
        self.levels.entry(ResourceKind::Quota).and_modify(|level| level.limit = quota);
    }

    fn on_no_space(&mut self) {
        self.has_seen_no_space = true;
        if self.space != Space::Freed {
            self.space = Space::Full;
            // Raise the size to the quota, because the last logged size can be minutes old.
            let quota = self.quota.unwrap_or(0);
            let level = self.levels.entry(ResourceKind::Quota).or_default();
            *level = Level::new(level.value.max(quota), quota);
        }
    }

    fn on_space_freed(&mut self) {
        if std::mem::take(&mut self.space) == Space::Full {
            self.levels.clear();
        }
    }
}
