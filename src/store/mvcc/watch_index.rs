//! Finds the watchers that a change concerns, so that the others cost nothing (rule R62).
//!
//! A watcher sets a *trigger* for its range. The first change in that range fires the trigger and
//! removes it. The stream sets the next one when its client has room, and reads the events from
//! the history. So a watcher costs the index one step for each response, however many changes that
//! response has, and nothing while its client does not read.
//!
//! Streams only leave their triggers in an inbox. They never wait for [`WatchIndex::advance`],
//! which takes long after a large deletion.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use laconic_util::lock::locked;

use crate::api::Bytes;
use crate::key_range::KeyRange;
use crate::state::{Keys, Revision};
use crate::topics::{TopicCounts, TopicRegistration, Topics};
use crate::watch_cache::EventCache;
use crate::watch_keys::KeyBudget;
use crate::watch_ranges::RangeMap;

/// The most changes, new triggers and fired triggers that count as little work, each.
const MAX_QUICK_ADVANCE_STEPS: usize = 128;

/// A number that identifies a trigger within its watch index.
pub(crate) type TriggerId = u64;

/// A trigger that has fired.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FiredTrigger {
    /// The ID of the trigger's watcher.
    pub id: i64,
    pub serial: TriggerId,
    /// A lower bound on the revision of the first change in the trigger's range.
    pub first_revision: Revision,
}

/// Receives the fired triggers of one watch stream.
pub(crate) struct Listener {
    fired_triggers: Mutex<Vec<FiredTrigger>>,
    wake: Box<dyn Fn() + Send + Sync>,
}

impl Listener {
    pub fn new(wake: impl Fn() + Send + Sync + 'static) -> Arc<Listener> {
        Arc::new(Listener { fired_triggers: Mutex::default(), wake: Box::new(wake) })
    }

    /// Takes the triggers that have fired since the last call.
    pub fn take_fired_triggers(&self) -> Vec<FiredTrigger> {
        std::mem::take(&mut locked(&self.fired_triggers))
    }
}

/// The watcher that is notified when a trigger fires.
struct TriggerOwner {
    listener: Arc<Listener>,
    id: i64,
}

/// A watcher's handle for its trigger, which fires once at the next change in the watched range.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trigger {
    pub serial: TriggerId,
    /// The trigger fires for the changes after this revision. The owner must look for earlier ones
    /// itself.
    pub after_revision: Revision,
}

enum TriggerChange {
    Set(Arc<KeyRange>, TriggerOwner),
    Remove(Arc<KeyRange>),
}

/// The state that the watch streams and the index share. Its lock is held only briefly.
#[derive(Default)]
struct Inbox {
    trigger_changes: BTreeMap<TriggerId, TriggerChange>,
    last_serial: TriggerId,
    /// The index has taken the new and removed triggers for all changes up to this revision.
    claimed_through: Revision,
    /// The index has fired the triggers for all changes up to this revision.
    fired_through: Revision,
    /// The latest revision that has fired a trigger.
    last_woken_revision: Revision,
    /// The streams to wake when `fired_through` grows.
    waiting_listeners: Vec<Arc<Listener>>,
}

/// The triggers that are set. Those with the same range share one entry.
#[derive(Default)]
struct Triggers {
    ranges: RangeMap<BTreeMap<TriggerId, TriggerOwner>>,
    /// The streams with newly fired triggers. They are woken when all triggers of a revision have
    /// fired.
    listeners_to_wake: Vec<Arc<Listener>>,
    /// The latest revision that has fired a trigger.
    last_woken_revision: Revision,
    steps: u64,
}

#[derive(Default)]
struct Shared {
    inbox: Mutex<Inbox>,
    triggers: Mutex<Triggers>,
    event_cache: EventCache,
    key_budget: KeyBudget,
    topic_counts: TopicCounts,
}

/// The summary of a member's watchers and subscriptions that its node needs for commit notices.
#[derive(Clone, Debug)]
pub struct WatchInterest {
    /// The hashed key prefixes that are watched.
    pub topics: Arc<Topics>,
    /// The latest revision that has woken a watcher.
    pub last_woken_revision: Revision,
}

/// The triggers of all streams of one member. Clones share them.
#[derive(Clone, Default)]
pub struct WatchIndex(Arc<Shared>);

impl WatchIndex {
    pub(crate) fn event_cache(&self) -> &EventCache {
        &self.0.event_cache
    }

