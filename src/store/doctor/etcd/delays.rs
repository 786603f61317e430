//! Explains slow requests from the steps in etcd's traces.

use std::collections::BTreeMap;

use laconic_history::counts::part;
use laconic_history::{Etcd, Period, Step};
use laconic_util::words::{percent, size};

use super::procedures::{Procedure, TEST_CPU};
use crate::model::advice::Advice;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{largest, under};
use crate::model::suspect::{Occurrence, Severity, Suspect, span};
use crate::model::symptoms;
use crate::model::symptoms::Symptom;
use crate::model::thresholds::LOGGED_DELAYS;

/// A response of this size takes a notable time by itself.
const LARGE_RESPONSE_BYTES: u64 = 1 << 20;

/// Whether only the logs cover the time of `symptom`.
pub fn is_logged(etcd: &Etcd, symptom: &Symptom) -> bool {
    let is_sampled = etcd.sampled.is_some_and(|sampled| sampled.overlaps(symptom.period));
    etcd.logged.contains(&symptom.member) && !is_sampled
}

/// Whether `run` is more than the few slow requests that most healthy logs have.
fn is_incident(context: &Context, run: &[Symptom]) -> bool {
    let has_enough = |(seconds, delay): &(usize, _)| {
        run.iter().filter(|symptom| symptom.delay >= context.us(*delay)).count() >= *seconds
    };
    run.iter().any(|symptom| symptom.failed() > 0) || LOGGED_DELAYS.iter().any(has_enough)
}

/// The step in which `rank` has spent the most time in `period`, and its share.
fn main_step(etcd: &Etcd, rank: u8, period: Period) -> Option<(Step, f64)> {
    let mut sums = BTreeMap::<Step, u64>::new();
    for spent in etcd.steps.iter().filter(|it| it.rank == rank && it.period.overlaps(period)) {
        *sums.entry(spent.step).or_default() += spent.time_us;
    }
    let (step, time_us) = sums.iter().max_by_key(|(_, time_us)| **time_us)?;
    Some((*step, part(*time_us, sums.values().sum())))
}

/// What happens in `step`, and why that can be slow.
const fn step_explanation(step: Step, is_single: bool) -> (&'static str, &'static str) {
    let of_consensus = if is_single {
        "The cluster has one member, so its disk is slow, or it lacks CPU."
    } else {
        "The likely causes are a slow disk, a lack of CPU, or the network between the members."
    };
    match step {
        Step::Commit => ("committing writes (\"process raft request\")", of_consensus),
        Step::Agreement => (
            "waiting for the leader and for earlier writes (\"agreement among raft nodes\")",
            of_consensus,
        ),
        Step::Index => (
            "the store's lock and its index in memory",
            "A commit to a slow disk holds that lock. Otherwise the member lacks CPU, or the \
             ranges have very many keys.",
        ),
        Step::Read => (
            "the reads themselves (\"range keys from bolt db\")",
            "The ranges are large, or the database does not fit into memory.",
        ),
    }
}

/// Builds the finding for a `run` of slow or failed requests in etcd's log that no measured fault
/// explains. The finding names the member with the longest delay.
pub fn suspect_for_unexplained_delays(
    context: &Context,
    etcd: &Etcd,
    run: Vec<Symptom>,
) -> Suspect {
    let worst = run.iter().max_by_key(|it| (it.delay, it.failed())).expect("a run is not empty");
    let rank = worst.member;
    let period = span(run.iter().map(|symptom| symptom.period));
    let occurrences = run.iter().map(|symptom| Occurrence::of(symptom.period)).collect();
    let has_slow = run.iter().any(|symptom| symptom.slow_requests > 0);
    let kind = if has_slow { Kind::SlowRequests } else { Kind::FailingRequests };
    let mut suspect = Suspect::new(kind, context.name(rank), occurrences);
    suspect.members = vec![rank];
    suspect.advice = Procedure::Measure.advice(context, rank);

    let step = main_step(etcd, rank, period.widened(SECOND, SECOND));
    let (place, causes) =
        step_explanation(step.map_or(Step::Commit, |(step, _)| step), etcd.is_single);
    suspect.description = match step {
        Some((_, share)) => {
            format!("Of the traced time, {} went into {place}. {causes}", percent(share))
        }
        None => format!("The log has no trace that shows where the time went. {causes}"),
    };

    let sources = context.sum(period).sources;
    let pages = "Let clients read large ranges in pages of 500 keys, and less often.";
    let is_reading = matches!(step, Some((Step::Read, _)));
    if is_reading {
        let memory = "Test the memory: `free -h` should show more cache than the database has.";
        suspect.advice = Advice::from([pages, memory, TEST_CPU]);
    }
    if let Some(row) = largest(&sources, |tally| tally.bytes_returned) {
        let each = row.tally.bytes_returned / row.tally.requests.max(1);
        if is_reading || each >= LARGE_RESPONSE_BYTES {
            let place = under(&row.what);
            let each = size(each);
            suspect.add_sentence(&format!("Slow ranges{place} returned {each} each."));
            suspect.advice.push_step(pages);
        }
    }

    if let Some(failures) = run.iter().flat_map(|it| &it.failures).max_by_key(|it| it.count) {
        suspect.add_sentence(&format!("Requests failed with \"{}\".", failures.text));
        if !etcd.is_single {
            suspect.advice.prepend_step(
                "A lost majority looks the same, so check `etcdctl endpoint status --cluster`.",
            );
        }
    }

    if is_incident(context, &run) {
        suspect.severity = Some(Severity::Hurt);
        suspect.symptoms = run;
    } else {
        // An excerpt of a log cannot show that such requests are rare, so they get a warning there
        // instead of a note.
        suspect.severity = Some(if etcd.is_excerpt() { Severity::Warning } else { Severity::Note });
        suspect.impact = symptoms::words(context, &run);
    }
    suspect
}
