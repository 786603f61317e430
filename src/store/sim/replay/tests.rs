//! Recognises clients in made-up samples, and replays them.

use laconic_campaign::random_stream::RandomStream;
use laconic_history::counts::{Exchange, Histogram};
use laconic_mvcc::control::{Budget, Goals, Obstacle};

use super::*;

const SPAN: Micros = Micros::from_seconds(6);

const fn ms(millis: u64) -> Micros {
    Micros::from_millis(millis)
}

const fn write_of(bytes: u64) -> Request {
    Request::Write { bytes, watchers: MemberSet::EMPTY }
}

/// The requests that three members see. A request takes 3 to 4 ms, and 2 ms more at a follower.
struct Sample {
    requests: Vec<(Arrival, Exchange)>,
    random: RandomStream,
    /// The prefix of the next requests.
    prefix: u32,
}

impl Sample {
    fn new(seed: u64) -> Sample {
        Sample { requests: Vec::new(), random: RandomStream::new(seed, "sample", 0), prefix: 0 }
    }

    fn jittered(&mut self, time: Micros) -> Micros {
        time + Micros(self.random.below(200))
    }

    /// A time without memory, with this `mean`.
    fn random_time(&mut self, mean: Micros) -> Micros {
        let ticks = (1..).find(|_| self.random.below(mean.0 / 10) == 0);
        Micros(10 * ticks.unwrap())
    }

    /// Adds a request, and returns the time of its answer.
    fn add(&mut self, at: Micros, member: usize) -> Micros {
        let took_us = 3_000 + 2_000 * u32::from(member > 0) + self.random.below(1_000) as u32;
        let exchange = Exchange { took_us, prefix: self.prefix, ..Exchange::default() };
        self.requests.push((Arrival { at, member, request: write_of(100) }, exchange));
        at + exchange.took()
    }

    /// Adds a client that takes turns at `members`. It sends `count` requests at once, and the next
    /// ones at the time that `next` returns for the last request and the last answer.
    fn client(
        mut self,
        members: &[usize],
        count: u64,
        next: impl Fn(&mut Sample, Micros, Micros) -> Micros,
    ) -> Sample {
        let mut at = Micros(self.random.below(20_000));
        for member in members.iter().cycle() {
            let answers = (0..count).map(|place| self.add(at + Micros(100 * place), *member));
            let answered_at = answers.max().unwrap();
            at = next(&mut self, at, answered_at);
            if at + ms(20) > SPAN {
                break;
            }
        }
        self
    }

    fn waiting(self, members: &[usize], count: u64, pause: Micros) -> Sample {
        self.client(members, count, |it, _, answered_at| answered_at + it.jittered(pause))
    }

    fn at_random(self, members: &[usize], count: u64, gap: Micros) -> Sample {
        self.client(members, count, |it, sent_at, _| sent_at + it.random_time(gap))
    }

    fn evenly(self, members: &[usize], count: u64, gap: Micros) -> Sample {
        self.client(members, count, |it, sent_at, _| sent_at + it.jittered(gap))
    }

    fn load(mut self) -> Load {
        self.requests.sort_by_key(|(arrival, _)| arrival.at);
        Load::of_sample(&self.requests, SPAN)
    }
}

#[test]
fn clients_that_wait_are_found_however_they_use_connections() {
    let all = &[0, 1, 2];
    for seed in 0..3 {
        let new = || Sample::new(seed);
        let thinks = |it: &mut Sample, _, answered_at| answered_at + it.random_time(ms(20));
        let other_prefix = Sample { prefix: 1, ..new().at_random(all, 1, ms(20)) };
        let cases = [
            (
                "one at each member",
                3,
                all.iter().fold(new(), |it, at| it.waiting(&[*at], 1, ms(20))),
            ),
            ("one in turn at all members", 1, new().waiting(all, 1, ms(1))),
            (
                "a pool on one connection",
                5,
                (0..5).fold(new(), |it, _| it.waiting(&[1], 1, ms(40))),
            ),
            ("one with random pauses", 1, new().client(&[1], 1, thinks)),
            ("one that waits for batches", 1, new().waiting(&[1], 8, ms(50))),
            ("one beside others' prefix", 1, other_prefix.waiting(all, 1, ms(5))),
            ("one among others", 1, new().at_random(&[1], 1, ms(40)).waiting(&[1], 1, ms(20))),
        ];
        for (name, clients, sample) in cases {
            let count = sample.requests.len();
            let load = sample.load();
            assert_eq!((load.clients.len(), load.requests().count()), (clients, count), "{name}");
            assert!(2 * load.waiting_requests().count() > count, "{name}");
        }
    }
}

#[test]
fn independent_requests_are_not_taken_for_those_of_waiting_clients() {
    let all = &[0, 1, 2];
    for seed in 0..3 {
        let new = || Sample::new(seed);
        for (name, sample) in [
            ("rare", new().at_random(all, 1, ms(100))),
            ("steady", new().at_random(all, 1, ms(12))),
            ("frequent", new().at_random(all, 1, ms(3))),
            ("bursts", new().at_random(all, 20, ms(200))),
            ("evenly spaced", new().evenly(&[0], 1, ms(10))),
            ("evenly spaced and overlapping", new().evenly(&[1], 1, ms(2))),
            ("evenly spaced bursts", new().evenly(&[1], 8, ms(50))),
        ] {
            assert_eq!(sample.load().clients.len(), 0, "{name}");
        }
    }
}

