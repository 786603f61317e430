//! Estimates a program's heartbeat interval and election timeout.

use laconic_raft::{Cause, Kind, MemberSet, Micros, Why};
use laconic_util::percentile;

use super::message::SeenMessage;

/// The maximum number of samples that are kept of each.
const MAX_SAMPLES: usize = 10_000;

/// What was seen of a program's timers.
#[derive(Clone, Debug, Default)]
pub struct Pace {
    replicas: usize,
    /// By sender and receiver: when the last append was sent, and the last heartbeat.
    sent_at: Vec<(Option<Micros>, Option<Micros>)>,
    /// By replica: when it heard a leader last.
    heard_at: Vec<Option<Micros>>,
    /// By replica: when it last asked for votes.
    stood_at: Vec<Option<Micros>>,
    /// The replicas that have led since they last asked for votes.
    have_led: MemberSet,
    /// From an append to the next heartbeat, and from one heartbeat to the next.
    after_append_us: Vec<u64>,
    after_heartbeat_us: Vec<u64>,
    silences_us: Vec<u64>,
}

impl Pace {
    /// For `replicas` replicas.
    pub fn new(replicas: usize) -> Pace {
        Pace {
            replicas,
            sent_at: vec![(None, None); replicas * replicas],
            heard_at: vec![None; replicas],
            stood_at: vec![None; replicas],
            ..Pace::default()
        }
    }

    /// A message is sent for `why`.
    pub fn on_sent(&mut self, message: &SeenMessage, why: Why) {
        let SeenMessage { at, from, to, .. } = *message;
        match message.kind {
            Some(Kind::Append) => {
                if matches!(why, Why::Own(_)) {
                    self.have_led.insert(from);
                }
                let (append, heartbeat) =
                    &mut self.sent_at[from.rank() * self.replicas + to.rank()];
                let before = append.replace(at);
                if let Why::Own(Cause::Heartbeat | Cause::Probe) = why {
                    keep(&mut self.after_append_us, before, at);
                    keep(&mut self.after_heartbeat_us, heartbeat.replace(at), at);
                }
            }
            Some(Kind::PreVote | Kind::Vote) if why == Why::Own(Cause::Campaign) => {
                // Ignore the first election: replicas start at different times.
                let before = self.stood_at[from.rank()].replace(at);
                // A deposed leader often stands at once, because its timer ran out long ago.
                let has_led = self.have_led.contains(from);
                self.have_led.remove(from);
                if let Some(heard) = self.heard_at[from.rank()]
                    && !has_led
                    && before.is_none_or(|before| before < heard)
                {
                    keep(&mut self.silences_us, Some(heard), at);
                }
            }
            _ => {}
        }
    }

    /// A message was received.
    pub fn on_received(&mut self, at: Micros, message: &SeenMessage) {
        if message.kind == Some(Kind::Append) {
            self.heard_at[message.to.rank()] = Some(at);
        }
    }

    /// The heartbeat interval; `None` without heartbeats. If appends reset the timer, it is the
    /// time from an append to the next heartbeat. Otherwise it is the time between heartbeats.
    pub fn heartbeat_interval(&self) -> Option<Micros> {
        let (after_append, steady) = median_and_steadiness(&self.after_append_us)?;
        let steadier = median_and_steadiness(&self.after_heartbeat_us).filter(|it| it.1 > steady);
        Some(steadier.map_or(after_append, |(after_heartbeat, _)| after_heartbeat))
    }

    /// The shortest silence after which a replica started an election, if any did.
    pub fn election_timeout(&self) -> Option<Micros> {
        self.silences_us.iter().min().copied().map(Micros)
    }
}

/// The median of the samples, and the percentage of them that are near it.
fn median_and_steadiness(samples_us: &[u64]) -> Option<(Micros, usize)> {
    let median = percentile::of_unsorted(&mut samples_us.to_vec(), 0.5)?;
    let near = samples_us.iter().filter(|sample| sample.abs_diff(median) * 8 <= median).count();
    Some((Micros(median), near * 100 / samples_us.len()))
}

fn keep(samples: &mut Vec<u64>, since: Option<Micros>, at: Micros) {
    if let Some(since) = since.filter(|_| samples.len() < MAX_SAMPLES) {
        samples.push(at.since(since).0);
    }
}
