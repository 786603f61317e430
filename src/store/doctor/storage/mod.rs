//! Detects slow disks, a full disk or quota, and damaged or deleted data.

pub(crate) mod disks;
pub(crate) mod quota;
pub(crate) mod space;
