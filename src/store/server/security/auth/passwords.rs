//! Hashes and checks passwords, on threads of their own and at a limited rate.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use laconic_history::counts::printable;
use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, User};
use tokio::sync::Semaphore;
use tokio::time::sleep_until;

use super::failed_logins::{FailedLogins, Refusal};
use crate::tasks::{self, locked};

/// etcd's default bcrypt cost.
const DEFAULT_COST: u32 = 10;
/// bcrypt ignores the bytes of a password beyond this length.
const MAX_PASSWORD_BYTES: usize = 72;

/// The connection on which a login arrives.
pub struct LoginConnection {
    address: IpAddr,
    /// Whether the connection's last password was wrong.
    has_failed: AtomicBool,
}

impl LoginConnection {
    pub fn new(address: IpAddr) -> Arc<LoginConnection> {
        Arc::new(LoginConnection { address, has_failed: AtomicBool::new(false) })
    }

    fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }
}

pub struct Passwords {
    cost: u32,
    /// Limits hashing to half of the processors, so that logins never starve the log or other
    /// clients.
    threads: Arc<Semaphore>,
    failed_logins: Arc<Mutex<FailedLogins>>,
    /// The secret key of the fingerprints, by which a wrong password is recognised.
    fingerprints: RandomState,
}

impl Passwords {
    pub fn new(mut cost: u32) -> Passwords {
        if !(4..=31).contains(&cost) {
            tracing::warn!("--bcrypt-cost must be from 4 to 31; using {DEFAULT_COST}");
            cost = DEFAULT_COST;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = Arc::new(Semaphore::new(processors.div_ceil(2)));
        Passwords { cost, threads, failed_logins: Arc::default(), fingerprints: RandomState::new() }
    }

    /// Runs `work` on a hashing thread. The thread keeps its permit, so a client that leaves cannot
    /// start more threads.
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

    /// Checks the `password` that a client has given for `user`.
    pub async fn check(
        &self,
        user: &User,
        password: &str,
        from: &Arc<LoginConnection>,
    ) -> Result<(), Error> {
        if !user.has_password() {
            return Err(Error::NoPasswordUser);
        }
        let mut turn = None;
        loop {
            match self.try_once(user, password, from).await? {
                None => return Ok(()),
                Some(Refusal::WrongPassword) => return Err(Error::AuthFailed),
                Some(Refusal::Throttled(..)) if from.has_failed() => {
                    return Err(Error::TooManyRequests);
                }
                Some(Refusal::Throttled(until, _)) if turn.is_some() => {
                    sleep_until(until.into()).await
                }
                Some(Refusal::Throttled(_, queue)) => turn = Some(queue.lock_owned().await),
            }
        }
    }

    /// Checks a password, unless the rate limit forbids that now. Returns `None` if the password is
    /// right.
    async fn try_once(
        &self,
        user: &User,
        password: &str,
        from: &Arc<LoginConnection>,
    ) -> Result<Option<Refusal>, Error> {
        let hash = String::from_utf8_lossy(&user.password).into_owned();
        // The fingerprint includes the stored hash, so a password that is wrong now can become
        // right after a change.
        let fingerprint = self.fingerprints.hash_one((&hash, password));
        let password = password.to_owned();
        let failed_logins = self.failed_logins.clone();
        let login = (from.address, user.name.clone());
        let from = from.clone();
        self.run(move || {
            // Check the rate limit only now, or attempts that wait for a thread together would all
            // pass.
            let now = Instant::now();
            let refusal =
                locked(&failed_logins).refusal(&login, fingerprint, from.has_failed(), now);
            if refusal.is_some() {
                return Ok(refusal);
            }
            let is_right = bcrypt::verify(password, &hash).unwrap_or(false);
            from.has_failed.store(!is_right, Ordering::Relaxed);
            if is_right {
                return Ok(None);
            }
            let name = printable(login.1.as_bytes());
            tracing::warn!("{} gave a wrong password for {name}", from.address);
            locked(&failed_logins).add(login, fingerprint, Instant::now());
            Ok(Some(Refusal::WrongPassword))
        })
        .await
    }
}
