//! What the members that do not answer have reported before.
//!
//! Only a member has its own history, so the doctor knows nothing of an absent member.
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
    /// Forgets the members that are back or were removed.
    pub fn update(&mut self, earlier: Vec<MemberHistory>, fresh: &Evidence) {
        self.0.extend(earlier);
        self.0.retain(|member| {
            let rank = member.state.rank;
            fresh.member(rank).is_none() && fresh.absent.iter().any(|absent| absent.rank == rank)
        });
        // Otherwise a former leader's list of members would be trusted more than a present one.
        for member in &mut self.0 {
            member.state.is_leader = false;
        }
    }

    /// The `evidence` together with these histories.
    pub fn added_to<'a>(&self, evidence: &'a Evidence) -> Cow<'a, Evidence> {
        let mut all = Cow::Borrowed(evidence);
        if !self.0.is_empty() {
            all.to_mut().members.extend_from_slice(&self.0);
        }
        all
    }

    /// A sentence on the requests of these members in `period`, which the verdict lacks.
    pub fn requests_in(&self, period: Period) -> Option<String> {
        let sum = Slice::sum(self.0.iter().flat_map(|member| member.during(period)));
        (sum.all_requests() > 0).then(|| {
            format!(
                " The charts also have {} that the others had reported before: {} failed, and {} \
                 slow.",
                counted(sum.all_requests(), "request", "requests"),
                count(sum.failed_requests()),
                counted(sum.total.slow, "was", "were"),
            )
        })
    }
}
