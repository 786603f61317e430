//! Scenario files (interface §3): what a run asks of a cluster and what it must show.

mod course_files;
mod distinct_keys;
mod fault;
mod fault_json;
mod fields;
mod network;
mod parse;
mod write;

use std::fmt::{self, Display, Formatter};
use std::path::Path;

use laconic_model::limits::Limits;
use laconic_raft::Micros;
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file;
use strum::{EnumString, IntoStaticStr, VariantNames};

pub use course_files::{COURSE, names};
pub use fault::{Fault, FaultKind, FaultTarget, Found};
pub use network::{Links, Network};

/// The largest `max_packets`.
pub const MAX_PACKETS: u64 = 900_000;
/// The default of `maximum_appends_batched_fraction`, which all the course's scenarios have.
pub const USUAL_BATCHED_FRACTION: f64 = 0.5;

/// The memory that a run's requests may take. A run keeps them all, for its checks and its report.
const MAX_REQUEST_BYTES: u64 = 800_000_000;

/// A fault, or the end of one (interface §3, "Events").
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantNames, IntoStaticStr, EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum EventKind {
    /// Kills the replica that the simulator believes to be the leader.
    KillLeader,
    /// Kills a random other replica that lives.
    KillNonLeader,
    /// A partition: one side is the leader and a bare majority.
    PartEasy,
    /// A partition: one side is a random bare majority.
    PartHard,
    /// Ends the partition.
    PartEnd,
    /// Our own event: isolates the believed leader. All others count as the majority. Clients do
    /// not forget the leader.
    CutLeader,
}

impl EventKind {
    /// The event's name in scenario files.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// An event, and when it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// What happens.
    pub kind: EventKind,
    /// When it happens, counted from the end of `start_wait`.
    pub at: Micros,
}

/// The three thresholds of a benchmark, which rise: tier 0 below the first, 1 below the second, 2
/// below the third, otherwise 3.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Thresholds(pub [f64; 3]);

/// The checks and benchmarks of a scenario.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tests {
    /// Thresholds for messages between replicas.
    pub total_messages: Thresholds,
    /// Thresholds for `fail` answers and unanswered requests.
    pub failures: Thresholds,
    /// Thresholds for answers after an `ok`.
    pub duplicates: Thresholds,
    /// Thresholds for the median latency, in seconds.
    pub median_latency: Thresholds,
    /// Largest fraction of generated gets that may stay unanswered.
    pub maximum_get_fail_fraction: f64,
    /// Largest fraction of generated puts that may stay unanswered.
    pub maximum_put_fail_fraction: f64,
    /// Largest fraction of generated gets that may have become puts.
    pub maximum_get_generation_fail_fraction: f64,
    /// By how much the messages may stay below one for each replica and put.
    pub maximum_appends_batched_fraction: f64,
}

impl Thresholds {
    /// The thresholds of a scenario without grades.
    pub(crate) const NONE: Thresholds = Thresholds([f64::INFINITY; 3]);
}

impl Tests {
    /// The checks of a scenario without `tests`. It has no grades, and no minimum of messages.
    const UNGRADED: Tests = Tests {
        total_messages: Thresholds::NONE,
        failures: Thresholds::NONE,
        duplicates: Thresholds::NONE,
        median_latency: Thresholds::NONE,
        maximum_get_fail_fraction: 0.5,
        maximum_put_fail_fraction: 0.5,
        maximum_get_generation_fail_fraction: 1.0,
        maximum_appends_batched_fraction: 1.0,
    };
}

/// A scenario: what a run asks of a cluster and what it must show.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// Its name: the file's name without directory and ending.
    pub name: String,
    /// How long requests are generated, in whole seconds.
    pub lifetime: Micros,
    /// Number of replicas, 3 to 21.
    pub replicas: usize,
    /// Number of requests, at least 1.
    pub requests: u64,
    /// Fraction of requests that are gets.
    pub mix: f64,
    /// Time without requests at the beginning.
    pub start_wait: Micros,
    /// Time without new requests at the end.
    pub end_wait: Micros,
    /// Probability that a delivery between replicas is lost.
    pub drops: f64,
    /// Random seed, if the file fixes one.
    pub seed: Option<u64>,
    /// The run stops when it has more messages between replicas than this.
    pub max_packets: u64,
    /// Faults, in order of time.
    pub events: Vec<Event>,
    /// The checks and benchmarks.
    pub tests: Tests,
    /// Our own key: clients share keys, each client has several requests in flight, and only the
    /// linearizability check judges the answers.
    pub shared_keys: bool,
    /// Our own key: the number of closed-loop clients, each of which sends its next request when it
    /// has its answer. `None`: requests are due at fixed times, however slow the answers are.
    pub clients: Option<u64>,
    /// Our own key: how many requests are due together. 0: as the course has it, one by one; 16
    /// where clients share keys.
    pub burst: u64,
    /// Our own key: values are padded to a random length of up to this many bytes. 0: no padding.
    pub value_bytes: u64,
    /// Our own key: whether the simulator works at the pace of the course's own (design §7). If
    /// false, requests of one edge go out together and datagrams are handled at once.
    pub pace: bool,
    /// Our own key: delays, duplicates and reordering in the virtual network.
    pub network: Network,
    /// Our own key: by how much each replica's clock is too fast, in parts per million, by rank.
    /// Clocks of missing ranks run true. Virtual engine only.
    pub clock_drift_ppm: Vec<i32>,
    /// Our own key: what the run may spend. If it spends more, the exit status is 3.
    pub budget: Limits,
}

