//! What a figure may be on other seeds.
//!
//! A 99th percentile is not a smooth figure. If about 1 % of the requests wait for a resend, it is
//! 3 ms on some seeds and 50 ms on others, and no fixed margin covers that. So the judge draws many
//! groups from the runs that it has, and computes the figure for each group (the bootstrap).

use laconic_advice::{Measure, Price, Seeds};
use laconic_campaign::random_stream::RandomStream;

/// The number of groups that are drawn.
const GROUPS: u64 = 200;
/// This many groups, or 2 % of them, are worse than the one that counts as unlucky.
const WORSE_GROUPS: usize = 4;
/// A 99th percentile that gets worse in this many groups, or 10 % of them, is a price and no risk.
const FREQUENT_GROUPS: usize = 20;

/// The value of a figure in each group. Equally long lists of runs give groups of the same seeds.
#[derive(Debug)]
pub struct Spread(Vec<Option<f64>>);

impl Spread {
    /// Draws groups of `size` from `runs`, and computes the `value` of each group.
    pub fn of<T: Clone>(runs: &[T], size: usize, value: impl Fn(&[T]) -> Option<f64>) -> Spread {
        let group = |number| {
            let mut random = RandomStream::new(0, "groups", number);
            value(&Vec::from_iter((0..size).filter_map(|_| random.pick(runs).cloned())))
        };
        Spread((0..GROUPS).map(group).collect())
    }

    /// The value of `figure` on unlucky seeds.
    pub fn unlucky(&self, figure: Measure) -> Option<f64> {
        let mut values = Vec::from_iter(self.0.iter().flatten().copied());
        values.sort_by(|one, other| figure.worsening(*other, *one).total_cmp(&0.0));
        values.into_iter().nth_back(WORSE_GROUPS)
    }

    /// The highest price that any one group pays `after` a change.
    pub fn highest_price(&self, after: &Spread, figure: Measure) -> Option<Price> {
        self.prices(after, figure).pop()
    }

    /// A price that many groups pay `after` a change. A change can make a slow tail more frequent
    /// without making that tail slower, and [`Spread::unlucky`] then shows no difference. Chance
    /// alone improves as many groups as it worsens, so each better group cancels a worse group.
    pub fn frequent_price(&self, after: &Spread, figure: Measure, is_noisy: bool) -> Option<Price> {
        let [mut worse, mut better] = [self.prices(after, figure), after.prices(self, figure)];
        let near = worse.iter().nth_back(2 * better.len() + WORSE_GROUPS - 1).copied();
        worse.retain(Price::exceeds_tolerance);
        better.retain(Price::exceeds_tolerance);

        // A noisy figure, which a few resends decide, may exceed its bound in some groups.
        if is_noisy {
            return worse.into_iter().nth_back(better.len() + FREQUENT_GROUPS - 1);
        }
        // Any other must not, and may come near it in only a few more than chance explains.
        near.or(worse.into_iter().nth_back(2 * better.len()))
    }

    /// The prices of the groups that get noticeably worse, the highest last.
    fn prices(&self, after: &Spread, figure: Measure) -> Vec<Price> {
        let pairs = self.0.iter().zip(&after.0);
        let prices = pairs.filter_map(|(before, after)| Price::of(figure, (*before)?, (*after)?));
        let mut prices = Vec::from_iter(prices.map(|it| Price { seeds: Seeds::Unlucky, ..it }));
        prices.sort_by_key(|price| figure.worsening(price.before, price.after) as u64);
        prices
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The p99 of 100 runs, of which the first `slow` have a resend for one request in twenty.
    fn p99(slow: usize) -> Spread {
        let runs = Vec::from_iter((0..100).map(|run| run < slow));
        Spread::of(&runs, 10, |group| {
            let slow_runs = group.iter().filter(|is_slow| **is_slow).count();
            Some(if slow_runs >= 2 { 50_000.0 } else { 3_000.0 })
        })
    }

    #[test]
    fn a_tail_of_half_a_percent_reaches_the_p99_of_unlucky_seeds() {
        let unlucky = [0, 10].map(|slow| p99(slow).unlucky(Measure::P99LatencyUs));
        assert_eq!(unlucky, [Some(3_000.0), Some(50_000.0)]);

        let price = p99(0).highest_price(&p99(10), Measure::P99LatencyUs).unwrap();
        assert_eq!(price.to_string(), "p99 3 ms → 50 ms on unlucky seeds");
    }

    #[test]
    fn a_tail_that_gets_more_frequent_is_a_price_and_one_that_moves_to_other_seeds_is_none() {
        let figure = Measure::P99LatencyUs;
        let price = |after| p99(10).frequent_price(&after, figure, true).map(|it| it.after);
        assert_eq!(p99(10).unlucky(figure), p99(20).unlucky(figure));
        assert_eq!(price(p99(20)), Some(50_000.0));
        assert_eq!(price(Spread(p99(10).0.into_iter().rev().collect())), None);
    }

    #[test]
    fn one_group_past_the_bound_is_a_price_unless_the_figure_is_noisy() {
        let [before, after] = [638.0, 830.0].map(|median| Spread(vec![Some(752.0), Some(median)]));
        let price = |is_noisy| before.frequent_price(&after, Measure::P50LatencyUs, is_noisy);
        assert_eq!([price(false), price(true)].map(|it| Some(it?.after)), [Some(830.0), None]);
    }

    #[test]
    fn a_spread_that_both_settings_share_is_no_price() {
        assert_eq!(p99(10).highest_price(&p99(10), Measure::P99LatencyUs), None);
    }
}
