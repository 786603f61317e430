//! Lower bounds on messages, and the costs of other protocols. This is pure arithmetic, and each
//! bound has its proof (design §3 and §6, simulator interface §5).

use laconic_raft::Micros;

/// Heartbeat interval of textbook Raft, in microseconds.
const TEXTBOOK_HEARTBEAT_US: u64 = 150_000;

/// A lag in entries that the rotation itself makes up for: some rounds through all followers.
pub fn ample_lag(replicas: usize) -> u64 {
    64.max(replicas as u64)
}

/// f: how many others must hold an entry before it commits, ⌊n/2⌋ of n `replicas`, even n included.
pub const fn others_needed(replicas: u64) -> u64 {
    replicas / 2
}

/// The fewest messages that commit a batch within `delays` one-way delays, f + ⌈f/(d−1)⌉ (design
/// §3).
///
/// f others must each receive the entries, from the leader or passed on: the first time each of
/// them does draws a tree of f edges below the leader. The last delay brings the leader the news,
/// so the tree is at most d − 1 deep, each of its leaves ends a path of at most d − 1 others, and
/// it has at least ⌈f/(d−1)⌉ leaves. A leaf is part of the quorum, so the leader must hear that it
/// holds the entries: each leaf sends one message more, which is no edge of the tree. Chains side
/// by side meet the bound.
///
/// A commit takes two delays at least, there and back: fewer are read as 2.
pub fn messages_per_batch(others_needed: u64, delays: u64) -> u64 {
    others_needed + others_needed.div_ceil(delays.max(2) - 1)
}

/// The time in which a put may join a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The put's arrival.
    pub from: Micros,
    /// The last moment at which its batch may leave.
    pub until: Micros,
}

/// The batches of the greedy rule. The oldest put that waits closes its batch at the last moment.
/// All puts that have arrived by then go with it, in order, `most_entries` at most.
fn greedy(mut waits: &[Wait], most_entries: Option<u64>) -> impl Iterator<Item = &[Wait]> {
    let most = most_entries.map_or(usize::MAX, |most| usize::try_from(most).unwrap_or(usize::MAX));
    std::iter::from_fn(move || {
        let closes = waits.first()?.until;
        let arrived = waits.partition_point(|wait| wait.from <= closes);
        waits.split_off(..arrived.min(most).max(1))
    })
}

/// The fewest batches that serve all `waits`, with at most `most_entries` in one (0 is read as 1).
/// The waits begin in order of time, and end in the same order.
///
/// The greedy rule is an optimum. Take any plan that is allowed. (1) If y arrived before x and
/// travels later, exchange them: y had arrived when x left, and x's deadline is no earlier than
/// y's; so let batches hold puts in order. (2) The first batch holds the first put. No other put
/// has an earlier deadline, so sending the batch at that deadline keeps the plan allowed. (3) As
/// long as it has room, move the next put that has come by then into it, out of a later batch: no
/// batch is added. Now the first batch is the greedy one, and the rest of the plan serves the rest
/// of the puts, to which the same applies. No step added a batch.
pub fn fewest_batches(waits: &[Wait], most_entries: Option<u64>) -> u64 {
    greedy(waits, most_entries).count() as u64
}

/// The batches of a leader that lingers until the oldest of `waits` ends, and sends a batch as soon
/// as it has `most_entries`. Returns their number, and the mean wait of a put in microseconds.
pub fn batches_by_linger(waits: &[Wait], most_entries: u64) -> (u64, f64) {
    let (mut batches, mut waited_us) = (0, 0.0);
    for batch in greedy(waits, Some(most_entries)) {
        let is_full = batch.len() as u64 >= most_entries;
        let sent = if is_full { batch[batch.len() - 1].from } else { batch[0].until };
        batches += 1;
        waited_us += batch.iter().map(|wait| sent.since(wait.from).0 as f64).sum::<f64>();
    }
    (batches, waited_us / waits.len().max(1) as f64)
}

/// A stretch of time in which one replica leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LedSpan {
    /// The beginning of the span, in microseconds.
    pub from: Micros,
    /// The first moment after the span, in microseconds.
    pub to: Micros,
    /// How many others live and can be reached.
    pub listeners: u64,
}

