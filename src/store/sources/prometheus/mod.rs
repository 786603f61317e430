//! Fetches the history of etcd's metrics from Prometheus.
//!
//! A month has tens of millions of samples, and almost nothing happens between most of them. So the
//! first query takes some hundred moments, which stays far below the API's limit on points. Further
//! queries look closer only where a leader has changed, a member has restarted or a disk has
//! stalled. The counters lose nothing in between, so a coarse step only makes a time less exact.

mod client;
mod selector;

use std::collections::{BTreeSet, BinaryHeap};

use laconic_common::Failure;
use laconic_common::client::connection;
use laconic_history::{Evidence, Period};
use laconic_raft::Micros;
use tokio::task::JoinSet;

use crate::metrics::{ACTIVE_PEERS, KNOWN_PEERS, MEMBER_ID, Metrics, micros};
use crate::samples::{CHANGING, LATEST, SCRAPE_TIME, Samples};
use crate::series::{Marks, add_series};
use client::Client;
pub use client::PrometheusAccess;
pub use selector::Selector;

/// The most moments in the first look at a period.
const MAX_POINTS: u64 = 720;
/// The most steps in a query of that look. The time that Prometheus 2.42 takes for `timestamp`
/// grows with the square of their number.
const STEPS_IN_QUERY: u64 = 32;
/// A closer look divides a step into this many.
const ZOOM: u64 = 16;
/// No step of this many seconds or fewer gets a closer look.
const FINE_STEP: u64 = 8;
/// The most closer looks, and how many are in progress at once.
const MAX_LOOKS: usize = 160;
const LOOKS_AT_ONCE: usize = 4;

/// Moments at the multiples of `step` from `from` to `until`, all in seconds. Caches in front of
/// Prometheus would move any other moments there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Grid {
    step: u64,
    from: u64,
    until: u64,
}

impl Grid {
    fn around(period: Period) -> Grid {
        let (from, until) = (period.from.0 / 1_000_000, period.until.0.div_ceil(1_000_000));
        let step = (until - from).div_ceil(MAX_POINTS).next_power_of_two();
        Grid { step, from: from / step * step, until: until.next_multiple_of(step) }
    }

    /// The same moments in short grids. Each begins with the last moment of the one before.
    fn pieces(self) -> Vec<Grid> {
        let length = STEPS_IN_QUERY * self.step;
        let starts = (self.from..self.until.max(self.from + 1)).step_by(length as usize);
        starts.map(|from| Grid { from, until: self.until.min(from + length), ..self }).collect()
    }

    const fn fields(self) -> [u64; 3] {
        [self.from, self.until, self.step]
    }
}

/// A step in which something has happened. Elections and restarts come first, and then long steps.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Look {
    is_about_leadership: bool,
    grid: Grid,
}

/// The series of one cluster of etcd in a Prometheus.
pub struct Prometheus {
    client: Client,
    selector: Selector,
}

/// A regular expression for any of these `names`, also with a histogram's suffix.
fn any_of(names: &[&str]) -> String {
    format!("({})(_bucket|_sum|_count)?", names.join("|"))
}

impl Prometheus {
    /// The series that `selector` selects.
    ///
    /// # Errors
    /// If the URL, a header or a file is invalid.
    pub fn new(access: PrometheusAccess, selector: Selector) -> Result<Prometheus, Failure> {
        Ok(Prometheus { client: Client::new(access)?, selector })
    }

    /// Finds etcd's targets, and the part of `period` in which they were scraped.
    async fn survey(&self, mut period: Period) -> Result<(Samples, Period), Failure> {
        let names = [MEMBER_ID, KNOWN_PEERS, ACTIVE_PEERS].join("|");
        let series = self.selector.clone().matching("__name__", names);
        loop {
            let grid = Grid::around(period);
            let query = format!("last_over_time({series}[{}s])", grid.step);
            let mut samples = Samples::default();
            samples.take_answer(self.client.clone().range(query, grid.fields()).await?, "");

            let times = || samples.histories.values().flat_map(|pages| pages.keys().copied());
            let Some((first, last)) = times().min().zip(times().max()) else {
                let cause = format!("it has no series {MEMBER_ID}{} in this period", self.selector);
                return Err(Failure::input(&self.client.url, cause));
            };
            // The last step counts too, because a server may leave out a moment in the future.
            let step = Micros::from_seconds(grid.step);
            let from = first.since(step).clamp(period.from, period.until);
            period = Period::new(from, (last + step).clamp(from, period.until));
            if Grid::around(period).step * ZOOM > grid.step {
                return Ok((samples, period));
            }
        }
    }

    /// Fetches the metrics with these `names` and the times of their scrapes, on each of `grids`.
    async fn fetch(
        &self,
        targets: &Selector,
        names: &[&str],
        grids: &[Grid],
        samples: &mut Samples,
    ) -> Result<(), Failure> {
        let values = targets.clone().matching("__name__", any_of(names));
        let values = values.matching("grpc_method", "|MoveLeader".into());
        let values = values.matching("grpc_code", "|OK".into());
        let mut tasks = JoinSet::new();
        for grid in grids {
            for query in [values.to_string(), format!("timestamp({MEMBER_ID}{targets})")] {
                tasks.spawn(self.client.clone().range(query, grid.fields()));
            }
        }
        while let Some(answer) = tasks.join_next().await {
            samples.take_answer(answer.expect("a query does not panic")?, SCRAPE_TIME);
        }
        Ok(())
    }

