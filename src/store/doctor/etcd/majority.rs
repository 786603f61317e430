//! Finds the times in which the logs show a member without a leader. That is a lost majority only
//! if the cluster has had one, if it lasts, and if no other member has a leader meanwhile.

use std::collections::BTreeSet;

use laconic_history::{Etcd, Event, LoggedMessage, Period};

use super::messages::{MessageEffect, Row};
use super::procedures::Procedure;
use super::remarks::{
    have_others_a_leader, messages_in_period, period_of, quote_logged_message, still_holds,
};
use crate::model::advice::Advice;
use crate::model::context::{Context, MAX_INCIDENT_GAP};
use crate::model::kind::Kind;
use crate::model::phrases::list;
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect, runs, span};

const NETWORK_ADVICE: &str = "Check the peer URLs, and that no firewall blocks the peer ports.";

/// What the log lines about one outage prove.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OutageKind {
    /// The lines cover less time than an election or a restart of all members may take.
    Brief,
    /// The cluster waits for members that have never started.
    Forming,
    /// The member is cut off, and the other members have a leader.
    CutOff,
    LostMajority,
}

/// A time in which some members had no leader.
struct Outage<'a> {
    period: Period,
    /// The logged message that ends last.
    last_message: &'a LoggedMessage,
    /// The ranks of the members without a leader.
    leaderless_ranks: BTreeSet<u8>,
    kind: OutageKind,
}

/// Whether `remark` shows more than an ordinary election. A removed member finds no leader either,
/// which is no outage.
fn is_outage(context: &Context, remark: &LoggedMessage) -> bool {
    let fits = |row: &Row| row.effect == MessageEffect::Leaderless && remark.count >= row.min_lines;
    let has_lasted = remark.period.length() >= MAX_INCIDENT_GAP && remark.count > 2;
    let mut removals = context.evidence.removals();
    let is_removed = removals
        .any(|(at, rank, _)| rank == remark.rank && at < remark.period.until + MAX_INCIDENT_GAP);
    Row::of(remark).is_some_and(fits) && (has_lasted || still_holds(context, remark)) && !is_removed
}

