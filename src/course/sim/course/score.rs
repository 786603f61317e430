//! The result of a run (interface §5): counts, correctness checks, tiers, and details of the
//! requests that went wrong.

use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::{Address, Text};
use serde::{Serialize, Serializer};
use serde_json::json;

use super::clients::{Attempt, Clients, SecondAnswer};
use super::effect::{Incident, Over};
use super::faults::{Cluster, Liveness};
use super::incoming::address_of;
use crate::history::{Action, ClientOperation};
use crate::scenario::{Scenario, Thresholds};

pub use super::counts::Counts;

/// A condition that a correct run meets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// What the check demands.
    pub name: &'static str,
    /// Whether the run met it.
    pub passed: bool,
    /// What was found, and what is allowed.
    pub detail: String,
}

/// The name of the check that depends on the clients' random draws. No replica can influence it.
pub const GENERATION_CHECK: &str = "enough gets could be generated";
/// The name of the check that replicas sent nothing that the course's simulator calls incorrect.
pub const INCORRECT_CHECK: &str = "no incorrect message";

/// A benchmark's result (interface §3).
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Benchmark {
    /// The benchmark's key in the scenario file.
    pub name: &'static str,
    /// The measured value, latencies in seconds; `None`: there was nothing to measure.
    pub value: Option<f64>,
    /// The thresholds of the tiers bonus, full and partial.
    pub thresholds: [f64; 3],
    /// The tier: 0 bonus, 1 full, 2 partial, 3 none.
    pub tier: u8,
}

/// An unanswered request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unanswered {
    /// The client's ID.
    pub client: Address,
    /// The request's MID.
    pub mid: Text,
    /// The request's key.
    pub key: Text,
    /// Whether it was a put.
    pub is_put: bool,
    /// When it was sent.
    #[serde(rename = "created_at_us")]
    pub created_at: Micros,
    /// The replica that it was sent to.
    pub sent_to: Address,
    /// When that replica was killed, if it was.
    #[serde(rename = "killed_at_us")]
    pub killed_at: Option<Micros>,
    /// When that replica ended without being killed, if it did.
    #[serde(rename = "ended_at_us")]
    pub ended_at: Option<Micros>,
}

/// An answer to a request that had been answered `ok`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Duplicate {
    /// The client's ID.
    pub client: Address,
    /// The request's MID.
    pub mid: Text,
    /// The request's key.
    pub key: Text,
    /// Whether it was a put.
    pub is_put: bool,
    /// When it was sent.
    #[serde(rename = "created_at_us")]
    pub created_at: Micros,
    /// When the first answer came.
    #[serde(rename = "first_at_us")]
    pub first_at: Micros,
    /// The replica that gave the first answer.
    pub first_by: Address,
    /// When the second answer came.
    #[serde(rename = "second_at_us")]
    pub second_at: Micros,
    /// The replica that gave the second answer.
    pub second_by: Address,
}

/// A run that is over, with its verdict. The caller appends its own results, such as the verdict on
/// the history, to `checks`.
#[derive(Clone, Debug, Serialize)]
pub struct Conclusion {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of the run.
    pub seed: u64,
    /// When the run ended.
    #[serde(rename = "ended_at_us")]
    pub ended_at: Micros,
    /// Why it ended; `None`: it was interrupted.
    pub over: Option<Over>,
    /// The replicas that the simulator believed to be the leader, in order of first appearance.
    pub leaders_seen: Vec<Address>,
    /// Each change of the leader named in messages, `FFFF` for none. This is the summary's line
    /// "Leaders seen".
    pub leader_changes: Vec<Address>,
    /// The counts.
    pub counts: Counts,
    /// Mean latency of answered requests, in seconds; `None` if nothing was answered.
    #[serde(rename = "mean_latency_s")]
    pub mean_latency: Option<f64>,
    /// Median latency: element `len / 2` of the sorted latencies.
    #[serde(rename = "median_latency_us")]
    pub median_latency: Option<Micros>,
    /// How long clients waited for each `ok`, including redirects and retries. In order of answers.
    #[serde(skip)]
    pub waits: Vec<Micros>,
    /// The checks of correctness.
    pub checks: Vec<Check>,
    /// The benchmarks. Their tiers count only if all checks have passed.
    pub benchmarks: [Benchmark; 4],
    /// The requests without an answer, in order of creation.
    pub unanswered: Vec<Unanswered>,
    /// The answers after an `ok`, in order of arrival.
    pub duplicates: Vec<Duplicate>,
    /// The first incorrect messages.
    pub incidents: Vec<Incident>,
    /// How each replica ended, by rank.
    #[serde(rename = "ends", serialize_with = "as_ends")]
    pub lives: Vec<Liveness>,
    /// The replicas that count as ended because they were sent something before their hello.
    #[serde(skip)]
    pub hurried: MemberSet,
    /// All that clients asked and were answered, in order of creation.
    #[serde(skip)]
    pub history: Vec<ClientOperation>,
}

