//! Connections that a capture holds more than once. Where addresses are translated on the way, as
//! behind the published ports of containers, `tcpdump -i any` sees each packet before and after
//! that: with other addresses, but with the same numbers and bytes.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::tcp::Segment;
use crate::bounded::push_bounded;

/// Sender and receiver.
type Way = (SocketAddr, SocketAddr);

/// The number of segments remembered. A copy arrives within microseconds.
const REMEMBERED: usize = 256;
/// The maximum number of address pairs remembered as copies.
const MAX_COPIES: usize = 1 << 16;

/// Finds copies by what they carry.
#[derive(Debug, Default)]
pub struct Copies {
    /// The fingerprints and addresses of the latest data segments.
    latest: VecDeque<(u64, Way)>,
    /// Maps the addresses of a copy to those of the original.
    originals: FxHashMap<Way, Way>,
}

/// A fingerprint of a segment's data and its sequence numbers, which start at random values.
fn print(segment: &Segment<'_>) -> u64 {
    let acknowledged = u64::from(segment.acknowledged.unwrap_or_default());
    xxh3_64_with_seed(segment.data, u64::from(segment.sequence) << 32 | acknowledged)
}

impl Copies {
    /// Gives `segment` the addresses under which its connection was seen first.
    pub fn translate(&mut self, segment: &mut Segment<'_>) {
        if self.originals.is_empty() {
            return;
        }
        let way = (segment.from, segment.to);
        if segment.begins && segment.acknowledged.is_none() {
            // Another connection may come from the same port.
            self.originals.remove(&way);
            self.originals.remove(&(way.1, way.0));
        } else if let Some((from, to)) = self.originals.get(&way) {
            (segment.from, segment.to) = (*from, *to);
        }
    }

    /// Remembers a data segment. If `may_be_copy` and the same segment was just seen, returns the
    /// original's addresses and maps both directions to them.
    pub fn note(&mut self, segment: &Segment<'_>, may_be_copy: bool) -> Option<Way> {
        let (print, way) = (print(segment), (segment.from, segment.to));
        let seen = self.latest.iter().rev().filter(|_| may_be_copy);
        let original = seen.clone().find(|(other, _)| *other == print).map(|(_, way)| *way);
        if let Some((from, to)) = original {
            if (from, to) != way {
                if self.originals.len() >= MAX_COPIES {
                    self.originals.clear();
                }
                self.originals.insert(way, (from, to));
                self.originals.insert((way.1, way.0), (to, from));
            }
            return original;
        }
        push_bounded(&mut self.latest, (print, way), REMEMBERED);
        None
    }
}
