//! Lets reads of other keys pass a long deletion (rule R64).

use std::sync::Arc;

use laconic_raft::Micros;
use laconic_records::AnswerKind;

use super::parts::{Action, Node, RequestId};
use crate::api::Request;
use crate::preview::Preview;

/// A preview applies entries a second time, so it starts only when a job has taken this long.
const PREVIEW_AFTER: Micros = Micros::from_millis(2);

impl Node {
    /// Starts a linearizable read for `request`. It ends with an [`Action::Read`] or an
    /// [`Action::ReadAhead`].
    pub fn read_keys(&mut self, now: Micros, request: Arc<Request>) -> RequestId {
        let id = self.read(now, None);
        if let Some(pending) = self.requests.pending.get_mut(&id) {
            pending.keys = Some(request);
        }
        id
    }

    pub(super) fn preview_deadline(&self) -> Micros {
        let may_start = self.applying.is_busy && self.applying.preview.is_none();
        let is_wanted = may_start && !self.requests.answered.is_empty();
        if is_wanted { self.applying.since + PREVIEW_AFTER } else { Micros::NEVER }
    }

    pub(super) fn finish_reads_ahead(&mut self) {
        let after = |index| self.raft.log().range(index + 1, self.raft.commit());
        if self.now >= self.preview_deadline() {
            let preview = Preview::new(self.state.clone(), &after(self.state.index));
            self.applying.preview = Some(preview);
        }
        let (Some(preview), requests) = (&mut self.applying.preview, &self.requests) else {
            return;
        };
        if let Some(index) = preview.goes_on_after().filter(|_| !requests.answered.is_empty()) {
            preview.advance(&after(index));
        }
        let reached = requests.answered.range(..=(preview.index(), RequestId::MAX));
        let passing = reached.filter_map(|(&(index, id), _)| {
            let state = preview.state_for(requests.pending.get(&id)?.keys.as_ref()?)?;
            Some((index, id, Box::new(state.clone())))
        });
        for (index, id, state) in Vec::from_iter(passing) {
            self.requests.answered.remove(&(index, id));
            if let Some((_, timeline)) = self.finish(id, AnswerKind::Ok, 0) {
                self.actions.push(Action::ReadAhead(id, state, timeline));
            }
        }
    }
}
