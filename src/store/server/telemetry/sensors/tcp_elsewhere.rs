//! Only Linux has `TCP_INFO`. On other systems, the kernel's figures of a connection are 0.

use std::os::fd::AsFd;

use laconic_history::Link;

/// A stand-in for the reader of one connection's TCP statistics.
pub struct TcpMeter;

impl TcpMeter {
    pub fn new(_socket: &impl AsFd) -> TcpMeter {
        TcpMeter
    }

    pub fn take(&mut self, _socket: &impl AsFd) -> Link {
        Link::default()
    }
}
