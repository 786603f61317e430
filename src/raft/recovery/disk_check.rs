//! A starting member checks that its disk is not outdated (rule R43). It sends the others its
//! incarnation and the end of its log. A member that knows a later state objects, and the starting
//! member must stop.
//!
//! A managed member announces an incarnation to each peer separately (rule R80). The number for a
//! peer rises only after that peer has confirmed the last one. So a directory that a peer would
//! refuse stays refused, however often the member starts, and whoever else accepts it.
//!
//! The announcements are stored in the list of the others' incarnations. This member's own slot has
//! its first one. Behind the last rank follow the later ones, by the rank of their receiver.

use crate::event::{Output, To};
use crate::message::incarnation::{Incarnation, Incarnations, StaleDiskEvidence};
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Cause, Message, Position, PreVote, Why};
use crate::node::Role;
use crate::state::loss::Loss;
use crate::state::{Context, Core};
use crate::types::{Index, Member, Micros, Term};

/// How often the others are asked during one minimum election timeout. After that time this member
/// may vote. A member that has not replied is asked again when it sends something.
const REQUESTS_PER_TIMEOUT: u8 = 4;

/// The value that replaces the random mark of an announced incarnation once the peer has confirmed
/// it. No real mark is this high.
const CONFIRMED: u32 = u32::MAX;

impl Core {
    /// When to ask the peers again whether this member's disk is outdated.
    pub fn disk_check_at(&self) -> Micros {
        let Incarnations { unconfirmed: silent, times_asked: asked, asked_at, .. } =
            &self.incarnations;
        let between = self.tuning.election_timeout_min_us / u64::from(REQUESTS_PER_TIMEOUT);
        if silent.is_empty() || *asked >= REQUESTS_PER_TIMEOUT {
            Micros::NEVER
        } else if *asked == 0 {
            *asked_at
        } else {
            *asked_at + Micros(between)
        }
    }

    /// The position, in the stored list of incarnations, of the incarnation that is announced to
    /// `member`.
    const fn slot_for(&self, member: Member) -> Member {
        Member(self.member_count as u8 + member.0)
    }

    /// Chooses the incarnation that this start announces to each peer. The choices are persisted
    /// before any is sent.
    pub fn choose_announcements(&mut self) {
        let Incarnation { mark, .. } = self.incarnations.process;
        let first = self.incarnations.of(self.me);
        // An empty list tells a later repair that this member has always been alone.
        let is_lone_founder = self.joined_in == 0 && self.other_voters().is_empty();
        if is_lone_founder && self.incarnations.known.is_empty() {
            self.incarnations.own = Incarnation { number: 1, mark };
            return;
        }
        if first.number == 0 {
            // The directory is new, repaired, or of an earlier version. No announcement has
            // exceeded its incarnation.
            let known = &mut self.incarnations.known;
            *known = known.iter().take(self.member_count).copied().collect();
            return self.store_first_announcement();
        }
        self.incarnations.own = first;
        for member in (0..self.member_count as u8).map(Member) {
            let place = self.slot_for(member);
            let announced = match self.incarnations.of(place) {
                Incarnation { number: 0, .. } => first,
                Incarnation { number, mark: CONFIRMED } => {
                    let next = Incarnation { number: number + 1, mark };
                    self.store_announcement(place, next);
                    next
                }
                unanswered => unanswered,
            };
            self.incarnations.announced.push(announced);
        }
    }

    /// Persists the incarnation that this member announces to peers that have not received one
    /// before.
    pub fn store_first_announcement(&mut self) {
        self.store_announcement(self.me, self.incarnations.own);
    }

    /// Records that `member` has confirmed this start, so the next start announces a higher
    /// incarnation to it. Returns whether a higher incarnation must be announced now. That is so if
    /// the confirmed one was a repeat, which cannot distinguish this start from that of an earlier
    /// copy of the data directory.
    pub fn on_start_confirmed(&mut self, member: Member) -> bool {
        let Incarnation { mark, .. } = self.incarnations.process;
        let mut announced = self.incarnations.announced_to(member);
        let is_repeated = announced.mark != mark;
        if is_repeated {
            announced = Incarnation { number: announced.number + 1, mark };
            self.incarnations.announced[member.rank()] = announced;
        }
        let confirmed = Incarnation { mark: CONFIRMED, ..announced };
        self.store_announcement(self.slot_for(member), confirmed);
        is_repeated
    }

    fn store_announcement(&mut self, place: Member, announcement: Incarnation) {
        if self.policies.has_snapshots() && self.incarnations.of(place) != announcement {
            self.incarnations.record(place, announcement);
            self.mark_dirty();
        }
    }
}