    pub(crate) fn key_budget(&self) -> &KeyBudget {
        &self.0.key_budget
    }

    pub(crate) fn topic_counts(&self) -> &TopicCounts {
        &self.0.topic_counts
    }

    /// The watchers as they are now. This never waits for [`WatchIndex::advance`].
    pub fn interest(&self) -> WatchInterest {
        let woken_at = locked(&self.0.inbox).last_woken_revision;
        WatchInterest { topics: self.0.topic_counts.topics(), last_woken_revision: woken_at }
    }

    /// Wakes the streams that have events in the new revisions of `keys`. They get no event of a
    /// revision before this call. An older view changes nothing.
    pub fn advance(&self, keys: &Keys) {
        let mut triggers = locked(&self.0.triggers);
        let Some(first) = self.claim_new_revisions(&mut triggers, keys) else { return };
        triggers.fire_for(keys, first);
        self.finish(&mut triggers, keys);
    }

    /// Does what [`WatchIndex::advance`] does, if that needs no wait and takes little time. Returns
    /// whether it did.
    pub fn advance_if_quick(&self, keys: &Keys) -> bool {
        let Ok(mut triggers) = self.0.triggers.try_lock() else { return false };
        let inbox = locked(&self.0.inbox);
        let has_much_mail = inbox.trigger_changes.len() > MAX_QUICK_ADVANCE_STEPS
            || inbox.waiting_listeners.len() > MAX_QUICK_ADVANCE_STEPS;
        drop(inbox);
        if has_much_mail {
            return false;
        }
        let Some(first) = self.claim_new_revisions(&mut triggers, keys) else { return true };
        let Some(found) = triggers.find_if_quick(keys, first) else { return false };
        for (range, revision) in found {
            triggers.fire_triggers(&range, revision);
        }
        self.finish(&mut triggers, keys);
        true
    }

    /// Takes the streams' new and removed triggers before the changes in `keys` are processed.
    /// Returns the first new revision, if there is one.
    fn claim_new_revisions(&self, triggers: &mut Triggers, keys: &Keys) -> Option<Revision> {
        let mut inbox = locked(&self.0.inbox);
        let first = inbox.fired_through + 1;
        if first > keys.revision() {
            return None;
        }
        inbox.claimed_through = inbox.claimed_through.max(keys.revision());
        let edits = std::mem::take(&mut inbox.trigger_changes);
        drop(inbox);
        for (serial, edit) in edits {
            triggers.edit(serial, edit);
        }
        Some(first)
    }

    fn finish(&self, triggers: &mut Triggers, keys: &Keys) {
        let mut inbox = locked(&self.0.inbox);
        inbox.fired_through = keys.revision();
        inbox.last_woken_revision = triggers.last_woken_revision;
        let waiting = std::mem::take(&mut inbox.waiting_listeners);
        drop(inbox);
        for listener in std::mem::take(&mut triggers.listeners_to_wake).into_iter().chain(waiting) {
            (listener.wake)();
        }
    }

    /// How many changes the index has looked up, and how many triggers it has fired. It waits for
    /// [`WatchIndex::advance`].
    pub fn steps(&self) -> u64 {
        locked(&self.0.triggers).steps
    }

