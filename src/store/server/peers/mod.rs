//! The transport between members: TCP, with mutual TLS for https URLs.

mod blocking;
mod callback;
mod certificate;
mod handshake;
mod inbound;
mod incoming;
mod lifecycle_notice;
mod logged;
mod meter;
mod outbound;
mod sending;
mod snapshot_input;
pub mod stalemate;
mod wire;

pub use handshake::{DialledConnection, Hello, HelloResponse, dial};
pub use lifecycle_notice::{exit_reason, failed_start_notice, report_failed_start};
pub use logged::UnappliedLog;
pub use outbound::Peers;
