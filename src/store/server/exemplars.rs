//! Exemplars for etcd's latency histograms. The library that keeps those writes none.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};

use laconic_records::MonotonicClock;
use metrics::histogram;

/// Shorter times get no exemplar, so that the usual request takes no lock.
const NOTABLE: Duration = Duration::from_millis(10);

static CLOCK: OnceLock<MonotonicClock> = OnceLock::new();
/// The latest exemplar of each bucket, by the bucket's series.
static LATEST: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The upper bounds of the buckets, in seconds.
pub fn buckets() -> impl Iterator<Item = f64> {
    (0..17).map(|doublings| 0.000_125 * f64::from(1 << doublings))
}

/// Exemplars have the time on this `clock`, as the member's records do.
pub fn start(clock: MonotonicClock) {
    let _ = CLOCK.set(clock);
}

/// Adds a time that has just ended to the histogram `name`.
pub fn record(name: &'static str, labels: &[(&'static str, String)], took: Duration) {
    histogram!(name, labels).record(took);
    note(name, labels, took);
}

/// Keeps the exemplar for a sample that its histogram has already.
pub fn note(name: &'static str, labels: &[(&'static str, String)], took: Duration) {
    thread_local! {
        /// When this thread last kept one, and its sample.
        static LAST: Cell<(u64, Duration)> = const { Cell::new((0, Duration::ZERO)) };
    }
    let Some(clock) = CLOCK.get().filter(|_| took >= NOTABLE) else { return };
    // Under load, a whole batch of requests ends at once. One of them is enough.
    let (at, (last_at, last)) = (clock.now().0, LAST.get());
    if at < last_at + 1_000 && (last / 2..last * 2).contains(&took) {
        return;
    }
    LAST.set((at, took));
    let seconds = took.as_secs_f64();
    let bound = buckets().find(|it| seconds <= *it).map_or("+Inf".into(), |it| it.to_string());
    let labels: String = labels.iter().map(|(key, value)| format!("{key}=\"{value}\",")).collect();
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
    let exemplar = format!("{{at_us=\"{at}\"}} {seconds} {now:.3}");
    let series = format!("{name}_bucket{{{labels}le=\"{bound}\"}}");
    LATEST.lock().unwrap_or_else(PoisonError::into_inner).insert(series, exemplar);
}

/// `text`, which is in OpenMetrics, with the exemplars.
pub fn added_to(text: &str) -> String {
    let latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let add = |line: &str| match line.rsplit_once(' ').and_then(|(series, _)| latest.get(series)) {
        Some(exemplar) => format!("{line} # {exemplar}\n"),
        None => format!("{line}\n"),
    };
    text.lines().map(add).collect()
}
