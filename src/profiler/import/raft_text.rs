//! Messages as etcd's Raft library describes them in logs:
//! `1->3 MsgApp Term:6 Log:6/49 Commit:49 Entries:[6/50 EntryNormal "x"]`.
//!
//! `DescribeMessage` writes this text. IDs are hexadecimal. `Log` is the term and the index of the
//! entry before those sent or, in an answer, of the last that it confirms. Since version 3.6
//! several entries have a line each.
//!
//! - `describe`: parses a description; `unwrap`: strips a logger's quoting; `time`: timestamps;
//!   `groups`: the Raft group of a line; `read`: reads a log.

mod describe;
mod groups;
mod read;
mod time;
mod unwrap;

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::Micros;

use super::message::SeenMessage;
use super::names::{Names, TooMany};

pub use describe::Description;
pub use read::{Log, Logged};
pub use time::TimeReader;

/// The maximum number of messages that wait for a duplicate in another log.
const MAX_WAITING: usize = 1 << 16;

/// Merges the logs of several members in time order. A message logged by both sender and receiver
/// counts once. Equal descriptions in two logs are paired in order.
#[derive(Debug)]
pub struct Logs {
    names: Names,
    /// For each description the sightings that no other log has had yet: the log, and the message's
    /// place.
    open: BTreeMap<Description, VecDeque<(usize, u64)>>,
    /// The messages with their descriptions, and the place of the first.
    waiting: VecDeque<(Description, SeenMessage)>,
    first: u64,
}

impl Logs {
    /// Logs of members with these IDs.
    pub fn new(names: Names) -> Logs {
        Logs { names, open: BTreeMap::new(), waiting: VecDeque::new(), first: 0 }
    }

    /// Adds a message from log number `log`. Returns the oldest message if the buffer is full.
    ///
    /// # Errors
    /// If there are more members than a budget supports.
    pub fn add(
        &mut self,
        log: usize,
        at: Micros,
        description: Description,
    ) -> Result<Option<SeenMessage>, TooMany> {
        if let Some(seen) = self.open.get_mut(&description)
            && let Some(place) = seen.iter().position(|(other, _)| *other != log)
            && let Some((_, place)) = seen.remove(place)
        {
            if seen.is_empty() {
                self.open.remove(&description);
            }
            if let Some((_, message)) = self.waiting.get_mut((place - self.first) as usize) {
                let sent_at = message.at.min(at);
                (message.at, message.ended_at) = (sent_at, Some(message.at.max(at)));
            }
            return Ok(None);
        }
        let (from, to) = (self.names.add(&description.from)?, self.names.add(&description.to)?);
        let place = self.first + self.waiting.len() as u64;
        self.open.entry(description.clone()).or_default().push_back((log, place));
        let message = description.message(at, from, to);
        self.waiting.push_back((description, message));
        Ok(if self.waiting.len() > MAX_WAITING { self.release() } else { None })
    }

    /// Removes the oldest message. A later duplicate is no longer matched with it.
    fn release(&mut self) -> Option<SeenMessage> {
        let (description, message) = self.waiting.pop_front()?;
        if let Some(seen) = self.open.get_mut(&description) {
            if seen.front().is_some_and(|(_, place)| *place == self.first) {
                seen.pop_front();
            }
            if seen.is_empty() {
                self.open.remove(&description);
            }
        }
        self.first += 1;
        Some(message)
    }

    /// The logs are over: the messages that are left.
    pub fn rest(self) -> impl Iterator<Item = SeenMessage> {
        self.waiting.into_iter().map(|(_, message)| message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_logged_at_both_ends_counts_once_and_a_repeated_message_twice() {
        let mut logs = Logs::new(Names::default());
        let line = "1->2 MsgHeartbeat Term:1 Log:0/0";
        let described = describe::find(line).unwrap().description;
        for (log, at) in [(0, 10), (1, 12), (0, 110), (0, 210), (1, 112), (1, 212)] {
            logs.add(log, Micros(at), described.clone()).unwrap();
        }
        assert!(logs.open.is_empty());
        assert_eq!(logs.names.all(), ["1", "2"]);
        let times: Vec<_> = logs.rest().map(|m| (m.at.0, m.ended_at.unwrap().0)).collect();
        assert_eq!(times, [(10, 12), (110, 112), (210, 212)]);
    }
}
