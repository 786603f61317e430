//! The API's subscribers, which the driver updates with each new view.

use std::sync::Arc;

use laconic_mvcc::watch::WatchIndex;
use tokio::sync::watch;

use crate::security::unauthenticated::UnauthenticatedLimit;

/// The parts of the API that the driver keeps up to date.
#[derive(Default)]
pub struct Subscribers {
    pub watch_index: WatchIndex,
    pub unauthenticated_limit: Arc<UnauthenticatedLimit>,
    rare_changes: watch::Sender<()>,
}

impl Subscribers {
    /// A receiver that is woken when the leader, the availability or the users change. Streams wait
    /// for this, so that they do not all wake at every commit.
    pub fn subscribe_to_rare_changes(&self) -> watch::Receiver<()> {
        self.rare_changes.subscribe()
    }

    pub fn announce_rare_change(&self) {
        self.rare_changes.send_replace(());
    }
}
