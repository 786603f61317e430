//! Detects a leader that falls silent. This shows only later, when a follower starts an election.
//! Lines are buffered until it is clear whether the leader was still active.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::{Cause, Deposed, Event, Kind, Member, Micros, Term, Why};
use laconic_records::{Fact, Record};
use laconic_util::percentile::median;

use crate::bounded::push_bounded;
use crate::log::Line;
use crate::message::SeenMessage;

/// The maximum number of lines that wait.
const MAX_WAITING: usize = 1 << 16;
/// A leader that misses this many heartbeats counts as down.
const HEARTBEATS: u64 = 3;
/// The number of gaps used to estimate the heartbeat interval.
const REMEMBERED: usize = 15;
/// A shorter silence proves nothing.
const LEAST: Micros = Micros::from_millis(100);
/// How far heartbeats are apart if none was seen.
const USUAL_INTERVAL: Micros = Micros::from_millis(100);

#[derive(Clone, Debug)]
struct Leader {
    member: Member,
    term: Term,
    spoke_at: Micros,
    /// The time of the last heartbeat to each follower.
    beats: BTreeMap<Member, Micros>,
    gaps: VecDeque<Micros>,
}

impl Leader {
    /// The longest silence of an active leader.
    fn patience(&self) -> Micros {
        let interval = median(self.gaps.iter().copied()).unwrap_or(USUAL_INTERVAL);
        Micros(interval.0 * HEARTBEATS).max(LEAST)
    }

    fn beat(&mut self, message: &SeenMessage) {
        let is_heartbeat = message.kind == Some(Kind::Append)
            && message.entries.unwrap_or_default() == 0
            && message.why.is_none_or(|why| why == Why::Own(Cause::Heartbeat));
        if is_heartbeat && let Some(before) = self.beats.insert(message.to, message.at) {
            push_bounded(&mut self.gaps, message.at.since(before), REMEMBERED);
        }
    }
}

/// Buffers lines while a leader is silent.
#[derive(Debug, Default)]
pub struct Silences {
    leader: Option<Leader>,
    lines: VecDeque<Line>,
    /// The number of lines that are ready.
    certain: usize,
}

impl Silences {
    /// Adds the next line. Lines come in time order.
    pub fn add(&mut self, line: Line) {
        let is_certain = match &line {
            Line::Message(message) => self.on_message(message),
            Line::Fact(Record { fact: Fact::Killed { member, .. }, .. }) => {
                self.leader.take_if(|leader| leader.member == *member).is_some()
            }
            _ => self.leader.is_none(),
        };
        self.lines.push_back(line);
        if is_certain || self.lines.len() >= MAX_WAITING {
            self.certain = self.lines.len();
        }
    }

    /// The next line that need not wait.
    pub fn take_certain(&mut self) -> Option<Line> {
        self.certain = self.certain.checked_sub(1)?;
        self.lines.pop_front()
    }

    /// The log is over: nothing waits any more.
    pub fn finish(&mut self) {
        self.certain = self.lines.len();
    }

    /// Returns whether it is clear by now who led.
    fn on_message(&mut self, message: &SeenMessage) -> bool {
        let SeenMessage { at, from, .. } = *message;
        // A message without a term belongs to the current term.
        let present = self.leader.as_ref().map_or(0, |leader| leader.term);
        let term = message.term.unwrap_or(present);
        let is_append = message.kind == Some(Kind::Append);
        if let Some(leader) = &mut self.leader
            && leader.member == from
            && (!is_append || leader.term == term)
        {
            leader.spoke_at = at;
            leader.beat(message);
            return true;
        }
        let is_next = is_append && self.leader.as_ref().is_none_or(|leader| leader.term < term);
        let is_candidate = matches!(message.kind, Some(Kind::PreVote | Kind::Vote));
        let is_silent = |leader: &mut Leader| at.since(leader.spoke_at) > leader.patience();
        // A request for a vote may have been missed, or noted late.
        let silent = self.leader.take_if(|leader| (is_next || is_candidate) && is_silent(leader));
        if let Some(Leader { member, term, spoke_at, .. }) = &silent {
            let event = Event::SteppedDown { term: *term, reason: Deposed::Silent };
            let fact = Record { at: *spoke_at, source: *member, fact: Fact::State(event) };
            self.lines.push_front(Line::Fact(fact));
        }
        if is_next {
            let (beats, gaps) = (BTreeMap::new(), VecDeque::new());
            self.leader = Some(Leader { member: from, term, spoke_at: at, beats, gaps });
        }
        is_next || silent.is_some() || self.leader.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(at_ms: u64, from: u8, to: u8, kind: Kind, term: Term) -> Line {
        let mut message = SeenMessage::new(Micros::from_millis(at_ms), Member(from), Member(to));
        (message.kind, message.term) = (Some(kind), Some(term));
        Line::Message(message)
    }

    /// When somebody fell silent, in milliseconds, of a leader that speaks at these times.
    fn silences(beats: &[u64], stands_at: u64) -> Vec<u64> {
        let mut silences = Silences::default();
        let mut lines = Vec::new();
        let beat = |at: &u64| {
            [message(*at, 0, 1, Kind::Append, 2), message(at + 1, 1, 0, Kind::AppendReply, 2)]
        };
        let all = beats.iter().flat_map(beat);
        for line in all.chain([message(stands_at, 1, 2, Kind::Vote, 3)]) {
            silences.add(line);
            lines.extend(std::iter::from_fn(|| silences.take_certain()));
        }
        silences.finish();
        lines.extend(std::iter::from_fn(|| silences.take_certain()));
        assert!(lines.is_sorted_by_key(Line::at));
        let facts = lines.iter().filter(|line| matches!(line, Line::Fact(_)));
        facts.map(|line| line.at().0 / 1_000).collect()
    }

    #[test]
    fn a_leader_is_silent_from_its_last_word_on_if_another_stands_for_election() {
        let beats: Vec<u64> = (0..20).map(|beat| beat * 100).collect();
        assert_eq!(silences(&beats, 3_000), [1_900]);
        // A follower that was cut off stands for election between two heartbeats.
        assert!(silences(&beats, 1_950).is_empty());
        // Heartbeats may be slow, and some may be lost.
        let slow: Vec<u64> = (0..20).map(|beat| beat * 1_000).collect();
        assert!(silences(&slow, 21_000).is_empty());
        assert_eq!(silences(&slow, 25_000), [19_000]);
        // The next leader speaks before anybody is seen to ask for votes.
        let mut silences = Silences::default();
        for at in 0..9 {
            silences.add(message(at * 100, 0, 1, Kind::Append, 2));
            assert!(matches!(silences.take_certain(), Some(Line::Message(_))));
        }
        silences.add(message(2_000, 1, 0, Kind::Append, 3));
        assert!(
            matches!(silences.take_certain(), Some(Line::Fact(fact)) if fact.at == Micros(800_000))
        );
    }
}
