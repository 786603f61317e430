//! The write of the log that is in progress, and the messages that wait for it.
//!
//! A message must not reveal anything that a power loss could undo (rules R34 and R47). Only one
//! write is in progress at a time, so all that arrives meanwhile shares the next one.

use laconic_raft::message::AppendReply;
use laconic_raft::{Index, Member, Message, Micros, Raft, Term, Unstored};

use crate::snapshot::Snapshot;

/// The longest time for which a follower delays a sync that no message waits for.
const MAX_SYNC_DELAY: Micros = Micros::from_millis(200);
/// The most messages that wait for a stalled disk.
const MAX_HELD_MESSAGES: usize = 256;

/// A message that waits for a sync.
#[derive(Debug)]
pub struct HeldMessage {
    pub to: Member,
    pub message: Message,
    /// When the message's receiver must get a keepalive. `None` once the keepalive was sent.
    keepalive_at: Option<Micros>,
    /// Whether the write in progress contains all the state that the message reveals.
    is_covered_by_write: bool,
}

/// How a leader has reacted to its own slow write so far (rule R54).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowWriteReaction {
    OnTime,
    /// The core has been told that the write is late, and commits through one more follower.
    Overdue,
}

/// A write that is not synced yet.
#[derive(Clone, Copy, Debug)]
pub struct WriteInProgress {
    term: Term,
    /// The index before the write's first entry.
    pub previous_index: Index,
    pub entries: u32,
    pub started_at: Micros,
    pub slow_write_reaction: SlowWriteReaction,
    /// When a leader gives up on its disk, and transfers leadership. The time is set once the
    /// followers have committed an entry of this write, because only then is this disk known to be
    /// slower than theirs.
    pub hand_over_at: Option<Micros>,
}

/// Tracks the log write in progress, and holds back the messages that wait for its fsync.
#[derive(Debug, Default)]
pub struct LogWriter {
    in_progress: Option<WriteInProgress>,
    /// The term on disk.
    synced_term: Term,
    /// The messages that wait for an fsync, in the order in which the core sent them.
    held_messages: Vec<HeldMessage>,
    /// When to sync entries that no message waits for.
    delayed_until: Option<Micros>,
    /// A snapshot from the leader. The next write stores it first (rule R46).
    snapshot_to_store: Option<Snapshot>,
    /// Whether the member is about to stop, so that no sync may wait.
    is_flushing: bool,
    /// Whether the member's data directory is gone, so that no write can be durable.
    has_lost_directory: bool,
}

impl LogWriter {
    /// Starts with `term` on disk.
    pub fn new(term: Term) -> LogWriter {
        LogWriter { synced_term: term, ..LogWriter::default() }
    }

    pub const fn in_progress(&self) -> Option<WriteInProgress> {
        self.in_progress
    }

    pub const fn is_flushing(&self) -> bool {
        self.is_flushing
    }

    pub const fn begin_flush(&mut self) {
        self.is_flushing = true;
    }

    pub const fn has_lost_directory(&self) -> bool {
        self.has_lost_directory
    }

    pub const fn on_directory_lost(&mut self) {
        self.has_lost_directory = true;
    }

    /// Whether all that `message` reveals about `raft` is synced.
    pub fn is_safe_to_send(&self, raft: &Raft, message: &Message) -> bool {
        let synced = raft.synced_through();
        let has_synced_term_and_vote = synced.is_some();
        match message {
            // A leader may send unsynced entries, because it does not count them yet (rule R35).
            Message::Append(append) => append.term <= self.synced_term,
            Message::AppendReply(reply) if reply.refusal.is_none() => {
                synced.is_some_and(|synced| synced >= reply.through)
            }
            Message::AppendReply(_) | Message::PreVote(_) | Message::PreVoteReply(_) => {
                has_synced_term_and_vote
            }
            Message::Vote(_) | Message::VoteReply(_) => raft.is_stored(),
        }
    }

    /// Holds a message back until the next write is synced. From `late_at` on, its receiver is due
    /// a keepalive.
    pub fn hold(&mut self, to: Member, message: Message, late_at: Micros) {
        // If too many messages are held, drop the newest. The oldest must stay, or a busy member
        // would never acknowledge anything.
        self.held_messages.truncate(MAX_HELD_MESSAGES - 1);
        self.held_messages.push(HeldMessage {
            to,
            message,
            keepalive_at: Some(late_at),
            is_covered_by_write: false,
        });
    }

