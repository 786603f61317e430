//! Bounds the memory of all large answers that clients have not read yet (rule R87).
//!
//! Each such answer has a ticket for its size. If the bound is full, further answers wait in turn.
//! The member then resets the streams that have stalled, the longest first, until there is room.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use laconic_mvcc::Error;
use laconic_mvcc::admission::Window;

use super::admission::sender;
use super::outlet::{Outlet, SMALL_BYTES};
use crate::member::gate::{Gate, Ticket};
use crate::tasks::locked;

pub const MAX_BYTES: u64 = 256 << 20;
/// A stream has stalled if its client has read no piece for this long.
const STALL: Duration = Duration::from_secs(1);
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The unsent answers of a member.
pub struct Answers {
    gate: Gate,
    /// The outlet of each room whose answer is on its way.
    outlets: Mutex<BTreeMap<u64, Weak<Outlet>>>,
    rooms: AtomicU64,
    /// Only one of the waiting answers looks for stalled streams. It has the time of the last
    /// warning.
    resetting: tokio::sync::Mutex<Option<Instant>>,
}

/// The room of one answer. It must be kept until the answer is sent.
pub struct Room {
    answers: Arc<Answers>,
    number: u64,
    pub ticket: Ticket,
}

impl Answers {
    pub fn new() -> Arc<Answers> {
        Arc::new(Answers {
            gate: Gate::new(Window::fixed(MAX_BYTES)),
            outlets: Mutex::default(),
            rooms: AtomicU64::new(0),
            resetting: tokio::sync::Mutex::default(),
        })
    }

    /// How many answers wait for room.
    pub fn waiting(&self) -> usize {
        self.gate.waiting()
    }

    /// Asks for the room of an answer with this many `bytes`. Call [`Room::wait`] next.
    pub fn arrive(self: &Arc<Answers>, bytes: u64) -> Room {
        self.room(self.gate.arrive(bytes, sender))
    }

    /// Waits for room on behalf of a stream. A full queue must not end a stream, so it asks again.
    pub async fn room_for_stream(self: &Arc<Answers>, bytes: u64) -> Room {
        loop {
            let mut room = self.arrive(bytes);
            if room.wait().await.is_ok() {
                return room;
            }
            tokio::time::sleep(STALL).await;
        }
    }

    /// Counts a copy of an answer that has had its turn, unless the copy is small. Waiting for more
    /// room could last for ever, because the answers behind this one have theirs.
    pub fn count(self: &Arc<Answers>, bytes: usize, outlet: &Weak<Outlet>) -> Option<Room> {
        if bytes < SMALL_BYTES {
            return None;
        }
        let room = self.room(self.gate.pass(bytes as u64));
        room.send_through(outlet.clone());
        Some(room)
    }

    fn room(self: &Arc<Answers>, ticket: Ticket) -> Room {
        Room { answers: self.clone(), number: self.rooms.fetch_add(1, Ordering::Relaxed), ticket }
    }

    fn longest_stalled(&self) -> Option<Arc<Outlet>> {
        // An outlet can own rooms, so none may be dropped under this lock.
        let outlets = Vec::from_iter(locked(&self.outlets).values().filter_map(Weak::upgrade));
        let stalled = outlets.into_iter().filter_map(|it| Some((it.stalled_since()?, it)));
        let (since, outlet) = stalled.min_by_key(|(since, _)| *since)?;
        (since.elapsed() >= STALL).then_some(outlet)
    }

    /// Resets stalled streams until it is dropped.
    async fn make_room(&self) -> ! {
        let mut warned_at = self.resetting.lock().await;
        loop {
            match self.longest_stalled() {
                Some(outlet) => {
                    if warned_at.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
                        *warned_at = Some(Instant::now());
                        tracing::warn!(
                            "unread answers take too much memory, so stalled streams are reset"
                        );
                    }
                    outlet.reset();
                    tokio::task::yield_now().await;
                }
                None => tokio::time::sleep(STALL / 10).await,
            }
        }
    }
}

impl Room {
    /// Waits until the answer may use this room.
    pub async fn wait(&mut self) -> Result<(), Error> {
        if !self.ticket.must_wait() {
            return Ok(());
        }
        tokio::select! {
            biased;
            result = self.ticket.wait() => result,
            never = self.answers.make_room() => never,
        }
    }

    /// The answer leaves through `outlet`, so a reset of that would free this room.
    pub fn send_through(&self, outlet: Weak<Outlet>) {
        locked(&self.answers.outlets).insert(self.number, outlet);
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        locked(&self.answers.outlets).remove(&self.number);
    }
}
