//! Finds the links between members that are cut, lossy, saturated or have a long round trip.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::{Peer, part};
use laconic_history::{ErrorKind, Link, Period, Slice};
use laconic_raft::Micros;
use laconic_util::words::{counted, percent, size};

use super::client_links::blame_download;
use crate::etcd::timers::is_remote;
use crate::members::downtime::{is_silent, was_running};
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{byte_rate, list, rejection, time, top_writer};
use crate::model::suspect::{Occurrence, Resource, Suspect, runs, runs_within, span, warning_if};
use crate::model::thresholds::{
    DISTANT_ROUND_TRIP, Delay, LINK_LOSS, LINK_SECONDS, LONG_SILENCE, MANY_CLOSES,
    STUCK_CONNECTIONS,
};

/// TCP waits at least this long before it sends again.
const RETRANSMISSION_US: u64 = 200_000;
/// A closed connection costs the requests that were on it about this long.
const DELAY_PER_CLOSE_US: u64 = 1_000_000;
/// A connection to a member that was down is open again after this time.
const RECONNECT_TIME: Micros = Micros::from_seconds(4);
/// A link that is silent for this long counts as cut, if TCP has seen a loss too.
const SHORT_SILENCE: Delay = Delay(300);
/// A saturated link has a backlog for at least this share of the time.
const STANDING_BACKLOG_SHARE: f64 = 2.0 / 3.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Rejected,
    DropsLargePackets,
    Cut,
    Flapping,
    Saturated,
    Lossy,
    Distant,
}

/// What the member `from` has measured on its link to `to`.
struct LinkSample<'a> {
    from: u8,
    to: u8,
    slice: &'a Slice,
    link: &'a Link,
    occurrence: Occurrence,
}

/// One fault between two members.
struct FaultyLink {
    fault: Fault,
    /// The sender of the worse direction, and its receiver.
    from: u8,
    to: u8,
    /// Whether the other direction shows nothing.
    is_one_way: bool,
    /// The figures of the worse direction, and the time that they cover.
    link: Link,
    seconds: f64,
    occurrences: Vec<Occurrence>,
}

fn measured<'a>(context: &Context, from: u8, to: u8, slice: &'a Slice) -> Option<LinkSample<'a>> {
    let link = &slice.links[&to];
    let is_broken = link.down_us + link.closes > 0;
    let has_backlog = link.backlog_bytes >= Link::LONG_BACKLOG_BYTES;
    let delay = [
        link.longest_probe_us,
        if link.tcp_retransmissions > 0 { RETRANSMISSION_US } else { 0 },
        if is_broken { DELAY_PER_CLOSE_US } else { 0 },
        if has_backlog { context.us(DISTANT_ROUND_TRIP) } else { 0 },
    ];
    let delay = delay.into_iter().max().filter(|delay| *delay >= context.us(DISTANT_ROUND_TRIP))?;
    let mut occurrence = Occurrence::of_delay(slice.period, link.longest_probe_us);
    let earlier =
        occurrence.period.widened(if is_broken { RECONNECT_TIME } else { Micros(0) }, Micros(0));
    // Check whether a process pause explains the figures. A paused receiver acknowledges late,
    // which makes the sender retransmit as on a bad link.
    let explained =
        if is_broken { delay } else { link.longest_probe_us.max(context.us(DISTANT_ROUND_TRIP)) };
    let is_excused = |rank| {
        let turns = context.during(rank, earlier).iter().map(|it| it.processor.longest_turn_us);
        context.lacked_cpu(rank, earlier, explained) || 2 * turns.max().unwrap_or(0) >= explained
    };
    // Do not blame the link around a restart, because a member that stops or starts closes and
    // opens its connections itself.
    let before = if is_broken { SECOND + SECOND } else { SECOND };
    let around =
        occurrence.period.widened(before, if link.closes > 0 { SECOND } else { Micros(0) });
    let is_away = |rank| !was_running(context, rank, around);
    // A peer whose history begins later is not known to have been running. Its link can still be
    // reported for a long round trip.
    let has_history =
        !context.during(to, Period::new(Micros(0), around.until + RECONNECT_TIME)).is_empty();
    let is_judged = has_history || is_broken || is_silent(context, link);
    if is_excused(from) || is_excused(to) || (is_judged && (is_away(from) || is_away(to))) {
        return None;
    }
    occurrence.delay = if link.down_us > 0 { Occurrence::UNBOUNDED_DELAY } else { delay };
    Some(LinkSample { from, to, slice, link, occurrence })
}

