//! The state that every replica has whatever its role, and the context of a step.

pub(crate) mod estimate;
pub(crate) mod loss;
pub(crate) mod mark;
pub(crate) mod random;
pub(crate) mod storage;
pub(crate) mod unhashed;

use self::estimate::RoundTrip;
use self::loss::{LogIntegrity, LostEarlyCommit, VoteRestriction};
use self::mark::{Mark, Marks};
use self::random::Random;
use self::storage::Persistence;
use self::unhashed::Unhashed;
use crate::event::{Event, Output, To};
use crate::log::Log;
use crate::log::configuration::Configuration;
use crate::message::incarnation::Incarnations;
use crate::message::{AppendReply, Message, PreVote, Repeated};
use crate::tuning::policy::Policies;
use crate::tuning::{NO_HEARTBEAT_ELECTION_TIMEOUT, ResendFrom, Tuning};
use crate::types::{Index, Member, MemberSet, Micros, RecentRounds, Round, Term};

/// State that outlives a change of role.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Core {
    /// This replica's rank: its index in the list of members.
    pub me: Member,
    /// Number of members that this one knows, itself included.
    pub member_count: usize,
    /// Number of initial members. They have the lowest ranks.
    pub initial_members: usize,
    /// The current settings.
    pub tuning: Unhashed<Tuning>,
    /// Random numbers for election timeouts.
    pub random: Random,
    /// Latest term seen (§5.1).
    pub term: Term,
    /// The state that is valid only in `term`.
    pub term_state: TermState,
    /// When a leader was last heard, in microseconds.
    pub leader_heard_at: Micros,
    /// Counts appends with a new round. A change shows that a leader was heard (rule R5).
    pub appends_received: Unhashed<u64>,
    /// The log.
    pub log: Log,
    /// Highest index known to be committed and held here.
    pub commit: Index,
    /// The highest commit index that this member has heard of, even if its log lacks that entry
    /// (rule R11).
    pub highest_known_commit: Index,
    /// This member has promised not to vote, grant a pre-vote or campaign before this time, which
    /// protects the leader's read lease (rule R7). The time only rises.
    pub no_vote_until: Micros,
    /// When to start an election, unless a leader is heard first.
    pub election_at: Micros,
    /// A time before the election timeout at which this member campaigns, because it has refused a
    /// pre-vote from a member with a shorter log (rule R18). It is cancelled if another member
    /// campaigns first.
    pub early_candidacy_at: Option<Micros>,
    /// After its start, this member begins no election before this time.
    pub startup_silence_until: Micros,
    /// The message loss rate that the leader reported in the newest append of any term, in parts
    /// per million (rule R29). `None` if no leader was heard yet.
    pub reported_loss_ppm: Option<u64>,
    /// The round trip to assume for links that this member has not measured. It comes from the
    /// leader's newest append (rule R29) or, before the first append, from this member's own
    /// election. It is zero if the configured resend timeout already exceeds it.
    pub usual_round_trip: Micros,
    /// Round trip to each other member, by rank, measured in every role.
    pub round_trips: Vec<RoundTrip>,
    /// How much of this state is on disk. `None` means that this member has no disk (rule R20).
    pub persistence: Option<Persistence>,
    /// The incarnation (numbered start of this member) in which it joined with a new disk (rule
    /// R39). 0 means that it is an initial member.
    pub joined_in: u32,
    /// When to send the next request to join.
    pub join_request_at: Micros,
    /// This member's incarnation, and the latest known incarnations of the others (rule R43).
    pub incarnations: Incarnations,
    /// Whether the log has lost entries to damage (rule R67).
    pub integrity: LogIntegrity,
    /// The state that limits whom this member votes for after a restart, in case its disk has lost
    /// entries unnoticed (rule R79). `None` once the member has caught up with a leader. Always
    /// `None` unless the caller has begun such a restriction, as the key-value server does.
    pub vote_restriction: Option<VoteRestriction>,
    pub lost_early_commit: Option<LostEarlyCommit>,
    /// Whether the leader lacks entries that are committed here (rule R81).
    pub has_diverged: bool,
    /// The last non-member that asked for a vote. A new leader notifies it of its removal (rule
    /// R41).
    pub removed_candidate: Option<Member>,
    /// How messages travel, how followers catch up, and who decides about members.
    pub policies: Policies,
    /// The learner that the caller allows to become a voter, with the incarnation (numbered start)
    /// in which that learner joined.
    pub promotable_learner: Option<(Member, u32)>,
    /// Coverage marks of the rare branches taken so far.
    pub marks: Unhashed<Marks>,
}

