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
/// them.
///
/// # Errors
/// If the handlers cannot be installed.
pub fn watch() -> io::Result<()> {
    if !WATCHED.load(Ordering::SeqCst) {
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            flag::register(signal, Arc::clone(&SEEN))?;
        }
        WATCHED.store(true, Ordering::SeqCst);
    }
    Ok(())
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