impl LedSpan {
    /// The fewest messages of a detection time without batches: f watchers hear from the leader,
    /// and the leader hears from one of them. A heartbeat along a chain does that. Fewer watchers
    /// could all be dead while a majority lives, and then nobody would notice a dead leader (R30).
    pub fn idle_messages(&self, others_needed: u64) -> u64 {
        let watchers = self.listeners.min(others_needed);
        watchers + watchers.min(1)
    }
}

/// What a run demanded of its cluster. No setting but the detection time is part of it, because
/// other settings could undercut a minimum that obeyed this run's.
#[derive(Clone, Copy, Debug)]
pub struct Demand<'a> {
    /// f.
    pub others_needed: u64,
    /// The times in which a leader's failure had to be noticed. They do not overlap.
    pub leaderships: &'a [LedSpan],
    /// T: the time within which a failure must be noticed.
    pub detection: Micros,
    /// The puts that were committed.
    pub load: Load<'a>,
}

/// Which puts can share a batch.
#[derive(Clone, Copy, Debug)]
pub enum Load<'a> {
    /// The puts arrive whether or not earlier ones are answered. Each must be sent and acknowledged
    /// within its wait, so one acknowledgement serves only puts whose waits share a moment.
    Open(&'a [Wait]),
    /// Each client sends its next request when it has an answer. Other settings then give other
    /// arrivals, and clients that are answered together arrive together. The only limit that holds
    /// for all settings is that a batch has at most one put of each client.
    Closed {
        /// Number of puts.
        puts: u64,
        /// Number of clients.
        clients: u64,
    },
}

impl Load<'_> {
    /// B: the fewest batches.
    pub fn fewest_batches(self) -> u64 {
        match self {
            Load::Open(waits) => fewest_batches(waits, None),
            Load::Closed { puts, clients } => puts.div_ceil(clients.max(1)),
        }
    }
}

/// The number of messages that no placement of the batches can undercut (design §6).
///
/// A batch is received by f others and acknowledged at least once, so the run costs at least
/// (f + 1)·B. For a second bound, cut each leadership into windows of T. A window costs at least
/// [`LedSpan::idle_messages`], or a failure in it could go unnoticed for longer than T. It also
/// costs at least f + 1 for each batch of the puts whose whole wait lies in it. The same messages
/// can serve both ends, so only the larger number counts. Both bounds hold, and so does the larger.
pub fn fewest_messages(demand: &Demand) -> u64 {
    let by_batches = demand.load.fewest_batches() * (demand.others_needed + 1);
    let by_windows = demand.leaderships.iter().map(|span| cost_of_windows(demand, span));
    by_batches.max(by_windows.sum())
}

/// The fewest messages in the whole windows of `span`.
fn cost_of_windows(demand: &Demand, span: &LedSpan) -> u64 {
    let length = demand.detection.0.max(1);
    let window_of = |at: Micros| at.since(span.from).0 / length;
    let windows = window_of(span.to);
    let idle = span.idle_messages(demand.others_needed);
    let Load::Open(waits) = demand.load else {
        return windows * idle;
    };

    // Most windows of a long pause have no put, so only the others are visited.
    let waits = &waits[waits.partition_point(|wait| wait.from < span.from)..];
    let waits = &waits[..waits.partition_point(|wait| window_of(wait.from) < windows)];
    let beyond_idle = |arrived: &[Wait]| {
        let within = arrived.partition_point(|wait| window_of(wait.until) == window_of(wait.from));
        let batches = fewest_batches(&arrived[..within], None);
        (batches * (demand.others_needed + 1)).saturating_sub(idle)
    };
    let by_window = waits.chunk_by(|one, next| window_of(one.from) == window_of(next.from));
    windows * idle + by_window.map(beyond_idle).sum::<u64>()
}

/// What the course's simulator demands of a run. A run with fewer messages fails (interface §5).
pub fn simulator_floor(
    requests: u64,
    replicas: u64,
    mix: f64,
    maximum_appends_batched_fraction: f64,
) -> f64 {
    (requests * replicas) as f64 * (1.0 - mix) * (1.0 - maximum_appends_batched_fraction)
}

