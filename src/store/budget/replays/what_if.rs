//! Replays the observed requests on a cluster that does not exist yet.

use std::str::FromStr;

use bytesize::ByteSize;
use laconic_model::shared_settings::{SharedSetting, load_factor};
use laconic_mvcc::control::{Goals, LimitCompliance, Resource};
use laconic_raft::Micros;
use laconic_store_sim::{LatencyDistribution, Machine, MeasuredLink, Replay};
use laconic_util::bandwidth::Bandwidth;
use laconic_util::times::{Unit, with_unit};
use laconic_util::words::number;
use serde::Serialize;

use super::blind_spots::blind_spots;
use super::figures::{Figures, LinkBytes};
use super::observed::with_goals;
use super::replayer::Replayer;

const KEYS: &str = "members, load, leader, sync, round-trip, bandwidth, MEMBER.sync, \
                    MEMBER.round-trip, MEMBER.bandwidth, batch-wait, failover-goal, latency-goal, \
                    election-timeout, heartbeat-interval, budget-messages-per-second, \
                    budget-syncs-per-second and budget-bytes-per-day";
const MAX_MEMBERS: usize = 9;
const LONGEST_DELAY: Micros = Micros::from_seconds(1);

/// One difference between the observed cluster and that of a what-if, such as `m3.sync=25ms`.
#[derive(Clone, Debug)]
pub struct Change {
    text: String,
    edit: Edit,
}

#[derive(Clone, Debug)]
enum Edit {
    Members(usize),
    /// The factor on the number of clients.
    Load(f64),
    Leader(String),
    /// The median time at the named member, or else at all of them.
    Sync(Option<String>, Micros),
    RoundTrip(Option<String>, Micros),
    Bandwidth(Option<String>, Bandwidth),
    BatchWait(Micros),
    Budget(Resource, u64),
    LatencyGoal(Micros),
    FailoverGoal(Micros),
    ElectionTimeout(Micros),
    HeartbeatInterval(Micros),
}

/// The time in the `value` of `key`, which must be from `least` to `most`.
fn time_in(key: &str, value: &str, least: Micros, most: Micros) -> Result<Micros, String> {
    let time =
        if key.ends_with("_us") { Unit::Microseconds.parse(value) } else { with_unit(value) };
    let time = time.and_then(|time| time.as_micros().try_into().ok());
    time.map(Micros).filter(|time| (least..=most).contains(time)).ok_or_else(|| {
        let [least, most] = [least, most].map(|it| it.0 / 1_000);
        format!("must be a time with its unit, from {least}ms to {most}ms")
    })
}

/// The limit of a budget whose flag is called `name`.
fn budget_limit(name: &str, value: &str) -> Result<Edit, String> {
    let has_name = |it: &Resource| name == format!("budget-{}", it.name().replace('_', "-"));
    let resource =
        Resource::ALL.into_iter().find(has_name).ok_or(format!("the keys are {KEYS}"))?;

    let (limit, rule) = match resource {
        Resource::Bytes => (value.parse().ok().map(|ByteSize(it)| it), "a size, such as 20GB,"),
        Resource::Messages | Resource::Syncs => (value.parse().ok(), "a whole number"),
    };
    let limit = limit.filter(|limit| *limit > 0).ok_or(format!("must be {rule} above 0"))?;
    Ok(Edit::Budget(resource, limit))
}

impl FromStr for Change {
    type Err = String;

    fn from_str(text: &str) -> Result<Change, String> {
        let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE, such as members=5")?;
        let (member, key) = key.rsplit_once('.').map_or((None, key), |it| (Some(it.0), it.1));
        let member = member.map(str::to_owned);
        let delay = || time_in(key, value, Micros(0), LONGEST_DELAY);
        let timer =
            |least_ms| time_in(key, value, Micros::from_millis(least_ms), Goals::MAX_FAILOVER);

        let edit = match (SharedSetting::called(key), &member) {
            (Some(SharedSetting::Sync), _) => Edit::Sync(member, delay()?),
            (Some(SharedSetting::RoundTrip), _) => Edit::RoundTrip(member, delay()?),
            (Some(SharedSetting::Bandwidth), _) => Edit::Bandwidth(member, value.parse()?),
            (Some(SharedSetting::Members), None) => {
                let count = value.parse().ok().filter(|count| (1..=MAX_MEMBERS).contains(count));
                Edit::Members(count.ok_or(format!("must be from 1 to {MAX_MEMBERS}"))?)
            }
            (Some(SharedSetting::Load), None) => Edit::Load(load_factor(value)?),
            (Some(SharedSetting::BatchWait), None) => Edit::BatchWait(delay()?),
            (Some(SharedSetting::ElectionTimeout), None) => Edit::ElectionTimeout(timer(50)?),
            (Some(SharedSetting::HeartbeatInterval), None) => Edit::HeartbeatInterval(timer(5)?),
            (None, None) => match key.replace('_', "-").as_str() {
                "leader" => Edit::Leader(value.to_owned()),
                "failover-goal" => Edit::FailoverGoal(timer(200)?),
                "latency-goal" => Edit::LatencyGoal(timer(10)?),
                name => budget_limit(name, value)?,
            },
            _ => return Err(format!("the keys are {KEYS}")),
        };
        Ok(Change { text: text.to_owned(), edit })
    }
}

