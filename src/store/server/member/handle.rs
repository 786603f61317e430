//! How other threads reach the driver.

use std::sync::{Arc, Weak};
use std::time::Duration;

use laconic_history::Stock;
use laconic_history::counts::Observation;
use laconic_instruments::metrics::MetricsHandle;
use laconic_mvcc::Error;
use laconic_mvcc::api::{AlarmRequest, ResponseHeader, alarm, alarm_action};
use laconic_mvcc::command::{Caller, Write};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::measure::Timeline;
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{Outcome, State};
use laconic_mvcc::values::ValueFiles;
use laconic_mvcc::watch::WatchIndex;
use laconic_raft::{Configuration, Index, Member, MemberSet, Micros, Term};
use laconic_records::{MonotonicClock, Record};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::contact::Standing;
use super::identity::Identity;
use super::inbox::Inbox;
use crate::failure::Failure;
use crate::flags::Flags;
use crate::reply::{self, Reply};
use crate::security::auth::{Passwords, Tokens};
use crate::security::guests::Guests;
use crate::telemetry::account::{self, Account, Profiler, ScanWait};
use crate::telemetry::sensors::holdings::Holding;
use crate::telemetry::sensors::meters::{HistoryRequest, Meters};

/// Each long read holds its result in memory, so only this many run at a time.
const CONCURRENT_SCANS: usize = 8;
/// A watch request waits this long for a silent leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// An immutable view of a member.
#[derive(Clone)]
pub struct View {
    pub state: State,
    pub term: Term,
    pub commit: Index,
    /// `None` also while this member is cut off from its leader.
    pub leader: Option<Member>,
    pub standing: Standing,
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
    /// The first view of the member with the rank `me`.
    fn first(node: &Node, me: Member) -> View {
        let raft = node.raft();
        View {
            state: node.state().clone(),
            term: raft.term(),
            commit: raft.commit(),
            leader: raft.trusted_leader(),
            standing: Standing::InContact,
            configured: raft.configuration(),
            connected: MemberSet::only(me),
            unreachable: MemberSet::EMPTY,
            not_upgraded: MemberSet::EMPTY,
            is_ready: false,
        }
    }

    /// This view with the current state of `node`.
    pub fn updated(&self, node: &Node) -> View {
        let raft = node.raft();
        View {
            state: node.state().clone(),
            term: raft.term(),
            commit: raft.commit(),
            leader: raft.trusted_leader(),
            configured: raft.configuration(),
            ..*self
        }
    }

    /// Whether the member with this `id` is a learner.
    pub fn is_learner(&self, id: u64) -> bool {
        self.state.members.find(id).is_ok_and(|(_, member)| member.is_learner)
    }

    /// Whether the member with this rank and first incarnation is removed, and no quorum needs it.
    pub fn is_removed(&self, rank: Member, since: u32) -> bool {
        since < self.configured.since(rank) || self.configured.has_let_go(rank, since)
    }
}

/// A change of the connection on which this member sends to another.
#[derive(Clone, Copy)]
pub enum LinkState {
    Open { version: u32 },
    Closed,
    Unreachable,
}

/// Who pays for a request to the driver.
enum Payer {
    /// The member itself.
    Member,
    /// A call whose account stays open until the answer, also if its client leaves.
    Call(Arc<Account>),
    /// A call that may go on without the answer. It pays only if it has not ended by then.
    ImpatientCall(Weak<Account>),
}

impl Payer {
    fn into_account(self) -> Option<Arc<Account>> {
        match self {
            Payer::Member => None,
            Payer::Call(account) => Some(account),
            Payer::ImpatientCall(account) => account.upgrade(),
        }
    }
}

/// A client that waits for a write or a read.
pub struct Waiter<T> {
    reply: Reply<T>,
    payer: Payer,
}

impl<T> Waiter<T> {
    /// Whether it waits on the clients' threads. The member's own requests must not depend on them.
    pub const fn is_client(&self) -> bool {
        !matches!(self.payer, Payer::Member)
    }

