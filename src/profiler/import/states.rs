//! Infers state changes from messages: leaders, batches and commits.

use std::collections::BTreeMap;

use laconic_raft::{Cause, Deposed, Event, Index, Kind, Member, MemberSet, Micros, Term, Why};
use laconic_records::{Address, Fact, Record, RequestId, Sink};
use rustc_hash::FxHashMap;

use super::log::Entry;
use super::message::SeenMessage;

/// The tracked state of a replica.
#[derive(Clone, Debug, Default)]
struct State {
    leads: Option<Term>,
    /// The last term in which it was deposed, and when.
    deposed: Option<(Term, Micros)>,
    /// The newest candidacy that it was seen in.
    stands: Option<(Term, Kind)>,
    /// Last index that it was sent, or has sent.
    held: Index,
    committed: Index,
    /// As a leader: the last index that each member has confirmed.
    matched: Vec<Index>,
    /// As a leader: the last index that went out, and the last that a client's put was given, with
    /// the time of that.
    batched: Index,
    given: Index,
    given_at: Micros,
}

/// This long after the last put, a leader has sent its whole log.
const ALL_SENT: Micros = Micros::from_millis(500);

/// A deposed leader may go on sending for this long, until it has read what deposed it.
const LAST_APPENDS: Micros = Micros::from_millis(100);

/// The maximum number of puts whose places are remembered.
const MAX_PLACES: usize = 1 << 20;

/// Infers the changes of state.
#[derive(Clone, Debug, Default)]
pub struct States {
    others_needed: usize,
    members: Vec<State>,
    votes: BTreeMap<(Term, Member), MemberSet>,
    /// The log position of each put.
    places: FxHashMap<RequestId, (Term, Index)>,
}

impl States {
    /// For `replicas` replicas.
    pub fn new(replicas: usize) -> States {
        let state = State { matched: vec![0; replicas], ..State::default() };
        States { others_needed: replicas / 2, members: vec![state; replicas], ..<_>::default() }
    }

    /// The message is about to be sent for `why`.
    pub fn before_sent(&mut self, message: &SeenMessage, why: Why, out: &mut impl Sink) {
        let (at, from, term) = (message.at, message.from, message.term.unwrap_or_default());
        let mut tell = |event| out.record(&Record { at, source: from, fact: Fact::State(event) });
        match (message.kind, why) {
            (Some(kind @ (Kind::PreVote | Kind::Vote)), Why::Own(Cause::Campaign)) => {
                let state = &mut self.members[from.rank()];
                if state.stands.replace((term, kind)) != Some((term, kind)) {
                    tell(match kind {
                        Kind::PreVote => Event::BecamePreCandidate { term },
                        _ => Event::BecameCandidate { term },
                    });
                }
            }
            (Some(Kind::Append), Why::Own(_)) => {
                let State { leads, deposed, .. } = self.members[from.rank()];
                if leads != Some(term) {
                    if deposed.is_some_and(|(led, when)| led == term && at <= when + LAST_APPENDS) {
                        return;
                    }
                    self.lead(at, from, term, out);
                }
                let state = &mut self.members[from.rank()];
                let through = message.through().unwrap_or_default();
                if message.entries.unwrap_or_default() > 0 && through > state.batched {
                    // The input may begin in the middle of the leader's log.
                    let before = state.batched.max(message.index.unwrap_or_default());
                    let (first, last) = (before + 1, through);
                    state.batched = through;
                    state.held = state.held.max(through);
                    state.given = state.given.max(through);
                    let fact = Fact::State(Event::BatchSent { first, last });
                    out.record(&Record { at, source: from, fact });
                }
                self.commit(at, from, message.commit.unwrap_or_default(), out);
            }
            _ => {}
        }
    }