/// The place of the member with this `name`.
fn place_of(replay: &Replay, name: &str) -> Result<usize, String> {
    replay.machines.iter().position(|machine| machine.name == name).ok_or_else(|| {
        let names = Vec::from_iter(replay.machines.iter().map(|machine| machine.name.as_str()));
        format!("the voters are {}", names.join(", "))
    })
}

/// Removes the last follower. Its clients go to the machine before it.
fn remove_member(replay: &mut Replay) {
    let last = replay.machines.len() - 1;
    let gone = if replay.leader == last { last - 1 } else { last };
    let moved = |place: usize| if place >= gone { place.saturating_sub(1) } else { place };

    replay.machines.remove(gone);
    replay.leader = moved(replay.leader);
    replay.load.move_requests(moved);
    let links = std::mem::take(&mut replay.links).into_iter();
    let kept = links.filter(|((one, other), _)| *one != gone && *other != gone);
    replay.links = kept.map(|((one, other), it)| ((moved(one), moved(other)), it)).collect();
}

/// The middle one of `all`, by the median of their `times`.
fn typical<'a, T: Clone + 'a>(
    all: impl Iterator<Item = &'a T>,
    times: fn(&T) -> &LatencyDistribution,
) -> Option<T> {
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|one| times(one).median());
    all.get(all.len() / 2).copied().cloned()
}

/// Adds members with a typical disk and typical links, or removes followers.
fn resize(replay: &mut Replay, count: usize) {
    while replay.machines.len() > count {
        remove_member(replay);
    }

    let machine = typical(replay.machines.iter(), |it| &it.disk.syncs).expect("a voter remains");
    let nearby = LatencyDistribution::exactly(Micros(200));
    let unmeasured = MeasuredLink { round_trips: nearby, bandwidth: None };
    let link = typical(replay.links.values(), |it| &it.round_trips).unwrap_or(unmeasured);
    for (number, place) in (1..).zip(replay.machines.len()..count) {
        replay.machines.push(Machine { name: format!("new{number}"), ..machine.clone() });
        replay.links.extend((0..place).map(|other| ((other, place), link.clone())));
    }
}

/// The links of the member at the place `only`, or else all links.
fn links_of(replay: &mut Replay, only: Option<usize>) -> impl Iterator<Item = &mut MeasuredLink> {
    let links = replay.links.iter_mut();
    let own =
        links.filter(move |((one, other), _)| only.is_none_or(|it| it == *one || it == *other));
    own.map(|(_, link)| link)
}

impl Edit {
    fn apply(&self, replay: &mut Replay) -> Result<(), String> {
        let place =
            |name: &Option<String>| name.as_deref().map(|it| place_of(replay, it)).transpose();
        let mut goals = replay.settings.goals;
        let mut timeout = replay.settings.tuning.election_timeout_min();

        match self {
            Edit::Members(count) => resize(replay, *count),
            Edit::Leader(name) => replay.leader = place_of(replay, name)?,
            Edit::Load(factor) => replay.load = replay.load.multiplied(*factor),
            Edit::Sync(name, median) => {
                let only = place(name)?;
                for (place, machine) in replay.machines.iter_mut().enumerate() {
                    if only.is_none_or(|only| only == place) {
                        machine.disk.syncs = machine.disk.syncs.with_median(*median);
                    }
                }
            }
            Edit::RoundTrip(name, median) => {
                let only = place(name)?;
                for link in links_of(replay, only) {
                    link.round_trips = link.round_trips.with_median(*median);
                }
            }
            Edit::Bandwidth(name, bandwidth) => {
                let only = place(name)?;
                links_of(replay, only).for_each(|link| link.bandwidth = Some(*bandwidth));
            }
            Edit::Budget(Resource::Messages, limit) => {
                goals.budget.messages_per_second = Some(*limit)
            }
            Edit::Budget(Resource::Syncs, limit) => goals.budget.syncs_per_second = Some(*limit),
            Edit::Budget(Resource::Bytes, limit) => goals.budget.bytes_per_day = Some(*limit),
            Edit::LatencyGoal(goal) => replay.settings.latency_goal = *goal,
            Edit::BatchWait(wait) => goals.batch_wait = *wait,
            Edit::FailoverGoal(goal) => (goals.failover, goals.heartbeat) = (Some(*goal), None),
            Edit::ElectionTimeout(pinned) => (goals.failover, timeout) = (None, *pinned),
            Edit::HeartbeatInterval(pinned) => goals.heartbeat = Some(*pinned),
        }
        *replay = with_goals(replay, goals, timeout);
        Ok(())
    }