#[test]
fn more_load_has_more_bursts_and_more_clients() {
    let load = Sample::new(1).at_random(&[0], 20, ms(200)).waiting(&[1], 1, ms(20)).load();
    let rate = |load: &Load| load.arrivals.len() as f64 / load.span.as_seconds();
    let steps_of_bursts = |load: &Load| {
        load.arrivals.windows(2).filter(|it| it[1].at == it[0].at + Micros(100)).count()
    };

    for (factor, clients) in [(0.25, 1), (1.5, 2), (3.0, 3)] {
        let more = load.multiplied(factor);
        assert_eq!(more.clients.len(), clients);
        assert!((rate(&more) / rate(&load) / factor - 1.0).abs() < 0.01);
        assert!(10 * steps_of_bursts(&more) >= 8 * steps_of_bursts(&load), "{factor}");
    }
}

#[test]
fn the_writes_of_a_burst_are_sent_at_once() {
    let bytes = |count| Sample::new(1).at_random(&[0], count, ms(200)).load().bytes_at_once();
    assert_eq!([bytes(1), bytes(20)], [100, 2_000]);
}

#[test]
fn a_disk_takes_longer_for_more_bytes() {
    let times = |time| {
        let mut times = Histogram::default();
        (0..9).for_each(|_| times.add(time));
        times
    };
    assert!(MeasuredDisk::of_sizes(&[(512, times(ms(1))), (1_024, times(ms(2)))].into()).is_none());

    let disk = MeasuredDisk::of_sizes(&[(512, times(ms(1))), (1 << 20, times(ms(9)))].into());
    let time = disk.unwrap().draw(1_600_000, &mut RandomStream::new(0, "disk", 0));
    assert!((ms(16)..ms(19)).contains(&time), "{time}");
}

/// Three members with syncs of 1 ms, which are this far apart.
fn replay(load: Load, round_trip: Micros) -> Replay {
    let disk = MeasuredDisk::of_syncs(LatencyDistribution::exactly(ms(1)));
    let link =
        MeasuredLink { round_trips: LatencyDistribution::exactly(round_trip), bandwidth: None };
    Replay {
        machines: vec![Machine { name: "m".into(), disk }; 3],
        links: [(0, 1), (0, 2), (1, 2)].map(|pair| (pair, link.clone())).into(),
        leader: 0,
        settings: Settings::for_goals(Goals::FAILOVER, Micros(0)),
        load,
        turn: Replay::SHORTEST_TURN,
        link_tick: Micros(0),
    }
}

fn rate(result: &ReplayResult, count: u64) -> f64 {
    count as f64 / result.length.as_seconds()
}

#[test]
#[ignore = "slow"]
fn slow_a_waiting_client_slows_down_with_its_cluster() {
    // Its cycle is a round trip, a sync and its pause, and for a batch a second sync.
    for (count, cycle_ms) in [(1, 61.0), (8, 62.0)] {
        let load = Sample::new(1).waiting(&[0], count, ms(20)).load();
        let result = replay(load, ms(40)).run().unwrap();
        let expected = count as f64 * 1e3 / cycle_ms;
        assert!((rate(&result, result.waiting_requests) / expected - 1.0).abs() < 0.04, "{count}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_large_values_fill_appends_and_links() {
    let with = |bytes, bandwidth: &str| {
        let arrival =
            |place: u64| Arrival { at: ms(20 * place), member: 0, request: write_of(bytes) };
        let mut replay = replay(Load::independent((0..300).map(arrival).collect(), SPAN), ms(1));
        replay.links.values_mut().for_each(|link| link.bandwidth = bandwidth.parse().ok());
        replay.run().unwrap()
    };
    let [small, large, thin] = [with(100, ""), with(30_000, ""), with(30_000, "24Mbit")];

    // The follower outside the quorum cannot wait for many large entries, as no append holds them.
    assert!(rate(&large, large.messages) > 1.3 * rate(&small, small.messages));
    assert!((1.45e6..1.55e6).contains(&rate(&large, large.bytes[&(0, 1)])));
    let longer = thin.latencies[0].since(large.latencies[0]);
    assert!((ms(9)..ms(11)).contains(&longer), "30 kB take 10 ms at 24 Mbit/s, not {longer}");
}

fn with_syncs(mut replay: Replay, limit: u64) -> ReplayResult {
    replay.settings.goals.budget = Budget { syncs_per_second: Some(limit), ..Budget::default() };
    replay.run().unwrap()
}

#[test]
#[ignore = "slow"]
fn slow_a_replay_keeps_a_budget_however_short_its_sample_is() {
    let mut load = Sample::new(1).at_random(&[0], 1, ms(2)).load();
    load.span = ms(1_500);
    load.arrivals.retain(|arrival| arrival.at < ms(1_500));

    let result = with_syncs(replay(load, ms(1)), 100);
    assert!((85.0..110.0).contains(&rate(&result, result.syncs)), "{}", result.syncs);
}

#[test]
#[ignore = "slow"]
fn slow_r85_a_lone_client_never_waits_for_a_batch_even_if_it_takes_turns_at_the_members() {
    for round_trip in [ms(1), ms(20), ms(80)] {
        let mut free = replay(Sample::new(1).waiting(&[0, 1, 2], 1, ms(1)).load(), round_trip);
        // With quick disks, the next write is at the leader before the acknowledgement is.
        let disk = MeasuredDisk::of_syncs(LatencyDistribution::exactly(Micros(50)));
        free.machines.iter_mut().for_each(|machine| machine.disk = disk.clone());
        let mut waiting = free.clone();
        waiting.settings.goals.batch_wait = ms(30);
        let results = [free.run().unwrap(), waiting.run().unwrap(), with_syncs(free, 5)];

        let [free, waiting, limited] = results.each_ref().map(|it| rate(it, it.waiting_requests));
        assert!(waiting.min(limited) > 0.95 * free, "{round_trip}: {free}, {waiting}, {limited}");
        assert_eq!(results[2].compliance[0].shortfall.unwrap().obstacle, Obstacle::SerialWrites);
    }
}
