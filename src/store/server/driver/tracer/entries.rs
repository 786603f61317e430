//! Follows the sampled writes of all members through this member's log.
//!
//! A span has only one parent. So each traced write gets its own `replicate` and `sync` spans, and
//! its trace is complete by itself. The `batch` that they share is linked to all of them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use laconic_mvcc::frame::TracedWrite;
use laconic_mvcc::node::Node;
use laconic_raft::Index;
use tracing::Span;
use tracing::field::{Empty, display};

use crate::telemetry::account::name_of;
use crate::telemetry::spans::{Parent, span_below};

/// Each list keeps at most this many traced writes, because writes can get lost or wait for a
/// stalled disk.
const MAX_WRITES: usize = 256;

/// A write of a follower that waits for its batch at this leader.
struct ForwardedWrite {
    request: u64,
    parent: Parent,
    _queue: Span,
}

/// A write that this leader has appended.
struct AppendedWrite {
    request: u64,
    /// The span until the write's commit. `None` once the write is committed.
    replication_span: Option<Span>,
}

/// The traced writes, mostly by their index.
#[derive(Default)]
pub struct TracedEntries {
    forwarded: VecDeque<ForwardedWrite>,
    appended: BTreeMap<Index, AppendedWrite>,
    /// The spans of the batches, by their last index.
    batch_spans: BTreeMap<Index, Span>,
    sync_spans: BTreeMap<Index, Span>,
    commit_index: Index,
}

fn insert_bounded<T>(map: &mut BTreeMap<Index, T>, index: Index, item: T) {
    map.insert(index, item);
    if map.len() > MAX_WRITES {
        map.pop_first();
    }
}

fn parent_of(write: &TracedWrite) -> Parent {
    Parent::parse(&write.parent).unwrap_or(Parent::Local)
}

impl TracedEntries {
    /// A follower has passed on `write`.
    pub fn on_forwarded(&mut self, write: &TracedWrite) {
        if self.forwarded.len() == MAX_WRITES {
            self.forwarded.pop_front();
        }
        let parent = parent_of(write);
        let _queue = span_below!(parent, "queue");
        self.forwarded.push_back(ForwardedWrite { request: write.request, parent, _queue });
    }

    /// Records that this leader has appended `request`. `own` is its parent span if it is a sampled
    /// request of this member.
    pub fn on_appended(&mut self, node: &Node, request: u64, index: Index, own: Option<Parent>) {
        let place = self.forwarded.iter().position(|it| it.request == request);
        let forwarded = place.and_then(|place| self.forwarded.remove(place)).map(|it| it.parent);
        let Some(parent) = own.or(forwarded) else { return };
        let replicate = span_below!(parent, "replicate", index = index as i64, waited_for = Empty);
        self.await_sync(node, index, &Parent::of(&replicate));
        let write = AppendedWrite { request, replication_span: Some(replicate) };
        insert_bounded(&mut self.appended, index, write);
    }

    /// The leader has sent the entry of `write`.
    pub fn on_received(&mut self, node: &Node, write: &TracedWrite) {
        let is_new = write.index > node.raft().log().last_index();
        if is_new && !write.is_committed {
            self.await_sync(node, write.index, &parent_of(write));
        }
    }

    /// Opens the span for the fsync of the entry at `index`. The span includes the rest of an
    /// earlier fsync, because that is this disk's time too.
    fn await_sync(&mut self, node: &Node, index: Index, parent: &Parent) {
        let member = name_of(&node.state().members, node.raft().member());
        let span = span_below!(parent, "sync", %member, index = index as i64);
        insert_bounded(&mut self.sync_spans, index, span);
    }

    pub fn on_synced(&mut self, node: &Node) {
        self.sync_spans.retain(|index, _| Some(*index) > node.raft().synced_through());
    }

    /// This leader sends the entries from `first` to `last` together.
    pub fn on_batch(&mut self, first: Index, last: Index) {
        let writes = self.appended.range(first..).take_while(|(index, _)| **index <= last);
        let writes =
            Vec::from_iter(writes.filter_map(|(_, write)| write.replication_span.as_ref()));
        if writes.is_empty() {
            return;
        }
        let exported = Vec::from_iter(writes.into_iter().filter(|it| Parent::of(it).is_exported()));
        let parent = exported.first().map_or(Parent::Local, |write| Parent::of(write));
        let batch = span_below!(parent, "batch", first = first as i64, last = last as i64);
        for write in exported {
            batch.follows_from(write);
            write.follows_from(&batch);
        }
        insert_bounded(&mut self.batch_spans, last, batch);
    }

    /// The traced writes among the entries at `indexes`.
    pub fn traced_writes(&self, indexes: Range<Index>) -> Vec<TracedWrite> {
        let traced = |(&index, write): (&Index, &AppendedWrite)| TracedWrite {
            request: write.request,
            index,
            parent: write.replication_span.as_ref().map_or_default(|it| Parent::of(it).header()),
            is_committed: write.replication_span.is_none(),
        };
        self.appended.range(indexes).map(traced).collect()
    }

    /// The entries up to `through` are committed. The member `waited_for` has completed the quorum.
    pub fn on_committed(&mut self, through: Index, waited_for: &str) {
        self.batch_spans.retain(|last, _| *last > through);
        let from = std::mem::replace(&mut self.commit_index, through).min(through);
        for (_, write) in self.appended.range_mut(from..=through) {
            if let Some(replicate) = write.replication_span.take() {
                replicate.record("waited_for", display(waited_for));
            }
        }
    }
}