    /// What a replay with this edit cannot know.
    const fn blind_spot(&self) -> Option<&'static str> {
        match self {
            Edit::Members(_) => Some(
                "A new member has the typical disk and links of the present ones, and no clients.",
            ),
            Edit::Load(_) => Some(
                "More load means more clients like the present ones. No member measures the \
                 bandwidth of its links, so state it with `--set bandwidth`.",
            ),
            Edit::Budget(Resource::Bytes, _) => {
                Some("Only the bytes of the log count, and not those of snapshots and the history.")
            }
            Edit::Budget(..) => {
                Some("A budget must hold in the busiest seconds, and not on average.")
            }
            Edit::RoundTrip(..) => Some("The times lack the way from a client to its member."),
            _ => None,
        }
    }
}

/// The cluster of `replay` after `changes`, in their order.
pub fn with_changes(replay: &Replay, changes: &[Change]) -> Result<Replay, String> {
    let mut replay = replay.clone();
    for change in changes {
        change.edit.apply(&mut replay).map_err(|cause| format!("{}: {cause}", change.text))?;
    }

    match changes.last() {
        Some(last) if !replay.settings.has_room_for_heartbeats() => Err(format!(
            "{}: the heartbeat interval must be at most 65 % of the election timeout, or 43 % of \
             the failover goal",
            last.text
        )),
        _ => Ok(replay),
    }
}

/// What a cluster that does not exist yet would do.
#[derive(Clone, Debug, Serialize)]
pub struct WhatIf {
    /// How it differs from the observed one.
    pub changes: Vec<String>,
    /// Its replay.
    pub figures: Figures,
    /// How it would keep each limit of its budget.
    pub budget: Vec<LimitCompliance>,
    /// What that replay cannot predict.
    pub blind_spots: Vec<String>,
    /// The links that could not carry their bytes. A replay ends before their queues are full.
    pub overloaded_links: Vec<LinkBytes>,
    /// Whether a link's bandwidth is only estimated.
    #[serde(skip)]
    pub has_estimated_bandwidth: bool,
    /// Whether a majority remains if one member fails.
    #[serde(skip)]
    pub survives_a_failure: bool,
}

/// The links of `replay` whose traffic in `figures` exceeds their bandwidth.
fn overloaded_links(replay: &Replay, figures: &Figures) -> Vec<LinkBytes> {
    let is_overloaded = |traffic: &&LinkBytes| {
        let [from, to] = [&traffic.from, &traffic.to].map(|name| place_of(replay, name).ok());
        let link = from.min(to).zip(from.max(to)).and_then(|pair| replay.links.get(&pair));
        let bandwidth = link.and_then(|link| link.bandwidth);
        bandwidth.is_some_and(|it| traffic.bytes_per_second > it.bytes_per_second() as f64)
    };
    figures.links.iter().filter(is_overloaded).cloned().collect()
}

/// The bandwidth that the `changed` replay still has from the fit of the `observed` one.
fn estimated_bandwidth(observed: &Replay, changed: &Replay) -> Option<Bandwidth> {
    let estimate = observed.links.values().find_map(|link| link.bandwidth);
    estimate.filter(|_| changed.links.values().any(|link| link.bandwidth == estimate))
}

impl WhatIf {
    /// Replays the observed cluster after `changes`.
    pub(super) fn of(changes: &[Change], replayer: &Replayer) -> Result<WhatIf, String> {
        let replay = with_changes(&replayer.observed.replay, changes)?;
        let result = replay.run()?;
        let figures = replayer.accuracy.predicted(&replay, &result);

        let observed = &replayer.observed;
        let mut spots = blind_spots(observed, &replay, &result);
        for spot in changes.iter().filter_map(|change| change.edit.blind_spot()) {
            if !spots.contains(&spot) {
                spots.push(spot);
            }
        }

        let mut blind_spots = Vec::from_iter(spots.into_iter().map(str::to_owned));
        let estimate = estimated_bandwidth(&observed.replay, &replay);
        if let Some(bandwidth) = estimate {
            blind_spots.push(format!(
                "The links are assumed to carry {} Mbit/s, which would explain the time of the \
                 large writes. A CPU can cause that time too, so use `--set bandwidth`.",
                number(bandwidth.megabits(), 0)
            ));
        }
        let [before, after] = [&observed.replay, &replay].map(|it| it.load.clients.len());
        if before > 0 && changes.iter().any(|change| matches!(change.edit, Edit::Load(_))) {
            blind_spots.push(format!(
                "The number of waiting clients goes from {before} to {after}, after rounding."
            ));
        }

        Ok(WhatIf {
            changes: changes.iter().map(|change| change.text.clone()).collect(),
            overloaded_links: overloaded_links(&replay, &figures),
            has_estimated_bandwidth: estimate.is_some(),
            survives_a_failure: replay.machines.len() >= 3,
            figures: Figures { failover_us: replay.failover(), ..figures },
            budget: result.compliance,
            blind_spots,
        })
    }
}