    /// Calls `wake` when a key in the range changes. [`Subscription::take`] lets it do so again.
    pub fn subscribe(
        &self,
        start: &Bytes,
        end: &Bytes,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> Subscription {
        let listener = Listener::new(wake);
        let range = Arc::new(KeyRange::new(start, end));
        let trigger = self.set(&listener, SUBSCRIPTION_WATCH_ID, &range);
        let _topic_registration = self.0.topic_counts.add(&range);
        Subscription { index: self.clone(), listener, range, trigger, _topic_registration }
    }

    /// The triggers have fired for all changes up to this revision.
    pub(crate) fn fired_through(&self) -> Revision {
        locked(&self.0.inbox).fired_through
    }

    /// Wakes `listener` as soon as [`WatchIndex::fired_through`] exceeds `revision`.
    pub(crate) fn wake_after(&self, revision: Revision, listener: &Arc<Listener>) {
        let mut inbox = locked(&self.0.inbox);
        if inbox.fired_through > revision {
            (listener.wake)();
        } else {
            inbox.waiting_listeners.push(listener.clone());
        }
    }

    /// Sets a trigger for the watcher `id` of `listener`.
    pub(crate) fn set(&self, listener: &Arc<Listener>, id: i64, range: &Arc<KeyRange>) -> Trigger {
        let edit =
            TriggerChange::Set(range.clone(), TriggerOwner { listener: listener.clone(), id });
        let mut inbox = locked(&self.0.inbox);
        inbox.last_serial += 1;
        let serial = inbox.last_serial;
        inbox.trigger_changes.insert(serial, edit);
        Trigger { serial, after_revision: inbox.claimed_through }
    }

    /// Removes a trigger, which may have fired already.
    pub(crate) fn remove(&self, trigger: Trigger, range: &Arc<KeyRange>) {
        let mut inbox = locked(&self.0.inbox);
        let was_still_here = inbox.trigger_changes.remove(&trigger.serial).is_some();
        if !was_still_here {
            inbox.trigger_changes.insert(trigger.serial, TriggerChange::Remove(range.clone()));
        }
    }
}

/// The ID of a subscription, which is the only watcher of its listener.
const SUBSCRIPTION_WATCH_ID: i64 = 0;

/// An internal watcher that is only woken by changes, and gets no events.
pub struct Subscription {
    index: WatchIndex,
    listener: Arc<Listener>,
    range: Arc<KeyRange>,
    trigger: Trigger,
    _topic_registration: TopicRegistration,
}

impl Subscription {
    /// The first revision that may have changed the subscribed range, if there is one. The caller
    /// must then read the latest state, because only later changes wake it again.
    pub fn take(&mut self) -> Option<Revision> {
        let hit = self.listener.take_fired_triggers().pop()?;
        self.trigger = self.index.set(&self.listener, SUBSCRIPTION_WATCH_ID, &self.range);
        Some(hit.first_revision)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.index.remove(self.trigger, &self.range);
    }
}

impl Triggers {
    fn edit(&mut self, serial: TriggerId, edit: TriggerChange) {
        match edit {
            TriggerChange::Set(range, owner) => {
                self.ranges.entry(range).insert(serial, owner);
            }
            TriggerChange::Remove(range) => {
                let owners = self.ranges.entry(range.clone());
                owners.remove(&serial);
                if owners.is_empty() {
                    self.ranges.remove(&range);
                }
            }
        }
    }

    fn fire_triggers(&mut self, range: &Arc<KeyRange>, first_revision: Revision) {
        for (serial, TriggerOwner { listener, id }) in self.ranges.remove(range).unwrap_or_default()
        {
            self.steps += 1;
            self.last_woken_revision = self.last_woken_revision.max(first_revision);
            locked(&listener.fired_triggers).push(FiredTrigger { id, serial, first_revision });
            let is_listed =
                self.listeners_to_wake.last().is_some_and(|last| Arc::ptr_eq(last, &listener));
            if !is_listed {
                self.listeners_to_wake.push(listener);
            }
        }
    }

    /// Fires the triggers for the changes from the revision `first` on.
    fn fire_for(&mut self, keys: &Keys, first: Revision) {
        if first < keys.history_from() {
            // A snapshot has skipped changes, and any watcher may have missed one.
            for range in self.ranges.ranges() {
                self.fire_triggers(&range, first);
            }
        }
        for change in keys.history(first) {
            if self.ranges.is_empty() {
                break;
            }
            self.steps += 1;
            let around = self.ranges.ranges_containing(change.new.key());
            for range in Vec::from_iter(around.map(|(range, _)| range.clone())) {
                self.fire_triggers(&range, change.revision());
            }
        }
    }

    /// The ranges that [`Triggers::fire_for`] would fire, each with its revision. `None` if there
    /// are many changes or many triggers.
    fn find_if_quick(
        &self,
        keys: &Keys,
        first: Revision,
    ) -> Option<Vec<(Arc<KeyRange>, Revision)>> {
        let mut found = Vec::<(Arc<KeyRange>, Revision)>::new();
        if self.ranges.is_empty() {
            return Some(found);
        }
        if first < keys.history_from() || keys.changes_since(first) > MAX_QUICK_ADVANCE_STEPS {
            return None;
        }
        let mut fired = 0;
        for change in keys.history(first) {
            for (range, owners) in self.ranges.ranges_containing(change.new.key()) {
                if found.iter().any(|(earlier, _)| Arc::ptr_eq(earlier, range)) {
                    continue;
                }
                fired += owners.len();
                if fired > MAX_QUICK_ADVANCE_STEPS {
                    return None;
                }
                found.push((range.clone(), change.revision()));
            }
        }
        Some(found)
    }
}
