//! The entry point of the core. It dispatches each input to the code that handles it.

mod validation;

use self::validation::is_plausible;
use super::event::{Deposed, Disposition, Event, Handled, Input, Output, Ticket};
use super::log::Log;
use super::message::PreVote;
use super::message::{Append, Cause, Message, Transfer};
use super::status::{FollowerStatus, RoleName, Status};
use super::tuning::Tuning;
use super::types::{Index, Member, MemberSet, Micros, Round, Term};
use crate::checks::coverage;
use crate::election::{inquiry, voting};
use crate::follower;
use crate::log::configuration::Configuration;
use crate::membership::requests;
use crate::message::incarnation::{Incarnations, StaleDiskEvidence};
use crate::message::pre_vote_kind::PreVoteKind;
use crate::node::{Raft, Role};
use crate::recovery::{disk_check, lost_entries, vote_restriction};
use crate::replication::leader::Leader;
use crate::state::estimate::RoundTrip;
use crate::state::loss::LogIntegrity;
use crate::state::mark::{Mark, Marks};
use crate::state::random::Random;
use crate::state::unhashed::Unhashed;
use crate::state::{Context, Core, TermState};
use crate::tuning::policy::Policies;

impl Raft {
    /// Creates the member with rank `me` in a cluster of `count`, with an empty log, in term 0.
    /// `tuning` must have been checked. Equal seeds give equal runs.
    pub fn new(me: Member, count: usize, tuning: Tuning, seed: u64, now: Micros) -> Raft {
        let mut random = Random::new(seed, me.0);
        let silent_until = now + Micros(tuning.startup_silence_us);
        // There is no leader to wait for yet. The first elections are spread over one election
        // timeout after the startup silence.
        let first = random.between(1_000, tuning.election_timeout_min_us);
        let core = Core {
            me,
            member_count: count,
            initial_members: count,
            random,
            term: 0,
            term_state: TermState::default(),
            leader_heard_at: now,
            appends_received: Unhashed::default(),
            log: Log::default(),
            commit: 0,
            highest_known_commit: 0,
            no_vote_until: now,
            election_at: silent_until + Micros(first),
            startup_silence_until: silent_until,
            early_candidacy_at: None,
            reported_loss_ppm: None,
            usual_round_trip: Micros(0),
            round_trips: vec![RoundTrip::default(); count],
            persistence: None,
            joined_in: 0,
            join_request_at: Micros::NEVER,
            incarnations: Incarnations::default(),
            integrity: LogIntegrity::Intact,
            vote_restriction: None,
            lost_early_commit: None,
            has_diverged: false,
            removed_candidate: None,
            policies: Policies::SELF_CONTAINED,
            promotable_learner: None,
            marks: Unhashed::default(),
            tuning: Unhashed { value: tuning },
        };
        Raft { core, role: Role::Follower }
    }

    /// Overrides the measured round trip to `member`. `None` means unknown. The model checker uses
    /// this, because measured times would multiply its states. With fixed resend timeouts they only
    /// decide which followers are slow (rule R26).
    pub fn assume_round_trip(&mut self, member: Member, took: Option<Micros>) {
        let mut trip = RoundTrip::default();
        if let Some(took) = took {
            trip.sample(Micros(0), took, 2);
        }
        self.core.round_trips[member.rank()] = trip;
    }

    /// Handles one input at `now`, which must never decrease. The caller must perform the outputs
    /// in the order of `out`. Returns the result of a message or of an accepted put, and `None` for
    /// other inputs.
    pub fn step(&mut self, now: Micros, input: Input, out: &mut Vec<Output>) -> Option<Handled> {
        let first_output = out.len();
        let commit = self.core.commit;
        let is_request = matches!(input, Input::Propose { .. } | Input::Read { .. });
        coverage::before_step(&self.role, &mut self.core, now, &input);
        let handled = self.dispatch(now, input, out);
        if !is_request {
            coverage::after_step(&self.role, &mut self.core, now, commit, &out[first_output..]);
        }
        handled
    }

