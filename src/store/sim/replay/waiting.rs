//! Finds the clients that wait for their answers, from the times of requests and answers.
//!
//! A connection is no client. Many clients can share one, and etcd's Go client takes turns at all
//! members. So this tries several groups of requests. If `n` waiting clients have sent a group,
//! each request follows the answer that was the `n`th last one, after a pause that varies little.
//! Independent requests, even evenly spaced ones, follow the earlier *requests* more closely than
//! the answers.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::Exchange;
use laconic_raft::Micros;
use laconic_util::percentile::of_unsorted;

use super::load::{Arrival, Load, Pause, WaitingClient};

/// The most clients in one group, and the fewest pauses from which each of them is recognised.
const MAX_CLIENTS: usize = 256;
const MIN_PAUSES: usize = 10;
/// Answers explain the next requests if the spread of the pauses after them is at most this share
/// of the spread after the requests.
const CLEARLY_NARROWER: f64 = 0.8;
/// The share of a group's requests that may come while all its clients wait.
const MAX_STRAY_SHARE: f64 = 0.1;
/// A group wins against a smaller one only if its pauses vary less by this factor. Otherwise equal
/// clients of different members would be mixed up.
const LARGER_GROUP_PENALTY: f64 = 1.3;
/// Among other requests, a waiting client is recognised if its pauses are within this time of each
/// other, and not longer than the next constant.
const PAUSE_PRECISION: Micros = Micros(500);
const LONGEST_HIDDEN_PAUSE: Micros = Micros::from_millis(250);

/// An observed request, or several that one client has sent without waiting in between.
#[derive(Clone, Debug)]
struct Round {
    /// The requests' places in the sample.
    places: Vec<usize>,
    first_at: Micros,
    last_at: Micros,
    answered_at: Micros,
}

/// What a group's requests are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    /// All requests of their senders, as far as is known.
    Whole,
    /// Every third request, say, of senders that take turns at the members. Even independent ones
    /// then hardly overlap.
    InTurns,
}

/// The clients that explain a group of requests.
struct Explanation {
    rounds: Vec<Round>,
    clients: usize,
    /// By how many microseconds a pause differs from the usual one, on average.
    error: f64,
}

fn difference(later: Micros, earlier: Micros) -> i64 {
    later.0 as i64 - earlier.0 as i64
}

/// The median of `times`, and the distance between their quartiles.
fn median_and_spread(times: &mut [i64]) -> (f64, f64) {
    let [low, median, high] = [0.25, 0.5, 0.75].map(|it| of_unsorted(times, it).unwrap_or(0));
    (median as f64, (high - low) as f64)
}

/// Whether `requests` have had far fewer `overlaps` than independent ones would have. `gaps` has
/// the times between them.
fn hardly_overlap(requests: &[Round], gaps: &mut [i64], overlaps: usize) -> bool {
    // A client can be busy in only a part of the period, so the mean gap can be too long.
    let upper_quartile = of_unsorted(gaps, 0.75).unwrap_or(0);
    let gap = upper_quartile.min(gaps.iter().sum::<i64>() / gaps.len() as i64).max(1) as f64;

    let chances = requests.iter().map(|it| it.answered_at.since(it.last_at).0 as f64 / gap);
    let by_chance: f64 = chances.map(|chance| chance.min(1.0)).sum();
    by_chance >= MIN_PAUSES as f64 && overlaps as f64 <= by_chance / 5.0
}

/// The error with which this many `clients` explain `rounds`; `None` if they do not. `answers` has
/// the times of the rounds' answers, in ascending order.
fn error_of(
    rounds: &[Round],
    answers: &[Micros],
    clients: usize,
    coverage: Coverage,
) -> Option<f64> {
    let later = || rounds[clients..].iter().map(|round| round.first_at);
    let mut pauses = Vec::from_iter(later().zip(answers).map(|(at, it)| difference(at, *it)));
    let strays = pauses.iter().filter(|pause| **pause < 0).count();
    if strays as f64 > MAX_STRAY_SHARE * pauses.len() as f64 {
        return None;
    }

    let mut gaps = Vec::from_iter(later().zip(rounds).map(|(at, it)| difference(at, it.last_at)));
    let (pause, pause_spread) = median_and_spread(&mut pauses);
    let (gap, gap_spread) = median_and_spread(&mut gaps);
    // Between random arrivals, the spread is more than twice this.
    let is_regular = gap_spread < gap / 2.0 / (clients as f64).sqrt();
    let is_narrower = pause_spread <= gap_spread;

    // Any requests fall into batches between their silences, but those then vary much.
    let is_single = rounds.iter().all(|round| round.places.len() == 1);
    if !is_single && pause_spread > pause / 2.0 {
        return None;
    }

    // If the latency hardly varies, both spreads are about equal, and other evidence must decide.
    let has_other_evidence = if coverage == Coverage::InTurns {
        false
    } else if clients == 1 {
        is_single && hardly_overlap(rounds, &mut gaps, strays) && (is_narrower || !is_regular)
    } else {
        is_narrower && is_regular && pause < gap / 3.0
    };

    let errors = pauses.iter().map(|it| (*it as f64 - pause).abs().min(gap));
    let is_explained = pause_spread < CLEARLY_NARROWER * gap_spread || has_other_evidence;
    is_explained.then(|| errors.sum::<f64>() / pauses.len() as f64)
}

