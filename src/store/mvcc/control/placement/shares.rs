//! How much of a leader's recent load comes from the clients of each member.

use laconic_raft::{Member, Micros};

use crate::state::RANKS;

const WINDOW: Micros = Micros::from_seconds(2);
/// The weight of one request, in bytes of a write.
const REQUEST_BYTES: u64 = 1_000;

/// The weight of each member's requests in the last two windows that had any.
#[derive(Debug, Default)]
pub struct LoadShares {
    current_window: [u64; RANKS],
    previous_window: [u64; RANKS],
    window_ends: Micros,
}

impl LoadShares {
    /// A request has arrived from `member`, and writes this many `bytes`.
    pub fn on_request(&mut self, now: Micros, member: Member, bytes: usize) {
        if now >= self.window_ends {
            self.previous_window = std::mem::take(&mut self.current_window);
            self.window_ends = now + WINDOW;
        }
        self.current_window[member.rank()] += REQUEST_BYTES + bytes as u64;
    }

    /// Whether the clients of `member` cause at least a quarter of the load.
    pub fn has_major_share(&self, member: Member) -> bool {
        let all: u64 = self.current_window.iter().chain(&self.previous_window).sum();
        4 * (self.current_window[member.rank()] + self.previous_window[member.rank()]) >= all
    }
}
