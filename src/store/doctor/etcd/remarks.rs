//! Makes suspects of the warnings and errors in etcd's logs.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::{ErrorKind, Etcd, LogLevel, LoggedMessage, Period};
use laconic_raft::Micros;
use laconic_util::words::counted;
use serde::Serialize;

use super::messages::{MessageEffect, Row};
use super::procedures::fill_for;
use crate::model::advice::Advice;
use crate::model::context::{Context, MAX_INCIDENT_GAP, MINUTE, SECOND};
use crate::model::kind::Kind;
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect};
use crate::model::thresholds::UNKNOWN_WARNINGS;

/// The logged messages of the diagnosed period.
pub fn messages_in_period<'a>(
    context: &Context,
    etcd: &'a Etcd,
) -> impl Iterator<Item = &'a LoggedMessage> {
    let has_lasted = |remark: &&LoggedMessage| {
        Row::of(remark).is_none_or(|row| remark.period.length().0 >= row.min_minutes * MINUTE.0)
    };
    let all = etcd.remarks.iter().filter(has_lasted);
    all.filter(|remark| period_of(context, remark).overlaps(context.period))
}

/// Whether the condition in `remark` held at the end of its log, and no later sample of the member
/// exists.
pub fn still_holds(context: &Context, remark: &LoggedMessage) -> bool {
    let sampled = context.etcd().and_then(|etcd| etcd.sampled);
    remark.is_open && sampled.is_none_or(|it| context.during(remark.rank, it).is_empty())
}

/// The period in which the condition in `remark` held.
pub fn period_of(context: &Context, remark: &LoggedMessage) -> Period {
    let mut period = remark.period;
    if still_holds(context, remark) {
        period.until = period.until.max(context.period.until);
    }
    period
}

/// Whether another member had a leader after the last line of `remark`.
pub fn have_others_a_leader(context: &Context, remark: &LoggedMessage) -> bool {
    let moment =
        Period::new(remark.period.until.since(SECOND), remark.period.until + MAX_INCIDENT_GAP);
    let others = context.members().filter(|member| member.state.rank != remark.rank);
    let mut leaders = others.filter_map(|member| member.during(moment).last()?.standing.leader);
    leaders.any(|leader| leader != remark.rank)
}

/// A sentence that quotes `remark`.
pub fn quote_logged_message(context: &Context, remark: &LoggedMessage) -> String {
    let (name, quote) = (context.name(remark.rank), &remark.quote);
    match remark.count {
        _ if quote.is_empty() => String::new(),
        1 => format!("{name} wrote: \"{quote}\"."),
        count => format!("{name} wrote {} like: \"{quote}\".", counted(count, "line", "lines")),
    }
}

fn base_suspect(context: &Context, kind: Kind, remark: &LoggedMessage) -> Suspect {
    let culprit = remark.peer.unwrap_or(remark.rank);
    let mut suspect = Suspect::warning(kind, context.name(culprit), period_of(context, remark));
    suspect.members = vec![culprit];
    suspect
}

fn suspect_for_known_message(
    context: &Context,
    remark: &LoggedMessage,
    row: &Row,
) -> Option<Suspect> {
    let filled = |text: &String| fill_for(context, remark.rank, remark.peer, text);
    let mut suspect = base_suspect(context, row.trouble?, remark);
    suspect.subject.clone_from(&row.name);
    suspect.merges_with_same_kind = remark.level < LogLevel::Fatal;
    suspect.is_normal = row.is_note;
    suspect.description = filled(&row.cause);
    suspect.add_sentence(&quote_logged_message(context, remark));

    suspect.advice = row.steps.iter().map(filled).collect();
    if let Some(procedure) = row.procedure {
        suspect.advice.extend(&procedure.advice(context, remark.rank));
    }
    // Blame the member that logged the error and not its peer, because a member checks certificates
    // against its own clock.
    if suspect.kind == Kind::ClockSkew {
        suspect.culprit = context.name(remark.rank).into();
    }
    if matches!(suspect.kind, Kind::CertificateExpired | Kind::ClockSkew) {
        suspect.errors = &[ErrorKind::Tls];
    }

    // In an excerpt of a log, a single line is enough, because it may stand for many.
    let is_excerpt = context.etcd().is_some_and(Etcd::is_excerpt);
    (remark.count >= row.min_lines || is_excerpt).then_some(suspect)
}