/// The best explanation of `rounds` with at most this many clients.
fn explain(rounds: Vec<Round>, most: usize, coverage: Coverage) -> Option<Explanation> {
    let mut answers = Vec::from_iter(rounds.iter().map(|round| round.answered_at));
    answers.sort_unstable();

    let counts = 1..=most.min(rounds.len() / (MIN_PAUSES + 1));
    let errors =
        counts.filter_map(|count| Some((count, error_of(&rounds, &answers, count, coverage)?)));
    let (clients, error) = errors.min_by(|one, other| one.1.total_cmp(&other.1))?;
    Some(Explanation { rounds, clients, error })
}

/// Joins the requests between the long silences of a group, as a client sends them that waits for
/// a whole batch.
fn batches(requests: &[Round]) -> Vec<Round> {
    let joined = |shortest_silence: Micros| {
        let mut rounds = Vec::<Round>::new();
        for next in requests {
            match rounds.last_mut() {
                Some(round) if next.first_at < round.answered_at + shortest_silence => {
                    round.places.extend(&next.places);
                    round.last_at = next.last_at;
                    round.answered_at = round.answered_at.max(next.answered_at);
                }
                _ => rounds.push(next.clone()),
            }
        }
        rounds
    };

    // The typical silence is that of a typical silent moment, because short ones can be many.
    let busy = joined(Micros(0));
    let silences = busy.windows(2).map(|it| it[1].first_at.since(it[0].answered_at).0);
    let (sum, squares) = silences.fold((0.0, 0.0), |(sum, squares), silence| {
        (sum + silence as f64, squares + (silence as f64).powi(2))
    });
    joined(Micros((squares / sum / 3.0) as u64))
}

/// The requests that are linked by the group's most frequent pause, if that stands out. They are
/// those of waiting clients that share their connection with independent ones.
fn linked(requests: &[Round]) -> Vec<Round> {
    let after = |from: Micros, until: Micros| {
        let place = |time| requests.partition_point(|it| it.first_at < time);
        place(from)..place(until)
    };

    let mut counts = vec![0; (LONGEST_HIDDEN_PAUSE.0 / PAUSE_PRECISION.0) as usize];
    for Round { answered_at, .. } in requests {
        for next in &requests[after(*answered_at, *answered_at + LONGEST_HIDDEN_PAUSE)] {
            counts[(next.first_at.since(*answered_at).0 / PAUSE_PRECISION.0) as usize] += 1;
        }
    }
    let by_chance = 2 * counts.iter().sum::<usize>() / counts.len();
    let peaks = (0..).zip(counts.windows(2)).map(|(place, pair)| (place, pair[0] + pair[1]));
    let (place, peak) = peaks.max_by_key(|(_, count)| *count).expect("there are pauses");
    if peak < 4 * by_chance + requests.len() / 10 {
        return Vec::new();
    }

    let mut is_linked = vec![false; requests.len()];
    for (own, request) in requests.iter().enumerate() {
        let from = request.answered_at + Micros(place * PAUSE_PRECISION.0);
        for next in after(from, from + PAUSE_PRECISION + PAUSE_PRECISION) {
            (is_linked[own], is_linked[next]) = (true, true);
        }
    }
    requests.iter().zip(is_linked).filter(|(_, it)| *it).map(|(it, _)| it.clone()).collect()
}

/// Whether the requests at these `places` go to several members in turn.
fn takes_turns(sample: &[(Arrival, Exchange)], places: &[usize]) -> bool {
    let members = Vec::from_iter(places.iter().map(|place| sample[*place].0.member));
    let count = BTreeSet::from_iter(&members).len();
    let repeats = members.iter().zip(&members[count..]).filter(|(one, other)| one == other);
    count > 1 && 5 * repeats.count() > 4 * members.len()
}

