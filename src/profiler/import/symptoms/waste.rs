//! Messages that a program could leave out.

use laconic_raft::{Cause, Index, Kind, Member, Micros, Why};
use laconic_records::archive::Ground;
use rustc_hash::FxHashMap;

use super::heartbeats::Heartbeats;
use super::symptom::{Fields, Seen, Symptom, SymptomKind, called, seconds, symptom};
use crate::infer::Inferred;
use crate::log::Request;
use crate::message::SeenMessage;
use crate::pace::Pace;

/// Puts this close together can share a batch without a noticeable delay.
const TOGETHER: Micros = Micros::from_millis(8);
/// The same limit while the previous append is unanswered, when batching adds no delay.
const WHILE_WAITING: Micros = Micros::from_millis(50);
/// The advised wait for more puts. Reading until the socket is empty would merge only those puts
/// that arrive before the program wakes, and messages do not show when that is.
const BATCH_WAIT: Micros = Micros::from_millis(2);
/// Entries that go out again so soon can hardly have been lost.
const HASTY: Micros = Micros::from_millis(50);

/// What one replica has sent to another.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    /// When an append with new entries went last, and whether it is answered.
    new_at: Option<Micros>,
    is_answered: bool,
    /// When an append with entries went last.
    entries_at: Option<Micros>,
    /// When the last batch would have left after [`BATCH_WAIT`].
    batch_due_at: Option<Micros>,
}

/// Counts avoidable messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Waste {
    /// Appends by cause, and how many of them were answered.
    sent: [u64; Cause::ALL.len()],
    answered: [u64; Cause::ALL.len()],
    replicas: usize,
    links: Vec<Link>,
    heartbeats: Heartbeats,
    one_by_one: Seen,
    /// When the put of each index came to the leader, where that is known.
    put_at: FxHashMap<Index, Micros>,
    /// Appends that [`BATCH_WAIT`] would have merged with the previous one.
    merged: u64,
    /// Appends with entries.
    appends: u64,
    hasty: Seen,
    to_others: Seen,
    commits: Seen,
    /// The program's name for messages that carry only a commit index.
    commits_called: String,
    reads: Seen,
    refused: Seen,
    answers: u64,
    entries_sent: u64,
    longest: (u32, Vec<String>),
    /// Appends that begin with the first entry of all.
    from_start: u64,
    newest: Index,
}

impl Waste {
    pub fn new(replicas: usize) -> Waste {
        Waste {
            replicas,
            links: vec![Link::default(); replicas * replicas],
            heartbeats: Heartbeats::new(replicas),
            ..Waste::default()
        }
    }

    fn link(&mut self, from: Member, to: Member) -> &mut Link {
        &mut self.links[from.rank() * self.replicas + to.rank()]
    }

    pub fn on_request(&mut self, request: &Request) {
        if let Some(entry) = &request.entry {
            self.put_at.insert(entry.index, request.at);
        }
    }

    pub fn on_sent(&mut self, message: &SeenMessage, sent_for: Inferred) {
        match (message.kind, sent_for.why) {
            (Some(Kind::Append), Why::Own(cause)) => {
                self.sent[cause as usize] += 1;
                if message.entries.unwrap_or_default() > 0 {
                    self.on_entries(message, cause);
                } else {
                    self.on_empty(message, cause);
                }
            }
            (Some(Kind::AppendReply), _) => self.on_reply(message, sent_for),
            _ => {}
        }
    }

    fn on_reply(&mut self, message: &SeenMessage, sent_for: Inferred) {
        let SeenMessage { at, from, to, .. } = *message;
        self.answers += 1;
        // A reply to a replica that did not ask is not counted as an answer.
        let is_answer = sent_for.ground != Ground::Unseen;
        self.answered[sent_for.why.cause() as usize] += u64::from(is_answer);
        if !is_answer {
            self.to_others.note(|| {
                format!("At {} {from} replied to {to}, which had sent it nothing.", seconds(at))
            });
        }
        if let Why::Reject(cause) = sent_for.why
            && !matches!(cause, Cause::Replicate | Cause::Resend | Cause::CatchUp)
        {
            self.refused.note(|| {
                format!("At {} {from} refused an append of {to} without entries.", seconds(at))
            });
        }
    }

    fn on_empty(&mut self, message: &SeenMessage, cause: Cause) {
        let SeenMessage { at, from, to, .. } = *message;
        // What only looks like a probe usually comes from the program's heartbeat timer.
        let is_guess = message.why.is_none() && !matches!(cause, Cause::Commit | Cause::Confirm);
        self.heartbeats.on_append(message, if is_guess { Cause::Heartbeat } else { cause });
        let name = called(message);
        match cause {
            Cause::Commit => {
                self.commits.note(|| {
                    format!("At {} {from} sent {to} {name} only to announce a commit.", seconds(at))
                });
                self.commits_called = name;
            }
            Cause::Confirm => self.reads.note(|| {
                format!("At {} {from} sent {to} {name} only because of a get.", seconds(at))
            }),
            _ => {}
        }
    }

