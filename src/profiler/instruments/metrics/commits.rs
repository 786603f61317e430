//! Request latency, and the time that each stage of a commit takes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use laconic_model::bounds;
use laconic_raft::tuning::FanOut;
use laconic_raft::{Index, Micros, Tuning};
use laconic_records::{AnswerKind, OperationKind, RequestId};
use metrics::Counter;
use rustc_hash::FxHashMap;

use super::calls::{Calls, OPERATIONS, OUTCOMES};
use super::exporter::Exporter;
use super::family::{
    BATCH_ENTRIES, CLIENT_REQUESTS, COMMIT_FLOOR, COMMIT_LATENCY, REQUEST_DURATION, REQUESTS_HELD,
};
use super::histogram::Observations;

/// The capacity of the queue of waiting requests, and of the map beside it. It bounds memory and is
/// far above the number that can wait at once.
const MAX_WAITING: usize = 65_536;
/// A request that takes at least this long is remembered with its MID. On a machine's loopback a
/// request takes a tenth of it.
const SLOW: Micros = Micros::from_millis(10);
/// The longest MID that is remembered, in characters.
const LONGEST_MID: usize = 100;

/// Where the answers are counted.
enum Answers {
    /// From the records: their count and durations, by operation and outcome.
    Recorded([[(Counter, Observations); OUTCOMES.len()]; OPERATIONS.len()]),
    /// By a server. The records only add exemplars.
    Served(Arc<Calls>),
}

/// Requests of clients, from arrival to answer.
pub(super) struct Requests {
    answers: Answers,
    held: Counter,
    waiting: Waiting,
    /// The latest answer, if its request was slow.
    slow: Option<Slow>,
    /// The answer that got the latest exemplar.
    last_exemplar: Option<Slow>,
    /// The number of gets answered ok.
    pub reads: u64,
    /// The number of puts answered ok.
    pub writes: u64,
}

impl Requests {
    /// Starts with no request. If there are `calls`, a server counts the answers there.
    pub fn new(exporter: &Exporter, calls: Option<Arc<Calls>>) -> Requests {
        let handles = |operation| {
            OUTCOMES.map(|outcome| {
                let labels = [operation, outcome.name()];
                let duration = exporter.histogram(&REQUEST_DURATION, &labels);
                (exporter.counter(&CLIENT_REQUESTS, &labels), duration)
            })
        };
        Requests {
            answers: calls
                .map_or_else(|| Answers::Recorded(OPERATIONS.map(handles)), Answers::Served),
            held: exporter.counter(&REQUESTS_HELD, &[]),
            waiting: Waiting::default(),
            slow: None,
            last_exemplar: None,
            reads: 0,
            writes: 0,
        }
    }

    /// Notes that a request came in.
    pub fn on_asked(&mut self, now: Micros, request: RequestId, operation: OperationKind) {
        self.waiting.add(Asked { request, at: now, operation });
    }

    /// Counts a request that has to wait until a leader is known.
    pub fn on_held(&mut self) {
        self.held.increment(1);
    }

    /// Notes the answer to a request. `index` is the log index of a put that was answered ok, else
    /// 0.
    pub fn on_answered(
        &mut self,
        now: Micros,
        request: RequestId,
        outcome: AnswerKind,
        index: Index,
    ) {
        let asked = self.waiting.take(request);
        // A new leader also answers puts that clients sent to an earlier leader (rule R3).
        let inferred = if index > 0 { OperationKind::Put } else { OperationKind::Get };
        let operation = asked.map_or(inferred, |asked| asked.operation);
        let place = [operation as usize, outcome as usize];
        let took = asked.map(|asked| now.since(asked.at));
        if let Answers::Recorded(answered) = &mut self.answers {
            let (count, duration) = &mut answered[place[0]][place[1]];
            count.increment(1);
            if let Some(took) = took {
                duration.observe_duration(took);
            }
        }
        if let Some(took) = took.filter(|took| *took >= SLOW) {
            self.slow = Some(Slow { place, took, at: now });
        }
        if outcome == AnswerKind::Ok {
            match operation {
                OperationKind::Put => self.writes += 1,
                OperationKind::Get => self.reads += 1,
            }
        }
    }

    /// Whether the latest answer was slow, and no similar one of its batch is an exemplar. Under
    /// load all are slow, and each would only replace the one before it.
    pub fn needs_exemplar(&mut self) -> bool {
        self.slow.take_if(|slow| self.last_exemplar.is_some_and(|last| slow.resembles(last)));
        self.slow.is_some()
    }

