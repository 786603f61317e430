//! What waits for a replica's disk.

use laconic_raft::Micros;

use crate::wire::MeasuredDatagram;

/// Datagrams that wait until something is stored, in order.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    pub waiting: Vec<MeasuredDatagram>,
    /// So many of them wait only for what is being stored now.
    pub covered: usize,
    /// How many entries are being stored.
    pub entries: u32,
}

/// What it took to store something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How much was written, in bytes.
    pub bytes: usize,
    /// How long it took until it would survive a crash, in microseconds.
    pub took: Micros,
}