    fn on_entries(&mut self, message: &SeenMessage, cause: Cause) {
        let SeenMessage { at, from, to, .. } = *message;
        self.heartbeats.on_append(message, Cause::Replicate);
        let count = message.entries.unwrap_or_default();
        let through = message.through().unwrap_or_default();
        let link = *self.link(from, to);
        self.entries_sent += u64::from(count);
        self.newest = self.newest.max(through);
        if count > self.longest.0 {
            let example = format!("At {} {from} sent {to} {count} entries.", seconds(at));
            self.longest = (count, vec![example]);
        }
        self.appends += 1;
        self.from_start += u64::from(message.index == Some(0));
        let ago = |before: Micros| format!("{:.1} ms", at.since(before).0 as f64 / 1e3);
        let is_new = cause == Cause::Replicate;
        let most = if link.is_answered { TOGETHER } else { WHILE_WAITING };
        if let Some(before) = link.new_at.filter(|before| is_new && at.since(*before) <= most) {
            self.one_by_one.note(|| {
                let after = ago(before);
                format!("At {} {from} sent {to} an append {after} after another.", seconds(at))
            });
        }
        let again = link.entries_at.filter(|before| at.since(*before) <= HASTY);
        if let Some(before) = again.filter(|_| cause == Cause::Resend && message.is_received()) {
            self.hasty.note(|| {
                let after = ago(before);
                let at = seconds(at);
                format!("At {at} {from} sent {to} entries that it had sent {after} before.")
            });
        }
        self.link(from, to).entries_at = Some(at);
        if is_new {
            self.on_batch(message, through);
        }
    }

    /// Notes an append whose newest entry, `through`, is new to its receiver.
    fn on_batch(&mut self, message: &SeenMessage, through: Index) {
        let put_at = self.put_at.get(&through).copied().unwrap_or(message.at);
        let link = self.link(message.from, message.to);
        (link.new_at, link.is_answered) = (Some(message.at), false);
        if link.batch_due_at.is_some_and(|due_at| put_at <= due_at) {
            self.merged += 1;
        } else {
            link.batch_due_at = Some(put_at + BATCH_WAIT);
        }
    }

    /// A reply came back.
    pub fn on_received(&mut self, message: &SeenMessage, sent_for: Inferred) {
        if message.kind == Some(Kind::AppendReply) && matches!(sent_for.why, Why::Ack(_)) {
            self.link(message.to, message.from).is_answered = true;
        }
    }

    pub fn finish(self, pace: &Pace, others: u64, fields: &Fields) -> Vec<Symptom> {
        let refusals = self.refusals_first();
        // If rejected heartbeats trigger replication, they are not wasted.
        let heartbeats = if refusals.is_none() {
            let with_answers = |times| self.with_answers(times, Cause::Heartbeat);
            self.heartbeats.finish(pace, with_answers)
        } else {
            Vec::new()
        };
        let found = [
            self.whole_log(),
            refusals,
            self.answers_to_all(),
            self.hasty_resends(fields),
            self.one_by_one(),
            self.commits_alone(fields, pace),
            self.read_rounds(pace),
            other_messages(others),
        ];
        found.into_iter().flatten().chain(heartbeats).collect()
    }

    /// How many messages `times` appends of this cause are with their answers. Many programs do not
    /// answer all that they get, so each cause has its own share.
    fn with_answers(&self, times: u64, cause: Cause) -> u64 {
        let sent = self.sent[cause as usize].max(1);
        times + times * self.answered[cause as usize].min(sent) / sent
    }

    fn whole_log(&self) -> Option<Symptom> {
        let times = self.entries_sent / self.newest.max(1);
        let enough = self.replicas as u64 - 1;
        let begins_anew = self.from_start * 2 > self.appends;
        let what = format!(
            "Each entry was sent {times} times, where {enough} are enough: up to {} in one \
                 datagram. That costs bytes, not messages. But a datagram holds at most 65,507 \
                 bytes, so a longer run loses them all.",
            self.longest.0
        );
        let change = "Remember for each follower what it has confirmed (matchIndex), and send only \
                      the entries after that.";
        // The same number of messages is sent without it.
        (times > enough * 3 && self.longest.0 > 10 && begins_anew)
            .then(|| symptom(SymptomKind::WholeLog, what, &self.longest.1, change))
    }

    fn refusals_first(&self) -> Option<Symptom> {
        let refused = self.refused.times;
        (refused > 10 && refused * 4 > self.answers).then(|| Symptom {
            disease: SymptomKind::RefusalsFirst,
            what: format!(
                "{refused} of {} replies refuse an append without entries. Only then does the \
                 leader send the entries.",
                self.answers
            ),
            example: self.refused.example.clone(),
            change: "Send new entries at once, from nextIndex on. Do not wait until a follower \
                     refuses a heartbeat."
                .to_owned(),
            saving: refused * 2,
        })
    }

    fn answers_to_all(&self) -> Option<Symptom> {
        let times = self.to_others.times;
        (times > 10).then(|| Symptom {
            disease: SymptomKind::AnswersToAll,
            what: format!("{times} replies were sent to replicas that had not asked."),
            example: self.to_others.example.clone(),
            change: "Send a reply to the sender of the message (its src), not to FFFF.".to_owned(),
            saving: times,
        })
    }

