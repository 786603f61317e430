//! Detects a program's regular behaviour and uses it to find the cause of each append.
//!
//! An empty append can announce a commit, confirm leadership for a get, probe a follower's log, or
//! be a heartbeat. One message does not show which, but a whole run does: a program that announces
//! commits does so after each one, while a timer fires regardless of events.

use laconic_raft::{Cause, MAX_RANKS, MemberSet, Micros, Why};
use laconic_records::archive::Ground;
use laconic_util::percentile;

use super::contents::Content;
use super::leaderships::{Append, Leadership};
use crate::infer::Inferred;

/// The simulator reads a reaction within this time after its trigger.
const SOON: Micros = Micros::from_millis(10);

/// A program's regular behaviour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Habits {
    /// It announces each commit at once.
    tells_commits: bool,
    /// It asks followers whether it still leads before it answers a get.
    confirms_reads: bool,
}

/// How often something was followed by an append that can be due to it.
#[derive(Clone, Copy, Debug, Default)]
struct Trials {
    followed: usize,
    not_followed: usize,
}

impl Trials {
    fn note(&mut self, is_followed: bool) {
        self.followed += usize::from(is_followed);
        self.not_followed += usize::from(!is_followed);
    }

    fn are_a_rule(self) -> bool {
        self.followed > 3 && self.followed > self.not_followed
    }
}

/// The cause of each append of `leaderships`, by its place among `lines` lines.
pub(super) fn causes(leaderships: &[Leadership], lines: usize) -> Vec<Option<Inferred>> {
    let interval = interval(leaderships);
    let habits = habits(leaderships, interval);
    let mut causes = vec![None; lines];
    for led in leaderships {
        for append in &led.appends {
            let (cause, ground) = led.cause(append, habits);
            let inferred = Inferred { why: Why::Own(cause), ground };
            causes[append.place] = Some(inferred.unless(append.stated));
        }
    }
    causes
}

/// When a follower was last sent an append, and one without entries.
#[derive(Clone, Debug, Default)]
struct Links([(Option<Micros>, Option<Micros>); MAX_RANKS]);

impl Links {
    fn of(&self, append: &Append) -> (Option<Micros>, Option<Micros>) {
        self.0[append.to.rank()]
    }

    fn note(&mut self, append: &Append) {
        let (any, empty) = &mut self.0[append.to.rank()];
        *any = Some(append.at);
        if append.content == Content::Nothing {
            *empty = Some(append.at);
        }
    }

    /// Whether a timer of `interval` explains the append, whether or not appends reset that timer.
    fn is_on_time(&self, append: &Append, interval: Option<Micros>) -> bool {
        let (any, empty) = self.of(append);
        interval.is_some_and(|interval| {
            [any, empty]
                .into_iter()
                .flatten()
                .any(|before| append.at.since(before).0.abs_diff(interval.0) <= interval.0 / 8)
        })
    }
}

/// The median gap between empty appends in quiet periods, or in the whole run if it is never quiet.
fn interval(leaderships: &[Leadership]) -> Option<Micros> {
    let (mut quiet, mut all) = (Vec::new(), Vec::new());
    for led in leaderships {
        let mut links = Links::default();
        for append in &led.appends {
            let (any, empty) = links.of(append);
            if let (Content::Nothing, Some(before)) = (append.content, empty) {
                let gap = append.at.since(before);
                all.push(gap);
                let first = led.requests.partition_point(|at| *at < before);
                let has_request = led.requests.get(first).is_some_and(|at| *at <= append.at);
                if any == empty && !has_request {
                    quiet.push(gap);
                }
            }
            links.note(append);
        }
    }
    let gaps = if quiet.is_empty() { &mut all } else { &mut quiet };
    percentile::of_unsorted(gaps, 0.5)
}

fn habits(leaderships: &[Leadership], interval: Option<Micros>) -> Habits {
    let (mut commits, mut reads) = (Trials::default(), Trials::default());
    for led in leaderships {
        for at in &led.commits {
            led.try_commit(*at, &mut commits);
        }
        led.try_reads(interval, &mut reads);
    }
    Habits { tells_commits: commits.are_a_rule(), confirms_reads: reads.are_a_rule() }
}

impl Leadership {
    /// The first append to each follower after `at`, if it came by `until`.
    fn next_appends(&self, at: Micros, until: Micros) -> Vec<&Append> {
        let first = self.appends.partition_point(|append| append.at <= at);
        let mut next: Vec<&Append> = Vec::new();
        for append in self.appends[first..].iter().take_while(|append| append.at <= until) {
            // The rest of a round that had begun is not a reaction.
            if append.round_at > at && next.iter().all(|known| known.to != append.to) {
                next.push(append);
            }
        }
        next
    }

    /// Checks whether empty appends follow the commit at `at`. Appends with entries are no evidence
    /// either way.
    fn try_commit(&self, at: Micros, commits: &mut Trials) {
        let next = self.next_appends(at, at + SOON);
        let empty = next.iter().filter(|append| append.content == Content::Nothing).count();
        if next.is_empty() || empty > 0 {
            commits.note(empty * 2 > next.len());
        }
    }

    /// Whether appends go out because of gets.
    fn try_reads(&self, interval: Option<Micros>, reads: &mut Trials) {
        let receivers = MemberSet::from_iter(self.appends.iter().map(|append| append.to));
        let mut links = Links::default();
        let mut appends = self.appends.iter().peekable();
        for read in &self.reads {
            while let Some(append) = appends.next_if(|append| append.at <= read.asked_at) {
                links.note(append);
            }
            let until = read.answered_at.unwrap_or(Micros::NEVER).min(read.asked_at + SOON);
            let next = self.next_appends(read.asked_at, until);
            match next.first() {
                None => reads.note(false),
                Some(append) if append.content == Content::New => {}
                Some(append) if links.is_on_time(append, interval) => {}
                Some(_) => reads.note(next.len() * 2 >= receivers.len()),
            }
        }
    }

    fn cause(&self, append: &Append, habits: Habits) -> (Cause, Ground) {
        match append.content {
            Content::New | Content::Repeated if append.goes_back => {
                return (Cause::CatchUp, Ground::Refused);
            }
            Content::New => return (Cause::Replicate, Ground::NewEntries),
            Content::Repeated => return (Cause::Resend, Ground::SentBefore),
            Content::Nothing | Content::Stated => {}
        }
        let sent_at = append.round_at;
        let is_soon = |since: Micros| sent_at > since && sent_at.since(since) <= SOON;
        let last_before = |times: &[Micros]| {
            let next = times.partition_point(|at| *at < sent_at);
            next.checked_sub(1).map(|last| times[last])
        };
        if habits.tells_commits
            && append.brings_commit
            && last_before(&self.commits).is_some_and(is_soon)
        {
            return (Cause::Commit, Ground::CommitIndex);
        }
        let next = self.reads.partition_point(|read| read.asked_at < sent_at);
        let waits = self.reads[..next].iter().rev().take_while(|read| is_soon(read.asked_at));
        let mut waiting = waits.filter(|read| read.answered_at.is_none_or(|at| at > sent_at));
        if habits.confirms_reads && waiting.next().is_some() {
            return (Cause::Confirm, Ground::ReadWaits);
        }
        if append.goes_back {
            return (Cause::Probe, Ground::Refused);
        }
        (Cause::Heartbeat, Ground::Nothing)
    }
}