/// Why a scenario cannot be loaded. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The name is not a built-in scenario, and no such file exists.
    #[error(
        "no scenario and no file {name:?}; embedded are {}{}",
        course_files::names().join(", "),
        did_you_mean(name, course_files::names())
    )]
    Unknown {
        /// The name or path that was asked for.
        name: String,
    },
    /// The file exists but cannot be read.
    #[error("{file}: cannot be read: {reason}")]
    Unreadable {
        /// The file's path.
        file: String,
        /// The system's error.
        reason: std::io::Error,
    },
    /// The file is not JSON, or has a key twice. The reason has line and column.
    #[error("{file}: {}", text_file::json_reason(reason))]
    NotJson {
        /// The file's path.
        file: String,
        /// What is wrong, and where.
        reason: serde_json::Error,
    },
    /// A key breaks a rule.
    #[error("{file}: {key}: {rule}")]
    Rule {
        /// The file's path.
        file: String,
        /// The key with its path, for example `events[1].time`.
        key: String,
        /// The rule, and what the file has instead.
        rule: String,
    },
}

/// A problem in a scenario file that does not prevent the run.
#[derive(Clone, Debug, PartialEq)]
pub enum Warning {
    /// An unknown key, which does nothing.
    UnknownKey {
        /// The file's path.
        file: String,
        /// The key with its path.
        key: String,
        /// The most similar known key at this place, if any is similar.
        nearest: Option<String>,
    },
    /// Thresholds that do not strictly rise, so some tier is never reached.
    Thresholds {
        /// The file's path.
        file: String,
        /// The benchmark's key.
        benchmark: &'static str,
        /// The thresholds in the file.
        thresholds: Thresholds,
    },
    /// An event after the last request.
    LateEvent {
        /// The file's path.
        file: String,
        /// The event.
        kind: EventKind,
        /// When it is due, counted from the end of `start_wait`.
        at: Micros,
        /// Whether the run still lasts then, so that the event fires.
        fires: bool,
    },
    /// A fault of the virtual network that changes nothing.
    IdleFault {
        /// The file's path.
        file: String,
        /// Its place in the list, from 0.
        place: usize,
        /// Its kind, and why it changes nothing.
        told: String,
    },
}

/// The suffix for problems that only our simulator tolerates.
const REFUSED: &str = ", and the course's simulator refuses the file";

impl Warning {
    /// What happens because of it, unless the file is refused.
    pub const fn remedy(&self) -> &'static str {
        match self {
            Warning::UnknownKey { .. } => "ignored",
            Warning::Thresholds { .. } => "the first matching threshold counts",
            Warning::LateEvent { fires: true, .. } => "it still fires",
            Warning::LateEvent { fires: false, .. } => "it never fires",
            Warning::IdleFault { .. } => "it changes nothing",
        }
    }
}

impl Display for Warning {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Warning::UnknownKey { file, key, nearest } => {
                let is_benchmark = key.starts_with("tests.benchmarks.");
                let refused = if is_benchmark { REFUSED } else { "" };
                write!(f, "{file}: {key}: unknown scenario key{refused}")?;
                nearest.iter().try_for_each(|nearest| write!(f, ", did you mean {nearest}?"))
            }
            Warning::Thresholds {
                file,
                benchmark,
                thresholds: Thresholds([first, second, third]),
            } => {
                write!(f, "{file}: tests.benchmarks.{benchmark}: does not strictly rise: ")?;
                write!(f, "{first}, {second}, {third}")
            }
            Warning::LateEvent { file, kind, at, .. } => {
                let (kind, seconds) = (kind.name(), at.as_seconds());
                write!(
                    f,
                    "{file}: events: {kind} at {seconds} s is after the last request{REFUSED}"
                )
            }
            Warning::IdleFault { file, place, told } => {
                write!(f, "{file}: network.faults[{place}]: {told}")
            }
        }
    }
}

