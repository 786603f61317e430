//! The fewest messages that a run's puts could have cost, and what that minimum assumes (design
//! §6).

use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;

use laconic_model::bounds::{self, Demand, LedSpan, Load, Wait};
use laconic_model::run_info::{EXTERNAL_ENGINE, RunInfo};
use laconic_raft::tuning::Control;
use laconic_raft::{Micros, Tuning};
use laconic_records::archive::{Program, Unknown};
use laconic_records::{Address, AnswerKind, ClientRequest, OperationKind};
use laconic_util::percentile;
use laconic_util::words::{counted, time};
use rustc_hash::FxHashMap;

use super::leaderships::PastLeaderships;

/// The course's simulator creates the requests that are due whenever a message wakes it, or else
/// after 100 ms. So with fewer messages, the requests of nearly that time arrive together.
const CLUMP: Micros = Micros::from_millis(90);

/// How soon a run's cluster notices a dead leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Noticed {
    /// Within this time.
    Within(Micros),
    /// Only at the next request (R30).
    AtNextRequest,
    /// Another program has not shown its election timeout.
    Unknown,
}

impl Noticed {
    /// For replicas with these settings, or for another `program`.
    pub fn of(tuning: &Tuning, program: Option<&Program>) -> Noticed {
        if program.is_some_and(|program| program.unknown.contains(&Unknown::ElectionTimeout)) {
            Noticed::Unknown
        } else if tuning.quiet {
            Noticed::AtNextRequest
        } else {
            Noticed::Within(detection(tuning))
        }
    }
}

/// Writes a clause.
impl Display for Noticed {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Noticed::Within(limit) => {
                write!(f, "a dead leader is noticed within {}", time(limit.0 as f64))
            }
            Noticed::AtNextRequest => {
                write!(f, "a dead leader is noticed only at the next request")
            }
            Noticed::Unknown => {
                write!(f, "heartbeats are free, as the election timeout is unknown")
            }
        }
    }
}

/// The minimum of a run, at its own latency and detection time.
#[derive(Clone, Debug)]
pub struct Minimum {
    /// The fewest batches.
    pub batches: u64,
    /// What keeps more puts from sharing a batch, as a clause.
    pub batch_limit: String,
    /// How soon a dead leader must be noticed.
    pub noticed: Noticed,
    /// The fewest messages if f idle watchers notice a dead leader.
    pub watched_messages: u64,
    /// The fewest messages. They are fewer than `watched_messages` only for a `quiet` cluster.
    pub messages: u64,
}

impl Minimum {
    /// The minimum of the run that `info` describes, whose fastest message took `fastest_way`.
    /// `clients` is the number of closed-loop clients, if the scenario states it.
    pub fn of(
        info: &RunInfo,
        led: &PastLeaderships,
        requests: &[ClientRequest],
        clients: Option<u64>,
        fastest_way: Micros,
        noticed: Noticed,
    ) -> Minimum {
        let (delay, mut waits) = waits(&served_puts(led, requests), fastest_way);
        let (load, batch_limit) = match clients.or_else(|| closed_loop_clients(requests)) {
            Some(clients) => (
                Load::Closed { puts: waits.len() as u64, clients },
                format!("a batch serves {}", counted(clients, "client", "clients")),
            ),
            None if is_clumped(info, delay.since(fastest_way + fastest_way)) => {
                waits.iter_mut().for_each(|wait| wait.until = wait.from + CLUMP);
                (Load::Open(&waits), "a batch serves one of the course's clumps".to_owned())
            }
            None => (Load::Open(&waits), format!("no put takes over {}", time(delay.0 as f64))),
        };

        let messages = |leaderships: &[LedSpan]| {
            let (others_needed, detection) = (info.others_needed(), detection(&info.tuning));
            bounds::fewest_messages(&Demand { others_needed, leaderships, detection, load })
        };
        let watched: &[LedSpan] = if noticed == Noticed::Unknown { &[] } else { &led.spans };
        Minimum {
            batches: load.fewest_batches(),
            batch_limit,
            noticed,
            watched_messages: messages(watched),
            messages: messages(if noticed == Noticed::AtNextRequest { &[] } else { watched }),
        }
    }
}

/// Whether other settings could make the run's clumps longer than a put may `wait`.
fn is_clumped(info: &RunInfo, wait: Micros) -> bool {
    let has_course_timing = info.timing == "course" || info.engine == EXTERNAL_ENGINE;
    has_course_timing && wait < CLUMP
}

/// When each served put began and ended, in order of time. The clients' own times count if they are
/// known: other settings change how long a put queues before it reaches the leader.
fn served_puts(led: &PastLeaderships, requests: &[ClientRequest]) -> Vec<(Micros, Micros)> {
    let at_client = |request: &ClientRequest| match (request.operation, request.answered()?) {
        (OperationKind::Put, (ok_at, AnswerKind::Ok)) => Some((request.invoked_at(), ok_at)),
        _ => None,
    };
    let mut puts = Vec::from_iter(requests.iter().filter_map(at_client));
    if puts.is_empty() {
        puts.extend(led.arrivals.iter().filter_map(|put| Some((put.at, put.committed_at?))));
    }
    puts.sort_unstable();
    puts
}

/// D, the time within which 99 % of the `puts` were served, and the wait that D allows each of them
/// beside a round trip. The slower puts are left out, so that the minimum stays one.
fn waits(puts: &[(Micros, Micros)], fastest_way: Micros) -> (Micros, Vec<Wait>) {
    let mut delays = Vec::from_iter(puts.iter().map(|(at, done)| done.since(*at)));
    let delay = percentile::of_unsorted(&mut delays, 0.99).unwrap_or_default();

    let wait = delay.since(fastest_way + fastest_way);
    let in_time = puts.iter().filter(|(at, done)| done.since(*at) <= delay);
    (delay, in_time.map(|&(from, _)| Wait { from, until: from + wait }).collect())
}

/// The number of clients if they look like a closed loop: nine in ten requests follow the `ok` for
/// their client's previous request, and sooner than that `ok` took.
fn closed_loop_clients(requests: &[ClientRequest]) -> Option<u64> {
    let mut next_expected: FxHashMap<Address, RangeInclusive<Micros>> = FxHashMap::default();
    let (mut following, mut prompt) = (0, 0);
    for request in requests {
        let Some((ok_at, AnswerKind::Ok)) = request.answered() else { continue };
        let soon = ok_at..=ok_at + ok_at.since(request.invoked_at());
        if let Some(expected) = next_expected.insert(request.client, soon) {
            following += 1;
            prompt += u64::from(expected.contains(&request.invoked_at()));
        }
    }
    (prompt * 10 > following * 9).then_some(next_expected.len() as u64)
}

/// The time within which a dead leader is to be noticed. A controller turns the election timeout,
/// up to its own target.
pub fn detection(tuning: &Tuning) -> Micros {
    let timeout = tuning.election_timeout_min();
    match tuning.control {
        Control::Static => timeout,
        Control::Adaptive => timeout.max(Micros(tuning.detection_target_us)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_may_wait_as_long_as_its_target() {
        let fixed = Tuning { detection_target_us: 5_000_000, ..Tuning::course() };
        assert_eq!(detection(&fixed), fixed.election_timeout_min());
        assert_eq!(detection(&Tuning { control: Control::Adaptive, ..fixed }), Micros(5_000_000));
    }
}