impl Conclusion {
    /// Whether its scenario has thresholds for the tiers.
    pub(crate) fn is_graded(&self) -> bool {
        self.benchmarks.iter().any(|benchmark| benchmark.thresholds != Thresholds::NONE.0)
    }

    /// Whether the run passed every check.
    pub fn passed(&self) -> bool {
        self.checks.iter().all(|check| check.passed)
    }
}

/// What is left of a run at its end.
pub(super) struct Ended {
    pub scenario: Scenario,
    pub seed: u64,
    pub at: Micros,
    /// Why it ended; `None`: it was interrupted.
    pub over: Option<Over>,
    pub clients: Clients,
    pub cluster: Cluster,
    pub incidents: Vec<Incident>,
}

/// Judges a run that has ended.
pub(super) fn conclude(ended: Ended) -> Conclusion {
    let Ended { scenario, seed, at, over, clients, cluster, incidents } = ended;
    let counts = count(&clients, &cluster.lives);
    let unanswered = clients.attempts.iter().filter(|attempt| is_unanswered(attempt));
    let unanswered =
        unanswered.map(|attempt| describe_unanswered(attempt, &cluster.lives)).collect();
    let duplicates = clients.second_answers.iter();
    let duplicates = duplicates.filter_map(|second| describe_duplicate(&clients, second)).collect();
    let (mean_latency, median_latency) = mean_and_median(clients.latencies);
    Conclusion {
        seed,
        ended_at: at,
        over,
        leaders_seen: first_seen(&cluster.leader_changes),
        leader_changes: cluster.leader_changes.iter().copied().map(named).collect(),
        mean_latency,
        median_latency,
        waits: clients.waits,
        checks: check(&scenario, &counts, over.is_none()),
        benchmarks: rate(&scenario, &counts, median_latency),
        counts,
        unanswered,
        duplicates,
        incidents,
        lives: cluster.lives,
        hurried: cluster.hurried,
        history: clients.attempts.into_iter().map(|attempt| attempt.operation).collect(),
        scenario: scenario.name,
    }
}

/// The leader as messages name it.
fn named(leader: Option<Member>) -> Address {
    leader.map_or(Address::UNKNOWN, address_of)
}

/// Each replica among `changes` once, in the order in which it first was the leader.
fn first_seen(changes: &[Option<Member>]) -> Vec<Address> {
    let mut seen = Vec::new();
    for leader in changes.iter().flatten().copied().map(address_of) {
        if !seen.contains(&leader) {
            seen.push(leader);
        }
    }
    seen
}

fn count(clients: &Clients, lives: &[Liveness]) -> Counts {
    let unanswered = || clients.attempts.iter().filter(|attempt| is_unanswered(attempt));
    let unanswered_puts = unanswered().filter(|attempt| is_put(attempt)).count() as u64;
    let ends = |wanted: fn(&&Liveness) -> bool| lives.iter().filter(wanted).count() as u64;
    Counts {
        duplicates: clients.second_answers.len() as u64,
        unanswered_gets: unanswered().count() as u64 - unanswered_puts,
        unanswered_puts,
        died: ends(|life| matches!(life, Liveness::Ended(_))),
        killed: ends(|life| matches!(life, Liveness::Killed(_))),
        ..clients.counts
    }
}