    /// Keeps `mid` as the exemplar of the latest answer, if that was slow. The replica started at
    /// `start_unix_seconds`.
    pub fn on_answering(&mut self, mid: &str, start_unix_seconds: f64) {
        let Some(Slow { place, took, at }) = self.slow else {
            return;
        };
        self.last_exemplar = self.slow.take();
        // OpenMetrics allows 128 characters, the label's name included.
        if mid.chars().count() <= LONGEST_MID {
            let unix_seconds = start_unix_seconds + at.as_seconds();
            match &mut self.answers {
                Answers::Recorded(answered) => {
                    answered[place[0]][place[1]].1.set_exemplar(took, mid, unix_seconds);
                }
                Answers::Served(calls) => {
                    let took = Duration::from_micros(took.0);
                    calls.durations(place).set_exemplar(took, ("mid", mid.into()), unix_seconds);
                }
            }
        }
    }
}

/// An answer to a slow request.
#[derive(Clone, Copy)]
struct Slow {
    /// Indexes of its operation and its outcome.
    place: [usize; 2],
    took: Micros,
    /// When the answer was given.
    at: Micros,
}

impl Slow {
    fn resembles(self, other: Slow) -> bool {
        let is_as_slow = (other.took.0 / 2..other.took.0 * 2).contains(&self.took.0);
        self.at == other.at && self.place == other.place && is_as_slow
    }
}

/// A request that came in.
#[derive(Clone, Copy)]
struct Asked {
    request: RequestId,
    at: Micros,
    operation: OperationKind,
}

/// Unanswered requests. Most are answered in order or immediately, so they are at one end of the
/// queue. A request that a later one overtakes moves to a map.
#[derive(Default)]
struct Waiting {
    queue: VecDeque<Asked>,
    overtaken: FxHashMap<RequestId, Asked>,
}

impl Waiting {
    fn add(&mut self, asked: Asked) {
        if self.overtaken.len() >= MAX_WAITING {
            // A put that another leader has answered (rule R3) is never answered here.
            self.overtaken.clear();
        }
        if self.queue.len() >= MAX_WAITING {
            self.queue.pop_front();
        }
        self.queue.push_back(asked);
    }

    fn take(&mut self, request: RequestId) -> Option<Asked> {
        let is_it = |asked: &&Asked| asked.request == request;
        if self.queue.back().filter(is_it).is_some() {
            return self.queue.pop_back();
        }
        if self.queue.front().filter(is_it).is_some() {
            return self.queue.pop_front();
        }
        self.overtaken.remove(&request).or_else(|| self.pass_by(request))
    }

    /// Looks for `request` from the front on, and moves the requests before it to the map.
    fn pass_by(&mut self, request: RequestId) -> Option<Asked> {
        while let Some(asked) = self.queue.pop_front() {
            if asked.request == request {
                return Some(asked);
            }
            self.overtaken.insert(asked.request, asked);
        }
        None
    }
}

/// A batch that is not committed yet.
struct Batch {
    last: Index,
    sent: Micros,
}

/// The commits of this replica as a leader.
pub(super) struct Commits {
    batched: Observations,
    quorum: Observations,
    entries: Observations,
    floor: Counter,
    /// The fewest messages that a batch can cost.
    floor_of_batch: u64,
    /// The sum of these floors over all batches sent.
    pub floor_sum: u64,
    /// Entries that are not in a batch yet: the last index appended at each moment, and that
    /// moment.
    taken: VecDeque<(Index, Micros)>,
    under_way: VecDeque<Batch>,
}

impl Commits {
    /// Starts with no commit.
    pub fn new(exporter: &Exporter) -> Commits {
        let stage = |stage| exporter.histogram(&COMMIT_LATENCY, &[stage]);
        Commits {
            batched: stage("batched"),
            quorum: stage("quorum"),
            entries: exporter.histogram(&BATCH_ENTRIES, &[]),
            floor: exporter.counter(&COMMIT_FLOOR, &[]),
            floor_of_batch: 0,
            floor_sum: 0,
            taken: VecDeque::new(),
            under_way: VecDeque::new(),
        }
    }

    /// Sets the settings that are now in force in a cluster of `replicas`.
    pub fn retune(&mut self, tuning: &Tuning, replicas: usize) {
        self.floor_of_batch = floor_of_batch(tuning, replicas as u64);
    }

    /// Raises the sum of the floors to `messages`, for a replica that finds its own minimum.
    pub fn raise_floor(&mut self, messages: u64) {
        self.floor.absolute(messages);
        self.floor_sum = self.floor_sum.max(messages);
    }