/// Sends this member's incarnation to each peer that has not confirmed it.
pub(crate) fn ask_peers_to_confirm(context: &mut Context<'_>) {
    let Context { core, now, out } = context;
    let Incarnations { unconfirmed: silent, times_asked: asked, asked_at, .. } =
        &mut core.incarnations;
    *asked += 1;
    *asked_at = *now;
    let silent = *silent;
    if silent == core.peers() && core.incarnations.announced.is_empty() {
        let why = Why::Own(Cause::Inquiry);
        out.push(Output::Send {
            to: To::Everyone,
            message: start_announcement(core, core.me),
            why,
        });
    } else {
        silent
            .iter()
            .for_each(|member| context.send(member, start_announcement(context.core, member)));
    }
}

/// Announces this member's start to `member`, and the end of its log.
pub(crate) fn start_announcement(core: &Core, member: Member) -> Message {
    let term = core.term + 1;
    let last = core.log.last();
    let cause = Cause::Inquiry;
    Message::PreVote(PreVote {
        term,
        last,
        cause,
        question: PreVoteKind::Started(core.incarnations.announced_to(member)).encode(),
    })
}

/// Handles a message from a peer that has not yet confirmed this member's disk. A reply to the
/// check is the confirmation. Any other message shows that the peer is reachable now, so it is
/// asked again.
pub(crate) fn on_peer_message(context: &mut Context<'_>, from: Member, message: &Message) {
    let Context { core, now, .. } = context;
    if core.incarnations.unasked.contains(from) {
        core.incarnations.unasked.remove(from);
        core.incarnations.unconfirmed.insert(from);
        core.store_first_announcement();
        core.incarnations.asked_at = *now;
        let question = start_announcement(core, from);
        return context.send(from, question);
    }
    if !core.incarnations.unconfirmed.contains(from) {
        return;
    }
    let answers = match message {
        Message::PreVoteReply(reply) => reply.cause == Cause::Inquiry,
        Message::Append(append) => {
            append.question == PreVoteKind::Started(core.incarnations.announced_to(from)).encode()
        }
        _ => false,
    };
    if answers {
        core.incarnations.unconfirmed.remove(from);
        if let Some(call) = &mut core.vote_restriction {
            call.progress_at = *now;
            call.confirmed_at = *now;
        }
        if core.on_start_confirmed(from) {
            context.send(from, start_announcement(context.core, from));
        }
    } else if *now >= core.incarnations.asked_at + core.usual_timeout() {
        core.incarnations.asked_at = *now;
        let question = start_announcement(core, from);
        context.send(from, question);
    }
}

/// Handles a report by a member in `term` that this member's disk is outdated. A joining member
/// ignores missing entries, because it expects to lack the log until it is readmitted (rule R39).
pub(crate) fn on_stale_disk_evidence(
    role: &mut Role,
    context: &mut Context<'_>,
    from: Member,
    term: Term,
    evidence: StaleDiskEvidence,
) {
    let core = &mut context.core;
    let Incarnation { number: own, mark } = core.incarnations.announced_to(from);
    let known = match evidence {
        StaleDiskEvidence::IncarnationReused { incarnation, request_mark: asked } => {
            (asked == mark).then_some(incarnation)
        }
        StaleDiskEvidence::LacksAcknowledged(index) if core.policies.has_snapshots() => {
            return recover_if_lost(role, core, term, index);
        }
        StaleDiskEvidence::LacksEarlyCommit(index) if core.policies.has_snapshots() => {
            return core.wait_for_early_commits(context.now, Position { term, index });
        }
        StaleDiskEvidence::LacksEarlyCommit(_) => None,
        StaleDiskEvidence::LacksAcknowledged(index) if core.log.last_index() >= index => None,
        StaleDiskEvidence::LacksAcknowledged(_) => core.may_vote().then_some(own),
    };
    if let Some(incarnation) = known.filter(|_| own > 0) {
        core.incarnations.outdated_by.get_or_insert((from, incarnation));
    }
}

/// The leader of `term` relies on this managed member's log up to `held`. If the member lacks that,
/// it recovers as it does after damage (rule R67).
fn recover_if_lost(role: &mut Role, core: &mut Core, term: Term, held: Index) {
    let last = core.log.last();
    // The leader's report may answer a check that this member sent before it acknowledged those
    // entries.
    let has_same_log =
        last.term == term || (core.term == term && core.term_state.last_accepted_round > 0);
    let is_late = term < core.term || (has_same_log && last.index >= held);
    if is_late || !core.may_vote() || core.loss().is_some() || matches!(role, Role::Leader(_)) {
        return;
    }
    *role = Role::Follower;
    core.begin_recovery(Loss { through: Loss::end_of_term(term), fragments: Vec::new() });
    core.mark_dirty();
}