/// The state that is valid for one term. Each new term begins with the default.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct TermState {
    /// The member that got this replica's vote in this term.
    pub voted_for: Option<Member>,
    /// The leader of this term, if it is known. A pre-candidate keeps the value (rule R18).
    pub leader: Option<Member>,
    /// Newest round received in this term. Only a newer one resets the election timer (rule R21).
    pub last_received_round: Round,
    /// The newest round (the sequence number of an append) that this member has accepted in this
    /// term. Each append asks its receiver not to vote for a while, and this member has promised
    /// that for all rounds up to this one.
    pub last_accepted_round: Round,
    /// The rounds that this member relayed along a chain (rule R14). The model checker
    /// ignores them, because the network may duplicate any message anyway.
    pub relayed_rounds: Unhashed<RecentRounds>,
    /// The acknowledgement that waits until the socket is drained, so that it covers all appends.
    pub pending_ack: Option<AppendReply>,
    /// The entries that earlier followers in a chain are known to hold, from the newest relayed
    /// append that this member accepted in this term (rule R32).
    pub chain_ack: Option<Repeated>,
    /// The election timeout that the leader's newest append told this follower to use, clamped to
    /// this member's own bounds (rule R29). Zero if the append named none.
    pub advised_timeout: Micros,
    /// How many times the leader's newest append told this follower to check on a silent leader
    /// (rule R29). Zero if it gave no number.
    pub advised_leader_checks: u64,
    /// When each request of the latest check that the leader is alive was sent. The reply then
    /// gives the round trip to the leader.
    pub leader_checks_sent_at: Vec<Micros>,
    /// The check in progress that a silent leader is still alive (rule R28).
    pub leader_check: Option<LeaderCheck>,
    /// Whether the leader has failed to answer this follower's liveness checks since it was last
    /// heard.
    pub leader_timed_out: bool,
    /// The members that this member has heard from while the cluster lacked a leader. The next
    /// election uses them to choose whom to ask first (rule R28). Tracking starts when an election
    /// is attempted or this member steps down for lack of a quorum. The value is `None` before
    /// that, and again after a new term or an append from the leader.
    pub reachable: Option<MemberSet>,
    /// The latest pre-vote that this member refused because it has a leader. Kept only with a
    /// stream transport, to be handled again after a leadership transfer (rule R38).
    pub refused_pre_vote: Option<(Member, PreVote)>,
    /// This term's leader, once it has transferred leadership. It has all of this member's entries,
    /// so a successor need not send them back (rule R15). Kept only with a stream transport.
    pub transferred_by: Option<Member>,
}

impl Core {
    /// Whether `member` was reachable during a failed election.
    pub fn is_reachable(&self, member: Member) -> bool {
        self.term_state.reachable.is_some_and(|reachable| reachable.contains(member))
    }

    /// Records that `member` is reachable.
    pub fn mark_reachable(&mut self, member: Member) {
        self.term_state.reachable.iter_mut().for_each(|reachable| reachable.insert(member));
    }

    /// The number of followers that make a quorum with the leader: f.
    pub fn followers_for_quorum(&self) -> usize {
        self.voters().len() / 2
    }

    /// The largest `value` that enough other voters have reached to form a quorum with this member.
    pub fn reached_by_quorum(&self, value: impl Fn(Member) -> u64) -> u64 {
        self.kth_largest(self.followers_for_quorum(), value)
    }