/// What textbook Raft spends in `span`: each command to every other replica, a heartbeat to every
/// other replica each 150 ms, and an answer to each of these.
pub const fn textbook(commands: u64, span: Micros, replicas: u64) -> u64 {
    2 * replicas.saturating_sub(1) * (commands + span.0 / TEXTBOOK_HEARTBEAT_US)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The parents in every tree over `others` nodes below a leader (place 0): the parent of node i
    /// is one of the nodes before it.
    fn trees(others: usize) -> Vec<Vec<usize>> {
        (1..=others).fold(vec![vec![]], |trees, node| {
            let longer = |tree: Vec<usize>| {
                (0..node).map(move |parent| [tree.clone(), vec![parent]].concat())
            };
            trees.into_iter().flat_map(longer).collect()
        })
    }

    #[test]
    fn no_tree_commits_a_batch_with_fewer_messages() {
        for others in 1..=7_usize {
            for delays in 2..=others as u64 + 2 {
                let least = trees(others)
                    .into_iter()
                    .filter_map(|parents| {
                        let mut depth = vec![0];
                        for parent in &parents {
                            depth.push(depth[*parent] + 1);
                        }
                        let leaves = (1..=others).filter(|node| !parents.contains(node)).count();
                        let deepest = *depth.iter().max().unwrap();
                        (deepest < delays).then_some((others + leaves) as u64)
                    })
                    .min();
                assert_eq!(Some(messages_per_batch(others as u64, delays)), least, "{delays}");
            }
        }
        assert_eq!(messages_per_batch(2, 0), 4);
    }

    /// The numbers of batches at each moment, at most two, for a time line of that many moments.
    fn placements(moments: usize) -> impl Iterator<Item = Vec<u64>> {
        (0..3_u64.pow(moments as u32)).map(move |code| {
            (0..moments).map(|moment| code / 3_u64.pow(moment as u32) % 3).collect()
        })
    }

    /// Whether each arrival finds room in a batch within `wait` of it. Each takes the first such
    /// batch.
    fn serves(placement: &[u64], arrivals: &[Micros], wait: Micros, most: u64) -> bool {
        let mut room: Vec<u64> = placement.iter().map(|batches| batches * most).collect();
        arrivals.iter().all(|arrival| {
            let until = (arrival.0 + wait.0).min(room.len() as u64 - 1);
            let found = (arrival.0..=until).find(|moment| room[*moment as usize] > 0);
            found.map(|moment| room[moment as usize] -= 1).is_some()
        })
    }

    const MOMENTS: u64 = 8;

    fn arrivals() -> impl Strategy<Value = Vec<Micros>> {
        proptest::collection::vec((0..MOMENTS).prop_map(Micros), 0..7).prop_map(|mut arrivals| {
            arrivals.sort_unstable();
            arrivals
        })
    }

    fn waits(arrivals: &[Micros], wait: Micros) -> Vec<Wait> {
        arrivals.iter().map(|from| Wait { from: *from, until: *from + wait }).collect()
    }

    /// What a placement costs: f + 1 for each batch, and a heartbeat in each window without one.
    fn cost(placement: &[u64], demand: &Demand) -> u64 {
        let mut messages = placement.iter().sum::<u64>() * (demand.others_needed + 1);
        for span in demand.leaderships {
            let moments = &placement[span.from.0 as usize..span.to.0 as usize];
            let windows = moments.chunks_exact(demand.detection.0 as usize);
            let idle = windows.filter(|window| window.iter().all(|batches| *batches == 0));
            messages += idle.count() as u64 * span.idle_messages(demand.others_needed);
        }
        messages
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]

        #[test]
        fn no_placement_needs_fewer_batches_than_the_greedy_rule(
            arrivals in arrivals(), wait in 0..4_u64, most in 3..8_u64,
        ) {
            let wait = Micros(wait);
            let least = placements(MOMENTS as usize)
                .filter(|placement| serves(placement, &arrivals, wait, most))
                .map(|placement| placement.iter().sum::<u64>())
                .min();
            prop_assert_eq!(Some(fewest_batches(&waits(&arrivals, wait), Some(most))), least);
        }

        #[test]
        fn no_placement_costs_less_than_the_floor(
            arrivals in arrivals(),
            wait in 0..4_u64,
            replicas in 3..8_u64,
            detection in 2..6_u64,
            dead in 0..3_u64,
            cut in 0..MOMENTS,
        ) {
            let leaderships = [
                LedSpan { from: Micros(0), to: Micros(cut), listeners: replicas - 1 },
                LedSpan { from: Micros(cut), to: Micros(MOMENTS), listeners: replicas - 1 - dead },
            ];
            let (f, wait) = (others_needed(replicas), Micros(wait));
            let waits = waits(&arrivals, wait);
            let demand = Demand {
                others_needed: f,
                leaderships: &leaderships,
                detection: Micros(detection),
                load: Load::Open(&waits),
            };
            let least = placements(MOMENTS as usize)
                .filter(|placement| serves(placement, &arrivals, wait, MOMENTS))
                .map(|placement| cost(&placement, &demand))
                .min()
                .unwrap();
            let floor = fewest_messages(&demand);
            prop_assert!(floor <= least, "floor {floor}, a placement costs {least}");

            let whole = [LedSpan { to: Micros(MOMENTS), ..leaderships[0] }];
            let as_a_whole = (f + 1) * fewest_batches(&waits, None).max(MOMENTS / detection);
            let of_the_whole = fewest_messages(&Demand { leaderships: &whole, ..demand });
            prop_assert!(of_the_whole >= as_a_whole, "{of_the_whole} below {as_a_whole}");
        }
    }

    /// The floor of five replicas in three detection times of a second.
    fn floor_of(load: Load) -> u64 {
        let leaderships = &[LedSpan { from: Micros(0), to: Micros::from_seconds(3), listeners: 4 }];
        let detection = Micros::from_seconds(1);
        fewest_messages(&Demand { others_needed: 2, leaderships, detection, load })
    }

    /// Where every put's whole wait lies in one window, the floor is reached exactly.
    #[test]
    fn the_floor_is_what_a_clairvoyant_pays() {
        let floor = |tenths: &[u64], wait_ms| {
            let arrivals = Vec::from_iter(tenths.iter().map(|at| Micros::from_millis(at * 100)));
            floor_of(Load::Open(&waits(&arrivals, Micros::from_millis(wait_ms))))
        };
        assert_eq!(floor(&[], 0), 3 * 3, "heartbeats only");
        assert_eq!(floor(&[1], 0), 3 * 3, "a batch is a heartbeat");
        assert_eq!(floor(&[1, 2, 3], 0), (3 + 2) * 3);
        assert_eq!(floor(&[1, 2, 3], 100), (2 + 2) * 3);
        assert_eq!(floor(&[1, 2, 3], 200), 3 * 3);
        assert_eq!(floor(&[1; 1_000], 0), 3 * 3, "a clump is one batch");
        assert_eq!(floor(&[1, 8], 200), 3 * 3, "the second may wait for the next window");
        assert_eq!(floor(&[31, 32, 33, 34, 35], 0), 5 * 3, "batches outside of windows count");
    }

    #[test]
    fn a_batch_can_serve_all_closed_loop_clients() {
        assert_eq!(floor_of(Load::Closed { puts: 100, clients: 1 }), 100 * 3);
        assert_eq!(floor_of(Load::Closed { puts: 100, clients: 16 }), 7 * 3);
        assert_eq!(floor_of(Load::Closed { puts: 100, clients: 100 }), 3 * 3, "heartbeats only");
    }

    #[test]
    fn the_effect_of_a_linger() {
        let arrivals = [0, 10, 20, 100, 100].map(Micros);
        let lingered = |linger, most| batches_by_linger(&waits(&arrivals, Micros(linger)), most);
        assert_eq!(lingered(0, 9), (4, 0.0));
        assert_eq!(lingered(10, 9), (3, (10.0 + 10.0 + 20.0) / 5.0));
        assert_eq!(lingered(20, 9), (2, (30.0 + 40.0) / 5.0));
        assert_eq!(lingered(20, 2), (3, (10.0 + 20.0) / 5.0));
        assert_eq!(batches_by_linger(&[], 9), (0, 0.0));
    }

    #[test]
    fn references() {
        assert_eq!((others_needed(4), others_needed(5)), (2, 2));
        assert_eq!(simulator_floor(500, 5, 0.2, 0.5), 1000.0);
        assert_eq!(textbook(10, Micros::from_seconds(3), 5), 8 * 10 + 8 * 20);
    }
}
