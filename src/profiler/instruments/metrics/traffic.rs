//! Messages between replicas, and what they cost as a leader sees it.

use laconic_raft::{Cause, Disposition, Form, Kind, Member, Micros, To, Why};
use laconic_records::message_type::{OF_STORE, READ_ANSWER, READ_REQUEST};
use laconic_records::{Garbage, Membership, type_name};
use metrics::Counter;
use strum::VariantArray;

use super::exporter::Exporter;
use super::family::{
    DATAGRAMS_DROPPED, Family, MESSAGES_HANDLED, MESSAGES_RECEIVED, MESSAGES_SENT, SENT_BYTES,
};

const KINDS: usize = Kind::ALL.len();
const CAUSES: usize = Cause::ALL.len();
const FORMS: usize = Form::COUNT;

/// A family's counters, by peer, kind and reason. Each is made when it is first needed.
struct ByWhy {
    family: &'static Family,
    counters: Vec<Option<Counter>>,
    members: Membership,
    exporter: Exporter,
    /// The course's replica keeps `append` as the label of its commit notices.
    is_store: bool,
}

impl ByWhy {
    fn new(
        family: &'static Family,
        members: &Membership,
        exporter: &Exporter,
        is_store: bool,
    ) -> ByWhy {
        let counters = (0..members.count() * KINDS * FORMS * CAUSES).map(|_| None).collect();
        let mut by_why = ByWhy {
            family,
            counters,
            members: members.clone(),
            exporter: exporter.clone(),
            is_store,
        };
        for (kind, why) in possible_messages().chain(OF_STORE.into_iter().filter(|_| is_store)) {
            for peer in To::Everyone.receivers(members.me(), members.count()).iter() {
                by_why.of(kind, why, peer);
            }
        }
        by_why
    }

    fn of(&mut self, kind: Kind, why: Why, peer: Member) -> &mut Counter {
        self.counters[place(peer, kind, why)].get_or_insert_with(|| {
            let peer = self.members.address(peer).to_string();
            let kind = if self.is_store { type_name(kind, why) } else { kind.name() };
            let labels = [kind, why.form().name(), why.cause().name(), &peer];
            self.exporter.counter(self.family, &labels)
        })
    }
}

/// The message counters. Those that a correct replica needs exist from the start, because
/// Prometheus sees an increase only in a series that already existed. Others are created on first
/// use.
pub(super) struct Traffic {
    sent: ByWhy,
    sent_bytes: ByWhy,
    received: ByWhy,
    handled: [Counter; Disposition::VARIANTS.len()],
    dropped: [Counter; Garbage::ALL.len()],
    /// The totals of the messages that this replica sent or received.
    pub seen: Seen,
}

impl Traffic {
    /// Makes the counters of a replica in a cluster of `members`.
    pub fn new(members: &Membership, exporter: &Exporter, is_store: bool) -> Traffic {
        let handled =
            |disposition: Disposition| exporter.counter(&MESSAGES_HANDLED, &[disposition.name()]);
        let dropped = |reason: Garbage| exporter.counter(&DATAGRAMS_DROPPED, &[reason.name()]);
        Traffic {
            sent: ByWhy::new(&MESSAGES_SENT, members, exporter, is_store),
            sent_bytes: ByWhy::new(&SENT_BYTES, members, exporter, is_store),
            received: ByWhy::new(&MESSAGES_RECEIVED, members, exporter, is_store),
            handled: std::array::from_fn(|place| handled(Disposition::VARIANTS[place])),
            dropped: Garbage::ALL.map(dropped),
            seen: Seen::default(),
        }
    }

    /// Counts a message sent to `to`. A message to everyone counts once for each receiver.
    pub fn on_sent(&mut self, to: To, kind: Kind, why: Why, bytes: u32) {
        for peer in to.receivers(self.sent.members.me(), self.sent.members.count()).iter() {
            self.sent.of(kind, why, peer).increment(1);
            self.sent_bytes.of(kind, why, peer).increment(bytes.into());
            self.seen.count(kind, why);
        }
    }

    /// Counts a message that came from `from`.
    pub fn on_received(&mut self, from: Member, kind: Kind, why: Why, disposition: Disposition) {
        self.received.of(kind, why, from).increment(1);
        self.handled[disposition as usize].increment(1);
        self.seen.count(kind, why);
    }

