//! Hashes and checks passwords, on threads of their own and at a limited rate.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, User};
use laconic_store_budget::printable;
use tokio::sync::Semaphore;

use crate::tasks::{self, locked};

/// etcd's default.
const DEFAULT_COST: u32 = 10;
/// bcrypt ignores the rest.
const MAX_PASSWORD_BYTES: usize = 72;
/// An address may get a user's password wrong this often, and then once in each `FORGIVEN_AFTER`.
const MAX_FAILURES: u32 = 10;
const FORGIVEN_AFTER: Duration = Duration::from_secs(2);

/// The wrong passwords that each address has given for each user.
#[derive(Default)]
pub(super) struct Failures {
    /// When all failures so far are forgiven. Each failure moves this by [`FORGIVEN_AFTER`].
    forgiven_at: HashMap<(IpAddr, String), Instant>,
}

impl Failures {
    /// Whether `login` has used up its failures, and must wait before it tries again.
    pub fn is_blocked(&self, login: &(IpAddr, String), now: Instant) -> bool {
        let limit = now + FORGIVEN_AFTER * (MAX_FAILURES - 1);
        self.forgiven_at.get(login).is_some_and(|forgiven_at| *forgiven_at > limit)
    }

    pub fn add(&mut self, login: (IpAddr, String), now: Instant) {
        // This bounds the map by the number of hashes that fit into the time of a block.
        self.forgiven_at.retain(|_, forgiven_at| *forgiven_at > now);
        *self.forgiven_at.entry(login).or_insert(now) += FORGIVEN_AFTER;
    }
}

pub struct Passwords {
    cost: u32,
    /// Half of the processors, so that logins never starve the log or other clients.
    threads: Arc<Semaphore>,
    failures: Arc<Mutex<Failures>>,
}

impl Passwords {
    pub fn new(mut cost: u32) -> Passwords {
        if !(4..=31).contains(&cost) {
            tracing::warn!("--bcrypt-cost must be from 4 to 31; using {DEFAULT_COST}");
            cost = DEFAULT_COST;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = Arc::new(Semaphore::new(processors.div_ceil(2)));
        Passwords { cost, threads, failures: Arc::default() }
    }

    /// The thread keeps its permit, so a client that leaves cannot start more of them.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let permit = self.threads.clone().acquire_owned().await;
        let done = tasks::blocking(move || {
            let _permit = permit;
            work()
        });
        done.await.ok_or(Error::Stopped)?
    }

    /// A hash in the form that etcd writes.
    pub async fn hash(&self, password: String) -> Result<Bytes, Error> {
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(Error::PasswordTooLong);
        }
        let cost = self.cost;
        self.run(move || {
            let hash = bcrypt::hash_with_result(password, cost).map_err(|_| Error::CannotSign)?;
            Ok(hash.format_for_version(bcrypt::Version::TwoA).into())
        })
        .await
    }

    /// Checks the `password` that a client at the address `from` has given for `user`.
    pub async fn check(&self, user: &User, password: String, from: IpAddr) -> Result<(), Error> {
        if !user.has_password() {
            return Err(Error::NoPasswordUser);
        }
        let hash = String::from_utf8_lossy(&user.password).into_owned();
        let failures = self.failures.clone();
        let login = (from, user.name.clone());
        self.run(move || {
            // This is checked only now, or attempts that wait for a thread together would all pass.
            if locked(&failures).is_blocked(&login, Instant::now()) {
                return Err(Error::TooManyRequests);
            }
            if bcrypt::verify(password, &hash).unwrap_or(false) {
                return Ok(());
            }
            tracing::warn!("{from} gave a wrong password for {}", printable(login.1.as_bytes()));
            locked(&failures).add(login, Instant::now());
            Err(Error::AuthFailed)
        })
        .await
    }
}