    /// The k-th largest `value` among the other voters. There are so few voters that counting costs
    /// less than sorting.
    pub fn kth_largest(&self, k: usize, value: impl Fn(Member) -> u64) -> u64 {
        let others = self.other_voters();
        let reached = |least: u64| others.iter().filter(|member| value(*member) >= least).count();
        others.iter().map(&value).filter(|least| reached(*least) >= k).max().unwrap_or(0)
    }

    /// Everyone but this member, whether it belongs to the cluster now or not.
    pub fn peers(&self) -> MemberSet {
        MemberSet::all(self.member_count).without(MemberSet::only(self.me))
    }

    /// The voters of the latest configuration.
    pub fn voters(&self) -> MemberSet {
        self.log
            .members()
            .map_or_else(|| MemberSet::all(self.initial_members), |members| members.voters)
    }

    /// The latest configuration up to `last`, with its index. The initial one has index 0.
    pub fn configuration(&self, last: Index) -> (Index, Configuration) {
        let found = self.log.configuration(last).cloned();
        found.unwrap_or_else(|| (0, Configuration::first(self.initial_members)))
    }

    /// Whether `member` is outside the latest configuration: it was removed, or another learner
    /// replaced it.
    pub fn is_non_member(&self, member: Member) -> bool {
        self.log.members().is_some_and(|members| !members.has(member))
    }

    /// Whether the latest configuration lists `member` as removed (rule R41).
    pub fn is_removed(&self, member: Member) -> bool {
        self.log.members().is_some_and(|members| members.gone.contains(member))
    }

    /// The member that the latest change removed, if any (rule R41).
    pub fn last_removed(&self) -> Option<Member> {
        let (index, members) = self.configuration(Index::MAX);
        let (_, before) = self.configuration(index.saturating_sub(1));
        members.gone.without(before.gone).iter().last()
    }

    /// Whether this member is the only voter.
    pub fn is_only_voter(&self) -> bool {
        self.policies.caller_decides_members() && self.voters() == MemberSet::only(self.me)
    }

    /// The last compacted index, if a follower that lacks it needs a snapshot (rule R45). 0 if
    /// nothing is compacted or the caller uses no snapshots.
    pub fn snapshot_through(&self) -> Index {
        if self.policies.has_snapshots() { self.log.cleaned_through() } else { 0 }
    }

    /// Whether `members` has enough voters to work.
    pub fn has_enough_voters(&self, members: &Configuration) -> bool {
        let min_voters = if self.policies.caller_decides_members() { 1 } else { 2 };
        members.voters.len() >= min_voters
    }

    /// Whether the learner `member` may become a voter.
    pub fn may_promote(&self, member: Member, members: &Configuration) -> bool {
        let is_allowed = self.promotable_learner == Some((member, members.since(member)));
        is_allowed || !self.policies.caller_decides_members()
    }

    /// The other voters.
    pub fn other_voters(&self) -> MemberSet {
        self.voters().without(MemberSet::only(self.me))
    }

    /// Whether this member may vote (rule R39). It must have its original disk, or know that its
    /// readmission is committed.
    pub fn may_vote(&self) -> bool {
        let found = || self.log.configuration(self.commit);
        self.joined_in == 0 || found().is_some_and(|(_, one)| one.since(self.me) == self.joined_in)
    }

    /// Whether this member may lead.
    pub fn may_lead(&self) -> bool {
        self.voters().contains(self.me) && self.may_vote()
    }

    /// How long to wait for `member` to acknowledge a message that visits `hops` members. The
    /// timeout follows the measured round trip, so that a slow link is not mistaken for a crash.
    pub fn resend_timeout(&self, member: Member, hops: usize) -> Micros {
        let fixed = self.tuning.resend_timeout();
        let trip = &self.round_trips[member.rank()];
        let measured = match self.tuning.resend_from {
            ResendFrom::Fixed => None,
            ResendFrom::RoundTrip => trip.timeout(),
        };
        let usual = self.default_resend_timeout();
        let Some(measured) = measured else {
            return usual;
        };
        let interval = self.tuning.heartbeat_interval();
        let most =
            if trip.has_enough_samples() { interval } else { interval.min(Micros(usual.0 * 8)) };
        // A round trip is two messages; each further hop adds one.
        Micros((measured.0 * (hops as u64 + 1)).div_ceil(2)).clamp(fixed, most)
    }

