//! A client that watches a range, and checks that it gets each event once and in order.

use laconic_mvcc::Error;
use laconic_mvcc::api::{Event, WatchCreateRequest, WatchResponse};
use laconic_mvcc::state::Keys;
use laconic_mvcc::watch::{PollError, WatchIndex, Watchers};

use crate::model::Model;
use crate::model_users::covers;

pub struct Watch {
    /// The request that resumes the watch. Its start revision is the first one that the client has
    /// not seen.
    pub request: WatchCreateRequest,
    /// The open watch stream, with the host that serves it and that host's start count.
    pub stream: Option<((usize, u64), Watchers)>,
}

impl Watch {
    /// Reads all that `server` has, after resuming there if necessary. Returns the event count.
    pub fn read(
        &mut self,
        server: (usize, u64),
        index: &WatchIndex,
        keys: &Keys,
        model: &Model,
    ) -> u64 {
        let open = self.stream.take().filter(|(own, _)| *own == server);
        let (_, mut watchers) = open.unwrap_or_else(|| {
            let mut watchers = Watchers::new(index, usize::MAX, || ());
            assert!(!watchers.create(keys, self.request.clone()).canceled, "a watch is refused");
            (server, watchers)
        });
        index.advance(keys);
        watchers.request_progress(keys);
        let mut count = 0;
        loop {
            let mut polled = watchers.poll(keys);
            if matches!(polled, Err(PollError::Failed(Error::Repairing))) {
                // A value is being repaired, so the next read continues from here. If the repair
                // was needless, the check at that member fails the run.
                self.stream = Some((server, watchers));
                return count;
            }
            let Some(response) = polled.as_mut().expect("no value is lost").pop() else { break };
            if response.canceled {
                assert!(self.request.start_revision < keys.compacted(), "a watch is cancelled");
                assert_eq!(response.compact_revision, keys.compacted(), "a watch cannot resume");
                self.request.start_revision = response.compact_revision;
                return count;
            }
            count += response.events.len() as u64;
            self.check(response, keys.compacted(), model);
        }
        assert!(self.request.start_revision > keys.revision(), "a watch stays behind");
        self.stream = Some((server, watchers));
        count
    }

    fn check(&mut self, response: WatchResponse, compacted: i64, model: &Model) {
        let WatchCreateRequest { key, range_end, start_revision: first, .. } = &mut self.request;
        let last = response.header.unwrap_or_default().revision;
        let mut events = Vec::from_iter(response.events.iter().map(|event| (**event).clone()));
        let place = |event: &Event| {
            event.kv.as_ref().map(|kv| (kv.mod_revision, kv.key.clone())).unwrap_or_default()
        };
        let is_ordered = last + 1 >= *first && events.is_sorted_by_key(|event| place(event).0);
        assert!(is_ordered, "a watch goes back");
        events.sort_by_key(place);
        let all = (*first..=last).flat_map(|revision| model.events(revision));
        let mut expected =
            Vec::from_iter(all.filter(|event| covers(&place(event).1, key, range_end)));
        for (expected, event) in expected.iter_mut().zip(&events) {
            // A compaction may have dropped the previous version.
            if event.prev_kv.is_none() && place(event).0 <= compacted {
                expected.prev_kv = None;
            }
        }
        assert_eq!(events, expected, "a watch gets the wrong events");
        *first = last + 1;
    }
}
