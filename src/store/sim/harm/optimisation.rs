//! The optimisations, their effects that clients can observe, and the cost that the manual
//! documents for each.

use laconic_mvcc::control::RequestKind;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use strum::VariantArray;

use super::environment::Environment;
use crate::network::RETRANSMISSION;

/// With the default goals, `RESEND_TIMEOUT` is the shortest time after which a leader turns to
/// another follower. `FOLLOWER_CHOICE_SLACK` is the difference in delay that the leader ignores
/// when it chooses followers. `BUDGET_WAIT` is the longest time that a resource budget delays a
/// write.
const RESEND_TIMEOUT: Micros = Micros::from_millis(60);
const FOLLOWER_CHOICE_SLACK: Micros = Micros::from_millis(3);
const BUDGET_WAIT: Micros = Micros::from_millis(50);
/// A trial move of leadership is kept if client latency rises by at most a quarter plus this time.
const TRIAL_SLACK: Micros = Micros::from_millis(5);
/// The leader tests a link's bandwidth with as many bytes as clients write in this time plus four
/// round trips.
const BANDWIDTH_TEST_TIME: Micros = Micros::from_millis(100);
/// The round trips of a failover: the pre-vote, the vote, the new leader's first commit, and the
/// request itself.
const FAILOVER_ROUND_TRIPS: u64 = 4;

/// Something that Laconic does, and plain Raft does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum Optimisation {
    /// A leader sends each batch only to as many followers as a quorum needs (rules R17 and R90).
    BareQuorum,
    /// A follower starts an election as soon as its leader refuses a connection (rule R91).
    QuickFailover,
    /// Leadership moves to the member that serves the clients fastest (rule R92).
    Placement,
    /// A follower commits before its leader (rule R93).
    EarlyAnswer,
    /// Writes are delayed and batched to stay within a resource budget (rule R85).
    Budget,
}

/// A measure of the service that clients can observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// The requests of this kind that failed before the incident.
    Failed(RequestKind),
    Elections,
    P99(RequestKind),
    /// The median latency of this kind of request at one host, after leadership has settled on a
    /// member.
    Median(usize, RequestKind),
    /// The requests of this kind that failed from the incident on.
    FailedInIncident(RequestKind),
    ElectionsInIncident,
    /// The longest wait of a request of this kind, from the incident on.
    Outage(RequestKind),
    ExpiredLeases,
}

impl Measure {
    pub const fn is_time(self) -> bool {
        matches!(self, Measure::P99(_) | Measure::Median(..) | Measure::Outage(_))
    }

    /// Whether this measure depends on the role of the member that the incident hits.
    pub const fn depends_on_incident(self) -> bool {
        use Measure::{Elections, Failed, Median, P99};
        !matches!(self, Failed(_) | Elections | P99(_) | Median(..))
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
    /// Whether a difference in `measure` can be blamed on this optimisation although the two runs
    /// have different leaders. Often it cannot: the incident then hits a member in another role,
    /// and latencies depend on where the leader is.
    pub fn explains_across_leaders(self, measure: Measure) -> bool {
        let shows_placement = measure.is_time() && self != Optimisation::Placement;
        !measure.depends_on_incident() && !shows_placement
    }

    /// How much this optimisation may add to `measure`, whose value without the optimisation is
    /// `value`. The manual documents each of these costs, in the table of rule R96.
    pub fn allowed_cost(self, measure: Measure, value: u64, environment: &Environment) -> u64 {
        // Only writes that overlap are delayed for batching (rule R59). Any change in timing can
        // make writes overlap, so every optimisation may add that delay.
        let has_budget = !environment.budget.is_empty();
        let batch_wait = if has_budget { BUDGET_WAIT } else { environment.batch_wait };
        let allowed_wait = if measure.is_time() { batch_wait.0 } else { 0 };
        self.inherent_cost(measure, value, environment).saturating_add(allowed_wait)
    }

    /// How much this optimisation may add to `measure` because the incident has caused an election.
    /// `successors` are the winners in the runs with and without the optimisation.
    pub fn failover_cost(
        self,
        measure: Measure,
        successors: [Option<usize>; 2],
        environment: &Environment,
    ) -> u64 {
        let (Measure::Outage(_), [Some(with), Some(without)]) = (measure, successors) else {
            return 0;
        };

        if with != without && matches!(self, Self::BareQuorum | Self::QuickFailover) {
            FAILOVER_ROUND_TRIPS * environment.slowest_answer().0
        } else {
            0
        }
    }

    fn inherent_cost(self, measure: Measure, value: u64, environment: &Environment) -> u64 {
        use Measure::{FailedInIncident, Median, Outage, P99};
        use RequestKind::{Read, Write};

        let sync = environment.longest_sync().0;
        let slowest_answer = environment.slowest_answer().0;
        let second_attempt = RESEND_TIMEOUT.0 + 2 * slowest_answer;
        match (self, measure) {
            (Optimisation::BareQuorum, Median(..)) => value / 4 + FOLLOWER_CHOICE_SLACK.0 + sync,
            (Optimisation::BareQuorum, P99(_) | Outage(_)) => second_attempt,

            (Optimisation::Budget, Median(_, Write)) => sync,
            (Optimisation::Budget, Median(_, Read)) => slowest_answer.min(RESEND_TIMEOUT.0),
            (Optimisation::Budget, P99(_) | Outage(_)) => second_attempt,

            (Optimisation::Placement, Median(..)) => value / 4 + TRIAL_SLACK.0,
            (Optimisation::Placement, P99(_)) => {
                let tested = Micros(BANDWIDTH_TEST_TIME.0 + 4 * slowest_answer);
                let loss = if environment.loses_packets() { RETRANSMISSION.0 } else { 0 };
                4 * slowest_answer + environment.time_on_narrowest_link(tested).0 + loss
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
