//! Whether a cluster's timers fit its network, as etcd's tuning guide has it: a heartbeat interval
//! of about the round trip between members, and an election timeout of at least ten round trips.
//! The defaults do for a local network.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::{Member, Micros};
use laconic_util::words::number;

use super::frames::{Found, kind};
use crate::symptoms::{Symptom, SymptomKind};

/// Round trips in an election timeout, which leave room for a network that varies.
const ROUND_TRIPS: u64 = 10;
/// etcd's default election timeout.
pub const USUAL_TIMEOUT: Micros = Micros::from_seconds(1);
/// Followers start an election after one to two timeouts.
pub const LONGEST_WAIT: u64 = 2;
/// The longest election timeout that etcd accepts.
const MAX_TIMEOUT: Micros = Micros::from_seconds(50);
/// The maximum number of questions that wait for an answer.
const MAX_ASKED: usize = 1_024;
/// The minimum number of replies for a round-trip estimate.
const MIN_ANSWERS: u64 = 20;
/// CPU time of a heartbeat or reply in etcd 3.4.23, for sender and receiver together.
/// `tests/etcd/clusters.py` measures it by comparing three members at 100 and 10 heartbeats per
/// second.
const PROCESSOR_US: f64 = 250.0;

/// A request that can be matched unambiguously with its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Question {
    /// To take entries up to this index.
    Entries(u64),
    /// To confirm who leads, for these reads.
    Reads(u64),
}

/// The question that a message is or, if it is an answer, the one that it answers.
fn question(found: &Found) -> Option<Question> {
    let message = &found.message;
    match message.kind {
        kind::APPEND if message.entries > 0 => {
            Some(Question::Entries(message.index + u64::from(message.entries)))
        }
        kind::APPEND_REPLY => Some(Question::Entries(message.index)),
        kind::HEARTBEAT | kind::HEARTBEAT_REPLY => message.reads.map(Question::Reads),
        _ => None,
    }
}

/// What one member sent another.
#[derive(Clone, Debug, Default)]
struct Link {
    /// Questions whose answers are awaited, and when they were sent.
    asked: VecDeque<(Question, Micros)>,
    /// When it sent a heartbeat last.
    beat: Option<Micros>,
    /// How many answers came, and how long they took together.
    answers: u64,
    waited: Micros,
}

/// A fold over heartbeats and their answers.
#[derive(Clone, Debug)]
pub struct Timers {
    replicas: usize,
    links: Vec<Link>,
    /// A histogram of the gaps between heartbeats, in milliseconds.
    gaps: BTreeMap<u64, u64>,
    /// All heartbeats and answers, and their bytes.
    messages: u64,
    bytes: u64,
}

/// A pair of etcd's timers, and their cost.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setting {
    /// `--heartbeat-interval`.
    pub heartbeat: Micros,
    /// `--election-timeout`.
    pub timeout: Micros,
    /// Messages a second when idle.
    pub idle: f64,
}

impl Timers {
    /// For `replicas` members.
    pub fn new(replicas: usize) -> Timers {
        let links = vec![Link::default(); replicas * replicas];
        Timers { replicas, links, gaps: BTreeMap::new(), messages: 0, bytes: 0 }
    }

    /// Processes a message. Messages come in time order.
    pub fn take_in(&mut self, at: Micros, from: Member, to: Member, found: &Found) {
        let place = |from: Member, to: Member| from.rank() * self.replicas + to.rank();
        if let Some(question) = question(found) {
            let is_answer =
                matches!(found.message.kind, kind::APPEND_REPLY | kind::HEARTBEAT_REPLY);
            let link = if is_answer { place(to, from) } else { place(from, to) };
            let link = &mut self.links[link];
            if !is_answer {
                link.asked.push_back((question, at));
                if link.asked.len() > MAX_ASKED {
                    link.asked.pop_front();
                }
            } else if let Some(place) = link.asked.iter().position(|(asked, _)| *asked == question)
                && let Some((_, asked_at)) = link.asked.drain(..=place).next_back()
            {
                (link.answers, link.waited) = (link.answers + 1, link.waited + at.since(asked_at));
            }
        }
        // Heartbeats for reads come when reads do.
        if found.message.reads.is_some() {
            return;
        }
        match found.message.kind {
            kind::HEARTBEAT => {
                if let Some(before) = self.links[place(from, to)].beat.replace(at) {
                    let gap = at.since(before);
                    // A longer gap means that another member led, or that the capture has a hole.
                    if gap < MAX_TIMEOUT {
                        *self.gaps.entry((gap.0 + 500) / 1_000).or_default() += 1;
                    }
                }
            }
            kind::HEARTBEAT_REPLY => {}
            _ => return,
        }
        (self.messages, self.bytes) = (self.messages + 1, self.bytes + u64::from(found.bytes));
    }

