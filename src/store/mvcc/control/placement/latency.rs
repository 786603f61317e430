//! Estimates how long the requests at each member would take under a given leader.

use std::collections::BTreeMap;

use laconic_raft::{Member, Micros};

use super::clients::RequestKind;
use crate::frame::{LatencyGain, SurveyReport};

/// An early commit (rule R93) can make a follower wait for an fsync, so it must save this much time
/// beyond that fsync.
const MIN_SAVING: Micros = Micros::from_millis(5);
/// The smallest latency gain that is worth a leadership transfer.
pub const MIN_GAIN: Micros = Micros::from_millis(5);
/// A latency increase of at most a tenth plus this time is negligible.
const NEGLIGIBLE_LOSS: Micros = Micros::from_millis(2);
/// Reported times are capped at this value, so that no sum overflows.
const MAX_REPORTED_TIME: Micros = Micros::from_seconds(3_600);

/// The clients of one member that make one kind of request.
pub type ClientGroup = (Member, RequestKind);

/// The settings on which the path of a request depends.
#[derive(Clone, Copy, Debug)]
pub struct ProtocolOptions {
    pub has_read_lease: bool,
    pub has_early_commits: bool,
}

/// Whether a follower gains by committing early, if the round trip of its link and its syncs take
/// these times (rule R93).
pub fn is_early_commit_worthwhile(link: Micros, sync: Micros) -> bool {
    link >= sync + MIN_SAVING
}

/// The `followers` that form a quorum with their leader, if the leader takes those with the
/// shortest `time`.
fn quickest_quorum<T>(followers: &mut [T], time: impl FnMut(&T) -> Micros) -> &[T] {
    followers.sort_by_key(time);
    &followers[..followers.len().div_ceil(2)]
}

/// The time of a commit at a leader that needs `own_sync`, and whose followers need `trips` to
/// store an entry and to answer.
pub fn commit_time(own_sync: Micros, mut trips: Vec<Micros>) -> Option<Micros> {
    let slowest = quickest_quorum(&mut trips, |trip| *trip).last()?;
    Some(own_sync.max(*slowest))
}

impl SurveyReport {
    pub(super) fn round_trip(&self, to: Member) -> Option<Micros> {
        let time = self.round_trips_us.get(&to.0.into())?;
        Some(Micros(*time).min(MAX_REPORTED_TIME))
    }

    fn sync(&self) -> Micros {
        Micros(self.sync_us).min(MAX_REPORTED_TIME)
    }
}

/// The estimated request latency of each group of clients under one leader.
#[derive(Debug)]
pub struct LatencyEstimates(BTreeMap<ClientGroup, Micros>);

impl LatencyEstimates {
    /// Estimates the latencies if `leader` leads. `reports` has all voters. Returns `None` if a
    /// round trip is missing.
    pub fn with_leader(
        leader: Member,
        reports: &BTreeMap<Member, SurveyReport>,
        protocol: ProtocolOptions,
    ) -> Option<LatencyEstimates> {
        let own = reports.get(&leader)?;
        let mut followers = Vec::new();
        for (member, report) in reports.iter().filter(|(member, _)| **member != leader) {
            followers.push((*member, own.round_trip(*member)?, report.sync()));
        }

        let trips_with_syncs = followers.iter().map(|(_, link, sync)| *link + *sync);
        let commit = commit_time(own.sync(), trips_with_syncs.collect())?;
        // A confirmation needs no sync, but goes to the followers that the leader has chosen for
        // their quick commits (rule R26).
        let quorum = quickest_quorum(&mut followers, |(_, link, sync)| *link + *sync);
        let round = quorum.iter().map(|(_, link, _)| *link).max()?;
        let confirmation = if protocol.has_read_lease { Micros(0) } else { round };
        let mut times = BTreeMap::from([
            ((leader, RequestKind::Read), confirmation),
            ((leader, RequestKind::Write), commit),
        ]);

        // With three voters, the leader and either follower form a quorum, which shortens a
        // follower's reads and writes (rules R48 and R93).
        let is_quorum_of_two = followers.len() == 2;
        let commits_early = is_quorum_of_two
            && protocol.has_early_commits
            && !protocol.has_read_lease
            && followers.iter().all(|(_, link, sync)| is_early_commit_worthwhile(*link, *sync));
        for (member, link, sync) in followers {
            let read = if is_quorum_of_two { Micros(0) } else { confirmation };
            let write = if commits_early { commit.min(sync.max(own.sync())) } else { commit };
            times.insert((member, RequestKind::Read), link + read);
            times.insert((member, RequestKind::Write), link + write);
        }
        Some(LatencyEstimates(times))
    }

    /// Lowers each time to that in `other`.
    pub fn keep_minimum(&mut self, other: &LatencyEstimates) {
        for (group, time) in &mut self.0 {
            *time = other.of(*group).min(*time);
        }
    }

    fn of(&self, group: ClientGroup) -> Micros {
        self.0.get(&group).copied().unwrap_or(MAX_REPORTED_TIME)
    }

    /// The mean time of these `requests`.
    fn mean(&self, requests: &BTreeMap<ClientGroup, u32>) -> Micros {
        let weighted = |(group, count): (&ClientGroup, &u32)| {
            u128::from(self.of(*group).0) * u128::from(*count)
        };
        let sum: u128 = requests.iter().map(weighted).sum();
        let count: u128 = requests.values().copied().map(u128::from).sum();
        Micros((sum / count.max(1)) as u64)
    }

    /// The latency gain if these estimates replace the estimates `before`. `None` unless the
    /// `requests` are clearly faster on average, and no group of clients is worse off.
    pub fn gain_over(
        &self,
        before: &LatencyEstimates,
        requests: &BTreeMap<ClientGroup, u32>,
    ) -> Option<LatencyGain> {
        let is_worse_off = |(group, count): (&ClientGroup, &u32)| {
            let time = before.of(*group);
            *count > 0 && self.of(*group) > time + Micros(time.0 / 10) + NEGLIGIBLE_LOSS
        };
        if requests.iter().any(is_worse_off) {
            return None;
        }

        let old = before.mean(requests);
        let new = self.mean(requests);
        let is_clearly_faster = 3 * new.0 <= 2 * old.0 && new + MIN_GAIN <= old;
        is_clearly_faster.then_some(LatencyGain { before_us: old.0, predicted_us: new.0 })
    }
}
