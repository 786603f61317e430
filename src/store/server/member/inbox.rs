//! The queue of the driver's events.
//!
//! Waking a thread costs more than most events do. So a client's request does not wake the driver
//! by itself: that happens once for all the requests that the clients' threads have ready.

use tokio::sync::{Notify, mpsc};

/// When this many events wait for the driver, their senders wait too.
const CAPACITY: usize = 1_024;

/// The sending end of the driver's event queue. If the driver has stopped, the process is about to
/// exit, so events are dropped.
pub struct Inbox<E> {
    queue: mpsc::Sender<E>,
    /// Wakes the driver.
    wakeup: Notify,
    /// Wakes [`Inbox::wake_for_clients`].
    has_requests: Notify,
}

impl<E> Inbox<E> {
    /// An inbox, and the driver's end of its queue.
    pub fn new() -> (Inbox<E>, mpsc::Receiver<E>) {
        let (queue, events) = mpsc::channel(CAPACITY);
        (Inbox { queue, wakeup: Notify::new(), has_requests: Notify::new() }, events)
    }

    /// Passes an event to the driver at once.
    pub async fn send(&self, event: E) {
        let _ = self.queue.send(event).await;
        self.wakeup.notify_one();
    }

    /// Passes an event to the driver at once, from a thread that may block.
    pub fn blocking_send(&self, event: E) {
        let _ = self.queue.blocking_send(event);
        self.wakeup.notify_one();
    }

    /// Passes an event to the driver at once, unless the queue is full.
    pub fn try_send(&self, event: E) {
        let _ = self.queue.try_send(event);
        self.wakeup.notify_one();
    }

    /// Passes a client's request to the driver, which is woken once for all requests that are
    /// ready.
    pub async fn send_in_batch(&self, event: E) {
        let _ = self.queue.send(event).await;
        self.has_requests.notify_one();
    }

    /// Wakes the driver for each batch of requests. It must run on the clients' threads.
    pub async fn wake_for_clients(&self) {
        loop {
            self.has_requests.notified().await;
            // The tasks that are ready run first, and add their requests.
            tokio::task::yield_now().await;
            self.wakeup.notify_one();
        }
    }

    /// Waits until `events`, the driver's end, is not empty.
    pub async fn wait_until_nonempty(&self, events: &mpsc::Receiver<E>) {
        while events.is_empty() {
            self.wakeup.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn requests_that_are_at_hand_together_wake_the_driver_once() {
        let (inbox, events) = Inbox::new();
        let inbox = Arc::new(inbox);
        let own = inbox.clone();
        let driver = tokio::spawn(async move {
            own.wait_until_nonempty(&events).await;
            events.len()
        });
        let own = inbox.clone();
        tokio::spawn(async move { own.wake_for_clients().await });
        // Each client starts the next one, which puts that behind a driver that was woken.
        fn start_client(inbox: Arc<Inbox<u32>>, number: u32) {
            tokio::spawn(async move {
                inbox.send_in_batch(number).await;
                if number < 10 {
                    start_client(inbox, number + 1);
                }
            });
        }
        start_client(inbox, 1);
        assert_eq!(driver.await.unwrap(), 10);
    }
}
