//! Keeps track of the connections on which one member's frames arrive.
//!
//! A connection may be dead without closing by itself, so its successor closes it.

use std::sync::Mutex;

use laconic_raft::Member;
use tokio_util::sync::CancellationToken;

use crate::member::handle::NodeHandle;
use crate::tasks::locked;

/// Which member has opened a connection on which this one receives.
#[derive(Clone, Copy)]
pub enum Opener {
    Sender,
    /// The connection is a callback.
    ThisMember,
}

/// The tokens that close a new incoming connection, and the earlier connection whose frames come
/// before its own.
#[derive(Default)]
pub struct ReplacementTokens {
    pub this_connection: CancellationToken,
    /// The last connection of the other opener. The sender may still be finishing it, so it stays
    /// until the first frame of the new one.
    pub previous_connection: CancellationToken,
}

#[derive(Default)]
pub struct IncomingConnections {
    /// For each [`Opener`], the token that closes the latest connection that it has opened.
    close_tokens: Mutex<[CancellationToken; 2]>,
    /// The number of open connections. The lock is held while the node is notified, which keeps the
    /// reports in order.
    open_count: tokio::sync::Mutex<usize>,
}

impl IncomingConnections {
    /// Closes the previous connection that `opener` opened, because `opener` has opened a new one.
    pub fn replace(&self, opener: Opener) -> ReplacementTokens {
        let [accepted, callback] = &mut *locked(&self.close_tokens);
        let (own, other) = match opener {
            Opener::Sender => (accepted, callback),
            Opener::ThisMember => (callback, accepted),
        };
        std::mem::take(own).cancel();
        ReplacementTokens { this_connection: own.clone(), previous_connection: other.clone() }
    }

    /// Counts a new connection from `member`, and tells the node if it is the only open one (rule
    /// R91).
    pub async fn on_opened(&self, handle: &NodeHandle, member: Member) {
        let mut open = self.open_count.lock().await;
        *open += 1;
        if *open == 1 {
            handle
                .post_to_node(move |node, now| node.on_incoming_connection(now, member, true))
                .await;
        }
    }

    /// Counts the end of a connection from `member`, and tells the node if it was the last open
    /// one.
    pub async fn on_ended(&self, handle: &NodeHandle, member: Member) {
        let mut open = self.open_count.lock().await;
        *open -= 1;
        if *open == 0 {
            handle
                .post_to_node(move |node, now| node.on_incoming_connection(now, member, false))
                .await;
        }
    }
}
