//! One replica with its clock, what can happen to it, and what comes of that.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

use laconic_raft::log::Log;
use laconic_raft::{
    Cause, Index, Input, Member, Message, Micros, Output, Raft, RoleName, Round, Stored, Term, To,
};
use xxhash_rust::xxh3::xxh3_128;

use crate::bounds::Bounds;

/// A hash of 128 bits: with ten million things, two of them share one in 10^25 cases.
pub type Print = u128;

/// How often a replica may ask to be woken at one instant.
const MAX_WAKES_AN_INSTANT: usize = 4;

/// Tickets of reads; those of puts are below.
const FIRST_READ: u64 = 100;

/// The bytes of whatever is hashed.
#[derive(Default)]
struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_128(&self.0) as u64
    }
}

/// The hash of `what`.
pub fn print_of(what: &impl Hash) -> Print {
    let mut bytes = Bytes::default();
    what.hash(&mut bytes);
    xxh3_128(&bytes.0)
}

/// A message that was sent to one member.
#[derive(Clone, Debug, Hash)]
pub struct Letter {
    /// The sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
    /// What was sent.
    pub content: Content,
}

/// What one member can send to another.
#[derive(Clone, Debug, Hash)]
pub enum Content {
    /// A message of the core.
    Message(Message),
    /// The sender's term, and the base of its snapshot.
    Snapshot(Term, Log),
    /// The leader of this term has synced its log up to this index (rule R93). The store sends that
    /// with an append, and remembers it. A message of its own, which may come again, covers that.
    Announcement(Term, Index),
}

/// What happens to one replica. Messages are named by their numbers in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Act {
    /// The message of this number arrives.
    Deliver(u32),
    /// It is woken because it asked to be woken by now.
    Wake,
    /// Its next timer runs out: its clock goes there, and it is woken.
    TimeOut,
    /// Its clock goes to the end of its promise, and nothing else happens.
    Expire,
    /// It gets the put with this sequence number.
    Propose(u8),
    /// It is asked to read.
    Read(u8),
    /// Its pending write is synced.
    Store,
    /// It crashes and restarts at once from its disk.
    Restart,
    /// It truncates its log behind a snapshot. A leader also sends that to all followers.
    Snapshot,
    /// It announces its synced entries to this follower.
    Announce(Member),
}

/// The newest round that a replica had accepted, and its term.
fn had_accepted(raft: &Rc<Raft>) -> (Term, Round) {
    (raft.term(), raft.promised_round())
}

/// Whether `act` may happen while a follower syncs. All else waits, and so happens after the sync.
fn may_come_during_sync(act: Act, letter: Option<&Letter>) -> bool {
    let is_announcement = matches!(letter, Some(Letter { content: Content::Announcement(..), .. }));
    is_announcement || matches!(act, Act::Store | Act::Restart)
}

/// The ticket of a read.
pub const fn read_ticket(number: u8) -> u64 {
    FIRST_READ + number as u64
}

/// A replica and its clock.
#[derive(Clone, Debug)]
pub struct Node {
    /// The real core.
    pub raft: Raft,
    /// Its clock.
    pub now: Micros,
    /// Its synced state; `None` without a disk.
    pub disk: Option<Stored>,
    /// The life that had accepted most of those that have ended.
    pub former: Option<Rc<Raft>>,
    /// A follower's replies, which wait for its sync.
    pub unsent: Vec<Output>,
}

/// What an act led to.
pub struct Acted {
    /// The replica after it.
    pub node: Node,
    /// What it put out.
    pub outputs: Vec<Output>,
}

impl Node {
    /// The node's fingerprint.
    pub fn print(&self) -> Print {
        // Keep what it had accepted, to check what leaders credit it with.
        let had = self.former.as_ref().map(had_accepted);
        let unsent = Vec::from_iter(self.unsent.iter().filter_map(|output| match output {
            Output::Send { to: To::Member(to), message, .. } => Some((to, message)),
            _ => None,
        }));
        print_of(&(&self.raft, self.now, &self.disk, had, unsent))
    }

    /// Whether it is to be woken now.
    pub fn is_due(&self) -> bool {
        self.raft.deadline() <= self.now
    }

    /// Its spontaneous actions, and whether each counts as a timeout.
    pub fn may(&self) -> impl Iterator<Item = (Act, bool)> {
        let deadline = self.raft.deadline();
        let wakes = self.is_due().then_some((Act::Wake, false));
        let times_out = !self.is_due() && deadline != Micros::NEVER;
        let times_out = times_out.then_some((Act::TimeOut, true));
        let is_promised = self.raft.status().promise_until > self.now;
        let expires = is_promised.then_some((Act::Expire, true));
        let stores = (!self.raft.is_stored()).then_some((Act::Store, false));
        wakes.into_iter().chain(times_out).chain(expires).chain(stores)
    }

    /// The followers to which it may announce more than it has.
    pub fn may_announce_to(&self) -> impl Iterator<Item = Member> {
        let raft = &self.raft;
        let synced = raft.synced_through().filter(|_| raft.may_announce());
        let followers = raft.followers().map(|follower| follower.member);
        followers.filter(move |member| synced > Some(raft.commit().max(raft.announced_to(*member))))
    }

    /// The highest index that it has announced. The store's reads wait for that index.
    pub fn announced(&self) -> Index {
        let followers = self.raft.followers();
        followers.map(|follower| self.raft.announced_to(follower.member)).max().unwrap_or(0)
    }

