//! Finds problems with elections and redirects.

use laconic_raft::{Cause, Kind, Member, MemberSet, Micros, Term};
use laconic_records::AnswerKind;
use laconic_util::words::counted;

use super::symptom::{Seen, Symptom, SymptomKind, seconds};
use crate::infer::Inferred;
use crate::log::Request;
use crate::message::SeenMessage;
use crate::pace::Pace;

/// Two candidacies within this time belong to the same election.
const SAME_ELECTION: Micros = Micros::from_seconds(1);
/// A candidate sends its requests to all others within this time.
const ONE_ROUND: Micros = Micros::from_millis(50);
/// An ordinary election is shorter than this.
const LONG: Micros = Micros::from_seconds(3);

/// Tracks elections and redirects.
#[derive(Clone, Debug, Default)]
pub(super) struct Trouble {
    living: MemberSet,
    leader: Option<Member>,
    /// The last leader, even if it no longer leads.
    led_last: Option<Member>,
    leaderless_since: Option<Micros>,
    longest: (Micros, Micros),
    elections: u64,
    candidacies: u64,
    stood: Option<(Micros, Member, Term)>,
    /// When each replica last began to ask for votes, and in which term.
    asked: Vec<Option<(Micros, Term)>>,
    /// Candidacies soon after a failed one.
    in_vain: Seen,
    /// Elections though the leader lived.
    needless: Seen,
    has_died: bool,
    /// The replicas that have asked for votes since they last became the leader.
    have_stood: MemberSet,
    /// Whether messages were lost, or replicas cut off.
    has_losses: bool,
    /// Requests that were answered `fail` by replicas that knew no leader, and by followers that
    /// knew one.
    fails: Seen,
    fails_of_followers: u64,
    votes: u64,
    /// For each replica: the other to which it sent a client last, and when.
    sent_on: Vec<Option<(Micros, Member)>>,
    circles: Seen,
}

impl Trouble {
    pub fn new(replicas: usize) -> Trouble {
        Trouble {
            living: MemberSet::all(replicas),
            asked: vec![None; replicas],
            sent_on: vec![None; replicas],
            ..Trouble::default()
        }
    }

    pub fn on_sent(&mut self, message: &SeenMessage, sent_for: Inferred) {
        let SeenMessage { at, from, .. } = *message;
        self.has_losses |=
            message.fate.is_some_and(|fate| fate.is_counted() && !fate.is_received())
                && self.living.contains(message.to);
        let leads_on = self.led_last == Some(from) && self.living.contains(from);
        if message.kind == Some(Kind::Append) && leads_on {
            // Another replica started an election and lost.
            self.leader = Some(from);
            self.end_leaderless(at);
        }
        let is_vote = matches!(message.kind, Some(Kind::Vote | Kind::PreVote));
        self.votes += u64::from(is_vote || message.kind == Some(Kind::VoteReply));
        if message.kind != Some(Kind::Vote) || sent_for.why.cause() != Cause::Campaign {
            return;
        }
        let term = message.term.unwrap_or_default();
        // The requests of two candidates can alternate.
        let asked = &mut self.asked[from.rank()];
        let goes_on = asked.is_some_and(|(since, of)| of == term && at.since(since) <= ONE_ROUND);
        if goes_on || self.stood.is_some_and(|(_, who, of)| (who, of) == (from, term)) {
            return;
        }
        *asked = Some((at, term));
        self.candidacies += 1;
        self.have_stood.insert(from);
        if let Some((before, who, _)) = self.stood
            && at.since(before) <= SAME_ELECTION
            && self.leader.is_none()
        {
            let ago = at.since(before).0 / 1_000;
            self.in_vain.note(|| {
                format!(
                    "At {} {from} started an election, {ago} ms after {who} started one that had \
                     no winner.",
                    seconds(at)
                )
            });
        }
        self.stood = Some((at, from, term));
        self.leaderless(at);
    }

    pub fn on_leader(&mut self, at: Micros, leader: Member) {
        let has_stood = self.have_stood.contains(leader);
        self.have_stood.remove(leader);
        // If nobody was asked, only the field that we took for the term has changed.
        let is_election = has_stood || self.led_last != Some(leader);
        self.elections += u64::from(is_election);
        if let Some(before) = self.led_last.replace(leader)
            && is_election
            && !std::mem::take(&mut self.has_died)
        {
            self.needless.note(|| {
                format!(
                    "At {} {leader} was elected, although {before} led and was alive.",
                    seconds(at)
                )
            });
        }
        self.leader = Some(leader);
        // Where it sent clients before says nothing of where it sends them now.
        self.sent_on[leader.rank()] = None;
        self.end_leaderless(at);
    }

    fn end_leaderless(&mut self, at: Micros) {
        if let Some(since) = self.leaderless_since.take()
            && at.since(since) > self.longest.1.since(self.longest.0)
        {
            self.longest = (since, at);
        }
    }

    pub fn on_killed(&mut self, at: Micros, member: Member) {
        self.living.remove(member);
        self.has_died |= self.led_last == Some(member);
        if self.leader == Some(member) {
            self.leaderless(at);
        }
    }

