//! The measured times of a disk or a link, from which a replay draws.

use std::sync::Arc;

use laconic_campaign::random_stream::RandomStream;
use laconic_history::counts::Histogram;
use laconic_raft::Micros;

/// The number of quantiles that are stored. It is enough to preserve a delay that occurs once in a
/// thousand times.
const QUANTILES: u32 = 1_000;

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
        let shares = (0..QUANTILES).map(|place| (f64::from(place) + 0.5) / f64::from(QUANTILES));
        shares
            .map(|share| histogram.quantile(share))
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
