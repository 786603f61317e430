//! Makes a connection's large responses wait until its client has read the earlier ones. So a
//! client that merely reads slowly does not fill the member's bound, and none of its calls is
//! reset.

use std::cell::Cell;
use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::admission::Window;
use prost::Message;

use crate::api::admission::sender;
use crate::api::answers::{self, Answers, Room};
use crate::api::outlet::{Delivery, Outlet, SMALL_BYTES};
use crate::member::gate::{Gate, Ticket};
use crate::telemetry::account::Account;

/// How large the response to a request can be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Size {
    Small,
    /// It can be large, and the request can be repeated.
    LargeRead,
    LargeWrite,
}

impl Size {
    /// The size for a put or a deletion with this `prev_kv`.
    pub const fn of_write(prev_kv: bool) -> Size {
        if prev_kv { Size::LargeWrite } else { Size::Small }
    }
}

/// The unread responses of one connection.
#[derive(Clone)]
pub struct Backlog {
    gate: Gate,
    answers: Arc<Answers>,
}

/// The room of one response, in its connection and in the member.
pub struct Reservation {
    ticket: Ticket,
    room: Room,
}

impl Reservation {
    /// The response has this many `bytes`, which may differ from the estimate.
    fn resized(mut self, bytes: usize) -> Box<Reservation> {
        self.ticket.set_cost(bytes as u64);
        self.room.ticket.set_cost(bytes as u64);
        Box::new(self)
    }

    /// Keeps this room reserved, and `account` open, until the client has the response.
    pub fn into_delivery(self, account: Arc<Account>) -> Delivery {
        let outlet = Arc::<Outlet>::default();
        self.room.send_through(Arc::downgrade(&outlet));
        let for_connection = Arc::new((self.ticket, account));
        Delivery {
            outlet,
            for_member: Some(Arc::new(self.room)),
            for_connection: Some(for_connection),
        }
    }
}

tokio::task_local! {
    /// The backlog of the current write, and the room that it has reserved there.
    static WRITE: (Backlog, Cell<Option<Box<Reservation>>>);
}

/// Waits until the current write has room for a response of this size. A write cannot be repeated,
/// so it must do that before it begins.
pub async fn reserve_for_write(bytes: u64) -> Result<(), Error> {
    if bytes < SMALL_BYTES as u64 {
        return Ok(());
    }
    // The member's own writes have no connection.
    let Ok(backlog) = WRITE.try_with(|(backlog, _)| backlog.clone()) else { return Ok(()) };
    let reservation = Box::pin(backlog.reserve(bytes, || ())).await?;
    WRITE.with(|(_, reserved)| reserved.set(Some(Box::new(reservation))));
    Ok(())
}

impl Backlog {
    /// A connection may take a quarter of the member's bound.
    pub fn new(answers: Arc<Answers>) -> Backlog {
        Backlog { gate: Gate::new(Window::fixed(answers::MAX_BYTES / 4)), answers }
    }

    /// Waits for room. It calls `before_waiting` unless there is room at once.
    async fn reserve(
        &self,
        bytes: u64,
        mut before_waiting: impl FnMut(),
    ) -> Result<Reservation, Error> {
        let mut ticket = self.gate.arrive(bytes, sender);
        if ticket.must_wait() {
            before_waiting();
        }
        ticket.wait().await?;
        let mut room = self.answers.arrive(bytes);
        if room.ticket.must_wait() {
            before_waiting();
        }
        room.wait().await?;
        Ok(Reservation { ticket, room })
    }

    /// Runs `write`, which may call [`reserve_for_write`].
    pub fn around_write<R: Message>(
        self,
        write: impl Future<Output = Result<R, Error>>,
    ) -> impl Future<Output = Result<(R, Option<Box<Reservation>>), Error>> {
        WRITE.scope((self, Cell::new(None)), async {
            let response = write.await?;
            let reserved = WRITE.with(|(_, reserved)| reserved.take());
            let reserved = reserved.map(|it| it.resized(response.encoded_len()));
            Ok((response, reserved))
        })
    }

    /// Runs `read`. If its response does not fit, drops it, waits for room and reads again.
    pub async fn fit<R: Message, F: Future<Output = Result<R, Error>>>(
        self,
        read: impl Fn() -> F,
    ) -> Result<(R, Option<Box<Reservation>>), Error> {
        let response = read().await?;
        let bytes = response.encoded_len();
        if bytes < SMALL_BYTES {
            return Ok((response, None));
        }
        // The point of waiting is not to hold this memory.
        let mut kept = Some(response);
        let reservation = Box::pin(self.reserve(bytes as u64, || kept = None)).await?;
        if let Some(response) = kept {
            return Ok((response, Some(Box::new(reservation))));
        }
        let response = Box::pin(read()).await?;
        let reservation = reservation.resized(response.encoded_len());
        Ok((response, Some(reservation)))
    }
}
