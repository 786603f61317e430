//! How other threads reach the driver.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::{Request, ResponseHeader};
use laconic_mvcc::command::{Caller, Write};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{Outcome, State};
use laconic_mvcc::values::ValueFiles;
use laconic_mvcc::watch::WatchIndex;
use laconic_raft::{Configuration, Index, Member, MemberSet, Micros, Term};
use laconic_records::Record;
use laconic_store_budget::Stage;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::account::{self, Account, Profiler};
use crate::auth::{Passwords, Tokens};
use crate::failure::Failure;
use crate::flags::Flags;
use crate::identity::Identity;

/// A read that takes this long is named by those that wait for it.
const LONG_SCAN: Micros = Micros::from_millis(10);

/// An immutable view of a member.
#[derive(Clone)]
pub struct View {
    pub state: State,
    pub term: Term,
    pub commit: Index,
    pub leader: Option<Member>,
    /// The core's committed configuration.
    pub configured: Configuration,
    /// This member, and those that it has a connection to.
    pub connected: MemberSet,
    /// The members that it has tried and failed to connect to.
    pub unreachable: MemberSet,
    /// The members that spoke version 1 of the peer protocol when they were last connected.
    pub not_upgraded: MemberSet,
    /// Whether this member has caught up since its start.
    pub is_ready: bool,
}

impl View {
    pub fn is_learner(&self, id: u64) -> bool {
        self.state.members.find(id).is_ok_and(|(_, member)| member.is_learner)
    }

    /// Whether the member with this rank and first incarnation is removed, and no quorum needs it.
    pub fn is_removed(&self, rank: Member, since: u32) -> bool {
        since < self.configured.since(rank) || self.configured.has_let_go(rank, since)
    }
}

/// A change of the connection on which this member sends to another.
pub enum LinkState {
    Open { version: u32 },
    Closed,
    Unreachable,
}

pub type Reply<T> = oneshot::Sender<Result<T, Error>>;

/// Who waits for a write or a read.
pub struct Client<T> {
    pub reply: Reply<T>,
    pub account: Option<Arc<Account>>,
}

impl<T> Client<T> {
    fn current(reply: Reply<T>) -> Client<T> {
        Client { reply, account: account::current() }
    }
}

type Call = Box<dyn FnOnce(&mut Node, Micros) + Send>;

/// Something for the driver to handle.
pub enum Event {
    Write(Write, Option<Caller>, Client<Outcome>),
    Read(Option<Query>, Client<ReadResult>),
    /// A linearizable read. The reply is a state to read from, or `None` to read from the view.
    ReadKeys(Arc<Request>, Client<Option<Box<State>>>),
    Call(Call),
    Link(Member, LinkState),
    Ready,
    /// Another member reports that this one was removed.
    Removed,
    /// Refresh the gauges. The reply is `/status`, and the source of `/metrics`.
    Observe(Reply<(String, laconic_instruments::metrics::MetricsHandle)>),
    /// The reply is the latest records.
    Recent(Reply<Vec<Record>>),
    Stop(Result<(), Failure>),
}

impl Event {
    pub fn call(call: impl FnOnce(&mut Node, Micros) + Send + 'static) -> Event {
        Event::Call(Box::new(call))
    }
}

/// What all threads of a member share.
pub struct Handle {
    pub flags: Arc<Flags>,
    pub identity: Identity,
    pub profiler: Arc<Profiler>,
    pub events: mpsc::Sender<Event>,
    pub views: watch::Receiver<Arc<View>>,
    /// Signalled when the leader or the users change. Streams wait for this, not for every commit.
    pub rare_changes: watch::Sender<()>,
    pub watch_index: WatchIndex,
    /// The highest revision that a read has seen before the view had it (rule R64).
    pub shown_ahead: AtomicI64,
    pub request_timeout: Duration,
    pub passwords: Passwords,
    pub tokens: Tokens,
    /// Room for watchers.
    pub watchers: Semaphore,
    /// Room for reads that may take long. Each holds its result in memory.
    pub scans: Arc<Semaphore>,
    /// Cancelled when this member stops taking clients.
    pub stopping: CancellationToken,
}

impl Handle {
    pub fn view(&self) -> Arc<View> {
        self.views.borrow().clone()
    }

    /// The files with this member's values.
    pub fn vault(&self) -> Option<Arc<ValueFiles>> {
        self.view().state.keys.files().cloned()
    }

    pub fn is_leader(&self) -> bool {
        self.view().leader == Some(self.identity.me())
    }

