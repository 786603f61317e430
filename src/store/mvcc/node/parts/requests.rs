//! The requests of this member's own clients, from their arrival to their answer.
//!
//! A request is *unsent* until a leader is known. Then it is *sent*: passed to that leader, which
//! may be this member. A write ends when its entry is applied. A read is *confirmed* by the
//! leader's answer, and ends when the index in that answer is applied. Each can time out instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use laconic_raft::{Index, Micros, Term};

use crate::command::RequestId;
use crate::frame::{Query, ReadIndexRequest, ReadIndexResponse, ReadResult};
use crate::measure::{Bottleneck, QuorumConfirmation, RequestProgress};
use crate::node::settings::Settings;

/// The most requests that may wait, and the most bytes of their writes.
const MAX_PENDING: usize = 10_000;
const MAX_PENDING_BYTES: usize = 64 << 20;
/// This many of the `MAX_PENDING` places are reserved for lease renewals, so that overload cannot
/// make a lease expire (rule R87).
const RESERVED_FOR_RENEWALS: usize = 4_096;

/// What a client asks for.
#[derive(Debug)]
pub enum ClientRequest {
    /// A write, as its encoded command.
    Write(Arc<[u8]>),
    /// A linearizable read.
    Read,
    /// A linearizable read for a watch request.
    WatchRead,
    /// A question that only the leader can answer.
    Query(Query),
}

impl ClientRequest {
    pub const fn is_write(&self) -> bool {
        matches!(self, ClientRequest::Write(_))
    }

    /// Whether the ReadIndex request `ask` asks the leader for what this request needs.
    fn is_covered_by(&self, ask: &ReadIndexRequest) -> bool {
        match self {
            ClientRequest::Write(_) => false,
            ClientRequest::Read | ClientRequest::WatchRead => ask.query.is_none(),
            ClientRequest::Query(query) => ask.query == Some(*query),
        }
    }
}

#[derive(Debug)]
struct PendingRequest {
    request: ClientRequest,
    /// The term of the leader that the request was passed to. `None` while the request is unsent.
    sent_in_term: Option<Term>,
    progress: RequestProgress,
}

impl PendingRequest {
    const fn is_confirmed(&self) -> bool {
        self.progress.confirmation.is_some()
    }
}

/// The parameters for passing the unsent requests to the leader.
pub struct DispatchContext {
    pub now: Micros,
    /// The leader's term.
    pub term: Term,
    /// Whether this member is the leader.
    pub is_local: bool,
    /// Whether plain reads stay unsent, to share a later confirmation.
    pub holds_reads: bool,
    /// This member's incarnation.
    pub incarnation: u32,
}

/// The commands and ReadIndex requests to send to the leader.
#[derive(Default)]
pub struct OutgoingRequests {
    pub commands: Vec<Arc<[u8]>>,
    pub read_index_requests: Vec<ReadIndexRequest>,
}

/// The requests that wait at this member.
#[derive(Debug, Default)]
pub struct Requests {
    last_id: RequestId,
    /// The pending requests by ID. IDs grow, so the first is the oldest.
    pending: BTreeMap<RequestId, PendingRequest>,
    /// The size of the pending writes.
    write_bytes: usize,
    /// How many of the pending requests renew a lease.
    renewals: usize,
    /// The requests to send. Some may have ended meanwhile.
    unsent: Vec<RequestId>,
    /// The confirmed reads, by the index that must be applied first. Some may have timed out.
    confirmed_reads: BTreeMap<(Index, RequestId), ReadResult>,
    /// The pending reads that concern only users and roles.
    auth_reads: BTreeSet<RequestId>,
    /// The newest plain read that was sent, and when.
    last_read: Option<(RequestId, Micros)>,
    /// How long the last confirmation of a plain read took, and since when the next is awaited.
    confirmation_time: Micros,
    unconfirmed_since: Micros,
    /// When the unconfirmed reads were last repeated.
    reads_resent_at: Micros,
}

impl Requests {
    /// Creates an empty list whose request IDs begin at a random one of 2^40 numbers.
    pub fn with_random_first_id(seed: u64) -> Requests {
        Requests { last_id: seed >> 24, ..Requests::default() }
    }

    /// The ID that the next request gets.
    pub const fn next_id(&self) -> RequestId {
        self.last_id + 1
    }

    /// Adds a request, also beyond the limits. Check [`Requests::is_overloaded`] afterwards.
    pub fn add(&mut self, now: Micros, work: ClientRequest) -> RequestId {
        self.last_id += 1;
        match &work {
            ClientRequest::Write(command) => self.write_bytes += command.len(),
            ClientRequest::Query(Query::Renew(_)) => self.renewals += 1,
            _ => {}
        }
        let pending = PendingRequest {
            request: work,
            sent_in_term: None,
            progress: RequestProgress::new(now),
        };
        self.pending.insert(self.last_id, pending);
        self.unsent.push(self.last_id);
        self.last_id
    }

