//! Flow control: what a leader knows about its stream to one follower (rule R52).
//!
//! The members of the store talk over TCP, which delivers in order and repairs losses. So an entry
//! is sent once, and a window limits how much may be unacknowledged. A slow follower thus applies
//! backpressure.

use std::collections::VecDeque;

use crate::tuning::Tuning;
use crate::types::{Index, Micros, Round};

/// The window, in full appends. With the server's settings it is 7.7 MB, which allows a throughput
/// of 77 MB/s if a round trip and the follower's sync take 100 ms.
const WINDOW_APPENDS: u64 = 128;

/// Whether any candidate for a leadership transfer is ready to take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SuccessorReadiness {
    /// No candidate is connected.
    Unreachable,
    /// A candidate is connected, but has not acknowledged the whole log.
    CatchingUp,
    /// A candidate has acknowledged the whole log.
    Ready,
}

/// The entries that one follower was sent and has not acknowledged.
#[derive(Clone, Debug, Default)]
pub struct InflightWindow {
    /// The last index and the size of each unacknowledged append, oldest first.
    appends: VecDeque<(Index, u64)>,
    bytes: u64,
    /// The last index of the newest append that wants an answer.
    pub ack_requested_through: Index,
    /// Whether the follower answers, but its disk does not keep up (rule R47).
    pub is_stalled: bool,
    /// Whether the connection has closed since the follower was last heard.
    pub is_closed: bool,
    /// When the follower last showed that it is alive.
    pub heard_at: Micros,
    /// The commit index that the follower has confirmed.
    pub known_commit: Index,
    /// The round of an append that the follower has not acknowledged yet, and the commit index in
    /// that append. The acknowledgement will raise `known_commit`.
    pub unconfirmed_commit: Option<(Round, Index)>,
    /// The index that the leader has reported to this follower as synced on the leader's disk. With
    /// three voters, the follower may commit up to it as soon as it has synced that far itself
    /// (rule R93).
    pub early_commit_index: Index,
}

impl InflightWindow {
    /// Records that the follower has accepted `round`, which shows that its log matches up to
    /// `through`.
    pub fn on_accepted(&mut self, round: Round, through: Index) {
        if let Some((_, commit)) = self.unconfirmed_commit.take_if(|(sent_in, _)| *sent_in <= round)
        {
            self.known_commit = self.known_commit.max(commit.min(through));
        }
    }

    /// Whether more entries may be sent. One append may exceed the rest of the window.
    pub fn has_window_space(&self, tuning: &Tuning) -> bool {
        self.bytes < WINDOW_APPENDS * tuning.batch_most_bytes
    }

    /// Whether to ask for an acknowledgement now, so that it arrives before the window is full.
    pub const fn is_window_filling(&self, tuning: &Tuning) -> bool {
        self.bytes >= WINDOW_APPENDS / 8 * tuning.batch_most_bytes
    }

    /// Records an append that ends at `last` and has `bytes` of entries.
    pub fn on_sent(&mut self, last: Index, bytes: u64, wants_answer: bool) {
        if bytes > 0 {
            self.appends.push_back((last, bytes));
            self.bytes += bytes;
        }
        if wants_answer {
            self.ack_requested_through = last;
        }
    }

    /// Records that the follower holds the log up to `matched`. `is_last` is set if no other reply
    /// of the follower is outstanding.
    pub fn on_acknowledged(&mut self, matched: Index, is_last: bool) {
        while let Some(&(last, bytes)) = self.appends.front()
            && last <= matched
        {
            self.appends.pop_front();
            self.bytes -= bytes;
            self.is_stalled = false;
        }
        // A last reply that acknowledges less than the leader asked for means that the follower is
        // alive but its disk has stalled (rule R47).
        if is_last {
            self.is_stalled = matched < self.ack_requested_through;
        }
    }

    /// Empties the window after the follower has rejected an append, because it will also reject
    /// all appends that were sent after that one.
    pub fn reset_after_rejection(&mut self) {
        let InflightWindow { heard_at, is_closed, early_commit_index: announced, .. } = *self;
        *self = InflightWindow {
            heard_at,
            is_closed,
            early_commit_index: announced,
            ..InflightWindow::default()
        };
    }

    /// Records that the follower has just shown that it is alive.
    pub const fn record_alive(&mut self, now: Micros) {
        self.heard_at = now;
        self.is_closed = false;
    }
}