    pub fn has_left(&self) -> bool {
        self.reply.is_closed()
    }

    pub fn answer_write(self, result: Result<T, Error>, timeline: Timeline) {
        if let Some(account) = self.payer.into_account() {
            account.served().add_write(timeline);
        }
        self.reply.send(result);
    }

    pub fn answer_read(self, result: Result<T, Error>, timeline: Timeline) {
        if let Some(account) = self.payer.into_account() {
            account.served().add_read(timeline);
        }
        self.reply.send(result);
    }
}

/// What the driver reports about its node.
pub struct Status {
    /// The text of `/status`.
    pub json: String,
    /// The series that are computed from the node's records.
    pub metrics: MetricsHandle,
}

type NodeCall = Box<dyn FnOnce(&mut Node, Micros) + Send>;

/// Something for the driver to handle.
pub enum DriverEvent {
    Write(Write, Option<Caller>, Waiter<Outcome>),
    /// Wait until the view has every write that was answered before.
    Read(Waiter<ReadResult>),
    /// Wait until the view has every write that was answered before a watch request.
    CatchUp(Waiter<ReadResult>),
    /// Wait until the view has every change of users or roles that was answered before.
    ReadUsers(Waiter<ReadResult>),
    /// Ask the leader about a lease or a member.
    Query(Query, Waiter<ReadResult>),
    Call(NodeCall),
    Link(Member, LinkState),
    /// This member has caught up, and may serve clients.
    Ready,
    /// Another member reports that this one was removed.
    Removed,
    /// Refresh the gauges, and report.
    Observe(Reply<Status>),
    /// The reply is the node's state and costs. The history gets them too.
    ReadNode(Reply<Observation>),
    /// The reply is the latest records.
    Recent(Reply<Vec<Record>>),
    Stop(Result<(), Failure>),
}

impl DriverEvent {
    pub fn call(call: impl FnOnce(&mut Node, Micros) + Send + 'static) -> DriverEvent {
        DriverEvent::Call(Box::new(call))
    }
}

/// The driver's ends of a [`Handle`]'s channels.
pub struct DriverChannels {
    pub events: mpsc::Receiver<DriverEvent>,
    pub views: watch::Sender<Arc<View>>,
}

/// What all threads of a member share. The public parts never change, or guard themselves.
pub struct Handle {
    pub flags: Arc<Flags>,
    pub identity: Identity,
    pub profiler: Arc<Profiler>,
    pub meters: Meters,
    pub passwords: Passwords,
    pub tokens: Tokens,
    pub watch_index: WatchIndex,
    pub guests: Arc<Guests>,
    /// Cancelled when this member stops taking clients.
    pub stopping: CancellationToken,
    pub inbox: Inbox<DriverEvent>,
    views: watch::Receiver<Arc<View>>,
    rare_changes: watch::Sender<()>,
    request_timeout: Duration,
    /// Room for watchers.
    watchers: Semaphore,
    /// Room for reads that may take long.
    scans: Arc<Semaphore>,
}

impl Handle {
    /// The handle of a member whose `node` has not run yet, and the other ends of its channels.
    pub fn new(
        flags: Arc<Flags>,
        identity: Identity,
        tokens: Tokens,
        node: &Node,
        clock: MonotonicClock,
        request_timeout: Duration,
    ) -> (Arc<Handle>, DriverChannels, std::sync::mpsc::Receiver<HistoryRequest>) {
        let (inbox, events) = Inbox::new();
        let views = watch::Sender::new(Arc::new(View::first(node, identity.me())));
        let profiler = Arc::new(Profiler::new(&flags, clock));
        profiler.learn(&node.state().members);
        let (meters, history_requests) = Meters::new(node, clock.now());
        let handle = Handle {
            identity,
            profiler,
            meters,
            passwords: Passwords::new(flags.bcrypt_cost),
            tokens,
            watch_index: WatchIndex::default(),
            guests: Arc::default(),
            stopping: CancellationToken::new(),
            inbox,
            views: views.subscribe(),
            rare_changes: watch::Sender::new(()),
            request_timeout,
            watchers: Semaphore::new(flags.max_watchers as usize),
            scans: Arc::new(Semaphore::new(CONCURRENT_SCANS)),
            flags,
        };
        (Arc::new(handle), DriverChannels { events, views }, history_requests)
    }

