//! Finds problems with elections and redirects.

use laconic_raft::{Cause, Event, Kind, Member, MemberSet, Micros, Term};
use laconic_records::{AnswerKind, Fact, Fate, Record};
use laconic_util::words::{count, counted};

use super::symptom::{Seen, Symptom, SymptomKind, seconds, symptom};
use crate::infer::Inferred;
use crate::log::Request;
use crate::message::SeenMessage;
use crate::pace::Pace;

/// Two candidacies within this time belong to the same election.
const SAME_ELECTION: Micros = Micros::from_seconds(1);
/// A candidate sends its requests to all others within this time.
const ONE_ROUND: Micros = Micros::from_millis(50);
/// An election timeout of this many heartbeat intervals survives the loss of two heartbeats.
const AMPLE_HEARTBEATS: u64 = 3;
/// An ordinary election is shorter than this.
const LONG: Micros = Micros::from_seconds(3);

/// The current leader, and the longest time without one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reign {
    leader: Option<Member>,
    since: Micros,
    longest: Micros,
}

impl Reign {
    fn turn(&mut self, at: Micros, leader: Option<Member>) {
        if self.leader.is_none() {
            self.longest = self.longest.max(at.since(self.since));
        }
        (self.leader, self.since) = (leader, at);
    }

    pub fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::State(Event::BecameLeader { .. }) => self.turn(record.at, Some(record.source)),
            Fact::State(Event::SteppedDown { .. }) if self.leader == Some(record.source) => {
                self.turn(record.at, None);
            }
            Fact::Killed { member, .. } if self.leader == Some(member) => {
                self.turn(record.at, None);
            }
            _ => {}
        }
    }
}

/// Tracks elections and redirects.
#[derive(Clone, Debug, Default)]
pub(super) struct Trouble {
    pub reign: Reign,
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
    /// Whether the leader's death or a partition explains the next election.
    has_fault: bool,
    /// Whether the last candidacy lost a request or a reply.
    has_lost_vote: bool,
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
        let is_lost = message.fate.is_some_and(|fate| fate.is_counted() && !fate.is_received())
            && self.living.contains(message.to);
        self.has_losses |= is_lost;
        self.has_fault |= message.fate == Some(Fate::CutOff);

        let leads_on = self.led_last == Some(from) && self.living.contains(from);
        if message.kind == Some(Kind::Append) && leads_on {
            // Another replica started an election and lost.
            self.leader = Some(from);
            self.end_leaderless(at);
        }

