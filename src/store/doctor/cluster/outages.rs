//! Finds the times in which the whole cluster could not commit.

use std::collections::BTreeSet;

use laconic_history::{Etcd, Period, Slice};
use laconic_util::words::counted;

use crate::etcd::procedures::Procedure;
use crate::members::downtime::{rejection_of, was_running};
use crate::members::restarts::{failed_start, stalemate};
use crate::model::advice::Advice;
use crate::model::context::{Context, MAX_INCIDENT_GAP, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{list, time};
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect};

/// How to get a majority back without these `missing` voters. The others are `present`.
fn advice_for(context: &Context, missing: &[u8], present: &[u8]) -> Advice {
    let mut failures = missing.iter().filter_map(|it| failed_start(context, *it, context.period));
    if let Some((_, advice)) = failures.find_map(stalemate) {
        return advice.into();
    }
    let all = list(missing.iter().map(|rank| context.name(*rank)));
    let is_new = |rank: &u8| context.peers().any(|(it, peer)| it == *rank && peer.name.is_empty());
    if let [survivor] = present
        && missing.iter().all(is_new)
    {
        return Advice::from([
            format!(
                "Start {all} with an empty data directory and --initial-cluster-state=existing."
            ),
            format!(
                "If you have added that member by mistake, {}restart {} once with \
                 --force-new-cluster. No member can be removed without a majority.",
                context.by_product("", "copy the data directory, and "),
                context.name(*survivor)
            ),
        ]);
    }

    let mut advice =
        Advice::from(format!("Start {all} again. Each member must keep its own data directory."));
    match present.first() {
        Some(survivor) if context.etcd().is_some() => {
            advice.extend(&Procedure::Recover.advice(context, *survivor));
        }
        _ => advice.push_step(format!(
            "If those directories are lost for good, {}, and delete no directory.",
            context.by_product("follow docs/guides/back-up-and-recover.md", "restore a snapshot"),
        )),
    }
    advice
}

/// The suspect for a running cluster that has no leader now. If one of the `suspects` explains
/// that, the outage is added to that suspect instead.
fn current_outage(context: &Context, suspects: &mut [Suspect]) -> Option<Suspect> {
    let voters = context.peers().filter(|(_, peer)| !peer.is_learner).map(|(rank, _)| rank);
    let is_absent = |rank: &u8| context.evidence.absent.iter().any(|absent| absent.rank == *rank);
    let (missing, present): (Vec<u8>, Vec<u8>) = voters.partition(is_absent);
    let is_led = context.members().any(|member| !member.state.is_leaderless);
    if !context.is_now() || is_led {
        return None;
    }
    let names = |ranks: &[u8]| Vec::from_iter(ranks.iter().map(|it| context.name(*it)));
    let is_current = |it: &&Suspect| it.resource != Resource::None && it.was_seen_in(context.end());
    let causes = Vec::from_iter(suspects.iter().filter(is_current));
    let mut suspect = if present.len() <= missing.len() {
        let absences = causes.iter().filter(|it| it.members.iter().any(is_absent));
        let since = absences.map(|it| it.span().from).max().unwrap_or(context.end().from);
        let period = Period::new(since, context.period.until);
        let mut suspect = Suspect::warning(Kind::LostMajority, names(&missing), period);
        suspect.description = format!(
            "The majority is lost: {} of {} are missing, so nothing can be committed.",
            missing.len(),
            counted((missing.len() + present.len()) as u64, "voting member", "voting members"),
        );
        suspect.advice = advice_for(context, &missing, &present);
        for (_, remedy) in missing.iter().filter_map(|rank| rejection_of(context, *rank)) {
            suspect.advice.prepend_step(remedy);
        }
        suspect.members = missing;
        suspect
    } else if causes.is_empty() {
        let mut suspect = Suspect::warning(Kind::NoLeader, names(&present), context.end());
        suspect.description = "No member leads, although a majority is running.".into();
        suspect.advice = "If this lasts, check the network between their peer URLs.".into();
        suspect
    } else {
        // A missing member explains the lack of a leader better than a lasting distance does.
        let candidates = suspects.iter_mut().filter(|it| is_current(&&**it));
        let cause = candidates.max_by_key(|it| (it.severity, it.kind == Kind::MissingMember));
        cause?.add_sentence("No member leads, so nothing can be committed.");
        return None;
    };
    suspect.severity = Some(Severity::Hurt);
    Some(suspect)
}