    /// The user's selector for only the `surveyed` targets. Any Go program has some of the metrics.
    fn narrowed(&self, surveyed: &Samples) -> Selector {
        let mut selector = self.selector.clone();
        for name in ["job", "instance"] {
            // A dot stands for each mark, so that none has to be escaped.
            let pattern = |it: &String| it.replace(|mark: char| !mark.is_alphanumeric(), ".");
            let values = surveyed.histories.keys().map(|it| it.0.get(name).map(pattern));
            let values = BTreeSet::from_iter(values.map(Option::unwrap_or_default));
            selector = selector.matching(name, Vec::from_iter(values).join("|"));
        }
        selector
    }

    async fn history(&self, asked: Period) -> Result<Samples, Failure> {
        let (surveyed, period) = self.survey(asked).await?;
        let several = |cause| Failure::input("--selector", cause);
        surveyed.check_one_cluster().map_err(several)?;
        let targets = self.narrowed(&surveyed);

        let mut samples = Samples::default();
        let mut looks = BinaryHeap::new();
        let mut grids = Grid::around(period).pieces();
        for _ in 0..=MAX_LOOKS / LOOKS_AT_ONCE {
            for some in grids.chunks(LOOKS_AT_ONCE) {
                self.fetch(&targets, &CHANGING, some, &mut samples).await?;
            }
            keep_within(asked, &mut samples);
            looks.extend(grids.iter().flat_map(|grid| closer_looks(&samples, *grid)));
            let next = std::iter::from_fn(|| looks.pop()).take(LOOKS_AT_ONCE);
            grids = next.map(|look| look.grid).collect();
        }

        // The closer looks may have run out before the end, which must not seem to be unscraped.
        let until = period.until.0 / 1_000_000;
        let at_end = [Grid { step: 1, from: until, until }];
        self.fetch(&targets, &CHANGING, &at_end, &mut samples).await?;
        keep_within(asked, &mut samples);

        let pages = samples.histories.values().flat_map(|pages| pages.values());
        let end = pages.filter_map(scrape_time).max().unwrap_or(period.until);
        let end = end.0.div_ceil(1_000_000);
        let last = [Grid { step: 1, from: end, until: end }];
        self.fetch(&targets, &[&CHANGING[..], &LATEST].concat(), &last, &mut samples).await?;
        Ok(samples)
    }

    /// Fetches the history of `period`.
    ///
    /// # Errors
    /// If a query fails, or if the series are not those of exactly one cluster.
    pub fn read(self, period: Period) -> Result<FetchedSeries, Failure> {
        let samples = connection::runtime()?.block_on(self.history(period))?;
        Ok(FetchedSeries { source: self, samples, until: period.until })
    }
}

/// The history that a Prometheus has answered with.
pub struct FetchedSeries {
    source: Prometheus,
    samples: Samples,
    /// The end of the period that was asked for.
    until: Micros,
}

impl FetchedSeries {
    /// Adds the history to `evidence`.
    ///
    /// # Errors
    /// If no member was scraped twice, or if `evidence` is of another cluster.
    pub fn add_to(self, evidence: &mut Evidence) -> Result<(), Failure> {
        add_series(evidence, self.samples.histories, Some(self.until))
            .map_err(|it| Failure::input(&self.source.client.url, it))
    }
}

fn scrape_time(page: &Metrics) -> Option<Micros> {
    page.get(SCRAPE_TIME).map(micros)
}

/// Drops the pages that were scraped outside `period`. Its ends then get a closer look too.
fn keep_within(period: Period, samples: &mut Samples) {
    let is_within = |at: Micros| (period.from..=period.until).contains(&at);
    for pages in samples.histories.values_mut() {
        pages.retain(|_, page| page.is_of_server() && scrape_time(page).is_some_and(is_within));
    }
}

/// The steps of `grid` in which something has happened to a target of `samples`.
fn closer_looks(samples: &Samples, grid: Grid) -> Vec<Look> {
    if grid.step <= FINE_STEP {
        return Vec::new();
    }
    let times = Vec::from_iter((grid.from..=grid.until).step_by(grid.step as usize));
    let marks_at = |at: &u64| {
        let pages = samples.histories.values().map(|pages| pages.get(&Micros::from_seconds(*at)));
        Vec::from_iter(pages.map(|page| page.map(Marks::of)))
    };
    let marks = Vec::from_iter(times.iter().map(marks_at));

    let changed = marks.windows(2).zip(&times).filter(|(pair, _)| pair[0] != pair[1]);
    let look = |(pair, &from): (&[Vec<Option<Marks>>], &u64)| {
        let leadership = |marks: &Option<Marks>| marks.map(|it| it.of_leadership);
        Look {
            is_about_leadership: !pair[0].iter().map(leadership).eq(pair[1].iter().map(leadership)),
            grid: Grid { step: grid.step / ZOOM, from, until: from + grid.step },
        }
    };
    changed.map(look).collect()
}

#[test]
fn the_pieces_of_a_grid_have_each_of_its_steps_once() {
    let pieces = |until| Grid { step: 2, from: 10, until }.pieces().into_iter().map(Grid::fields);
    assert!(pieces(140).eq([[10, 74, 2], [74, 138, 2], [138, 140, 2]]));
    assert!(pieces(10).eq([[10, 10, 2]]));
}
