//! A small summary of the keys that a member's watchers wait for (rule R75).
//!
//! A *topic* is the hash of a prefix that is empty or ends with `/`. A range has the topic of the
//! longest such prefix that all its keys share. A key matches the topics of all its prefixes. So a
//! summary may match a key that is not watched, but never misses a watched key. Members exchange
//! summaries, so the hash and the limits are part of the peer protocol.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use laconic_util::lock::locked;

use crate::key_range::{KeyRange, RangeEnd};

/// The size of a summary. Each bit stands for one topic.
const TOPIC_SET_BYTES: usize = 512;
/// A prefix ends within this many bytes, so that a long key costs no more than a usual one.
const MAX_PREFIX_BYTES: usize = 128;
/// The constants of the hash FNV-1a.
const FNV_BASIS: u32 = 0x811c_9dc5;
const FNV_PRIME: u32 = 0x0100_0193;

/// The hash of a key prefix, as a position among the bits of a summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Topic(u16);

impl Topic {
    /// The topic of the empty prefix, which every key matches.
    const EVERYTHING: Topic = Topic::of_hash(FNV_BASIS);

    const fn of_hash(hash: u32) -> Topic {
        Topic(((hash ^ hash >> 16) % (8 * TOPIC_SET_BYTES as u32)) as u16)
    }

    /// The length and the topic of each prefix of `key`, from the empty one on.
    fn of_prefixes(key: &[u8]) -> impl Iterator<Item = (usize, Topic)> {
        let mut hash = FNV_BASIS;
        let longer = (1..=MAX_PREFIX_BYTES).zip(key).filter_map(move |(length, byte)| {
            hash = (hash ^ u32::from(*byte)).wrapping_mul(FNV_PRIME);
            (*byte == b'/').then(|| (length, Topic::of_hash(hash)))
        });
        std::iter::once((0, Topic::EVERYTHING)).chain(longer)
    }

    fn of_range(range: &KeyRange) -> Topic {
        let covers_range = |length: usize| {
            let Some((_slash, stem)) = range.start[..length].split_last() else { return true };
            let after_prefix = RangeEnd::Before([stem, b"0"].concat().into());
            range.end <= after_prefix
        };
        let covering = Topic::of_prefixes(&range.start).take_while(|it| covers_range(it.0));
        covering.last().expect("the empty prefix covers every range").1
    }

    /// The topic's byte in a summary, and its bit in that byte.
    const fn byte_and_bit(self) -> (usize, u8) {
        (self.0 as usize / 8, 1 << (self.0 % 8))
    }
}

/// A bit set of hashed key prefixes (topics), which summarises the keys that a member's clients
/// watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topics([u8; TOPIC_SET_BYTES]);

impl Default for Topics {
    fn default() -> Topics {
        Topics([0; TOPIC_SET_BYTES])
    }
}

impl Topics {
    /// Whether a watcher may be waiting for a change of `key`.
    pub fn matches_key(&self, key: &[u8]) -> bool {
        Topic::of_prefixes(key).any(|(_, topic)| self.has(topic))
    }

    /// Whether this set matches every key.
    pub const fn has_everything(&self) -> bool {
        self.has(Topic::EVERYTHING)
    }

    /// A copy of this set that matches every key.
    pub fn with_everything(&self) -> Topics {
        let mut everything = Topics::default();
        everything.toggle(Topic::EVERYTHING);
        self.union(&everything)
    }

    const fn has(&self, topic: Topic) -> bool {
        let (byte, bit) = topic.byte_and_bit();
        self.0[byte] & bit != 0
    }

    /// Whether no watcher waits at all.
    pub fn is_empty(&self) -> bool {
        *self == Topics::default()
    }

    /// The topics that are in this set or in `other`.
    pub fn union(&self, other: &Topics) -> Topics {
        Topics(std::array::from_fn(|byte| self.0[byte] | other.0[byte]))
    }

    fn toggle(&mut self, topic: Topic) {
        let (byte, bit) = topic.byte_and_bit();
        self.0[byte] ^= bit;
    }

