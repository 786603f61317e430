//! Opens the spans of the node's work. The node stays pure: its records say what it has done.
//!
//! - `requests` has the stages of this member's sampled requests.
//! - `entries` follows sampled writes through the log, on the leader and on its followers.
//! - `messages` samples each type of message.
//!
//! A frame names its traced writes in its extension, so one trace covers all members.

mod entries;
mod messages;
mod requests;

use laconic_history::unix_now;
use laconic_model::message_times::Side;
use laconic_mvcc::frame::{Frame, FrameExtension, TracedWrite};
use laconic_mvcc::node::{Node, RequestId};
use laconic_mvcc::state::Revision;
use laconic_raft::{Event, Index, Kind, Member, Micros, To};
use laconic_records::message_type::FORWARD;
use laconic_records::{Fact, MonotonicClock, OperationKind, Record};
use prost::Message;
use tracing::Span;
use tracing::field::{Empty, display};

use crate::flags::Flags;
use crate::telemetry::account::name_of;
use crate::telemetry::spans::{Backlog, Parent, span_below};
use entries::TracedEntries;
use messages::{MessageSampler, TracedMessage};
use requests::Requests;

/// The open spans of one node. The driver owns it.
pub struct Tracer {
    /// Whether a file or a collector takes spans. Otherwise only the messages' times are of use.
    has_output: bool,
    /// The Unix time at which the records' time is 0, if a Chrome trace takes them.
    records_origin: Option<Micros>,
    messages: MessageSampler,
    requests: Requests,
    entries: TracedEntries,
    /// The record of the message that the node's next action sends.
    outgoing_record: Option<Record>,
    /// The member whose answer or whose sync the node is handling.
    input_source: Member,
    election: Option<Span>,
    compaction: Option<Span>,
    compacted: Revision,
}

/// The Unix time at which `clock` showed 0. A pause between reading the two clocks makes the result
/// too early, so this takes the maximum of several attempts.
fn origin_of(clock: MonotonicClock) -> Micros {
    (0..5).map(|_| unix_now().since(clock.now())).fold(Micros(0), Micros::max)
}

/// Passes `record` to the Chrome trace, with the members' names whenever they may have changed.
fn write_to_file(node: &Node, record: &Record, origin: Micros) {
    if let Fact::Began { .. }
    | Fact::State(
        Event::BecameLeader { .. } | Event::LeaderHeard { .. } | Event::MembersChanged { .. },
    ) = record.fact
    {
        let members = &node.state().members;
        let ranks = (0..members.slots.len()).map(|rank| Member(rank as u8));
        Backlog::set_names(ranks.map(|rank| name_of(members, rank)).collect());
    }
    Backlog::add(Record { at: origin + record.at, ..*record });
}

impl Tracer {
    pub fn new(flags: &Flags, node: &Node, clock: MonotonicClock) -> Tracer {
        Tracer {
            has_output: flags.chrome_trace.is_some() || flags.enable_distributed_tracing,
            records_origin: flags.chrome_trace.as_ref().map(|_| origin_of(clock)),
            messages: MessageSampler::new((!flags.no_instruments).then_some(flags.spans)),
            requests: Requests::default(),
            entries: TracedEntries::default(),
            outgoing_record: None,
            input_source: node.raft().member(),
            election: None,
            compaction: None,
            compacted: node.state().keys.compacted(),
        }
    }

    /// The node has taken the request `id` of a call that has this `span`, if it is sampled.
    pub fn on_request(
        &mut self,
        node: &Node,
        id: RequestId,
        kind: OperationKind,
        span: Option<&Span>,
    ) {
        if let Some(span) = span.filter(|_| self.has_output) {
            self.requests.add(node.request_number(id), kind, span);
        }
    }

    /// A `frame` has arrived. Returns the span in which the node must handle it.
    pub fn on_frame(&mut self, node: &Node, now: Micros, from: Member, frame: &Frame) -> Span {
        let traced = if self.has_output { &frame.extension.traced_writes[..] } else { &[] };
        for write in traced {
            if write.index == 0 {
                self.entries.on_forwarded(write);
            } else {
                self.requests.on_appended(write.request, write.index);
                self.entries.on_received(node, write);
            }
        }
        let (kind, why) = frame.body.kind_and_why();
        let message = TracedMessage { side: Side::Receive, kind, why, peer: from };
        self.messages.open(node, now, message, traced)
    }

    /// Adds its extension to the `frame` that the node sends, and returns the span for writing it.
    pub fn on_send(&mut self, node: &Node, frame: &mut Vec<u8>) -> Span {
        let Some(Record { at, fact, .. }) = self.outgoing_record.take() else {
            return Span::none();
        };
        let Fact::Sent { to: To::Member(peer), kind, why, first, entries, .. } = fact else {
            return Span::none();
        };
        let traced: Vec<TracedWrite> = match (kind, why) {
            FORWARD => self.requests.on_forwarded(),
            (Kind::Append, _) => self.entries.traced_writes(first..first + Index::from(entries)),
            _ => Vec::new(),
        };
        let message = TracedMessage { side: Side::Send, kind, why, peer };
        let span = self.messages.open(node, at, message, &traced);
        if !traced.is_empty() {
            let extension = FrameExtension { traced_writes: traced, ..FrameExtension::default() };
            frame.extend(extension.encode_to_vec());
        }
        span
    }

    pub fn on_record(&mut self, node: &Node, record: &Record) {
        if let Some(origin) = self.records_origin {
            write_to_file(node, record, origin);
        }
        match record.fact {
            Fact::Sent { .. } => self.outgoing_record = Some(*record),
            _ if !self.has_output => {}
            Fact::Received { from, .. } => self.input_source = from,
            Fact::Stored { .. } => {
                self.input_source = record.source;
                self.entries.on_synced(node);
            }
            Fact::Taken { request, index, .. } => {
                let own = self.requests.on_appended(request, index);
                self.entries.on_appended(node, request, index, own);
            }
            Fact::Answered { request, .. } => self.requests.on_answered(request),
            Fact::State(event) => self.on_event(node, event),
            _ => {}
        }
    }

    fn on_event(&mut self, node: &Node, event: Event) {
        let name = |member| name_of(&node.state().members, member);
        match event {
            Event::BatchSent { first, last } => self.entries.on_batch(first, last),
            Event::Committed { through } => {
                self.entries.on_committed(through, &name(self.input_source));
                self.requests.on_committed(through);
            }
            Event::SteppedDown { .. } => self.entries = TracedEntries::default(),
            Event::LeaderGivenUp { .. }
            | Event::BecamePreCandidate { .. }
            | Event::TermStarted { .. } => {
                let open = || span_below!(Parent::Root, "election", leader = Empty, term = Empty);
                self.election.get_or_insert_with(open);
            }
            _ => {}
        }
    }

    /// The actions of a turn are done. Elections and compactions take many turns.
    pub fn after_turn(&mut self, node: &Node) {
        if !self.has_output {
            return;
        }
        if let Some(leader) = node.raft().trusted_leader()
            && let Some(election) = self.election.take()
        {
            election.record("leader", display(name_of(&node.state().members, leader)));
            election.record("term", node.raft().term() as i64);
        }
        let keys = &node.state().keys;
        if keys.compacted() > std::mem::replace(&mut self.compacted, keys.compacted()) {
            self.compaction =
                Some(span_below!(Parent::Root, "compaction", revision = self.compacted));
        }
        self.compaction.take_if(|_| !keys.needs_sweep());
    }
}
