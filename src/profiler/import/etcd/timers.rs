//! Measures a cluster's timers, round trips and stalls in its messages. `laconic_timers` says which
//! timers suit those.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use laconic_raft::{Member, Micros};
use laconic_timers::{self as model, Conditions, Origin, Stalls, TimerAdvice, Verdict};
use laconic_util::percentile;
use laconic_util::words::number;

use super::frames::{Found, kind};
use crate::bounded::push_bounded;
use crate::symptoms::{Symptom, SymptomKind};

/// etcd's default election timeout.
pub const USUAL_TIMEOUT: Micros = model::Timers::DEFAULT.timeout;
/// Followers start an election after one to two timeouts.
pub const LONGEST_WAIT: u64 = 2;
/// Who changes the heartbeat interval mostly keeps this many intervals in a timeout.
const USUAL_TICKS: u64 = 10;
/// The maximum number of questions that wait for an answer.
const MAX_ASKED: usize = 1_024;
/// The minimum number of replies for a round-trip estimate.
const MIN_ANSWERS: u64 = 20;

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
    /// When it sent a heartbeat last, and in which term.
    beat: Option<(Micros, u64)>,
    /// How many answers came, and how long they took together.
    answers: u64,
    waited: Micros,
}

/// A fold over heartbeats and their answers.
#[derive(Clone, Debug, Default)]
pub struct Timers {
    replicas: usize,
    links: Vec<Link>,
    /// A histogram of the gaps between heartbeats, in milliseconds.
    gaps: BTreeMap<u64, u64>,
    /// The terms in which a leader has sent heartbeats.
    terms: BTreeSet<u64>,
    has_pre_vote: bool,
    /// The time of the last message.
    ended_at: Micros,
}

impl Timers {
    /// For `replicas` members.
    pub fn new(replicas: usize) -> Timers {
        let links = vec![Link::default(); replicas * replicas];
        Timers { replicas, links, ..Timers::default() }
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
                push_bounded(&mut link.asked, (question, at), MAX_ASKED);
            } else if let Some(place) = link.asked.iter().position(|(asked, _)| *asked == question)
                && let Some((_, asked_at)) = link.asked.drain(..=place).next_back()
            {
                (link.answers, link.waited) = (link.answers + 1, link.waited + at.since(asked_at));
            }
        }

        self.ended_at = at;
        self.has_pre_vote |= found.message.kind == kind::PRE_VOTE;
        // Heartbeats for reads come when reads do.
        if found.message.kind != kind::HEARTBEAT || found.message.reads.is_some() {
            return;
        }
        let term = found.message.term;
        self.terms.insert(term);
        let Some((before, earlier_term)) = self.links[place(from, to)].beat.replace((at, term))
        else {
            return;
        };
        // Otherwise another member has led meanwhile, or the capture has a hole.
        let gap = at.since(before);
        if earlier_term == term && gap < model::Timers::MAX_TIMEOUT {
            *self.gaps.entry((gap.0 + 500) / 1_000).or_default() += 1;
        }
    }

    /// The heartbeat interval: the median gap, in whole milliseconds.
    pub fn interval(&self) -> Option<Micros> {
        let gaps = self.gaps.iter().map(|(millis, count)| (*millis, *count as f64));
        let interval = percentile::of_histogram(gaps, 0.5)?.bucket;
        Some(Micros::from_millis(interval)).filter(|interval| interval.0 > 0)
    }

    /// The average round trip to the follower that is farthest away.
    fn round_trip(&self) -> Option<Micros> {
        let known = self.links.iter().filter(|link| link.answers >= MIN_ANSWERS);
        known.map(|link| Micros(link.waited.0 / link.answers)).max()
    }

    /// The gaps in which a leader has missed at least one heartbeat. Each follower sees each gap.
    fn stalls(&self, interval: Micros) -> Vec<Stalls> {
        let followers = self.replicas.saturating_sub(1).max(1) as u64;
        let of_length = |(millis, count): (&u64, &u64)| {
            let length = Micros::from_millis(*millis);
            let per_day = Stalls::daily(*count, self.ended_at) / followers as f64;
            let count = count.div_ceil(followers);
            Stalls { member: String::new(), count, above: length, up_to: length, per_day }
        };
        self.gaps.range(2 * interval.0 / 1_000..).map(of_length).collect()
    }

    /// The advice for what was seen. `timeout` is the shortest silence before an election.
    fn timer_advice(&self, timeout: Option<Micros>) -> Option<TimerAdvice> {
        let heartbeat = self.interval()?;
        // A follower counts whole intervals, and its first one may be nearly over.
        let seen = timeout.map(|it| Micros(it.0.next_multiple_of(heartbeat.0)));
        let seen = seen.map(|timeout| model::Timers { heartbeat, timeout });
        let seen = seen.filter(|timers| timers.are_valid());
        let usual = USUAL_TIMEOUT.max(Micros(heartbeat.0 * model::Timers::MIN_TICKS));
        let usual = usual.min(Micros(heartbeat.0 * USUAL_TICKS));

        let elections = self.terms.len().saturating_sub(1) as u64;
        TimerAdvice::of(Conditions {
            voters: self.replicas as u64,
            unmeasured_voters: 0,
            period: self.ended_at,
            round_trip: self.round_trip(),
            // The answers to entries include the follower's sync.
            sync: Micros(0),
            stalls: self.stalls(heartbeat),
            long_commits: Vec::new(),
            elections,
            late_heartbeats: None,
            has_pre_vote: self.has_pre_vote || elections == 0,
            timers: seen.unwrap_or(model::Timers { heartbeat, timeout: usual }),
            origin: if seen.is_some() { Origin::Known } else { Origin::Assumed },
        })
    }

    /// Advice if the timers do not fit the cluster. `timeout` is the observed election timeout.
    pub fn advice(&self, timeout: Option<Micros>, ended_at: Micros) -> Option<Symptom> {
        let advice = self.timer_advice(timeout).filter(|it| it.verdict != Verdict::Keep)?;
        let saved =
            advice.present.idle_messages_per_second - advice.advised.idle_messages_per_second;
        let saving =
            (saved > 0.0).then(|| format!("That saves {} messages a second.", number(saved, 1)));

        let what = [Some(advice.reason()), advice.doubt()];
        let change = [Some(advice.action()), saving, advice.price(), Some(advice.certainty())];
        let joined = |sentences: &[Option<String>]| {
            Vec::from_iter(sentences.iter().flatten().cloned()).join(" ")
        };
        Some(Symptom {
            disease: SymptomKind::FrequentHeartbeats,
            what: joined(&what),
            example: Vec::new(),
            change: joined(&change),
            saving: (saved * ended_at.as_seconds()) as u64,
        })
    }
}
