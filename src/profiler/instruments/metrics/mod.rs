//! Metrics: a fold over a replica's records into counters and histograms, and gauges read from its
//! status when they are published (design §6a).
//!
//! - [`family`]: the registry, from which all names, helps, units and tables come;
//! - [`MetricsSink`]: all of these as one sink;
//! - [`Exporter`]: makes each series in its recorder; [`Page`]: lays them out for a scrape;
//! - [`exposition`]: the text that Prometheus scrapes, in two formats, and how to read it;
//! - [`OpenMetrics`]: the same families of a whole virtual run, with timestamps; `kept`: of a kept
//!   run, from its records;
//! - [`Calls`]: the answers of `laconic serve`, which its records do not show;
//! - `seen`: live metrics of a foreign cluster.
//!
//! Every possible series exists from the start. `docs/reference/metrics.md` gives their number.

mod calls;
mod commits;
mod elections;
mod exporter;
pub mod exposition;
pub mod family;
mod gauges;
mod histogram;
mod kept;
mod open_metrics;
mod page;
mod seen;
mod sink;
mod status;
mod traffic;

pub use calls::Calls;
pub use exporter::{Exporter, MetricsHandle};
pub use gauges::ProcessGauges;
pub use histogram::SharedHistogram;
pub use kept::KeptMetrics;
pub use open_metrics::{EPOCH_SECONDS, OpenMetrics, ended_now};
pub use page::Page;
pub use seen::{SeenHandle, SeenMetrics};
pub use sink::MetricsSink;
pub use status::{core_status_json, status_json};
