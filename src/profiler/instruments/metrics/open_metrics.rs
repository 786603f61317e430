//! The metrics of a virtual run as OpenMetrics text with timestamps, for `promtool tsdb
//! create-blocks-from openmetrics`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::{SystemTime, UNIX_EPOCH};

use laconic_model::limits::Limits;
use laconic_raft::{Member, Micros, Tuning};
use laconic_records::{Fact, Membership, Observable, Record, Sink};
use laconic_util::text_file::printable;

use super::exposition::{Format, Series, escaped, samples};
use super::family::{FAMILIES, Family, FamilyKind, LEADER, ROLE};
use super::sink::MetricsSink;
use crate::recorder::KnownState;

/// The default Unix time of virtual second 0: 2026-01-01, 00:00 UTC.
pub const EPOCH_SECONDS: u64 = 1_767_225_600;

/// The Unix start time of a run that lasted `duration` and ends now. Prometheus drops samples older
/// than two weeks. `SOURCE_DATE_EPOCH` overrides the current time, for reproducible output.
pub fn ended_now(duration: Micros) -> u64 {
    let fixed = std::env::var("SOURCE_DATE_EPOCH").ok().and_then(|text| text.parse().ok());
    let present =
        || SystemTime::now().duration_since(UNIX_EPOCH).map_or(EPOCH_SECONDS, |at| at.as_secs());
    fixed.unwrap_or_else(present).saturating_sub(duration.0 / 1_000_000 + 1)
}

/// The samples of one series, in order of time.
type Points = Vec<(Micros, f64)>;

/// The metrics of all replicas of a run, sampled during the run.
pub struct OpenMetrics {
    /// The labels that a Prometheus would add, as they are written between the braces.
    target: String,
    limits: Limits,
    /// The Unix time of the run's second 0.
    epoch_seconds: u64,
    /// The sink of each replica, by rank.
    replicas: Vec<MetricsSink>,
    series: BTreeMap<Series, Points>,
    /// Whether to leave out counters that stay 0. For a foreign program, 0 may mean unknown.
    pub(super) has_used_only: bool,
}

/// The names that samples of `family` have.
fn names_of_samples(family: &Family) -> impl Iterator<Item = String> {
    let suffixes: &[&str] = match family.kind {
        FamilyKind::Histogram => &["_bucket", "_sum", "_count"],
        FamilyKind::Counter | FamilyKind::Gauge => &[""],
    };
    suffixes.iter().map(|end| format!("{}{end}", family.name))
}

impl OpenMetrics {
    /// Metrics of the cluster named `cluster`, whose profile states `limits`. Each replica must
    /// [`OpenMetrics::join`]. The series have the labels `job` and `cluster`, as if a Prometheus
    /// had scraped them.
    pub fn new(cluster: &str, limits: Limits) -> OpenMetrics {
        let target = format!("job=\"laconic\",cluster=\"{}\"", escaped(&printable(cluster)));
        OpenMetrics {
            target,
            limits,
            epoch_seconds: EPOCH_SECONDS,
            replicas: Vec::new(),
            series: BTreeMap::new(),
            has_used_only: false,
        }
    }

    /// Sets the Unix time at which the run began. Call this before replicas join.
    #[must_use]
    pub fn begun_at(self, epoch_seconds: u64) -> OpenMetrics {
        OpenMetrics { epoch_seconds, ..self }
    }

    /// Adds `replica`. Call this in the order of ranks.
    pub fn join(&mut self, replica: &dyn Observable) {
        self.add(replica.members(), replica.raft().tuning());
    }

    /// Adds the replica `members.me()`, which starts with `tuning`.
    pub(super) fn add(&mut self, members: &Membership, tuning: &Tuning) {
        let mut sink = MetricsSink::new(members, tuning, &self.limits);
        sink.publish_start(self.epoch_seconds as f64);
        self.replicas.push(sink);
    }

    /// Takes a sample of `replica` when its own clock shows `local` and the run's clock shows
    /// `now`.
    pub fn sample(&mut self, now: Micros, local: Micros, replica: &dyn Observable) {
        let rank = replica.members().me().rank();
        let Some(sink) = self.replicas.get_mut(rank) else {
            return;
        };
        sink.publish(local, replica);
        self.keep(now, rank, |_| true);
    }

    /// Samples `member` at `now` from its settings and recorded state. Keeps only the families that
    /// pass `include`.
    pub(super) fn sample_known(
        &mut self,
        now: Micros,
        member: Member,
        tuning: &Tuning,
        state: &KnownState,
        include: impl Fn(&Family) -> bool,
    ) {
        if let Some(sink) = self.replicas.get_mut(member.rank()) {
            sink.publish_known(now, tuning, state);
            self.keep(now, member.rank(), include);
        }
    }

