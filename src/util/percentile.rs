//! Percentiles of samples and of histograms. A `share` is from 0 to 1, so 0.99 gives the p99.

/// The place of the percentile among `count` sorted samples. As in the course, the median is the
/// element `count / 2`.
pub fn place(count: usize, share: f64) -> usize {
    ((count as f64 * share) as usize).min(count.saturating_sub(1))
}

/// The percentile of the `sorted` samples; `None` if there are none.
pub fn of_sorted<T: Copy>(sorted: &[T], share: f64) -> Option<T> {
    sorted.get(place(sorted.len(), share)).copied()
}

/// The same for `samples` in any order. It reorders them, which is quicker than a sort.
pub fn of_unsorted<T: Copy + Ord>(samples: &mut [T], share: f64) -> Option<T> {
    let place = place(samples.len(), share);
    (!samples.is_empty()).then(|| *samples.select_nth_unstable(place).1)
}

/// The median of `samples`, which must have no NaN; `None` if there are none.
pub fn median<T: Copy + PartialOrd>(samples: impl IntoIterator<Item = T>) -> Option<T> {
    let mut samples = Vec::from_iter(samples);
    samples.sort_by(|one, other| one.partial_cmp(other).expect("no sample is NaN"));
    of_sorted(&samples, 0.5)
}

/// Where a percentile lies in a histogram.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct InBucket<B> {
    /// The bucket that contains it.
    pub bucket: B,
    /// The share of that bucket's samples that are below it.
    pub depth: f64,
}

/// The percentile of a histogram; `None` if that is empty. `buckets` has each bucket with its own
/// count, in rising order.
pub fn of_histogram<B>(
    buckets: impl Iterator<Item = (B, f64)> + Clone,
    share: f64,
) -> Option<InBucket<B>> {
    let wanted = share * buckets.clone().map(|(_, count)| count).sum::<f64>();
    let mut below = 0.0;
    for (bucket, count) in buckets {
        if count > 0.0 && below + count >= wanted {
            return Some(InBucket { bucket, depth: (wanted - below) / count });
        }
        below += count;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_element_at_half_the_length() {
        let shares = [0.0, 0.5, 0.99, 1.0];
        assert_eq!(shares.map(|share| of_sorted(&[1, 2, 3, 4], share)), [1, 3, 4, 4].map(Some));
        assert_eq!(of_unsorted(&mut [4, 3, 1, 2], 0.5), Some(3));
        assert_eq!([of_sorted::<u8>(&[], 0.5), of_unsorted(&mut [], 0.5)], [None, None]);
    }

    #[test]
    fn a_percentile_never_lies_in_an_empty_bucket() {
        let buckets = [('a', 0.0), ('b', 2.0), ('c', 0.0), ('d', 8.0)];
        let found =
            |share| of_histogram(buckets.into_iter(), share).map(|it| (it.bucket, it.depth));
        assert_eq!([0.0, 0.2, 0.6].map(found), [('b', 0.0), ('b', 1.0), ('d', 0.5)].map(Some));
        assert_eq!(of_histogram([('a', 0.0)].into_iter(), 0.5), None);
    }
}
