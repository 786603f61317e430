//! The one path from a number to `/metrics`. Counters and gauges are handles of `metrics`, in a
//! recorder of `metrics-exporter-prometheus` that lives as long as its replica. Several replicas
//! share a process in virtual runs and in tests, so each has its own.
//!
//! Only the histograms are ours, because the library's have no exemplars.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex};

use laconic_util::lock::locked;
use metrics::{Counter, Gauge, Key, Label, Level, Metadata, Recorder};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};

use super::exposition::{Format, escaped};
use super::family::{Family, MEMBER_LABEL, REPLICA_LABEL};
use super::histogram::{Observations, ObservationsReader, SharedHistogram};
use super::page::Page;

const METADATA: Metadata<'static> = Metadata::new("laconic", Level::INFO, None);

/// Histograms, by their family's name and their labels as they are written between the braces.
type Histograms = BTreeMap<(&'static str, String), ObservationsReader>;

struct Shared {
    recorder: Arc<PrometheusRecorder>,
    histograms: Mutex<Histograms>,
    /// The names of other members, by their ID.
    names: Mutex<BTreeMap<String, String>>,
}

/// Makes series. Its clones share one recorder. The default exporter adds no label of its own.
#[derive(Clone)]
pub struct Exporter {
    shared: Arc<Shared>,
    /// The labels that each of its series has first.
    common: Vec<(&'static str, String)>,
}

impl Default for Exporter {
    fn default() -> Exporter {
        let recorder = Arc::new(PrometheusBuilder::new().build_recorder());
        let shared = Shared { recorder, histograms: Mutex::default(), names: Mutex::default() };
        Exporter { shared: Arc::new(shared), common: Vec::new() }
    }
}

impl Exporter {
    /// Makes the exporter of the replica with this ID; nothing is exported yet.
    pub(super) fn new(replica: &str) -> Exporter {
        Exporter { common: vec![(REPLICA_LABEL, replica.to_owned())], ..Exporter::default() }
    }

    /// An exporter on the same recorder for a member of `laconic serve`, which has a name too.
    #[must_use]
    pub fn of_member(&self, replica: &str, name: &str) -> Exporter {
        let common = vec![(REPLICA_LABEL, replica.to_owned()), (MEMBER_LABEL, name.to_owned())];
        Exporter { shared: self.shared.clone(), common }
    }

    /// The recorder. Once it is the global one, `counter!` and `gauge!` add their series to it.
    pub fn recorder(&self) -> impl Recorder + use<> {
        self.shared.recorder.clone()
    }

    /// From the next scrape on, series about these members have their name beside their ID.
    pub(super) fn set_names(&self, names_by_id: BTreeMap<String, String>) {
        *locked(&self.shared.names) = names_by_id;
    }

    /// A handle that renders everything in the recorder, from any thread.
    pub fn handle(&self) -> MetricsHandle {
        MetricsHandle { shared: self.shared.clone() }
    }

    fn labels<'a>(&'a self, family: &Family, values: &[&'a str]) -> Vec<(&'static str, &'a str)> {
        assert_eq!(values.len(), family.labels.len(), "the labels of {}", family.name);
        let common = self.common.iter().map(|(name, value)| (*name, value.as_str()));
        common.chain(family.labels.iter().copied().zip(values.iter().copied())).collect()
    }

    fn key(&self, family: &Family, values: &[&str]) -> Key {
        // The library takes a backslash in a value for an escape that is already there.
        let label = |(name, value): (_, &str)| Label::new(name, value.replace('\\', r"\\"));
        let labels = self.labels(family, values).into_iter().map(label);
        Key::from_parts(family.name, Vec::from_iter(labels))
    }

    /// The counter of `family` with these `values` of its labels. A hot path should keep it.
    pub(super) fn counter(&self, family: &Family, values: &[&str]) -> Counter {
        self.shared.recorder.register_counter(&self.key(family, values), &METADATA)
    }

    /// A gauge. A counter with fractions is kept as one too, and exposed with its family's type.
    pub(super) fn gauge(&self, family: &Family, values: &[&str]) -> Gauge {
        self.shared.recorder.register_gauge(&self.key(family, values), &METADATA)
    }

    fn observations(&self, family: &'static Family, values: &[&str]) -> ObservationsReader {
        let pair = |(name, value)| format!("{name}=\"{}\"", escaped(value));
        let labels = Vec::from_iter(self.labels(family, values).into_iter().map(pair)).join(",");
        let new = || Observations::new(family).reader();
        locked(&self.shared.histograms).entry((family.name, labels)).or_insert_with(new).clone()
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

/// Renders what a replica's fold has exported, from any thread, while the fold goes on.
#[derive(Clone)]
pub struct MetricsHandle {
    shared: Arc<Shared>,
}

// A handle only reads, so no panic can leave it half changed.
impl UnwindSafe for MetricsHandle {}
impl RefUnwindSafe for MetricsHandle {}

impl MetricsHandle {
    /// The text of all families, in the registry's order.
    pub fn render(&self, format: Format) -> String {
        MetricsHandle::render_all(std::slice::from_ref(self), format)
    }

    /// The text of several recorders, each family once.
    pub fn render_all(handles: &[MetricsHandle], format: Format) -> String {
        let mut page = Page::new(format);
        handles.iter().for_each(|handle| handle.add_to(&mut page));
        page.finish()
    }

    /// Adds all series to `page`.
    pub fn add_to(&self, page: &mut Page) {
        // The replica's own thread needs these locks too, so nothing is rendered under them.
        let names = locked(&self.shared.names).clone();
        let histograms = locked(&self.shared.histograms).clone();
        page.add_rendered(&self.shared.recorder.handle().render(), &names);
        for ((_, labels), observations) in histograms {
            page.add_histogram(&labels, &observations);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::family::{
        ELECTIONS, PEER_LAG, PROCESS_CPU, STEPPED_DOWN, STORED_BYTES, SYNC_DURATION, TERM,
    };

    fn rendered(exporter: &Exporter) -> [String; 2] {
        [Format::Text, Format::OpenMetrics].map(|format| exporter.handle().render(format))
    }

    #[test]
    fn a_counter_of_seconds_is_a_fraction_and_a_counter_in_both_formats() {
        let exporter = Exporter::new("0001");
        exporter.gauge(&PROCESS_CPU, &[]).set(0.25);
        exporter.counter(&ELECTIONS, &["won"]).increment(3);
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

    #[test]
    fn the_order_of_an_exposition_is_not_that_of_registration() {
        let peers: Vec<String> = (0..20).map(|peer| format!("{peer:04X}")).collect();
        let exporters = [0, 7].map(|first| {
            let exporter = Exporter::new("0001");
            for place in 0..peers.len() {
                let peer = &peers[(first + place) % peers.len()];
                exporter.gauge(&PEER_LAG, &[peer]).set(1.0);
                exporter.counter(&STEPPED_DOWN, &[peer]).increment(1);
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
        let exporter = Exporter::default().of_member("0000", "m1");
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
        plain.counter(&STORED_BYTES, &[]).increment(2);
        plain.counter(&STORED_BYTES, &[]).increment(3);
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
    fn a_series_of_the_facade_is_rendered_with_its_description() {
        let exporter = Exporter::default();
        metrics::with_local_recorder(&exporter.recorder(), || {
            metrics::describe_counter!("knocks_total", "Knocks at a door.");
            metrics::counter!("knocks_total", "door" => "front").increment(2);
        });
        let family = |name| {
            let head = format!("# HELP {name} Knocks at a door.\n# TYPE {name} counter\n");
            head + "knocks_total{door=\"front\"} 2\n"
        };
        assert_eq!(rendered(&exporter), [family("knocks_total"), family("knocks") + "# EOF\n"]);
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
