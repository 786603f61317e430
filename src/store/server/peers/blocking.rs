//! A connection for a thread that encodes or decodes a snapshot.

use std::io::{self, Read, Write};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::runtime::Handle;

use crate::connections::listen::Connection;

/// A transfer fails after this time without progress. Its connection may look open for ever.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// A synchronous wrapper around a connection. It blocks until the runtime has done each read or
/// write.
pub struct BlockingConnection(pub BufStream<Connection>);

fn wait<T>(operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    Handle::current().block_on(async { tokio::time::timeout(SILENCE_TIMEOUT, operation).await? })
}

impl Read for BlockingConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        wait(self.0.read(buffer))
    }
}

impl Write for BlockingConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        wait(self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        wait(self.0.flush())
    }
}
