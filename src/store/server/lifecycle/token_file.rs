//! Saves when each simple token was last used, so that a token in use survives a restart. Without
//! the file, clients only have to log in again. So it is not synced, and its errors stop nothing.

use std::fs;
use std::sync::Arc;

use laconic_wal::names::{TOKENS, UNFINISHED};
use tokio::sync::Mutex;

use crate::api::context::Api;
use crate::member::directory::lacks_identity;
use crate::security::auth::now;
use crate::tasks;

/// The token file is saved this many times per token TTL. A crash shortens a token's life by at
/// most the time between two saves.
const SAVES_PER_TTL: u32 = 5;

/// Reads the file, and keeps it up to date from then on.
pub fn start(api: Arc<Api>) {
    let Some(simple) = api.tokens.simple() else { return };
    simple
        .restore_uses(&fs::read(api.flags.subdirectory().join(TOKENS)).unwrap_or_default(), now());
    let pause = simple.ttl() / SAVES_PER_TTL;
    tasks::spawn(async move {
        loop {
            tokio::time::sleep(pause).await;
            save(api.clone()).await;
        }
    });
}

/// Writes the file, unless no token was used since the last time.
pub async fn save(api: Arc<Api>) {
    static LAST_SAVED_CONTENT: Mutex<Vec<u8>> = Mutex::const_new(Vec::new());
    let mut saved = LAST_SAVED_CONTENT.lock().await;
    let write = move || {
        let Some(simple) = api.tokens.simple() else { return };
        let uses = simple.encode_uses();
        let directory = api.flags.subdirectory();
        // Write no file into an emptied directory, because a reset of the machine must leave
        // nothing.
        if uses == *saved || lacks_identity(&directory) {
            return;
        }
        let new = directory.join(format!("{TOKENS}{UNFINISHED}"));
        match fs::write(&new, &uses).and_then(|()| fs::rename(&new, directory.join(TOKENS))) {
            Ok(()) => *saved = uses,
            Err(error) => tracing::warn!("cannot save which tokens are in use: {error}"),
        }
    };
    tasks::blocking(write).await;
}
