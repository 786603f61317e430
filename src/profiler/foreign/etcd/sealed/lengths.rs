//! The lengths by which messages are known.

/// The usual overhead of an HTTP chunk.
pub const CHUNK: u32 = 6;
/// The length of a keep-alive chunk, in an append stream and in a message stream.
pub const ALIVE: [u32; 2] = [6, 44];
/// An append without entries, and two of them in one chunk.
pub const NOTICES: [(u32, usize); 2] = [(23, 1), (40, 2)];
/// A stream of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stream {
    /// Sender, by its place among the members, from 1.
    pub from: u64,
    /// Receiver.
    pub to: u64,
    /// Whether it has appends; otherwise all other messages.
    pub has_appends: bool,
    /// The length of its shortest messages.
    pub base: u32,
}
