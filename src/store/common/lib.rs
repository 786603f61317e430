//! The [`client`] of a cluster, and what the server shares with the programs that call a cluster or
//! read its backups.

pub mod client;
pub mod failure;
pub mod net;
pub mod tls;
pub mod unpacking;
pub mod url;

pub use failure::Failure;
pub use url::Url;

/// `laconic doctor` sends this byte first if a member has closed its connection. The member then
/// accepts a short connection even at its limit of connections, because the doctor must find out
/// who holds them.
pub const DIAGNOSTIC_CONNECTION: u8 = 5;
