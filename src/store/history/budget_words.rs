//! Formats a leader's budget decisions and its compliance with the budget as sentences, for the log
//! and for reports.

use laconic_mvcc::control::{
    BudgetDecision, BudgetEvent, BudgetSetting, LimitCompliance, Obstacle, Resource, Shortfall,
};
use laconic_util::words::{number, size, time};

/// An amount of `resource`, without its unit of time.
pub fn amount(resource: Resource, value: f64) -> String {
    match resource {
        Resource::Bytes => size(value as u64),
        Resource::Messages | Resource::Syncs => number(value, usize::from(value < 100.0)),
    }
}

/// An amount of `resource`, with its unit of time.
fn rate(resource: Resource, value: f64) -> String {
    let unit = match resource {
        Resource::Messages => "messages a second",
        Resource::Syncs => "syncs a second",
        Resource::Bytes => "a day on a disk",
    };
    format!("{} {unit}", amount(resource, value))
}

fn decision_words(decision: &BudgetDecision) -> String {
    let shown = |us: u64| time((us / 100 * 100) as f64);
    let choice = match decision.choice {
        BudgetSetting::Batches { wait_us: 0, .. }
            if decision.reason.spent > decision.reason.allowed =>
        {
            "writes no longer wait, because that saves nothing".to_owned()
        }
        BudgetSetting::Batches { wait_us: 0, .. } => "writes no longer wait".to_owned(),
        BudgetSetting::Batches { gap_us, wait_us } if gap_us == wait_us => {
            format!("writes wait up to {}", shown(wait_us))
        }
        BudgetSetting::Batches { gap_us, wait_us } => {
            let [wait, gap] = [wait_us, gap_us].map(shown);
            format!("writes wait up to {wait}, if the last batch left within {gap}")
        }
        BudgetSetting::Timers { heartbeat_us, failover_us } => {
            let [interval, failover] = [heartbeat_us, failover_us].map(shown);
            format!("a heartbeat every {interval} allows a failover in {failover}")
        }
    };
    let LimitCompliance { resource, allowed, spent, .. } = decision.reason;
    let change = |saving: f64| {
        format!("{} {}", amount(resource, saving.abs()), if saving < 0.0 { "more" } else { "less" })
    };
    let measured = decision.measured_saving.map(|it| format!(", measured {}", change(it)));
    let mut measured = measured.unwrap_or_default();
    if let (before, Some(after)) = decision.writes_per_second
        && (after - before).abs() > 1.0 + before / 5.0
    {
        let [before, after] = [before, after].map(|it| number(it, 0));
        measured += &format!(", while the writes went from {before} to {after} a second");
    }
    format!(
        "{choice}: the cluster spent {}, and may spend {}; predicted {}{measured}",
        rate(resource, spent),
        amount(resource, allowed),
        change(decision.predicted_saving),
    )
}

/// A sentence that says whether the budget can be met, and if not, why.
pub fn compliance_words(
    &LimitCompliance { resource, allowed, shortfall, .. }: &LimitCompliance,
) -> String {
    let budget = format!("the budget of {}", rate(resource, allowed));
    let Some(Shortfall { smallest, obstacle }) = shortfall else {
        return format!("{budget} can be met again");
    };
    let why = match obstacle {
        Obstacle::LongestWait(wait) => {
            format!("the goals let a write wait only {}", time(wait.0 as f64))
        }
        Obstacle::SerialWrites => "the writes hardly ever overlap, so they cannot share".into(),
        Obstacle::Forwarding => "followers pass each of their writes on in a message".into(),
        Obstacle::Reads => {
            "linearizable reads and renewals of leases need the most messages".into()
        }
        Obstacle::Heartbeats => "heartbeats need the most messages".into(),
        Obstacle::FixedCosts if resource == Resource::Messages => {
            "most messages do not depend on the number of batches".into()
        }
        Obstacle::FixedCosts => "most of it is for values, snapshots and the history".into(),
    };
    let smallest = amount(resource, smallest.ceil());
    format!("{budget} cannot be met, because {why}; the smallest that could be met is {smallest}")
}

/// `event` as a sentence, without its capital and its full stop.
pub fn event_words(event: &BudgetEvent) -> String {
    match event {
        BudgetEvent::Decision(decision) => decision_words(decision),
        BudgetEvent::Compliance(balance) => compliance_words(balance),
    }
}
