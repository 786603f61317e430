//! When a member syncs, and which messages must wait for that (rules R34 and R47).

use laconic_raft::message::AppendReply;
use laconic_raft::{Member, Message, Micros};
use laconic_records::Fact;
use laconic_wal::Written;

use super::parts::{Action, Held, Node, Writing};
use crate::disk::WriteJob;
use crate::frame::Body;
use crate::measure::Awaited;

/// A follower syncs unacknowledged entries after this time, or when they reach this size.
const LAZY_FOR: Micros = Micros::from_millis(200);
const LAZY_BYTES: u64 = 1 << 20;
/// The most messages that wait for a stalled disk.
const MAX_HELD: usize = 256;

impl Node {
    /// Sends a message of the core, or holds it until the state that it reveals is synced.
    pub(super) fn send_when_safe(&mut self, to: Member, message: Message) {
        let synced = self.raft.synced_through();
        let is_safe = match &message {
            // A leader's own copy counts only after its sync (rule R35).
            Message::Append(append) => append.term <= self.syncing.synced_term,
            Message::AppendReply(reply) if reply.refusal.is_none() => synced >= Some(reply.through),
            Message::AppendReply(_) | Message::PreVote(_) | Message::PreVoteReply(_) => {
                synced.is_some()
            }
            Message::Vote(_) | Message::VoteReply(_) => self.raft.is_stored(),
        };
        if is_safe {
            return self.send(to, Body::Raft(message));
        }
        let late_at = self.now + Micros(self.settings.tuning.election_timeout_min_us / 10);
        // The oldest must stay, or a busy member would never acknowledge anything.
        self.syncing.held.truncate(MAX_HELD - 1);
        self.syncing.held.push(Held { to, message, late_at, is_covered: false });
    }

    /// Starts a write if something needs it.
    pub(super) fn sync(&mut self) {
        self.acknowledge_synced_part();
        if self.syncing.writing.is_some() {
            return;
        }
        if self.raft.is_stored() {
            self.syncing.lazy_at = None;
            return self.release(|_| true);
        }
        if self.must_apply_first() {
            self.syncing.lazy_at = None;
            return;
        }
        let (log, syncing) = (self.raft.log(), &mut self.syncing);
        let is_small = |synced| log.encoded_bytes(synced + 1, log.last_index()) < LAZY_BYTES;
        let may_wait = !self.raft.is_leader()
            && !syncing.is_flushing
            && syncing.held.is_empty()
            && syncing.unsaved.is_none()
            && self.raft.synced_through().is_some_and(is_small)
            && self.now < *syncing.lazy_at.get_or_insert(self.now + LAZY_FOR);
        if !may_wait && let Some(unstored) = self.raft.take_unstored() {
            syncing.held.iter_mut().for_each(|held| held.is_covered = true);
            syncing.lazy_at = None;
            syncing.writing = Some(Writing {
                term: unstored.term,
                after: unstored.after,
                entries: unstored.entries.len() as u32,
                since: self.now,
                is_overdue: false,
                overtaken_at: None,
            });
            let job = WriteJob {
                snapshot: syncing.installed.take(),
                unstored,
                incarnations: self.raft.lives().clone(),
            };
            self.actions.push(Action::Write(Box::new(job)));
        }
    }

    /// Whether a follower has too much to apply. It then syncs and acknowledges no more entries,
    /// and the leader's window stops them.
    fn must_apply_first(&self) -> bool {
        let unapplied = self.raft.log().encoded_bytes(self.state.index + 1, self.raft.commit());
        unapplied > self.settings.backlog_bytes
            && !self.raft.is_leader()
            && !self.syncing.is_flushing
            && self.raft.synced_through().is_some()
    }

    /// Stops delaying syncs, because the member is about to stop. Returns whether all is synced.
    pub fn flush(&mut self) -> bool {
        self.syncing.is_flushing = true;
        self.raft.is_stored()
    }

    /// The last [`Action::Write`] is synced.
    pub fn on_written(&mut self, now: Micros, written: Written) {
        self.now = now;
        let Some(Writing { term, entries, since, .. }) = self.syncing.writing.take() else {
            return;
        };
        self.syncing.synced_term = term;
        self.timers.on_synced(now, written.took);
        (self.measures.input, self.measures.last_write) = (Awaited::Disk, (since, now));
        let costs = &mut self.measures.costs;
        costs.syncs += 1;
        costs.sync_time += written.took;
        costs.written += written.bytes as u64;
        self.record(Fact::Stored { entries, bytes: written.bytes as u32, took: written.took });
        self.release(|held| held.is_covered);
        self.drive(|raft, out| raft.on_stored(now, out));
    }

    fn release(&mut self, is_safe: fn(&mut Held) -> bool) {
        let safe: Vec<Held> = self.syncing.held.extract_if(.., is_safe).collect();
        safe.into_iter().for_each(|held| self.send(held.to, Body::Raft(held.message)));
    }

    /// If the disk is slow, acknowledges the newest round for the entries that are synced. The
    /// leader then knows that it still has its quorum.
    fn acknowledge_synced_part(&mut self) {
        if self.syncing.held.iter().all(|held| self.now < held.late_at) {
            return;
        }
        self.syncing.held.iter_mut().for_each(|held| held.late_at = Micros::NEVER);
        let newest = self.syncing.held.iter().rev().find_map(|held| match held.message {
            Message::AppendReply(reply) if reply.refusal.is_none() => Some((held.to, reply)),
            _ => None,
        });
        if let Some((to, reply)) = newest
            && reply.term == self.raft.term()
            && let Some(synced) = self.raft.synced_through()
        {
            let reply = AppendReply { through: reply.through.min(synced), ..reply };
            self.send(to, Body::Raft(Message::AppendReply(reply)));
        } else if let Some(leader) = self.raft.leader().filter(|_| !self.raft.is_leader()) {
            self.report_alive(leader);
        }
    }

    pub(super) fn sync_deadline(&self) -> Micros {
        let late = self.syncing.held.iter().map(|held| held.late_at);
        late.chain(self.syncing.lazy_at).min().unwrap_or(Micros::NEVER)
    }
}
