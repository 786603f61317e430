//! Puts that wait longer than the network makes them.

use laconic_raft::{Member, Micros};
use laconic_records::{AnswerKind, OperationKind};
use laconic_util::percentile::of_unsorted;
use laconic_util::words::counted;

use super::symptom::{Symptom, SymptomKind, seconds, symptom};
use crate::log::Request;

/// A delay this long cannot come from the network.
const LONG: Micros = Micros::from_millis(50);
/// A put is answered this soon after what it waited for.
const AT_ONCE: Micros = Micros::from_millis(10);

/// A put that came to a leader.
#[derive(Clone, Copy, Debug)]
struct Put {
    at: Micros,
    to: Member,
    /// When its entry reached a first follower.
    sent_at: Option<Micros>,
    /// When a majority had its entry.
    held_at: Option<Micros>,
    answered_at: Option<Micros>,
}

impl Put {
    fn waited_to_be_sent(&self) -> Option<Micros> {
        self.sent_at.map(|sent| sent.since(self.at))
    }

    /// How long it waited although a majority had its entry.
    fn waited_for_answer(&self) -> Option<Micros> {
        Some(self.answered_at?.since(self.held_at?))
    }
}

/// Tracks the delays of puts.
#[derive(Clone, Debug, Default)]
pub(super) struct Waiting {
    others_needed: usize,
    puts: Vec<Put>,
    killed: Vec<(Micros, Member)>,
    most_entries: u32,
}

impl Waiting {
    pub fn new(replicas: usize) -> Waiting {
        Waiting { others_needed: replicas / 2, ..Waiting::default() }
    }

    /// Notes the number of entries in an append.
    pub fn on_entries(&mut self, entries: u32) {
        self.most_entries = self.most_entries.max(entries);
    }

    /// A request came to a replica that leads.
    pub fn on_request(&mut self, request: &Request) {
        let is_served = request.answer.is_none_or(|(_, kind)| kind == AnswerKind::Ok);
        let Some(to) = request.to.filter(|_| is_served) else {
            return;
        };
        if request.operation == OperationKind::Put {
            let got = request.entry.as_ref().map_or(&[][..], |entry| &entry.got);
            self.puts.push(Put {
                at: request.at,
                to,
                sent_at: got.first().map(|(at, _)| *at),
                held_at: got.get(self.others_needed - 1).map(|(at, _)| *at),
                answered_at: request.answer.map(|(at, _)| at),
            });
        }
    }

    pub fn on_killed(&mut self, at: Micros, member: Member) {
        self.killed.push((at, member));
    }

    /// All that was found; the heartbeat timer has this interval.
    pub fn finish(self, interval: Option<Micros>) -> Vec<Symptom> {
        let mut found = Vec::new();
        found.extend(self.late_answers());
        let long = self.puts.iter().filter(|put| put.waited_to_be_sent() > Some(LONG));
        let mut waits: Vec<Micros> = long.filter_map(Put::waited_to_be_sent).collect();
        let (count, all) = (waits.len(), self.puts.len());
        let Some(median) = of_unsorted(&mut waits, 0.5).filter(|_| count * 20 > all) else {
            return found;
        };
        let median_ms = median.0 / 1_000;
        if self.most_entries == 1 && self.queues() {
            found.push(self.one_at_a_time(count, median_ms));
            return found;
        }
        // A wait for a timer is no longer than its interval.
        let longest = of_unsorted(&mut waits, 0.9).unwrap_or(median);
        let Some(interval) = interval.filter(|interval| longest.0 * 8 <= interval.0 * 9) else {
            return found;
        };
        let what = format!(
            "{count} of {all} puts waited for the next heartbeat, one every {} ms, before they \
             were sent to the followers. The median wait was {median_ms} ms.",
            interval.0 / 1_000
        );
        let change =
            "Send the entry as soon as the put arrives, and keep the timer for heartbeats.";
        let lost = self.lost_waiting();
        if let [put, _, ..] = lost[..] {
            let puts = counted(lost.len() as u64, "put", "puts");
            let what = format!("{puts} waited at the leader when it died, and were lost. {what}");
            let example = format!(
                "At {} a put came to {}, which died before it sent the entry to any follower.",
                seconds(put.at),
                put.to
            );
            found.push(symptom(SymptomKind::LostWaiting, what, &[example], change));
        } else {
            let is_most = count * 2 > all;
            let kind =
                if is_most { SymptomKind::MostWaitForTimer } else { SymptomKind::WaitsForTimer };
            found.push(symptom(kind, what, &self.longest_wait(), change));
        }
        found
    }

