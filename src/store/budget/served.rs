//! One request that a member has served, and why it took so long.

use std::sync::Arc;

use laconic_budget::words::{bytes, counted, time};
use laconic_mvcc::api::Bytes;
use laconic_mvcc::measure::{Awaited, Heavy, Timeline};
use laconic_raft::{Member, Micros};

use super::prefix::{prefixes, printable};
use super::tally::Tally;
use super::words::shown;

/// Where a request spends time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Waiting for its turn.
    Queue,
    /// Waiting for the cluster to agree.
    Agreement(Awaited),
    /// Waiting for entries to be applied.
    Apply,
    /// Reading keys.
    Read,
    /// Waiting for the client to take the response.
    Send,
}

impl Stage {
    /// The stage in words. `name` gives a member's name.
    pub fn words(self, name: impl Fn(Member) -> String) -> String {
        match self {
            Stage::Queue => "the queue".into(),
            Stage::Agreement(Awaited::Leader) => "forwarding to the leader".into(),
            Stage::Agreement(Awaited::Disk) => "this disk".into(),
            Stage::Agreement(Awaited::Follower(member)) => format!("follower {}", name(member)),
            Stage::Agreement(Awaited::Quorum) => "waiting for a quorum".into(),
            Stage::Apply => "applying".into(),
            Stage::Read => "reading the keys".into(),
            Stage::Send => "sending the response".into(),
        }
    }
}

/// One request that a member has served.
#[derive(Clone, Debug, Default)]
pub struct Served {
    /// The name of its client.
    pub client: Arc<str>,
    /// Its operation.
    pub operation: &'static str,
    /// Its first key, if it has one.
    pub key: Bytes,
    /// When it arrived.
    pub began: Micros,
    /// What it has done.
    pub tally: Tally,
    /// The keys in its response.
    pub keys: u64,
    /// For a read: a hash of what it asked, and one of the answer.
    pub fingerprints: Option<(u64, u64)>,
    /// The time of each stage, in order.
    pub stages: Vec<(Stage, Micros)>,
    /// Whether there was no leader at some time.
    pub saw_election: bool,
    /// A heavy write that it waited for.
    pub behind_write: Option<Arc<Heavy>>,
    /// A read that it waited for, in words.
    pub behind_read: Option<Arc<str>>,
}

fn under(key: &[u8]) -> String {
    prefixes(key).last().map_or(String::new(), |prefix| format!(" under {}", printable(prefix)))
}

impl Served {
    /// Adds the time of a stage. A lock can wait many times, but keeps few stages.
    pub fn spend(&mut self, stage: Stage, time: Micros) {
        match self.stages.iter_mut().find(|(known, _)| *known == stage) {
            Some((_, sum)) => *sum += time,
            None => self.stages.push((stage, time)),
        }
    }

    /// Adds a write, or a confirmed read, that the member has done for it.
    pub fn add(&mut self, is_write: bool, timeline: Timeline) {
        let part = 1_000_000_u64.checked_div(timeline.shared_by.into()).unwrap_or(0);
        let Tally { commits, batch_parts, reads, confirmation_parts, .. } = &mut self.tally;
        let (count, parts) =
            if is_write { (commits, batch_parts) } else { (reads, confirmation_parts) };
        if timeline.is_agreed {
            (*count, *parts) = (*count + 1, *parts + part);
        }
        self.spend(Stage::Queue, timeline.queue);
        self.spend(Stage::Agreement(timeline.awaited), timeline.agreement);
        self.spend(Stage::Apply, timeline.apply);
        self.saw_election |= timeline.saw_election;
        self.behind_write = timeline.behind.or(self.behind_write.take());
    }

    /// The request in a few words. They name a prefix, never a value.
    pub fn words(&self) -> String {
        let size = match (self.keys, self.tally.bytes_written) {
            (2.., _) => format!(" of {}", counted(self.keys, "key", "keys")),
            (_, written @ 10_000..) => format!(" of {}", bytes(written)),
            _ => String::new(),
        };
        let client = printable(self.client.as_bytes());
        format!("a {}{size}{} from {client}", self.operation, under(&self.key))
    }

    /// One sentence on why it was slow.
    pub fn explain(&self, name: impl Fn(Member) -> String) -> String {
        let took = time(self.tally.busy_us as f64);
        let mut line = format!("{} took {took}", self.words());
        if let Some((stage, spent)) = self.stages.iter().max_by_key(|(_, spent)| *spent) {
            line += &format!("; {} took {}", stage.words(&name), shown(*spent));
        }
        if let Some(Heavy { origin, operation, key, keys, bytes: size, .. }) =
            self.behind_write.as_deref()
        {
            let size = match keys {
                2.. => format!(" of {}", counted(*keys, "key", "keys")),
                _ if key.is_empty() => String::new(),
                _ => format!(" of {}", bytes(*size)),
            };
            let (prefix, origin) = (under(key), name(*origin));
            line += &format!("; it waited behind a {operation}{size}{prefix} sent to {origin}");
        } else if let Some(read) = &self.behind_read {
            line += &format!("; it waited behind {read}");
        }
        if self.saw_election { line + "; there was no leader for a part of it" } else { line }
    }
}
