//! Reports to the log, the history and the metrics how the cluster keeps its budget.

use laconic_history::Event;
use laconic_history::budget_words::event_words;
use laconic_mvcc::control::{BudgetController, BudgetEvent};
use laconic_mvcc::node::Node;
use metrics::{counter, gauge};

use crate::telemetry::account::Profiler;
use crate::telemetry::metrics::families::{
    BATCH_WAIT, BUDGET_DECISIONS, BUDGET_LIMIT, BUDGET_SMALLEST,
};

pub fn report_budget_event(event: BudgetEvent, profiler: &Profiler) {
    let words = event_words(&event);
    match event {
        BudgetEvent::Decision(decision) if decision.measured_saving.is_none() => {
            let limit = decision.reason.resource.name();
            counter!(BUDGET_DECISIONS.name, "limit" => limit).increment(1);
            tracing::info!(limit, spent = decision.reason.spent as u64, "{words}");
        }
        BudgetEvent::Decision(_) => tracing::debug!("{words}"),
        BudgetEvent::Compliance(balance) => {
            let limit = balance.resource.name();
            // This member knows only its own clients, so the warning refers to `laconic budget` for
            // the source of the load.
            match balance.shortfall.map(|it| it.smallest.ceil() as u64) {
                Some(smallest) => {
                    tracing::warn!(limit, smallest, "{words}; `laconic budget` says who spends it");
                }
                None => tracing::info!(limit, "{words}"),
            }
        }
    }
    profiler.record(Event::Budget { news: event });
}

/// Refreshes the gauges of the resource budget. Followers do so too, so that a former leader does
/// not keep exporting stale values.
pub fn publish_metrics(node: &Node) {
    gauge!(BATCH_WAIT.name)
        .set(node.budget_controller().map_or(0.0, |it| it.max_batch_wait().as_seconds()));
    for (resource, allowed) in node.goals().budget.limits() {
        let mut balances =
            node.budget_controller().into_iter().flat_map(BudgetController::compliance);
        let shortfall = balances.find(|it| it.resource == resource).and_then(|it| it.shortfall);
        let labels = [("limit", resource.name())];
        gauge!(BUDGET_LIMIT.name, &labels).set(allowed);
        gauge!(BUDGET_SMALLEST.name, &labels).set(shortfall.map_or(0.0, |it| it.smallest));
        counter!(BUDGET_DECISIONS.name, &labels).increment(0);
    }
}