    /// The timeout for a link without measurements: the resend timeout, or 1.5 times the usual
    /// round trip if that is longer.
    pub fn default_resend_timeout(&self) -> Micros {
        self.tuning.resend_timeout().max(Micros(self.usual_round_trip.0 * 3 / 2))
    }

    /// Adopts `trip` as the usual round trip if it exceeds the resend timeout. It is capped at an
    /// eighth of the minimum election timeout, so that it cannot block elections (rule R29).
    pub fn adopt_round_trip(&mut self, trip: Micros) {
        let most = Micros(self.tuning.election_timeout_min_us / 8);
        let fits = trip <= self.tuning.resend_timeout();
        self.usual_round_trip = if fits { Micros(0) } else { trip.min(most) };
    }

    /// Draws a new election timeout. A timeout set by the leader gets the same relative spread as
    /// this member's own.
    pub fn reset_election_timer(&mut self, now: Micros) {
        self.early_candidacy_at = None;
        let low = self.tuning.election_timeout_min_us;
        let high = self.tuning.election_timeout_max_us;
        let (low, high) = match self.term_state.advised_timeout.0 {
            0 => (low, high),
            advised => (advised, advised * high / low),
        };
        self.election_at = now + Micros(self.random.between(low, high));
    }

    /// Shortens the election timeout at the start of a term. The previous leader may have set it to
    /// minutes for a follower that got no idle heartbeats (rule R30).
    pub fn restore_own_election_timeout(&mut self, now: Micros) {
        let own = self.tuning.election_timeout_max_us;
        if self.election_at > now + Micros(own) {
            self.marks.add(Mark::StatedWaitEnded);
            let least = self.tuning.election_timeout_min_us;
            self.election_at = now + Micros(self.random.between(least, own));
        }
    }

    /// Adopts the election timeout from an append, within this member's own bounds (rule R29).
    pub fn adopt_election_timeout(&mut self, advised_timeout: Micros) {
        let least = Micros(self.tuning.resend_timeout_us * 2);
        self.term_state.advised_timeout = match advised_timeout.0 {
            0 => advised_timeout,
            _ => advised_timeout.clamp(least, NO_HEARTBEAT_ELECTION_TIMEOUT),
        };
    }

    /// How long after its last append the leader counts as alive, so that clients are redirected to
    /// it.
    pub fn leader_trust_period(&self) -> Micros {
        let own = self.tuning.election_timeout_min();
        if self.term_state.advised_timeout.0 > 0 {
            own.min(self.term_state.advised_timeout)
        } else {
            own
        }
    }

    /// Delays this member's election, so that another candidate can finish first (rule R25).
    pub fn defer_election(&mut self, now: Micros) {
        self.early_candidacy_at = None;
        self.election_at = self.election_at.max(now + Micros(self.default_resend_timeout().0 * 2));
    }

    /// When a member that does not lead has to be woken: at once, if an acknowledgement is pending.
    pub fn deadline(&self) -> Micros {
        let inquiry =
            self.term_state.leader_check.as_ref().map_or(Micros::NEVER, |inquiry| inquiry.next_at);
        let next =
            self.candidacy_at().min(inquiry).min(self.join_request_at).min(self.disk_check_at());
        if self.term_state.pending_ack.is_some() { Micros(0) } else { next }
    }

    /// When to start an election. No election starts while the follower checks that its leader is
    /// alive.
    pub fn candidacy_at(&self) -> Micros {
        if self.term_state.leader_check.is_some() {
            return Micros::NEVER;
        }
        self.election_at.min(self.early_candidacy_at.unwrap_or(Micros::NEVER))
    }