    /// Ends a request. Returns `None` if it has ended before, as after a timeout.
    pub fn remove(&mut self, id: RequestId) -> Option<(ClientRequest, RequestProgress)> {
        let PendingRequest { request: work, progress, .. } = self.pending.remove(&id)?;
        self.auth_reads.remove(&id);
        match &work {
            ClientRequest::Write(command) => self.write_bytes -= command.len(),
            ClientRequest::Query(Query::Renew(_)) => self.renewals -= 1,
            _ => {}
        }
        Some((work, progress))
    }

    pub fn count(&self) -> usize {
        self.pending.len()
    }

    pub fn is_overloaded(&self) -> bool {
        let kept_free = RESERVED_FOR_RENEWALS.saturating_sub(self.renewals);
        self.pending.len() + kept_free > MAX_PENDING || self.write_bytes > MAX_PENDING_BYTES
    }

    pub fn is_pending(&self, id: RequestId) -> bool {
        self.pending.contains_key(&id)
    }

    /// The request that has waited longest, and when it arrived.
    pub fn oldest(&self) -> Option<(RequestId, Micros)> {
        let (id, pending) = self.pending.first_key_value()?;
        Some((*id, pending.progress.arrived_at))
    }

    pub fn unsent(&self) -> impl Iterator<Item = RequestId> {
        self.unsent.iter().copied()
    }

    /// Keeps the list of unsent requests from growing while there is no leader to send them to.
    pub fn prune_unsent(&mut self) {
        self.unsent.retain(|id| self.pending.contains_key(id));
    }

    /// Marks the unsent requests as sent, and returns what the leader must get for them.
    pub fn dispatch(&mut self, to: &DispatchContext) -> OutgoingRequests {
        let mut outgoing = OutgoingRequests::default();
        let mut newest_read = None;
        let ask = |request, query| ReadIndexRequest { incarnation: to.incarnation, request, query };
        for id in std::mem::take(&mut self.unsent) {
            let Some(pending) = self.pending.get_mut(&id) else { continue };
            if to.holds_reads
                && matches!(pending.request, ClientRequest::Read | ClientRequest::WatchRead)
            {
                self.unsent.push(id);
                continue;
            }
            assert!(pending.sent_in_term.is_none(), "request {id} is sent twice");
            pending.sent_in_term = Some(to.term);
            // On the leader itself, a write counts as queued until it is appended to the log.
            let stays_queued = to.is_local && pending.request.is_write();
            pending.progress.dispatched_at = if stays_queued { None } else { Some(to.now) };
            match &pending.request {
                ClientRequest::Write(command) => outgoing.commands.push(command.clone()),
                ClientRequest::Read | ClientRequest::WatchRead => {
                    newest_read = newest_read.max(Some(id))
                }
                ClientRequest::Query(query) => {
                    outgoing.read_index_requests.push(ask(id, Some(*query)))
                }
            }
        }
        // The answer to the newest plain read serves all earlier ones.
        if let Some(id) = newest_read {
            if self.awaits_confirmation_since().is_none() {
                self.unconfirmed_since = to.now;
            }
            self.last_read = Some((id, to.now));
            outgoing.read_index_requests.push(ask(id, None));
        }
        outgoing
    }

    /// When the plain read was sent whose confirmation is awaited, if there is one.
    pub fn awaits_confirmation_since(&self) -> Option<Micros> {
        let (id, sent_at) = self.last_read?;
        let read = self.pending.get(&id)?;
        let is_awaited = read.sent_in_term.is_some() && !read.is_confirmed();
        is_awaited.then_some(sent_at)
    }

    /// When the awaited confirmation is overdue: it has then taken twice as long as the last one,
    /// which network latency does not explain.
    pub fn confirmation_overdue_at(&self) -> Micros {
        self.unconfirmed_since + self.confirmation_time + self.confirmation_time
    }