    /// Passes an event to the driver. If that has stopped, the process is about to exit.
    pub async fn send(&self, event: Event) {
        let _ = self.events.send(event).await;
    }

    pub async fn ask<T>(&self, event: impl FnOnce(Reply<T>) -> Event) -> Result<T, Error> {
        let (reply, answer) = oneshot::channel();
        self.send(event(reply)).await;
        answer.await.unwrap_or(Err(Error::Stopped))
    }

    /// Makes a write of this member, which needs no permission.
    pub async fn write(&self, write: Write) -> Result<Outcome, Error> {
        let member = self.views.borrow().state.auth.member();
        self.write_as(write, member).await
    }

    pub async fn write_as(&self, write: Write, caller: Option<Caller>) -> Result<Outcome, Error> {
        account::update(|served| {
            served.tally.bytes_written += write.encoded_len() as u64;
            if served.key.is_empty() {
                served.key = write.summary().1;
            }
        });
        self.ask(|reply| Event::Write(write, caller, Client::current(reply))).await
    }

    pub async fn query(&self, query: Query) -> Result<ReadResult, Error> {
        self.ask(|reply| Event::Read(Some(query), Client::current(reply))).await
    }

    /// A view that contains every write that was answered before this call.
    pub async fn linearizable(&self) -> Result<Arc<View>, Error> {
        self.ask(|reply| Event::Read(None, Client::current(reply))).await?;
        Ok(self.view())
    }

    /// The same for `request` alone. It returns a state only if the view is not recent enough.
    pub async fn state_for(&self, request: Arc<Request>) -> Result<Option<Box<State>>, Error> {
        let ahead = self.ask(|reply| Event::ReadKeys(request, Client::current(reply))).await?;
        if let Some(state) = &ahead {
            self.shown_ahead.fetch_max(state.keys.revision(), Ordering::SeqCst);
        }
        Ok(ahead)
    }

    /// Whether a preview has reached `revision`, but the view has not yet.
    pub fn is_ahead(&self, revision: i64) -> bool {
        (1..=self.shown_ahead.load(Ordering::SeqCst)).contains(&revision)
            && revision > self.views.borrow().state.keys.revision()
    }

    /// Whether a write to this member's disk is taking very long.
    pub async fn is_stalled(&self) -> bool {
        let ask = |reply: Reply<bool>| {
            Event::call(|node, now| reply.send(Ok(node.is_stalled(now))).unwrap_or(()))
        };
        self.ask(ask).await == Ok(true)
    }

    /// Waits for a view that satisfies `test`, at most for the request timeout.
    pub async fn until(&self, test: impl Fn(&View) -> bool) -> Result<(), Error> {
        let mut views = self.views.clone();
        let waited =
            tokio::time::timeout(self.request_timeout, views.wait_for(|view| test(view))).await;
        waited.map_err(|_| Error::Timeout)?.map(drop).map_err(|_| Error::Stopped)
    }

    /// Runs a read that may take long on a thread of its own.
    pub async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (clock, is_busy) = (self.profiler.clock, self.scans.available_permits() == 0);
        let asked_at = clock.now();
        let (permit, view) = (self.scans.clone().acquire_owned().await, self.view());
        let (account, began) = (account::current(), clock.now());
        let scan = move || {
            let before =
                account.as_ref().filter(|_| is_busy).and_then(|it| it.profiler.swap_scan(None));
            let entered = account.as_ref().map(|it| it.span.enter());
            let result = read(&view.state);
            drop(entered);
            if let Some(account) = account {
                let mut served = account.served();
                served.behind_read = before;
                served.spend(Stage::Queue, began.since(asked_at));
                served.spend(Stage::Read, clock.now().since(began));
                if clock.now() > began + LONG_SCAN {
                    account.profiler.swap_scan(Some(served.words()));
                }
            }
            drop(permit);
            result
        };
        tokio::task::spawn_blocking(scan).await.map_err(|_| Error::Stopped)?
    }

    /// The header of a response at `revision`.
    pub fn header_at(&self, revision: i64) -> Option<ResponseHeader> {
        let Identity { cluster_id, member_id, .. } = self.identity;
        Some(ResponseHeader {
            cluster_id,
            member_id,
            revision,
            raft_term: self.views.borrow().term,
        })
    }

    pub fn header(&self) -> Option<ResponseHeader> {
        self.header_at(self.view().state.keys.revision())
    }

    /// Completes a header that has only its revision.
    pub fn complete(&self, header: &mut Option<ResponseHeader>) {
        *header = self.header_at(header.take().unwrap_or_default().revision);
    }
}

/// A random number for IDs and seeds.
pub fn random() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ())
}