    fn dispatch(&mut self, now: Micros, input: Input, out: &mut Vec<Output>) -> Option<Handled> {
        let Raft { core, role } = self;
        let mut context = Context { core, now, out };
        match input {
            Input::Wake => on_wake(role, &mut context),
            Input::Message { from, message } => {
                let disposition = on_message(role, &mut context, from, message);
                return Some(Handled::Message(disposition));
            }
            Input::Propose { ticket, command } => match role {
                Role::Leader(leader) if leader.has_quorum_contact(context.core, now) => {
                    return Some(Handled::Put(leader.propose(&mut context, command)));
                }
                _ => context.out.push(Output::Refused(ticket, context.core.term_state.leader)),
            },
            Input::Read { ticket } => match role {
                Role::Leader(leader) => leader.read(&mut context, ticket),
                _ => context.out.push(Output::Refused(ticket, context.core.term_state.leader)),
            },
            Input::Retune(tuning) => {
                *context.core.tuning = tuning;
            }
            Input::LeaderWanted => match role {
                Role::Leader(leader) => leader.on_leader_wanted(context.core, now),
                _ => inquiry::on_leader_wanted(role, &mut context),
            },
        }
        None
    }

    /// Handles the requests that a pre-vote message from `member` can carry besides a pre-vote. A
    /// leader readmits a sender with a new disk (rule R39) or removes a member (rule R41). Any
    /// member checks whether a restarted sender's disk is outdated (rule R43). Call this before
    /// [`Raft::step`] for the same message.
    pub fn change_members(
        &mut self,
        now: Micros,
        member: Member,
        asked: PreVote,
        out: &mut Vec<Output>,
    ) {
        let decides_members = !self.core.policies.caller_decides_members();
        match (asked.asks(), &mut self.role) {
            (Some(PreVoteKind::Started(incarnation)), _) => {
                self.check_disk_of(now, member, incarnation, asked, out);
            }
            (Some(PreVoteKind::Remove(other)), _) if decides_members => {
                self.remove_member(now, other, asked.last, out)
            }
            (Some(PreVoteKind::Join(incarnation)), Role::Leader(leader)) if decides_members => {
                leader.add_learner(
                    &mut Context { core: &mut self.core, now, out },
                    member,
                    incarnation,
                );
            }
            // Without idle heartbeats (`quiet`), a follower does not notice that its leader has
            // crashed. So a request to join makes it check on the leader (rule R30).
            (Some(PreVoteKind::Join(_)), role) if self.core.tuning.quiet => {
                inquiry::on_leader_wanted(role, &mut Context { core: &mut self.core, now, out });
            }
            _ => {}
        }
    }

    /// Another member named `leader` as the leader of `term`. A follower that knows no leader in
    /// this term adopts it (rule R28).
    pub fn hear_of(&mut self, now: Micros, term: Term, leader: Member) {
        let Raft { core, role: Role::Follower } = self else {
            return;
        };
        if term == core.term {
            inquiry::adopt_leader(&mut Context { core, now, out: &mut Vec::new() }, leader);
        }
    }

    /// Transfers leadership to a healthy follower, if this member leads and has one (rule R38).
    /// This member steps down at once.
    pub fn hand_over(&mut self, now: Micros, out: &mut Vec<Output>) {
        self.hand_over_to(now, self.core.other_voters(), out);
    }

    /// Like [`Raft::hand_over`], with a successor from `candidates`.
    pub fn hand_over_to(&mut self, now: Micros, candidates: MemberSet, out: &mut Vec<Output>) {
        let Raft { core, role } = self;
        let context = &mut Context { core, now, out };
        let Role::Leader(leader) = role else {
            return;
        };
        let healthy = MemberSet(leader.healthy_followers(context.core).0 & candidates.0);
        if leader.transfer_leadership(context, healthy) {
            step_down(role, context, Deposed::HandedOver);
            context.core.no_vote_until = context.core.no_vote_until.min(now);
        }
    }

