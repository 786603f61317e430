//! Infers why a message was sent from its kind, term, indexes and time.
//!
//! [`Inference`] is a fold over events in time order. It tracks the leader's view of each follower.
//! It also keeps each member's recently received messages, because a reply or relay is charged to
//! the message that triggered it.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::{Cause, Index, Kind, Member, MemberSet, Micros, Term, Why};
use laconic_records::OperationKind;
use laconic_records::archive::Ground;

use super::message::SeenMessage;
use crate::bounded::push_bounded;

/// How many messages of each member are remembered until they are answered or passed on.
const REMEMBERED: usize = 256;
/// How many terms are remembered. Late messages still name them.
const TERMS: usize = 8;

/// The cause of a message, and the evidence for it. A reply or relay inherits both from the message
/// that triggered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inferred {
    /// Why it was sent.
    pub why: Why,
    /// The evidence.
    pub ground: Ground,
}

impl Inferred {
    /// The cause of a `reply`. `asked` is that of the message which it answers, if that was seen.
    pub(crate) fn of_reply(reply: &SeenMessage, asked: Option<Inferred>) -> Inferred {
        let form = if reply.yes == Some(false) { Why::Reject } else { Why::Ack };
        let is_of_append = reply.kind == Some(Kind::AppendReply);
        let usual = if is_of_append { Cause::Heartbeat } else { Cause::Campaign };
        let (cause, ground) =
            asked.map_or((usual, Ground::Unseen), |it| (it.why.cause(), it.ground));
        Inferred { why: form(cause), ground }
    }

    /// The cause that the sender has `stated`, or else this one.
    pub(crate) fn unless(self, stated: Option<Why>) -> Inferred {
        stated.map_or(self, |why| Inferred { why, ground: Ground::Stated })
    }
}

/// A message that a member received.
#[derive(Clone, Debug)]
struct Received {
    from: Member,
    /// The original sender: the leader, if the message was relayed.
    origin: Member,
    kind: Kind,
    number: Option<u64>,
    term: Option<Term>,
    through: Option<Index>,
    sent_for: Inferred,
    /// The members that it has visited, the last one included.
    visited: MemberSet,
    is_answered: bool,
}

/// A leader's view of a follower in its term.
#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    /// The last index sent to it, directly or by a relay.
    sent: Index,
    /// The highest commit index sent to it.
    commit: Index,
    /// When it was sent an append last.
    sent_at: Option<Micros>,
    /// When it was first sent something that it has not answered.
    waits_since: Option<Micros>,
    /// Whether it has refused an append since it was last sent entries.
    refused: bool,
}

impl Follower {
    /// For how long it has owed an answer at `at`; zero: it owes none.
    fn owes_for(&self, at: Micros) -> Micros {
        self.waits_since.map_or(Micros(0), |since| at.since(since))
    }
}

/// The tracked state of a term's leader.
#[derive(Clone, Debug)]
struct Led {
    leader: Member,
    since: Micros,
    /// The highest index sent to any follower, and when.
    newest: (Index, Micros),
    /// The highest commit index that the leader has announced.
    committed: Index,
    followers: Vec<Follower>,
}

/// A candidacy: since when, and when others were asked last.
#[derive(Clone, Copy, Debug)]
struct Candidacy {
    term: Term,
    kind: Kind,
    since: Micros,
    asked_at: Micros,
}

/// The reads that wait at a member.
#[derive(Clone, Copy, Debug, Default)]
struct Reads {
    /// The arrival of the newest read that has no confirmation round yet.
    since: Option<Micros>,
    /// When the last confirmation round began.
    asked_at: Option<Micros>,
}

impl Reads {
    /// Whether a message sent at `at` belongs to a confirmation round.
    fn are_asked_for(&self, at: Micros, burst: Micros) -> bool {
        self.since.is_some() || self.asked_at.is_some_and(|asked| at.since(asked) <= burst)
    }
}

/// The tracked state of a member.
#[derive(Clone, Debug, Default)]
struct View {
    received: VecDeque<Received>,
    /// When its present step began, and the kind and the sender of the message that began it.
    trigger: Option<(Micros, Kind, Member)>,
    /// Reads that were not answered at once wait for a proof of leadership, until one is asked for.
    reads: Reads,
    /// When the newest put came.
    put_at: Option<Micros>,
    candidacy: Option<Candidacy>,
    /// The leader that it heard last, and the leader's term.
    leader: Option<(Member, Term)>,
}

