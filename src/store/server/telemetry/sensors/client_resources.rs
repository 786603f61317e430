//! Tracks which clients hold a member's connections, watchers and places in the queues of locks,
//! and whose watch events are late.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use laconic_common::tls::der::Validity;
use laconic_history::counts::{longest_prefix, printable};
use laconic_history::{Holder, LateStream, Level, ResourceKind};
use laconic_mvcc::state::Revision;
use laconic_raft::Micros;

use super::client_links::OpenStreams;
use crate::tasks::locked;

const MAX_HOLDERS: usize = 3;
/// A stream is late if it has not been up to date for this many times the latency goal.
const LATE_STREAM_FACTOR: u64 = 20;
/// A client that takes a batch of events this quickly is reading.
const MAX_UNBLOCKED_SEND_TIME: Micros = Micros::from_millis(50);

/// The backlog of a watch stream that is not up to date.
#[derive(Clone, Copy)]
struct StreamDelay {
    since: Micros,
    /// How long the stream has waited for its client, without the send in progress.
    blocked_time: Micros,
    sending_since: Option<Micros>,
    /// The revision of its last event.
    revision: Revision,
    watchers: u64,
}

#[derive(Default)]
struct ResourceState {
    amount: u64,
    /// The key prefix that most of the counted resources have, found by the Boyer-Moore majority
    /// vote. The next field is that algorithm's counter.
    prefix: Box<[u8]>,
    majority_vote_count: u64,
    delay: Option<StreamDelay>,
    /// If a watcher starts at a future revision: the last revision that it skips, and since when
    /// the stream has had such a watcher.
    future_start: Option<(Revision, Micros)>,
    certificate: Option<Validity>,
    streams: Option<OpenStreams>,
}

impl ResourceState {
    /// How far this stream is behind at `revision`, if it is. The client's names are left empty.
    fn lateness(&self, now: Micros, revision: Revision) -> Option<LateStream> {
        if let Some((skipped, since)) = self.future_start.filter(|(skipped, _)| *skipped > revision)
        {
            return Some(LateStream {
                watchers: 1,
                revisions: (skipped - revision) as u64,
                late_us: now.since(since).0,
                is_ahead: true,
                ..LateStream::default()
            });
        }
        let delay = self.delay?;
        let late = now.since(delay.since);
        let blocked = delay.blocked_time + now.since(delay.sending_since.unwrap_or(now));
        Some(LateStream {
            watchers: delay.watchers,
            revisions: (revision - delay.revision).max(0) as u64,
            late_us: late.0,
            is_blocked: 2 * blocked.0 >= late.0,
            ..LateStream::default()
        })
    }
}

struct Entry {
    resource_kind: ResourceKind,
    client: Arc<str>,
    state: Mutex<ResourceState>,
}

/// The connections, watchers and other resources that clients hold in a member.
#[derive(Default)]
pub struct ClientResources {
    /// The entries, by their memory addresses.
    entries: Mutex<HashMap<usize, Arc<Entry>>>,
}

/// A guard that counts the resources of one connection, stream or call until it is dropped.
pub struct ResourceGuard {
    client_resources: Arc<ClientResources>,
    entry: Arc<Entry>,
}

/// The resources that all clients hold at one moment.
#[derive(Default)]
pub struct ResourceSnapshot {
    pub levels: BTreeMap<ResourceKind, Level>,
    pub late_streams: Vec<LateStream>,
    pub late_watchers: u64,
    /// The connection with the most open streams.
    pub busiest_connection: Holder,
    /// The certificate of a connected client that expires first.
    pub client_certificate: Option<(String, Validity)>,
}

impl ClientResources {
    /// Starts to count the resources of `resource_kind` that the client `who` holds, from zero.
    pub fn open(
        self: &Arc<ClientResources>,
        resource_kind: ResourceKind,
        who: Arc<str>,
    ) -> ResourceGuard {
        let entry = Arc::new(Entry { resource_kind, client: who, state: Mutex::default() });
        locked(&self.entries).insert(Arc::as_ptr(&entry).addr(), entry.clone());
        ResourceGuard { client_resources: self.clone(), entry }
    }

    /// Counts the resources of all clients. The store is at `revision`.
    pub fn snapshot(
        &self,
        now: Micros,
        revision: Revision,
        latency_goal: Micros,
    ) -> ResourceSnapshot {
        let entries = Vec::from_iter(locked(&self.entries).values().cloned());
        let mut snapshot = ResourceSnapshot::default();
        let mut amounts = BTreeMap::<(ResourceKind, &str, Box<[u8]>), u64>::new();
        for entry in &entries {
            let state = locked(&entry.state);
            *amounts
                .entry((entry.resource_kind, &entry.client, state.prefix.clone()))
                .or_default() += state.amount;
            let first = snapshot.client_certificate.as_ref().map(|(_, validity)| validity.until);
            if let Some(validity) =
                state.certificate.filter(|it| first.is_none_or(|end| it.until < end))
            {
                snapshot.client_certificate = Some((printable(entry.client.as_bytes()), validity));
            }
            let amount = state.streams.as_ref().map_or(0, OpenStreams::count).into();
            if amount > snapshot.busiest_connection.amount {
                let who = printable(entry.client.as_bytes());
                snapshot.busiest_connection = Holder { who, amount, ..Holder::default() };
            }
            let late = state.lateness(now, revision);
            if let Some(late) = late.filter(|it| it.late_us >= LATE_STREAM_FACTOR * latency_goal.0)
            {
                snapshot.late_watchers += if late.is_ahead { 0 } else { late.watchers };
                let who = printable(entry.client.as_bytes());
                LateStream { who, what: printable(&state.prefix), ..late }
                    .add_to(&mut snapshot.late_streams);
            }
        }
        for ((resource_kind, who, prefix), amount) in amounts {
            let holder =
                Holder { who: printable(who.as_bytes()), what: printable(&prefix), amount };
            snapshot.add(resource_kind, holder);
        }
        let behind = snapshot.late_streams.clone().into_iter().filter(|late| !late.is_ahead);
        for LateStream { who, what, revisions, .. } in behind {
            snapshot.add(ResourceKind::UnsentEvents, Holder { who, what, amount: revisions });
        }
        snapshot
    }
}

