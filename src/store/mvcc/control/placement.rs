//! Finds out whether another member would commit clearly faster than the leader (rule R92).
//!
//! Followers do not talk to each other, so nobody knows their round trips. In a [`Survey`], each
//! voter times its links once. The leader's [`Search`] compares several surveys, and each member's
//! [`Placement`] remembers what must outlast a leader.

use std::collections::BTreeMap;

use laconic_raft::{Member, MemberSet, Micros, Term};

use crate::frame::{Gain, Succession};

/// A smaller gain is not worth a transfer.
const MIN_GAIN: Micros = Micros::from_millis(5);
/// A member must be faster in this many consecutive surveys, which are this far apart.
const SURVEYS: u32 = 5;
const SURVEY_GAP: Micros = Micros::from_seconds(4);
/// A new leader needs this long, and this many writes, to know its own speed.
const SETTLING: Micros = Micros::from_seconds(10);
const SETTLING_WRITES: u64 = 10;
/// After a search in vain, the next waits this long, and for this many writes for each message
/// that the surveys have cost. So surveys add at most 2.5 % to the messages.
const REST: Micros = Micros::from_seconds(30);
const WRITES_PER_MESSAGE: u64 = 20;
/// The pause after a move. Each further move doubles it.
const FIRST_PAUSE: Micros = Micros::from_seconds(300);
const LONGEST_PAUSE: Micros = Micros::from_seconds(24 * 3_600);
/// A member whose process or disk stands still for this long does not offer to lead for a while.
const STALL: Micros = Micros::from_millis(200);
const AFTER_STALL: Micros = Micros::from_seconds(300);

/// The time of a commit at a leader that needs `own_sync`, and whose followers need `trips` to
/// store an entry and to answer.
pub fn commit_time(own_sync: Micros, mut trips: Vec<Micros>) -> Option<Micros> {
    trips.sort();
    let needed = trips.len().div_ceil(2);
    Some(own_sync.max(trips[needed.checked_sub(1)?]))
}

/// One voter's measurement of its links.
#[derive(Debug, Default)]
pub struct Survey {
    /// The leader's term, and the survey's number in that term.
    name: (Term, u64),
    began_at: Micros,
    silent: MemberSet,
    trips: Vec<Micros>,
}

impl Survey {
    /// Pings leave for the `others` now.
    pub const fn new(now: Micros, name: (Term, u64), others: MemberSet) -> Survey {
        Survey { name, began_at: now, silent: others, trips: Vec::new() }
    }

    /// A voter has answered, and needs `sync` for a sync. After the last answer, this returns the
    /// times for [`commit_time`]. So a member that cannot reach all others has no estimate.
    pub fn on_pong(
        &mut self,
        now: Micros,
        name: (Term, u64),
        from: Member,
        sync: Micros,
    ) -> Option<Vec<Micros>> {
        if name != self.name || !self.silent.contains(from) {
            return None;
        }
        self.silent.remove(from);
        self.trips.push(now.since(self.began_at) + sync.min(LONGEST_PAUSE));
        self.silent.is_empty().then(|| std::mem::take(&mut self.trips))
    }
}

/// Consecutive surveys. They compare the leader's best time with each follower's worst, so noise
/// speaks for the leader.
#[derive(Debug)]
struct Series {
    surveys: u32,
    leaders_best: Micros,
    /// The followers that were clearly faster in each survey, with their worst times.
    candidates: BTreeMap<Member, Micros>,
}

/// A leader's search for a faster member.
#[derive(Debug, Default)]
pub struct Search {
    /// The next step waits until then, and for this many further writes.
    due_at: Micros,
    writes_left: u64,
    number: u64,
    /// The results of the survey in progress, including the leader's own.
    estimates: Option<BTreeMap<Member, Micros>>,
    series: Option<Series>,
    /// Whether an operator has chosen this leader.
    pub is_pinned: bool,
    /// The gain for which this member has got the lead, until the member has measured it.
    pub expected: Option<Gain>,
}

impl Search {
    /// The search of a leader that is elected now.
    pub fn new(now: Micros) -> Search {
        Search { due_at: now + SETTLING, writes_left: SETTLING_WRITES, ..Search::default() }
    }

    /// The leader has committed this many `writes`.
    pub fn on_writes(&mut self, now: Micros, writes: u64) {
        // Only a write ends the wait, so an idle cluster begins no search.
        let least = u64::from(now < self.due_at).min(self.writes_left);
        if writes > 0 {
            self.writes_left = self.writes_left.saturating_sub(writes).max(least);
        }
    }