/// Infers causes from a stream of events.
#[derive(Clone, Debug)]
pub struct Inference {
    members: Vec<View>,
    terms: BTreeMap<Term, Led>,
    timing: Timing,
    /// How long answers take, smoothed.
    trip: Micros,
    /// The time from one empty append to the next, smoothed.
    beat: Micros,
}

/// How exact the times of messages are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The longest delay between an input and a message that it triggers.
    pub reaction: Micros,
    /// The longest spread in the timestamps of messages that were sent together.
    pub burst: Micros,
}

impl Timing {
    /// All that a replica does at once has the same time.
    pub const EXACT: Timing = Timing { reaction: Micros(0), burst: Micros(0) };
    /// Times from a capture or a program's own log.
    pub const CAPTURED: Timing = Timing { reaction: Micros(500), burst: Micros(2_000) };
    /// Times at which the course's simulator reads: one datagram of each replica after the other.
    pub const READ_IN_TURN: Timing = Timing { reaction: Micros(3_000), burst: Micros(15_000) };
}

/// After this many round trips without a reply, a member counts as down.
const GONE_AFTER: u64 = 15;
/// A vote request this many round trips after the previous one starts a new campaign.
const RESTART_AFTER: u64 = 60;
/// The initial and minimum estimate of the round-trip time.
const MIN_TRIP: Micros = Micros::from_millis(1);

impl Inference {
    /// For `replicas` replicas.
    pub fn new(replicas: usize, timing: Timing) -> Inference {
        let members = vec![View::default(); replicas];
        let (terms, trip, beat) = (BTreeMap::new(), MIN_TRIP, Micros(0));
        Inference { members, terms, timing, trip, beat }
    }

    /// A client's request came to `member`.
    pub fn on_request(&mut self, at: Micros, member: Member, operation: OperationKind) {
        let view = &mut self.members[member.rank()];
        if operation == OperationKind::Get {
            view.reads.since = Some(at);
        } else {
            view.put_at = Some(at);
        }
        // What is sent now is sent for the request, not for a message that came before.
        view.trigger = None;
    }

    /// A client's request was answered by `member`.
    pub fn on_answered(&mut self, member: Member, operation: OperationKind) {
        if operation == OperationKind::Get {
            self.members[member.rank()].reads = Reads::default();
        }
    }

    /// The message was sent. Messages come in time order.
    pub fn on_sent(&mut self, message: &SeenMessage) -> Inferred {
        let found = match (message.question(), message.kind) {
            (Some(question), _) => self.on_answer(message, question),
            (None, Some(kind @ (Kind::PreVote | Kind::Vote))) => self.on_candidacy(message, kind),
            _ => self.on_append(message),
        };
        found.unless(message.why)
    }

    /// The message was received. `sent_for` is its inferred cause.
    pub fn on_received(&mut self, at: Micros, message: &SeenMessage, sent_for: Inferred) {
        let why = sent_for.why;
        let SeenMessage { from, to, number, term, .. } = *message;
        let Some(kind) = message.kind else {
            return;
        };
        let through = message.through();
        let is_relay = matches!(why, Why::Relay(_));
        let before = if is_relay { self.passed_on(message) } else { None };
        let (origin, mut visited) =
            before.map_or((from, MemberSet::EMPTY), |taken| (taken.origin, taken.visited));
        visited.insert(to);
        if let (Kind::Append, Some(term)) = (kind, term) {
            self.members[to.rank()].leader = Some((origin, term));
        }
        if kind == Kind::AppendReply {
            self.on_append_reply(at, message, why);
        }
        let view = &mut self.members[to.rank()];
        view.trigger = Some((at, kind, from));
        let is_answered = false;
        let taken =
            Received { from, origin, kind, number, term, through, sent_for, visited, is_answered };
        push_bounded(&mut view.received, taken, REMEMBERED);
    }

    /// The matching append that the sender of `message` received, if `message` is a relay.
    fn passed_on(&self, message: &SeenMessage) -> Option<&Received> {
        let same = |taken: &&Received| {
            taken.kind == Kind::Append
                && taken.from != message.to
                && taken.origin != message.from
                && taken.term == message.term
                && taken.through == message.through()
        };
        self.members[message.from.rank()].received.iter().rev().find(same)
    }

