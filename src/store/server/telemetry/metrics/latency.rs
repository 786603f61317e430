//! Histograms whose exemplars lead from a slow sample to the member's records.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use laconic_instruments::metrics::SharedHistogram;
use laconic_raft::Micros;
use laconic_records::MonotonicClock;

/// Shorter times get no exemplar, so that the usual request takes no lock.
const MIN_EXEMPLAR_LATENCY: Duration = Duration::from_millis(10);
/// Under load, a whole batch of requests ends within this time. One exemplar of them is enough.
const MIN_EXEMPLAR_INTERVAL: Micros = Micros::from_millis(1);

static CLOCK: OnceLock<MonotonicClock> = OnceLock::new();

thread_local! {
    /// When this thread last kept an exemplar, and its sample.
    static LAST_EXEMPLAR: Cell<(Micros, Duration)> =
        const { Cell::new((Micros(0), Duration::ZERO)) };
}

/// Gives exemplars the time on this `clock`, which the member's records use too.
pub fn set_clock(clock: MonotonicClock) {
    CLOCK.get_or_init(|| clock);
}

/// A histogram of durations, with exemplars.
pub struct Latency(pub SharedHistogram);

impl Latency {
    /// Adds a time that has just ended.
    pub fn observe(&self, took: Duration) {
        self.0.observe(took);
        if took < MIN_EXEMPLAR_LATENCY {
            return;
        }
        let Some(now) = CLOCK.get().map(MonotonicClock::now) else { return };
        let (last_at, last) = LAST_EXEMPLAR.get();
        let is_similar = (last / 2..last * 2).contains(&took);
        if is_similar && now < last_at + MIN_EXEMPLAR_INTERVAL {
            return;
        }
        LAST_EXEMPLAR.set((now, took));
        let unix_seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        self.0.set_exemplar(took, ("at_us", now.0.to_string()), unix_seconds);
    }
}