    /// Counts a datagram that could not be used.
    pub fn on_dropped(&mut self, reason: Garbage) {
        self.dropped[reason as usize].increment(1);
    }
}

/// Each kind and reason of message that a correct replica can send.
pub(super) fn possible_messages() -> impl Iterator<Item = (Kind, Why)> {
    let forms = [Why::Own, Why::Relay, Why::Ack, Why::Reject];
    let whys = forms.into_iter().flat_map(|form| Cause::ALL.map(form));
    whys.flat_map(|why| Kind::ALL.map(|kind| (kind, why))).filter(|&(kind, why)| occurs(kind, why))
}

/// Whether a correct replica sends messages of this kind for this reason.
const fn occurs(kind: Kind, why: Why) -> bool {
    let cause = why.cause();
    let elects = matches!(cause, Cause::Campaign | Cause::Retry);
    match (kind, why) {
        // A leader's last append, and the refusal of one that comes late (rule R38).
        (Kind::Append, Why::Own(Cause::Campaign))
        | (Kind::AppendReply, Why::Reject(Cause::Campaign)) => true,
        (Kind::Append, Why::Own(_)) | (Kind::AppendReply, Why::Ack(_) | Why::Reject(_)) => !elects,
        (Kind::Append, Why::Relay(_)) => {
            matches!(cause, Cause::Replicate | Cause::Resend | Cause::Heartbeat)
        }
        (Kind::Vote, Why::Own(_)) | (Kind::VoteReply, Why::Ack(_) | Why::Reject(_)) => elects,
        (Kind::PreVote, Why::Own(_)) | (Kind::PreVoteReply, Why::Ack(_) | Why::Reject(_)) => {
            elects || matches!(cause, Cause::Inquiry)
        }
        _ => false,
    }
}

fn place(peer: Member, kind: Kind, why: Why) -> usize {
    let (form, cause) = (why.form() as usize, why.cause() as usize);
    ((peer.rank() * KINDS + kind as usize) * FORMS + form) * CAUSES + cause
}

/// The messages that this replica sent or received. A leader sees all messages but two sorts: those
/// that its followers pass on along a chain, and those that are lost on the way to it.
#[derive(Default)]
pub(super) struct Seen {
    /// Whether this replica leads.
    pub leads: bool,
    /// Messages since the start.
    pub all: u64,
    /// Messages while this replica led.
    pub leading: u64,
    /// Messages that confirm leadership for a read, and their answers, while this replica led.
    pub for_reads: u64,
    idle: Idle,
}

/// Whole seconds in which this replica led and no client asked for anything.
#[derive(Default)]
struct Idle {
    seconds: u64,
    messages: u64,
    second: u64,
    messages_in_second: u64,
    disturbed: bool,
}

impl Seen {
    fn count(&mut self, kind: Kind, why: Why) {
        self.all += 1;
        if self.leads {
            self.leading += 1;
            self.idle.messages_in_second += 1;
            // A follower counts the reads that it asks about.
            let is_for_follower = [READ_REQUEST, READ_ANSWER].contains(&(kind, why));
            self.for_reads += u64::from(why.cause() == Cause::Confirm && !is_for_follower);
            self.idle.disturbed |= is_for_follower;
        }
    }

    /// Notes that a client asked or that this replica's role changed, so this second is not idle.
    pub fn disturb(&mut self) {
        self.idle.disturbed = true;
    }

    /// Ends all seconds that are over at `now`.
    pub fn advance(&mut self, now: Micros) {
        let idle = &mut self.idle;
        let second = now.0 / 1_000_000;
        if second <= idle.second {
            return;
        }
        if self.leads {
            // Nothing at all happened in the seconds between the two.
            idle.seconds += second - idle.second - u64::from(idle.disturbed);
            idle.messages += if idle.disturbed { 0 } else { idle.messages_in_second };
        }
        (idle.second, idle.messages_in_second, idle.disturbed) = (second, 0, false);
    }

    /// The average number of messages in an idle second.
    pub fn idle_messages_per_second(&self) -> f64 {
        super::gauges::ratio(self.idle.messages as f64, self.idle.seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_core_sends_nothing_that_is_recorded_like_a_message_of_the_store() {
        assert!(possible_messages().all(|message| !OF_STORE.contains(&message)));
    }
}
