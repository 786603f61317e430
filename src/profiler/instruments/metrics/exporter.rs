//! The one path from a number to `/metrics`. Each series is made by an [`Exporter`], and a scrape
//! renders it through a [`MetricsHandle`]. Several replicas share a process in virtual runs and in
//! tests, so each has its own exporter.
//!
//! A series is a plain atomic number. Its labels are completed at each scrape, because a member
//! learns the names of the others later than it starts to count their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use metrics::{Counter, Gauge, Key, Label, Level, Metadata, Recorder};
use metrics_exporter_prometheus::PrometheusBuilder;

use super::exposition::{Format, escaped};
use super::family::{FAMILIES, FORMER, Family, MEMBER_LABEL, REPLICA_LABEL, SERVED};
use super::tally::{Observations, ObservationsReader, SharedHistogram, Tally};

/// Makes series, and keeps them for scrapes. The default exporter adds no label of its own.
#[derive(Clone, Default)]
pub struct Exporter(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    /// The labels that every series has first.
    common: Vec<(&'static str, String)>,
    /// The names of other members, by their ID.
    names: BTreeMap<String, String>,
    families: BTreeMap<&'static str, FamilySeries>,
}

struct FamilySeries {
    family: Family,
    /// The series, by the values of the family's labels.
    series: BTreeMap<Vec<String>, Value>,
}

/// Where a scrape reads a series.
#[derive(Clone)]
enum Value {
    Count(Arc<AtomicU64>),
    /// The bits of an `f64`.
    Float(Arc<AtomicU64>),
    Histogram(ObservationsReader),
}

/// The labels that hold a member's ID, each with the label for that member's name.
const NAME_LABELS: [(&str, &str); 2] = [("peer", "peer_name"), ("leader", "leader_name")];
const METADATA: Metadata<'static> = Metadata::new("laconic", Level::INFO, None);

impl Exporter {
    /// Makes the exporter of the replica with this ID; nothing is exported yet.
    pub(super) fn new(replica: &str) -> Exporter {
        let common = vec![(REPLICA_LABEL, replica.to_owned())];
        Exporter(Arc::new(Mutex::new(Registry { common, ..Registry::default() })))
    }

    /// Makes the exporter of a member of `laconic serve`, which has a name too.
    pub(super) fn named(replica: &str, name: &str) -> Exporter {
        let exporter = Exporter::new(replica);
        lock(&exporter.0).common.push((MEMBER_LABEL, name.to_owned()));
        exporter
    }

    /// From the next scrape on, series about these members have their name beside their ID.
    pub(super) fn set_names(&self, names_by_id: BTreeMap<String, String>) {
        lock(&self.0).names = names_by_id;
    }

    /// A handle that renders everything exported so far, from any thread.
    pub fn handle(&self) -> MetricsHandle {
        MetricsHandle { registry: self.0.clone() }
    }

    /// The series of `family` with these `values` of its labels. `new` makes it at the first call.
    fn series(&self, family: &Family, values: &[&str], new: impl FnOnce() -> Value) -> Value {
        assert_eq!(values.len(), family.labels.len(), "the labels of {}", family.name);
        let mut registry = lock(&self.0);
        let empty = || FamilySeries { family: Family { ..*family }, series: BTreeMap::new() };
        let of_family = registry.families.entry(family.name).or_insert_with(empty);
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        of_family.series.entry(values).or_insert_with(new).clone()
    }

    fn count(&self, family: &Family, values: &[&str]) -> Arc<AtomicU64> {
        match self.series(family, values, || Value::Count(Arc::default())) {
            Value::Count(count) => count,
            _ => panic!("{} is not exported as a counter elsewhere", family.name),
        }
    }

    /// A counter that only one thread adds to. Ask for each series once.
    pub(super) fn counter(&self, family: &Family, values: &[&str]) -> Tally {
        Tally::new(self.count(family, values))
    }

    /// A counter that any thread may add to. Finding it takes a lock, so a hot path keeps it.
    pub fn shared_counter(&self, family: &Family, values: &[&str]) -> Counter {
        Counter::from_arc(self.count(family, values))
    }

    /// A number that any thread may set. A counter with fractions is kept as a gauge too. It is
    /// still exposed with the type of its family.
    pub fn gauge(&self, family: &Family, values: &[&str]) -> Gauge {
        match self.series(family, values, || Value::Float(Arc::default())) {
            Value::Float(bits) => Gauge::from_arc(bits),
            _ => panic!("{} is not exported as a gauge elsewhere", family.name),
        }
    }

    fn observations(&self, family: &'static Family, values: &[&str]) -> ObservationsReader {
        let new = || Value::Histogram(Observations::new(family).reader());
        match self.series(family, values, new) {
            Value::Histogram(reader) => reader,
            _ => panic!("{} is not exported as a histogram elsewhere", family.name),
        }
    }

    /// A histogram that only one thread adds to. Ask for each series once.
    pub(super) fn histogram(&self, family: &'static Family, values: &[&str]) -> Observations {
        self.observations(family, values).into_single_writer()
    }

    /// A histogram of durations that any thread may add to.
    pub fn shared_histogram(&self, family: &'static Family, values: &[&str]) -> SharedHistogram {
        self.observations(family, values).into_shared()
    }
}

/// Locks `guarded` even if a thread panicked while it held the lock: each change under these locks
/// is one whole step.
fn lock<T>(guarded: &Mutex<T>) -> MutexGuard<'_, T> {
    guarded.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Registry {
    /// All labels of the series of `family` that has these `values`.
    fn labels(&self, family: &Family, values: &[String]) -> Vec<(&'static str, String)> {
        let mut labels = self.common.clone();
        for (&label, value) in family.labels.iter().zip(values) {
            labels.push((label, value.clone()));
            if let Some((_, name_label)) = NAME_LABELS.iter().find(|(of_id, _)| *of_id == label)
                && let Some(name) = self.names.get(value)
            {
                labels.push((name_label, name.clone()));
            }
        }
        labels
    }
}

/// Renders what a replica's fold has exported, from any thread, while the fold goes on.
#[derive(Clone)]
pub struct MetricsHandle {
    registry: Arc<Mutex<Registry>>,
}

impl MetricsHandle {
    /// The text of all families, in the registry's order.
    pub fn render(&self, format: Format) -> String {
        MetricsHandle::render_all(std::slice::from_ref(self), format)
    }

    /// The text of several exporters, each family once.
    ///
    /// The library writes the samples of counters and gauges. It knows neither OpenMetrics nor
    /// exemplars, so this module writes the histograms, and the lines before each family.
    #[doc(hidden)]
    pub fn render_all(handles: &[MetricsHandle], format: Format) -> String {
        let scrapes: Vec<Scrape> = handles.iter().map(|it| Scrape::of(it, format)).collect();
        let samples: Vec<_> = scrapes.iter().map(|it| samples_by_family(&it.samples)).collect();
        let mut families: Vec<&Family> = scrapes.iter().flat_map(|it| &it.families).collect();
        families.sort_by_cached_key(|family| (place_in_listings(family), family.name));
        families.dedup_by_key(|family| family.name);
        let mut text = String::new();
        for family in families {
            format.write_head(family, &mut text);
            for sample in samples.iter().filter_map(|it| it.get(family.name)).flatten() {
                // Writing to a string does not fail.
                let _ = writeln!(text, "{sample}");
            }
            text.extend(scrapes.iter().filter_map(|it| it.histograms.get(family.name)).cloned());
        }
        format.write_end(&mut text);
        text
    }
}

/// Families that the registry does not list, such as etcd's, come last.
fn place_in_listings(family: &Family) -> usize {
    let mut listed = FAMILIES.iter().chain(SERVED).chain(FORMER);
    listed.position(|known| known.name == family.name).unwrap_or(usize::MAX)
}

/// The values of one exporter at one time.
struct Scrape {
    families: Vec<Family>,
    /// The counters and gauges, as the library writes them.
    samples: String,
    /// The lines of each family of histograms.
    histograms: BTreeMap<&'static str, String>,
}

impl Scrape {
    fn of(handle: &MetricsHandle, format: Format) -> Scrape {
        let mut families = Vec::new();
        let mut all_series = Vec::new();
        // The replica's own thread needs this lock too, so nothing is rendered under it.
        let registry = lock(&handle.registry);
        for FamilySeries { family, series } in registry.families.values() {
            families.push(Family { ..*family });
            for (values, value) in series {
                all_series.push((family.name, registry.labels(family, values), value.clone()));
            }
        }
        drop(registry);

        let recorder = PrometheusBuilder::new().build_recorder();
        let mut histograms = BTreeMap::<_, String>::new();
        for (name, labels, value) in all_series {
            match value {
                Value::Count(count) => {
                    let counter = recorder.register_counter(&key(name, labels), &METADATA);
                    counter.absolute(count.load(Ordering::Relaxed));
                }
                Value::Float(bits) => {
                    let gauge = recorder.register_gauge(&key(name, labels), &METADATA);
                    gauge.set(f64::from_bits(bits.load(Ordering::Relaxed)));
                }
                Value::Histogram(observations) => {
                    let text = histograms.entry(name).or_default();
                    observations.render(&written(&labels), format, text);
                }
            }
        }
        Scrape { families, samples: recorder.handle().render(), histograms }
    }
}

fn key(name: &'static str, labels: Vec<(&'static str, String)>) -> Key {
    // The library takes a backslash in a value for an escape that is already there.
    let label = |(name, value): (_, String)| Label::new(name, value.replace('\\', r"\\"));
    Key::from_parts(name, labels.into_iter().map(label).collect::<Vec<_>>())
}