    /// The latest view. It keeps its state alive, so do not hold it while you wait for a client.
    pub fn view(&self) -> Arc<View> {
        self.views.borrow().clone()
    }

    /// The files with this member's values.
    pub fn value_files(&self) -> Option<Arc<ValueFiles>> {
        self.view().state.keys.files().cloned()
    }

    /// A receiver that is woken by every new view.
    pub fn subscribe_to_views(&self) -> watch::Receiver<Arc<View>> {
        self.views.clone()
    }

    /// A receiver that is woken when the leader, the standing or the users change. Streams wait for
    /// this, so that they do not all wake at every commit.
    pub fn subscribe_to_rare_changes(&self) -> watch::Receiver<()> {
        self.rare_changes.subscribe()
    }

    pub fn announce_rare_change(&self) {
        self.rare_changes.send_replace(());
    }

    /// Begins to count what the client of the current call holds of `stock`.
    pub fn holding(&self, stock: Stock) -> Holding {
        self.meters.holdings.open(stock, account::client())
    }

    pub fn is_leader(&self) -> bool {
        self.views.borrow().leader == Some(self.identity.me())
    }

    pub fn is_learner(&self) -> bool {
        self.views.borrow().is_learner(self.identity.member_id)
    }

    pub fn is_cut_off(&self) -> bool {
        self.views.borrow().standing == Standing::CutOff
    }

    pub fn is_auth_enabled(&self) -> bool {
        self.views.borrow().state.auth.is_enabled
    }

    pub fn has_users_or_roles(&self) -> bool {
        self.views.borrow().state.auth.is_used()
    }

