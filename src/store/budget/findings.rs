//! The findings of a report: what to change, and what that would save. The findings about settings
//! come from `replays`.

use std::collections::BTreeMap;

use laconic_history::counts::{Observation, Storage, Tally, part, table};
use laconic_mvcc::control::Goals;
use laconic_util::words::{bytes, count, percent};
use serde::Serialize;

use super::shares::{READ_PURPOSES, WRITE_PURPOSES};
use super::totals::{Totals, is_latest, leader_of};

/// The smallest share of the messages or fsyncs whose saving is worth a suggestion.
pub const MIN_SAVING_SHARE: f64 = 0.2;
/// A client's behaviour is reported as a habit if it occurs this often in all, and this often in a
/// second.
const MIN_PATTERN_COUNT: u64 = 20;
const MIN_PATTERN_RATE: f64 = 1.0;
/// Old versions with fewer bytes than this are not worth a compaction.
const MIN_COMPACTABLE_BYTES: u64 = 1 << 20;

/// A suggested change.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Finding {
    /// The name of the kind of finding.
    pub name: &'static str,
    /// What was seen, and what to do.
    pub words: String,
    /// The change in a few words, or empty if it saves no message.
    #[serde(skip)]
    pub change: String,
    /// The messages that the change would have saved.
    pub saved_messages: f64,
    /// The syncs that the change would have saved.
    pub saved_syncs: f64,
    /// The goals that the finding suggests, if it is about settings.
    pub goals: Option<Goals>,
    /// The costs that a replay has measured without and with the change.
    pub verified: Option<ReplayedCosts>,
}

/// The costs of a replay without the suggested change, and with it.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ReplayedCosts {
    /// The messages.
    pub messages: [u64; 2],
    /// The syncs.
    pub syncs: [u64; 2],
    /// The mean time of a request; 0 if there is no request.
    pub latency_us: [u64; 2],
}

impl Finding {
    pub(super) fn new(name: &'static str, words: String) -> Finding {
        Finding { name, words, ..Finding::default() }
    }
}

pub fn findings(all: &[Observation], totals: &Totals, storage: Option<&Storage>) -> Vec<Finding> {
    let Some(leader) = leader_of(all) else {
        return Vec::new();
    };
    let found = [
        different_budgets(all, leader),
        unchanged_values(totals),
        polling_finding(totals),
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

/// The client and the prefix with the largest value of the counter `of`, in words.
fn top_client_and_prefix(totals: &Totals, of: fn(&Tally) -> u64) -> (String, String) {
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

fn is_recurring_pattern(times: u64, totals: &Totals) -> bool {
    times >= MIN_PATTERN_COUNT && times as f64 >= MIN_PATTERN_RATE * totals.seconds
}

fn unchanged_values(totals: &Totals) -> Option<Finding> {
    let all = &totals.tally;
    if !is_recurring_pattern(all.unchanged, totals) {
        return None;
    }
    let (client, under) = top_client_and_prefix(totals, |it| it.unchanged);
    let share = part(all.unchanged, all.commits).min(1.0);
    let words = format!(
        "{} writes ({}) stored the value that was already there, most of them from \
         {client}{under}. Write only what has changed, or keep the key alive with a lease.",
        count(all.unchanged),
        percent(share),
    );
    Some(Finding {
        change: "write only what has changed".to_owned(),
        saved_messages: totals.messages(&WRITE_PURPOSES) as f64 * share,
        saved_syncs: totals.share("", all).syncs * share,
        ..Finding::new("unchanged_values", words)
    })
}

fn polling_finding(totals: &Totals) -> Option<Finding> {
    let all = &totals.tally;
    // Do not count the reads that follow a failed compare-and-swap. Any client also rereads an
    // unchanged key now and then, so only frequent repeats are reported.
    let polls = all.polls.saturating_sub(all.conflicts);
    if !is_recurring_pattern(polls, totals) || part(polls, all.requests) < MIN_SAVING_SHARE {
        return None;
    }
    let (client, under) = top_client_and_prefix(totals, |it| it.polls);
    let words = format!(
        "{} reads got the same answer as before, most of them from {client}{under}. Watch these \
         keys instead of polling them.",
        count(all.polls),
    );
    let share = part(all.polls, all.reads).min(1.0);
    let saved_messages = totals.messages(&READ_PURPOSES) as f64 * share;
    let change = "watch the keys".to_owned();
    Some(Finding { change, saved_messages, ..Finding::new("polling", words) })
}

fn unpaged_lists(totals: &Totals) -> Option<Finding> {
    let keys = totals.tally.unpaged_keys.checked_div(totals.tally.unpaged)?;
    let (client, under) = top_client_and_prefix(totals, |it| it.unpaged_keys);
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
    let is_worth_it = is_neglected && storage.old > storage.live.max(MIN_COMPACTABLE_BYTES);
    is_worth_it.then(|| Finding::new("never_compacted", words))
}
