//! A replica's metrics as an instrument: the fold over its records, the endpoint, the file with the
//! last figures, and the cost of recording.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use laconic_instruments::RecordingCost;
use laconic_instruments::metrics::exposition::Format;
use laconic_instruments::metrics::family::SAVED_UPTIME;
use laconic_instruments::metrics::{MetricsSink, ProcessGauges, status_json};
use laconic_instruments::scrape::Endpoint;
use laconic_model::tuning_file::Profile;
use laconic_raft::Micros;
use laconic_records::{Membership, Record, Sink, Work};
use laconic_replica::Replica;
use laconic_util::http::open;
use laconic_wal::Room;

use super::complaint::complain;
use super::endpoint::{PublishSignal, ReplicaPages};
use super::waiting::Waker;

/// The metrics of a replica.
pub(super) struct Telemetry {
    sink: MetricsSink,
    process: ProcessGauges,
    publish_signal: Arc<PublishSignal>,
    /// The file for the last figures.
    file: Option<PathBuf>,
    pub cost: RecordingCost,
    /// When the figures were last published.
    published_at: Micros,
}

impl Telemetry {
    /// Opens the metrics if there is an `address` to serve at, or a directory `out` for the last
    /// figures. If something fails, there is one line on stderr, and the replica goes on without
    /// it.
    pub fn open(
        address: Option<&str>,
        out: Option<&Path>,
        members: &Membership,
        profile: &Profile,
        waker: Waker,
    ) -> Option<Telemetry> {
        if address.is_none() && out.is_none() {
            return None;
        }
        let id = members.address(members.me());
        let mut sink = MetricsSink::new(members, &profile.tuning, &profile.budget);
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        sink.publish_start(since_epoch.unwrap_or_default().as_secs_f64());
        let publish_signal = PublishSignal::new(waker);
        if let Some(address) = address {
            let endpoint = Endpoint(ReplicaPages {
                metrics: sink.handle(),
                process: sink.process_gauges(),
                publish_signal: publish_signal.clone(),
            });
            match open(address).and_then(|(listener, bound)| Ok((endpoint.start(listener)?, bound)))
            {
                Ok(((), bound)) => {
                    tracing::info!(address = %bound, "metrics");
                    // A launcher that asked for port 0 finds the address in this file.
                    if let Some(out) = out {
                        write(&out.join(format!("{id}.address")), &format!("{bound}\n"));
                    }
                }
                Err(error) => complain(&format!("LACONIC_METRICS_ADDRESS: {address}: {error}")),
            }
        }
        let file = out.map(|out| out.join(format!("{id}.prom")));
        let process = sink.process_gauges();
        Some(Telemetry {
            sink,
            process,
            publish_signal,
            file,
            cost: RecordingCost::default(),
            published_at: Micros(0),
        })
    }

    /// Whether a scrape has asked for fresh figures since the last call.
    pub fn is_publishing_wanted(&self) -> bool {
        self.publish_signal.is_wanted()
    }

    /// Sets the gauges to the state of `replica` at `now`, and wakes the waiting scrapes.
    pub fn publish(&mut self, now: Micros, replica: &Replica) {
        self.published_at = now;
        self.sink.publish(now, replica);
        self.sink.publish_cost(self.cost.seconds());
        self.publish_signal.publish(status_json(now, replica).to_string());
    }

    /// Publishes the disk's size and free space.
    pub fn publish_room(&mut self, room: Room) {
        self.sink.publish_room(room.free, room.size);
    }

    /// Writes the last published figures into the run's directory.
    pub fn write(&self) {
        if let Some(path) = &self.file {
            self.process.publish();
            let metrics = self.sink.handle().render(Format::Text);
            let help = format!("# HELP {SAVED_UPTIME} For how long the replica ran.");
            write(path, &format!("{metrics}{help}\n{SAVED_UPTIME} {}\n", self.published_at));
        }
    }
}

impl Sink for Telemetry {
    fn record(&mut self, record: &Record) {
        self.sink.record(record);
    }

    fn begin(&mut self, work: Work<'_>) {
        self.sink.begin(work);
    }
}

/// Writes the file so that readers see all of it or nothing.
fn write(path: &Path, text: &str) {
    let draft = path.with_extension("draft");
    let written = std::fs::write(&draft, text).and_then(|()| std::fs::rename(&draft, path));
    if let Err(error) = written {
        // The draft is of no use. If it cannot be removed either, one error message is enough.
        let _ = std::fs::remove_file(&draft);
        complain(&format!("LACONIC_OUT: {}: {error}", path.display()));
    }
}
