//! Adjusts what no member measures, until the replay of the unchanged cluster matches the
//! observation.

use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};
use laconic_util::bandwidth::Bandwidth;
use laconic_util::percentile::{of_sorted, of_unsorted};

use super::clients::{LARGE_WRITE_BYTES, Sample};
use super::figures::Figures;
use super::measure::extra_us;
use super::observed::ObservedCluster;

/// A replay is adjusted until its rates are within this share of the observed ones.
const FITTED_ERROR: f64 = 0.025;
/// The search for a time halves its range this often.
const HALVINGS: usize = 4;
/// The shortest and the longest times that are tried, in microseconds.
const TURNS_US: [f64; 2] = [20.0, 1_300.0];
const CLIENT_TICKS_US: [f64; 2] = [400.0, 10_000.0];
/// A fitted replay may be this much slower than the observed median.
const MAX_SLOWDOWN: Micros = Micros(500);
/// A time is only adopted if it leaves at most this share of the error. A smaller gain is chance.
const MAX_REMAINING_ERROR: f64 = 0.6;
/// The percentile of the writes that waited for nothing but their own bytes on one link.
const QUICK_SHARE: f64 = 0.1;
/// A member's CPU can explain the time of bytes that pass faster than this many Mbit/s.
const MAX_ESTIMATED_MEGABITS: f64 = 150.0;

/// A replay, and its result.
struct Fit {
    replay: Replay,
    result: ReplayResult,
}

impl Fit {
    fn of(replay: Replay) -> Result<Fit, String> {
        Ok(Fit { result: replay.run()?, replay })
    }

    /// By which share a request costs more messages and syncs here than in the `real` cluster.
    fn excess(&self, real: &Figures) -> f64 {
        let each =
            |it: &Figures| (it.messages_per_second + it.syncs_per_second) / it.answers_per_second;
        each(&Figures::replayed(&self.replay, &self.result)) / each(real) - 1.0
    }

    /// Finds the time with which requests share as many messages and syncs as they really did. A
    /// longer time lets them share more.
    fn with_time(
        mut self,
        real: &Figures,
        [mut low, mut high]: [f64; 2],
        set: fn(&mut Replay, Micros),
    ) -> Result<Fit, String> {
        let first_excess = self.excess(real);
        let mut error_to_beat = MAX_REMAINING_ERROR * first_excess;
        for _ in 0..HALVINGS {
            if first_excess.is_nan() || first_excess.min(self.excess(real).abs()) <= FITTED_ERROR {
                break;
            }

            let middle = (low * high).sqrt();
            let mut replay = self.replay.clone();
            set(&mut replay, Micros(middle as u64));
            let next = Fit::of(replay)?;

            let excess = next.excess(real);
            let medians = of_sorted(&next.result.latencies, 0.5).zip(real.p50_us);
            let is_too_slow = medians.is_some_and(|(ours, real)| ours > real + MAX_SLOWDOWN);
            if is_too_slow || excess < 0.0 {
                high = middle;
            } else {
                low = middle;
            }
            if !is_too_slow && excess.abs() < error_to_beat {
                (self, error_to_beat) = (next, excess.abs());
            }
        }
        Ok(self)
    }

    /// Gives the links a bandwidth, if only that explains why large writes took these `real` times.
    fn with_bandwidth(mut self, real: &[Micros]) -> Result<Fit, String> {
        let bytes = of_unsorted(&mut Vec::from_iter(self.replay.load.write_sizes()), QUICK_SHARE);
        let Some(bytes) = bytes.filter(|it| *it >= LARGE_WRITE_BYTES) else { return Ok(self) };

        // A usual write can cross two links, and a part of its time is not for its bytes.
        let extra_us = |share| extra_us(real, &self.result.write_latencies, share);
        let link_us = extra_us(QUICK_SHARE).min(extra_us(0.5) / 2);
        let megabits = 8.0 * bytes as f64 / link_us as f64;
        let bandwidth = Bandwidth::from_megabits(megabits);
        if bandwidth.is_none() || megabits > MAX_ESTIMATED_MEGABITS {
            return Ok(self);
        }

        self.replay.links.values_mut().for_each(|link| link.bandwidth = bandwidth);
        Fit::of(self.replay)
    }

    /// Gives the waiting clients the pace that they had in the real cluster.
    fn with_observed_pace(mut self) -> Result<Fit, String> {
        let load = &mut self.replay.load;
        let real = load.waiting_requests().count() as f64 / load.span.as_seconds();
        let ours = self.result.waiting_requests as f64 / self.result.length.as_seconds();
        if (ours - real).abs() <= FITTED_ERROR / 2.0 * real || ours == 0.0 || self.result.failed > 0
        {
            return Ok(self);
        }

        load.restore_pace(ours);
        Fit::of(self.replay)
    }
}

/// Adjusts the replay of `observed`, and returns its result.
pub fn fit(observed: &mut ObservedCluster) -> Result<ReplayResult, String> {
    let real = Figures::observed(observed);
    let mut fit = Fit::of(observed.replay.clone())?.with_bandwidth(&observed.write_latencies)?;

    // A real member needs time for each input, and handles together those that have arrived by
    // then. So bursts share more messages and syncs than they would on an infinitely fast CPU.
    if observed.sample != Sample::Rates {
        fit = fit.with_time(&real, TURNS_US, |replay, time| replay.turn = time)?;
    }
    if fit.replay.load.clients.len() > 1 {
        fit =
            fit.with_time(&real, CLIENT_TICKS_US, |replay, time| replay.load.client_tick = time)?;
    }

    let Fit { replay, result } = fit.with_observed_pace()?;
    observed.replay = replay;
    Ok(result)
}
