//! What the members had reported before they stopped answering.
//!
//! The doctor knows nothing of an absent member, or of the slices that a crash has lost.
//! The console's verdict must equal the doctor's. But the charts keep what the console has fetched,
//! because the time before an outage is what an operator looks at first.

use std::borrow::Cow;

use laconic_history::{Evidence, MemberHistory, Period, Slice};
use laconic_util::words::{count, counted};

/// The last known history of each member that has stopped answering.
#[derive(Default)]
pub struct AbsentHistories(Vec<MemberHistory>);

impl AbsentHistories {
    /// Keeps those of the `earlier` histories whose members are absent from the `fresh` evidence.
    /// Forgets the members that were removed, and the slices that a returned member still has.
    pub fn update(&mut self, earlier: Vec<MemberHistory>, fresh: &Evidence) {
        self.0.extend(earlier.into_iter().filter(|it| fresh.member(it.state.rank).is_none()));
        self.0.retain_mut(|kept| {
            // Otherwise a former leader's list of members would be trusted more than a present one.
            kept.state.is_leader = false;
            let Some(returned) = fresh.member(kept.state.rank) else {
                return fresh.absent.iter().any(|absent| absent.rank == kept.state.rank);
            };
            // The borders of a slice can move a little between two answers.
            kept.slices.retain(|slice| returned.during(slice.period.middle()).is_empty());
            !kept.slices.is_empty()
        });
    }

    /// The `evidence` together with these histories.
    pub fn added_to<'a>(&self, evidence: &'a Evidence) -> Cow<'a, Evidence> {
        let mut all = Cow::Borrowed(evidence);
        for kept in &self.0 {
            let members = &mut all.to_mut().members;
            if let Some(own) = members.iter_mut().find(|it| it.state.rank == kept.state.rank) {
                own.slices.extend_from_slice(&kept.slices);
                own.slices.sort_by_key(|slice| slice.period.from);
            } else {
                members.push(kept.clone());
            }
        }
        all
    }

    /// A sentence on the requests of these members in `period`, which the verdict lacks.
    pub fn requests_in(&self, period: Period) -> Option<String> {
        let sum = Slice::sum(self.0.iter().flat_map(|member| member.during(period)));
        (sum.all_requests() > 0).then(|| {
            format!(
                " The charts also have {} that members reported before an absence: {} failed, and \
                 {} slow.",
                counted(sum.all_requests(), "request", "requests"),
                count(sum.failed_requests()),
                counted(sum.total.slow, "was", "were"),
            )
        })
    }
}
