//! What to change, and what that would save: settings, and the habits of clients.

use std::collections::BTreeMap;

use laconic_basis::bounds::fewest_batches;
use laconic_history::counts::{Observation, Storage, Tally, part, table};
use laconic_mvcc::control::{Delays, Goals, Plan};
use laconic_mvcc::measure::Purpose;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_util::words::{bytes, count, number, percent, time};
use serde::Serialize;

use super::shares::{FOR_READS, FOR_WRITES};
use super::totals::{Totals, arrivals, is_latest, leader_of};

/// The wait that is suggested for writes.
const BATCH_WAIT: Micros = Micros::from_millis(50);
/// More writes a second than this, one after the other, are from clients that write all they can.
const FAST_WRITES: f64 = 200.0;
/// A smaller part of the messages or syncs is not worth a change of settings.
const WORTHWHILE: f64 = 0.2;
/// Saving fewer syncs a second is not worth any delay.
const MIN_SAVED_SYNCS: f64 = 20.0;
/// A client's behaviour is a habit if it occurs this often in all, and this often in a second.
const MIN_HABIT_COUNT: u64 = 20;
const MIN_HABIT_RATE: f64 = 1.0;
/// Fewer writes say too little about how they arrive.
const MIN_WRITES: usize = 50;
/// Fewer old versions are not worth a compaction.
const OLD_BYTES: u64 = 1 << 20;

/// A suggested change.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// Which kind it is.
    pub name: &'static str,
    /// What was seen, and what to do.
    pub words: String,
    /// The messages that it would have saved.
    pub saved_messages: f64,
    /// The syncs that it would have saved.
    pub saved_syncs: f64,
    /// The goals that it suggests, if it is about settings.
    pub goals: Option<Goals>,
    /// What a replay has shown.
    pub verified: Option<Verified>,
}

/// The costs of a replay with the present settings, and with the suggested ones.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Verified {
    /// The messages.
    pub messages: [u64; 2],
    /// The syncs.
    pub syncs: [u64; 2],
    /// The mean time of a request.
    pub latency_us: [u64; 2],
}

impl Finding {
    pub(super) fn new(name: &'static str, words: String) -> Finding {
        Finding { name, words, saved_messages: 0.0, saved_syncs: 0.0, goals: None, verified: None }
    }
}

pub fn findings(all: &[Observation], totals: &Totals, storage: Option<&Storage>) -> Vec<Finding> {
    let Some(leader) = leader_of(all) else {
        return Vec::new();
    };
    let found = [
        different_budgets(all, leader),
        batching(all, leader, totals),
        pinned_timers(leader, totals),
        unchanged_values(totals),
        polling(totals),
        unpaged_lists(totals),
        storage.and_then(never_compacted),
    ];
    found.into_iter().flatten().collect()
}

fn different_budgets(all: &[Observation], leader: &Observation) -> Option<Finding> {
    let differs =
        |one: &&Observation| is_latest(one, all) && one.goals.budget != leader.goals.budget;
    let words = format!(
        "{} and {} have different budgets, and only the leader's counts. Give all members the \
         same one.",
        all.iter().find(differs)?.name(),
        leader.name(),
    );
    Some(Finding::new("different_budgets", words))
}

fn batching(all: &[Observation], leader: &Observation, totals: &Totals) -> Option<Finding> {
    let spent = &totals.spent;
    let (arrivals, length) = arrivals(all);
    let writes = arrivals.iter().filter(|arrival| arrival.write_bytes.is_some());
    let writes = Vec::from_iter(writes.map(|arrival| arrival.at));
    let is_decided = leader.goals.batch_wait > Micros(0) || !leader.goals.budget.is_empty();
    if is_decided || writes.len() < MIN_WRITES {
        return None;
    }
    // Independent writes overlap as often as one is in progress. A lone client's never do, and
    // clients that keep the leader busy would only be slowed down.
    let is_write = |row: &&Tally| row.commits > 0 && row.reads == 0;
    let busy_us: u64 = totals.operations.values().filter(is_write).map(|row| row.busy_us).sum();
    let busy = busy_us as f64 / 1e6 / totals.seconds;
    let is_saturated = busy > 0.5 && spent.commits as f64 > FAST_WRITES * totals.seconds;
    let are_independent =
        spent.overlaps >= 3 && part(spent.overlaps, spent.commits) >= busy.min(1.0) / 5.0;
    if !are_independent || is_saturated {
        return None;
    }
    let batches_now = totals.tally.batch_parts as f64 / 1e6 / totals.seconds;
    let batches = fewest_batches(&writes, BATCH_WAIT, None) as f64 / length.as_seconds();
    let each_us = busy_us.max(1) as f64 / spent.commits.max(1) as f64;
    let saved = 1.0 - batches / batches_now;
    let messages = totals.messages(&[Purpose::Write, Purpose::Notice]) as f64;
    let words = format!(
        "Independent writes arrive {} times a second, and few share a sync. With --batch-wait=50ms \
         the members would sync {} less. A write would wait up to 50 ms, unless its client is \
         alone. A client that writes one after the other beside them would go from {} to {} writes \
         a second.",
        number(writes.len() as f64 / length.as_seconds(), 0),
        percent(saved),
        number(1e6 / each_us, 0),
        number(1e6 / (each_us + BATCH_WAIT.0 as f64), 0),
    );
    let saved_syncs = spent.log_syncs as f64 * saved;
    (saved >= WORTHWHILE && saved_syncs >= MIN_SAVED_SYNCS * totals.seconds).then_some(Finding {
        saved_messages: messages * saved,
        saved_syncs,
        goals: Some(Goals { batch_wait: BATCH_WAIT, ..leader.goals }),
        ..Finding::new("batching", words)
    })
}

