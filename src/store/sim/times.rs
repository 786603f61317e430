//! The measured times of a disk or a link, from which a replay draws.

use std::collections::BTreeMap;
use std::sync::Arc;

use laconic_campaign::random_stream::RandomStream;
use laconic_history::counts::Histogram;
use laconic_raft::Micros;

/// The number of quantiles that are stored. It is enough to preserve a delay that occurs once in a
/// thousand times.
const QUANTILES: u32 = 1_000;
/// With fewer samples than this, only their median is used. A single outlier would otherwise be
/// replayed as a regular event.
const MIN_SAMPLES: u64 = 20;
/// This many of the longest samples are left out. A request draws several times, so one pause of
/// the machine among 150 probes would otherwise decide the p99.
const OUTLIERS: f64 = 2.0;
/// A disk's speed follows from writes of two sizes, if each has this many samples and they differ
/// by this many bytes.
const MIN_SAMPLES_OF_SIZE: u64 = 5;
const MIN_SIZE_DIFFERENCE: u64 = 32 << 10;

/// The multiple of `tick` that is nearest to `time`. A tick of 0 changes nothing.
pub(crate) fn nearest_tick(time: Micros, tick: Micros) -> Micros {
    let tick = tick.0.max(1);
    Micros((time.0 + tick / 2) / tick * tick)
}

/// A distribution of durations, as equally likely samples in ascending order. There is at least one
/// sample.
#[derive(Clone, Debug)]
pub struct LatencyDistribution(Arc<[Micros]>);

impl LatencyDistribution {
    /// A time that does not vary.
    pub fn exactly(time: Micros) -> LatencyDistribution {
        LatencyDistribution([time].into())
    }

    /// The times in `histogram`; `None` if it is empty.
    pub fn of(histogram: &Histogram) -> Option<LatencyDistribution> {
        if histogram.count() < MIN_SAMPLES {
            return histogram.quantile(0.5).map(LatencyDistribution::exactly);
        }

        let highest = 1.0 - (OUTLIERS + 0.5) / histogram.count() as f64;
        let shares = (0..QUANTILES).map(|place| (f64::from(place) + 0.5) / f64::from(QUANTILES));
        shares
            .map(|share| histogram.quantile(share.min(highest)))
            .collect::<Option<_>>()
            .map(LatencyDistribution)
    }

    /// The usual time.
    pub fn median(&self) -> Micros {
        self.0[self.0.len() / 2]
    }

    /// This distribution with another `median`. A longer median adds the difference to each sample,
    /// because the old causes of rare delays remain. A shorter median scales all samples down.
    #[must_use]
    pub fn with_median(&self, median: Micros) -> LatencyDistribution {
        let old = self.median();
        let moved = |time: &Micros| {
            if median >= old {
                *time + median.since(old)
            } else {
                Micros((time.0 as f64 * median.0 as f64 / old.0 as f64) as u64)
            }
        };
        LatencyDistribution(self.0.iter().map(moved).collect())
    }

    pub(crate) fn draw(&self, random: &mut RandomStream) -> Micros {
        *random.pick(&self.0).expect("there is at least one time")
    }
}

/// How long a disk takes to write and sync.
#[derive(Clone, Debug)]
pub struct MeasuredDisk {
    /// The times for a write of the usual size.
    pub syncs: LatencyDistribution,
    usual_bytes: u64,
    /// The microseconds that each further byte takes; `None` if that was not measured.
    pub us_per_byte: Option<f64>,
}

impl MeasuredDisk {
    /// A disk of which only the times of its `syncs` are known.
    pub const fn of_syncs(syncs: LatencyDistribution) -> MeasuredDisk {
        MeasuredDisk { syncs, usual_bytes: 0, us_per_byte: None }
    }

    /// The disk with these `times` by the size of a write, rounded up to a power of two. `None` if
    /// all writes had about the same size.
    pub fn of_sizes(times: &BTreeMap<u64, Histogram>) -> Option<MeasuredDisk> {
        let mean_bytes = |most_bytes: u64| most_bytes / 4 * 3;
        let known = || times.iter().filter(|(_, times)| times.count() >= MIN_SAMPLES_OF_SIZE);
        let (smallest, largest) = (known().next()?, known().next_back()?);
        let bytes = mean_bytes(largest.0 - smallest.0);
        let time = largest.1.quantile(0.5)?.since(smallest.1.quantile(0.5)?);
        if bytes < MIN_SIZE_DIFFERENCE {
            return None;
        }

        let (usual, times) = known().max_by_key(|(_, times)| times.count())?;
        Some(MeasuredDisk {
            syncs: LatencyDistribution::of(times)?,
            usual_bytes: mean_bytes(*usual),
            us_per_byte: Some(time.0 as f64 / bytes as f64),
        })
    }

    /// The time of a write of this many `bytes`.
    pub(crate) fn draw(&self, bytes: u64, random: &mut RandomStream) -> Micros {
        let more_us = (bytes as f64 - self.usual_bytes as f64) * self.us_per_byte.unwrap_or(0.0);
        Micros(self.syncs.draw(random).0.saturating_add_signed(more_us as i64))
    }
}
