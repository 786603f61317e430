//! The node's records on their way to the Chrome trace.
//!
//! Each member samples its own spans, so a message's `send` rarely has its `receive`. Only the
//! records let `laconic trace` draw every message, the roles and the batches.

use std::sync::Mutex;

use laconic_records::Record;

use crate::tasks::locked;

/// Further records are dropped, so that a stalled disk costs only a few megabytes of memory.
const MAX_RECORDS: usize = 1 << 16;

/// The records that wait to be written. This is global, like the process's one `tracing`
/// subscriber.
static BACKLOG: Mutex<Backlog> = Mutex::new(Backlog { records: Vec::new(), names: Vec::new() });

pub struct Backlog {
    /// The records' times are Unix times.
    pub records: Vec<Record>,
    /// The members' names, by rank.
    pub names: Vec<String>,
}

impl Backlog {
    /// Removes the waiting records.
    pub fn take() -> Backlog {
        let mut backlog = locked(&BACKLOG);
        Backlog { records: std::mem::take(&mut backlog.records), names: backlog.names.clone() }
    }

    pub const fn is_full(&self) -> bool {
        self.records.len() == MAX_RECORDS
    }

    /// Adds a `record` whose time is a Unix time.
    pub fn add(record: Record) {
        let mut backlog = locked(&BACKLOG);
        if !backlog.is_full() {
            backlog.records.push(record);
        }
    }

    pub fn set_names(names: Vec<String>) {
        locked(&BACKLOG).names = names;
    }
}