    /// When to call `step` with `Wake`.
    pub fn deadline(&self) -> Micros {
        match &self.role {
            Role::Follower => self.core.deadline(),
            Role::PreCandidate(candidacy) | Role::Candidate(candidacy) => {
                self.core.deadline().min(candidacy.retry_at.unwrap_or(Micros::NEVER))
            }
            Role::Leader(leader) => leader.deadline(&self.core),
        }
    }

    /// Whether a put would be accepted now: this replica leads and has contact with a quorum (rule
    /// R6).
    pub fn accepts_proposals(&self, now: Micros) -> bool {
        match &self.role {
            Role::Leader(leader) => leader.has_quorum_contact(&self.core, now),
            _ => false,
        }
    }

    /// Whether this replica leads, in its own view.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The leader as far as this replica knows; it goes into the `leader` key of datagrams.
    pub fn leader(&self) -> Option<Member> {
        self.core.term_state.leader
    }

    /// The leader, if it has been heard recently enough to send clients there.
    pub fn live_leader(&self, now: Micros) -> Option<Member> {
        let fresh = now < self.core.leader_heard_at + self.core.leader_trust_period();
        self.core.term_state.leader.filter(|leader| *leader == self.core.me || fresh)
    }

    /// The number of new appends that this member has received from leaders. A change shows that a
    /// leader is alive (rule R5).
    pub fn times_heard(&self) -> u64 {
        *self.core.appends_received
    }

    /// The log.
    pub fn log(&self) -> &Log {
        &self.core.log
    }

    /// This replica's rank.
    pub fn member(&self) -> Member {
        self.core.me
    }

    /// Current term.
    pub fn term(&self) -> Term {
        self.core.term
    }

    /// Highest committed index held here.
    pub fn commit(&self) -> Index {
        self.core.commit
    }

    /// The rare branches that this replica has taken, except those that its events show.
    pub fn marks(&self) -> Marks {
        *self.core.marks
    }

    /// The current settings.
    pub fn tuning(&self) -> &Tuning {
        &self.core.tuning
    }

    /// The state that tests, status pages and dashboards read.
    pub fn status(&self) -> Status {
        let (role, lease_until) = match &self.role {
            Role::Follower => (RoleName::Follower, None),
            Role::PreCandidate(_) => (RoleName::PreCandidate, None),
            Role::Candidate(_) => (RoleName::Candidate, None),
            Role::Leader(leader) => (RoleName::Leader, leader.lease_until(&self.core)),
        };
        Status {
            member: self.core.me,
            role,
            term: self.core.term,
            leader: self.core.term_state.leader,
            commit: self.core.commit,
            heard_commit: self.core.highest_known_commit,
            last: self.core.log.last(),
            promise_until: self.core.no_vote_until,
            lease_until,
            deadline: self.deadline(),
        }
    }