fn pinned_timers(leader: &Observation, totals: &Totals) -> Option<Finding> {
    let is_pinned = leader.goals.failover.is_none() || leader.goals.heartbeat.is_some();
    if !is_pinned {
        return None;
    }
    let round_trip = leader.members.values().filter_map(|peer| peer.round_trip).max()?;
    let delays = Delays { round_trip, ..Delays::default() };
    let goal = Goals::FAILOVER;
    let plan = Plan::new(goal, None, delays, &Settings::for_goals(goal, Micros(0)).tuning);
    let heartbeats = totals.messages(&[Purpose::Heartbeat]) as f64;
    let saved = heartbeats * (1.0 - part(leader.heartbeat.0, plan.heartbeat.0));
    let all: u64 = totals.sent.iter().map(|row| row.messages).sum();
    let words = format!(
        "Flags pin the heartbeat interval to {}. Without --heartbeat-interval and \
         --election-timeout it would be {}. A crashed leader is replaced as fast, and a silent one \
         within {}.",
        time(leader.heartbeat.0 as f64),
        time(plan.heartbeat.0 as f64),
        time(goal.0 as f64),
    );
    let goals = Some(Goals { failover: Some(goal), heartbeat: None, ..leader.goals });
    let found = Finding { goals, saved_messages: saved, ..Finding::new("pinned_timers", words) };
    (saved >= WORTHWHILE * all.max(1) as f64).then_some(found)
}

/// The client and the prefix with the most of a habit, in words.
fn culprits(totals: &Totals, of: fn(&Tally) -> u64) -> (String, String) {
    let most = |rows: &BTreeMap<String, Tally>| {
        rows.iter().max_by_key(|(_, tally)| of(tally)).map(|(name, _)| name.clone())
    };
    let half = of(&totals.tally) / 2;
    let prefixes = table::longest(totals.prefixes.clone(), |tally| of(tally) > half);
    let under = most(&prefixes.into_iter().collect()).map(|name| format!(" under {name}"));
    let client = totals.clients.iter().find(|(_, tally)| of(tally) > half);
    let client = client.map_or("various clients", |(name, _)| name);
    (client.to_owned(), under.unwrap_or_default())
}

fn is_habit(times: u64, totals: &Totals) -> bool {
    times >= MIN_HABIT_COUNT && times as f64 >= MIN_HABIT_RATE * totals.seconds
}

fn unchanged_values(totals: &Totals) -> Option<Finding> {
    let all = &totals.tally;
    if !is_habit(all.unchanged, totals) {
        return None;
    }
    let (client, under) = culprits(totals, |it| it.unchanged);
    let share = part(all.unchanged, all.commits).min(1.0);
    let words = format!(
        "{} writes ({}) stored the value that was already there, most of them from \
         {client}{under}. Write only what has changed, or keep the key alive with a lease.",
        count(all.unchanged),
        percent(share),
    );
    Some(Finding {
        saved_messages: totals.messages(&FOR_WRITES) as f64 * share,
        saved_syncs: totals.share("", all).syncs * share,
        ..Finding::new("unchanged_values", words)
    })
}

fn polling(totals: &Totals) -> Option<Finding> {
    let all = &totals.tally;
    // Any client reads an unchanged key twice now and then, and so does one whose swap has failed.
    let polls = all.polls.saturating_sub(all.conflicts);
    if !is_habit(polls, totals) || part(polls, all.requests) < WORTHWHILE {
        return None;
    }
    let (client, under) = culprits(totals, |it| it.polls);
    let words = format!(
        "{} reads got the same answer as before, most of them from {client}{under}. Watch these \
         keys instead of polling them.",
        count(all.polls),
    );
    let share = part(all.polls, all.reads).min(1.0);
    let saved_messages = totals.messages(&FOR_READS) as f64 * share;
    Some(Finding { saved_messages, ..Finding::new("polling", words) })
}

fn unpaged_lists(totals: &Totals) -> Option<Finding> {
    let keys = totals.tally.unpaged_keys.checked_div(totals.tally.unpaged)?;
    let (client, under) = culprits(totals, |it| it.unpaged_keys);
    let words = format!(
        "Lists without a limit returned {} keys each, most of them to {client}{under}. With pages \
         of 500 keys, a list would need {} less memory in the member.",
        count(keys),
        percent(1.0 - part(500, keys)),
    );
    Some(Finding::new("unpaged_lists", words))
}

fn never_compacted(storage: &Storage) -> Option<Finding> {
    let words = format!(
        "The history was never compacted. Old versions take {}, and current ones {}. Compact it, \
         or set --auto-compaction-retention, to free them.",
        bytes(storage.old),
        bytes(storage.live),
    );
    let is_neglected = !storage.was_compacted && !storage.compacts_itself;
    let is_worth_it = is_neglected && storage.old > storage.live.max(OLD_BYTES);
    is_worth_it.then(|| Finding::new("never_compacted", words))
}
