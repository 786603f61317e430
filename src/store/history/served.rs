//! The record of one request that a member has served, and of where its time went.

use std::sync::Arc;

use laconic_mvcc::Operation;
use laconic_mvcc::api::Bytes;
use laconic_mvcc::measure::{Bottleneck, ExpensiveWrite, RequestTimeline};
use laconic_raft::{Member, Micros};
use laconic_util::words::{bytes, counted, time};
use xxhash_rust::xxh3::xxh3_64;

use crate::counts::{Exchange, StageTimes, Tally, prefixes, printable, shown};
use crate::errors::RequestError;
use crate::events::AdminAction;
use crate::slice::Wait;

/// A stage of processing in which a request spends time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The request waits in a queue.
    Queue,
    /// The request waits for consensus: for its commit, or for the confirmation of a read.
    Agreement(Bottleneck),
    /// Waiting for entries to be applied.
    Apply,
    /// Reading keys.
    Read,
    /// The request waits for its password to be hashed, behind the passwords of other requests.
    Password,
    /// Waiting for the client to take the response.
    Send,
}

impl Stage {
    /// The stage in words. `name` gives a member's name.
    pub fn words(self, name: impl Fn(Member) -> String) -> String {
        match self {
            Stage::Queue => "the queue".into(),
            Stage::Agreement(Bottleneck::Leader) => "forwarding to the leader".into(),
            Stage::Agreement(Bottleneck::Disk) => "this disk".into(),
            Stage::Agreement(Bottleneck::Follower(member)) => format!("follower {}", name(member)),
            Stage::Agreement(Bottleneck::Quorum) => "waiting for a quorum".into(),
            Stage::Apply => "applying".into(),
            Stage::Read => "reading the keys".into(),
            Stage::Password => "hashing passwords".into(),
            Stage::Send => "sending the response".into(),
        }
    }
}

/// Whether the duration of a request says anything about the member's speed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timing {
    /// The client expects a quick answer.
    #[default]
    Timed,
    /// The request waits on purpose, as a watch or a lock does.
    Untimed,
}

/// Identifies a read and its result, so that polling can be found without keeping either.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadHashes {
    /// A hash of the client and of its request.
    pub request_hash: u64,
    /// A hash that changes when the result does.
    pub result_hash: u64,
}

/// One request that a member has served.
#[derive(Clone, Debug, Default)]
pub struct ServedRequest {
    /// The name of the request's client.
    pub client: Arc<str>,
    /// A number that differs between connections.
    pub connection: u64,
    /// The Kubernetes controller that has asked for the write, if the written value names one.
    pub controller: Option<Arc<str>>,
    /// The administrative action that the request performs, if that can explain trouble that
    /// follows.
    pub admin_action: Option<AdminAction>,
    /// Whether the request's client is etcd's Go client, which takes responses of any size.
    pub is_go_client: bool,
    /// Why the request has failed.
    pub error: Option<RequestError>,
    /// The request's operation.
    pub operation: Operation,
    /// The request's first key, if it has one.
    pub key: Bytes,
    /// When the request arrived.
    pub arrived_at: Micros,
    /// The counters for this one request.
    pub tally: Tally,
    /// The number of keys in the response.
    pub keys: u64,
    /// Whether the request's duration counts.
    pub timing: Timing,
    /// The request's hashes, if it is a read.
    pub read_hashes: Option<ReadHashes>,
    /// The time of each stage, in order.
    pub stages: Vec<(Stage, Micros)>,
    /// Whether the member knew no leader at some time during the request.
    pub saw_election: bool,
    /// An expensive write that the request waited for.
    pub blocking_write: Option<Arc<ExpensiveWrite>>,
    /// A description of a read that the request waited for.
    pub blocking_read: Option<Arc<str>>,
}

/// One request's share of the batch that it shared with other requests, in millionths.
fn millionths_of_batch(timeline: &RequestTimeline) -> u64 {
    1_000_000_u64.checked_div(timeline.batch_size.into()).unwrap_or(0)
}

fn under(key: &[u8]) -> String {
    prefixes(key).last().map_or(String::new(), |prefix| format!(" under {}", printable(prefix)))
}

impl ServedRequest {
    /// Adds `time` to the total of a stage. A lock request can wait many times, so equal stages are
    /// merged.
    pub fn add_stage_time(&mut self, stage: Stage, time: Micros) {
        match self.stages.iter_mut().find(|(known, _)| *known == stage) {
            Some((_, sum)) => *sum += time,
            None => self.stages.push((stage, time)),
        }
    }

    /// Adds the timeline of a write that the member has proposed for the request.
    pub fn add_write(&mut self, timeline: RequestTimeline) {
        if timeline.has_reached_quorum {
            self.tally.commits += 1;
            self.tally.batch_parts += millionths_of_batch(&timeline);
        }
        self.add_stages(timeline);
    }

    /// Adds the timeline of a linearizable read that the leader has confirmed for the request.
    pub fn add_read(&mut self, timeline: RequestTimeline) {
        if timeline.has_reached_quorum {
            self.tally.reads += 1;
            self.tally.confirmation_parts += millionths_of_batch(&timeline);
        }
        self.add_stages(timeline);
    }

    fn add_stages(&mut self, timeline: RequestTimeline) {
        self.add_stage_time(Stage::Queue, timeline.queue_time);
        self.add_stage_time(Stage::Agreement(timeline.bottleneck), timeline.consensus_time);
        self.add_stage_time(Stage::Apply, timeline.apply_time);
        if timeline.saw_election {
            self.saw_election = true;
        }
        if timeline.delayed_by.is_some() {
            self.blocking_write = timeline.delayed_by;
        }
    }