impl ResourceSnapshot {
    fn add(&mut self, resource_kind: ResourceKind, holder: Holder) {
        if holder.amount == 0 {
            return;
        }
        let level = self.levels.entry(resource_kind).or_default();
        level.value += holder.amount;
        level.peak = level.value;
        level.holders.push(holder);
        level.holders.sort_by_key(|holder| std::cmp::Reverse(holder.amount));
        level.holders.truncate(MAX_HOLDERS);
    }
}

impl ResourceGuard {
    /// Counts one more resource of the client, which concerns `key`.
    pub fn add(&self, key: &[u8]) {
        let prefix = longest_prefix(key);
        let mut state = locked(&self.entry.state);
        state.amount += 1;
        if *state.prefix == *prefix {
            state.majority_vote_count += 1;
        } else if state.majority_vote_count == 0 {
            state.prefix = prefix.into();
        } else {
            state.majority_vote_count -= 1;
        }
    }

    /// The prefix that most of the counted keys have.
    pub fn prefix(&self) -> Box<[u8]> {
        locked(&self.entry.state).prefix.clone()
    }

    /// Lowers the count of the client's resources to `amount`.
    pub fn reduce_to(&self, amount: usize) {
        locked(&self.entry.state).amount = amount as u64;
    }

    /// The holder is a connection with this `certificate`, and with these `streams`.
    pub fn set_connection(&self, certificate: Option<Validity>, streams: OpenStreams) {
        let mut state = locked(&self.entry.state);
        state.certificate = certificate;
        state.streams = Some(streams);
    }

    /// The stream begins to send events up to `revision`. More `watchers` wait for their turn.
    pub fn begin_send(&self, now: Micros, revision: Revision, watchers: usize) {
        let delay = &mut locked(&self.entry.state).delay;
        let (since, blocked) =
            delay.map_or((now, Micros(0)), |delay| (delay.since, delay.blocked_time));
        let watchers = watchers.max(1) as u64;
        *delay = Some(StreamDelay {
            since,
            blocked_time: blocked,
            sending_since: Some(now),
            revision,
            watchers,
        });
    }

    /// Records that the client has taken the events. The stream is up to date, unless that took
    /// long or it `has_more`.
    pub fn end_send(&self, now: Micros, has_more: bool) {
        let delay = &mut locked(&self.entry.state).delay;
        *delay = delay.and_then(|delay| {
            let took = now.since(delay.sending_since?);
            let is_behind = has_more || took > MAX_UNBLOCKED_SEND_TIME;
            let blocked_time = delay.blocked_time + took;
            is_behind.then_some(StreamDelay { blocked_time, sending_since: None, ..delay })
        });
    }

    /// Records that a watcher of this stream starts in the future, after the revision `skipped`.
    /// `revision` is the store's current revision.
    pub fn set_future_start(&self, now: Micros, skipped: Revision, revision: Revision) {
        let own = &mut locked(&self.entry.state).future_start;
        let since = own.filter(|(earlier, _)| *earlier > revision).map_or(now, |(_, since)| since);
        *own = Some((skipped, since));
    }

    /// The stream has nothing to send.
    pub fn set_up_to_date(&self) {
        locked(&self.entry.state).delay = None;
    }
}

impl Drop for ResourceGuard {
    fn drop(&mut self) {
        locked(&self.client_resources.entries).remove(&Arc::as_ptr(&self.entry).addr());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOAL: Micros = Micros::from_millis(100);

    #[test]
    fn a_level_names_its_largest_holders_until_they_leave() {
        let client_resources = Arc::<ClientResources>::default();
        let leaking = client_resources.open(ResourceKind::Watchers, "leaky".into());
        let modest = client_resources.open(ResourceKind::Watchers, "modest".into());
        for key in ["/other/a", "/config/a", "/config/b", "/config/c"] {
            leaking.add(key.as_bytes());
        }
        modest.add(b"/jobs/1");
        let level = || {
            client_resources.snapshot(Micros(0), 1, GOAL).levels[&ResourceKind::Watchers].clone()
        };
        let first = Holder { who: "leaky".into(), what: "/config/".into(), amount: 4 };
        assert_eq!((level().value, &level().holders[0]), (5, &first));
        drop(leaking);
        assert_eq!((level().value, level().holders.len()), (1, 1));
    }

    #[test]
    fn a_stream_is_late_only_while_it_stays_behind() {
        let client_resources = Arc::<ClientResources>::default();
        let stream = client_resources.open(ResourceKind::Watchers, "reader".into());
        let late = |seconds| {
            client_resources.snapshot(Micros::from_seconds(seconds), 50, GOAL).late_streams
        };
        stream.begin_send(Micros(0), 10, 0);
        stream.end_send(Micros(10), false);
        assert!(late(5).is_empty());
        stream.begin_send(Micros::from_seconds(5), 20, 0);
        assert!(late(6).is_empty());
        let [LateStream { revisions: 30, is_blocked: true, .. }] = late(8)[..] else {
            panic!("{:?}", late(8))
        };
        stream.end_send(Micros::from_seconds(8), false);
        stream.set_up_to_date();
        assert!(late(20).is_empty());
    }
}
