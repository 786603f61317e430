//! How other threads reach the driver.

use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::{AlarmRequest, alarm, alarm_action};
use laconic_mvcc::command::{Caller, Write};
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::node::Node;
use laconic_mvcc::state::Outcome;
use laconic_mvcc::values::ValueFiles;
use laconic_raft::{Micros, Term};
use tokio::sync::{mpsc, watch};

use super::contact::Availability;
use super::events::{BilledTo, DriverEvent, Waiter};
use super::gate::AdmissionTicket;
use super::identity::Identity;
use super::inbox::Inbox;
use super::view::View;
use crate::reply::{self, Reply};
use crate::telemetry::account;

/// How long a watch request waits for a silent leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The driver's ends of a [`NodeHandle`]'s channels.
pub struct DriverChannels {
    pub events: mpsc::Receiver<DriverEvent>,
    pub views: watch::Sender<Arc<View>>,
}

/// Sends requests to a member's node, and shows its latest view.
pub struct NodeHandle {
    pub identity: Identity,
    pub inbox: Inbox<DriverEvent>,
    /// The node's state, as the driver thread has last published it.
    views: watch::Receiver<Arc<View>>,
    request_timeout: Duration,
}

impl NodeHandle {
    /// The handle of a member whose `node` has not run yet, and the other ends of its channels.
    pub fn new(
        identity: Identity,
        node: &Node,
        request_timeout: Duration,
    ) -> (Arc<NodeHandle>, DriverChannels) {
        let (inbox, events) = Inbox::new();
        let views = watch::Sender::new(Arc::new(View::first(node, identity.me())));
        let handle = NodeHandle { identity, inbox, views: views.subscribe(), request_timeout };
        (Arc::new(handle), DriverChannels { events, views })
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

    pub fn term(&self) -> Term {
        self.views.borrow().term
    }

    pub fn is_leader(&self) -> bool {
        self.views.borrow().leader == Some(self.identity.me())
    }

    pub fn is_learner(&self) -> bool {
        self.views.borrow().is_learner(self.identity.member_id)
    }

    /// Whether this member cannot serve, so that its clients must try another member (rule R72).
    pub fn cannot_serve(&self) -> bool {
        self.views.borrow().availability == Availability::CannotServe
    }

    pub fn is_auth_enabled(&self) -> bool {
        self.views.borrow().state.auth.is_enabled
    }

    pub fn has_users_or_roles(&self) -> bool {
        self.views.borrow().state.auth.is_used()
    }

    pub fn has_limits(&self) -> bool {
        !self.views.borrow().state.limits.all().is_empty()
    }

    /// Sends the driver an `event` that has a reply, and waits for the reply.
    pub async fn ask<T>(&self, event: impl FnOnce(Reply<T>) -> DriverEvent) -> Result<T, Error> {
        let (reply, answer) = reply::channel();
        self.inbox.send(event(reply)).await;
        answer.await
    }

    /// Sends the driver the request that `event` makes for the current call, and waits for its
    /// result.
    async fn request<T>(
        &self,
        ticket: Option<AdmissionTicket>,
        event: impl FnOnce(Waiter<T>) -> DriverEvent,
    ) -> Result<T, Error> {
        let (reply, answer) = reply::channel();
        let billed_to = account::current().map_or(BilledTo::Member, BilledTo::Call);
        let waiter = Waiter { reply, billed_to, ticket };

        if waiter.is_client() {
            self.inbox.send_in_batch(event(waiter)).await;
        } else {
            self.inbox.send(event(waiter)).await;
        }
        answer.await
    }

    /// Has the driver run `call`, which must be quick, without waiting for the call's end.
    pub fn post_to_node(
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
        let member = self.views.borrow().state.auth.internal_caller();
        self.write_as(write, member, None).await
    }

    /// Makes a write that is applied only if `caller` then has the permission.
    pub async fn write_as(
        &self,
        write: Write,
        caller: Option<Caller>,
        ticket: Option<AdmissionTicket>,
    ) -> Result<Outcome, Error> {
        account::update(|served| {
            served.tally.bytes_written += write.encoded_len() as u64;
            if served.key.is_empty() {
                served.key = write.summary().1;
            }
        });

        self.request(ticket, |waiter| DriverEvent::Write(write, caller, waiter)).await
    }

    pub async fn query(
        &self,
        query: Query,
        ticket: Option<AdmissionTicket>,
    ) -> Result<ReadResult, Error> {
        self.request(ticket, |waiter| DriverEvent::Query(query, waiter)).await
    }

    /// Waits until the view has every change of users or roles that was answered before this call.
    pub async fn confirm_users(&self) -> Result<(), Error> {
        self.request(None, DriverEvent::ReadUsers).await.map(drop)
    }

    /// A view that contains every write that was answered before this call.
    pub async fn linearizable(&self, ticket: Option<AdmissionTicket>) -> Result<Arc<View>, Error> {
        self.request(ticket, DriverEvent::Read).await?;
        Ok(self.view())
    }

    /// Whether another member may have served writes that the view lacks (rules R75 and R93).
    pub fn may_lack_commits(&self) -> bool {
        let view = self.view();
        view.early_commit_index > view.state.index || self.gets_late_notices()
    }

    /// Whether this member has a leader that may delay its commit notices (rule R75).
    fn gets_late_notices(&self) -> bool {
        let leader = self.views.borrow().leader;
        leader.is_some_and(|leader| leader != self.identity.me()) && !self.is_learner()
    }

    /// Waits until the view has every write that was answered before this call. It never fails,
    /// because a watch must work without a leader too.
    async fn catch_up(&self) {
        // Charge the read to the member and not to the watch stream. A stream's costs are counted
        // only when it ends, which may be in a later reporting period.
        self.catch_up_for(BilledTo::Member).await;
    }

    /// Catches up before a decision that an outdated state would get wrong (rule R83).
    pub async fn catch_up_if_behind(&self) {
        if self.gets_late_notices() {
            self.catch_up().await;
        } else {
            let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, self.apply_known_commits()).await;
        }
    }

