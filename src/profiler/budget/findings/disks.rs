//! Findings about disks. Syncs cost no messages, so these give advice instead of a saving.

use laconic_raft::Micros;
use laconic_raft::tuning::FanOut;
use laconic_util::words::{count, counted, time};

use super::batching::better_linger;
use super::check::controlled;
use crate::report::{Finding, LingerPoint};
use crate::run_data::RunData;

/// With fewer syncs than this nothing is said of a replica's disk.
const MIN_SYNCS: usize = 20;
/// A disk is slow if it takes this many times as long as the others.
const SLOW: u64 = 3;
/// One that takes less than this is never slow.
const SLOW_FROM: Micros = Micros(500);
/// Syncs are reported if they take at least this share of a put's latency.
const SIGNIFICANT_SHARE: f64 = 0.2;
/// A longer linger must spare at least this share of the batches.
const WORTH_A_WAIT: f64 = 1.0 / 3.0;

/// Finds a replica whose syncs take much longer than those of the others.
pub fn slow_disk(run: &RunData) -> Finding {
    let mut typical = run.disks.typical();
    typical.retain(|(_, syncs, _)| *syncs >= MIN_SYNCS);
    typical.sort_by_key(|(_, _, took)| *took);
    let Some((slowest, _, took)) = typical.pop().filter(|_| typical.len() > 1) else {
        let least = format!("Fewer than three replicas have synced {MIN_SYNCS} times.");
        return Finding::too_little(least);
    };
    let others = typical[typical.len() / 2].2;
    let [slow, usual] = [took, others].map(|sync| time(sync.0 as f64));
    let summary =
        format!("Half of the syncs of {slowest} took {slow} or longer, where others take {usual}.");
    if took < Micros(SLOW * others.0).max(SLOW_FROM) {
        return Finding::nothing(summary);
    }
    let advice = "Give it a disk as fast as the others, or one that nothing else writes to.";
    Finding::advised(summary, advice)
}

/// Finds followers that synced batch after batch, where a linger would have made fewer batches.
pub fn shared_syncs(run: &RunData) -> Finding {
    let batches = run.led.batches.len() as u64;
    let spared = |point: &LingerPoint| batches.saturating_sub(point.batches) as f64;
    let point = better_linger(run).filter(|point| spared(point) >= WORTH_A_WAIT * batches as f64);
    let Some(point) = point.filter(|_| batches >= MIN_SYNCS as u64) else {
        return Finding::nothing("A longer linger would save few syncs.");
    };
    let summary = format!(
        "The replicas synced {} times, for {}. Waiting {} would reduce the batches to {}, \
         and delay each put by {} on average.",
        count(run.disks.syncs),
        counted(batches, "batch", "batches"),
        time(point.linger_us as f64),
        count(point.batches),
        time(point.added_wait_us)
    );
    let advice = format!("With linger_us = {} followers sync less often.", point.linger_us);
    Finding::advised(summary, controlled(&run.info.tuning, "linger_us").unwrap_or(advice))
}

/// Finds puts that wait for syncs for much of their time.
pub fn waits_for_disks(run: &RunData) -> Finding {
    let puts = run.latency.iter().find(|row| row.kind == "put");
    let synced = puts.and_then(|row| row.stages.iter().find(|stage| stage.stage == "synced"));
    let (Some(puts), Some(synced)) = (puts, synced) else {
        return Finding::too_little("No put was answered.");
    };
    let (took_us, synced_us) = (puts.total.p50_us as f64, synced.time.p50_us as f64);
    let summary = format!(
        "Half of the puts took {} or longer, and half waited {} or longer for syncs.",
        time(took_us),
        time(synced_us)
    );
    if synced_us < SIGNIFICANT_SHARE * took_us {
        return Finding::nothing(summary);
    }
    let (tuning, more) = (&run.info.tuning, run.info.others_needed() - 1);
    let advice = match tuning.fan_out {
        FanOut::Chain if more > 0 => controlled(tuning, "fan_out").unwrap_or_else(|| {
            format!(
                "Along a chain one follower syncs after the other. With fan_out = \"thrifty\" \
                 they sync in parallel, for {} more per batch.",
                counted(more, "message", "messages")
            )
        }),
        _ => "Only faster disks would help.".to_owned(),
    };
    Finding::advised(summary, advice)
}