/// `labels` as they are written between the braces.
fn written(labels: &[(&str, String)]) -> String {
    let pairs = labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escaped(value)));
    pairs.collect::<Vec<_>>().join(",")
}

/// The lines of samples that the library rendered, by family and sorted. The library's own order is
/// arbitrary.
fn samples_by_family(rendered: &str) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut families: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for line in rendered.lines().filter(|line| !line.starts_with('#')) {
        // An empty line separates the families.
        if let Some((name, _)) = line.split_once(['{', ' ']) {
            families.entry(name).or_default().insert(line);
        }
    }
    families
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::family::{
        ELECTIONS, FORMER_LEADERLESS, LEADERLESS, PEER_LAG, PROCESS_CPU, STEPPED_DOWN,
        STORED_BYTES, SYNC_DURATION, TERM,
    };

    fn rendered(exporter: &Exporter) -> [String; 2] {
        [Format::Text, Format::OpenMetrics].map(|format| exporter.handle().render(format))
    }

    #[test]
    fn a_counter_of_seconds_is_a_fraction_and_a_counter_in_both_formats() {
        let exporter = Exporter::new("0001");
        exporter.gauge(&PROCESS_CPU, &[]).set(0.25);
        exporter.counter(&ELECTIONS, &["won"]).add(3);
        let [text, open_metrics] = rendered(&exporter);
        for (text, suffix) in [(&text, "_total"), (&open_metrics, "")] {
            let seconds = "process_cpu_seconds";
            assert!(text.contains(&format!("# TYPE {seconds}{suffix} counter\n")), "{text}");
            assert!(text.contains(&format!("\n{seconds}_total{{replica=\"0001\"}} 0.25\n")));
            let elections = "laconic_elections";
            assert!(text.contains(&format!("# TYPE {elections}{suffix} counter\n")), "{text}");
            let sample = format!("\n{elections}_total{{replica=\"0001\",outcome=\"won\"}} 3\n");
            assert!(text.contains(&sample), "{text}");
            assert_eq!(text.matches("# TYPE ").count(), 2, "{text}");
            assert_eq!(text.matches("# HELP ").count(), 2, "{text}");
            assert!(!text.contains("\n\n"), "{text}");
        }
    }

    /// In OpenMetrics the former gauge has the name that the counter's family would have.
    #[test]
    fn a_counter_and_the_gauge_that_it_was_are_two_families() {
        let exporter = Exporter::new("0001");
        exporter.gauge(&LEADERLESS, &[]).set(0.25);
        exporter.gauge(&FORMER_LEADERLESS, &[]).set(0.25);
        let [text, open_metrics] = rendered(&exporter);
        for (text, kind) in [(&text, "counter"), (&open_metrics, "unknown")] {
            let name = "laconic_leaderless_seconds";
            assert!(text.contains(&format!("# TYPE {name}_total {kind}\n")), "{text}");
            assert!(text.contains(&format!("# TYPE {name} gauge\n")), "{text}");
            assert_eq!(text.matches("{replica=\"0001\"} 0.25\n").count(), 2, "{text}");
        }
    }

    #[test]
    fn the_order_of_an_exposition_is_not_that_of_registration() {
        let peers: Vec<String> = (0..20).map(|peer| format!("{peer:04X}")).collect();
        let exporters = [0, 7].map(|first| {
            let exporter = Exporter::new("0001");
            for place in 0..peers.len() {
                let peer = &peers[(first + place) % peers.len()];
                exporter.gauge(&PEER_LAG, &[peer]).set(1.0);
                exporter.counter(&STEPPED_DOWN, &[peer]).add(1);
            }
            exporter
        });
        let [[text, open_metrics], again] = exporters.each_ref().map(rendered);
        assert_eq!([&text, &open_metrics], again.each_ref());
        let name = |line: &str| line.split('{').next().unwrap().to_owned();
        let mut names: Vec<String> =
            text.lines().filter(|l| !l.starts_with('#')).map(name).collect();
        names.dedup();
        assert_eq!(names, [STEPPED_DOWN.name, PEER_LAG.name]);
    }

    #[test]
    fn a_name_that_is_learned_late_labels_the_series_without_resetting_it() {
        let exporter = Exporter::named("0000", "m1");
        exporter.gauge(&PEER_LAG, &["0001"]).set(3.0);
        let [before, _] = rendered(&exporter);
        assert!(before.ends_with("{replica=\"0000\",member=\"m1\",peer=\"0001\"} 3\n"), "{before}");
        exporter.set_names([("0001".to_owned(), r#"a\"b"#.to_owned())].into());
        let [after, _] = rendered(&exporter);
        assert!(after.contains(r#"peer="0001",peer_name="a\\\"b"} 3"#), "{after}");
    }

    #[test]
    fn series_without_labels_are_rendered_with_those_of_a_replica() {
        let plain = Exporter::default();
        plain.shared_counter(&STORED_BYTES, &[]).increment(2);
        plain.shared_counter(&STORED_BYTES, &[]).increment(3);
        let took = std::time::Duration::from_millis(20);
        let syncs = plain.shared_histogram(&SYNC_DURATION, &[]);
        syncs.observe(took);
        syncs.set_exemplar(took, ("at_us", "7".to_owned()), 1_000.5);
        let replica = Exporter::new("0001");
        replica.gauge(&TERM, &[]).set(4.0);

        let handles = [plain.handle(), replica.handle()];
        let text = MetricsHandle::render_all(&handles, Format::OpenMetrics);
        for line in [
            format!("{} 5", STORED_BYTES.name),
            format!("{}_count 1", SYNC_DURATION.name),
            format!(
                r#"{}_bucket{{le="0.02"}} 1 # {{at_us="7"}} 0.02 1000.500"#,
                SYNC_DURATION.name
            ),
            r#"laconic_term{replica="0001"} 4"#.to_owned(),
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
        assert_eq!(text.matches("# EOF").count(), 1);
    }

    #[test]
    fn replicas_of_one_process_do_not_share_series() {
        let exporters = ["0001", "0002"].map(Exporter::new);
        for (exporter, term) in exporters.iter().zip([4.0, 5.0]) {
            exporter.gauge(&TERM, &[]).set(term);
        }
        for (exporter, sample) in exporters.iter().zip(["\"0001\"} 4", "\"0002\"} 5"]) {
            let [text, _] = rendered(exporter);
            assert!(text.ends_with(&format!("\nlaconic_term{{replica={sample}\n")), "{text}");
            assert_eq!(text.matches("replica=").count(), 1, "{text}");
        }
    }
}
