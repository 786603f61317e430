//! The transport between members: TCP, with mutual TLS for https URLs.

mod blocking;
mod callback;
mod certificate;
mod handshake;
mod inbound;
mod incoming;
mod logged;
mod meter;
mod news;
mod outbound;
mod sending;
mod snapshot_input;
pub mod stalemate;
mod wire;

pub use handshake::{Dialled, Hello, Welcome, dial};
pub use logged::Unapplied;
pub use news::{exit_reason, failed_start_news, report_failed_start};
pub use outbound::Peers;
