//! Ports and byte streams, below any request.
//!
//! `listen` accepts clients and peers. On a client's connection, `authority` corrects the headers
//! that arrive, and a `cork` joins the responses.

pub mod authority;
pub mod cork;
pub mod listen;
