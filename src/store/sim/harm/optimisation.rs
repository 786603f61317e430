//! The optimisations, what clients can notice of them, and the prices that the manual states.

use laconic_mvcc::control::RequestKind;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;

use super::environment::Environment;

/// With the default goals: the shortest time after which a leader asks another follower, the delay
/// that it ignores in choosing followers, and the longest wait of a write under a budget.
const RESEND_TIMEOUT: Micros = Micros::from_millis(60);
const PROMPT_SLACK: Micros = Micros::from_millis(3);
const BUDGET_WAIT: Micros = Micros::from_millis(50);
/// A move of leadership stands if clients wait at most a quarter longer, and this much more.
const TRIAL_SLACK: Micros = Micros::from_millis(5);
/// A bandwidth test has the writes of this time, and of four round trips.
const BANDWIDTH_TEST_TIME: Micros = Micros::from_millis(100);

/// Something that Laconic does, and plain Raft does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Optimisation {
    /// A leader asks only as many followers as it needs (rules R17 and R90).
    BareQuorum,
    /// A refused connection starts an election (rule R91).
    QuickFailover,
    /// Leadership moves to the clients (rule R92).
    Placement,
    /// A follower commits before its leader (rule R93).
    EarlyAnswer,
    /// Writes wait for each other to keep a budget (rule R85).
    Budget,
}

/// Something that clients notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// Before the incident.
    Failed(RequestKind),
    Elections,
    P99(RequestKind),
    /// At one host, once leadership has found its place.
    Median(usize, RequestKind),
    /// From the incident on.
    FailedInIncident(RequestKind),
    ElectionsInIncident,
    /// The longest time that any request then waits.
    Outage(RequestKind),
    ExpiredLeases,
}

impl Measure {
    pub const fn is_time(self) -> bool {
        matches!(self, Measure::P99(_) | Measure::Median(..) | Measure::Outage(_))
    }

    /// Whether it depends on the role of the member that the incident hits.
    pub const fn depends_on_incident(self) -> bool {
        !matches!(
            self,
            Measure::Failed(_) | Measure::Elections | Measure::P99(_) | Measure::Median(..)
        )
    }

    /// How far chance alone can raise this measure above `value`.
    pub const fn margin(self, value: u64) -> u64 {
        match self {
            Measure::Median(..) => value / 10 + Micros::from_millis(2).0,
            Measure::P99(_) => value / 4 + Micros::from_millis(10).0,
            Measure::Outage(_) => value / 4 + Micros::from_millis(100).0,
            Measure::FailedInIncident(_) => value / 4,
            Measure::Failed(_)
            | Measure::Elections
            | Measure::ElectionsInIncident
            | Measure::ExpiredLeases => 0,
        }
    }
}

impl Optimisation {
    pub const ALL: [Optimisation; 5] = [
        Optimisation::BareQuorum,
        Optimisation::QuickFailover,
        Optimisation::Placement,
        Optimisation::EarlyAnswer,
        Optimisation::Budget,
    ];

    /// Whether `measure` says something about this optimisation if the two runs have different
    /// leaders. An incident then hits a member in another role, and the times show the placement.
    pub fn explains_across_leaders(self, measure: Measure) -> bool {
        let shows_placement = measure.is_time() && self != Optimisation::Placement;
        !measure.depends_on_incident() && !shows_placement
    }

    /// What this optimisation may add to `measure`, which has the `value` without it. The manual
    /// states each of these prices, in the table of rule R96.
    pub fn price(self, measure: Measure, value: u64, environment: &Environment) -> u64 {
        // Any change in the timing can make writes overlap, and only such writes wait (rule R59).
        let has_budget = !environment.budget.is_empty();
        let batch_wait = if has_budget { BUDGET_WAIT } else { environment.batch_wait };
        let allowed_wait = if measure.is_time() { batch_wait.0 } else { 0 };
        self.own_price(measure, value, environment).saturating_add(allowed_wait)
    }

    fn own_price(self, measure: Measure, value: u64, environment: &Environment) -> u64 {
        use Measure::{FailedInIncident, Median, Outage, P99};
        use RequestKind::{Read, Write};

        let sync = environment.longest_sync().0;
        let slowest_answer = environment.longest_round_trip().0 + sync;
        let second_attempt = RESEND_TIMEOUT.0 + 2 * slowest_answer;
        match (self, measure) {
            (Optimisation::BareQuorum, Median(..)) => value / 4 + PROMPT_SLACK.0 + sync,
            (Optimisation::BareQuorum, P99(_) | Outage(_)) => second_attempt,

            (Optimisation::Budget, Median(_, Write)) => sync,
            (Optimisation::Budget, Median(_, Read)) => slowest_answer.min(RESEND_TIMEOUT.0),
            (Optimisation::Budget, P99(_) | Outage(_)) => second_attempt,

            (Optimisation::Placement, Median(..)) => value / 4 + TRIAL_SLACK.0,
            (Optimisation::Placement, P99(_)) => {
                let tested = Micros(BANDWIDTH_TEST_TIME.0 + 4 * slowest_answer);
                4 * slowest_answer + environment.time_on_narrowest_link(tested).0
            }

            (Optimisation::EarlyAnswer, Outage(Read) | FailedInIncident(Read))
                if environment.stalls_all_followers() =>
            {
                u64::MAX
            }
            (Optimisation::EarlyAnswer, Median(..)) => sync,
            (Optimisation::EarlyAnswer, P99(Read) | Outage(Read)) => second_attempt,
            (Optimisation::EarlyAnswer, P99(Write) | Outage(Write)) => Node::LONGEST_NOTICE_DELAY.0,
            _ => 0,
        }
    }
}