    /// A place for one more watcher; `None` at `--max-watchers`.
    pub fn reserve_watcher(&self) -> Option<SemaphorePermit<'_>> {
        self.watchers.try_acquire().ok()
    }

    pub fn watcher_count(&self) -> usize {
        self.flags.max_watchers as usize - self.watchers.available_permits()
    }

    /// Sends the driver an `event` that has a reply, and waits for that.
    pub async fn ask<T>(&self, event: impl FnOnce(Reply<T>) -> DriverEvent) -> Result<T, Error> {
        let (reply, answer) = reply::channel();
        self.inbox.send(event(reply)).await;
        answer.await
    }

    /// Sends the driver the request that `event` makes for the current call, and waits for that.
    async fn request<T>(&self, event: impl FnOnce(Waiter<T>) -> DriverEvent) -> Result<T, Error> {
        let (reply, answer) = reply::channel();
        let payer = account::current().map_or(Payer::Member, Payer::Call);
        let waiter = Waiter { reply, payer };
        if waiter.is_client() {
            self.inbox.send_in_batch(event(waiter)).await;
        } else {
            self.inbox.send(event(waiter)).await;
        }
        answer.await
    }

    /// Has the driver run `call`, which must be quick. It does not wait for that.
    pub fn tell_node(
        &self,
        call: impl FnOnce(&mut Node, Micros) + Send + 'static,
    ) -> impl Future<Output = ()> {
        self.inbox.send(DriverEvent::call(call))
    }

    /// Has the driver run `call`, which must be quick, and returns its result.
    pub async fn with_node<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Node, Micros) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.ask(|reply| DriverEvent::call(move |node, now| reply.send(Ok(call(node, now))))).await
    }

    /// The write that raises this member's NOSPACE alarm.
    pub fn no_space_alarm(&self) -> Write {
        Write::Alarm(AlarmRequest {
            action: alarm_action::ACTIVATE,
            member_id: self.identity.member_id,
            alarm: alarm::NO_SPACE,
        })
    }

    /// Makes a write of this member, which needs no permission.
    pub async fn write(&self, write: Write) -> Result<Outcome, Error> {
        let member = self.views.borrow().state.auth.member();
        self.write_as(write, member).await
    }

    /// Makes a write that is applied only if `caller` then has the permission.
    pub async fn write_as(&self, write: Write, caller: Option<Caller>) -> Result<Outcome, Error> {
        account::update(|served| {
            served.tally.bytes_written += write.encoded_len() as u64;
            if served.key.is_empty() {
                served.key = write.summary().1;
            }
        });
        self.request(|waiter| DriverEvent::Write(write, caller, waiter)).await
    }

    pub async fn query(&self, query: Query) -> Result<ReadResult, Error> {
        self.request(|waiter| DriverEvent::Query(query, waiter)).await
    }

    /// Waits until the view has every change of users or roles that was answered before this call.
    pub async fn confirm_users(&self) -> Result<(), Error> {
        self.request(DriverEvent::ReadUsers).await.map(drop)
    }

    /// A view that contains every write that was answered before this call.
    pub async fn linearizable(&self) -> Result<Arc<View>, Error> {
        self.request(DriverEvent::Read).await?;
        Ok(self.view())
    }

    /// Whether this member has a leader that may hold back commits (rule R75).
    pub fn may_lack_commits(&self) -> bool {
        let leader = self.views.borrow().leader;
        leader.is_some_and(|leader| leader != self.identity.me()) && !self.is_learner()
    }

    /// Waits until the view has every write that was answered before this call. It never fails,
    /// because a watch must work without a leader too.
    pub async fn catch_up(&self) {
        // A stream's account is counted only at its end, which may be in another report.
        self.catch_up_for(Payer::Member).await;
    }

    async fn catch_up_for(&self, payer: Payer) {
        let read = self.ask(|reply| DriverEvent::CatchUp(Waiter { reply, payer }));
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, read).await;
    }

    /// Catches up if the view lacks `revision`. A client may know it from another member, before
    /// this one hears of its commit (rule R75).
    pub async fn catch_up_with(&self, revision: i64) {
        if revision > self.view().state.keys.revision() {
            let account = account::current().as_ref().map(Arc::downgrade);
            let payer = account.map_or(Payer::Member, Payer::ImpatientCall);
            Box::pin(self.catch_up_for(payer)).await;
        }
    }

    /// Makes the driver look at the watchers, because a new one may need commits at once.
    pub fn on_new_watcher(&self) {
        // If the queue is full, the driver has a turn anyway.
        self.inbox.try_send(DriverEvent::call(|_, _| {}));
    }

    /// How long a request may wait.
    pub const fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Waits for a view that satisfies `test`, at most for the request timeout.
    pub async fn until(&self, test: impl Fn(&View) -> bool) -> Result<(), Error> {
        let mut views = self.views.clone();
        let waited =
            tokio::time::timeout(self.request_timeout, views.wait_for(|view| test(view))).await;
        match waited {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Error::Stopped),
            Err(_) => Err(Error::Timeout),
        }
    }

    /// Runs a read that may take long on a thread of its own.
    pub async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let was_behind_others = self.scans.available_permits() == 0;
        let asked_at = self.profiler.clock.now();
        let permit = self.scans.clone().acquire_owned().await;
        let wait = ScanWait { asked_at, admitted_at: self.profiler.clock.now(), was_behind_others };
        let view = self.view();
        let account = account::current();
        let scan = move || {
            // The thread keeps the permit, so a client that leaves cannot start more of them.
            let _permit = permit;
            match account {
                Some(account) => account.run_scan(wait, || read(&view.state)),
                None => read(&view.state),
            }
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

    /// The header of a response at the current revision.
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
