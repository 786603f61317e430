//! Finds goals that cannot be met, clocks that differ, and other things that deserve a look.

use laconic_history::names::is_local_url;
use laconic_history::{Event, MemberHistory};
use laconic_raft::Micros;

use crate::model::baseline::is_loop;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{list, time};
use crate::model::suspect::{Resource, Suspect, span};
use crate::model::thresholds::{CLOCK_SKEW_SECONDS, MANY_SNAPSHOTS};

fn impossible_goal(context: &Context, suspects: &mut [Suspect]) -> Option<Suspect> {
    let leader = &context.evidence.authoritative_member()?.state;
    let (delays, plan) = leader.plan?;
    let goal = leader.goals.failover.filter(|goal| plan.failover > *goal)?;
    let (goal, needed) = (time(goal.0), time(plan.failover.0));
    let is_cause = |it: &&mut Suspect| match it.resource {
        Resource::Processor(_) => it.severity.is_some() && delays.pause > Micros(0),
        Resource::Disk(_) | Resource::Links(_) => it.severity.is_some(),
        _ => false,
    };
    if let Some(cause) = suspects.iter_mut().filter(is_cause).max_by_key(|it| it.longest_delay()) {
        cause.add_sentence(&format!(
            "A failover now needs {needed}, and not the {goal} of its goal."
        ));
        return None;
    }
    let pauses = match delays.pause {
        Micros(0) => String::new(),
        pause => format!("pauses of {}, ", time(pause.0)),
    };
    let mut suspect = Suspect::warning(Kind::ImpossibleGoal, leader.name(), context.end());
    suspect.description = format!(
        "The failover goal of {goal} cannot be met: with {pauses}round trips of {} and syncs of \
         {}, a failover needs {needed}.",
        time(delays.round_trip.0),
        time(delays.sync.0),
    );
    // Advise twice the needed time. The delays vary, so a goal that is only just met would soon be
    // missed again.
    let enough = (2 * plan.failover.0).div_ceil(SECOND.0);
    suspect.advice =
        format!("Set `--failover-goal={enough}s` on all members, or shorten those delays.").into();
    Some(suspect)
}

fn skewed_clock(context: &Context) -> Option<Suspect> {
    let mut members = Vec::from_iter(context.members());
    members.sort_by_key(|member| member.clock_ahead_us);
    let median = members.get(members.len() / 2)?.clock_ahead_us;
    let skew = |member: &&MemberHistory| member.clock_ahead_us.abs_diff(median);
    let odd = members
        .into_iter()
        .max_by_key(skew)
        .filter(|odd| skew(odd) >= CLOCK_SKEW_SECONDS * SECOND.0)?;
    let side = if odd.clock_ahead_us > median { "ahead of" } else { "behind" };
    let mut suspect = Suspect::warning(Kind::ClockSkew, odd.state.name(), context.end());
    suspect.members = vec![odd.state.rank];
    suspect.description = format!(
        "The clock of {} is {} {side} the others. Leases and elections do not depend on it, but \
         certificates and tokens do.",
        suspect.culprit,
        time(skew(&odd)),
    );
    suspect.advice = "Check its time service with `timedatectl`.".into();
    Some(suspect)
}

fn only_local(context: &Context, member: &MemberHistory) -> Suspect {
    let mut suspect = Suspect::warning(Kind::OnlyLocal, member.state.name(), context.period);
    suspect.members = vec![member.state.rank];
    suspect.description = format!(
        "{} listens for clients only on loopback, but advertises another address. Clients on other \
         machines cannot reach it without a proxy.",
        suspect.culprit
    );
    suspect.advice = "Add the advertised URL to its --listen-client-urls.".into();
    suspect
}

/// Members that advertise the same client URL, as if each were alone on its machine.
fn shared_url(context: &Context, suspects: &mut Vec<Suspect>) -> Option<Suspect> {
    let users = |url: &String| {
        let users = context.peers().filter(|(_, peer)| peer.client_urls.contains(url));
        Vec::from_iter(users.map(|(rank, _)| rank))
    };
    let mut urls = context.peers().flat_map(|(_, peer)| &peer.client_urls);
    let url = urls.find(|url| is_local_url(url) && users(url).len() > 1)?;
    let members = users(url);
    suspects.retain(|it| (it.kind, &it.resource) != (Kind::MissingMember, &Resource::None));
    let names = Vec::from_iter(members.iter().map(|rank| context.name(*rank)));
    let mut suspect = Suspect::warning(Kind::OnlyLocal, names.clone(), context.period);
    suspect.description = format!(
        "{} all advertise {url} to their clients. A client on another machine fails once it takes \
         its endpoints from the list of members.",
        list(names)
    );
    suspect.advice = "Give each member its own address in --advertise-client-urls.".into();
    suspect.members = members;
    Some(suspect)
}

/// The suspect for a follower that gets one snapshot after the other, although nothing else is
/// wrong with it.
fn snapshot_loop(context: &Context, rank: u8, suspects: &mut [Suspect]) -> Option<Suspect> {
    let slices = context.members().flat_map(|member| member.during(context.period));
    let sent = Vec::from_iter(slices.flat_map(|slice| {
        slice.events.iter().filter_map(move |(_, event)| match event {
            Event::SnapshotSent { to, failure } if *to == rank => Some((slice.period, failure)),
            _ => None,
        })
    }));
    let (_, failure) = sent
        .last()
        .filter(|_| is_loop(sent.iter().map(|(period, _)| period.from), MANY_SNAPSHOTS))?;
    let period = span(sent.iter().map(|(period, _)| *period));
    let name = context.name(rank);
    let mut words = format!("{name} does not catch up: it needed {} snapshots.", sent.len());
    if !failure.is_empty() {
        words += &format!(" The last one failed with: {failure}.");
    }
    let is_cause = |it: &&mut Suspect| {
        it.members.contains(&rank) && it.severity.is_some() && it.span().overlaps(period)
    };
    if let Some(cause) = suspects.iter_mut().find(is_cause) {
        cause.add_sentence(&words);
        return None;
    }
    let mut suspect = Suspect::warning(Kind::LaggingMember, name, period);
    suspect.members = vec![rank];
    suspect.description = words;
    suspect.advice = "Write less until it has caught up.".into();
    Some(suspect)
}

pub fn add_suspects(context: &Context, suspects: &mut Vec<Suspect>) {
    let mut found = Vec::new();
    if context.period.until >= context.evidence.period().until.since(SECOND) {
        found.extend(impossible_goal(context, suspects));
    }
    if context.is_now() {
        found.extend(skewed_clock(context));
    }
    found.extend(context.members().filter(|it| it.is_only_local).map(|it| only_local(context, it)));
    found.extend(shared_url(context, suspects));
    found.extend(context.peers().filter_map(|(rank, _)| snapshot_loop(context, rank, suspects)));
    suspects.extend(found);
}