/// Whether nothing was committed while the members with the ranks `down` seemed to be down. Logs
/// can lack members, their removals and their returns, so with logs a count of absent members is no
/// proof.
fn is_proven(context: &Context, suspects: &[Suspect], period: Period, down: &BTreeSet<u8>) -> bool {
    let is_logged = |etcd: &&Etcd| etcd.sampled.is_none_or(|sampled| !sampled.overlaps(period));
    let Some(etcd) = context.etcd().filter(is_logged) else { return true };

    let others = context.peers().map(|(rank, _)| rank).filter(|rank| !down.contains(rank));
    let witnesses = Vec::from_iter(others.filter(|rank| !context.during(*rank, period).is_empty()));
    let has_failed = |rank: &u8| {
        let own = |it: &Suspect| it.resource == Resource::Process(*rank) && it.was_seen_in(period);
        suspects.iter().any(|it| it.kind == Kind::Crash && own(it))
    };
    // A missing leader proves no outage if the reporting member stops too, or its log ends soon
    // after. That may be a planned shutdown of the whole cluster.
    let is_cut_short = period.overlaps(context.end()) && period.length() < MAX_INCIDENT_GAP;
    let had_no_leader = |rank: &u8| {
        let sum = Slice::sum(context.during(*rank, period));
        sum.standing.leaderless_us > 0 && was_running(context, *rank, period) && !is_cut_short
    };

    let is_shown = match witnesses[..] {
        [] => down.iter().all(has_failed),
        _ => witnesses.iter().all(had_no_leader),
    };
    etcd.are_members_known && is_shown
}

/// The times in which so many members were down at once that the others had no majority.
fn past_outages(context: &Context, suspects: &[Suspect]) -> Option<Suspect> {
    let is_voter = |rank: u8| context.peers().any(|(it, peer)| it == rank && !peer.is_learner);
    let mut absences = Vec::new();
    // Ignore a start at the very beginning of an etcd log. The log does not show that the member
    // was down before it.
    let begins_log = |it: &&Suspect| {
        context.etcd().is_some() && it.kind == Kind::Restart && it.has_unknown_start
    };
    for suspect in suspects.iter().filter(|it| !begins_log(it)) {
        let Resource::Process(rank) = suspect.resource else { continue };
        let own = suspect.occurrences.iter().filter(|it| it.delay == Occurrence::UNBOUNDED_DELAY);
        absences.extend(own.filter(|_| is_voter(rank)).map(|it| (rank, it.period)));
    }
    // Each outage begins when a member goes down, and ends when one of those that are down is back.
    let outages = absences.iter().filter_map(|(_, Period { from, .. })| {
        let mut down = absences.clone();
        down.retain(|(_, period)| (period.from..period.until).contains(from));
        let ranks = BTreeSet::from_iter(down.iter().map(|(rank, _)| *rank));
        let period = Period::new(*from, down.iter().map(|(_, period)| period.until).min()?);
        let is_past = period.until + SECOND < context.period.until || !context.reaches_the_end();
        // With only etcd's logs, count an outage even if it has not ended. No running member is
        // there to report it as a current one.
        let is_logged = context.etcd().is_some() && !context.is_now();
        let counts = (is_past || is_logged) && period.overlaps(context.period);
        let is_majority = ranks.len() > context.spare_voters().max(1);
        let is_lost = is_majority && counts && is_proven(context, suspects, period, &ranks);
        is_lost.then_some((period, ranks))
    });
    let (period, _) = outages.max_by_key(|(period, ranks)| (period.length(), ranks.len()))?;
    let down = absences.iter().filter(|(_, absence)| absence.overlaps(period));
    let ranks = BTreeSet::from_iter(down.map(|(rank, _)| *rank));
    let names = Vec::from_iter(ranks.iter().map(|rank| context.name(*rank)));
    let mut suspect = Suspect::warning(Kind::LostMajority, names.clone(), period);
    suspect.has_unknown_start =
        suspects.iter().any(|it| it.has_unknown_start && it.was_seen_in(period));
    let length = if suspect.has_unknown_start {
        "a time that no member saw begin".to_owned()
    } else {
        time(period.length().0)
    };
    suspect.description = format!(
        "The majority was lost for {length}: {} were down, so nothing was committed.",
        list(names),
    );
    suspect.advice = "Stop one member at a time, and wait until it is ready again. Members should \
                      not share a machine or its power."
        .into();
    suspect.members = ranks.into_iter().collect();
    if context.etcd().is_some() && period.overlaps(context.end()) {
        let mut present = Vec::from_iter(context.members().map(|member| member.state.rank));
        present.retain(|rank| is_voter(*rank) && !suspect.members.contains(rank));
        suspect.advice = advice_for(context, &suspect.members, &present);
        suspect.severity = Some(Severity::Hurt);
    }
    if context.sum(period).shows_client_impact() {
        suspect.severity = Some(Severity::Hurt);
    }
    (period.length() >= SECOND).then_some(suspect)
}

pub fn add_suspects(context: &Context, suspects: &mut Vec<Suspect>) {
    let found = current_outage(context, suspects).or_else(|| past_outages(context, suspects));
    suspects.extend(found);
}