    fn on_append(&mut self, message: &SeenMessage) -> Inferred {
        let SeenMessage { at, from, .. } = *message;
        let term = message.term.unwrap_or_default();
        let is_led = self.terms.get(&term).is_some_and(|led| led.leader == from);
        let relay = if is_led { None } else { self.passed_on(message).map(|taken| taken.sent_for) };
        if !is_led && relay.is_none() {
            self.terms.insert(term, Led::new(from, at, self.members.len()));
            if self.terms.len() > TERMS {
                self.terms.pop_first();
            }
        }
        let Some(led) = self.terms.get(&term) else {
            return Inferred { why: Why::Own(Cause::Heartbeat), ground: Ground::Nothing };
        };
        let found = match relay {
            Some(Inferred { why, ground }) => Inferred { why: Why::Relay(why.cause()), ground },
            None => {
                let (cause, ground) = self.why(led, message);
                Inferred { why: Why::Own(cause), ground }
            }
        };

        let before = led.followers[message.to.rank()].sent_at;
        if let Some(before) = before.filter(|_| message.entries.unwrap_or_default() == 0) {
            self.beat = Micros((self.beat.0 * 7 + at.since(before).0) / 8);
        }
        self.terms.entry(term).and_modify(|led| led.note(message));
        let reads = &mut self.members[from.rank()].reads;
        if reads.since.take().is_some() {
            // The same round goes to others in the same step.
            reads.asked_at = Some(at);
        }
        found
    }

    /// Why the leader of `led` sent this append.
    fn why(&self, led: &Led, message: &SeenMessage) -> (Cause, Ground) {
        let follower = &led.followers[message.to.rank()];
        let entries = message.entries.unwrap_or_default();
        let through = message.through().unwrap_or_default();
        let (at, view) = (message.at, &self.members[message.from.rank()]);
        let trigger = view.trigger.filter(|(since, ..)| at.since(*since) <= self.timing.reaction);
        let reads_wait = view.reads.are_asked_for(at, self.timing.burst);

        if at.since(led.since) <= self.timing.burst && follower.waits_since.is_none() {
            return (Cause::Heartbeat, Ground::Opening);
        }
        if matches!(trigger, Some((_, Kind::PreVote | Kind::Vote, from)) if from == message.to) {
            return (Cause::Inquiry, Ground::LifeAsked);
        }
        // A leader that has counted entries before only leaves out a zero.
        let may_carry_put = led.newest.0 == 0 && view.put_at > follower.sent_at;
        if message.has_unknown_entries() && (entries > 0 || may_carry_put) {
            return (Cause::Replicate, Ground::Incomplete);
        }
        if entries > 0 {
            let (newest, newest_at) = led.newest;
            let is_late = |follower: &Follower| follower.owes_for(at) > Micros(self.trip.0 / 2);
            return if follower.refused {
                (Cause::CatchUp, Ground::Refused)
            } else if through > newest || at.since(newest_at) <= self.timing.burst {
                (Cause::Replicate, Ground::NewEntries)
            } else if through <= follower.sent {
                (Cause::Resend, Ground::SentBefore)
            } else if reads_wait {
                (Cause::Confirm, Ground::ReadWaits)
            } else if through <= led.committed {
                (Cause::CatchUp, Ground::Behind)
            } else if led.followers.iter().any(is_late) {
                (Cause::Resend, Ground::AnotherWay)
            } else {
                (Cause::CatchUp, Ground::Behind)
            };
        }
        let knows_commit = message.commit.unwrap_or_default() <= follower.commit;
        let since = follower.sent_at.map(|before| at.since(before).0);
        let is_on_time = since.is_none_or(|since| since * 4 >= self.beat.0 * 3);
        // Where times are not exact a heartbeat that is due may follow a read by chance, and many
        // programs do not answer heartbeats.
        let is_special = self.timing == Timing::EXACT || !is_on_time;
        let (has_reads, is_silent) =
            (reads_wait && is_special, follower.waits_since.is_some() && is_special);
        let is_gone = follower.owes_for(at) > Micros(self.trip.0 * GONE_AFTER);
        let follows_reply = matches!(trigger, Some((_, Kind::AppendReply, _)));
        if has_reads {
            (Cause::Confirm, Ground::ReadWaits)
        } else if follows_reply && !knows_commit && !is_gone {
            (Cause::Commit, Ground::CommitIndex)
        } else if is_silent {
            (Cause::Probe, Ground::Silent)
        } else {
            (Cause::Heartbeat, Ground::Nothing)
        }
    }

