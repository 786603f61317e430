//! Decides when a follower tells its leader which key ranges (*topics*) its clients watch
//! (rule R75).

use std::sync::Arc;

use laconic_raft::{Index, Micros, Term};

use super::notices::LONGEST_NOTICE_DELAY;
use crate::topics::Topics;

/// A follower waits this long before it tells the leader that a key range is no longer watched. A
/// watch that comes and goes, like that of a lock, then costs few messages.
const UNSUBSCRIBE_DELAY: Micros = Micros::from_seconds(5);
/// While commit notices arrive, the watched key ranges are resent at this interval, because a full
/// queue can lose a frame.
const REFRESH_INTERVAL: Micros = Micros::from_seconds(60);
/// After a watch progress request, a follower with few commits asks for immediate notices of all
/// commits for this long.
const SUBSCRIBE_ALL_DURATION: Micros = Micros::from_seconds(30);
/// The messages that a watch progress request costs if it must ask the leader.
const MESSAGES_PER_PROGRESS_REQUEST: u64 = 2;

/// The key ranges that this member's clients watch, and those that its leader knows of.
#[derive(Debug, Default)]
pub struct Subscription {
    wanted_topics: Arc<Topics>,
    /// The watched ranges that were last sent to a leader, and that leader's term.
    sent_topics: Option<(Term, Arc<Topics>)>,
    sent_at: Micros,
    /// Since when the leader has known of ranges that are no longer watched.
    unused_topics_since: Option<Micros>,
    /// The time of the last progress request, and the commit index then.
    last_progress: Option<(Micros, Index)>,
    /// Until when the follower asks for every change, for the sake of further progress requests.
    wants_all_until: Micros,
}

impl Subscription {
    /// Sets the key ranges that this member's clients watch now.
    pub fn set_wanted(&mut self, now: Micros, topics: Arc<Topics>) {
        let wants_all = now < self.wants_all_until;
        self.wanted_topics = if wants_all { topics.with_everything().into() } else { topics };
    }

    /// Handles a client's request for a watch progress notification. If commits are rare, each gets
    /// its own commit notice anyway. Subscribing to immediate notices is then cheaper than asking
    /// the leader before each notification.
    pub fn on_progress_request(&mut self, now: Micros, commit: Index) {
        let Some((then, commit_then)) = self.last_progress.replace((now, commit)) else { return };
        let notices_anyway = now.since(then).0 / LONGEST_NOTICE_DELAY.0;
        let are_rare =
            commit.saturating_sub(commit_then) <= notices_anyway + MESSAGES_PER_PROGRESS_REQUEST;
        self.wants_all_until = if are_rare { now + SUBSCRIBE_ALL_DURATION } else { Micros(0) };
    }

    /// Whether the leader of `term` was asked to send every change at once.
    pub fn is_subscribed_to_all(&self, term: Term) -> bool {
        self.sent_in(term).is_some_and(|topics| topics.has_everything())
    }

    fn sent_in(&self, term: Term) -> Option<&Arc<Topics>> {
        let (sent_in, topics) = self.sent_topics.as_ref()?;
        (*sent_in == term).then_some(topics)
    }

    /// Schedules the watched ranges to be sent again, because the last message may have been lost.
    pub fn schedule_resend(&mut self) {
        self.sent_topics = None;
    }

    /// A commit notice has arrived.
    pub fn on_notice(&mut self, now: Micros) {
        if now >= self.sent_at + REFRESH_INTERVAL {
            self.schedule_resend();
        }
    }

    /// The watched ranges to send to the leader of `term` now, if any.
    pub fn take_topics_to_send(&mut self, now: Micros, term: Term) -> Option<Arc<Topics>> {
        let topics = match self.sent_in(term).cloned() {
            None => self.wanted_topics.clone(),
            Some(sent) if sent == self.wanted_topics => {
                self.unused_topics_since = None;
                return None;
            }
            Some(_)
                if self
                    .unused_topics_since
                    .take_if(|since| now >= *since + UNSUBSCRIBE_DELAY)
                    .is_some() =>
            {
                self.wanted_topics.clone()
            }
            Some(sent) => {
                self.unused_topics_since.get_or_insert(now);
                let both = sent.union(&self.wanted_topics);
                (both != *sent).then(|| Arc::new(both))?
            }
        };
        self.sent_topics = Some((term, topics.clone()));
        self.sent_at = now;
        Some(topics)
    }
}
