//! Locks a file or directory against other processes, or a mutex against other threads.

use std::fs::File;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

/// An exiting process, or a freshly forked child, releases a lock within milliseconds.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Locks `file` until it is closed, however the process ends.
///
/// # Errors
/// [`io::ErrorKind::WouldBlock`] if another process keeps the lock, or the system's error.
pub fn lock(file: &File) -> io::Result<()> {
    let began = Instant::now();
    loop {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK | Errno::INTR) if began.elapsed() < TIMEOUT => {
                std::thread::sleep(Duration::from_millis(10));
            }
            result => return Ok(result?),
        }
    }
}

/// Locks `mutex`, also if a thread has panicked while it held it. That panic is reported where it
/// happened, and a second one here would only hide it.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
