//! A harness that gives a core its inputs and returns the messages that it sends.

use super::*;
use crate::message::{AppendReply, PreVoteReply, VoteReply};

/// A core of rank 0, and the time.
pub(super) struct Driven {
    pub raft: Raft,
    pub now: Micros,
}

impl Driven {
    /// A new member of a cluster of `count`.
    pub fn new(count: u8, tuning: Tuning, seed: u64) -> Driven {
        let raft = Raft::new(Member(0), usize::from(count), tuning, seed, Micros(0));
        Driven { raft, now: Micros(0) }
    }

    /// A member that has just started an election.
    pub fn standing(count: u8, tuning: Tuning, seed: u64) -> Driven {
        let mut driven = Driven::new(count, tuning, seed);
        driven.next();
        assert!(!matches!(driven.raft.role, Role::Follower), "it stands");
        driven
    }

    /// The others grant its requests in turn while it has this role.
    pub fn is_granted(&mut self, while_it_is: RoleName) {
        for rank in 1..self.raft.core.member_count as u8 {
            if self.raft.status().role == while_it_is {
                self.is_granted_by(Member(rank));
            }
        }
    }

    /// `member` grants its request.
    pub fn is_granted_by(&mut self, member: Member) {
        let message = yes(&self.raft);
        self.receive(member, message);
    }

    /// A yes to what it asks for.
    pub fn yes(&self) -> Message {
        yes(&self.raft)
    }

    /// A leader of `count`, whose opening everyone has acknowledged.
    pub fn leading(count: u8, tuning: Tuning) -> Driven {
        let mut leading = Driven::standing(count, tuning, 1);
        leading.is_granted(RoleName::PreCandidate);
        leading.is_granted(RoleName::Candidate);
        let now = leading.now;
        let leader = leading.leader();
        let round = *leader.rounds.get(leader.rounds.newest).unwrap();
        for progress in &mut leader.progress[1..] {
            progress.record_ack(&round, 1, now);
            progress.pending_reply = None;
        }
        leader.batches.clear();
        leader.lease.renew(round.number, round.sent_at, now);
        leader.waiting_since = None;
        (leading.raft.core.commit, leading.raft.core.highest_known_commit) = (1, 1);
        leading
    }

    /// The leader's own state.
    pub fn leader(&mut self) -> &mut Leader {
        match &mut self.raft.role {
            Role::Leader(leader) => leader,
            _ => unreachable!("it leads"),
        }
    }

    pub fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.raft.step(self.now, input, &mut out);
        out
    }

    pub fn receive(&mut self, from: Member, message: Message) -> Vec<Output> {
        self.step(Input::Message { from, message })
    }

    /// Wakes it `after` this time, and returns its appends.
    pub fn wake(&mut self, after: Micros) -> Vec<Append> {
        self.now += after;
        appends(&self.step(Input::Wake))
    }

    /// Wakes it when it wants to be woken.
    pub fn next(&mut self) -> Vec<Output> {
        self.now = self.now.max(self.raft.deadline());
        self.step(Input::Wake)
    }

    /// Wakes it when it wants to be woken, until an answer of `member` is overdue. Returns what it
    /// does then.
    pub fn overdue(&mut self, member: Member) -> Vec<Output> {
        for _ in 0..1_000 {
            let out = self.next();
            let is_it = |event: &Event| match event {
                Event::ResendTimeout { member: silent, .. } => *silent == member,
                _ => false,
            };
            if events(&out).iter().any(is_it) {
                return out;
            }
        }
        panic!("{member:?} is not waited for")
    }

    /// Proposes a put of ten bytes.
    pub fn propose(&mut self) {
        let command = [7u8; 10].into();
        let taken =
            self.raft.step(self.now, Input::Propose { ticket: 1, command }, &mut Vec::new());
        assert!(taken.is_some(), "it takes a put");
    }

    /// Proposes a put, and returns the appends sent after the drain.
    pub fn put(&mut self) -> Vec<Append> {
        self.propose();
        self.wake(Micros(0))
    }

    /// All hops of `append` accept it, and the last one replies.
    pub fn answer(&mut self, append: &Append) -> Vec<Output> {
        let last = append.route.iter().last().expect("a hop");
        self.receive(last, Message::AppendReply(acceptance(append)))
    }

    /// Sets its long-term loss estimate to `lost` in `of` messages.
    pub fn loses(&mut self, lost: usize, of: usize) {
        let leader = self.leader();
        for message in 1..=2_400 {
            if message % of < lost {
                leader.loss.record_lost()
            } else {
                leader.loss.record_delivered(1)
            }
        }
    }
}

/// The reply when all hops of `append` accept it.
pub(super) fn acceptance(append: &Append) -> AppendReply {
    AppendReply {
        term: append.term,
        round: append.round,
        cause: append.cause,
        through: append.through(),
        members: append.route.members(),
        refusal: None,
        repeated: None,
    }
}

/// A yes to what `raft` asks for: a pre-vote or a vote.
fn yes(raft: &Raft) -> Message {
    let (term, granted, cause) = (raft.core.term, true, Cause::Campaign);
    match raft.role {
        Role::PreCandidate(_) => pre_vote_reply((term, term + 1), granted, cause, None),
        _ => Message::VoteReply(VoteReply { term, granted, heard_commit: 0, cause }),
    }
}

/// A reply from term 1 to a pre-vote for term 2.
pub(super) fn pre_vote_reply(
    (term, campaign_term): (Term, Term),
    granted: bool,
    cause: Cause,
    leader: Option<Member>,
) -> Message {
    Message::PreVoteReply(PreVoteReply { term, campaign_term, granted, cause, leader })
}

/// The appends among `out`.
pub(super) fn appends(out: &[Output]) -> Vec<Append> {
    let append = |output: &Output| match output {
        Output::Send { message: Message::Append(append), .. } => Some(append.clone()),
        _ => None,
    };
    out.iter().filter_map(append).collect()
}

/// The ranks of the members that `appends` go to first, in order.
pub(super) fn receivers<'a>(appends: impl IntoIterator<Item = &'a Append>) -> Vec<u8> {
    let first = |append: &Append| append.route.first().map(|member| member.0);
    let mut ranks: Vec<u8> = appends.into_iter().filter_map(first).collect();
    ranks.sort_unstable();
    ranks
}

/// The changes of state among `out`.
pub(super) fn events(out: &[Output]) -> Vec<Event> {
    let event = |output: &Output| match output {
        Output::Event(event) => Some(*event),
        _ => None,
    };
    out.iter().filter_map(event).collect()
}
