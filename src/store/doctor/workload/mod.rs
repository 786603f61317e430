//! Detects what clients do to a cluster: load, bursts, leaks, held locks, and deletions.

pub(crate) mod bursts;
pub(crate) mod deletions;
pub(crate) mod leaks;
pub(crate) mod load;
pub(crate) mod locks;
pub(crate) mod refusals;
pub(crate) mod rollbacks;
pub(crate) mod silence;
pub(crate) mod stalls;
pub(crate) mod suggested_limits;
pub(crate) mod watches;
