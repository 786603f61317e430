//! Shows a diagnosis as text, as tables, and as Prometheus metrics.

pub(crate) mod answer;
pub(crate) mod document;
pub(crate) mod prometheus;
