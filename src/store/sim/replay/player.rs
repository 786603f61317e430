//! Sends the requests of a load to a cluster, each when it is due.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use laconic_mvcc::node::RequestId;
use laconic_raft::Micros;

use super::load::{Arrival, Load, Pause};
use super::sizes::Scale;
use crate::cluster::{Cluster, FinishedRequest};
use crate::judge::Sender;
use crate::times::nearest_tick;

/// Whose request is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// The independent request at this place.
    Arrival(usize),
    /// The next request of the waiting client at this place.
    Client(usize),
}

/// How far a waiting client has got.
struct Progress {
    next_step: usize,
    unanswered: usize,
}

/// What the clients have done in a part of a replay.
#[derive(Default)]
pub(super) struct Played {
    pub length: Micros,
    /// Whether it was too much work to play for the whole time.
    pub was_cut_short: bool,
    /// The requests that the waiting clients have sent.
    pub waiting_requests: u64,
    /// The bytes by which the writes at each member were shortened.
    pub lacking_bytes: BTreeMap<usize, u64>,
}

/// Plays a load again and again.
pub(super) struct Player<'a> {
    load: &'a Load,
    scale: Scale,
    due: BinaryHeap<Reverse<(Micros, Turn)>>,
    clients: Vec<Progress>,
    /// The waiting client of each unanswered request, by the request's member and its ID.
    awaited: BTreeMap<(usize, RequestId), usize>,
    /// How many of the cluster's finished requests the clients have seen.
    seen_answers: usize,
}

fn finished(cluster: &Cluster) -> &[FinishedRequest] {
    cluster.finished_requests.as_deref().expect("a replay records its requests")
}

impl<'a> Player<'a> {
    /// Begins to play `load` at the time `now`.
    pub fn new(load: &'a Load, scale: Scale, now: Micros) -> Player<'a> {
        let arrivals = load.arrivals.iter().enumerate();
        let arrivals = arrivals.map(|(place, it)| (now + it.at, Turn::Arrival(place)));
        let clients = load.clients.iter().enumerate();
        let clients = clients.map(|(place, it)| (now + it.first.1, Turn::Client(place)));

        let progress =
            load.clients.iter().map(|it| Progress { next_step: it.first.0, unanswered: 0 });
        Player {
            load,
            scale,
            due: arrivals.chain(clients).map(Reverse).collect(),
            clients: progress.collect(),
            awaited: BTreeMap::new(),
            seen_answers: 0,
        }
    }

    /// Plays for `length`, or until the requests have made this much `work`.
    pub fn play(&mut self, cluster: &mut Cluster, length: Micros, mut work: u64) -> Played {
        let mut played = Played::default();
        let (start, end) = (cluster.now, cluster.now + length);

        while cluster.now < end && work > 0 {
            let next_at = self.due.peek().map_or(end, |Reverse((at, _))| end.min(*at));
            let seen = self.seen_answers;
            if cluster.run_until(next_at.since(cluster.now), |it| finished(it).len() > seen) {
                self.receive_answers(cluster);
            } else if cluster.now < end {
                let Reverse((_, turn)) = self.due.pop().expect("a request is due");
                let Arrival { member, request, .. } = self.send(cluster, turn);

                work = work.saturating_sub(self.scale.work(request));
                played.waiting_requests += u64::from(matches!(turn, Turn::Client(_)));
                *played.lacking_bytes.entry(member).or_default() += self.scale.lacking(request);
            }
        }
        Played { length: cluster.now.since(start), was_cut_short: work == 0, ..played }
    }

    /// Sends the request whose `turn` it is, and returns it.
    fn send(&mut self, cluster: &mut Cluster, turn: Turn) -> Arrival {
        let arrival = match turn {
            Turn::Arrival(place) => self.load.arrivals[place],
            Turn::Client(place) => self.load.clients[place].steps[self.clients[place].next_step].1,
        };
        let id = cluster.ask_now(arrival.member, self.scale.call(arrival.request), Sender::Member);

        match turn {
            Turn::Arrival(_) => self.due.push(Reverse((cluster.now + self.load.span, turn))),
            Turn::Client(place) => {
                let client = &mut self.clients[place];
                client.unanswered += 1;
                client.next_step = (client.next_step + 1) % self.load.clients[place].steps.len();
                self.awaited.insert((arrival.member, id), place);

                if let Pause::AfterRequest(pause) = self.next_pause(place) {
                    self.due.push(Reverse((cluster.now + pause, turn)));
                }
            }
        }
        arrival
    }

    fn next_pause(&self, client: usize) -> Pause {
        self.load.clients[client].steps[self.clients[client].next_step].0
    }

    fn receive_answers(&mut self, cluster: &Cluster) {
        for answer in &finished(cluster)[self.seen_answers..] {
            self.seen_answers += 1;
            let Some(place) = self.awaited.remove(&(answer.host, answer.id)) else { continue };
            self.clients[place].unanswered -= 1;

            if let Pause::AfterAnswers(pause) = self.next_pause(place)
                && self.clients[place].unanswered == 0
            {
                let at = nearest_tick(cluster.now + pause, self.load.client_tick);
                self.due.push(Reverse((at, Turn::Client(place))));
            }
        }
    }
}