    fn leaderless(&mut self, at: Micros) {
        self.leader = None;
        self.leaderless_since.get_or_insert(at);
    }

    /// Counts needless `fail` answers, and redirects to a replica that also redirects.
    pub fn on_answered(&mut self, at: Micros, by: Member, request: &Request) {
        let is_fail = request.answer.is_some_and(|(_, kind)| kind == AnswerKind::Fail);
        if is_fail && request.leader != Some(by) {
            self.fails_of_followers += u64::from(request.leader.is_some());
            self.fails.note(|| {
                format!("At {} {by} answered fail to client {}.", seconds(at), request.client)
            });
        }
        let is_redirect = request.answer.is_some_and(|(_, kind)| kind == AnswerKind::Redirect);
        let Some(named) = request.leader.filter(|_| is_redirect) else {
            return;
        };
        self.sent_on[by.rank()] = Some((at, named));
        let recent = |since: Micros| at.since(since) <= SAME_ELECTION;
        if named == by {
            self.circles.note(|| format!("At {} {by} sent a client to itself.", seconds(at)));
        } else if let Some((since, next)) = self.sent_on[named.rank()]
            && recent(since)
            && next != named
        {
            self.circles.note(|| {
                format!(
                    "At {} {by} sent a client to {named}, which had sent one to {next}.",
                    seconds(at)
                )
            });
        }
    }

    pub fn finish(mut self, end: Micros, messages: u64, pace: &Pace) -> Vec<Symptom> {
        let mut found = Vec::new();
        self.end_leaderless(end);
        found.extend(self.needless_fails());
        if self.circles.times > 10 {
            let times = self.circles.times;
            found.push(Symptom {
                disease: SymptomKind::RedirectCircle,
                what: format!(
                    "{times} clients were redirected to a replica that redirected them again."
                ),
                example: self.circles.example.clone(),
                change: "Name a leader only after an append of its present term, forget it when \
                         you start an election, and answer fail (or wait) while no leader is \
                         known."
                    .to_owned(),
                saving: 0,
            });
        }
        let (in_vain, needless) = (self.in_vain.times, self.needless.times);
        if in_vain + needless < 5 && needless > 0 && !self.has_losses {
            found.push(self.needless_election(pace));
        }
        if in_vain + needless >= 5 {
            let example = [self.needless.example, self.in_vain.example].concat();
            found.push(Symptom {
                disease: SymptomKind::ElectionStorm,
                what: format!(
                    "{} happened although the leader was alive, and {} failed; votes are {} of {} \
                     messages.",
                    counted(needless, "election", "elections"),
                    counted(in_vain, "candidate", "candidates"),
                    self.votes,
                    messages
                ),
                example,
                change: "Pick a new random election timeout each time, between T and at least 2T, \
                         where T is several heartbeat intervals (say 500 to 1000 ms for a \
                         heartbeat every 150 ms). Restart the timer when you vote."
                    .to_owned(),
                saving: self.votes * (in_vain + needless) / self.candidacies.max(1),
            });
        }
        let (since, until) = self.longest;
        if until.since(since) > LONG && self.living.len() * 2 > self.sent_on.len() {
            found.push(Symptom {
                disease: SymptomKind::NoLeader,
                what: format!("For {:.1} s there was no leader.", until.since(since).as_seconds()),
                example: vec![format!("From {} to {}.", seconds(since), seconds(until))],
                change: "A follower that hears no leader for its election timeout must start an \
                         election, and retry if there is no winner."
                    .to_owned(),
                saving: 0,
            });
        }
        found
    }

    fn needless_fails(&self) -> Option<Symptom> {
        let (all, followers) = (self.fails.times, self.fails_of_followers);
        let (by, change) = if followers * 2 > all {
            ("followers that knew the leader", "Redirect them to the leader instead.")
        } else {
            (
                "replicas that knew no leader",
                "Keep such requests until there is a leader, then redirect them to it.",
            )
        };
        (all > 2).then(|| Symptom {
            disease: SymptomKind::FailsWithoutLeader,
            what: format!("{all} requests were answered fail, most of them by {by}."),
            example: self.fails.example.clone(),
            change: change.to_owned(),
            saving: 0,
        })
    }

    fn needless_election(&self, pace: &Pace) -> Symptom {
        let times = counted(self.needless.times, "election", "elections");
        let change = match (pace.heartbeat_interval(), pace.election_timeout()) {
            (Some(interval), Some(timeout)) => format!(
                "A follower started an election after {} ms of silence, and the leader sends a \
                 heartbeat every {} ms. An election timeout must be several heartbeats long.",
                timeout.0 / 1_000,
                interval.0 / 1_000
            ),
            _ => "An election timeout must be several heartbeats long.".to_owned(),
        };
        Symptom {
            disease: SymptomKind::NeedlessElection,
            what: format!(
                "{times} took place although the leader was alive and no message was lost. Puts \
                 in flight at that moment wait longer, or are answered twice."
            ),
            example: self.needless.example.clone(),
            change,
            saving: 0,
        }
    }
}