/// The best explanation of the requests at these `places`.
fn explain_group(
    sample: &[(Arrival, Exchange)],
    places: &[usize],
    coverage: Coverage,
) -> Option<Explanation> {
    let requests = Vec::from_iter(places.iter().map(|&place| {
        let (Arrival { at, .. }, exchange) = sample[place];
        Round { places: vec![place], first_at: at, last_at: at, answered_at: at + exchange.took() }
    }));
    explain(requests.clone(), MAX_CLIENTS, coverage)
        .or_else(|| explain(batches(&requests), 1, coverage))
        .or_else(|| explain(linked(&requests), MAX_CLIENTS, coverage))
}

/// The explanations of all groups that have one, the best first.
fn explanations(sample: &[(Arrival, Exchange)]) -> Vec<Explanation> {
    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for (place, (arrival, exchange)) in sample.iter().enumerate() {
        let (client, prefix) = (Some(exchange.client), Some(exchange.prefix));
        let connection = Some((arrival.member, exchange.connection));
        for (client, connection) in [(None, None), (client, None), (client, connection)] {
            for prefix in [None, prefix] {
                groups.entry((connection, client, prefix)).or_default().push(place);
            }
        }
    }
    groups.retain(|_, places| places.len() > MIN_PAUSES);
    let in_turns = groups.values().filter(|places| takes_turns(sample, places));
    let in_turns = BTreeSet::from_iter(in_turns.flatten());

    // The groups of a connection come last. So they remain if another group has the same requests.
    let distinct = groups.iter().map(|((connection, ..), places)| (places, connection));
    let mut found = Vec::new();
    for (places, connection) in BTreeMap::from_iter(distinct) {
        let mut members = places.iter().map(|place| sample[*place].0.member);
        let has_one_member = members.all(|member| member == sample[places[0]].0.member);
        let is_in_turns =
            2 * places.iter().filter(|it| in_turns.contains(it)).count() > places.len();
        let coverage =
            if has_one_member && is_in_turns { Coverage::InTurns } else { Coverage::Whole };

        let penalty = if connection.is_some() { 1.0 } else { LARGER_GROUP_PENALTY };
        let explanation = explain_group(sample, places, coverage);
        found.extend(explanation.map(|it| Explanation { error: it.error * penalty, ..it }));
    }
    found.sort_by(|one, other| one.error.total_cmp(&other.error));
    found
}

/// Gives each round to the client that has been free for the longest time. A round that finds no
/// free client is left out.
fn deal(rounds: &[Round], clients: usize) -> Vec<Vec<&Round>> {
    let mut hands = vec![Vec::<&Round>::new(); clients];
    let free_at = |hand: &Vec<&Round>| hand.last().map_or(Micros(0), |round| round.answered_at);
    for round in rounds {
        let hand = hands.iter_mut().min_by_key(|hand| free_at(hand)).expect("there is a client");
        if free_at(hand) <= round.first_at {
            hand.push(round);
        }
    }
    hands.retain(|hand| !hand.is_empty());
    hands
}

/// The client that has sent these `rounds`, in a period of the length `span`.
fn client(rounds: &[&Round], sample: &[(Arrival, Exchange)], span: Micros) -> WaitingClient {
    let (first, last) = (rounds[0], rounds[rounds.len() - 1]);
    let first_pause = (span + first.first_at).since(last.answered_at);
    let later_pauses = rounds.windows(2).map(|pair| pair[1].first_at.since(pair[0].answered_at));

    let mut steps = Vec::new();
    for (round, pause) in rounds.iter().zip([first_pause].into_iter().chain(later_pauses)) {
        let arrivals = Vec::from_iter(round.places.iter().map(|place| sample[*place].0));
        steps.push((Pause::AfterAnswers(pause), arrivals[0]));
        let gap = |pair: &[Arrival]| (Pause::AfterRequest(pair[1].at.since(pair[0].at)), pair[1]);
        steps.extend(arrivals.windows(2).map(gap));
    }
    WaitingClient { steps, first: (0, first.first_at) }
}

impl Load {
    /// The load that has made this `sample`, which is in the order of its arrivals.
    pub fn of_sample(sample: &[(Arrival, Exchange)], span: Micros) -> Load {
        let mut is_taken = vec![false; sample.len()];
        let mut clients = Vec::new();
        for Explanation { mut rounds, clients: count, .. } in explanations(sample) {
            let all = rounds.len();
            rounds.retain(|round| round.places.iter().all(|place| !is_taken[*place]));
            if 2 * rounds.len() <= all {
                continue;
            }

            for hand in deal(&rounds, count) {
                hand.iter().flat_map(|round| &round.places).for_each(|it| is_taken[*it] = true);
                clients.push(client(&hand, sample, span));
            }
        }

        let others = sample.iter().zip(is_taken).filter(|(_, is_taken)| !is_taken);
        let arrivals = others.map(|((arrival, _), _)| *arrival).collect();
        Load { clients, ..Load::independent(arrivals, span) }
    }
}
