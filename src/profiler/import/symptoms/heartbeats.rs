//! Heartbeats that a program could leave out.

use laconic_raft::{Cause, Micros};

use super::symptom::{Symptom, SymptomKind, seconds};
use crate::message::SeenMessage;
use crate::pace::Pace;

/// An election timeout of this many heartbeats lets two be lost.
const HEARTBEATS_ENOUGH: u64 = 4;
/// The heartbeat interval that the Raft of the paper has on such a network.
const USUAL_INTERVAL: Micros = Micros::from_millis(150);
/// No program waits longer than this from one heartbeat to the next.
const LONGEST_INTERVAL: Micros = Micros::from_seconds(3);
/// The maximum number of appends whose times are kept.
const MAX_SAMPLES: usize = 1 << 20;

/// An append on its way from one replica to another.
#[derive(Clone, Copy, Debug)]
struct Sent {
    link: usize,
    at: Micros,
    cause: Cause,
}

/// The time on a link from one append that is no heartbeat to the next, or to the link's last
/// heartbeat.
#[derive(Clone, Copy, Debug)]
struct Silence {
    from: Micros,
    to: Micros,
    /// The heartbeats in it.
    heartbeats: u64,
}

impl Silence {
    const fn since(at: Micros) -> Silence {
        Silence { from: at, to: at, heartbeats: 0 }
    }

    /// How many heartbeats a timer of `interval` sends in it, if each append restarts the timer.
    fn needs(&self, interval: Micros) -> u64 {
        self.to.since(self.from).0 / interval.0.max(1)
    }
}

/// Finds needless heartbeats.
#[derive(Clone, Debug, Default)]
pub(super) struct Heartbeats {
    replicas: usize,
    /// In time order.
    sent: Vec<Sent>,
    all: u64,
    /// The shortest gap from an append to a heartbeat, with its description.
    soonest: Option<(Micros, String)>,
    /// By link: when an append that is not a heartbeat went last.
    append_at: Vec<Option<Micros>>,
}

impl Heartbeats {
    pub fn new(replicas: usize) -> Heartbeats {
        Heartbeats { replicas, append_at: vec![None; replicas * replicas], ..Heartbeats::default() }
    }

    pub fn on_append(&mut self, message: &SeenMessage, cause: Cause) {
        let SeenMessage { at, from, to, .. } = *message;
        let link = from.rank() * self.replicas + to.rank();
        if self.sent.len() < MAX_SAMPLES {
            self.sent.push(Sent { link, at, cause });
        }
        if cause != Cause::Heartbeat {
            self.append_at[link] = Some(at);
            return;
        }
        self.all += 1;
        if let Some(before) = self.append_at[link] {
            let gap = at.since(before);
            if self.soonest.as_ref().is_none_or(|(least, _)| gap < *least) {
                let after_ms = gap.0 as f64 / 1e3;
                let told = format!(
                    "At {} {from} sent {to} a heartbeat {after_ms:.1} ms after an append.",
                    seconds(at)
                );
                self.soonest = Some((gap, told));
            }
        }
    }

    /// The silences of all links, if no append had the cause `left_out`.
    fn silences(&self, left_out: Option<Cause>) -> Vec<Silence> {
        let mut open: Vec<Option<Silence>> = vec![None; self.append_at.len()];
        let mut silences = Vec::new();
        for &Sent { link, at, cause } in &self.sent {
            let silence = open[link].get_or_insert(Silence::since(at));
            // A longer pause is no silence of a leader: another replica has led meanwhile.
            let has_paused = at.since(silence.to) > LONGEST_INTERVAL;
            if !has_paused {
                silence.to = at;
            }
            if cause == Cause::Heartbeat && !has_paused {
                silence.heartbeats += 1;
            } else if Some(cause) != left_out || has_paused {
                silences.push(std::mem::replace(silence, Silence::since(at)));
            }
        }
        silences.extend(open.into_iter().flatten());
        silences
    }

