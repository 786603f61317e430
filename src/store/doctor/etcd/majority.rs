//! Finds the times in which the logs show a member without a leader.

use std::collections::BTreeSet;

use laconic_history::{Etcd, Period, Remark};

use super::messages::{Effect, Row};
use super::procedures::Procedure;
use super::remarks::{during, goes_on, have_others_a_leader, period_of, quotation};
use crate::advice::Advice;
use crate::context::{Context, GAP};
use crate::kind::Kind;
use crate::phrases::list;
use crate::suspect::{Occurrence, Resource, Severity, Suspect, runs, span};

/// Whether `remark` shows more than an ordinary election.
fn is_outage(context: &Context, remark: &Remark) -> bool {
    let fits = |row: &Row| row.effect == Effect::Leaderless && remark.count >= row.min_lines;
    let has_lasted = remark.period.length() >= GAP && remark.count > 2;
    Row::of(remark).is_some_and(fits) && (has_lasted || goes_on(context, remark))
}

/// The members that none of the `stuck` ones is known to reach in `period`.
fn missing(context: &Context, stuck: &BTreeSet<u8>, period: Period) -> Vec<u8> {
    let links = context.sum(period).links;
    let others = context.peers().map(|(rank, _)| rank).filter(|rank| !stuck.contains(rank));
    let (down, rest): (Vec<_>, _) =
        others.partition(|rank| links.get(rank).is_some_and(|link| link.down_us > 0));
    if down.is_empty() { rest } else { down }
}

/// The suspect for the members that had no leader in one `run` of remarks.
fn outage(context: &Context, run: &[&Remark], causes: &[&Suspect]) -> Suspect {
    let last = run.iter().max_by_key(|it| (it.is_open, it.period.until)).expect("a run has one");
    let period = span(run.iter().map(|remark| period_of(context, remark)));
    let stuck = BTreeSet::from_iter(run.iter().map(|remark| remark.rank));
    let stuck_names = Vec::from_iter(stuck.iter().map(|rank| context.name(*rank)));
    let missing = missing(context, &stuck, period);
    let missing_names = Vec::from_iter(missing.iter().map(|rank| context.name(*rank)));

    let occurrences = vec![Occurrence::of_outage(period)];
    let mut suspect = Suspect::new(Kind::LostMajority, missing_names.clone(), occurrences);
    suspect.severity = Some(Severity::Hurt);
    suspect.resource = Resource::Links(stuck.iter().map(|rank| (*rank, *rank)).collect());
    suspect.harm = format!("{} could serve no write.", list(stuck_names.clone()));
    suspect.words =
        format!("{} reached no majority, and had no leader.", list(stuck_names.clone()));
    suspect.add(&quotation(context, last));
    let links = context.sum(period).links;
    for (rank, link) in links.iter().filter(|(_, link)| !link.error.is_empty()).take(2) {
        suspect.add(&format!("Calls to {} ended with: {}.", context.name(*rank), link.error));
    }

    let is_cut_off = last.is_open && have_others_a_leader(context, last);
    if is_cut_off {
        suspect.kind = Kind::Partition;
        suspect.culprit = stuck_names.into();
        suspect.add("The other members still had a leader.");
    }
    suspect.members = if is_cut_off { Vec::from_iter(stuck) } else { missing };

    // Nothing may be forced while the other members are known to exist.
    let network = "Check the peer URLs, and that no firewall blocks the peer ports.";
    let are_all_running = missing_names.is_empty() && context.peers().count() > 1;
    if let Some(cause) = causes.first() {
        suspect.advice =
            format!("Follow the steps for {}, which is the likely cause.", cause.kind).into();
    } else if !goes_on(context, last) {
        suspect.advice = "Look in the logs of the other members for why they were away.".into();
    } else if is_cut_off || are_all_running {
        suspect.advice = network.into();
    } else {
        let others =
            if missing_names.is_empty() { "the other members".into() } else { list(missing_names) };
        suspect.advice = Advice::from([
            format!("Start {others}. Each member must keep its own data folder."),
            format!("If they already run, they may have a majority of their own. {network}"),
        ]);
        suspect.advice.extend(&Procedure::Recover.advice(context, last.rank));
    }

    if goes_on(context, last) && context.etcd().is_some_and(|etcd| etcd.hides_recovery) {
        suspect.advice.first(
            "Check with `etcdctl endpoint health` that the outage goes on. Only lines of the level \
             info would show its end.",
        );
    }
    suspect
}

/// Adds these outages. They replace the suspects that show only a part of them.
pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    let remarks = during(context, etcd).filter(|remark| is_outage(context, remark));
    for run in runs(remarks, |remark| period_of(context, remark)) {
        let period = span(run.iter().map(|remark| period_of(context, remark)));
        let is_cause = |it: &&Suspect| {
            let is_barrier = match it.kind {
                Kind::PeerUnreachable => !it.subject.is_empty(),
                Kind::SplitCluster
                | Kind::CertificateExpired
                | Kind::DiskFull
                | Kind::FailedStart => true,
                kind => kind.family() == Kind::SlowLeaderDisk,
            };
            is_barrier && it.was_seen_in(Period::new(period.until.since(GAP), period.until))
        };
        let outage = outage(context, &run, &Vec::from_iter(suspects.iter().filter(is_cause)));

        // The samples know more about an outage that goes on.
        let is_sampled = |it: &Suspect| context.is_now() && it.was_seen_in(context.end());
        if suspects.iter().any(|it| it.kind == Kind::LostMajority && is_sampled(it)) {
            continue;
        }
        let parts = [
            Kind::MissingMember,
            Kind::LostMajority,
            Kind::Partition,
            Kind::Restart,
            Kind::Unknown,
        ];
        suspects
            .retain(|it| !parts.contains(&it.kind) || !it.was_seen_in(period) || is_sampled(it));
        suspects.push(outage);
    }
}
