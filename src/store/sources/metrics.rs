//! Reads etcd's page `/metrics`, and compares two of them.

use std::collections::BTreeMap;

use laconic_history::Work;
use laconic_instruments::metrics::exposition;

use crate::registry::parse_id;

/// The values on one page, by their name and then by the text of their labels.
#[derive(Clone, Default)]
pub struct Metrics(BTreeMap<String, BTreeMap<String, f64>>);

/// The value of the label `name` in `labels`; empty if there is none.
pub fn label<'a>(labels: &'a str, name: &str) -> &'a str {
    exposition::label(labels, name).unwrap_or_default()
}

impl Metrics {
    /// The values in the text of a `page`.
    pub fn parse(page: &str) -> Metrics {
        // Counters of gRPC with the value 0 are skipped. Most lines count errors that a method
        // never had.
        let lines = page.lines().filter(|it| !(it.starts_with("grpc_") && it.ends_with(" 0")));
        let samples = lines.flat_map(exposition::samples).filter(|(_, value)| value.is_finite());

        let mut all = BTreeMap::<String, BTreeMap<String, f64>>::new();
        for (series, value) in samples {
            all.entry(series.name).or_default().insert(series.labels, value);
        }
        Metrics(all)
    }

    /// The labels and the value of each series of `name`.
    pub fn series(&self, name: &str) -> impl Iterator<Item = (&str, f64)> + use<'_> {
        self.0.get(name).into_iter().flatten().map(|(labels, value)| (labels.as_str(), *value))
    }

    /// The sum of all series of `name`; `None` if this version of etcd lacks it.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.0.get(name).map(|series| series.values().sum())
    }

    /// Like [`Metrics::get`], as a whole number.
    pub fn count(&self, name: &str) -> Option<u64> {
        self.get(name).map(|value| value as u64)
    }

    /// The ID of the member whose page this is.
    pub fn member_id(&self) -> Option<u64> {
        self.series("etcd_server_id").find_map(|(labels, _)| parse_id(label(labels, "server_id")))
    }

    /// By how much each value has risen since `before`.
    pub fn since(&self, before: &Metrics) -> Metrics {
        let mut rises = self.clone();
        for (name, series) in &mut rises.0 {
            for (labels, old) in before.series(name) {
                if let Some(value) = series.get_mut(labels) {
                    *value = (*value - old).max(0.0);
                }
            }
        }
        rises
    }

    /// The highest bound in the histogram `name` that some sample is above.
    fn exceeded_bound(&self, name: &str, samples: u64) -> f64 {
        let buckets = self.series(&format!("{name}_bucket"));
        let exceeded = buckets.filter(|(_, count)| (*count as u64) < samples);
        let bounds = exceeded.filter_map(|(labels, _)| label(labels, "le").parse::<f64>().ok());
        bounds.filter(|bound| bound.is_finite()).fold(0.0, f64::max)
    }

    /// How many jobs in the histogram `name` took longer than each bound, and up to the next one.
    /// The bounds are in microseconds, and those without a job are left out.
    pub fn counts_above(&self, name: &str) -> BTreeMap<u64, u64> {
        let bucket = |(labels, count)| {
            let seconds: f64 = label(labels, "le").parse().ok()?;
            Some(((seconds * 1e6).round() as u64, count as u64))
        };
        let mut buckets = Vec::from_iter(self.series(&format!("{name}_bucket")).filter_map(bucket));
        buckets.sort_unstable();

        let filled = buckets.windows(2).filter(|pair| pair[1].1 > pair[0].1);
        filled.map(|pair| (pair[0].0, pair[1].1 - pair[0].1)).collect()
    }

    /// The jobs in the histogram `name` that took longer than `bound_us`. Each counts with the
    /// lower bound of its bucket.
    pub fn work_above(&self, name: &str, bound_us: u64) -> Work {
        let mut work = Work::default();
        for (longest_us, count) in self.counts_above(name).split_off(&bound_us) {
            work.merge(&Work { count, time_us: count.saturating_mul(longest_us), longest_us });
        }
        work
    }

    /// The jobs in a histogram of seconds. The time of the longest job is only a lower bound.
    pub fn work(&self, name: &str) -> Work {
        let count = self.count(&format!("{name}_count")).unwrap_or(0);
        let time_us = (self.get(&format!("{name}_sum")).unwrap_or(0.0) * 1e6) as u64;
        let least = self.exceeded_bound(name, count);
        let longest_us = ((least * 1e6) as u64).max(time_us.checked_div(count).unwrap_or(0));
        Work { count, time_us, longest_us }
    }
}

#[test]
fn a_histogram_gives_the_work_between_two_pages() {
    let page = |fast: u64, all: u64, sum: f64| {
        Metrics::parse(&format!(
            "# TYPE s histogram\ns_bucket{{le=\"0.256\"}} {fast}\ns_bucket{{le=\"+Inf\"}} {all}\n\
             s_bucket{{le=\"0.002\"}} {fast}\ns_sum {sum:e}\r\n\
             s_count {all} 1700000000\nnan NaN\n{{"
        ))
    };
    let rise = page(19, 20, 1.5).since(&page(10, 10, 1.0));
    assert_eq!(rise.work("s"), Work { count: 10, time_us: 500_000, longest_us: 256_000 });
    assert_eq!((rise.get("nan"), rise.get("missing")), (None, None));
}
