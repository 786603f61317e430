//! Paces the scrub, a background check of the stored values that finds damage before a client does
//! (rule R61).

use laconic_raft::Micros;

use crate::api::Bytes;
use crate::repair::ScrubStep;
use crate::state::Keys;

/// One pass has this many steps, unless they would follow each other too quickly.
const MAX_STEPS: u64 = 1_000;
const SHORTEST_PAUSE: Micros = Micros::from_millis(100);

/// The position of the background check for damaged values, and the time of its next step.
#[derive(Debug)]
pub struct Scrub {
    /// The number of steps in a pass, and the time between two.
    steps_per_pass: u64,
    pause: Micros,
    due_at: Micros,
    /// The number of the next step within its pass.
    next_step: u64,
    /// The key at which the next step begins.
    next_key: Bytes,
}

impl Scrub {
    /// A scrub of `keys` that takes `period`. It begins at a place that `seed` chooses, so that a
    /// member which restarts often still reads everything in time.
    pub fn new(now: Micros, period: Micros, keys: &Keys, seed: u64) -> Scrub {
        let steps_per_pass = (period.0 / SHORTEST_PAUSE.0).clamp(1, MAX_STEPS);
        let pause = Micros(period.0 / steps_per_pass);
        let position = seed.checked_rem(keys.count() as u64).unwrap_or(0);
        let next_key = Bytes::copy_from_slice(keys.key_at(position as usize).unwrap_or_default());
        Scrub {
            steps_per_pass,
            pause,
            due_at: now + pause,
            next_step: seed % steps_per_pass,
            next_key,
        }
    }

    pub const fn deadline(&self) -> Micros {
        self.due_at
    }

    /// The next step through `keys`, if it is due.
    pub fn take_step(&mut self, now: Micros, keys: &Keys) -> Option<ScrubStep> {
        if now < self.due_at {
            return None;
        }
        self.due_at = now + self.pause;
        self.next_step = (self.next_step + 1) % self.steps_per_pass;
        Some(ScrubStep {
            start: self.next_key.clone(),
            keys: keys.count().div_ceil(self.steps_per_pass as usize).max(1),
            checks_files: self.next_step == 0,
        })
    }

    pub fn continue_at(&mut self, key: Bytes) {
        self.next_key = key;
    }
}
