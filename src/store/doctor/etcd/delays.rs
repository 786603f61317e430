//! Explains slow requests from the steps in etcd's traces, and from its totals since the start.

use std::collections::BTreeMap;

use laconic_history::counts::part;
use laconic_history::{Etcd, MetricTotals, Period, Step};
use laconic_raft::Micros;
use laconic_util::words::{count, percent, size};

use super::procedures::{Procedure, TEST_CPU, TEST_DISK};
use crate::model::advice::Advice;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{largest, time, under};
use crate::model::suspect::{Occurrence, Severity, Suspect, span};
use crate::model::symptoms;
use crate::model::symptoms::Symptom;
use crate::model::thresholds::{LOGGED_DELAYS, LONG_SYNC_SHARE, SLOW_SYNC};

/// Slow syncs since the start matter if they have taken this long together.
const MIN_SLOW_SYNC_TIME_US: u64 = 5_000_000;
/// How many WAL syncs a commit of the database may take as long as. A commit writes more than the
/// WAL does, and syncs twice.
const SYNCS_IN_COMMIT: u64 = 4;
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
            suspect.add_sentence(&format!(
                "Slow ranges{} returned {} each.",
                under(&row.what),
                size(each)
            ));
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

/// The suspect for a disk that was slow at some time since its member's start.
fn slow_disk_in_totals(context: &Context, rank: u8, totals: &MetricTotals) -> Option<Suspect> {
    let MetricTotals { at, syncs, long_syncs, commits } = totals;
    let is_always_slow = [(syncs, 1), (commits, SYNCS_IN_COMMIT)].iter().any(|(work, factor)| {
        work.mean_us() >= factor * context.us(SLOW_SYNC) && work.time_us >= MIN_SLOW_SYNC_TIME_US
    });
    if !is_always_slow && long_syncs.time_us < MIN_SLOW_SYNC_TIME_US {
        return None;
    }

    let name = context.name(rank);
    let mut suspect =
        Suspect::warning(Kind::SlowDisk, name.clone(), Period::new(*at, *at + Micros(1)));
    suspect.members = vec![rank];
    suspect.has_unknown_start = true;
    suspect.description =
        format!("These are totals since the start of {name}, so they do not show when.");
    for (work, job) in [(syncs, "sync"), (commits, "commit of the database")] {
        if work.count > 0 {
            suspect.add_sentence(&format!("A {job} took {} on average.", time(work.mean_us())));
        }
    }
    if long_syncs.count > 0 {
        let (long, all) = (count(long_syncs.count), count(syncs.count));
        suspect.add_sentence(&format!(
            "{long} of {all} syncs took over {}.",
            time(MetricTotals::LONG_SYNC_US)
        ));
    }
    suspect.advice = Advice::from([TEST_DISK, "Give the doctor the log, which shows the times."]);

    // A few long fsyncs are normal, because any disk has some if the member runs for long enough.
    suspect.is_normal =
        !is_always_slow && !LONG_SYNC_SHARE.is_reached(long_syncs.count, syncs.count);
    Some(suspect)
}

/// Adds the slow disks in the totals, unless one of the `suspects` already blames that member.
pub fn add_slow_disks_from_totals(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    for (rank, totals) in &etcd.totals {
        let is_blamed =
            |it: &Suspect| it.members.contains(rank) && it.base_severity() > Some(Severity::Note);
        if !suspects.iter().any(is_blamed) {
            suspects.extend(
                slow_disk_in_totals(context, *rank, totals)
                    .filter(|it| it.was_seen_in(context.period)),
            );
        }
    }
}
