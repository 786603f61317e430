//! Joins the TLS records of a large message.
//!
//! etcd writes through the buffer of Go's HTTP server. A message that does not fit leaves in up to
//! three steps:
//!
//! 1. The full buffer is one record.
//! 2. If the rest fits into the buffer, it is one more record, and the message is complete.
//!    Otherwise the rest bypasses the buffer, in as many records as TLS needs.
//! 3. After such a bypass, the last few bytes begin a new record, which later messages can share.

use super::lengths::Stream;

/// The size of the HTTP server's buffer.
const BUFFER: u32 = 4_096;
/// The most content of a TLS record.
const MAX_RECORD: u32 = 16_384;
/// Go limits the first record of a connection to this length, and its nth record to n times as much
/// content.
const FIRST_RECORD: u32 = 1_203;
/// The line break that ends a chunk of HTTP.
const CHUNK_END: u32 = 2;
/// The length of the commit index, which ends an append.
const COMMIT_INDEX: u32 = 8;
/// The last bytes of a large append: that line break, and a chunk with the commit index.
const APPEND_END: u32 = 15;

/// What the next record of a stream begins with.
#[derive(Clone, Copy, Debug, Default)]
pub enum Pieces {
    /// A new message.
    #[default]
    New,
    /// The rest of a message that has filled the buffer.
    Rest,
    /// The same after several full buffers, which count as one message each.
    RestOfBatch,
    /// More of a message that bypasses the buffer, after this many bytes.
    Bypass(u32),
    /// The last bytes of a message that is already counted.
    End,
}

impl Pieces {
    /// Takes a record of `stream` with `length` bytes of content, to which TLS adds `overhead`.
    /// Returns the length of the messages that it completes, if any.
    pub fn join(&mut self, stream: Stream, length: u32, overhead: u32) -> Option<u32> {
        use Pieces::{Bypass, End, New, Rest, RestOfBatch};

        let step = FIRST_RECORD.saturating_sub(overhead);
        let is_cut = length == MAX_RECORD || (length > BUFFER && length.is_multiple_of(step));
        // The messages after an append share the chunk of its commit index.
        let end = if stream.has_appends { CHUNK_END + COMMIT_INDEX } else { CHUNK_END };
        let is_only_end = length == CHUNK_END || length == APPEND_END;
        let total = match *self {
            New | End => length,
            Rest | RestOfBatch => length.saturating_add(BUFFER),
            Bypass(before) => length.saturating_add(before),
        };

        let (next, complete) = match *self {
            _ if is_cut => (Bypass(total), None),
            Bypass(_) if is_only_end => (New, Some(total)),
            Bypass(_) => (End, Some(total)),
            New | End if length == BUFFER => (Rest, None),
            New => (New, Some(length)),
            End => (New, Some(length.saturating_sub(end))),
            Rest | RestOfBatch if length == BUFFER => (RestOfBatch, Some(BUFFER)),
            Rest | RestOfBatch if length > BUFFER => (End, Some(total)),
            // One message has filled the buffer twice with nothing but its last bytes left.
            RestOfBatch if length <= APPEND_END => (New, None),
            Rest | RestOfBatch => (New, Some(total)),
        };
        *self = next;
        complete
    }
}
