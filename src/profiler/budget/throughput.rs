//! The throughput of closed-loop clients.

use laconic_records::{AnswerKind, ClientRequest};

/// The `ok` answers a second, from the first request to the last `ok`; `None` without an `ok`.
pub fn answers_per_second(requests: &[ClientRequest]) -> Option<f64> {
    let served = || requests.iter().filter(|request| request.answer == Some(AnswerKind::Ok));
    let first_us = requests.iter().map(|request| request.invoked_at_us).min()?;
    let last_us = served().filter_map(|request| request.answered_at_us).max()?;
    Some(served().count() as f64 * 1e6 / last_us.saturating_sub(first_us).max(1) as f64)
}
