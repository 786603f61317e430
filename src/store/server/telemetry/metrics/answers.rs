//! `laconic_client_requests_total` and its durations: the outcome of each call, by operation.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use laconic_instruments::metrics::Calls;
use laconic_records::{AnswerKind, OperationKind};

use super::series::exporter;

/// The call metrics of the process's one member. They are set before that member serves clients.
static CALLS: OnceLock<Arc<Calls>> = OnceLock::new();

/// The series of the member with the ID `replica` and this `name`. The first call makes them.
pub fn calls_of(replica: &str, name: &str) -> Arc<Calls> {
    CALLS.get_or_init(|| Arc::new(Calls::new(exporter().of_member(replica, name)))).clone()
}

/// Counts the outcome of a call. A call that waits on purpose has no duration.
pub fn count_answer(operation: OperationKind, outcome: AnswerKind, took: Option<Duration>) {
    if let Some(calls) = CALLS.get() {
        calls.count(operation, outcome, took);
    }
}