    fn on_candidacy(&mut self, message: &SeenMessage, kind: Kind) -> Inferred {
        let SeenMessage { at, from, to, .. } = *message;
        let term = message.term.unwrap_or_default();
        let (burst, restart_after) = (self.timing.burst, Micros(self.trip.0 * RESTART_AFTER));
        let view = &mut self.members[from.rank()];
        let goes_on = |current: &Candidacy| {
            (current.term, current.kind) == (term, kind)
                && at.since(current.asked_at) <= restart_after
        };
        let current = view.candidacy.filter(goes_on);
        let is_leader = view.leader.is_some_and(|(leader, of)| leader == to && of < term);
        if kind == Kind::PreVote && is_leader && current.is_none() {
            return Inferred { why: Why::Own(Cause::Inquiry), ground: Ground::LeaderAsked };
        }
        let since = current.map_or(at, |current| current.since);
        view.candidacy = Some(Candidacy { term, kind, since, asked_at: at });
        let (cause, ground) = if at.since(since) <= burst {
            (Cause::Campaign, Ground::FirstRequests)
        } else {
            (Cause::Retry, Ground::LaterRequests)
        };
        Inferred { why: Why::Own(cause), ground }
    }

    /// An answer is charged to the newest message that it can answer.
    fn on_answer(&mut self, message: &SeenMessage, question: Kind) -> Inferred {
        let view = &mut self.members[message.from.rank()];
        let can_be = |taken: &Received| taken.kind == question && taken.origin == message.to;
        let named = |taken: &Received| match message.answers {
            Some(number) => taken.number == Some(number),
            None => question != Kind::Append || taken.through == message.through(),
        };
        // Prefer the newest unanswered message that the reply names.
        let mut places = [None; 3];
        for (here, taken) in view.received.iter().enumerate().rev().filter(|taken| can_be(taken.1))
        {
            let place = match (named(taken), taken.is_answered) {
                (true, false) => 0,
                (false, false) => 1,
                (true, true) => 2,
                (false, true) => continue,
            };
            places[place].get_or_insert(here);
            if place == 0 {
                break;
            }
        }
        let Some(place) = places.into_iter().flatten().next() else {
            return Inferred::of_reply(message, None);
        };
        view.received[place].is_answered = true;
        Inferred::of_reply(message, Some(view.received[place].sent_for))
    }

    /// The leader hears from the answerer, and from those before it in a chain.
    fn on_append_reply(&mut self, at: Micros, message: &SeenMessage, why: Why) {
        let received = &self.members[message.from.rank()].received;
        let answered = received.iter().rev().find(|taken| {
            taken.kind == Kind::Append && taken.is_answered && taken.origin == message.to
        });
        let visited = answered.map_or(MemberSet::only(message.from), |taken| taken.visited);
        let Some(led) = self.terms.get_mut(&message.term.unwrap_or_default()) else {
            return;
        };
        for member in visited.iter() {
            let follower = &mut led.followers[member.rank()];
            if let Some(since) = follower.waits_since.take() {
                let trip = at.since(since).min(Micros(self.trip.0 * 4));
                self.trip = Micros((self.trip.0 * 7 + trip.0) / 8).max(MIN_TRIP);
            }
            follower.refused |= matches!(why, Why::Reject(_)) && member == message.from;
        }
    }
}

impl Led {
    fn new(leader: Member, since: Micros, replicas: usize) -> Led {
        let followers = vec![Follower::default(); replicas];
        Led { leader, since, newest: (0, since), committed: 0, followers }
    }

    /// Notes what the receiver has been sent by now.
    fn note(&mut self, message: &SeenMessage) {
        let through = message.through().unwrap_or_default();
        let commit = message.commit.unwrap_or_default();
        if message.entries.unwrap_or_default() > 0 {
            if through > self.newest.0 {
                self.newest = (through, message.at);
            }
            let follower = &mut self.followers[message.to.rank()];
            follower.sent = follower.sent.max(through);
            follower.refused = false;
        }
        self.committed = self.committed.max(commit);
        let follower = &mut self.followers[message.to.rank()];
        follower.commit = follower.commit.max(commit);
        follower.waits_since.get_or_insert(message.at);
        follower.sent_at = Some(message.at);
    }
}
