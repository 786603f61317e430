//! Finds clients whose network to the members is long, loses packets, or closes idle connections.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::names::is_local_client;
use laconic_history::{ErrorKind, Event, Link, Period};
use laconic_raft::Micros;
use laconic_util::words::counted;

use crate::model::baseline::is_new;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{byte_rate, list, time};
use crate::model::suspect::{Occurrence, Resource, Suspect, runs, span, warning_if};
use crate::model::thresholds::{CLIENT_LINK_LOSS, CLIENT_LINK_SECONDS, IDLE_DISCONNECTS};

/// The fewest retransmissions that count as loss. A busy machine repeats a segment now and then,
/// even on loopback.
const MIN_RETRANSMISSIONS: u64 = 8;

/// A member's rank, a period, and the figures that the member has measured on a link in that
/// period.
type ClientLinkSample<'a> = (u8, Period, &'a Link);

/// Whether the samples in `run` satisfy `shows` for long, and for a third of the run's time.
fn is_sustained(run: &[ClientLinkSample], shows: impl Fn(&Link) -> bool) -> bool {
    let periods = BTreeSet::from_iter(run.iter().filter(|it| shows(it.2)).map(|it| it.1));
    let whole = span(periods.iter().copied()).seconds();
    let seconds = periods.iter().map(|period| period.seconds()).sum::<f64>().min(whole);
    seconds >= CLIENT_LINK_SECONDS && 3.0 * seconds >= whole
}

fn client_link_suspect(
    context: &Context,
    client: &str,
    run: &[ClientLinkSample],
) -> Option<Suspect> {
    let mut all = Link::default();
    run.iter().for_each(|(.., link)| all.merge(link));
    let period = span(run.iter().map(|(_, period, _)| *period));
    let ranks = BTreeSet::from_iter(run.iter().map(|(rank, ..)| *rank));
    let members = list(ranks.iter().map(|rank| context.name(*rank)));
    let is_lossy = is_sustained(run, |link| link.tcp_retransmissions > 0)
        && all.tcp_retransmissions >= MIN_RETRANSMISSIONS
        && CLIENT_LINK_LOSS.is_reached(all.tcp_retransmissions, all.tcp_segments);
    let (kind, seen) = if is_lossy {
        let repeats = counted(all.tcp_retransmissions, "segment", "segments");
        (Kind::LossyClientLink, format!("loses packets: TCP had to repeat {repeats}"))
    } else if is_sustained(run, |link| link.is_far_for_a_client(Micros(context.latency_goal_us))) {
        let trip = time(all.tcp_round_trip_us);
        (Kind::DistantClient, format!("is slow: a round trip takes up to {trip}"))
    } else {
        return None;
    };
    let mut suspect = Suspect::warning(kind, client.to_owned(), period);
    suspect.description = format!(
        "The network between the client {client} and {members} {seen}. That delays its requests, \
         although the members do not see it in their times."
    );
    suspect.advice =
        format!("Check the route with `mtr {client}`, and any proxy in between.").into();
    if is_local_client(client) {
        // A local client has no network that could lose packets. More likely a process without
        // enough CPU sends late acknowledgements, which TCP mistakes for loss.
        suspect.is_normal = true;
        suspect.advice = "That client is on the member's machine. Look there for a lack of CPU, \
                          or for a rule of tc."
            .into();
    } else if kind == Kind::DistantClient {
        suspect.is_normal = !is_new(context, period, |it| it.client_links.contains_key(client));
    }
    suspect.members = ranks.into_iter().collect();
    suspect.errors = &[ErrorKind::ShortDeadline];
    Some(suspect)
}