fn seconds_with(run: &[LinkSample], shows: impl Fn(&Link) -> bool) -> f64 {
    let directions = BTreeSet::from_iter(run.iter().map(|one| one.from));
    let seconds = |from| {
        let own = run.iter().filter(|one| one.from == from && shows(one.link));
        own.map(|one| one.slice.period.seconds()).sum::<f64>()
    };
    directions.into_iter().map(seconds).fold(0.0, f64::max)
}

/// Whether bytes have waited for the link most of the time. Even a link that is mostly idle has a
/// backlog while it carries one large write.
fn has_standing_backlog(run: &[LinkSample]) -> bool {
    let saturated = run.iter().filter(|one| one.link.is_saturated());
    let period = span(saturated.map(|one| one.slice.period));
    let seconds = seconds_with(run, Link::is_saturated);
    seconds >= LINK_SECONDS && seconds >= STANDING_BACKLOG_SHARE * period.seconds()
}

/// The fault of a link that has kept delivering, if its figures fit one.
fn degraded_link_fault(context: &Context, run: &[LinkSample]) -> Option<Fault> {
    let is_losing = |link: &Link| link.tcp_retransmissions > 0 && link.tcp_delivered_bytes > 0;
    let mut all = Link::default();
    let period = span(run.iter().map(|one| one.slice.period));
    for (from, to) in BTreeSet::from_iter(run.iter().map(|one| (one.from, one.to))) {
        let slices = context.during(from, period).iter();
        slices.filter_map(|slice| slice.links.get(&to)).for_each(|link| all.merge(link));
    }
    let is_lossy = seconds_with(run, is_losing) >= LINK_SECONDS
        && LINK_LOSS.is_reached(all.tcp_retransmissions, all.tcp_segments);
    // A saturated link loses packets too, but only after its queue has made the round trip long.
    let has_queue = all.tcp_round_trip_us >= context.us(DISTANT_ROUND_TRIP) || !is_lossy;
    let far_seconds =
        seconds_with(run, |link| link.fastest_probe_us >= context.us(DISTANT_ROUND_TRIP));
    if has_standing_backlog(run)
        && has_queue
        && all.longest_probe_us >= context.us(DISTANT_ROUND_TRIP)
    {
        Some(Fault::Saturated)
    } else if is_lossy {
        Some(Fault::Lossy)
    } else if far_seconds >= LINK_SECONDS && 2.0 * far_seconds >= seconds_with(run, |_| true) {
        Some(Fault::Distant)
    } else {
        None
    }
}

const fn works_by_callback(link: &Link) -> bool {
    2 * link.callback_us > link.down_us
}

/// The fault of a link that has stopped delivering, if its figures fit one.
fn outage_fault(context: &Context, run: &[LinkSample]) -> Option<Fault> {
    // The peer must have been running. Otherwise the peer itself may have stopped, and not the
    // link.
    run.iter().find(|one| was_running(context, one.to, one.slice.period))?;
    let mut all = Link::default();
    run.iter().for_each(|one| all.merge(one.link));
    // If the kernel saw no loss, a short silence is more likely a busy thread than the network.
    let has_clean_tcp = all.tcp_segments > 0 && all.tcp_retransmissions == 0;
    // A machine without free CPU acknowledges late, so TCP repeats a segment without any loss.
    let is_starved = |one: &LinkSample| {
        [one.from, one.to].iter().any(|rank| context.was_throttled(*rank, one.slice.period))
    };
    let is_doubtful = has_clean_tcp || (all.tcp_segments > 0 && run.iter().any(is_starved));
    let is_long =
        all.longest_probe_us >= context.us(if is_doubtful { LONG_SILENCE } else { SHORT_SILENCE });
    // If connection attempts are refused or accepted, the packets get through.
    let is_rejected = all.refusals + all.unanswered + all.rejections > all.timeouts;
    // They do so too if a callback carries the frames (rule R95).
    let fails_only_calls = is_rejected || (works_by_callback(&all) && all.timeouts > 0);
    // A connection attempt that is still in progress proves nothing while bytes arrive from the
    // peer.
    let is_undecided = all.timeouts + all.tcp_retransmissions == 0 && all.received_bytes > 0;
    if all.down_us >= DELAY_PER_CLOSE_US && fails_only_calls {
        Some(Fault::Rejected)
    } else if (all.down_us >= DELAY_PER_CLOSE_US / 2 && !is_undecided) || is_long {
        Some(Fault::Cut)
    } else {
        (all.closes >= MANY_CLOSES).then_some(Fault::Flapping)
    }
}