    /// Notes that `member` has died at `now`. A file cannot mark a series as stale, so Prometheus
    /// would show a dead leader as leading for five more minutes.
    pub(super) fn end_roles(&mut self, now: Micros, member: Member) {
        let of_member = format!("replica=\"{member}\"");
        for (series, points) in &mut self.series {
            let is_role = series.name == ROLE.name || series.name == LEADER.name;
            if is_role && series.labels.contains(&of_member) {
                points.pop_if(|(at, _)| *at >= now);
                points.push((now, 0.0));
            }
        }
    }

    fn keep(&mut self, now: Micros, rank: usize, include: impl Fn(&Family) -> bool) {
        let included = FAMILIES.iter().filter(|family| include(family));
        let included: BTreeSet<String> = included.flat_map(names_of_samples).collect();
        let text = self.replicas[rank].handle().render(Format::Text);
        for (mut series, value) in samples(&text) {
            if !included.contains(&series.name) {
                continue;
            }
            series.labels = format!("{},{}", self.target, series.labels);
            let points = self.series.entry(series).or_default();
            // A second sample at the same moment replaces the first, because timestamps must rise.
            points.pop_if(|(at, _)| *at >= now);
            points.push((now, value));
        }
    }

    /// All samples as text.
    pub fn render(&self) -> String {
        let mut text = String::new();
        for family in FAMILIES.iter() {
            self.render_family(family, &mut text);
        }
        Format::OpenMetrics.write_end(&mut text);
        text
    }

    fn render_family(&self, family: &Family, text: &mut String) {
        let names: Vec<String> = names_of_samples(family).collect();
        let is_unused = |points: &Points| {
            family.kind == FamilyKind::Counter && points.iter().all(|(_, value)| *value == 0.0)
        };
        let of_family = self.series.iter().filter(|(series, points)| {
            names.contains(&series.name) && !(self.has_used_only && is_unused(points))
        });
        let mut of_family = of_family.peekable();
        if of_family.peek().is_none() {
            return;
        }
        *text += &Format::OpenMetrics.head(family.name, family.kind, family.unit, family.help);
        let mut write = |series: &Series, (at, value): &(Micros, f64)| {
            let at = Micros::from_seconds(self.epoch_seconds) + *at;
            let _ = writeln!(text, "{}{{{}}} {value} {at}", series.name, series.labels);
        };
        if family.kind == FamilyKind::Histogram {
            for (series, point) in by_moment(of_family) {
                write(series, point);
            }
            return;
        }
        for (series, points) in of_family {
            // Most message counters stay 0. Their first and last samples are enough.
            let step = if is_unused(points) { (points.len() - 1).max(1) } else { 1 };
            points.iter().step_by(step).for_each(|point| write(series, point));
        }
    }
}

/// Orders histogram samples as OpenMetrics requires: by histogram, then by time, then buckets
/// before count and sum.
fn by_moment<'a>(
    series: impl Iterator<Item = (&'a Series, &'a Points)>,
) -> Vec<(&'a Series, &'a (Micros, f64))> {
    let mut samples: Vec<_> = series
        .flat_map(|(series, points)| {
            let (labels, bound) = without_bound(&series.labels);
            points.iter().map(move |point| ((labels.clone(), point.0, bound), series, point))
        })
        .collect();
    samples.sort_by(|(one, ..), (other, ..)| {
        (&one.0, one.1).cmp(&(&other.0, other.1)).then(one.2.total_cmp(&other.2))
    });
    samples.into_iter().map(|(_, series, point)| (series, point)).collect()
}

/// Splits the value of `le` from the other labels. Count and sum have no `le` and sort last.
fn without_bound(labels: &str) -> (String, f64) {
    let (bounds, others): (Vec<&str>, Vec<&str>) =
        labels.split(',').partition(|label| label.starts_with("le=\""));
    let bound = bounds.first().map(|label| label.trim_start_matches("le=").trim_matches('"'));
    let bound = match bound {
        Some("+Inf") => f64::MAX,
        Some(number) => number.parse().unwrap_or(f64::MAX),
        None => f64::INFINITY,
    };
    (others.join(","), bound)
}

impl Sink for OpenMetrics {
    fn record(&mut self, record: &Record) {
        if let Fact::Killed { member, .. } = record.fact {
            self.end_roles(record.at, member);
        }
        if let Some(sink) = self.replicas.get_mut(record.source.rank()) {
            sink.record(record);
        }
    }
}
