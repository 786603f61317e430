//! The message-budget profiler. Begin with [`Analysis`](crate::budget::Analysis).

pub use laconic_budget::html::html;
pub use laconic_budget::{
    Analysis, BudgetReport, Chart, Difference, FrontPlot, FrontPoint, Phases, SpreadPanel,
    SpreadRow, Standing, apply, chart, chart_names, diff, document, escaped, html_of_difference,
    markdown, page, spreads, summary, turn, written,
};
pub use laconic_model::limits::{Limits, StatedBy};
pub use laconic_model::run_info::{FactsError, RunInfo, read_run};
pub use laconic_util::blocks::{Block, Table};
pub use laconic_util::terminal::text;
pub use laconic_util::words::limited;

/// The proven minimums of messages.
pub mod bounds {
    pub use laconic_model::bounds::{
        Demand, LedSpan, Lingered, ample_lag, batches_by_linger, fewest_batches, fewest_messages,
        messages_per_batch, others_needed, simulator_floor, textbook, thrifty_star, with_loss,
    };
}

/// The parts of a report's HTML page.
pub mod html {
    pub use laconic_budget::html::{
        SCRIPTS, changes, embedded, problems, scripts, sections, style,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_budget::html::{html, html_of_difference};
}

/// The parts of a [`BudgetReport`](crate::budget::BudgetReport), which are also the schema of its
/// JSON.
pub mod report {
    pub use laconic_budget::report::{
        Accounting, CauseShare, Change, ChangedKnob, DecisionRow, Distribution, EventRow,
        FailedCheck, FateRow, Figure, Finding, FindingVerdict, LatencyRow, LimitRow, LingerPoint,
        LinkRow, MessageRow, Model, ModelRow, Number, PhaseRow, Recommendation, Reference,
        RequestStory, RunSummary, RunVerdict, SCHEMA, SpaceTime, Spread, StageRow, TableRow,
        TradeOff, Verification, VerifiedRow,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_budget::report::{Accounting as Books, BudgetReport, MessageRow as Traveller};
}

// Former paths.
#[doc(hidden)]
pub use super::tuning_file;
