//! Shares the limit on open files between the store, the clients and the peers.

use laconic_wal::{OPEN_FILES_DIVISOR, max_open_files};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::flags::Flags;

/// The most connections on the peer ports, and on the metrics ports.
pub const OTHER_CONNECTIONS: usize = 128;
/// File descriptors that clients may not use, so that the log and the peers always get one.
const RESERVED_FILES: u64 = 2 * OTHER_CONNECTIONS as u64 + 64;
/// A large store has about one file for each of this many bytes.
const BYTES_PER_FILE: u64 = 10_000_000;

/// Raises the limit as far as allowed. Call this before the store opens its files.
pub fn raise_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If this is not allowed, the old limit counts.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });

    // macOS begins with 256 files. Some versions refuse their own maximum, which is "unlimited".
    const MACOS_OPEN_MAX: u64 = 10_240;
    if cfg!(target_os = "macos") && limit() < MACOS_OPEN_MAX {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(MACOS_OPEN_MAX), maximum });
    }
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// How many client connections fit into the limit.
pub fn max_client_connections(flags: &Flags) -> usize {
    let unreserved = limit().saturating_sub(RESERVED_FILES + max_open_files());
    unreserved.max(limit() / 4).min(flags.max_connections.into()) as usize
}

/// Only an open file survives its deletion (rule R89), so a full store should fit into the limit.
pub fn warn_if_quota_does_not_fit(flags: &Flags) {
    let has_quota = flags.quota_backend_bytes >= 0;
    let needed = flags.quota().div_ceil(BYTES_PER_FILE) * OPEN_FILES_DIVISOR;
    if has_quota && limit() < needed {
        tracing::warn!(
            "the limit of {} open files is too low to keep all files of a full store open, so the \
             member could not save them after a deletion. Raise `ulimit -Hn` or LimitNOFILE to at \
             least {needed}",
            limit()
        );
    }
}
