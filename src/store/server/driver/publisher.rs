//! Publishes the node's state to the other threads, as a series of immutable views.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use laconic_common::failure::CLOSED_FOR_MIGRATION_MESSAGE;
use laconic_history::Event;
use laconic_history::counts::member_name;
use laconic_mvcc::api::alarm;
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{Members, State};
use laconic_raft::Member;
use tokio::sync::watch;

use crate::member::contact::{Availability, LeaderContact};
use crate::member::events::LinkState;
use crate::member::subscribers::Subscribers;
use crate::member::view::View;
use crate::peers::Peers;
use crate::tasks;
use crate::telemetry::account::Profiler;

/// Freeing this many keys takes longer than handing them to another thread.
const MANY_KEYS: usize = 1_000;

/// The only writer of a member's view. The driver owns it.
pub struct ViewPublisher {
    views: watch::Sender<Arc<View>>,
    subscribers: Arc<Subscribers>,
    profiler: Arc<Profiler>,
    peers: Arc<Peers>,
    contact: LeaderContact,
    /// Wakes the thread that runs [`wake_streams`].
    wakeup: SyncSender<()>,
}

impl ViewPublisher {
    pub fn new(
        views: watch::Sender<Arc<View>>,
        subscribers: Arc<Subscribers>,
        profiler: Arc<Profiler>,
        peers: Arc<Peers>,
        contact: LeaderContact,
    ) -> ViewPublisher {
        let (wakeup, wakeups) = sync_channel(1);
        let own = subscribers.clone();
        let latest = views.subscribe();
        let first = views.borrow().clone();
        subscribers.watch_index.advance(&first.state.keys);
        subscribers.unauthenticated_limit.set_auth_enabled(first.state.auth.is_enabled);
        tasks::in_background(move || wake_streams(&own, &latest, first, &wakeups));
        ViewPublisher { views, subscribers, profiler, peers, contact, wakeup }
    }

    fn change(&self, change: impl FnOnce(&mut View)) {
        self.views.send_modify(|view| change(Arc::make_mut(view)));
    }

    fn wake(&self) {
        // If this fails, a wakeup is pending already, and the thread will see the new view.
        let _ = self.wakeup.try_send(());
    }

    pub fn set_ready(&mut self) {
        self.contact.on_written();
        self.change(|view| view.is_ready = true);
        self.wake();
    }

    /// Whether this member was ready and now cannot serve, so that its clients must try another
    /// member.
    pub fn redirects_clients(&self) -> bool {
        let view = self.views.borrow();
        view.is_ready && view.availability == Availability::CannotServe
    }

    pub fn set_link(&self, member: Member, state: LinkState) {
        self.change(|view| match state {
            LinkState::Open => {
                view.connected.insert(member);
                view.unreachable.remove(member);
            }
            LinkState::Closed => view.connected.remove(member),
            LinkState::Refused | LinkState::Unreachable => view.unreachable.insert(member),
        });
    }

    fn record_removals(&self, old: &Members, new: &Members) {
        for (rank, member) in old.current().filter(|(_, member)| new.find(member.id).is_err()) {
            let name = member_name(&member.name, member.id);
            self.profiler.record(Event::Removed { rank: rank.0, name });
        }
    }

    /// Publishes a new view if clients could see a difference, and wakes those that it concerns.
    pub fn publish(&mut self, node: &Node) {
        let old = self.views.borrow().clone();
        let state = node.state();
        let now = self.profiler.clock.now();
        let availability = self.contact.update(now, node, &*self.peers, old.connected);
        let leader = self.contact.leader(node);
        let has_same_leader =
            (old.term, old.leader, old.availability) == (node.raft().term(), leader, availability);
        // The applied index alone does not show every change, because a compaction proceeds in
        // steps without new log entries.
        let has_same_state = old.state.index == state.index
            && old.state.keys.history_from() == state.keys.history_from()
            && old.state.keys.generation() == state.keys.generation();
        if has_same_leader
            && has_same_state
            && old.early_commit_index == node.highest_early_commit_index()
        {
            return;
        }
        self.views.send_replace(Arc::new(View { leader, availability, ..old.updated(node) }));
        self.subscribers.unauthenticated_limit.set_auth_enabled(state.auth.is_enabled);

        let has_woken_watchers = self.subscribers.watch_index.advance_if_quick(&state.keys);
        let has_same_users = Arc::ptr_eq(&old.state.auth, &state.auth);
        if !has_woken_watchers || !has_same_leader || !has_same_users {
            self.wake();
        }
        if !Arc::ptr_eq(&old.state.members, &state.members) {
            self.peers.update_members(&state.members);
            self.profiler.update_members(&state.members);
            if old.is_ready {
                self.record_removals(&old.state.members, &state.members);
            }
        }
        log_new_alarms(&old.state, state);
        if old.is_ready {
            log_availability_change(old.availability, availability, node);
        }

        // The old view may hold the last reference to many replaced or deleted keys. Freeing them
        // takes long, so another thread does it.
        let was_rebuilt = old.state.keys.generation() != state.keys.generation();
        let has_lost_many = old.state.keys.count() > state.keys.count() + MANY_KEYS;
        if was_rebuilt || has_lost_many {
            tasks::in_background(move || drop(old));
        }
    }
}

/// Wakes the streams that the latest view concerns, at each of the `wakeups`. There may be
/// thousands, so the core's thread must not do it.
fn wake_streams(
    subscribers: &Subscribers,
    latest: &watch::Receiver<Arc<View>>,
    first: Arc<View>,
    wakeups: &Receiver<()>,
) {
    let service_of = |view: &View| (view.term, view.leader, view.availability, view.is_ready);
    let mut service = service_of(&first);
    // Keep the last seen users and roles, to detect changes. As their last owner, this thread also
    // bears the cost of freeing them.
    let mut auth = first.state.auth.clone();
    drop(first);
    while wakeups.recv().is_ok() {
        let view = latest.borrow().clone();
        if service != service_of(&view) || !Arc::ptr_eq(&auth, &view.state.auth) {
            service = service_of(&view);
            auth = view.state.auth.clone();
            subscribers.announce_rare_change();
        }
        subscribers.watch_index.advance(&view.state.keys);
    }
}

fn log_availability_change(old: Availability, new: Availability, node: &Node) {
    match (old, new) {
        (Availability::Available | Availability::LastSurvivor, Availability::CannotServe) => {
            let cause = if node.is_left_behind() {
                "this member cannot store what the others commit"
            } else {
                "no leader answers this member"
            };
            tracing::warn!("{cause}, so it sends its clients elsewhere");
        }
        (Availability::CannotServe, Availability::Available) => {
            tracing::info!("this member serves again")
        }
        _ => {}
    }
}

fn log_new_alarms(old: &State, new: &State) {
    match (old.alarms.is_closed(), new.alarms.is_closed()) {
        (false, true) => return tracing::warn!("{CLOSED_FOR_MIGRATION_MESSAGE}"),
        (true, false) => tracing::info!("the store is open again"),
        _ => {}
    }
    for (kind, text) in [
        (alarm::NO_SPACE, "NOSPACE: the quota is exceeded, or a disk is nearly full"),
        (alarm::CORRUPT, "CORRUPT: the members' states differ"),
    ] {
        if new.has_alarm(kind) && !old.has_alarm(kind) {
            tracing::error!("alarm {text}");
        }
    }
}