fn unknown_ending(context: &Context, remark: &LoggedMessage) -> Suspect {
    let name = context.name(remark.rank);
    let mut suspect = base_suspect(context, Kind::Crash, remark);
    suspect.subject.clone_from(&remark.quote);
    suspect.description = format!("{name} has ended with an error that the doctor does not know.");
    suspect.add_sentence(&quote_logged_message(context, remark));
    suspect.advice = Advice::from([
        format!("Copy the data directory of {name}, and delete nothing in it."),
        "Search etcd's issues for this error. A panic is often a bug that a later patch release \
         has fixed."
            .to_owned(),
    ]);
    suspect
}

/// Marks the member of `remark` as one that does not serve.
fn add_downtime(context: &Context, remark: &LoggedMessage, suspect: &mut Suspect) {
    suspect.resource = Resource::Process(remark.rank);
    suspect.occurrences[0].delay = Occurrence::UNBOUNDED_DELAY;
    if !still_holds(context, remark) {
        suspect.add_sentence("The member has run again since then.");
        if Row::of(remark).is_some() {
            suspect.advice = "Nothing now.".into();
        }
        return;
    }

    suspect.impact = format!("{} serves no client.", context.name(remark.rank));
    if !have_others_a_leader(context, remark) {
        suspect.severity = Some(Severity::Hurt);
    }
}

/// The suspect of a `remark` that names a cause, or has ended a process.
fn cause(context: &Context, remark: &LoggedMessage) -> Option<Suspect> {
    let is_fatal = remark.level == LogLevel::Fatal;
    let mut suspect = match Row::of(remark) {
        Some(row) if is_fatal || row.effect == MessageEffect::Fault => {
            suspect_for_known_message(context, remark, row)?
        }
        None if is_fatal => unknown_ending(context, remark),
        _ => return None,
    };

    if is_fatal || suspect.kind == Kind::FailedStart {
        add_downtime(context, remark, &mut suspect);
    }
    Some(suspect)
}

/// Whether `other` is only an outside view of what `cause` explains.
fn is_effect(other: &Suspect, cause: &Suspect) -> bool {
    let is_same_member = other.members.iter().any(|rank| cause.members.contains(rank));
    let fits = match other.kind {
        Kind::MissingMember | Kind::PeerUnreachable | Kind::Partition => is_same_member,
        Kind::Crash | Kind::Restart => other.resource == cause.resource,
        Kind::MemberRemoved => cause.kind == other.kind && cause.culprit == other.culprit,
        Kind::CorruptCluster => cause.kind == other.kind,
        _ => false,
    };
    fits && other.was_seen_in(cause.span().widened(SECOND, SECOND))
}

/// Adds the causes that the logs name. They replace the suspects that only see their effects.
pub fn add_causes(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    // Handle the messages that name a peer first. They are more informative, and so should become
    // the main suspects.
    let mut remarks = Vec::from_iter(messages_in_period(context, etcd));
    remarks.sort_by_key(|remark| remark.peer.is_none());
    let mut causes = Vec::<Suspect>::new();
    for remark in remarks {
        let Some(cause) = cause(context, remark) else { continue };
        let says_more = |other: &Suspect| {
            let is_same = other.subject == cause.subject || other.kind == Kind::CertificateExpired;
            is_same && other.was_seen_in(cause.span().widened(MAX_INCIDENT_GAP, MAX_INCIDENT_GAP))
        };
        let is_of_link = matches!(cause.kind, Kind::PeerUnreachable | Kind::SplitCluster);
        if !(is_of_link && remark.peer.is_none() && causes.iter().any(says_more)) {
            causes.push(cause);
        }
    }
    if suspects.iter().any(|suspect| suspect.kind == Kind::SplitCluster) {
        causes.retain(|cause| cause.kind != Kind::SplitCluster);
    }

    for cause in &mut causes {
        for effect in Vec::from_iter(suspects.extract_if(.., |other| is_effect(other, cause))) {
            if cause.resource == Resource::None {
                cause.resource = effect.resource;
            }
            cause.occurrences.extend(effect.occurrences);
        }
        cause.occurrences.sort_by_key(|occurrence| occurrence.period);
    }
    suspects.extend(causes);
}

