//! What batches cost, and how many there are.

use laconic_model::bounds;
use laconic_model::bounds::ample_lag;
use laconic_raft::tuning::FanOut;
use laconic_raft::{Cause, Micros, Why};
use laconic_util::words::{count, counted, number, time};
use serde_json::json;

use super::super::figures;
use super::super::report::LingerPoint;
use super::super::run_data::RunData;
use super::check::{Found, turn};
use super::rounds::added_heartbeats;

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

fn too_few(run: &RunData) -> Option<Found> {
    let few = run.led.batches.len() < MIN_BATCHES;
    few.then(|| Found::too_little(format!("The run has fewer than {MIN_BATCHES} batches.")))
}

/// Finds batches sent to more than a quorum.
pub fn wide_fan_out(run: &RunData) -> Found {
    let tuning = &run.info.tuning;
    if let Some(found) = too_few(run) {
        return found;
    }
    let batches = run.led.batches.len() as u64;
    let spent = run.ledger.charged(Cause::Replicate);
    let quorum = 2 * run.info.others_needed() * batches;
    // Rounds for reads go to the same members.
    let rounds = run.ledger.charged(Cause::Confirm) as f64;
    let spared = 1.0 - quorum as f64 / spent.max(1) as f64;
    let added = added_heartbeats(run, run.evidence.needed_heartbeats.rotation);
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
    Found::saving(run, saving, changes, summary)
        .number("batches", batches as f64, "batches")
        .number("messages for them", spent as f64, "messages")
        .number("heartbeats instead", added, "messages")
}

/// Finds whether a chain in place of a thrifty quorum would save messages, at the cost of delay.
pub fn chain_instead(run: &RunData) -> Found {
    let tuning = &run.info.tuning;
    if let Some(found) = too_few(run) {
        return found;
    }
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
    Found::saving(run, saving, changes, summary)
        .number("batches", batches as f64, "batches")
        .number(ADDED_DELAY, added_us as f64, "µs")
}

/// Finds batches that were sent at once because of a low limit of entries.
pub fn small_batches(run: &RunData) -> Found {
    let tuning = &run.info.tuning;
    if let Some(found) = too_few(run) {
        return found;
    }
    let arrivals: Vec<Micros> = run.led.arrivals.iter().map(|arrival| arrival.at).collect();
    let linger = Micros(tuning.linger_us);
    let merged = bounds::fewest_batches(&arrivals, linger, Some(AMPLE_ENTRIES));
    let limited = bounds::fewest_batches(&arrivals, linger, Some(tuning.batch_most_entries));
    let spared = limited.saturating_sub(merged);
    let saving = spared as f64 * figures::messages_per_batch(&run.ledger, &run.led);
    let summary = format!(
        "{} could have been merged with the previous one, but a batch is limited to {}.",
        counted(spared, "batch", "batches"),
        counted(tuning.batch_most_entries, "entry", "entries")
    );
    let few = tuning.batch_most_entries < AMPLE_ENTRIES;
    let changes = turn(tuning, "batch_most_entries", AMPLE_ENTRIES).filter(|_| few);
    Found::saving(run, saving, changes, summary)
        .number("batches", run.led.batches.len() as f64, "batches")
        .number("that could be spared", spared as f64, "batches")
}

/// What longer lingers would have done, the shortest first, as far as they can be recommended.
pub(super) fn longer_lingers(run: &RunData) -> impl Iterator<Item = &LingerPoint> + Clone {
    let present_us = run.info.tuning.linger_us;
    let is_allowed = move |us: u64| us > present_us && us <= LONGEST_LINGER_US;
    run.linger.iter().filter(move |point| is_allowed(point.linger_us))
}

/// Finds batches that a little more linger would have merged.
pub fn short_linger(run: &RunData) -> Found {
    let tuning = &run.info.tuning;
    if let Some(found) = too_few(run) {
        return found;
    }
    let allowed = longer_lingers(run);
    let most = allowed.clone().map(|point| point.messages_saved).fold(0.0, f64::max);
    // Takes the shortest linger that saves nearly as much as the longest.
    let Some(point) = allowed.clone().find(|point| point.messages_saved >= 0.8 * most) else {
        return Found::nothing("A longer linger would not be worth the delay.");
    };
    let all = run.ledger.count(|_| true) as f64;
    let summary = format!(
        "Waiting {} would give {} instead of {}, and delay each put by {} on average.",
        time(point.linger_us as f64),
        counted(point.batches, "batch", "batches"),
        count(run.led.batches.len() as u64),
        time(point.added_wait_us)
    );
    let worth = point.messages_saved >= all * WORTH_A_WAIT;
    let mut changes = Vec::new();
    if worth {
        changes.extend(turn(tuning, "linger_us", point.linger_us));
        // Batches of several entries would go directly, and the linger would save less.
        changes.extend(turn(tuning, "chain_most_entries", 0));
    }
    Found::saving(run, point.messages_saved, changes, summary)
        .number("batches", run.led.batches.len() as f64, "batches")
        .number(ADDED_WAIT, point.added_wait_us, "µs")
}

/// Finds entries sent by catch-up messages to followers that the rotation would have reached, and
/// entries sent twice.
pub fn catch_up(run: &RunData) -> Found {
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
    Found::saving(run, needless as f64, changes, summary)
        .number("catch-ups", all as f64, "messages")
        .number("entries sent to a receiver twice", again as f64, "entries")
}