    /// Whether appends restart the timer. If they do not, a heartbeat keeps its `interval` from the
    /// previous one, even soon after an append.
    fn is_timer_restarted(&self, interval: Micros) -> bool {
        let mut links = vec![(None, None); self.append_at.len()];
        let (mut after_append, mut unmoved) = (0, 0);
        for &Sent { link, at, cause } in &self.sent {
            let (heartbeat_at, append_at) = &mut links[link];
            if cause != Cause::Heartbeat {
                *append_at = Some(at);
                continue;
            }
            if let (Some(heartbeat_at), Some(append_at)) = (*heartbeat_at, *append_at) {
                let is_on_time = at.since(heartbeat_at).0.abs_diff(interval.0) <= interval.0 / 4;
                let is_soon = at.since(append_at).0 * 4 < interval.0 * 3;
                after_append += 1;
                unmoved += u64::from(is_on_time && is_soon);
            }
            links[link] = (Some(at), None);
        }
        unmoved * 5 <= after_append
    }

    /// How many heartbeats a timer of `interval` would save, if each append restarted it.
    fn spared_by_restarts(&self, interval: Micros) -> u64 {
        let spared = |silence: &Silence| silence.heartbeats.saturating_sub(silence.needs(interval));
        self.silences(None).iter().map(spared).sum()
    }

    /// How many more heartbeats the program would send without its appends of this `cause`.
    pub fn added_without(&self, cause: Cause, pace: &Pace) -> u64 {
        let Some(interval) = pace.heartbeat_interval().filter(|it| self.is_timer_restarted(*it))
        else {
            return 0;
        };
        let needed = |left_out| -> u64 {
            self.silences(left_out).iter().map(|silence| silence.needs(interval)).sum()
        };
        needed(Some(cause)).saturating_sub(needed(None))
    }

    /// The findings. `with_answers` adds the replies to a number of heartbeats.
    pub fn finish(&self, pace: &Pace, with_answers: impl Fn(u64) -> u64) -> Vec<Symptom> {
        let mut found = Vec::new();
        let Some(interval) = pace.heartbeat_interval().filter(|interval| interval.0 > 0) else {
            return found;
        };
        let is_restarted = self.is_timer_restarted(interval);
        let beside = self.spared_by_restarts(interval);
        if !is_restarted && beside > 5 && beside * 10 > self.all {
            let every = interval.0 / 1_000;
            found.push(Symptom {
                disease: SymptomKind::BesideAppends,
                what: format!(
                    "{beside} of {} heartbeats were not needed: within {every} ms their receiver \
                     was sent an append anyway.",
                    self.all
                ),
                example: self.soonest.iter().map(|(_, told)| told.clone()).collect(),
                change: "An append is a heartbeat too. Restart the heartbeat timer of a follower \
                         with each append to it."
                    .to_owned(),
                saving: with_answers(beside),
            });
        }
        let wait = pace.election_timeout();
        let enough = wait
            .map_or(USUAL_INTERVAL, |wait| Micros(wait.0 / HEARTBEATS_ENOUGH))
            .max(USUAL_INTERVAL);
        if interval.0 * 2 <= enough.0 {
            let spared = if is_restarted {
                self.spared_by_restarts(enough)
            } else {
                self.all - self.all * interval.0 / enough.0
            };
            found.push(Symptom {
                disease: SymptomKind::FrequentHeartbeats,
                what: format!(
                    "The leader sends each follower a heartbeat every {} ms.",
                    interval.0 / 1_000
                ),
                example: Vec::new(),
                change: advice(enough, wait),
                saving: with_answers(spared),
            });
        }
        found
    }
}

/// What to do about frequent heartbeats, if one each `enough` will do and followers wait for at
/// least `wait`.
fn advice(enough: Micros, wait: Option<Micros>) -> String {
    let (enough_ms, timeout_ms) = (enough.0 / 1_000, enough.0 * HEARTBEATS_ENOUGH / 1_000);
    match wait.filter(|wait| wait.0 >= enough.0 * HEARTBEATS_ENOUGH) {
        Some(wait) => format!(
            "Followers wait at least {} ms before they start an election, so one heartbeat every \
             {enough_ms} ms is enough: two in a row may be lost.",
            wait.0 / 1_000
        ),
        None => format!(
            "Send one every {enough_ms} ms, and let followers wait at least {timeout_ms} ms before \
             they start an election: then two in a row may be lost. In return a dead leader is \
             noticed later."
        ),
    }
}
