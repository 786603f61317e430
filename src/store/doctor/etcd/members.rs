//! Finds members of etcd whose data differ, that stay behind, or whose clocks drift.

use std::collections::BTreeMap;

use laconic_history::{Divergence, Etcd, Event, MemberHistory, Period, ResourceKind};
use laconic_raft::Micros;
use laconic_util::words::count;

use crate::model::advice::Advice;
use crate::model::context::{Context, MAX_INCIDENT_GAP};
use crate::model::kind::Kind;
use crate::model::phrases::{list, time};
use crate::model::suspect::{Occurrence, Severity, Suspect, span};
use crate::model::thresholds::{BACKLOG_ENTRIES, BACKLOG_SECONDS};

/// etcd gives up on a probe after this time.
const LONGEST_PROBE_US: u64 = 5_000_000;

/// The steps for members whose data differ. `odd` is the one that differs from all others.
pub fn divergence_advice(context: &Context, odd: Option<u8>) -> Advice {
    let compare = "Compare the members with `etcdctl endpoint hashkv --cluster`.";
    let Some((rank, peer)) = context.peers().find(|(rank, _)| Some(*rank) == odd) else {
        return Advice::from([
            compare,
            "Save a snapshot of each member. Then replace the members that differ from the \
             majority, each with an empty data directory.",
            "If the alarm CORRUPT is active, end it with `etcdctl alarm disarm`.",
        ]);
    };
    let name = context.name(rank);
    Advice::from([
        format!("Take {name} out of the clients' endpoints."),
        format!("{compare} Keep a copy of the data directory of {name}."),
        format!(
            "If the others agree and are a majority, run `etcdctl member remove {:x}`. If the \
             alarm CORRUPT is active, end it with `etcdctl alarm disarm`.",
            peer.id
        ),
        format!("Add {name} again, with an empty data directory."),
    ])
}

fn divergence(context: &Context, etcd: &Etcd) -> Option<Suspect> {
    let Divergence { rank, other, revisions, samples } = *etcd.diverged.first()?;
    let is_in_all =
        |it: &u8| etcd.diverged.iter().all(|pair| pair.rank == *it || pair.other == *it);
    let odd = [rank, other].into_iter().find(is_in_all).filter(|_| etcd.diverged.len() > 1);
    let ranks = odd.map_or(vec![rank, other], |odd| vec![odd]);
    let names = Vec::from_iter(ranks.iter().map(|rank| context.name(*rank)));
    let mut suspect = Suspect::warning(Kind::CorruptCluster, names, etcd.sampled?);
    suspect.members = ranks;
    suspect.severity = Some(Severity::Hurt);
    suspect.subject = "divergence".to_owned();
    suspect.impact = "What a client reads depends on the member that it asks.".into();
    suspect.description = format!(
        "The members have diverged. In {samples} samples, {} had applied all entries that {} had, \
         and still had a lower revision: last {} against {}.",
        context.name(rank),
        context.name(other),
        revisions.0,
        revisions.1,
    );
    suspect.advice = divergence_advice(context, odd);
    Some(suspect)
}

/// The suspect for a member that stays far behind. If one of the `suspects` is already about that
/// member, the backlog is added to that suspect instead.
fn backlog(context: &Context, member: &MemberHistory, suspects: &mut [Suspect]) -> Option<Suspect> {
    let levels = context.history_until_end(member).iter().rev();
    let levels = levels
        .map_while(|slice| Some((slice.period, slice.levels.get(&ResourceKind::Backlog)?.value)));
    let behind = Vec::from_iter(levels.take_while(|(_, entries)| *entries >= BACKLOG_ENTRIES));
    let ((_, last), (_, first)) = (behind.first()?, behind.last()?);
    let period = span(behind.iter().map(|(period, _)| *period));
    if period.seconds() < BACKLOG_SECONDS || last < first {
        return None;
    }
    let (rank, name) = (member.state.rank, member.state.name());
    let words =
        format!("{name} is {} entries behind the others, and does not catch up.", count(*last));
    if let Some(cause) =
        suspects.iter_mut().find(|it| it.members.contains(&rank) && it.severity.is_some())
    {
        cause.add_sentence(&words);
        return None;
    }
    let mut suspect = Suspect::warning(Kind::LaggingMember, name.clone(), period);
    suspect.members = vec![rank];
    suspect.description = words;
    suspect.advice = Advice::from([
        format!(
            "Take {name} out of the clients' endpoints, and write less until it has caught up."
        ),
        format!("Look in the log of {name} for snapshots that fail."),
    ]);
    Some(suspect)
}

fn clock_drift(context: &Context, etcd: &Etcd) -> Option<Suspect> {
    let mut pairs = BTreeMap::<(u8, u8), u64>::new();
    let mut occurrences = Vec::new();
    for member in context.members() {
        let rank = member.state.rank;
        for (at, event) in member.during(context.period).iter().flat_map(|slice| &slice.events) {
            if let Event::ClockDrift { other, drift_us } = *event {
                pairs.insert((rank.min(other), rank.max(other)), drift_us);
                // Let each warning cover the 30 seconds until etcd repeats it.
                occurrences.push(Occurrence::of(
                    Period::new(*at, *at + MAX_INCIDENT_GAP).widened(Micros(0), MAX_INCIDENT_GAP),
                ));
            }
        }
    }
    let (&(one, other), &drift_us) = pairs.first_key_value()?;
    let is_in_all = |rank: &u8| pairs.keys().all(|(a, b)| a == rank || b == rank);
    let ranks = Vec::from_iter([one, other].into_iter().filter(is_in_all));
    let names = Vec::from_iter(ranks.iter().map(|it| context.name(*it)));
    let mut suspect = Suspect::new(Kind::ClockSkew, names, occurrences);
    // etcd also warns of clock drift after a single late probe, so one or two warnings of a small
    // drift prove nothing.
    let is_certain =
        suspect.occurrences.len() > 2 || drift_us > LONGEST_PROBE_US || etcd.is_inconclusive;
    suspect.severity = Some(if is_certain { Severity::Warning } else { Severity::Note });
    suspect.description = format!(
        "The clocks of {} differ by {}. Certificates and tokens depend on them.",
        list([one, other].map(|rank| context.name(rank))),
        time(drift_us),
    );
    suspect.advice = "Check the time service of those machines with `timedatectl`.".into();
    suspect.members = ranks;
    Some(suspect)
}

pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    let mut found =
        Vec::from_iter(context.members().filter_map(|it| backlog(context, it, suspects)));
    found.extend(divergence(context, etcd).filter(|it| it.was_seen_in(context.period)));
    found.extend(clock_drift(context, etcd));
    suspects.extend(found);
}