    /// This member leads, and has appended the write `id` to its log.
    pub fn on_proposed(&mut self, now: Micros, id: RequestId) {
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.progress.dispatched_at = Some(now);
        }
    }

    /// Confirms the reads that the leader's `answer` covers. `awaited` is what the confirmation
    /// waited for last.
    pub fn on_answer(&mut self, now: Micros, answer: &ReadIndexResponse, awaited: Bottleneck) {
        let ask = &answer.request;
        let result = answer.result();
        // Earlier plain reads arrived before this one was sent, so its index is recent enough for
        // them too (rule R48). A query has its own answer.
        let first = if ask.query.is_some() { ask.request } else { 0 };
        let mut served = Vec::from_iter(self.pending.range_mut(first..=ask.request));
        served.retain(|(_, pending)| pending.request.is_covered_by(ask) && !pending.is_confirmed());

        let sent_at = served.last().and_then(|(_, pending)| pending.progress.dispatched_at);
        if let Some(sent_at) = sent_at.filter(|_| ask.query.is_none()) {
            self.confirmation_time = now.since(sent_at);
            self.unconfirmed_since = now;
        }

        let agreement =
            QuorumConfirmation { at: now, bottleneck: awaited, requests: served.len() as u32 };
        for (id, pending) in served {
            pending.progress.confirmation = Some(agreement);
            let needed_index = if self.auth_reads.contains(id) {
                answer.index_for_users()
            } else {
                answer.needed_index()
            };
            self.confirmed_reads.insert((needed_index, *id), result);
        }
    }

    /// Takes the next confirmed read for which the state at `applied` is recent enough.
    pub fn pop_ready_read(&mut self, applied: Index) -> Option<(RequestId, ReadResult)> {
        let first = self.confirmed_reads.first_entry()?;
        let (needed_index, id) = *first.key();
        if needed_index > applied {
            return None;
        }
        Some((id, first.remove()))
    }

    /// Records that the read `id` concerns only users and roles.
    pub fn mark_as_auth_read(&mut self, id: RequestId) {
        if self.pending.contains_key(&id) {
            self.auth_reads.insert(id);
        }
    }

    pub fn has_auth_reads(&self) -> bool {
        !self.auth_reads.is_empty()
    }

    /// Takes the confirmed reads of users that need no entry after `index`.
    pub fn take_auth_reads(&mut self, index: Index) -> Vec<RequestId> {
        let ready = self.confirmed_reads.range(..=(index, RequestId::MAX)).map(|(place, _)| *place);
        let places = Vec::from_iter(ready.filter(|(_, id)| self.auth_reads.contains(id)));
        for place in &places {
            self.confirmed_reads.remove(place);
        }
        places.into_iter().map(|(_, id)| id).collect()
    }

    /// The requests that clients can safely retry if they fail now: all except the writes that were
    /// already passed to a leader.
    pub fn retryable_requests(&self) -> Vec<RequestId> {
        let is_repeatable =
            |it: &PendingRequest| !it.request.is_write() || it.sent_in_term.is_none();
        self.pending.iter().filter(|(_, it)| is_repeatable(it)).map(|(id, _)| *id).collect()
    }

    /// Keeps the list of confirmed reads from growing while nothing is applied.
    pub fn prune_confirmed(&mut self) {
        self.confirmed_reads.retain(|(_, id), _| self.pending.contains_key(id));
    }

    /// Sends the unconfirmed reads and queries again, which is always safe.
    pub fn repeat_reads(&mut self, now: Micros) {
        self.reads_resent_at = now;
        self.resend_lost_requests(|pending, _| {
            !pending.request.is_write() && !pending.is_confirmed()
        });
    }

    /// Withdraws the confirmations whose read index is after `commit`. A former leader may have
    /// included early commits in that index, and its successor's log may never reach it (rule R93).
    pub fn unconfirm_after(&mut self, commit: Index) {
        for (_, id) in self.confirmed_reads.split_off(&(commit + 1, 0)).into_keys() {
            if let Some(pending) = self.pending.get_mut(&id) {
                pending.progress.confirmation = None;
            }
        }
    }

    /// Sends the writes again that went to a leader before `applied_term`. All committed entries of
    /// those terms are applied, so these writes can never take effect (rule R49).
    pub fn repeat_lost_writes(&mut self, applied_term: Term) {
        self.resend_lost_requests(|pending, sent_in| {
            pending.request.is_write() && sent_in < applied_term
        });
    }

    fn resend_lost_requests(&mut self, is_lost: impl Fn(&PendingRequest, Term) -> bool) {
        for (id, pending) in &mut self.pending {
            if pending.sent_in_term.is_some_and(|term| is_lost(pending, term)) {
                pending.sent_in_term = None;
                self.unsent.push(*id);
            }
        }
    }

    /// The writes that a leader may have got.
    pub fn sent_writes(&self) -> Vec<RequestId> {
        let is_sent_write =
            |pending: &PendingRequest| pending.request.is_write() && pending.sent_in_term.is_some();
        self.pending
            .iter()
            .filter(|(_, pending)| is_sent_write(pending))
            .map(|(id, _)| *id)
            .collect()
    }

    /// When the oldest request times out, or is so slow that the leader may be gone.
    pub fn deadline(&self, settings: &Settings) -> Micros {
        let Some((_, since)) = self.oldest() else { return Micros::NEVER };
        let repeat_at = since.max(self.reads_resent_at) + settings.leader_check_delay();
        repeat_at.min(since + settings.request_timeout)
    }

    /// Asserts the invariants that hold between two turns, in constant time.
    pub fn assert_consistent(&self) {
        assert!(!self.is_overloaded(), "more requests wait than the limits allow");
        let has_leaked = self.pending.is_empty() && self.write_bytes + self.renewals > 0;
        assert!(!has_leaked, "an ended request still counts towards the limit");
    }
}