    /// Waits until the view has the newest commit that this member knows of. Even a leader can be
    /// behind: a follower may apply a commit and answer its client first.
    async fn apply_known_commits(&self) -> Result<(), Error> {
        let newest = self.with_node(|node, _| node.highest_served_index()).await?;
        self.wait_for_view(|view| view.state.index >= newest).await
    }

    async fn catch_up_for(&self, billed_to: BilledTo) {
        let read =
            self.ask(|reply| DriverEvent::WatchRead(Waiter { reply, billed_to, ticket: None }));
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, read).await;
    }

    /// Catches up if the view lacks `revision`. A client may know it from another member, before
    /// this one hears of its commit (rule R75).
    pub async fn catch_up_with(&self, revision: i64) {
        if revision > self.view().state.keys.revision() {
            let account = account::current().as_ref().map(Arc::downgrade);
            let billed_to = account.map_or(BilledTo::Member, BilledTo::DetachedCall);
            Box::pin(self.catch_up_for(billed_to)).await;
        }
    }

    /// Makes the driver look at the watchers, because a new one may need commits at once.
    pub fn on_new_watcher(&self) {
        // Send an empty event to wake the driver. If its queue is full, the driver will run anyway.
        self.inbox.try_send(DriverEvent::call(|_, _| {}));
    }

    /// How long a request may wait.
    pub const fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Waits for a view that satisfies `test`, at most for the request timeout.
    pub async fn wait_for_view(&self, test: impl Fn(&View) -> bool) -> Result<(), Error> {
        let mut views = self.views.clone();
        let waited =
            tokio::time::timeout(self.request_timeout, views.wait_for(|view| test(view))).await;
        match waited {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Error::Stopped),
            Err(_) => Err(Error::Timeout),
        }
    }
}
