//! Reaches a member that this member cannot dial, but that can dial this member (rule R95).
//!
//! This member asks for a *callback* on the connection that the other member has opened. That
//! member opens another connection, and is admitted like any caller. After the handshake, the two
//! swap their roles. So each connection still carries frames in one direction, and a snapshot has
//! its own connection.

use std::convert::Infallible;
use std::sync::Mutex;

use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Duration, sleep};

use super::handshake::{OutgoingConnection, TrafficKind};
use crate::tasks::locked;

/// How long this member dials by itself before it asks for a callback, and between two such
/// requests. That is enough for a second attempt after a refusal.
const CALLBACK_DELAY: Duration = Duration::from_millis(600);

/// The callbacks between this member and one other. The arrays are indexed by [`TrafficKind`].
#[derive(Default)]
pub struct Callbacks {
    /// Sends requests for a callback to the latest connection on which the other member has offered
    /// callbacks.
    requests: watch::Sender<Option<mpsc::Sender<TrafficKind>>>,
    /// The tasks that wait for a callback.
    waiters: Mutex<[Option<oneshot::Sender<OutgoingConnection>>; 2]>,
    /// Signalled when the other member has asked for a callback. Repeated requests start only one
    /// connection.
    request_signals: [Notify; 2],
}

fn is_open(requests: &Option<mpsc::Sender<TrafficKind>>) -> bool {
    requests.as_ref().is_some_and(|requests| !requests.is_closed())
}

impl Callbacks {
    /// An admitted caller has offered callbacks. Returns the requests to write to its connection.
    pub fn on_offer(&self) -> mpsc::Receiver<TrafficKind> {
        let (requests, to_write) = mpsc::channel(2);
        self.requests.send_replace(Some(requests));
        to_write
    }

    pub fn are_offered(&self) -> bool {
        is_open(&self.requests.borrow())
    }

    /// Asks for a callback until one comes. Run this concurrently with this member's own attempt to
    /// connect.
    pub async fn ask(&self, traffic: TrafficKind) -> OutgoingConnection {
        loop {
            let (waiter, callback) = oneshot::channel();
            locked(&self.waiters)[traffic as usize] = Some(waiter);
            tokio::select! {
                callback = callback => match callback {
                    Ok(outgoing) => return outgoing,
                    // The callback's handshake failed at its last step, or another task has
                    // replaced this one as the waiter. Try again after a pause.
                    Err(_) => sleep(CALLBACK_DELAY).await,
                },
                never = self.repeat_request(traffic) => match never {},
            }
        }
    }

    async fn repeat_request(&self, traffic: TrafficKind) -> Infallible {
        let mut offers = self.requests.subscribe();
        loop {
            let _ = offers.wait_for(is_open).await;
            sleep(CALLBACK_DELAY).await;
            if let Some(requests) = &*offers.borrow() {
                // If the queue is full, drop this request, because the loop repeats it.
                let _ = requests.try_send(traffic);
            }
        }
    }

    /// The task that waits for the callback which has just come, if it still does.
    pub fn take_waiter(&self, traffic: TrafficKind) -> Option<oneshot::Sender<OutgoingConnection>> {
        locked(&self.waiters)[traffic as usize].take().filter(|waiter| !waiter.is_closed())
    }

    /// The other member has asked for a callback.
    pub fn on_request(&self, traffic: TrafficKind) {
        // A request that arrives while this member is dialling is dropped, and comes again if that
        // attempt fails.
        self.request_signals[traffic as usize].notify_waiters();
    }

    pub async fn until_requested(&self, traffic: TrafficKind) {
        self.request_signals[traffic as usize].notified().await;
    }
}
