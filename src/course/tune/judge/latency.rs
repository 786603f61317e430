//! The percentiles of the waits in several runs.

use std::sync::Arc;

use super::sample::Sample;

/// The wait in microseconds that `thousandths` of the requests of all `runs` do not exceed.
pub fn latency(runs: &[Arc<Sample>], thousandths: usize) -> Option<f64> {
    let all: usize = runs.iter().map(|run| run.waits.len()).sum();
    let place = all * thousandths / 1_000;
    let at_most = |us: u64| -> usize {
        runs.iter().map(|run| run.waits.partition_point(|wait| wait.0 <= us)).sum()
    };

    // A spread asks for hundreds of groups, and a bisection is much quicker than a merge.
    let (mut low, mut high) = (0, runs.iter().filter_map(|run| run.waits.last()).max()?.0);
    while low < high {
        let middle = low + (high - low) / 2;
        if at_most(middle) > place {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Some(low as f64)
}

#[cfg(test)]
mod tests {
    use laconic_raft::Micros;

    use super::*;

    fn run(waits: &[u64]) -> Arc<Sample> {
        let waits = waits.iter().copied().map(Micros).collect();
        Arc::new(Sample { waits, ..Sample::default() })
    }

    #[test]
    fn a_percentile_covers_the_waits_of_all_runs() {
        let runs = [run(&[1, 7, 7]), run(&[]), run(&[3, 5, 900])];
        let percentiles = [0, 490, 500, 990].map(|rank| latency(&runs, rank));
        assert_eq!(percentiles, [1.0, 5.0, 7.0, 900.0].map(Some));
        assert_eq!(latency(&runs[1..2], 500), None);
    }
}