        if message.kind == Some(Kind::Vote) && sent_for.why.cause() == Cause::Campaign {
            self.on_vote_request(at, from, message.term.unwrap_or_default());
        }
        if matches!(message.kind, Some(Kind::Vote | Kind::PreVote | Kind::VoteReply)) {
            self.votes += 1;
            self.has_lost_vote |= is_lost;
        }
    }

    fn on_vote_request(&mut self, at: Micros, from: Member, term: Term) {
        // The requests of two candidates can alternate.
        let asked = &mut self.asked[from.rank()];
        let goes_on = asked.is_some_and(|(since, of)| of == term && at.since(since) <= ONE_ROUND);
        if goes_on || self.stood.is_some_and(|(_, who, of)| (who, of) == (from, term)) {
            return;
        }
        *asked = Some((at, term));
        self.candidacies += 1;
        self.have_stood.insert(from);

        // After a lost vote, the next candidate is needed. Only one who stands at once is a rival.
        let rivals_within = if self.has_lost_vote { ONE_ROUND } else { SAME_ELECTION };
        self.has_lost_vote = false;
        if let Some((before, who, _)) = self.stood
            && at.since(before) <= rivals_within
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
            && !std::mem::take(&mut self.has_fault)
        {
            self.needless.note(|| {
                let at = seconds(at);
                format!("At {at} {leader} was elected, although {before} led and was alive.")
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
        self.has_fault |= self.led_last == Some(member);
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
                let at = seconds(at);
                format!("At {at} {by} sent a client to {named}, which had sent one to {next}.")
            });
        }
    }

    pub fn finish(mut self, end: Micros, messages: u64, pace: &Pace) -> Vec<Symptom> {
        let mut found = Vec::new();
        self.end_leaderless(end);
        found.extend(self.needless_fails());
        if self.circles.times > 10 {
            let times = count(self.circles.times);
            let what = format!("{times} redirects named a replica that also redirected clients.");
            let change = "Name a leader only after an append of its present term, forget it when \
                          you start an election, and answer fail (or wait) while no leader is \
                          known.";
            found.push(symptom(SymptomKind::RedirectCircle, what, &self.circles.example, change));
        }
        if self.has_losses && has_ample_timeout(pace) {
            // Lost heartbeats have caused these elections, and the timers are as we would advise.
            self.needless = Seen::default();
        }
        let (in_vain, needless) = (self.in_vain.times, self.needless.times);
        if in_vain + needless < 5 && needless > 0 && !self.has_losses {
            found.push(self.needless_election(pace));
        }
        if in_vain + needless >= 5 {
            let example = [self.needless.example, self.in_vain.example].concat();
            let votes = self.votes * (in_vain + needless) / self.candidacies.max(1);
            // Each new leader sends every follower an append, and gets a reply.
            let greetings = needless * 2 * (self.asked.len() as u64 - 1);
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
                saving: votes + greetings,
            });
        }
        let (since, until) = self.longest;
        self.reign.turn(end, None);
        // A failed or late vote request does not end a leadership.
        let is_long = until.since(since).min(self.reign.longest) > LONG;
        if is_long && self.living.len() * 2 > self.sent_on.len() {
            let what = format!("For {:.1} s there was no leader.", until.since(since).as_seconds());
            let example = format!("From {} to {}.", seconds(since), seconds(until));
            let change = "A follower that hears no leader for its election timeout must start an \
                          election, and retry if there is no winner. If messages are lost, repeat \
                          unanswered vote requests before that.";
            found.push(symptom(SymptomKind::NoLeader, what, &[example], change));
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
        let what = format!("{all} requests were answered fail, most of them by {by}.");
        (all > 2)
            .then(|| symptom(SymptomKind::FailsWithoutLeader, what, &self.fails.example, change))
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
        let what = format!(
            "{times} took place although the leader was alive and no message was lost. Puts \
                 in flight at that moment wait longer, or are answered twice."
        );
        symptom(SymptomKind::NeedlessElection, what, &self.needless.example, &change)
    }
}

fn has_ample_timeout(pace: &Pace) -> bool {
    let timers = pace.election_timeout().zip(pace.heartbeat_interval());
    timers.is_some_and(|(timeout, interval)| timeout.0 >= AMPLE_HEARTBEATS * interval.0)
}

#[cfg(test)]
mod tests {
    use laconic_raft::Why;
    use laconic_records::archive::Ground;

    use super::*;

    /// Whether nine candidacies, `gap_ms` apart and with requests of this `fate`, are a storm.
    fn is_storm(gap_ms: u64, fate: Fate, do_win: bool) -> bool {
        let mut trouble = Trouble::new(3);
        for term in 1..10 {
            let (at, from) = (Micros::from_millis(term * gap_ms), Member(term as u8 % 2));
            let request = SeenMessage {
                kind: Some(Kind::Vote),
                term: Some(term),
                fate: Some(fate),
                ..SeenMessage::new(at, from, Member(2))
            };
            let why = Why::Own(Cause::Campaign);
            trouble.on_sent(&request, Inferred { why, ground: Ground::Stated });
            if do_win {
                trouble.on_leader(at, from);
            }
        }

        let found = trouble.finish(Micros::from_millis(10 * gap_ms), 100, &Pace::new(3));
        found.iter().any(|symptom| symptom.disease == SymptomKind::ElectionStorm)
    }

    #[test]
    fn candidates_that_fail_because_votes_are_lost_are_no_storm() {
        assert!(is_storm(500, Fate::Delivered, false));
        assert!(!is_storm(500, Fate::Dropped, false));
        assert!(is_storm(5, Fate::Dropped, false));
    }

    #[test]
    fn elections_during_partitions_are_no_storm() {
        assert!(is_storm(500, Fate::Delivered, true));
        assert!(!is_storm(500, Fate::CutOff, true));
    }
}
