//! Counts the writes of a running etcd, through one watch on all keys.
//!
//! A watcher that falls behind makes its member scan the history while writes wait. So this watch
//! begins at the present revision, asks for no previous values, has a connection of its own to a
//! follower, and ends as soon as it is behind.

use std::sync::{Arc, Mutex};

use laconic_common::Url;
use laconic_common::client::connection::{Access, Error};
use laconic_history::counts::{Tally, prefixes};
use laconic_history::{Operation, Sender, UsageRow, UsageTable, WatchedWrites, unix_now};
use laconic_mvcc::api::{Bytes, KeyValue, WatchCreateRequest, WatchRequest, WatchResponse};
use laconic_util::lock::locked;
use prost::Message;
use tokio::task::JoinSet;

use crate::writers::Writers;

/// The watch ends if it is this many revisions behind. A member buffers about a thousand events.
const MAX_LAG: i64 = 1_000;
const MAX_ARRIVALS: usize = 20_000;
const MAX_ROWS: usize = 256;

/// The prefix of the resource to which `key` belongs, such as `/registry/pods/`. A custom resource
/// has its group before its name.
fn resource_of(key: &[u8]) -> &[u8] {
    let second = prefixes(key).take(2).last().unwrap_or_default();
    let name = second.rsplit(|byte| *byte == b'/').nth(1).unwrap_or_default();
    let is_group = name.contains(&b'.') || name == b"services";
    prefixes(key).nth(2).filter(|_| is_group).unwrap_or(second)
}

#[derive(Default)]
struct Seen {
    /// The revision up to which the watch has delivered all writes; `None` until it has begun.
    revision: Option<i64>,
    failure: Option<String>,
    writers: Writers,
    /// The writes since the last round.
    table: UsageTable,
    recent: WatchedWrites,
}

impl Seen {
    fn add(&mut self, version: &KeyValue) {
        let bytes = (version.key.len() + version.value.len()) as u64;
        // One transaction can write several keys.
        let is_commit = self.revision.replace(version.mod_revision) != Some(version.mod_revision);
        let commits = u64::from(is_commit);
        let tally = Tally { requests: 1, commits, bytes_written: bytes, ..Tally::default() };

        let controller = self.writers.of(version).map(|(name, _)| Arc::from(name));
        let nobody = Arc::from("");
        let sender = Sender::controller_or_client(&nobody, controller.as_ref());
        self.table.add_source(sender, Operation::Any, resource_of(&version.key), &tally);

        self.recent.bytes += bytes;
        let has_room = self.recent.arrivals.len() < MAX_ARRIVALS;
        match self.recent.arrivals.last_mut() {
            _ if !has_room => {}
            Some((_, size)) if !is_commit => *size = size.saturating_add(bytes as u32),
            _ => self.recent.arrivals.push((unix_now(), bytes as u32)),
        }
    }
}

/// A watch on all keys. It ends when this is dropped.
pub struct Watch {
    seen: Arc<Mutex<Seen>>,
    task: JoinSet<()>,
    /// The writes of all rounds so far.
    pub writes: WatchedWrites,
}

async fn follow(
    access: Access,
    url: Url,
    token: Option<String>,
    seen: &Mutex<Seen>,
) -> Result<(), Error> {
    let all = Bytes::from_static(b"\0");
    let create = WatchCreateRequest { key: all.clone(), range_end: all, ..Default::default() };
    let request = WatchRequest { create: Some(create), ..WatchRequest::default() };
    let connection = access.connect(&url, token).await?;
    let mut responses = connection.stream("Watch/Watch", request.encode_to_vec()).await?;

    while let Some(response) = responses.next::<WatchResponse>().await? {
        if response.canceled {
            let reason = laconic_history::counts::printable(response.cancel_reason.as_bytes());
            return Err(format!("the member has cancelled it: {reason}").into());
        }
        let mut seen = locked(seen);
        seen.revision = seen.revision.or(response.header.map(|header| header.revision));
        response.events.iter().filter_map(|event| event.kv.as_ref()).for_each(|it| seen.add(it));
    }
    Err("the member has ended it".into())
}

impl Watch {
    /// Begins to watch at the member `rank`, on the current runtime.
    pub fn start(access: Access, url: Url, token: Option<String>, rank: u8) -> Watch {
        let seen = Arc::new(Mutex::new(Seen::default()));
        let (mut task, shared) = (JoinSet::new(), seen.clone());
        task.spawn(async move {
            let failure = follow(access, url, token, &shared).await.err();
            locked(&shared).failure = failure.map(|error| error.to_string());
        });
        Watch { seen, task, writes: WatchedWrites { rank, ..WatchedWrites::default() } }
    }

    /// Whether the member has neither begun the watch nor refused it.
    pub fn is_starting(&self) -> bool {
        let seen = locked(&self.seen);
        seen.revision.is_none() && seen.failure.is_none()
    }

    /// Why the watch has missed writes, if it has.
    pub fn failure(&self) -> Option<String> {
        let unanswered = self.is_starting().then(|| "the member has not begun it".to_owned());
        locked(&self.seen).failure.clone().or(unanswered)
    }

    /// Ends the watch if it is far behind the `revision` that its member had a moment ago.
    pub fn end_if_behind(&mut self, revision: i64) {
        let mut seen = locked(&self.seen);
        if seen.failure.is_none() && seen.revision.is_some_and(|own| own + MAX_LAG < revision) {
            self.task.abort_all();
            seen.failure = Some("it fell behind, and was ended to spare the member".to_owned());
        }
    }

    /// Forgets the writes since the last round.
    pub fn skip_round(&self) {
        let mut seen = locked(&self.seen);
        (seen.table, seen.recent) = Default::default();
    }

    /// Adds the writes since the last round to [`Watch::writes`].
    pub fn end_round(&mut self) {
        let mut seen = locked(&self.seen);
        let WatchedWrites { bytes, rows, arrivals, .. } = &mut self.writes;
        std::mem::take(&mut seen.table).into_rows().iter().for_each(|row| row.add_to(rows));
        if rows.len() > MAX_ROWS {
            UsageRow::fold_smallest(rows, MAX_ROWS / 2);
        }

        let recent = std::mem::take(&mut seen.recent);
        *bytes += recent.bytes;
        arrivals.extend(recent.arrivals.into_iter().take(MAX_ARRIVALS - arrivals.len()));
    }
}

#[test]
fn a_resource_is_the_kind_of_an_object() {
    for (key, resource) in [
        ("/registry/pods/default/web-1", "/registry/pods/"),
        ("/registry/minions/node.example.com", "/registry/minions/"),
        ("/registry/example.com/widgets/default/one", "/registry/example.com/widgets/"),
        ("/jobs/state", "/jobs/"),
    ] {
        assert_eq!(resource_of(key.as_bytes()), resource.as_bytes());
    }
}
