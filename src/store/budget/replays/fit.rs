//! Adjusts what no member measures, until the replay of the unchanged cluster matches the
//! observation.

use laconic_mvcc::measure::Purpose;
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
/// A replay that lacks more than this share of the notices may lack a watcher.
const MIN_LACKING_NOTICES: f64 = 0.1;
/// The fewest forwards that show how long a member's turn is.
const MIN_FORWARDS: u64 = 100;
/// A fitted replay may be this much slower than the observed median.
const MAX_SLOWDOWN: Micros = Micros(500);
/// A time is only adopted if it leaves at most this share of the error. A smaller gain is chance.
const MAX_REMAINING_ERROR: f64 = 0.6;
/// The percentile of the writes that waited for nothing but their own bytes on one link.
const QUICK_SHARE: f64 = 0.1;

/// A time that no member measures. A longer one lets requests share more messages and syncs.
struct HiddenTime {
    set: fn(&mut Replay, Micros),
    /// The shortest and the longest one that are tried.
    range_us: [f64; 2],
}

const TURN: HiddenTime = HiddenTime { set: |it, time| it.turn = time, range_us: [20.0, 1_300.0] };
const LINK_TICK: HiddenTime =
    HiddenTime { set: |it, time| it.link_tick = time, range_us: [60.0, 4_000.0] };
const CLIENT_TICK: HiddenTime =
    HiddenTime { set: |it, time| it.load.client_tick = time, range_us: [400.0, 10_000.0] };

/// What a fit must match.
#[derive(Clone, Copy)]
enum Cost {
    Forwards,
    Notices,
    MessagesAndSyncs,
}

/// A replay of the `real` cluster, and its result.
struct Fit<'a> {
    real: &'a ObservedCluster,
    replay: Replay,
    result: ReplayResult,
}

impl<'a> Fit<'a> {
    fn of(real: &'a ObservedCluster, replay: Replay) -> Result<Fit<'a>, String> {
        Ok(Fit { real, result: replay.run()?, replay })
    }

    /// By which share a request has more of this `cost` here than in the real cluster.
    fn excess(&self, cost: Cost) -> f64 {
        let (ours, real) = (&self.result, &self.real.totals);
        let (own_cost, real_cost) = match cost {
            Cost::Forwards => (ours.forwards, real.messages(&[Purpose::Forward])),
            Cost::Notices => (ours.notices, real.messages(&[Purpose::Notice])),
            Cost::MessagesAndSyncs => (
                ours.messages + ours.syncs,
                real.sent.iter().map(|row| row.messages).sum::<u64>() + real.spent.log_syncs,
            ),
        };
        let own_answers = Figures::replayed(&self.replay, ours).answers_per_second;
        let real_answers = Figures::observed(self.real).answers_per_second;

        let own_each = own_cost as f64 / ours.length.as_seconds() / own_answers;
        own_each / (real_cost as f64 / real.seconds / real_answers) - 1.0
    }

    /// Finds the `time` with which a request has its real `cost`.
    fn with_time(mut self, time: &HiddenTime, cost: Cost) -> Result<Fit<'a>, String> {
        let [mut low, mut high] = time.range_us;
        let real_median = of_sorted(&self.real.latencies, 0.5);
        let first_excess = self.excess(cost);
        let mut error_to_beat = MAX_REMAINING_ERROR * first_excess;
        for _ in 0..HALVINGS {
            if first_excess.is_nan() || first_excess.min(self.excess(cost).abs()) <= FITTED_ERROR {
                break;
            }

            let middle = (low * high).sqrt();
            let mut replay = self.replay.clone();
            (time.set)(&mut replay, Micros(middle as u64));
            let next = Fit::of(self.real, replay)?;

            let excess = next.excess(cost);
            let medians = of_sorted(&next.result.latencies, 0.5).zip(real_median);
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

    /// Gives the links the bandwidth that explains the time of large writes. Those bytes may have
    /// waited for a CPU instead, but that spaces the frames just as a link does.
    fn with_bandwidth(mut self) -> Result<Fit<'a>, String> {
        let bytes = of_unsorted(&mut Vec::from_iter(self.replay.load.write_sizes()), QUICK_SHARE);
        let Some(bytes) = bytes.filter(|it| *it >= LARGE_WRITE_BYTES) else { return Ok(self) };

        // A usual write can cross two links, and a part of its time is not for its bytes.
        let real = &self.real.write_latencies;
        let extra_us = |share| extra_us(real, &self.result.write_latencies, share);
        let link_us = extra_us(QUICK_SHARE).min(extra_us(0.5) / 2);
        let bandwidth = Bandwidth::from_megabits(8.0 * bytes as f64 / link_us as f64);
        if bandwidth.is_none() {
            return Ok(self);
        }

        self.replay.links.values_mut().for_each(|link| link.bandwidth = bandwidth);
        Fit::of(self.real, self.replay)
    }

    /// Lets followers watch every write, if that explains the notices. A watcher shows in the sums
    /// only by its events, but that of a key without a slash costs a notice for every write. An API
    /// server of Kubernetes has one.
    fn with_silent_watchers(mut self) -> Result<Fit<'a>, String> {
        let leader = self.replay.leader;
        for place in (0..self.replay.machines.len()).filter(|place| *place != leader) {
            let lack = -self.excess(Cost::Notices);
            if lack.is_nan() || lack <= MIN_LACKING_NOTICES {
                break;
            }

            let mut replay = self.replay.clone();
            replay.load.watch_all_at(place);
            let next = Fit::of(self.real, replay)?;
            if next.excess(Cost::Notices).abs() < lack - MIN_LACKING_NOTICES / 2.0 {
                self = next;
            }
        }
        Ok(self)
    }

    /// Gives the waiting clients the pace that they had in the real cluster.
    fn with_observed_pace(mut self) -> Result<Fit<'a>, String> {
        let load = &mut self.replay.load;
        let real = load.waiting_requests().count() as f64 / load.span.as_seconds();
        let ours = self.result.waiting_requests as f64 / self.result.length.as_seconds();
        if (ours - real).abs() <= FITTED_ERROR / 2.0 * real || ours == 0.0 || self.result.failed > 0
        {
            return Ok(self);
        }

        load.restore_pace(ours);
        Fit::of(self.real, self.replay)
    }
}

/// Adjusts the replay of `observed`, and returns its result.
pub fn fit(observed: &mut ObservedCluster) -> Result<ReplayResult, String> {
    let mut fit = Fit::of(observed, observed.replay.clone())?;
    fit = fit.with_silent_watchers()?.with_bandwidth()?;

    // A real member needs time for each input, and handles together those that have arrived by
    // then. So bursts share more messages and syncs than they would on an infinitely fast CPU.
    // Forwards depend on that time alone, and appends also on how the frames arrive.
    if observed.sample != Sample::Rates {
        if observed.totals.messages(&[Purpose::Forward]) >= MIN_FORWARDS {
            fit = fit.with_time(&TURN, Cost::Forwards)?;
            fit = fit.with_time(&LINK_TICK, Cost::MessagesAndSyncs)?;
        } else {
            fit = fit.with_time(&TURN, Cost::MessagesAndSyncs)?;
        }
    }
    if fit.replay.load.clients.len() > 1 {
        fit = fit.with_time(&CLIENT_TICK, Cost::MessagesAndSyncs)?;
    }

    let Fit { replay, result, .. } = fit.with_observed_pace()?;
    observed.replay = replay;
    Ok(result)
}
