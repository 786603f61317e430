//! Notices a disk that freezes while a snapshot arrives (rule R72). The member writes no log then,
//! so the only sign is that the decoding thread stops asking for more bytes.

use std::convert::Infallible;
use std::io::{self, Read};
use std::time::Duration;

use laconic_raft::Micros;
use tokio::sync::watch;

use super::blocking::BlockingConnection;
use crate::member::handle::NodeHandle;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The current activity of the thread that decodes a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    Receiving,
    Storing,
}

/// The connection from which a snapshot is decoded.
pub struct SnapshotInput {
    pub connection: BlockingConnection,
    pub activity: watch::Sender<Activity>,
}

impl Read for SnapshotInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.activity.send_replace(Activity::Receiving);
        let read = self.connection.read(buffer);
        self.activity.send_replace(Activity::Storing);
        read
    }
}

/// Keeps telling the node for how long the decoding thread has been storing the same bytes.
pub async fn report_stalls(
    mut activity: watch::Receiver<Activity>,
    handle: &NodeHandle,
) -> Infallible {
    // This counts checks instead of reading a clock, so that a pause of the process is no stall.
    let mut stalled = Duration::ZERO;
    loop {
        let was_storing = *activity.borrow_and_update() == Activity::Storing;
        tokio::time::sleep(CHECK_INTERVAL).await;

        let has_moved_on = activity.has_changed().unwrap_or(true);
        if was_storing && !has_moved_on {
            stalled += CHECK_INTERVAL;
            let stalled = Micros(stalled.as_micros() as u64);
            handle.post_to_node(move |node, _| node.on_snapshot_stalled(stalled)).await;
        } else {
            stalled = Duration::ZERO;
        }
    }
}
