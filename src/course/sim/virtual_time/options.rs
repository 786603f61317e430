//! How a virtual run is done.

use std::path::PathBuf;

use laconic_raft::{Micros, Tuning};

use crate::delays::Delays;

/// How a virtual run is done.
#[derive(Clone, Debug)]
pub struct VirtualOptions {
    /// Seed of all random draws.
    pub seed: u64,
    /// The replicas' settings.
    pub tuning: Tuning,
    /// Whether events fire when they are due, and not only at the next datagram or 100 ms edge, and
    /// without the course's pace.
    pub precise: bool,
    /// Whether every datagram is encoded and decoded as JSON. This changes only the computing time.
    pub through_codec: bool,
    /// How long things take.
    pub delays: Delays,
    /// Where the records go.
    pub records: Keep,
}

impl VirtualOptions {
    /// A run with the course's timing and the built-in delays, which keeps no records.
    pub fn new(seed: u64, tuning: Tuning) -> VirtualOptions {
        VirtualOptions {
            seed,
            tuning,
            precise: false,
            through_codec: false,
            delays: Delays::embedded(),
            records: Keep::Nothing,
        }
    }
}

/// Where a run's records go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Nowhere, after the fold has seen them.
    Nothing,
    /// They are returned with the run.
    Memory,
    /// They are written into this directory.
    Folder(PathBuf),
}

/// Other settings for all replicas, from a moment on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retuning {
    /// The moment.
    pub at: Micros,
    /// The settings. They must have been checked.
    pub tuning: Tuning,
}
