//! What the members that do not answer have reported before.
//!
//! Only a member has its own history, so a new run of the doctor knows nothing of an absent one.
//! The console's verdict must equal the doctor's. But its charts keep what it has already fetched,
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

    /// For each member, a sentence on its requests in `period`, which the verdict lacks.
    pub fn requests_in(&self, period: Period) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(move |member| {
            let sum = Slice::sum(member.during(period));
            let words = format!(
                "Only the charts include the {} that {} had reported for this period: {} failed",
                counted(sum.all_requests(), "request", "requests"),
                member.state.name(),
                count(sum.failed_requests()),
            );
            (sum.all_requests() > 0).then_some(words)
        })
    }
}
