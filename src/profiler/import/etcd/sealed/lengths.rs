//! The lengths by which messages are known.

/// The usual overhead of an HTTP chunk.
pub const CHUNK: u32 = 6;
/// The length of a keep-alive chunk, in an append stream and in a message stream.
pub const ALIVE: [u32; 2] = [6, 44];
/// The keep-alive of a message stream since etcd 3.7, which leaves out fields without a value.
pub const SHORT_ALIVE: u32 = 15;
/// An append without entries, and two of them in one chunk.
pub const NOTICES: [(u32, usize); 2] = [(23, 1), (40, 2)];
/// How much longer a heartbeat or its answer is when it confirms reads.
pub const FOR_READS: u32 = 10;
/// The most plain messages that we look for in one chunk. More would match too many lengths.
const MAX_PLAIN: u32 = 4;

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

/// The heartbeats or answers in one chunk. A busy member sends several together.
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    /// Those that have the stream's shortest length.
    pub plain: usize,
    /// Those that confirm reads.
    pub for_reads: usize,
}

impl Mix {
    /// Finds two or more messages whose lengths add up to about `length`. Returns the closest mix
    /// that `is_possible` accepts. `base` is the length of a chunk with one plain message.
    pub fn nearest(base: u32, length: u32, is_possible: impl Fn(&Mix) -> bool) -> Option<Mix> {
        let short = base.saturating_sub(CHUNK);
        let long = short + FOR_READS;
        let content = length.saturating_sub(CHUNK);
        let with = |plain: u32| {
            // Messages for reads fill the rest, rounded to the nearest count.
            let for_reads = (content.saturating_sub(plain * short) + long / 2) / long;
            let count = plain + for_reads;
            let error = content.abs_diff(plain * short + for_reads * long);
            let mix = Mix { plain: plain as usize, for_reads: for_reads as usize };
            // Indexes take a byte or two more.
            let fits = count > 1 && error <= 3 * count;
            (fits && is_possible(&mix)).then_some((error, mix))
        };
        let best = (0..=MAX_PLAIN).filter_map(with).min_by_key(|(error, _)| *error);
        best.map(|(_, mix)| mix)
    }
}