impl<'a> Outage<'a> {
    fn of(context: &Context, run: &[&'a LoggedMessage]) -> Outage<'a> {
        let last_message =
            run.iter().max_by_key(|it| (it.is_open, it.period.until)).expect("it has one");
        let is_forming = |remark: &LoggedMessage| remark.row.as_deref() == Some(Row::FORMING);
        let proves_loss = |remark: &&LoggedMessage| {
            remark.period.length() >= MAX_INCIDENT_GAP
                && !is_forming(remark)
                && !context.is_learner(remark.rank)
        };

        let longest = run.iter().max_by_key(|it| it.period.length()).expect("it has one");
        let kind = if longest.period.length() < MAX_INCIDENT_GAP {
            OutageKind::Brief
        } else if run.iter().all(|it| it.is_open) && have_others_a_leader(context, last_message) {
            OutageKind::CutOff
        } else if run.iter().any(proves_loss) {
            OutageKind::LostMajority
        } else {
            OutageKind::Forming
        };
        Outage {
            period: span(run.iter().map(|remark| period_of(context, remark))),
            last_message,
            leaderless_ranks: run.iter().map(|remark| remark.rank).collect(),
            kind,
        }
    }

    fn names(&self, context: &Context) -> Vec<String> {
        self.leaderless_ranks.iter().map(|rank| context.name(*rank)).collect()
    }

    /// The voters that none of the leaderless members is known to reach.
    fn missing(&self, context: &Context) -> Vec<u8> {
        let links = context.sum(self.period).links;
        let voters = context.peers().filter(|(_, peer)| !peer.is_learner);
        let others =
            voters.map(|(rank, _)| rank).filter(|rank| !self.leaderless_ranks.contains(rank));
        let (down, rest): (Vec<_>, _) =
            others.partition(|rank| links.get(rank).is_some_and(|link| link.down_us > 0));
        if down.is_empty() { rest } else { down }
    }

    /// Whether `suspect` keeps members from reaching each other, or from working.
    fn is_caused_by(&self, suspect: &Suspect) -> bool {
        let is_barrier = match suspect.kind {
            Kind::PeerUnreachable => !suspect.subject.is_empty(),
            Kind::SplitCluster
            | Kind::CertificateExpired
            | Kind::ClockSkew
            | Kind::DiskFull
            | Kind::FailedStart => suspect.severity > Some(Severity::Note),
            kind => kind.family() == Kind::SlowLeaderDisk,
        };
        let end = Period::new(self.period.until.since(MAX_INCIDENT_GAP), self.period.until);
        is_barrier && suspect.was_seen_in(end)
    }

    /// Whether the outage may be no more than the first seconds of a start or of a join.
    fn is_early(&self, context: &Context) -> bool {
        let around = self.last_message.period.widened(MAX_INCIDENT_GAP, MAX_INCIDENT_GAP);
        let slices = context.during(self.last_message.rank, around);
        let mut events = slices.iter().flat_map(|slice| &slice.events);
        let has_started = events.any(|(_, event)| matches!(event, Event::Started { .. }));
        let is_forming = self.last_message.row.as_deref() == Some(Row::FORMING);
        self.kind == OutageKind::Brief && (has_started || is_forming)
    }

    /// The advice if no cause is known. No new cluster may be forced while other members may exist.
    fn advice(&self, context: &Context, missing: Vec<String>) -> Advice {
        let are_all_running = missing.is_empty() && context.peers().count() > 1;
        let others = if missing.is_empty() { "the other members".into() } else { list(missing) };
        if !still_holds(context, self.last_message) {
            return "Look in the logs of the other members for why they were away.".into();
        }
        if self.kind == OutageKind::CutOff || are_all_running {
            return NETWORK_ADVICE.into();
        }

        let mut advice = Advice::from([
            format!("Start {others}. Each member must keep its own data directory."),
            format!("If they already run, they may have a majority of their own. {NETWORK_ADVICE}"),
        ]);
        if self.kind == OutageKind::LostMajority {
            advice.extend(&Procedure::Recover.advice(context, self.last_message.rank));
        } else {
            advice.push_step("If that does not help, give the doctor a later log of each member.");
        }
        advice
    }

    fn harm(&self, context: &Context) -> String {
        format!("{} could serve no write.", list(self.names(context)))
    }

    fn suspect(&self, context: &Context, cause: Option<Kind>) -> Suspect {
        let missing = self.missing(context);
        let missing_names = Vec::from_iter(missing.iter().map(|rank| context.name(*rank)));
        let stuck = Vec::from_iter(self.leaderless_ranks.iter().copied());
        let (kind, members, remark) = match self.kind {
            OutageKind::Brief => {
                (Kind::NoLeader, stuck, "The input is too short to show whether that lasted.")
            }
            OutageKind::Forming => (Kind::NoLeader, stuck, "A majority has not joined yet."),
            OutageKind::CutOff => (Kind::Partition, stuck, "The other members still had a leader."),
            OutageKind::LostMajority => (Kind::LostMajority, missing, ""),
        };

        let culprits = Vec::from_iter(members.iter().map(|rank| context.name(*rank)));
        let mut suspect = Suspect::new(kind, culprits, vec![Occurrence::of_outage(self.period)]);
        suspect.members = members;
        suspect.severity = Some(Severity::Hurt);
        suspect.resource =
            Resource::Links(self.leaderless_ranks.iter().map(|rank| (*rank, *rank)).collect());
        suspect.impact = self.harm(context);
        suspect.description =
            format!("{} reached no majority, and had no leader.", list(self.names(context)));
        suspect.add_sentence(&quote_logged_message(context, self.last_message));
        let links = context.sum(self.period).links;
        for (rank, link) in links.iter().filter(|(_, link)| !link.error.is_empty()).take(2) {
            let peer = context.name(*rank);
            suspect.add_sentence(&format!("Calls to {peer} ended with: {}.", link.error));
        }
        suspect.add_sentence(remark);

        suspect.advice = match cause {
            Some(kind) => format!("Follow the steps for {kind}, which is the likely cause.").into(),
            None => self.advice(context, missing_names),
        };
        let may_be_over = self.kind == OutageKind::Brief
            || context.etcd().is_some_and(|etcd| etcd.hides_recovery);
        if still_holds(context, self.last_message) && may_be_over {
            suspect.advice.prepend_step(
                "Check with `etcdctl endpoint health` that the outage goes on, because this input \
                 may lack its end.",
            );
        }
        suspect
    }

    /// Makes the outage an effect of its `cause`.
    fn add_to(&self, context: &Context, cause: &mut Suspect) {
        cause.severity = Some(Severity::Hurt);
        cause.impact = self.harm(context);
        cause.add_sentence(&format!("{} had no leader.", list(self.names(context))));
    }
}

/// Adds these outages. They replace the suspects that show only a part of them.
pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    let remarks = messages_in_period(context, etcd).filter(|remark| is_outage(context, remark));
    for run in runs(remarks, |remark| period_of(context, remark)) {
        let outage = Outage::of(context, &run);
        let has_cause = suspects.iter().any(|suspect| outage.is_caused_by(suspect));

        // Skip the logged outage if sampling the running members has already found a current one,
        // because that finding has more detail.
        let is_sampled = |it: &Suspect| context.is_now() && it.was_seen_in(context.end());
        let is_known = suspects.iter().any(|it| it.kind == Kind::LostMajority && is_sampled(it));
        if is_known || (outage.is_early(context) && !has_cause) {
            continue;
        }

        let parts = [
            Kind::MissingMember,
            Kind::LostMajority,
            Kind::Partition,
            Kind::Restart,
            Kind::Unknown,
        ];
        let is_part = |it: &Suspect| parts.contains(&it.kind) && it.was_seen_in(outage.period);
        suspects.retain(|it| !is_part(it) || is_sampled(it));

        match suspects.iter_mut().find(|suspect| outage.is_caused_by(suspect)) {
            Some(cause) if outage.kind != OutageKind::LostMajority => outage.add_to(context, cause),
            cause => {
                let cause = cause.map(|cause| cause.kind);
                suspects.push(outage.suspect(context, cause));
            }
        }
    }
}