    /// The leader's state; `None` if this member does not lead.
    pub(super) const fn leadership(&self) -> Option<&Leader> {
        match &self.role {
            Role::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Whether the member has voted in its term.
    pub(super) const fn has_voted(&self) -> bool {
        self.core.term_state.voted_for.is_some()
    }

    /// The latest configuration that this member knows to be committed.
    pub fn configuration(&self) -> Configuration {
        self.core.configuration(self.core.commit).1
    }

    /// The voters of the latest configuration.
    pub(super) fn voters(&self) -> MemberSet {
        self.core.voters()
    }

    /// Whether this member may vote. A member with a new disk must be readmitted first (rule R39).
    pub fn may_vote(&self) -> bool {
        self.core.may_vote()
    }

    /// The incarnation in which this member joined with its present disk, or 0 for an initial
    /// member.
    pub(super) const fn joined_in(&self) -> u32 {
        self.core.joined_in
    }

    /// This member has promised not to vote or campaign before this time (rule R7).
    pub(super) fn promise_until(&self) -> Micros {
        self.core.no_vote_until
    }

    /// Until when the member answers reads under its lease (rules R7 to R9). `None` without one.
    pub(super) fn lease_until(&self) -> Option<Micros> {
        self.leadership().and_then(|leader| leader.lease_until(&self.core))
    }

    /// The newest round of this term that this member has accepted, or 0 if there is none.
    pub const fn promised_round(&self) -> Round {
        self.core.term_state.last_accepted_round
    }

    /// The match index and newest accepted round of each follower. Empty if this member does not
    /// lead.
    pub(super) fn follower_progress(&self) -> impl Iterator<Item = (Member, Index, Round)> + '_ {
        self.leadership().into_iter().flat_map(|leader| {
            self.core.other_voters().iter().map(|member| {
                let progress = &leader.progress[member.rank()];
                (member, progress.matched, progress.acked_round)
            })
        })
    }

    /// An upper estimate of the loss between this leader and its live followers, in parts per
    /// million. `None` if this member does not lead.
    pub fn loss_at_most_ppm(&self) -> Option<u64> {
        self.leadership().map(|leader| leader.loss.upper_bound_ppm())
    }

    /// The followers as this leader sees them, by rank. Empty if this member does not lead.
    pub fn followers(&self) -> impl Iterator<Item = FollowerStatus> + '_ {
        self.leadership().into_iter().flat_map(|leader| {
            self.core.other_voters().iter().map(|member| {
                let progress = &leader.progress[member.rank()];
                FollowerStatus {
                    member,
                    matched: progress.matched,
                    round_trip: self.core.round_trips[member.rank()].smoothed(),
                    loss_ppm: progress.loss.parts_per_million(),
                    suspect: progress.is_suspected,
                }
            })
        })
    }
}

fn on_wake(role: &mut Role, context: &mut Context<'_>) {
    follower::acknowledge(context);
    if let Role::Leader(leader) = role {
        let lost_at = leader.quorum_lost_at(context.core);
        if context.now < lost_at {
            return leader.on_wake(context, lost_at);
        }
        // This leader hears no quorum, but the followers may still hear it. A last append tells
        // them that it steps down, so that they need not wait for another election timeout (rule
        // R38).
        if context.core.tuning.inquiries > 0 {
            leader.transfer_leadership(context, context.core.other_voters());
        }
        step_down(role, context, Deposed::NoQuorum);
    } else if context.now >= context.core.disk_check_at() {
        disk_check::request_disk_check(context);
    } else if context.now >= context.core.join_request_at {
        requests::send_join_request(context);
    } else if inquiry::is_retry_due(context) {
        inquiry::retry_leader_check_or_give_up(role, context);
    } else if context.now >= context.core.candidacy_at() {
        inquiry::on_election_timeout(role, context);
    } else {
        voting::maybe_retry(role, context);
    }
}

