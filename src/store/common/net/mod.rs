//! Opens a TCP connection to a host that may have several addresses, and a slow name server.

mod names;
mod race;

use std::io;
use std::time::Duration;

pub use race::{FailedAttempt, OpenConnection, Race};
use tokio::net::TcpStream;

/// Connects to the first address of `host` that accepts. The caller limits the time.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    match Race::new([(host, port)], None, Duration::MAX).next_connection().await {
        Ok(connected) => Ok(connected.stream),
        Err(failed) => Err(failed.error),
    }
}