fn faulty(context: &Context, fault: Fault, run: &[LinkSample]) -> FaultyLink {
    let mut directions = BTreeMap::<(u8, u8), (Link, f64)>::new();
    // For a long round trip, skip the samples that also have fast probes. Those are the seconds in
    // which the fault began or ended.
    let is_far = |it: &LinkSample| it.link.fastest_probe_us >= context.us(DISTANT_ROUND_TRIP);
    let faulty = Vec::from_iter(run.iter().filter(|it| fault != Fault::Distant || is_far(it)));
    for one in context.within(&faulty, |it| it.occurrence.period) {
        let (link, seconds) = directions.entry((one.from, one.to)).or_default();
        link.merge(one.link);
        *seconds += one.slice.period.seconds();
    }
    let is_one_way = directions.len() == 1;
    let worse = directions.into_iter().max_by_key(|(_, (link, _))| match fault {
        Fault::Saturated => link.backlog_bytes,
        Fault::Lossy => link.tcp_retransmissions,
        Fault::Distant => link.probes,
        Fault::DropsLargePackets => link.closes,
        Fault::Rejected | Fault::Cut | Fault::Flapping => link.down_us + link.longest_probe_us,
    });
    let ((from, to), (link, seconds)) = worse.expect("a run is not empty");
    let occurrences = run.iter().map(|one| one.occurrence).collect();
    FaultyLink { fault, from, to, is_one_way, link, seconds, occurrences }
}

/// Whether new connections always open, and then get stuck for good, which points to an MTU
/// mismatch. Mere loss stops a handshake as often as anything else, and a saturated link keeps
/// delivering.
fn drops_large_packets(context: &Context, run: &[LinkSample]) -> bool {
    let mut all = Link::default();
    run.iter().for_each(|one| all.merge(one.link));
    let is_stuck = |link: &Link| {
        link.longest_probe_us >= context.us(LONG_SILENCE) && link.tcp_delivered_bytes == 0
    };
    let opens_at_once = all.opens >= STUCK_CONNECTIONS && all.timeouts + all.unanswered == 0;
    let is_mostly_stuck = 3.0 * seconds_with(run, is_stuck) >= seconds_with(run, |_| true);
    let keeps_closing = all.closes >= STUCK_CONNECTIONS;
    opens_at_once && keeps_closing && all.tcp_retransmissions > 0 && is_mostly_stuck
}

/// The faults in one incident between two members.
fn faults(context: &Context, run: Vec<LinkSample>) -> Vec<FaultyLink> {
    if drops_large_packets(context, &run) {
        return vec![faulty(context, Fault::DropsLargePackets, &run)];
    }
    let is_stopped = |one: &LinkSample| {
        one.link.down_us + one.link.closes > 0
            || one.link.longest_probe_us >= context.us(LONG_SILENCE)
    };
    let (stopped, slow): (Vec<_>, Vec<_>) = run.into_iter().partition(is_stopped);
    let Some(fault) = degraded_link_fault(context, &slow) else {
        let all = Vec::from_iter(stopped.into_iter().chain(slow));
        return Vec::from_iter(
            outage_fault(context, &all).map(|fault| faulty(context, fault, &all)),
        );
    };
    // A lossy or saturated link also has long silences, which are no separate fault.
    let is_part_of_it = fault != Fault::Distant
        && seconds_with(&stopped, |link| link.down_us > 0) < seconds_with(&slow, |_| true);
    if is_part_of_it {
        return vec![faulty(context, fault, &Vec::from_iter(slow.into_iter().chain(stopped)))];
    }
    let cut = outage_fault(context, &stopped).map(|fault| faulty(context, fault, &stopped));
    cut.into_iter().chain([faulty(context, fault, &slow)]).collect()
}

/// What the figures of a cut link say about its cause.
fn partition_cause(context: &Context, link: &Link) -> String {
    if context.etcd().is_some() {
        "A firewall, a wrong peer URL, a rejected certificate and a frozen member all look like \
         that."
            .to_owned()
    } else if link.tcp_segments > 0 && link.tcp_retransmissions == 0 {
        "TCP saw no loss, so a proxy in between, or a firewall on the sender's own machine, has \
         held the data back."
            .to_owned()
    } else {
        "They were running, so the network has dropped their packets.".to_owned()
    }
}