    /// The heartbeat interval: the median gap, in whole milliseconds.
    pub fn interval(&self) -> Option<Micros> {
        let half = self.gaps.values().sum::<u64>().div_ceil(2);
        let mut seen = 0;
        let is_middle = |(_, count): &(&u64, &u64)| {
            seen += **count;
            seen >= half
        };
        let (interval, _) = self.gaps.iter().find(is_middle)?;
        Some(Micros::from_millis(*interval)).filter(|interval| interval.0 > 0)
    }

    /// The average round trip to the follower that is farthest away.
    fn round_trip(&self) -> Option<Micros> {
        let known = self.links.iter().filter(|link| link.answers >= MIN_ANSWERS);
        known.map(|link| Micros(link.waited.0 / link.answers)).max()
    }

    /// The timers that etcd's tuning guide recommends for the measured round trip, with an election
    /// timeout of at least `timeout`. Empty if no heartbeats were seen.
    pub fn settings(&self, timeout: Option<Micros>) -> Vec<Setting> {
        let trip = Micros(self.round_trip().unwrap_or_default().0.next_multiple_of(10_000));
        let setting = |heartbeat: Micros| Setting {
            heartbeat,
            timeout: Micros(heartbeat.0 * ROUND_TRIPS)
                .max(timeout.unwrap_or_default())
                .min(MAX_TIMEOUT),
            idle: 2.0 * (self.replicas - 1) as f64 / heartbeat.as_seconds(),
        };
        Vec::from_iter(self.interval().map(|interval| setting(trip.max(interval))))
    }

    /// Advice if the timers do not fit the network. `timeout` is the observed election timeout.
    pub fn advice(&self, timeout: Option<Micros>, ended_at: Micros) -> Option<Symptom> {
        let (interval, trip) = (self.interval()?, self.round_trip()?);
        let is_hasty = interval.0 * 2 < trip.0;
        let is_short = timeout.is_some_and(|timeout| timeout.0 < trip.0 * ROUND_TRIPS);
        if !is_hasty && !is_short {
            return None;
        }
        let Setting { heartbeat, timeout: longer, .. } = self.settings(None).pop()?;
        let idle = |interval: Micros| 2.0 * (self.replicas - 1) as f64 / interval.as_seconds();
        let saved = idle(interval) - idle(heartbeat);
        let each = self.bytes as f64 / self.messages.max(1) as f64;
        let before = timeout.unwrap_or(USUAL_TIMEOUT);
        let noticed = |timeout: Micros| {
            let most = Micros(timeout.0 * LONGEST_WAIT);
            format!("{} to {} s", number(timeout.as_seconds(), 1), number(most.as_seconds(), 1))
        };
        Some(Symptom {
            disease: SymptomKind::FrequentHeartbeats,
            what: format!(
                "A heartbeat goes out every {} ms, but its answer takes {} ms.",
                interval.0 / 1_000,
                trip.0 / 1_000
            ),
            example: Vec::new(),
            change: format!(
                "etcd's tuning guide asks for a heartbeat interval of about the round trip, and \
                 an election timeout of at least ten: start all members with \
                 --heartbeat-interval={} --election-timeout={}. That saves {} messages, {} bytes \
                 and about {} ms of CPU time per second. In return a dead leader is noticed after \
                 {}, not after {}.",
                heartbeat.0 / 1_000,
                longer.0 / 1_000,
                number(saved, 1),
                number(saved * each, 0),
                number(saved * PROCESSOR_US / 1e3, 1),
                noticed(longer),
                noticed(before),
            ),
            saving: (saved * ended_at.as_seconds()) as u64,
        })
    }
}
