//! Measures a cluster's timers, round trips and stalls in its messages. `laconic_timers` says which
//! timers suit those.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use laconic_raft::{Member, Micros};
use laconic_timers::{self as model, Conditions, Origin, Outcome, Stalls, TimerAdvice, Verdict};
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

/// A gap between heartbeats recurs if this share of all gaps is as short.
const RECURRING_SHARE: f64 = 0.05;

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
    /// When it last sent a heartbeat that names no read, and how many terms were known then.
    beat: Option<(Micros, usize)>,
    /// The same for any heartbeat or append.
    heard: Option<(Micros, usize)>,
    /// How many answers came, and how long they took together.
    answers: u64,
    waited: Micros,
}

/// A fold over heartbeats and their answers.
#[derive(Clone, Debug, Default)]
pub struct Timers {
    replicas: usize,
    links: Vec<Link>,
    /// A histogram of the gaps between heartbeats that name no read, in milliseconds.
    gaps: BTreeMap<u64, u64>,
    /// The same for any heartbeats and appends.
    silences: BTreeMap<u64, u64>,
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
        let is_heartbeat = found.message.kind == kind::HEARTBEAT;
        self.terms.extend(is_heartbeat.then_some(found.message.term));

        let (link, terms) = (&mut self.links[place(from, to)], self.terms.len());
        let add = |last: &mut Option<(Micros, usize)>, histogram: &mut BTreeMap<u64, u64>| {
            // Otherwise another member has led meanwhile, or the capture has a hole.
            let before = last.replace((at, terms)).filter(|(_, earlier)| *earlier == terms);
            let gap = before.map(|(before, _)| at.since(before));
            if let Some(gap) = gap.filter(|gap| *gap < model::Timers::MAX_TIMEOUT) {
                *histogram.entry((gap.0 + 500) / 1_000).or_default() += 1;
            }
        };
        if is_heartbeat || found.message.kind == kind::APPEND {
            add(&mut link.heard, &mut self.silences);
        }
        if is_heartbeat && found.message.reads.is_none() {
            add(&mut link.beat, &mut self.gaps);
        }
    }

    /// The heartbeat interval, in whole milliseconds. It is the shortest gap that recurs, because a
    /// periodic heartbeat names a read too while one is pending.
    pub fn interval(&self) -> Option<Micros> {
        let quantile = |longest: u64, share| {
            let gaps = self.gaps.range(1..=longest).map(|(millis, count)| (*millis, *count as f64));
            Some(percentile::of_histogram(gaps, share)?.bucket)
        };
        let shortest = quantile(u64::MAX, RECURRING_SHARE)?;
        quantile(shortest * 3 / 2, 0.5).map(Micros::from_millis)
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
            Stalls {
                member: String::new(),
                count: count.div_ceil(followers),
                above: length,
                up_to: length,
                per_day,
                is_of_disk: false,
                outcome: Outcome::NoElection,
            }
        };
        self.silences.range(2 * interval.0 / 1_000..).map(of_length).collect()
    }

    /// The advice for what was seen. `silence` is the shortest one before an election.
    fn timer_advice(&self, silence: Option<Micros>) -> Option<TimerAdvice> {
        let heartbeat = self.interval()?;
        let least = Micros(heartbeat.0 * model::Timers::MIN_TICKS);
        let usual = USUAL_TIMEOUT.min(Micros(heartbeat.0 * USUAL_TICKS));
        // A follower counts whole intervals, and its first one may be nearly over.
        let longest = silence.map(|it| Micros(it.0.next_multiple_of(heartbeat.0)));
        let timeout = longest.map_or(usual, |it| usual.clamp(Micros(it.0 / LONGEST_WAIT), it));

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
            shared_stalls: 0,
            other_changes: 0,
            history: Vec::new(),
            late_heartbeats: 0,
            has_pre_vote: self.has_pre_vote || elections == 0,
            timers: model::Timers { heartbeat, timeout: timeout.max(least) },
            origin: Origin::Assumed,
            is_heartbeat_known: true,
            places: None,
        })
    }

    /// Advice if the timers do not fit the cluster. `silence` is the shortest before an election.
    pub fn advice(&self, silence: Option<Micros>, ended_at: Micros) -> Option<Symptom> {
        let is_change = |it: &TimerAdvice| !matches!(it.verdict, Verdict::Keep | Verdict::Unknown);
        let advice = self.timer_advice(silence).filter(is_change)?;
        let saved =
            advice.present.idle_messages_per_second - advice.advised.idle_messages_per_second;
        let saving =
            (saved > 0.0).then(|| format!("That saves {} messages a second.", number(saved, 1)));

        let what = [Some(advice.reason()), advice.doubt()];
        let change = [
            Some(advice.action()),
            advice.forms(),
            advice.lease_warning(),
            saving,
            advice.price(),
            Some(advice.certainty()),
        ];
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
