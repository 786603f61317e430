//! The transport between members: TCP, with mutual TLS for https URLs.

mod certificate;
mod handshake;
mod inbound;
mod outbound;

pub use handshake::{Hello, Welcome, dial};
pub use outbound::Peers;