    /// Adds the time of each of the request's stages to `times`.
    pub(crate) fn count_stages(&self, times: &mut StageTimes) {
        let mut staged_us = 0;
        for (stage, spent) in &self.stages {
            let sum = match stage {
                Stage::Queue => &mut times.queue_us,
                Stage::Agreement(Bottleneck::Leader) => &mut times.leader_us,
                Stage::Agreement(Bottleneck::Disk) => &mut times.disk_us,
                Stage::Agreement(Bottleneck::Follower(_) | Bottleneck::Quorum) => {
                    &mut times.followers_us
                }
                Stage::Apply => &mut times.apply_us,
                Stage::Read => &mut times.read_us,
                Stage::Send => &mut times.send_us,
                Stage::Password => &mut times.other_us,
            };
            *sum += spent.0;
            staged_us += spent.0;
        }
        times.other_us += self.tally.busy_us.saturating_sub(staged_us);
        times.requests += 1;
    }

    /// The request's sender and duration, for the sample of arrivals.
    pub(crate) fn exchange(&self) -> Exchange {
        /// How many prefixes of a key name its resource, as in `/registry/pods/`.
        const RESOURCE_DEPTH: usize = 2;

        // The client may have its answer, and ask again, before the member notes that it is sent.
        let sending = self.stages.iter().find(|(stage, _)| *stage == Stage::Send);
        let took = Micros(self.tally.busy_us).since(sending.map_or(Micros(0), |it| it.1));
        let prefix = prefixes(&self.key).take(RESOURCE_DEPTH).last().unwrap_or_default();

        Exchange {
            took_us: took.0.try_into().unwrap_or(u32::MAX),
            connection: self.connection as u32,
            client: xxh3_64(self.client.as_bytes()) as u32,
            prefix: xxh3_64(prefix) as u32,
        }
    }

    /// The Kubernetes controller that caused the request, or else the request's client.
    pub fn sender(&self) -> &Arc<str> {
        self.controller.as_ref().unwrap_or(&self.client)
    }

    /// How long the request may take under this latency `goal` before it counts as slow. A large
    /// request, or one of a slow kind, gets extra time.
    pub fn slow_threshold(&self, goal: Micros) -> Micros {
        const BYTES_PER_US: u64 = 20;
        const US_PER_KEY: u64 = 10;
        let goals = match self.operation {
            Operation::Defragment => return Micros::NEVER,
            Operation::Compact | Operation::Maintenance => 50,
            Operation::Login => 10,
            _ => 1,
        };
        let bytes = self.tally.bytes_written + self.tally.bytes_returned;
        Micros(goals * goal.0 + bytes / BYTES_PER_US + self.keys * US_PER_KEY)
    }

    /// The stage in which the request has spent most of its time.
    pub fn longest_wait(&self) -> Wait {
        let staged: u64 = self.stages.iter().map(|(_, spent)| spent.0).sum();
        let longest = self.stages.iter().max_by_key(|(_, spent)| *spent);
        match longest.filter(|(_, spent)| spent.0 >= self.tally.busy_us.saturating_sub(staged)) {
            None | Some((Stage::Password, _)) => Wait::Other,
            Some((Stage::Queue | Stage::Agreement(_), _)) if self.saw_election => Wait::Leader,
            Some((Stage::Queue, _)) => Wait::Queue,
            Some((Stage::Agreement(Bottleneck::Leader), _)) => Wait::Leader,
            Some((Stage::Agreement(Bottleneck::Disk), _)) => Wait::Disk,
            Some((Stage::Agreement(Bottleneck::Follower(member)), _)) => Wait::Follower(member.0),
            Some((Stage::Agreement(Bottleneck::Quorum), _)) => Wait::Quorum,
            Some((Stage::Apply, _)) => Wait::Apply,
            Some((Stage::Read, _)) => Wait::Read,
            Some((Stage::Send, _)) => Wait::Send,
        }
    }

    /// Describes the request in a few words. They name a key prefix, never a value.
    pub fn words(&self) -> String {
        let size = match (self.keys, self.tally.bytes_written) {
            (2.., _) => format!(" of {}", counted(self.keys, "key", "keys")),
            (_, written @ 10_000..) => format!(" of {}", bytes(written)),
            _ => String::new(),
        };
        let client = printable(self.sender().as_bytes());
        format!("a {}{size}{} from {client}", self.operation, under(&self.key))
    }

    /// Explains in one sentence why the request was slow.
    pub fn explain(&self, name: impl Fn(Member) -> String) -> String {
        let took = time(self.tally.busy_us as f64);
        let mut line = format!("{} took {took}", self.words());
        if let Some((stage, spent)) = self.stages.iter().max_by_key(|(_, spent)| *spent) {
            line += &format!("; {} took {}", stage.words(&name), shown(*spent));
        }
        if let Some(ExpensiveWrite {
            origin,
            operation,
            key,
            changed_keys: keys,
            bytes: size,
            ..
        }) = self.blocking_write.as_deref()
        {
            let size = match keys {
                2.. => format!(" of {}", counted(*keys, "key", "keys")),
                _ if key.is_empty() => String::new(),
                _ => format!(" of {}", bytes(*size)),
            };
            let prefix = under(key);
            let origin = name(*origin);
            line += &format!("; it waited behind a {operation}{size}{prefix} sent to {origin}");
        } else if let Some(read) = &self.blocking_read {
            line += &format!("; it waited behind {read}");
        }
        if self.saw_election {
            line += "; there was no leader for a part of it";
        }
        line
    }
}
