//! What the same requests cost in the model: part of the report's schema.

use serde::Serialize;

/// The cost of a run's requests on Laconic replicas that imitate its program, in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Model {
    /// How long each message was under way, in microseconds.
    pub one_way_us: u64,
    /// Messages by cause, with their answers.
    pub rows: Vec<ModelRow>,
}

/// The messages of one cause.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ModelRow {
    /// The cause's name.
    pub cause: &'static str,
    /// How many the run has.
    pub seen: u64,
    /// How many the model has.
    pub predicted: u64,
}