    /// The message was received at `at`.
    pub fn on_received(
        &mut self,
        at: Micros,
        message: &SeenMessage,
        why: Why,
        out: &mut impl Sink,
    ) {
        let (from, to, term) = (message.from, message.to, message.term.unwrap_or_default());
        if let Some(led) = self.members[to.rank()].leads
            && (term > led || (term == led && message.kind == Some(Kind::Append)))
        {
            self.members[to.rank()].leads = None;
            self.members[to.rank()].deposed = Some((led, at));
            let event = Event::SteppedDown { term: led, reason: Deposed::HigherTerm };
            out.record(&Record { at, source: to, fact: Fact::State(event) });
        }
        let is_yes = matches!(why, Why::Ack(_));
        match message.kind {
            Some(Kind::Append) => {
                let told = message.commit.unwrap_or(self.members[from.rank()].committed);
                let state = &mut self.members[to.rank()];
                state.held = state.held.max(message.through().unwrap_or_default());
                let through = told.min(state.held);
                self.commit(at, to, through, out);
            }
            Some(Kind::VoteReply) if is_yes => {
                // The term of the request is 0 if it could not be read.
                let stands = self.members[to.rank()].stands.map(|(term, _)| term);
                let stands = stands.filter(|term| *term > 0).unwrap_or(term);
                let votes = self.votes.entry((stands, to)).or_default();
                votes.insert(from);
                if votes.len() == self.others_needed && self.members[to.rank()].leads.is_none() {
                    self.lead(at, to, stands, out);
                }
            }
            Some(Kind::AppendReply) if is_yes => {
                let held = self.members[from.rank()].held;
                let through = message.through().unwrap_or(held);
                let leader = &mut self.members[to.rank()];
                let place = &mut leader.matched[from.rank()];
                *place = through.min(leader.batched).max(*place);
                let mut matched = leader.matched.clone();
                matched.sort_unstable_by(|one, other| other.cmp(one));
                let through = matched[self.others_needed - 1];
                if leader.leads.is_some() {
                    self.commit(at, to, through, out);
                }
            }
            _ => {}
        }
    }

    /// A put arrived at `to`, which appends it if it is the leader.
    pub fn on_put(
        &mut self,
        at: Micros,
        to: Member,
        client: Address,
        request: RequestId,
        entry: Option<&Entry>,
        out: &mut impl Sink,
    ) {
        let state = &mut self.members[to.rank()];
        if let Some(term) = state.leads {
            if at.since(state.given_at) > ALL_SENT {
                // Resynchronise, in case an earlier put was never appended.
                state.given = state.batched;
            }
            let next = entry.map_or(state.given + 1, |entry| entry.index);
            (state.given, state.given_at) = (next, at);
            let index = state.given;
            if self.places.len() >= MAX_PLACES {
                // Puts from so long ago have their answers.
                let last = index.saturating_sub(MAX_PLACES as Index / 2);
                self.places.retain(|_, (_, index)| *index > last);
            }
            self.places.insert(request, (term, index));
            let fact = Fact::Taken { client, request, index, term };
            out.record(&Record { at, source: to, fact });
        }
    }

    /// The log position of a put that `by` answers. A put that was not seen gets the next position.
    pub fn place_of(&mut self, request: RequestId, by: Member) -> (Term, Index) {
        let state = &mut self.members[by.rank()];
        *self.places.entry(request).or_insert_with(|| {
            state.given += 1;
            (state.leads.unwrap_or_default(), state.given)
        })
    }

    /// The replica is dead.
    pub fn on_killed(&mut self, member: Member) {
        self.members[member.rank()].leads = None;
    }

    fn lead(&mut self, at: Micros, member: Member, term: Term, out: &mut impl Sink) {
        let heard_commit = self.members.iter().map(|state| state.committed).max();
        let heard_commit = heard_commit.unwrap_or_default();
        let state = &mut self.members[member.rank()];
        state.leads = Some(term);
        state.matched.fill(0);
        (state.batched, state.given) = (state.held, state.held);
        let (opened, through) = (state.held, state.committed);
        let mut tell = |event| out.record(&Record { at, source: member, fact: Fact::State(event) });
        tell(Event::BecameLeader { term, heard_commit, opened });
        // Not every program opens a term with an entry of its own: it leads from now on.
        tell(Event::Committed { through });
    }

    fn commit(&mut self, at: Micros, member: Member, through: Index, out: &mut impl Sink) {
        let state = &mut self.members[member.rank()];
        if through > state.committed {
            state.committed = through;
            let fact = Fact::State(Event::Committed { through });
            out.record(&Record { at, source: member, fact });
        }
    }
}
