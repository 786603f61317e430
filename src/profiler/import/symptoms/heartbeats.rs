//! Heartbeats that a program could leave out.

use laconic_raft::Micros;

use super::symptom::{Symptom, SymptomKind, seconds};
use crate::message::SeenMessage;
use crate::pace::Pace;

/// An election timeout of this many heartbeats lets two be lost.
const HEARTBEATS_ENOUGH: u64 = 4;
/// The heartbeat interval that the Raft of the paper has on such a network.
const USUAL_INTERVAL: Micros = Micros::from_millis(150);
/// The maximum number of appends whose times are kept.
const MAX_SAMPLES: usize = 1 << 20;

/// An append on its way from one replica to another.
#[derive(Clone, Copy, Debug)]
struct Sent {
    link: usize,
    at: Micros,
    is_heartbeat: bool,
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

    pub fn on_append(&mut self, message: &SeenMessage, is_heartbeat: bool) {
        let SeenMessage { at, from, to, .. } = *message;
        let link = from.rank() * self.replicas + to.rank();
        if self.sent.len() < MAX_SAMPLES {
            self.sent.push(Sent { link, at, is_heartbeat });
        }
        if !is_heartbeat {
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

    /// How many heartbeats would be saved if each append reset the timer.
    fn beside_appends(&self, interval: Micros) -> u64 {
        let mut links: Vec<(Option<Micros>, u64)> = vec![(None, 0); self.append_at.len()];
        let mut spared = 0;
        for Sent { link, at, is_heartbeat } in &self.sent {
            let (since, heartbeats) = &mut links[*link];
            if *is_heartbeat {
                *heartbeats += 1;
                continue;
            }
            if let Some(since) = since.replace(*at) {
                // The append that ends the wait can itself be what the timer was about to send.
                let needed = (at.since(since).0 * 8 / interval.0.max(1)).saturating_sub(1) / 8;
                spared += heartbeats.saturating_sub(needed);
            }
            *heartbeats = 0;
        }
        spared
    }

    /// The findings. `with_answers` adds the replies to a number of heartbeats.
    pub fn finish(&self, pace: &Pace, with_answers: impl Fn(u64) -> u64) -> Vec<Symptom> {
        let mut found = Vec::new();
        let Some(interval) = pace.heartbeat_interval().filter(|interval| interval.0 > 0) else {
            return found;
        };
        let beside = self.beside_appends(interval);
        if beside > 5 && beside * 10 > self.all {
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
            found.push(Symptom {
                disease: SymptomKind::FrequentHeartbeats,
                what: format!(
                    "The leader sends each follower a heartbeat every {} ms.",
                    interval.0 / 1_000
                ),
                example: Vec::new(),
                change: advice(enough, wait),
                saving: with_answers(self.all - self.all * interval.0 / enough.0),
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
