//! Ports and byte streams, below any request.
//!
//! `listen` accepts as many clients and peers as their `limit` allows. On a client's connection,
//! `authority` corrects the headers that arrive, and a `cork` joins the responses. `keep_alive`
//! knows when a connection of HTTP/1 is idle.

pub mod authority;
pub mod cork;
pub mod keep_alive;
pub mod limit;
pub mod listen;
pub mod unread_body;