/// The kind of trouble, its description and the advice. `links` names the affected links in words.
/// `odd` is the member that all of them have in common, if there are several.
fn explain(
    context: &Context,
    worst: &FaultyLink,
    links: &str,
    odd: Option<u8>,
) -> (Kind, String, String) {
    let FaultyLink { link, seconds, .. } = worst;
    let (from, to) = (context.name(worst.from), context.name(worst.to));
    let check =
        format!("Check the network {links}: firewall (peer port), routes, MTU and proxies.");
    match worst.fault {
        Fault::Rejected => {
            let odd = odd.map(|rank| context.name(rank));
            let (why, advice) = rejection(&link.error, &to, odd.as_deref());
            let mut words = format!(
                "No connection opens {links}, although they are running: {why}. A call from {from} \
                 to {to} ends with: {}.",
                link.error
            );
            if works_by_callback(link) {
                words += &format!(" But the link works, because {to} calls back.");
            }
            (Kind::PeerUnreachable, words, advice)
        }
        Fault::DropsLargePackets => {
            let words = format!(
                "The network {links} seems to drop large packets (MTU): connections open at once, \
                 and then go silent while TCP repeats a segment. That happened {}.",
                counted(link.closes, "time", "times"),
            );
            let advice = "Find the largest packet that passes, with ping's options -M do and -s. \
                          Lower the MTU of the interface or the tunnel to that.";
            (Kind::MtuMismatch, words, advice.to_owned())
        }
        Fault::Cut => {
            let silent = time((link.down_us + link.longest_probe_us).min((seconds * 1e6) as u64));
            let why = partition_cause(context, link);
            (Kind::Partition, format!("The network was cut {links} for {silent}. {why}"), check)
        }
        Fault::Flapping => {
            let closes = counted(link.closes, "time", "times");
            let words = format!(
                "Connections {links} keep breaking: {closes}, although both members were running."
            );
            (Kind::FlappingLink, words, check)
        }
        Fault::Saturated => {
            let words = format!(
                "The network {links} is too slow for the writes: it carries {} from {from} to \
                 {to}, while up to {} wait for it.",
                byte_rate(link.tcp_delivered_bytes, *seconds),
                size(link.backlog_bytes),
            );
            (Kind::SaturatedLink, words, "Write less, or give that link more bandwidth.".to_owned())
        }
        Fault::Lossy => {
            let loss = percent(part(link.tcp_retransmissions, link.tcp_segments).min(1.0));
            let words = format!(
                "The network {links} loses packets: TCP had to repeat {loss} of the segments from \
                 {from} to {to}."
            );
            let advice = "Look for errors and drops with `ip -s link` on both machines.";
            (Kind::LossyLink, words, advice.to_owned())
        }
        Fault::Distant => {
            let trip = time(link.fastest_probe_us);
            let words = format!("A round trip over the network {links} takes {trip}.");
            let advice = context.by_product(
                "If the distance is intended, start the members with --profile=regions. Otherwise \
                 check the route with mtr.",
                "If the distance is not intended, check the route with mtr.",
            );
            (Kind::DistantMember, words, advice.to_owned())
        }
    }
}