    /// Until when this member must not vote or start an election. It may have promised that to its
    /// leader (rule R7), or the check of its disk may be incomplete (rule R43).
    pub fn vote_blocked_until(&self) -> Micros {
        self.no_vote_until.max(self.incarnations.unconfirmed_until())
    }

    /// Whether this member must not vote or start an election now.
    pub fn is_vote_blocked(&self, now: Micros) -> bool {
        now < self.vote_blocked_until()
    }

    /// Promises not to vote or campaign for `length` from `now`. An existing promise is never
    /// shortened (rule R7).
    pub fn promise_not_to_vote(&mut self, now: Micros, length: Micros) {
        self.no_vote_until = self.no_vote_until.max(now + length);
        self.persistence.iter_mut().for_each(|persistence| persistence.promise(length));
    }

    /// The last index at which this member's own copy counts towards a quorum: the last synced one
    /// (rule R35).
    pub fn own_match_index(&self) -> Index {
        self.persistence.as_ref().map_or(self.log.last_index(), Persistence::synced_through)
    }
}

/// A follower's check that its silent leader is alive (rule R28).
#[derive(Clone, Debug, Hash)]
pub(crate) struct LeaderCheck {
    /// How often the leader has been asked.
    pub attempts: u64,
    /// When to ask again, or to give up on the leader.
    pub next_at: Micros,
    /// Pre-vote requests that arrived meanwhile, one for each sender. They are answered when the
    /// inquiry ends.
    pub deferred_pre_votes: Vec<(Member, PreVote)>,
    /// The first member that asked for a pre-vote during this check with a log too short to win. It
    /// was refused at once. If the leader does not reply, this member starts an election in its
    /// place (rule R18).
    pub outdated_pre_candidate: Option<Member>,
}

/// The context of one step: the state, the time, and the list of outputs.
pub(crate) struct Context<'a> {
    /// The state that outlives a change of role.
    pub core: &'a mut Core,
    /// The time of the step, in microseconds.
    pub now: Micros,
    /// The outputs, in order.
    pub out: &'a mut Vec<Output>,
}

impl Context<'_> {
    /// Sends `message` to one member.
    pub fn send(&mut self, to: Member, message: Message) {
        let why = message.why();
        self.out.push(Output::Send { to: To::Member(to), message, why });
    }

    /// Records that a rare branch was taken.
    pub fn mark(&mut self, mark: Mark) {
        self.core.marks.add(mark);
    }

    /// Records a rare branch, if it was taken.
    pub fn mark_if(&mut self, taken: bool, mark: Mark) {
        self.core.marks.add_if(taken, mark);
    }

    /// Reports a change of state.
    pub fn emit(&mut self, event: Event) {
        self.out.push(Output::Event(event));
    }

    /// Enters a higher term (§5.1).
    pub fn start_term(&mut self, term: Term) {
        assert!(term > self.core.term, "a term begins twice");
        self.mark_if(self.core.term_state.pending_ack.is_some(), Mark::AcknowledgementDropped);
        self.core.term = term;
        self.core.term_state = TermState::default();
        self.emit(Event::TermStarted { term });
    }

    /// Raises the commit index; the caller applies the entries. Returns whether it rose.
    pub fn commit_through(&mut self, through: Index) -> bool {
        if through <= self.core.commit {
            return false;
        }
        assert!(through <= self.core.log.last_index(), "an entry is committed outside the log");
        let was_joining = !self.core.may_vote();
        self.core.commit = through;
        if was_joining && self.core.may_vote() {
            // This learner has just learned that its admission is committed, and must persist that
            // before it replies, because the reply lets the leader promote it. A voter that forgot
            // its admission in a restart would never vote, and the cluster might be unable to elect
            // a leader that could tell it again (rule R40).
            self.core.persistence.iter_mut().for_each(|persistence| persistence.is_dirty = true);
        }
        self.core.highest_known_commit = self.core.highest_known_commit.max(through);
        self.out.push(Output::Commit { through });
        self.emit(Event::Committed { through });
        true
    }
}