fn suspect_for_unknown_message(context: &Context, remark: &LoggedMessage) -> Suspect {
    let mut suspect = base_suspect(context, Kind::UnknownMessages, remark);
    suspect.subject.clone_from(&remark.quote);
    suspect.description = quote_logged_message(context, remark);
    suspect.advice = "Read the log around these lines, and search etcd's issues for them.".into();
    if remark.level < LogLevel::Error && remark.count < UNKNOWN_WARNINGS {
        suspect.severity = Some(Severity::Note);
    }
    suspect
}

/// The suspects of the hints and unknown messages that none of the `reported` suspects explains.
pub fn unexplained(context: &Context, etcd: &Etcd, reported: &[&Suspect]) -> Vec<Suspect> {
    let suspect = |remark: &LoggedMessage| {
        let near = period_of(context, remark).widened(SECOND + SECOND, SECOND + SECOND);
        let mut causes = reported.iter().filter(|suspect| suspect.was_seen_in(near));
        let is_serious = |it: &&Suspect| it.base_severity() != Some(Severity::Note);
        let log_end = context.evidence.member(remark.rank).map_or(Micros(0), |member| member.now);
        let has_ended = !remark.is_open || remark.period.until + MAX_INCIDENT_GAP < log_end;
        let is_brief = has_ended && remark.period.length() < MINUTE;
        match Row::of(remark) {
            // A briefly unreachable peer is not reported, because every restart of that peer causes
            // such lines.
            Some(row) if row.trouble == Some(Kind::PeerUnreachable) && is_brief => None,
            // These lines are symptoms, which have been assigned to a cause already.
            Some(row) if row.is_failed_request => None,
            // An orderly restart explains such a message only if the message stops when the restart
            // is over.
            Some(row) if row.effect == MessageEffect::Hint => {
                let is_restart =
                    |it: &Suspect| matches!(it.kind, Kind::Restart | Kind::MissingMember);
                // The times of the slow requests say more than a count of warnings does.
                let is_measured =
                    |it: &Suspect| it.kind == Kind::SlowRequests && row.trouble == Some(it.kind);
                // Slow requests can come from a missing peer, but cannot cause one.
                let is_effect = |it: &Suspect| {
                    it.kind == Kind::SlowRequests && row.trouble == Some(Kind::PeerUnreachable)
                };
                let is_explained = causes.filter(|it| !is_effect(it)).any(|it| {
                    is_serious(it) || is_measured(it) || (is_restart(it) && !remark.is_open)
                });
                suspect_for_known_message(context, remark, row).filter(|_| !is_explained)
            }
            Some(_) => None,
            None => (!causes.any(is_serious)).then(|| suspect_for_unknown_message(context, remark)),
        }
    };
    messages_in_period(context, etcd)
        .filter(|it| it.level < LogLevel::Fatal)
        .filter_map(suspect)
        .collect()
}

/// The log lines of one member with one message that names no cause.
#[derive(Clone, Debug, Serialize)]
pub struct MessageCount {
    /// The member that has logged the lines.
    pub member: String,
    /// One of the lines.
    pub quote: String,
    /// The number of lines.
    pub count: u64,
    /// The time from the first line to the last.
    pub period: Period,
}

/// The warnings and errors that name no cause: first the unknown errors, and then the commonest.
pub fn other_messages(context: &Context, etcd: &Etcd) -> Vec<MessageCount> {
    let is_other = |it: &&LoggedMessage| {
        let names_no_cause = Row::of(it).is_none_or(|row| row.effect == MessageEffect::Hint);
        names_no_cause && it.level < LogLevel::Fatal && !it.quote.is_empty()
    };
    let mut counts = BTreeMap::new();
    for remark in messages_in_period(context, etcd).filter(is_other) {
        let LoggedMessage { rank, row, level, quote, period, .. } = remark;
        let is_unknown_error = row.is_none() && *level == LogLevel::Error;
        let new = MessageCount {
            member: context.name(*rank),
            quote: quote.clone(),
            count: 0,
            period: *period,
        };
        let sum =
            counts.entry((is_unknown_error, rank, row.as_ref().unwrap_or(quote))).or_insert(new);
        sum.count += remark.count;
        sum.period = sum.period.joined(*period);
    }

    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|((is_unknown_error, ..), sum)| Reverse((*is_unknown_error, sum.count)));
    counts.into_iter().map(|(_, sum)| sum).collect()
}