    /// The set as bytes, without the zeros at their end.
    pub fn encode(&self) -> Vec<u8> {
        let length = self.0.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        self.0[..length].to_vec()
    }

    /// Decodes a set; `None` if it is too long.
    pub fn decode(bytes: &[u8]) -> Option<Topics> {
        let mut topics = Topics::default();
        topics.0.get_mut(..bytes.len())?.copy_from_slice(bytes);
        Some(topics)
    }
}

#[derive(Debug, Default)]
struct CountsByTopic {
    watchers: BTreeMap<Topic, usize>,
    /// The topics that have at least one watcher.
    topics: Arc<Topics>,
}

/// How many watchers of a member have each topic. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct TopicCounts(Arc<Mutex<CountsByTopic>>);

/// The registration of one watcher in the [`TopicCounts`]. Dropping it removes the watcher from the
/// count.
#[derive(Debug)]
pub struct TopicRegistration {
    counts: TopicCounts,
    topic: Topic,
}

impl TopicCounts {
    /// Counts a watcher of `range`.
    pub fn add(&self, range: &KeyRange) -> TopicRegistration {
        let topic = Topic::of_range(range);
        let CountsByTopic { watchers, topics } = &mut *locked(&self.0);
        let count = watchers.entry(topic).or_default();
        if *count == 0 {
            Arc::make_mut(topics).toggle(topic);
        }
        *count += 1;
        TopicRegistration { counts: self.clone(), topic }
    }

    /// The topics that have a watcher now.
    pub fn topics(&self) -> Arc<Topics> {
        locked(&self.0).topics.clone()
    }
}

impl Drop for TopicRegistration {
    fn drop(&mut self) {
        let CountsByTopic { watchers, topics } = &mut *locked(&self.counts.0);
        let count = watchers.get_mut(&self.topic).expect("a share is counted");
        *count -= 1;
        if *count == 0 {
            watchers.remove(&self.topic);
            Arc::make_mut(topics).toggle(self.topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Bytes;
    use crate::state::in_range;

    fn topics_of(start: &[u8], end: &[u8]) -> Arc<Topics> {
        let counts = TopicCounts::default();
        let range = KeyRange::new(&Bytes::copy_from_slice(start), &Bytes::copy_from_slice(end));
        let _share = counts.add(&range);
        counts.topics()
    }

    #[test]
    fn r75_the_topic_of_a_range_matches_each_of_its_keys() {
        let mut keys = vec![Vec::new()];
        for place in 0..85 {
            keys.extend(b"\0./0".map(|byte| [&keys[place][..], &[byte]].concat()));
        }
        // In this order, the keys of a range follow its start without a gap.
        keys.sort();
        for (place, start) in keys.iter().enumerate().skip(1) {
            for end in &keys {
                let topics = topics_of(start, end);
                let mut watched = keys[place..].iter().take_while(|key| in_range(key, start, end));
                assert!(watched.all(|key| topics.matches_key(key)), "from {start:?} to {end:?}");
            }
        }
    }

    #[test]
    fn a_prefix_and_a_key_below_it_match_no_other_prefix() {
        let pods = topics_of(b"/registry/pods/", b"/registry/pods0");
        assert_eq!(pods, topics_of(b"/registry/pods/web", b""));
        assert!(pods.matches_key(b"/registry/pods/default/web"));
        assert!(!pods.matches_key(b"/registry/leases/n1"));
        // A member of another version must find the same bit.
        assert_eq!(Topic::of_prefixes(b"/").last(), Some((1, Topic(0xD52))));
    }

    #[test]
    fn a_topic_stays_until_its_last_watcher_has_gone() {
        let counts = TopicCounts::default();
        let [one, other] = ["a/1", "a/2"].map(|key| {
            let range = KeyRange::new(&key.into(), &Bytes::new());
            counts.add(&range)
        });
        drop(one);
        assert!(counts.topics().matches_key(b"a/2"));
        drop(other);
        assert!(counts.topics().is_empty());
    }
}
