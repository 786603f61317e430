//! Findings about resent, undeliverable and rejected messages.

use laconic_raft::{Cause, Tuning, Why};
use laconic_records::Fate;
use laconic_util::words::{count, counted, number, time};

use super::check::{is_significant, turn};
use crate::report::{Change, Finding};
use crate::run_data::RunData;

/// Finds resends whose first copy had arrived: the timeout is below the round trip.
pub fn early_resends(run: &RunData) -> Finding {
    let (tuning, evidence) = (&run.info.tuning, &run.evidence);
    let long = evidence.long_round_trip_us;
    // One and a half times a round trip that nearly all stay below, in whole milliseconds.
    let wanted_us = (long * 3 / 2).div_ceil(1_000) * 1_000;
    // Where followers ask before they campaign, a heartbeat may be late by two resends (R28).
    let timeout_us = if tuning.inquiries > 0 { tuning.election_timeout_min_us } else { u64::MAX };
    let longest_us = tuning.heartbeat_interval_us.min(timeout_us / 4);
    let to = wanted_us.min(longest_us).max(tuning.resend_timeout_us);
    let summary = format!(
        "{} went out while the reply to the original was still in flight; 999 of 1,000 round \
         trips take up to {}, the timeout is {}.",
        counted(evidence.early_resends, "resend", "resends"),
        time(long as f64),
        time(tuning.resend_timeout_us as f64)
    );
    // A measured timeout is never shorter than the setting, so the setting is changed there too.
    let mut changes: Vec<Change> = turn(tuning, "resend_timeout_us", to).into_iter().collect();
    if !changes.is_empty() {
        let heartbeat_us = tuning.heartbeat_interval_us.min(timeout_us - 2 * to);
        changes.extend(turn(tuning, "heartbeat_interval_us", heartbeat_us));
    }
    let saving = evidence.early_resend_messages as f64;
    Finding::saving(run, saving, changes, summary)
        .number("too early", evidence.early_resends as f64, "resends")
        .number("with their answers", saving, "messages")
        .number("needed", evidence.needed_resends as f64, "resends")
}

/// Finds resends of lost messages, which cannot be avoided.
pub fn needed_resends(run: &RunData) -> Finding {
    let needed = run.evidence.needed_resends;
    let resends = counted(needed, "resend", "resends");
    if !is_significant(run, needed as f64) {
        return Finding::nothing(format!("{resends} replaced lost messages."));
    }
    let mut summary = format!("{resends} followed a message or reply that did not arrive.");
    if run.loss > 0.0 {
        summary += &format!(" {} % of all messages were lost.", number(run.loss * 100.0, 1));
    }
    Finding::noted(summary + " No setting avoids these resends.")
        .number("needed", needed as f64, "resends")
        .number("lost", run.loss * 100.0, "% of messages")
}

/// Finds messages to dead replicas and to those behind a partition.
pub fn dead_letters(run: &RunData) -> Finding {
    let tuning = &run.info.tuning;
    let dead = run.ledger.count(|cell| cell.fate == Fate::Dead);
    let cut_off = run.ledger.count(|cell| cell.fate == Fate::CutOff);
    let in_vain = dead + cut_off;
    let mut summary = format!("{} went to dead replicas", counted(dead, "message", "messages"));
    if cut_off > 0 {
        summary += &format!(", and {} across a partition", count(cut_off));
    }
    let interval_us = tuning.probe_interval().0;
    summary += &format!(
        ". After the leader notices the failure, it sends a probe every {} (probe_interval_us).",
        time(interval_us as f64)
    );
    if !is_significant(run, in_vain as f64) {
        return Finding::nothing(summary);
    }
    let probes = run.ledger.count(|cell| {
        matches!(cell.fate, Fate::Dead | Fate::CutOff) && cell.why.cause() == Cause::Probe
    });
    let ample_us = Tuning::course().probe_interval_us;
    let saving = probes as f64 * (1.0 - interval_us as f64 / ample_us as f64);
    let changes = turn(tuning, "probe_interval_us", ample_us);
    Finding::saving(run, saving, changes, summary)
        .or_noted()
        .number("to the dead", dead as f64, "messages")
        .number("cut off", cut_off as f64, "messages")
        .number("probes", probes as f64, "messages")
}

/// Finds refused appends, and what was sent to find where logs agree.
pub fn rejections(run: &RunData) -> Finding {
    let refused = run.ledger.count(|cell| {
        let of_election = matches!(cell.why.cause(), Cause::Campaign | Cause::Retry);
        matches!(cell.why, Why::Reject(_)) && !of_election
    });
    let probed = run.ledger.charged(Cause::Probe);
    let probes = counted(probed, "message was a probe", "messages were probes");
    if refused == 0 {
        return Finding::nothing(format!("No append was refused; {probes}."));
    }
    let appends = counted(refused, "append was", "appends were");
    Finding::noted(format!(
        "{appends} refused; {probes}. Conflict hints limit refusals to one or two per follower \
         and leader change."
    ))
    .number("refused", refused as f64, "messages")
    .number("probes, with answers", probed as f64, "messages")
}
