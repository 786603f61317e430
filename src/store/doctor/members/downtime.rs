//! Finds the members that are down, or were.

use laconic_history::{ErrorCause, ErrorKind, Event, ExitKind, Link, Period};
use laconic_raft::Micros;
use laconic_util::words::counted;

use super::restarts;
use super::restarts::{advice_after, failed_start, reported_exit, stalemate};
use crate::model::advice::Advice;
use crate::model::context::{Context, MAX_INCIDENT_GAP, MINUTE, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{rejection, time};
use crate::model::suspect::{Resource, Suspect, runs_within, span};
use crate::model::thresholds::LONG_PAUSE;

/// A connection that gets no answer is closed within this time.
const CONNECTION_TIMEOUT: Micros = Micros::from_seconds(5);

/// TCP retransmits this many segments only if the other machine does not answer.
const MANY_RETRANSMISSIONS: u64 = 3;

/// A member that is down more often than this, within `CRASH_LOOP_WINDOW` before and after one of
/// those times, is in a crash loop. No operator restarts a member that often.
const MAX_RESTARTS: usize = 4;
const CRASH_LOOP_WINDOW: Micros = Micros::from_seconds(300);

/// A time in which a member did not answer the others.
struct Silence {
    period: Period,
    /// The figures of the other members' connections to the silent member.
    link: Link,
}

/// Whether `link` shows that the other member does not answer.
pub const fn is_silent(context: &Context, link: &Link) -> bool {
    link.down_us > 0 || (link.probes == 0 && link.longest_probe_us >= context.us(LONG_PAUSE))
}

/// The periods in which the member with this `rank` did not answer, and for which it has no
/// history.
fn silences(context: &Context, rank: u8) -> Vec<Silence> {
    let slices = context
        .members()
        .flat_map(|it| context.around(it).iter().map(|slice| (it.state.rank, slice)));
    let seen = slices.filter_map(|(witness, slice)| {
        let link = slice.links.get(&rank).filter(|link| is_silent(context, link))?;
        let is_known = was_running(context, rank, slice.period)
            || context.was_removed(witness, slice.period.until);
        let began = slice.period.until.since(Micros(link.longest_probe_us));
        (!is_known).then_some((Period::new(slice.period.from.min(began), slice.period.until), link))
    });
    let silence = |run: Vec<(Period, &Link)>| {
        let mut link = Link::default();
        run.iter().for_each(|(_, figures)| link.merge(figures));
        Silence { period: span(run.iter().map(|(period, _)| *period)), link }
    };
    runs_within(SECOND, seen, |(period, _)| *period).into_iter().map(silence).collect()
}

/// Whether some member has heard from `rank` in each second of `period`, and in the one after it.
fn was_heard(context: &Context, rank: u8, period: Period) -> bool {
    let is_heard = |link: &Link| link.received_bytes + link.probes > 0 && !is_silent(context, link);
    context.members().any(|member| {
        let slices = member.during(period.widened(Micros(0), SECOND));
        let reaches_on =
            slices.last().is_some_and(|last| last.period.from >= period.until.since(SECOND));
        reaches_on && slices.iter().all(|slice| slice.links.get(&rank).is_some_and(is_heard))
    })
}

/// Whether `rank` is known to have run throughout `period`.
pub fn was_running(context: &Context, rank: u8, period: Period) -> bool {
    if context.evidence.member(rank).is_none() {
        return was_heard(context, rank, period);
    }
    let slices = context.during(rank, period);
    let (Some(first), Some(last)) = (slices.first(), slices.last()) else { return false };
    let has_no_gap = slices.is_sorted_by(|one, next| one.period.until == next.period.from);
    // Accept a history that ends up to a second early, because the members end their last time
    // slices at slightly different moments.
    let is_last =
        context.evidence.is_live && period.until + SECOND >= context.evidence.period().until;
    let has_end = last.period.until >= period.until || is_last;
    let mut events = slices.iter().flat_map(|slice| &slice.events);
    let has_started = events.any(|(at, event)| is_start(event) && *at >= period.from);
    first.period.from <= period.from && has_end && has_no_gap && !has_started
}

const fn is_start(event: &Event) -> bool {
    matches!(event, Event::Started { .. })
}

const fn has_failed_call(link: &Link) -> bool {
    link.refusals + link.timeouts + link.unanswered > 0
}

/// A sentence on what the other members' connections show about a member that cannot be asked.
fn peer_observations(context: &Context, link: &Link) -> String {
    if context.etcd().is_some() && link.refusals + link.timeouts + link.rejections == 0 {
        return "The other members have no connection to it either.".to_owned();
    }
    if link.rejections > link.refusals + link.timeouts + link.unanswered {
        return format!("Calls to it ended with: {}.", link.error);
    }

    if link.closes > 0 && !has_failed_call(link) && link.longest_probe_us < context.us(LONG_PAUSE) {
        return "Its connections to the other members closed.".to_owned();
    }

    let was_taking_data =
        link.tcp_delivered_bytes > 0 && link.tcp_retransmissions < MANY_RETRANSMISSIONS;
    let words = if link.refusals > link.unanswered + link.timeouts {
        "Its machine answered the other members, but no process listened at its peer URL."
    } else if was_taking_data || link.unanswered > link.timeouts {
        "Its machine took the other members' calls, but the process did not answer: it was stopped \
         or frozen."
    } else {
        "The other members got no answer from it: its machine was off or frozen, or the network \
         to it was cut."
    };
    words.to_owned()
}

/// Says why the member of `suspect` is down: from the exit reason that it has reported, or from
/// what the others saw.
fn add_cause(context: &Context, suspect: &mut Suspect, link: Option<&Link>) {
    let rank = suspect.members[0];
    let name = context.name(rank);
    let latest = link.map(|_| context.latest_link_to(rank)).unwrap_or_default();
    // What has happened since the member reported its exit says more than that report.
    if let Some(failure) = failed_start(context, rank, suspect.span()) {
        let (cause, advice) = stalemate(failure).unwrap_or((failure, advice_after(failure)));
        suspect.description = format!("{name} does not answer, because it cannot start: {cause}.");
        suspect.advice = advice.into();
        return;
    }
    if latest.rejections > latest.refusals + latest.timeouts + latest.unanswered {
        let (why, advice) = rejection(&latest.error, &name, Some(&name));
        suspect.description = format!(
            "{name} does not answer, and the other members cannot connect to it: {why}. Their \
             calls end with: {}.",
            latest.error
        );
        suspect.advice = advice.into();
        suspect.errors = &[ErrorKind::Tls, ErrorKind::Stranger];
        return;
    }
    match (reported_exit(context, rank), link) {
        (Some((_, ExitKind::Failure(failure))), _) => {
            suspect.add_sentence(&format!("It ended with: {failure}."));
            suspect.advice = advice_after(&failure).into();
        }
        (Some(_), _) => {
            suspect.add_sentence("It was asked to stop.");
            suspect.advice = format!("Start {name}.").into();
            if latest.timeouts + latest.unanswered > latest.refusals {
                suspect.add_sentence(&peer_observations(context, &latest));
            }
        }
        // A member can freeze and then be killed, so its latest calls say how it is now.
        (None, Some(_)) if has_failed_call(&latest) => {
            suspect.add_sentence(&peer_observations(context, &latest));
        }
        (None, Some(link)) => suspect.add_sentence(&peer_observations(context, link)),
        (None, None) => {}
    }
}

/// Whether a member sends to the others while their `link` to it stays closed, as after a move to
/// another address.
const fn is_outbound_only(link: &Link) -> bool {
    link.received_bytes > 0 && link.opens == 0 && link.refusals + link.timeouts > link.rejections
}

/// Why the other members reject the running member with this `rank`, and what to do. `None` unless
/// the reason is the member's version or a certificate, which no restart repairs.
pub fn rejection_of(context: &Context, rank: u8) -> Option<(String, String)> {
    let error = context.latest_link_to(rank).error;
    let sign = ErrorCause::of(&error)?;
    let name = context.name(rank);
    let is_lasting = sign == ErrorCause::OldVersion || sign.is_about_certificates();
    is_lasting.then(|| rejection(&error, &name, Some(&name)))
}

/// Says why the member of `suspect`, which has this `id`, has never joined.
fn add_join_failure_cause(context: &Context, suspect: &mut Suspect, id: u64, link: Option<&Link>) {
    let rank = suspect.members[0];
    let name = context.name(rank);
    if let Some((why, advice)) = rejection_of(context, rank) {
        suspect.description = format!("The member {name} was added, but cannot join: {why}.");
        suspect.advice = advice.into();
        suspect.errors = &[ErrorKind::Tls, ErrorKind::Stranger];
    } else {
        suspect.description = format!("The member {name} was added, but has never joined.");
        suspect.advice = format!("Start {name} with --initial-cluster-state=existing.").into();
    }

    // Advise removing the member only if there is a leader, because the removal needs one.
    if context.members().any(|member| !member.state.is_leaderless) {
        let remove = format!("etcdctl member remove {id:x}");
        suspect.advice.push_step(format!("If you do not want that member, run `{remove}`."));
    }
    if let Some(link) = link.filter(|link| !link.error.is_empty()) {
        suspect.add_sentence(&format!("Calls to it end with: {}.", link.error));
    }
}

/// Describes a member that the others still reached when the doctor's own call to it failed for
/// `reason`.
fn blame_client_url(suspect: &mut Suspect, name: &str, reason: &str) {
    // The wording is cautious, because the other members need some seconds to notice that a member
    // is gone.
    suspect.resource = Resource::None;
    suspect.description = format!(
        "The other members still reached {name}, so {name} is running unless it has just stopped. \
         But calls to its client URL fail: {reason}."
    );

    let check = format!("Run the doctor again in 10 s, to confirm that {name} is still running.");
    let remedy = match ErrorCause::of(reason) {
        Some(ErrorCause::Misdirected) => {
            format!("Correct --advertise-client-urls or --listen-client-urls of {name}.")
        }
        Some(sign) if sign.is_about_certificates() => {
            format!("Check --cert-file and --trusted-ca-file of {name}.")
        }
        _ => format!(
            "Check whether {name} has used up its open files, because a client leaks connections: \
             `ss -tn state established` on its machine lists them. Otherwise look for a firewall \
             or a proxy in front of its client port."
        ),
    };
    suspect.advice = Advice::from([check, remedy]);
}

/// The suspect for a member that does not answer now. `silence` is what the other members have
/// noticed.
fn missing_member_suspect(
    context: &Context,
    rank: u8,
    reason: &str,
    silence: Option<Silence>,
) -> Suspect {
    let name = context.name(rank);
    let period = silence.as_ref().map_or(context.end(), |it| it.period.joined(context.end()));
    let link = silence.as_ref().map(|silence| &silence.link);
    let mut suspect = Suspect::of_process(Kind::MissingMember, context, rank, [period]);
    let unstarted = context.peers().find(|(it, peer)| *it == rank && peer.name.is_empty());
    if let Some((_, peer)) = unstarted {
        add_join_failure_cause(context, &mut suspect, peer.id, link);
        return suspect;
    }
    suspect.description =
        format!("{name} does not answer: it is down, or cannot be reached from here.");
    suspect.advice = Advice::from([
        format!("Start {name}."),
        format!(
            "If {name} runs, check that its process is not paused, and that its address is still \
             the one in `etcdctl member list`. If it does not start, read its log."
        ),
    ]);
    let latest = context.latest_link_to(rank);
    let is_heard = latest.received_bytes + latest.probes + latest.tcp_delivered_bytes > 0;
    // An open link shows that the member runs even if the link carried nothing, because it would
    // have closed if the process had ended.
    let is_misdirected = ErrorCause::of(reason) == Some(ErrorCause::Misdirected);
    let has_open_link =
        context.sum(context.end()).links.get(&rank).is_some_and(|it| it.down_us == 0);
    if link.is_none() && ErrorCause::of(reason) == Some(ErrorCause::ExpiredCertificate) {
        suspect.kind = Kind::CertificateExpired;
        suspect.resource = Resource::None;
        suspect.description =
            format!("The certificate of {name} has expired, so no client can connect to it.");
        suspect.advice = "Renew the files of its --cert-file and --key-file.".into();
    } else if link.is_none() && (is_heard || (is_misdirected && has_open_link)) {
        blame_client_url(&mut suspect, &name, reason);
    } else if period.length() > CONNECTION_TIMEOUT && is_outbound_only(&latest) {
        let (why, advice) = rejection(&latest.error, &name, Some(&name));
        suspect.kind = Kind::PeerUnreachable;
        suspect.description = format!(
            "{name} is running, because it calls the other members. But they cannot call it: \
             {why}. Their calls end with: {}.",
            latest.error
        );
        suspect.advice = advice.into();
    } else {
        add_cause(context, &mut suspect, link);
    }
    suspect
}

/// The suspect for a member that did not answer, and whose own history does not say why. `all` are
/// all its silences.
fn silent_member_suspect(
    context: &Context,
    rank: u8,
    silence: &Silence,
    all: &[&Silence],
) -> Suspect {
    let mut suspect = Suspect::of_process(Kind::MissingMember, context, rank, [silence.period]);
    let length = time(silence.period.length().0);
    suspect.description = format!("{} did not answer for {length}.", suspect.culprit);
    if context.is_learner(rank) {
        suspect.add_sentence("It is a learner, so the majority does not need it.");
    }
    if reported_exit(context, rank).is_some_and(|(at, _)| at < silence.period.until) {
        add_cause(context, &mut suspect, None);
    } else if context.evidence.member(rank).is_some() {
        suspect.add_sentence(context.by_product(
            "Its history ends without a stop, so it crashed or was killed.",
            "Nothing shows that it was asked to stop, so it crashed, was killed or is frozen.",
        ));
    } else {
        suspect.add_sentence(&peer_observations(context, &silence.link));
        let source = context.by_product("data directory", "log");
        suspect.advice = format!("Give the doctor the {source} of that member too.").into();
        // A short absence of an etcd member is normal, because that is how an orderly restart looks
        // in another member's log.
        let is_back = silence.period.length() < MINUTE && !silence.period.overlaps(context.end());
        let near = silence.period.widened(CRASH_LOOP_WINDOW, CRASH_LOOP_WINDOW);
        let is_loop = all.iter().filter(|it| it.period.overlaps(near)).count() > MAX_RESTARTS;
        suspect.is_normal =
            context.etcd().is_some() && is_back && !is_loop && silence.link.timeouts == 0;
        if context.etcd().is_some() && !silence.link.error.is_empty() {
            suspect.add_sentence(&format!("Calls to it ended with: {}.", silence.link.error));
            suspect
                .advice
                .prepend_step("Check that it runs, and that no firewall blocks its peer port.");
        }
    }
    suspect
}

/// The suspect for a member whose own history ends with a failure that no other member has noticed.
fn failed_member_suspect(context: &Context, rank: u8) -> Option<Suspect> {
    let (at, ExitKind::Failure(failure)) = reported_exit(context, rank)? else { return None };
    let period = Period::new(at.since(SECOND), at + Micros(1));
    let mut suspect = Suspect::of_process(Kind::Crash, context, rank, [period]);
    suspect.description = format!("{} has ended with: {failure}.", suspect.culprit);
    suspect.advice = advice_after(&failure).into();
    Some(suspect)
}

fn suspects_of(context: &Context, rank: u8) -> Vec<Suspect> {
    let mut silences = silences(context, rank);
    let absent = context.evidence.absent.iter().find(|it| it.rank == rank && context.is_now());
    let lasts = |silence: &mut Silence| {
        absent.is_some() && silence.period.until + SECOND >= context.end().from
    };
    let last_silence = silences.pop_if(lasts);
    let restarts = restarts::restarts(context, rank, |period| {
        let noticed = silences.extract_if(.., |silence| silence.period.overlaps(period));
        let lasting = last_silence.iter().filter(|silence| silence.period.overlaps(period));
        noticed.map(|it| it.period.from).chain(lasting.map(|it| it.period.from)).min()
    });
    let mut found = restarts::suspects(context, rank, &restarts);
    if let Some(absent) = absent {
        let mut missing = missing_member_suspect(context, rank, &absent.reason, last_silence);
        // A member that keeps crashing is one trouble, whether it is up or down at this moment.
        let recently = missing.span().widened(MAX_INCIDENT_GAP, Micros(0));
        if let Some(crashes) = found.pop_if(|it| it.kind == Kind::Crash && it.was_seen_in(recently))
        {
            let has_quoted =
                matches!(reported_exit(context, rank), Some((_, ExitKind::Failure(_))));
            if has_quoted {
                let times = counted(crashes.occurrences.len() as u64, "time", "times");
                missing.add_sentence(&format!("It has failed {times} before."));
            } else {
                missing.add_sentence(&crashes.description);
            }
            if failed_start(context, rank, missing.span()).is_none() {
                missing.advice = crashes.advice;
            }
            missing.resource = crashes.resource;
            missing.occurrences.splice(..0, crashes.occurrences);
        }
        found.push(missing);
    }
    // A member whose history continues after a silence has run all the time.
    let known_until = context.evidence.member(rank).map(|member| member.now + CONNECTION_TIMEOUT);
    silences.retain(|silence| known_until.is_none_or(|end| silence.period.until > end));
    // The initial members of a cluster start a moment apart.
    let is_founding = |silence: &Silence| {
        let mut members = context.members().map(|member| member.state.rank);
        silence.period.length() < CONNECTION_TIMEOUT
            && members.any(|it| context.is_joining(it, silence.period.from))
    };
    let long = silences.iter().filter(|it| it.period.length() > SECOND && !is_founding(it));
    let long = Vec::from_iter(long);
    found.extend(long.iter().map(|silence| silent_member_suspect(context, rank, silence, &long)));
    if found.iter().all(|suspect| suspect.kind != Kind::MissingMember) {
        found.extend(failed_member_suspect(context, rank));
    }
    found
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    context.peers().flat_map(|(rank, _)| suspects_of(context, rank)).collect()
}