    /// What `act` leads to, with `letter` if that is a delivery. Wakes the replica as often as it
    /// asks, unless a drain may go on.
    ///
    /// # Errors
    /// The replica asks to be woken again and again.
    pub fn after(
        &self,
        bounds: &Bounds,
        act: Act,
        letter: Option<&Letter>,
    ) -> Result<Acted, String> {
        // A failed assertion of the core needs its story too.
        laconic_campaign::panics::catch(|| self.act(bounds, act, letter))?
    }

    fn act(&self, bounds: &Bounds, act: Act, letter: Option<&Letter>) -> Result<Acted, String> {
        let mut node = self.clone();
        let mut outputs = Vec::new();
        if !self.unsent.is_empty() && !may_come_during_sync(act, letter) {
            return Ok(Acted { node, outputs });
        }
        let input = match act {
            Act::Deliver(_) => match letter.map(|letter| (letter.from, letter.content.clone())) {
                Some((from, Content::Message(message))) => Input::Message { from, message },
                Some((_, Content::Snapshot(term, base))) => {
                    if node.raft.install(node.now, term, &base, &mut outputs) {
                        node.disk = Some(Stored::of_cleaned(base));
                    }
                    Input::Wake
                }
                Some((_, Content::Announcement(term, index))) => {
                    if term == node.raft.term() {
                        node.raft.commit_announced(node.now, index, &mut outputs);
                    }
                    return Ok(Acted { node, outputs });
                }
                None => Input::Wake,
            },
            Act::Announce(follower) => {
                let synced = node.raft.synced_through().expect("it has something to announce");
                node.raft.announce(node.now, follower, synced, &mut outputs);
                return Ok(Acted { node, outputs });
            }
            Act::Snapshot => {
                node.raft.truncate_front(node.raft.commit());
                return Ok(Acted { node, outputs });
            }
            Act::Wake => Input::Wake,
            Act::TimeOut => {
                node.now = node.now.max(node.raft.deadline());
                Input::Wake
            }
            Act::Expire => {
                node.now = node.raft.status().promise_until;
                return Ok(Acted { node, outputs });
            }
            Act::Propose(number) => {
                let command = bounds.command(number).into();
                Input::Propose { ticket: number.into(), command }
            }
            Act::Read(number) => Input::Read { ticket: read_ticket(number) },
            Act::Store => {
                node.store(&mut outputs);
                Input::Wake
            }
            Act::Restart => {
                let (me, stored) = (node.raft.member(), node.disk.clone().unwrap_or_default());
                let next = bounds.restored(me, node.now, stored);
                let ended = Rc::new(std::mem::replace(&mut node.raft, next));
                node.unsent.clear();
                node.former = node.former.into_iter().chain([ended]).max_by_key(had_accepted);
                return Ok(Acted { node, outputs });
            }
        };
        let is_wake = matches!(input, Input::Wake);
        let was_due = node.is_due() && !is_wake;
        node.raft.step(node.now, input, &mut outputs);
        bounds.assume_trips(&mut node.raft);
        let mut wakes = 0;
        while node.is_due() && (is_wake || !bounds.drains && !was_due) {
            wakes += 1;
            if wakes > MAX_WAKES_AN_INSTANT {
                return Err(format!("{} asks to be woken again and again", node.raft.member()));
            }
            node.raft.step(node.now, Input::Wake, &mut outputs);
            bounds.assume_trips(&mut node.raft);
        }
        let has_new_entries = node.raft.log().last() != self.raft.log().last();
        if bounds.announcements > 0 && has_new_entries && !node.raft.is_leader() {
            // An announcement may overtake this sync.
            let is_send = |output: &mut Output| matches!(output, Output::Send { .. });
            node.unsent.extend(outputs.extract_if(.., is_send));
        } else if !node.may_wait_for_disk(&outputs) {
            node.store(&mut outputs);
        }
        Ok(Acted { node, outputs })
    }

    /// Whether the outputs may be sent before the sync, as a leader's appends may (rule R35).
    /// Everything else is treated as synced at once. That loses no states: a replica that crashes
    /// before the sync has sent nothing, as if it had crashed before the input (rule R34).
    fn may_wait_for_disk(&self, outputs: &[Output]) -> bool {
        let may_leave = |output: &Output| match output {
            Output::Send { message, .. } => matches!(message, Message::Append(_)),
            _ => true,
        };
        self.raft.is_leader() && outputs.iter().all(may_leave)
    }

    /// Stores all that there is to be stored, and sends what has waited for that.
    fn store(&mut self, outputs: &mut Vec<Output>) {
        outputs.append(&mut self.unsent);
        while let Some(unstored) = self.raft.take_unstored() {
            self.disk.iter_mut().for_each(|disk| disk.take_in(&unstored));
            self.raft.on_stored(self.now, outputs);
        }
    }

    /// The earliest moment after its clock at which a timer, a promise or a lease ends.
    pub fn next_end(&self) -> Option<Micros> {
        let status = self.raft.status();
        let ends = [status.deadline, status.promise_until, status.lease_until.unwrap_or_default()];
        ends.into_iter().filter(|end| *end > self.now && *end != Micros::NEVER).min()
    }

    /// Whether `content` is an answer to a term or a role that has ended here, so that it can
    /// change nothing any more, since terms and roles only go on.
    pub fn has_outlived(&self, content: &Content) -> bool {
        let Content::Message(message) = content else { return false };
        let (term, role) = (self.raft.term(), self.raft.status().role);
        let serves = |of: Term, needed| of > term || of == term && role == needed;
        match message {
            Message::VoteReply(reply) => !serves(reply.term, RoleName::Candidate),
            Message::AppendReply(reply) => !serves(reply.term, RoleName::Leader),
            Message::PreVoteReply(reply) if reply.cause != Cause::Inquiry => {
                reply.term <= term && reply.campaign_term <= term
            }
            _ => false,
        }
    }
}