    /// Forgets all entries and batches under way: they are another leader's now.
    pub fn clear(&mut self) {
        self.taken.clear();
        self.under_way.clear();
    }

    /// Notes that this leader appended entries up to `last`.
    pub fn on_taken(&mut self, now: Micros, last: Index) {
        match self.taken.back_mut() {
            Some((index, since)) if *since == now => *index = last,
            _ => self.taken.push_back((last, now)),
        }
    }

    /// Notes that a batch of the entries `first` to `last` was sent.
    pub fn on_batch_sent(&mut self, now: Micros, first: Index, last: Index) {
        // The entry that opens the term travels with the first heartbeat, not in a batch.
        self.drop_taken(first.saturating_sub(1));
        let oldest = self.taken.front().map_or(now, |(_, since)| *since);
        self.drop_taken(last);
        self.batched.observe_duration(now.since(oldest));
        self.entries.observe((last + 1).saturating_sub(first));
        self.floor.increment(self.floor_of_batch);
        self.floor_sum += self.floor_of_batch;
        self.under_way.push_back(Batch { last, sent: now });
    }

    fn drop_taken(&mut self, through: Index) {
        while self.taken.front().is_some_and(|(last, _)| *last <= through) {
            self.taken.pop_front();
        }
    }

    /// Notes that all entries up to `through` are committed.
    pub fn on_committed(&mut self, now: Micros, through: Index) {
        while let Some(batch) = self.under_way.front().filter(|batch| batch.last <= through) {
            self.quorum.observe_duration(now.since(batch.sent));
            self.under_way.pop_front();
        }
    }
}

/// The fewest messages that a batch can cost, by the number of message delays that the fan-out
/// takes: there and back, or along the longest chain and back.
fn floor_of_batch(tuning: &Tuning, replicas: u64) -> u64 {
    let others = bounds::others_needed(replicas);
    let delays = match (tuning.fan_out, tuning.chain_length) {
        (FanOut::Chain, 0) => others + 1,
        (FanOut::Chain, length) => others.min(length) + 1,
        _ => 2,
    };
    bounds::messages_per_batch(others, delays)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::exposition::Format;

    fn asked(request: RequestId) -> Asked {
        Asked { request, at: Micros(request), operation: OperationKind::Put }
    }

    #[test]
    fn a_request_is_found_once_wherever_it_waits() {
        let mut waiting = Waiting::default();
        (1..=9).for_each(|request| waiting.add(asked(request)));
        for request in [1, 9, 4, 2, 8, 3, 5, 7, 6] {
            assert_eq!(waiting.take(request).map(|asked| asked.at), Some(Micros(request)));
            assert!(waiting.take(request).is_none(), "{request} is gone");
            assert!(waiting.take(77).is_none(), "nobody asked that");
        }
        assert!(waiting.queue.is_empty() && waiting.overtaken.is_empty());
    }

    #[test]
    fn unanswered_requests_take_bounded_room_and_later_requests_are_found() {
        let mut waiting = Waiting::default();
        for request in 0..5 * MAX_WAITING as u64 {
            waiting.add(asked(request));
            // Every other request is answered, but late.
            if request % 2 == 0 && request >= 100 {
                assert!(waiting.take(request - 100).is_some(), "{request}");
            }
            assert!(waiting.queue.len() <= MAX_WAITING);
            assert!(waiting.overtaken.len() <= MAX_WAITING + 100);
        }
    }

    #[test]
    fn a_batch_is_as_old_as_its_oldest_entry() {
        let exporter = Exporter::new("0001");
        let mut commits = Commits::new(&exporter);
        // The opening entry, three entries at one moment and two at another: batches of 2 and 3.
        for (at, last) in [(1, 1), (10, 2), (10, 3), (10, 4), (20, 5), (20, 6)] {
            commits.on_taken(Micros(at), last);
        }
        commits.on_batch_sent(Micros(50), 2, 3);
        commits.on_batch_sent(Micros(60), 4, 6);
        commits.on_committed(Micros(70), 6);
        let text = exporter.handle().render(Format::Text);
        for sum in [
            // 40 µs and 50 µs until sent, then 20 µs and 10 µs until committed.
            "laconic_commit_latency_seconds_sum{replica=\"0001\",stage=\"batched\"} 0.00009\n",
            "laconic_commit_latency_seconds_sum{replica=\"0001\",stage=\"quorum\"} 0.00003\n",
            "laconic_batch_entries_sum{replica=\"0001\"} 5\n",
        ] {
            assert!(text.contains(sum), "{sum} in {text}");
        }
    }
}