/// One suspect for the same fault on several links at the same time.
fn link_fault_suspect(context: &Context, mut all: Vec<FaultyLink>) -> Suspect {
    all.sort_by(|one, other| other.seconds.total_cmp(&one.seconds));
    let pairs = BTreeSet::from_iter(all.iter().map(|it| (it.from.min(it.to), it.from.max(it.to))));
    let mut members = Vec::from_iter(BTreeSet::from_iter(pairs.iter().flat_map(|(a, b)| [*a, *b])));
    let occurrences = Vec::from_iter(all.iter().flat_map(|faulty| faulty.occurrences.clone()));
    let worst = &all[0];
    let leaders = context.leaders(worst.occurrences[0].period);
    let common = members.iter().filter(|it| pairs.iter().all(|(a, b)| a == *it || b == *it));
    // Find the member that all faulty links have in common. If both ends of a single link qualify,
    // blame the follower, because the cluster continues without it.
    let common = common.min_by_key(|rank| leaders.contains(rank)).copied();
    let common = common.filter(|rank| {
        let is_doubtful = worst.fault == Fault::Distant && pairs.len() > 1;
        let etcd = context.etcd().filter(|_| is_doubtful);
        etcd.is_none_or(|etcd| is_remote(context, etcd, *rank, worst.link.fastest_probe_us))
    });
    let name = |rank: &u8| context.name(*rank);
    let is_directed = pairs.len() == 1 && worst.is_one_way && worst.link.received_bytes > 0;
    let links = match common {
        Some(_) if is_directed && worst.fault != Fault::Distant => {
            format!("from {} to {}", name(&worst.from), name(&worst.to))
        }
        Some(one) => {
            let others = members.iter().filter(|rank| **rank != one).map(name);
            let both = if pairs.len() > 1 { "each of " } else { "" };
            format!("between {} and {both}{}", name(&one), list(others))
        }
        None if pairs.len() == members.len() * (members.len() - 1) / 2 => {
            format!("between {}", list(members.iter().map(name)))
        }
        None => list(pairs.iter().map(|(a, b)| format!("between {} and {}", name(a), name(b)))),
    };
    let odd = common.filter(|_| pairs.len() > 1);
    let (kind, mut description, advice) = explain(context, worst, &links, odd);
    if let Some(one) = common.filter(|_| worst.fault == Fault::Distant) {
        description = format!("{} is distant. {description}", name(&one));
    }
    if let Some(one) = odd {
        members = vec![one];
    }
    let culprits: Vec<_> =
        common.map_or_else(|| members.iter().map(name).collect(), |it| vec![name(&it)]);
    let is_short = worst.fault == Fault::Cut
        && worst.link.down_us == 0
        && worst.link.longest_probe_us < context.us(LONG_SILENCE);
    // Loopback loses no packets. Retransmissions there come from a process that lacks CPU time and
    // acknowledges late.
    let is_rejected = worst.fault == Fault::Rejected;
    let is_false_loss = worst.fault == Fault::Lossy && context.is_on_one_machine();
    let mut suspect = Suspect {
        members,
        resource: Resource::Links(pairs.into_iter().collect()),
        description,
        advice: advice.into(),
        severity: warning_if(!is_short && !is_false_loss),
        errors: if is_rejected { &[ErrorKind::Tls, ErrorKind::Stranger] } else { &[] },
        ..Suspect::new(kind, culprits, occurrences)
    };
    let still_leads = |rank: u8| {
        context.leaders(context.end()) == [rank] && context.leaders(suspect.span()).contains(&rank)
    };
    if common.is_some_and(still_leads) && worst.fault >= Fault::Flapping {
        suspect.add_sentence("It is the leader, so every request depends on that.");
        let mut others =
            context.peers().filter(|(rank, it)| Some(*rank) != common && !it.is_learner);
        if let Some((_, Peer { id, name, .. })) = others.next() {
            suspect.advice.prepend_step(format!(
                "Make {name} the leader: send `etcdctl move-leader {id:x}` to the leader."
            ));
        }
    }
    if matches!(worst.fault, Fault::Distant | Fault::Lossy) {
        blame_download(context, &mut suspect);
    }
    if worst.fault == Fault::Saturated {
        suspect.add_sentence(&top_writer(&context.sum(suspect.span())).unwrap_or_default().1);
    }
    suspect
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut pairs = BTreeMap::<(u8, u8), Vec<LinkSample>>::new();
    for member in context.members() {
        let from = member.state.rank;
        for slice in context.around(member) {
            let current =
                context.peers().map(|(to, _)| to).filter(|to| slice.links.contains_key(to));
            for one in current.filter_map(|to| measured(context, from, to, slice)) {
                pairs.entry((from.min(one.to), from.max(one.to))).or_default().push(one);
            }
        }
    }
    let incidents = pairs.into_values().flat_map(|all| runs(all, |one| one.slice.period));
    let mut by_fault = BTreeMap::<Fault, Vec<FaultyLink>>::new();
    for faulty in incidents.flat_map(|run| faults(context, run)) {
        by_fault.entry(faulty.fault).or_default().push(faulty);
    }
    let period =
        |faulty: &FaultyLink| -> Period { span(faulty.occurrences.iter().map(|it| it.period)) };
    let together = by_fault.into_values().flat_map(|all| runs_within(SECOND, all, period));
    together.map(|all| link_fault_suspect(context, all)).collect()
}