    fn hasty_resends(&self, fields: &Fields) -> Option<Symptom> {
        let (times, soon_ms) = (self.hasty.times, HASTY.0 / 1_000);
        (times > 5).then(|| Symptom {
            disease: SymptomKind::HastyResends,
            what: format!(
                "{times} of {} appends with entries repeat what their receiver was sent less than \
                 {soon_ms} ms before.",
                self.appends
            ),
            example: self.hasty.example.clone(),
            change: format!(
                "Send the same {} again only if no reply has come for several round trips, say \
                 {soon_ms} ms.",
                fields.entries
            ),
            saving: self.with_answers(times, Cause::Resend),
        })
    }

    fn one_by_one(&self) -> Option<Symptom> {
        let times = self.one_by_one.times;
        (times * 5 > self.appends).then(|| Symptom {
            disease: SymptomKind::OneByOne,
            what: format!(
                "{times} of {} appends with entries were sent within {} ms after another one, or \
                 before that was answered.",
                self.appends,
                TOGETHER.0 / 1_000
            ),
            example: self.one_by_one.example.clone(),
            change: format!(
                "After a put, wait {} ms for more, and send one append with all of them. Each put \
                 then takes up to that much longer.",
                BATCH_WAIT.0 / 1_000
            ),
            saving: self.with_answers(self.merged, Cause::Replicate),
        })
    }

    /// The messages that are saved without `times` empty appends of this `cause`.
    fn saved_without(&self, times: u64, cause: Cause, pace: &Pace) -> u64 {
        let heartbeats = self.heartbeats.added_without(cause, pace);
        let added = self.with_answers(heartbeats, Cause::Heartbeat);
        self.with_answers(times, cause).saturating_sub(added)
    }

    fn commits_alone(&self, fields: &Fields, pace: &Pace) -> Option<Symptom> {
        let (times, commit) = (self.commits.times, &fields.commit);
        (times > 5).then(|| Symptom {
            disease: SymptomKind::CommitAlone,
            what: format!(
                "{times} messages ({}) carry a new {commit} and nothing else.",
                self.commits_called
            ),
            example: self.commits.example.clone(),
            change: format!(
                "Let the next append or heartbeat carry the {commit}. Followers do not answer \
                 clients, so they need not know it at once."
            ),
            saving: self.saved_without(times, Cause::Commit, pace),
        })
    }

    fn read_rounds(&self, pace: &Pace) -> Option<Symptom> {
        let times = self.reads.times;
        (times > 5).then(|| Symptom {
            disease: SymptomKind::ReadRounds,
            what: format!("{times} messages only ask whether the leader still leads, for gets."),
            example: self.reads.example.clone(),
            change: "Use a lease: answer a get at once if a majority has confirmed an append that \
                     was sent less than half an election timeout ago. That is safe only if \
                     followers ignore vote requests for an election timeout after each append."
                .to_owned(),
            saving: self.saved_without(times, Cause::Confirm, pace),
        })
    }
}

fn other_messages(others: u64) -> Option<Symptom> {
    let what = format!("{others} messages are neither appends nor votes nor replies to them.");
    let change = "See what they are for, and whether an append can carry it.";
    // Their purpose is unknown, so no saving is claimed.
    (others > 20).then(|| symptom(SymptomKind::OtherMessages, what, &[], change))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether heartbeats are blamed if each new entry is followed, after `delay_ms` of its second,
    /// by an empty append of `cause`.
    fn blames_heartbeats(cause: Cause, delay_ms: fn(u64) -> u64) -> bool {
        let mut waste = Waste::new(3);
        let mut pace = Pace::new(3);
        for second in 0..20 {
            let entry_ms = 999 - delay_ms(second);
            for (millis, entries, cause) in [(entry_ms, 1, Cause::Replicate), (999, 0, cause)] {
                let at = Micros::from_millis(1_000 * second + millis);
                let why = Why::Own(cause);
                let message = SeenMessage {
                    kind: Some(Kind::Append),
                    entries: Some(entries),
                    why: Some(why),
                    ..SeenMessage::new(at, Member(0), Member(1))
                };
                waste.on_sent(&message, Inferred { why, ground: Ground::Stated });
                pace.on_sent(&message, why);
            }
        }

        let found = waste.finish(&pace, 0, &Fields::default());
        found.iter().any(|symptom| symptom.disease == SymptomKind::BesideAppends)
    }

    #[test]
    fn a_stated_probe_is_no_needless_heartbeat() {
        let at_any_distance = |second| 10 + second * 45;
        assert!(blames_heartbeats(Cause::Heartbeat, at_any_distance));
        assert!(!blames_heartbeats(Cause::Probe, at_any_distance));
    }

    #[test]
    fn a_heartbeat_shortly_before_the_next_append_was_needed() {
        assert!(!blames_heartbeats(Cause::Heartbeat, |_| 999));
    }
}