/// Handles a message. Terms are compared here and nowhere else (§5.1), and only after the check for
/// a promise not to vote (rule R7). So a vote request that is refused because of a promise raises
/// no term. A pre-vote request never raises one.
fn on_message(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    message: Message,
) -> Disposition {
    if !is_plausible(context.core, from, &message) {
        return Disposition::Implausible;
    }
    if let Message::PreVoteReply(reply) = &message
        && let Some(evidence) = StaleDiskEvidence::from_term(reply.campaign_term)
    {
        disk_check::on_stale_disk_evidence(role, context, from, reply.term, evidence);
        return Disposition::Accepted;
    }
    disk_check::on_peer_message(context, from, &message);
    if !vote_restriction::accepts_message(role, context, from, &message) {
        return Disposition::Stale;
    }
    if matches!(message, Message::Vote(_)) {
        voting::note_removed_candidate(role, context.core, from);
    }
    match &message {
        Message::PreVote(request) => return inquiry::on_pre_vote(role, context, from, *request),
        Message::Vote(request) if context.core.is_vote_blocked(context.now) => {
            context.mark(Mark::VoteRefusedByPromise);
            return voting::refuse_vote(context, from, request.cause);
        }
        // A pre-vote does not change the voter's term, so a grant may come from any lower term.
        Message::PreVoteReply(reply) if reply.term <= context.core.term => {
            if reply.cause == Cause::Inquiry {
                return inquiry::on_leader_check_refused(context, from, *reply);
            }
            let disposition = voting::on_pre_vote_reply(role, context, from, *reply);
            if matches!(role, Role::PreCandidate(_)) {
                inquiry::on_leader_hint(context, *reply);
            }
            return disposition;
        }
        _ => {}
    }
    if message.term() > context.core.term {
        become_follower(role, context, message.term());
        if let Message::PreVoteReply(reply) = &message {
            inquiry::on_leader_hint(context, *reply);
        }
    }
    coverage::on_message(role, context.core, from, &message);
    if message.term() < context.core.term {
        return on_lower_term(context, from, &message);
    }
    match message {
        Message::Append(append) => on_append(role, context, append),
        Message::AppendReply(reply) => match role {
            Role::Leader(leader) => leader.on_append_reply(context, from, &reply),
            _ => Disposition::Stale,
        },
        Message::Vote(request) => voting::on_vote(context, from, request),
        Message::VoteReply(reply) => voting::on_vote_reply(role, context, from, reply),
        // Pre-votes are handled above. An answer of a higher term has ended the candidacy.
        Message::PreVote(_) | Message::PreVoteReply(_) => Disposition::Stale,
    }
}

/// Answers a sender that is behind with the current term, or it would stay stuck (rule R7).
fn on_lower_term(context: &mut Context<'_>, from: Member, message: &Message) -> Disposition {
    match message {
        Message::Append(append) => {
            follower::refuse_lower_term(context, append);
            Disposition::Rejected
        }
        Message::Vote(request) => voting::refuse_vote(context, from, request.cause),
        _ => Disposition::Stale,
    }
}

/// Handles an append of the current term. A new round ends this member's election (rule R21).
fn on_append(role: &mut Role, context: &mut Context<'_>, mut append: Append) -> Disposition {
    if matches!(role, Role::Leader(_)) {
        return Disposition::Implausible;
    }
    let mut transfer = None;
    if append.round > context.core.term_state.last_received_round {
        *role = Role::Follower;
        transfer = append.transfer();
    }
    // After a transfer the sender has stepped down, so it needs no reply.
    append.wants_answer &= transfer.is_none();
    lost_entries::on_append(context, &append);
    let through = append.through();
    let disposition = follower::on_append(context, append);
    lost_entries::check_divergence(context.core, through, disposition);
    lost_entries::on_log_grown(context);
    if let Some(transfer) = transfer {
        follower::on_transfer(context, transfer);
        if transfer != Transfer::StartElection {
            voting::reconsider_pre_vote(role, context);
        }
    }
    disposition
}

/// Enters `term` as a follower (§5.1). A leader steps down.
pub(super) fn become_follower(role: &mut Role, context: &mut Context<'_>, term: Term) {
    step_down(role, context, Deposed::HigherTerm);
    *role = Role::Follower;
    context.start_term(term);
    context.core.restore_own_election_timeout(context.now);
}

/// Ends a leadership, if there is one. Reads that waited are released at once (rule R2).
fn step_down(role: &mut Role, context: &mut Context<'_>, reason: Deposed) {
    let Role::Leader(leader) = role else {
        return;
    };
    let reads: Vec<Ticket> = leader.waiting_reads().collect();
    if reason == Deposed::NoQuorum {
        // The leader kept asking all followers, so only those that replied are reachable (rule
        // R28).
        context.core.term_state.reachable = Some(leader.healthy_followers(context.core));
    }
    *role = Role::Follower;
    context.core.term_state.leader = None;
    context.core.reset_election_timer(context.now);
    context.emit(Event::SteppedDown { term: context.core.term, reason });
    context.out.extend(reads.into_iter().map(|ticket| Output::Refused(ticket, None)));
}

#[cfg(test)]
mod tests;
