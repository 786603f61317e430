//! A starting member checks that its disk is not outdated (rule R43). It sends the others its
//! incarnation and the end of its log. A member that knows a later state objects, and the starting
//! member must stop.
//!
//! A member of the store keeps a separate incarnation number for each peer, and raises it only
//! after that peer has confirmed the previous number (rule R80). Otherwise an outdated copy could
//! be restarted until its number passed the one that the peer knows. So a peer that would refuse a
//! data directory keeps refusing it, even if other peers accept it.
//!
//! These numbers are persisted in the same list as the peers' incarnations. The element at this
//! member's own rank holds the first number that it announced. The later numbers follow after the
//! last rank, ordered by the rank of their receiver.

use crate::event::{Output, To};
use crate::message::incarnation::{Incarnation, Incarnations, StaleDiskEvidence};
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Cause, Message, Position, PreVote, Why};
use crate::node::Role;
use crate::state::loss::Loss;
use crate::state::{Context, Core};
use crate::types::{Index, Member, Micros, Term};

/// How many times a starting member asks its peers whether its disk is outdated, within one minimum
/// election timeout. After that time the member may vote. A peer that has not replied is asked
/// again when a message from it arrives.
const REQUESTS_PER_TIMEOUT: u8 = 4;

/// The value that replaces the random mark of an announced incarnation once the peer has confirmed
/// it. No real mark is this high.
const CONFIRMED: u32 = u32::MAX;

impl Core {
    /// When to ask the peers again whether this member's disk is outdated.
    pub fn disk_check_at(&self) -> Micros {
        let Incarnations { peers_yet_to_confirm: silent, times_asked: asked, asked_at, .. } =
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
    const fn announcement_index_for(&self, member: Member) -> Member {
        Member(self.member_count as u8 + member.0)
    }

    /// Chooses the incarnation that this start announces to each peer. The choices are persisted
    /// before any is sent.
    pub fn choose_incarnations_to_announce(&mut self) {
        let Incarnation { mark, .. } = self.incarnations.process;
        let first = self.incarnations.of(self.me);
        // A founding member without peers stores no incarnation. A later repair of its data
        // directory concludes from the empty list that the member has never had a peer.
        let is_lone_founder = self.joined_in == 0 && self.other_voters().is_empty();
        if is_lone_founder && self.incarnations.known.is_empty() {
            self.incarnations.own = Incarnation { number: 1, mark };
            return;
        }
        if first.number == 0 {
            // No announcement is stored, because the data directory is new, repaired, or written by
            // an earlier version. The process's own incarnation is then at least as high as any
            // announced before, so all peers get that one.
            let known = &mut self.incarnations.known;
            *known = known.iter().take(self.member_count).copied().collect();
            return self.store_incarnation_for_new_peers();
        }
        self.incarnations.own = first;
        for member in (0..self.member_count as u8).map(Member) {
            let place = self.announcement_index_for(member);
            let announced = match self.incarnations.of(place) {
                Incarnation { number: 0, .. } => first,
                Incarnation { number, mark: CONFIRMED } => {
                    let next = Incarnation { number: number + 1, mark };
                    self.store_announced_incarnation(place, next);
                    next
                }
                unanswered => unanswered,
            };
            self.incarnations.announced.push(announced);
        }
    }

    /// Persists the incarnation that this member announces to peers that have not received one
    /// before.
    pub fn store_incarnation_for_new_peers(&mut self) {
        self.store_announced_incarnation(self.me, self.incarnations.own);
    }

    /// Records that `member` has confirmed this start, so that the next start announces a higher
    /// incarnation to it. Returns true if a higher incarnation must be announced right now. That
    /// happens if the confirmed incarnation was left over from an earlier start: an old copy of the
    /// data directory could have announced it too.
    pub fn on_start_confirmed(&mut self, member: Member) -> bool {
        let Incarnation { mark, .. } = self.incarnations.process;
        let mut announced = self.incarnations.announced_to(member);
        let is_repeated = announced.mark != mark;
        if is_repeated {
            announced = Incarnation { number: announced.number + 1, mark };
            self.incarnations.announced[member.rank()] = announced;
        }
        let confirmed = Incarnation { mark: CONFIRMED, ..announced };
        self.store_announced_incarnation(self.announcement_index_for(member), confirmed);
        is_repeated
    }

    fn store_announced_incarnation(&mut self, place: Member, announcement: Incarnation) {
        if self.policies.has_snapshots() && self.incarnations.of(place) != announcement {
            self.incarnations.record(place, announcement);
            self.mark_dirty();
        }
    }
}

/// Sends this member's incarnation to each peer that has not confirmed it.
pub(crate) fn request_disk_check(context: &mut Context<'_>) {
    let Context { core, now, out } = context;
    let Incarnations { peers_yet_to_confirm: silent, times_asked: asked, asked_at, .. } =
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
        core.incarnations.peers_yet_to_confirm.insert(from);
        core.store_incarnation_for_new_peers();
        core.incarnations.asked_at = *now;
        let question = start_announcement(core, from);
        return context.send(from, question);
    }
    if !core.incarnations.peers_yet_to_confirm.contains(from) {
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
        core.incarnations.peers_yet_to_confirm.remove(from);
        if let Some(call) = &mut core.vote_restriction {
            call.wait_started_at = *now;
            call.confirmed_at = *now;
        }
        if core.on_start_confirmed(from) {
            context.send(from, start_announcement(context.core, from));
        }
    } else if *now >= core.incarnations.asked_at + core.default_resend_timeout() {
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

/// Starts log recovery, as after disk damage (rule R67), if this member lacks entries that it has
/// acknowledged. The leader of `term` has reported that it counts on this member's log up to
/// `held`.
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
