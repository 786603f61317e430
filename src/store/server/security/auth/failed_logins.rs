//! Slows down the guessing of passwords, and still lets the right one in.
//!
//! Each address gets one guess for a user in 2 s, after a first few. Clients behind one address
//! share them, so two things protect those that know the password:
//!
//! - A wrong password that is repeated is no new guess.
//! - A connection that has not failed yet has some guesses in reserve, and then waits for its turn.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

/// An address may guess a user's password this often, and then once in each `GUESS_INTERVAL`.
const MAX_GUESSES: u32 = 10;
/// The extra password guesses for connections that have not failed yet.
const RESERVED_GUESSES: u32 = 5;
const GUESS_INTERVAL: Duration = Duration::from_secs(2);
/// How many wrong passwords of an address and a user are recognised, and for how long after the
/// last new one.
const MAX_WRONG_PASSWORDS: usize = 64;
const WRONG_PASSWORD_RETENTION: Duration = Duration::from_secs(60);

/// An address and the name of a user.
pub type Login = (IpAddr, String);

/// The queue of logins that wait for their next allowed guess. They hold this lock in turn, so the
/// first to come is the first to try.
pub type Queue = Arc<Mutex<()>>;

/// Why a password is not accepted.
#[derive(Debug)]
pub enum Refusal {
    WrongPassword,
    /// This address and user have no guess left before this time.
    Throttled(Instant, Queue),
}

struct LoginFailures {
    /// When all guesses so far have expired. Each guess moves this time by [`GUESS_INTERVAL`].
    guesses_expire_at: Instant,
    /// The fingerprints of the latest wrong passwords.
    wrong_passwords: VecDeque<u64>,
    queue: Queue,
}

/// The wrong passwords that each address has given for each user.
#[derive(Default)]
pub struct FailedLogins(HashMap<Login, LoginFailures>);

impl FailedLogins {
    /// The reason not to check the password with this `fingerprint`, if there is one. `has_failed`:
    /// the last password on its connection was wrong.
    pub fn refusal(
        &self,
        login: &Login,
        fingerprint: u64,
        has_failed: bool,
        now: Instant,
    ) -> Option<Refusal> {
        let record = self.0.get(login)?;
        if record.wrong_passwords.contains(&fingerprint) {
            return Some(Refusal::WrongPassword);
        }
        let allowed = if has_failed { MAX_GUESSES } else { MAX_GUESSES + RESERVED_GUESSES };
        let debt = record.guesses_expire_at.saturating_duration_since(now);
        let wait = debt.saturating_sub(GUESS_INTERVAL * (allowed - 1));
        (!wait.is_zero()).then(|| Refusal::Throttled(now + wait, record.queue.clone()))
    }

    /// Counts a password that was checked, and is wrong.
    pub fn add(&mut self, login: Login, fingerprint: u64, now: Instant) {
        // Drop the expired records. Each new record costs a password hash, so the map cannot grow
        // beyond the number of hashes that fit into one retention period.
        self.0.retain(|_, record| record.guesses_expire_at + WRONG_PASSWORD_RETENTION > now);
        let new = || LoginFailures {
            guesses_expire_at: now,
            wrong_passwords: VecDeque::new(),
            queue: Queue::default(),
        };
        let record = self.0.entry(login).or_insert_with(new);
        record.guesses_expire_at = record.guesses_expire_at.max(now) + GUESS_INTERVAL;
        record.wrong_passwords.truncate(MAX_WRONG_PASSWORDS - 1);
        record.wrong_passwords.push_front(fingerprint);
    }
}