    pub fn has_held_messages(&self) -> bool {
        !self.held_messages.is_empty()
    }

    /// Whether a held message has become late, and nothing was done about it yet.
    pub fn has_late_message(&self, now: Micros) -> bool {
        self.held_messages.iter().filter_map(|held| held.keepalive_at).any(|late_at| now >= late_at)
    }

    /// The receivers of the held messages get a keepalive now. One is enough for all of them.
    pub fn on_keepalive(&mut self) {
        for held in &mut self.held_messages {
            held.keepalive_at = None;
        }
    }

    /// The newest held acknowledgement, and its receiver.
    pub fn newest_acknowledgement(&self) -> Option<(Member, AppendReply)> {
        self.held_messages.iter().rev().find_map(|held| match held.message {
            Message::AppendReply(reply) if reply.refusal.is_none() => Some((held.to, reply)),
            _ => None,
        })
    }

    /// Takes all held messages, because the core has nothing to write.
    pub fn release_all(&mut self) -> Vec<HeldMessage> {
        assert!(self.in_progress.is_none(), "messages are released before their sync");
        std::mem::take(&mut self.held_messages)
    }

    /// Delays the next write, unless it is delayed already. Returns until when.
    pub fn delay(&mut self, now: Micros) -> Micros {
        *self.delayed_until.get_or_insert(now + MAX_SYNC_DELAY)
    }

    pub const fn end_delay(&mut self) {
        self.delayed_until = None;
    }

    /// Makes the next write store `snapshot`. It replaces an earlier one that is not written yet.
    pub fn store_next(&mut self, snapshot: Snapshot) {
        self.snapshot_to_store = Some(snapshot);
    }

    /// Begins the write of `unstored`. Returns the snapshot that must be stored before it, if any.
    pub fn begin_write(&mut self, now: Micros, unstored: &Unstored) -> Option<Snapshot> {
        assert!(self.in_progress.is_none(), "two writes are in progress");
        assert!(unstored.term >= self.synced_term, "the term on disk would go back");
        for held in &mut self.held_messages {
            held.is_covered_by_write = true;
        }
        self.end_delay();
        self.in_progress = Some(WriteInProgress {
            term: unstored.term,
            previous_index: unstored.after,
            entries: unstored.entries.len() as u32,
            started_at: now,
            slow_write_reaction: SlowWriteReaction::OnTime,
            hand_over_at: None,
        });
        self.snapshot_to_store.take()
    }

    /// The write in progress is synced. Returns it, and the messages that may leave now.
    pub fn end_write(&mut self) -> (WriteInProgress, Vec<HeldMessage>) {
        let write = self.in_progress.take().expect("only a write that has begun can end");
        self.synced_term = write.term;
        let released = self.held_messages.extract_if(.., |held| held.is_covered_by_write).collect();
        (write, released)
    }

    /// Records the commit index. If the followers have committed an entry of the write in progress,
    /// a leader plans to transfer leadership at the given time.
    pub fn on_commit(&mut self, commit: Index, hand_over_at: Micros) {
        if let Some(write) = &mut self.in_progress
            && commit > write.previous_index
        {
            write.hand_over_at.get_or_insert(hand_over_at);
        }
    }

    /// The core now knows that the write in progress is late.
    pub fn on_overdue(&mut self) {
        self.in_progress.as_mut().expect("a write is late").slow_write_reaction =
            SlowWriteReaction::Overdue;
    }

    /// Schedules the next attempt to transfer leadership, in case the write in progress is still
    /// late then.
    pub fn postpone_handover(&mut self, until: Micros) {
        self.in_progress.as_mut().expect("a write is late").hand_over_at = Some(until);
    }

    /// When a held message becomes late, or a delayed sync is due.
    pub fn deadline(&self) -> Micros {
        let late = self.held_messages.iter().filter_map(|held| held.keepalive_at);
        late.chain(self.delayed_until).min().unwrap_or(Micros::NEVER)
    }
}
