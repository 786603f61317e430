//! Detects the faults of single members: downtime, restarts, and lack of CPU.

pub(crate) mod cpu;
pub(crate) mod downtime;
pub(crate) mod restarts;