/// Changes the kind of a `suspect` of slow or lossy links, if a client's download saturates the
/// network of one of their ends. The members' packets then wait in the same queue.
pub fn blame_download(context: &Context, suspect: &mut Suspect) {
    let Resource::Links(pairs) = &suspect.resource else { return };
    let period = suspect.span();
    let is_on_all = |rank: u8| pairs.iter().all(|(one, other)| *one == rank || *other == rank);
    let mut downloads = BTreeMap::<(u8, &str), (u64, f64)>::new();
    for rank in context.members().map(|member| member.state.rank).filter(|rank| is_on_all(*rank)) {
        for slice in context.during(rank, period) {
            for (client, link) in slice.client_links.iter().filter(|(_, link)| link.is_saturated())
            {
                let (bytes, seconds) = downloads.entry((rank, client)).or_default();
                *bytes += link.tcp_delivered_bytes;
                *seconds += slice.period.seconds();
            }
        }
    }
    let lasting =
        downloads.into_iter().filter(|(_, (_, seconds))| 2.0 * seconds >= period.seconds());
    let Some(((rank, client), (bytes, seconds))) = lasting.max_by_key(|(_, (bytes, _))| *bytes)
    else {
        return;
    };
    suspect.kind = Kind::SaturatedLink;
    suspect.culprit = client.to_owned().into();
    suspect.members = vec![rank];
    suspect.description = format!(
        "The network of {} is full: {client} takes {} from it, and the messages to the other \
         members wait behind that.",
        context.name(rank),
        byte_rate(bytes, seconds),
    );
    suspect.advice = "Take backups and large lists from a follower, limit their rate, or give the \
                      peer port a higher priority with tc."
        .into();
}

/// The suspect for a client whose connections keep being closed after the same idle time. `cuts`
/// has the time of each close, and the idle time before it.
fn idle_timeout(client: &str, mut cuts: Vec<(Micros, u64)>) -> Option<Suspect> {
    cuts.sort_by_key(|(_, silent_us)| *silent_us);
    let (_, usual) = cuts[cuts.len() / 2];
    cuts.retain(|(_, silent_us)| silent_us.abs_diff(usual) <= usual / 10);
    let periods = Vec::from_iter(cuts.iter().map(|(at, _)| Period::new(*at, *at + SECOND)));
    // Require closes that are spread over time. Many closes at one moment are just a client process
    // that has ended.
    let is_repeated = cuts.len() >= IDLE_DISCONNECTS
        && span(periods.iter().copied()).length().0 >= usual + SECOND.0;
    let occurrences = periods.into_iter().map(Occurrence::of).collect();
    is_repeated.then(|| Suspect {
        description: format!(
            "Connections from {client} with open watches or other streams keep being closed from \
             the other end, each after {} of silence. That is the idle timeout of a proxy, a load \
             balancer or a firewall, unless the client is a job that always takes this long.",
            time(usual)
        ),
        advice: "Raise that timeout, or let the client send keep-alive pings more often.".into(),
        severity: warning_if(true),
        // This is only a note: no request has failed, and a member cannot tell a proxy's idle
        // timeout from a job that always ends after the same time.
        is_normal: true,
        ..Suspect::new(Kind::IdleTimeout, client.to_owned(), occurrences)
    })
}

fn idle_timeouts(context: &Context) -> Vec<Suspect> {
    let mut by_client = BTreeMap::<&str, Vec<_>>::new();
    let slices = context.members().flat_map(|member| member.during(context.period));
    for (at, event) in slices.flat_map(|slice| &slice.events) {
        if let Event::StreamsCut { who, silent_us } = event {
            by_client.entry(who).or_default().push((*at, *silent_us));
        }
    }
    by_client.into_iter().filter_map(|(client, cuts)| idle_timeout(client, cuts)).collect()
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut by_client = BTreeMap::<&str, Vec<ClientLinkSample>>::new();
    for member in context.members() {
        for slice in context.around(member) {
            for (client, link) in &slice.client_links {
                by_client.entry(client).or_default().push((member.state.rank, slice.period, link));
            }
        }
    }
    let mut found = idle_timeouts(context);
    for (client, all) in by_client {
        let runs = runs(all, |(_, period, _)| *period);
        found.extend(runs.iter().filter_map(|run| client_link_suspect(context, client, run)));
    }
    found
}
