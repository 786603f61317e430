//! Finds the members that still run on the open files of a deleted folder (rule R89).

use laconic_history::{MemberHistory, Period};

use crate::context::Context;
use crate::kind::Kind;
use crate::suspect::{Occurrence, Resource, Severity, Suspect};

/// The time within `period` in which the member with this `rank` had no folder.
fn time_without_folder(context: &Context, rank: u8, period: Period) -> Option<Period> {
    let slices = context.during(rank, period).iter().filter(|slice| slice.disk.lacks_folder > 0);
    slices.map(|slice| slice.period).reduce(Period::joined)
}

/// Whether the cluster could commit nothing while a member had no folder in `period`.
fn has_stopped_writes(context: &Context, period: Period) -> bool {
    // The doctor may have heard from only one member, but that member knows if there is no leader.
    let is_current = context.is_now() && period.overlaps(context.end());
    if is_current && context.members().all(|member| member.state.is_leaderless) {
        return true;
    }

    let voters = context.peers().filter(|(_, peer)| !peer.is_learner);
    let lost = voters.filter_map(|(rank, _)| time_without_folder(context, rank, period));
    lost.count() > context.spare_voters()
}

/// The suspect for `member`, if it has lost its folder.
pub fn lost_folder(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let rank = member.state.rank;
    let period = time_without_folder(context, rank, context.period)?;

    // Like a disk that never answers, the loss explains failed requests and a missing leader.
    let outage = vec![Occurrence::of_outage(period)];
    let mut suspect = Suspect::new(Kind::LostFolder, member.state.name(), outage);
    suspect.members = vec![rank];
    suspect.resource = Resource::Disk(rank);
    suspect.severity = Some(Severity::Warning);
    suspect.words = format!(
        "The data folder of {} was deleted or moved, so the member takes no writes, and loses its \
         data when it stops.",
        suspect.culprit
    );
    suspect.advice = "If the folder was moved, move it back. Otherwise stop no member, and run \
                      `etcdctl snapshot save backup.db` now. Then replace that member, or restore \
                      all as in docs/guides/back-up-and-recover.md."
        .into();

    if has_stopped_writes(context, period) {
        suspect.severity = Some(Severity::Hurt);
        suspect.harm = "No client could write.".into();
    }
    Some(suspect)
}