/// The name of the scenario in the file `path`, and the file's text.
fn read_file(path: &str) -> Result<(String, String), ScenarioError> {
    let text = text_file::read(path).map_err(|reason| {
        if reason.kind() == std::io::ErrorKind::NotFound {
            ScenarioError::Unknown { name: path.to_owned() }
        } else {
            ScenarioError::Unreadable { file: path.to_owned(), reason }
        }
    })?;
    let name = Path::new(path).file_stem().unwrap_or_default().to_string_lossy();
    Ok((name.into_owned(), text))
}

impl Scenario {
    /// The scenario `name_or_path`: the built-in one of this name, or else the file.
    ///
    /// # Errors
    /// If there is no such scenario or file, or if the file breaks a rule of interface §3.
    pub fn load(name_or_path: &str) -> Result<Scenario, ScenarioError> {
        Scenario::load_noting(name_or_path).map(|(scenario, _)| scenario)
    }

    /// Like [`Scenario::load`], but also returns warnings.
    ///
    /// # Errors
    /// As [`Scenario::load`].
    pub fn load_noting(name_or_path: &str) -> Result<(Scenario, Vec<Warning>), ScenarioError> {
        if let Some(scenario) = Scenario::embedded(name_or_path) {
            return scenario.map(|scenario| (scenario, Vec::new()));
        }
        let (name, text) = read_file(name_or_path)?;
        Scenario::parse_noting(&name, name_or_path, &text)
    }

    /// The built-in scenario `name`: one of the seventeen of the course ([`COURSE`], interface §6)
    /// or one of ours; `None` if there is none.
    ///
    /// # Errors
    /// Those of the parser. A test makes sure that the built-in files have none.
    pub fn embedded(name: &str) -> Option<Result<Scenario, ScenarioError>> {
        let text = course_files::text(name)?;
        Some(Scenario::parse(name, &format!("{name}.json"), text))
    }

    /// Whether this is the built-in scenario of its name, and not a file of the user's own.
    pub fn is_built_in(&self) -> bool {
        let known = Scenario::embedded(&self.name).and_then(Result::ok);
        known.is_some_and(|known| known.to_json() == self.to_json())
    }

    /// The first key that only the virtual engine supports. Real clocks and networks cannot be
    /// disturbed.
    pub fn virtual_key(&self) -> Option<&'static str> {
        let Network { duplicates, one_way, bandwidth, links, delayed, delay_max: _, faults } =
            &self.network;
        let asked = [
            ("network.duplicates", *duplicates > 0.0),
            ("network.one_way_ms", *one_way > Micros(0)),
            ("network.bandwidth_mbit", bandwidth.is_some()),
            ("network.links", !links.is_empty()),
            ("network.delayed", *delayed > 0.0),
            ("network.faults", faults.iter().any(|fault| fault.kind.is_virtual())),
            ("clock_drift_ppm", self.clock_drift_ppm.iter().any(|drift| *drift != 0)),
        ];
        asked.into_iter().find_map(|(key, is_asked)| is_asked.then_some(key))
    }

    /// Whether the scenario has the course's `tests`.
    pub fn has_tests(&self) -> bool {
        self.tests != Tests::UNGRADED
    }

    /// Whether any fault needs replicas with disks.
    pub fn has_disks(&self) -> bool {
        self.network.faults.iter().any(|fault| fault.kind.needs_disks())
    }

    /// How many requests fit into the memory of a run. The sizes are measured, with puts only.
    pub(crate) fn max_requests(&self) -> u64 {
        let replicas = self.replicas as u64;
        // The history has each value, and so have all logs together, and each disk. Values have a
        // quarter of `value_bytes` on average.
        let copies = 2 + if self.has_disks() { replicas } else { 0 };
        let values = copies * self.value_bytes * 5 / 16;
        MAX_REQUEST_BYTES / (1_500 + 100 * replicas + values)
    }

    /// How long the whole run lasts: `start_wait`, `lifetime` and `end_wait`.
    pub fn duration(&self) -> Micros {
        self.start_wait + self.lifetime + self.end_wait
    }

    /// The least messages between replicas that a correct run has (interface §5): a number for each
    /// put that the mix leads to expect. The puts are counted from the configured requests, not
    /// from what was generated.
    pub fn traffic_floor(&self) -> f64 {
        self.traffic_floor_of(self.requests as f64 * (1.0 - self.mix))
    }

    /// Like [`Scenario::traffic_floor`], for a given number of `puts`.
    pub fn traffic_floor_of(&self, puts: f64) -> f64 {
        puts * self.replicas as f64 * (1.0 - self.tests.maximum_appends_batched_fraction)
    }
}