    /// Whether it is time to end a survey, or to begin one.
    pub fn is_due(&self, now: Micros) -> bool {
        now >= self.due_at && self.writes_left == 0 && !self.is_pinned
    }

    /// Whether any member could be clearly faster than a leader with this time for a commit.
    pub fn may_gain(usual: Micros) -> bool {
        usual >= MIN_GAIN + MIN_GAIN
    }

    /// Drops all results, because the lead must not or need not move now.
    pub fn postpone(&mut self, now: Micros, voters: usize) {
        let surveys = self.series.take().map_or(0, |series| series.surveys);
        let messages = u64::from(surveys) * ((2 * voters + 1) * (voters - 1)) as u64;
        self.estimates = None;
        self.writes_left = (messages * WRITES_PER_MESSAGE).max(1);
        self.due_at = now + if surveys == 0 { SURVEY_GAP } else { REST };
    }

    /// Begins a survey among the leader's `followers`, and returns its number.
    pub fn begin_survey(&mut self, now: Micros, followers: MemberSet) -> u64 {
        let series = self.series.get_or_insert_with(|| Series {
            surveys: 0,
            leaders_best: Micros::NEVER,
            candidates: followers.iter().map(|member| (member, Micros(0))).collect(),
        });
        series.surveys += 1;

        self.estimates = Some(BTreeMap::new());
        // The next step waits for a write too, so that a cluster that falls idle is left alone.
        self.writes_left = 1;
        self.due_at = now + SURVEY_GAP;
        self.number += 1;
        self.number
    }

    /// In the survey with this `number`, `member` has found that it needs `time` for a commit.
    pub fn on_estimate(&mut self, number: u64, member: Member, time: Micros) {
        if let Some(estimates) = self.estimates.as_mut().filter(|_| number == self.number) {
            estimates.insert(member, time.min(LONGEST_PAUSE));
        }
    }

    /// Ends the survey in progress, if there is one. The commits of `leader` take `usual`, and the
    /// `unfit` members must not lead. Returns the member that should lead, once that is certain.
    pub fn end_survey(
        &mut self,
        leader: Member,
        usual: Micros,
        unfit: MemberSet,
    ) -> Option<(Member, Gain)> {
        let estimates = self.estimates.take()?;
        let series = self.series.as_mut()?;

        // Without its own estimate, the leader has not heard all voters, and no time beats zero.
        let own = estimates.get(&leader).copied().unwrap_or_default();
        let best = series.leaders_best.min(own).min(usual);
        series.leaders_best = best;

        series.candidates.retain(|member, worst| {
            let Some(time) = estimates.get(member) else { return false };
            *worst = (*worst).max(*time);
            let is_clearly_faster = 3 * worst.0 <= 2 * best.0 && *worst + MIN_GAIN <= best;
            is_clearly_faster && !unfit.contains(*member)
        });

        let (member, time) = series.candidates.iter().min_by_key(|(_, time)| **time)?;
        let gain = Gain { before_us: best.0, predicted_us: time.0 };
        (series.surveys >= SURVEYS).then_some((*member, gain))
    }

    /// Whether the surveys have ruled out all followers.
    pub fn is_in_vain(&self) -> bool {
        self.series.as_ref().is_some_and(|series| series.candidates.is_empty())
    }
}

/// What each member remembers about moves of the lead.
#[derive(Debug, Default)]
pub struct Placement {
    /// The pause after the last move, and its end.
    pause: Micros,
    paused_until: Micros,
    /// This member does not offer to lead before then.
    unfit_until: Micros,
    /// What the last leader has said about its successor, until there is a new leader.
    pub succession: Option<Succession>,
    pub survey: Survey,
}

impl Placement {
    /// This member's process or its disk has stood still for `length`.
    pub fn on_delay(&mut self, now: Micros, length: Micros) {
        if length >= STALL {
            self.unfit_until = now + AFTER_STALL;
        }
    }

    /// Whether this member may take the lead for a gain.
    pub fn is_fit(&self, now: Micros) -> bool {
        now >= self.unfit_until && !self.is_paused(now)
    }

    pub fn is_paused(&self, now: Micros) -> bool {
        now < self.paused_until
    }

    /// The pause that must follow the next move.
    pub fn next_pause(&self) -> Micros {
        (self.pause + self.pause).clamp(FIRST_PAUSE, LONGEST_PAUSE)
    }

    /// A leader, which may be this member, hands over.
    pub fn on_succession(&mut self, now: Micros, succession: Succession) {
        self.succession = Some(succession);
        if succession.gain.is_some() {
            self.pause = Micros(succession.pause_us).clamp(self.next_pause(), LONGEST_PAUSE);
            self.paused_until = now + self.pause;
        }
    }
}
