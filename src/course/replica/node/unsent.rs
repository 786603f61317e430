//! Datagrams that wait for a disk sync.

use crate::wire::MeasuredDatagram;

/// Datagrams that wait until something is stored, in order.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    pub waiting: Vec<MeasuredDatagram>,
    /// How many of them wait only for the write in progress.
    pub covered: usize,
    /// How many entries are being stored.
    pub entries: u32,
}
