//! Ctrl-C and the other signals that ask the program to stop. Some commands must clean up first:
//! end child processes, or restore the terminal.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::flag;

static WATCHED: AtomicBool = AtomicBool::new(false);
static SEEN: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// From now on SIGINT, SIGTERM and SIGHUP no longer end this process. Instead [`seen`] reports
/// them. Under `nohup`, SIGHUP stays ignored.
///
/// # Errors
/// If the handlers cannot be installed.
pub fn watch() -> io::Result<()> {
    if !WATCHED.load(Ordering::SeqCst) {
        for signal in [SIGINT, SIGTERM].into_iter().chain((!ignores_hangup()).then_some(SIGHUP)) {
            flag::register(signal, Arc::clone(&SEEN))?;
        }
        WATCHED.store(true, Ordering::SeqCst);
    }
    Ok(())
}

/// Without `unsafe`, only Linux can tell.
fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (SIGHUP - 1) & 1 == 1)
}

/// Makes writes beyond the file size limit (`ulimit -f`) fail as on a full disk. Otherwise SIGXFSZ
/// would kill the process silently.
pub fn survive_file_size_limit() {
    // Any handler will do. If it cannot be installed, the default behaviour remains.
    let _ = flag::register(SIGXFSZ, Arc::default());
}

/// Whether the process has been asked to stop.
pub fn seen() -> bool {
    SEEN.load(Ordering::SeqCst)
}