/// The correctness checks of interface §5, in its order. An interrupted run is judged only by the
/// requests made so far.
fn check(scenario: &Scenario, counts: &Counts, is_interrupted: bool) -> Vec<Check> {
    let tests = &scenario.tests;
    let at_most = |name, found: u64, what: &str, of: u64, fraction: f64| Check {
        name,
        passed: found as f64 <= of as f64 * fraction,
        detail: format!("{found} {what}, at most {fraction} of {of}"),
    };
    let none = |name, found: u64| Check { name, passed: found == 0, detail: found.to_string() };
    let get_fraction = tests.maximum_get_fail_fraction;
    let put_fraction = tests.maximum_put_fail_fraction;
    let generation_fraction = tests.maximum_get_generation_fail_fraction;
    let (unanswered_gets, unanswered_puts) = (counts.unanswered_gets, counts.unanswered_puts);
    // A get that became a put because its client had no key still counts as a get here.
    let drawn_gets = counts.gets + counts.ungenerated_gets;
    let drawn_puts = counts.puts - counts.ungenerated_gets;
    let is_asked = scenario.requests > 0 && !(is_interrupted && counts.puts == 0);
    let whole_floor = scenario.traffic_floor();
    let floor = if is_interrupted {
        whole_floor.min(scenario.traffic_floor_of(counts.puts as f64))
    } else {
        whole_floor
    };
    vec![
        none(INCORRECT_CHECK, counts.incorrect),
        none("no replica ended by itself", counts.died),
        Check {
            name: "a put was acknowledged",
            passed: counts.acknowledged_puts > 0 || !is_asked,
            detail: counts.acknowledged_puts.to_string(),
        },
        at_most(
            "enough gets were answered",
            unanswered_gets,
            "unanswered",
            drawn_gets,
            get_fraction,
        ),
        at_most(
            "enough puts were answered",
            unanswered_puts,
            "unanswered",
            drawn_puts,
            put_fraction,
        ),
        at_most(
            GENERATION_CHECK,
            counts.ungenerated_gets,
            "not generated",
            drawn_gets,
            generation_fraction,
        ),
        Check {
            name: "enough messages for a replicated store",
            passed: counts.messages as f64 >= floor,
            detail: format!("{}, at least {floor:.0}", counts.messages),
        },
    ]
}

/// The four tiers (interface §3 and §5).
fn rate(scenario: &Scenario, counts: &Counts, median: Option<Micros>) -> [Benchmark; 4] {
    let failures =
        counts.get_failures + counts.put_failures + counts.unanswered_gets + counts.unanswered_puts;
    let tests = &scenario.tests;
    let rate = |name, value: Option<f64>, thresholds: Thresholds| Benchmark {
        name,
        value,
        thresholds: thresholds.0,
        // The course's simulator reports a median of 0 if there are no requests.
        tier: tier(value.unwrap_or(0.0), thresholds),
    };
    [
        rate("total_msgs", Some(counts.messages as f64), tests.total_messages),
        rate("failures", Some(failures as f64), tests.failures),
        rate("duplicates", Some(counts.duplicates as f64), tests.duplicates),
        rate("median_latency", median.map(Micros::as_seconds), tests.median_latency),
    ]
}

/// The tier of `value`: the first threshold that it is below, in the file's order, rising or not.
fn tier(value: f64, thresholds: Thresholds) -> u8 {
    thresholds.0.iter().take_while(|&&threshold| value >= threshold).count() as u8
}

fn mean_and_median(mut latencies: Vec<Micros>) -> (Option<f64>, Option<Micros>) {
    latencies.sort_unstable();
    let sum: u64 = latencies.iter().map(|latency| latency.0).sum();
    let mean = (!latencies.is_empty()).then(|| sum as f64 / latencies.len() as f64 / 1e6);
    (mean, latencies.get(latencies.len() / 2).copied())
}

fn is_unanswered(attempt: &Attempt) -> bool {
    attempt.operation.answered.is_none()
}

fn is_put(attempt: &Attempt) -> bool {
    matches!(attempt.operation.action, Action::Put { .. })
}

fn describe_unanswered(attempt: &Attempt, lives: &[Liveness]) -> Unanswered {
    let life = lives[attempt.sent_to.rank()];
    Unanswered {
        client: attempt.operation.client,
        mid: attempt.operation.mid.clone(),
        key: attempt.operation.key.clone(),
        is_put: is_put(attempt),
        created_at: attempt.operation.invoked_at,
        sent_to: address_of(attempt.sent_to),
        killed_at: if let Liveness::Killed(at) = life { Some(at) } else { None },
        ended_at: if let Liveness::Ended(at) = life { Some(at) } else { None },
    }
}

fn describe_duplicate(clients: &Clients, second: &SecondAnswer) -> Option<Duplicate> {
    let attempt = &clients.attempts[second.attempt];
    let (first_at, _) = attempt.operation.answered?;
    Some(Duplicate {
        client: attempt.operation.client,
        mid: attempt.operation.mid.clone(),
        key: attempt.operation.key.clone(),
        is_put: is_put(attempt),
        created_at: attempt.operation.invoked_at,
        first_at,
        first_by: attempt.answered_by.map(address_of)?,
        second_at: second.at,
        second_by: address_of(second.by),
    })
}

/// The replicas that no longer live, each with how and when it ended.
fn as_ends<S: Serializer>(lives: &[Liveness], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq((0..).map(Member).zip(lives).filter_map(|(member, life)| {
        let (by_itself, at) = match life {
            Liveness::Running => return None,
            Liveness::Ended(at) => (true, at),
            Liveness::Killed(at) => (false, at),
        };
        let replica = address_of(member).to_string();
        Some(json!({ "replica": replica, "by_itself": by_itself, "at_us": at.0 }))
    }))
}