    /// Whether puts arrived while others had not been sent yet, most of the time.
    fn queues(&self) -> bool {
        let behind =
            self.puts.windows(2).filter(|pair| pair[0].sent_at.is_none_or(|at| at > pair[1].at));
        behind.count() * 2 > self.puts.len()
    }

    fn one_at_a_time(&self, count: usize, median_ms: u64) -> Symptom {
        let unanswered = self.puts.iter().filter(|put| put.answered_at.is_none()).count();
        let unanswered = match unanswered {
            0 => String::new(),
            count => format!(" {count} of {} were never answered.", self.puts.len()),
        };
        let what = format!(
            "No append has more than one entry, so puts queue at the leader: {count} waited \
                 before they were sent, with a median of {median_ms} ms.{unanswered}"
        );
        let change = "Send each follower all entries that it lacks, and send them as soon as a put \
                      arrives.";
        symptom(SymptomKind::OneEntryAtATime, what, &self.longest_wait(), change)
    }

    fn longest_wait(&self) -> Vec<String> {
        let longest = self.puts.iter().max_by_key(|put| put.waited_to_be_sent());
        let told = longest.and_then(|put| {
            let waited_ms = put.waited_to_be_sent()?.0 / 1_000;
            let (at, to) = (seconds(put.at), put.to);
            Some(format!("At {at} a put came to {to}, which sent its entry {waited_ms} ms later."))
        });
        told.into_iter().collect()
    }

    /// Puts that a leader received but never sent before it died.
    fn lost_waiting(&self) -> Vec<&Put> {
        let died_with_it = |put: &&Put| {
            let killed = self.killed.iter().find(|(at, who)| *who == put.to && *at >= put.at);
            put.sent_at.is_none() && put.answered_at.is_none() && killed.is_some()
        };
        self.puts.iter().filter(died_with_it).collect()
    }

    /// Answers that come not when a majority has the entry, but when it has the next one.
    fn late_answers(&self) -> Option<Symptom> {
        let answered: Vec<&Put> =
            self.puts.iter().filter(|put| put.waited_for_answer().is_some()).collect();
        let mut held: Vec<Micros> = self.puts.iter().filter_map(|put| put.held_at).collect();
        held.sort_unstable();
        let with_next = |put: &&&Put| {
            let (Some(answered), Some(own)) = (put.answered_at, put.held_at) else {
                return false;
            };
            let next = held.partition_point(|at| *at <= own);
            let before = held[next..].iter().take_while(|at| **at <= answered).last();
            answered.since(own) > LONG && before.is_some_and(|at| answered.since(*at) <= AT_ONCE)
        };
        let late: Vec<&&Put> = answered.iter().filter(with_next).collect();
        let longest = late.iter().max_by_key(|put| put.waited_for_answer())?;
        if late.len() * 2 <= answered.len() {
            return None;
        }
        let never = |put: &&Put| put.held_at.is_some() && put.answered_at.is_none();
        let never = match self.puts.iter().filter(never).count() {
            0 => String::new(),
            count => format!(" {} never answered.", counted(count as u64, "put was", "puts were")),
        };
        let waited_ms = longest.waited_for_answer().unwrap_or_default().0 / 1_000;
        let what = format!(
            "{} of {} puts were answered only when a majority had the next entry too.{never}",
            late.len(),
            answered.len()
        );
        let example = format!(
            "A majority had the entry of the put of {}, but its client waited {waited_ms} ms \
                 more.",
            seconds(longest.at)
        );
        let change = "The commit index is probably one too low. An entry is committed as soon as a \
                      majority has it, the leader included: answer its client then.";
        Some(symptom(SymptomKind::LateAnswers, what, &[example], change))
    }
}
