//! What batches cost, and how many there are.

use laconic_model::bounds::{self, ample_lag};
use laconic_raft::tuning::FanOut;
use laconic_raft::{Cause, Micros, Why};
use laconic_util::words::{count, counted, number, time};
use serde_json::json;

use super::check::turn;
use super::rounds::added_heartbeats;
use crate::figures;
use crate::heartbeat_model::Variation;
use crate::report::{Finding, LingerPoint};
use crate::run_data::RunData;

/// A check needs at least this many batches.
const MIN_BATCHES: usize = 10;
/// A limit of entries for each batch that is enough for everyone.
const AMPLE_ENTRIES: u64 = 256;
/// The longest linger that is recommended, in microseconds.
const LONGEST_LINGER_US: u64 = 10_000;
/// A longer linger must save at least this share of all messages.
const WORTH_A_WAIT: f64 = 0.1;

/// The names of the numbers that say how much longer a put takes after a change.
pub const ADDED_DELAY: &str = "added delay";
pub const ADDED_WAIT: &str = "added wait";

/// The result of `find`, if the run has enough batches for it.
pub fn with_batches(run: &RunData, find: fn(&RunData) -> Finding) -> Finding {
    if run.led.batches.len() < MIN_BATCHES {
        return Finding::too_little(format!("The run has fewer than {MIN_BATCHES} batches."));
    }
    find(run)
}

/// Finds batches sent to more than a quorum.
pub fn wide_fan_out(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let batches = run.led.batches.len() as u64;
    let spent = run.ledger.charged(Cause::Replicate);
    let quorum = 2 * run.info.others_needed() * batches;
    // Rounds for reads go to the same members.
    let rounds = run.ledger.charged(Cause::Confirm) as f64;
    let spared = 1.0 - quorum as f64 / spent.max(1) as f64;
    let added = added_heartbeats(run, Variation::Rotation);
    let saving = (spent.saturating_sub(quorum)) as f64 + rounds * spared - added;
    let summary = format!(
        "A batch cost {} messages. Sending it to a rotating quorum would cost {}, with the same \
         latency.",
        number(spent as f64 / batches as f64, 2),
        2 * run.info.others_needed()
    );
    let changes = match tuning.fan_out {
        FanOut::Star | FanOut::Broadcast => turn(tuning, "fan_out", json!(FanOut::Thrifty)),
        FanOut::Thrifty | FanOut::Chain => None,
    };
    Finding::saving(run, saving, changes, summary)
        .number("batches", batches as f64, "batches")
        .number("messages for them", spent as f64, "messages")
        .number("heartbeats instead", added, "messages")
}

/// Finds whether a chain in place of a thrifty quorum would save messages, at the cost of delay.
pub fn chain_instead(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let others_needed = run.info.others_needed();
    let batches = run.led.batches.len() as u64;
    let added_us = run.evidence.one_way_us * (others_needed - 1);
    let saving = ((others_needed - 1) * batches) as f64;
    let summary = format!(
        "Along a chain a batch costs {} messages instead of {}, and takes about {} longer.",
        others_needed + 1,
        2 * others_needed,
        time(added_us as f64)
    );
    // A chain saves nothing where one message in a hundred is lost.
    let fits = tuning.fan_out == FanOut::Thrifty && run.loss < 0.01;
    let changes = turn(tuning, "fan_out", json!(FanOut::Chain)).filter(|_| fits);
    Finding::saving(run, saving, changes, summary)
        .number("batches", batches as f64, "batches")
        .number(ADDED_DELAY, added_us as f64, "µs")
}

/// Finds batches that were sent at once because of a low limit of entries.
pub fn small_batches(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let waits = run.led.waits(Micros(tuning.linger_us));
    let merged = bounds::fewest_batches(&waits, Some(AMPLE_ENTRIES));
    let limited = bounds::fewest_batches(&waits, Some(tuning.batch_most_entries));
    let spared = limited.saturating_sub(merged);
    let saving = spared as f64 * figures::messages_per_batch(&run.ledger, &run.led);
    let summary = format!(
        "{} could have been merged with the previous one, but a batch is limited to {}.",
        counted(spared, "batch", "batches"),
        counted(tuning.batch_most_entries, "entry", "entries")
    );
    let few = tuning.batch_most_entries < AMPLE_ENTRIES;
    let changes = turn(tuning, "batch_most_entries", AMPLE_ENTRIES).filter(|_| few);
    Finding::saving(run, saving, changes, summary)
        .number("batches", run.led.batches.len() as f64, "batches")
        .number("that could be spared", spared as f64, "batches")
}

/// Of the longer lingers that can be recommended, the shortest that merges nearly as many batches
/// as any of them.
pub(super) fn better_linger(run: &RunData) -> Option<&LingerPoint> {
    let allowed = run.info.tuning.linger_us + 1..=LONGEST_LINGER_US;
    let mut points = run.linger.iter().filter(|point| allowed.contains(&point.linger_us));
    let most = points.clone().map(|point| point.messages_saved).fold(0.0, f64::max);
    points.find(|point| point.messages_saved >= 0.8 * most)
}

/// Finds batches that a little more linger would have merged.
pub fn short_linger(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let Some(point) = better_linger(run) else {
        return Finding::nothing("A longer linger would not be worth the delay.");
    };
    let summary = format!(
        "Waiting {} would give {} instead of {}, and delay each put by {} on average.",
        time(point.linger_us as f64),
        counted(point.batches, "batch", "batches"),
        count(run.led.batches.len() as u64),
        time(point.added_wait_us)
    );
    let worth = point.messages_saved >= run.messages() as f64 * WORTH_A_WAIT;
    let mut changes = Vec::new();
    if worth {
        changes.extend(turn(tuning, "linger_us", point.linger_us));
        // Batches of several entries would go directly, and the linger would save less.
        changes.extend(turn(tuning, "chain_most_entries", 0));
    }
    Finding::saving(run, point.messages_saved, changes, summary)
        .number("batches", run.led.batches.len() as f64, "batches")
        .number(ADDED_WAIT, point.added_wait_us, "µs")
}

/// Finds entries sent by catch-up messages to followers that the rotation would have reached, and
/// entries sent twice.
pub fn catch_up(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let needless = run.evidence.needless_catch_ups;
    let summary = format!(
        "{} updated healthy followers that were more than {} behind. The next batches would have \
         carried those entries anyway.",
        counted(needless, "message", "messages"),
        counted(tuning.lag_most_entries, "entry", "entries")
    );
    let again = run.evidence.entries_sent_again;
    let ample = ample_lag(run.info.replicas);
    let short = tuning.lag_most_entries < ample;
    let changes = turn(tuning, "lag_most_entries", ample).filter(|_| short);
    let all = run.ledger.count(|cell| cell.why == Why::Own(Cause::CatchUp));
    Finding::saving(run, needless as f64, changes, summary)
        .number("catch-ups", all as f64, "messages")
        .number("entries sent to a receiver twice", again as f64, "entries")
}
