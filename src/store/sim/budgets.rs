//! Checks that a cluster stays within its resource budget under a changing load, and that the
//! budget controller neither oscillates nor causes an election (rule R85).

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::control::{
    Budget, BudgetDecision, BudgetEvent, BudgetSetting, Goals, LimitCompliance, Resource,
};
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::workload::put;

/// One run in this many has a resource budget. Such runs are rare because their load test takes
/// longer than a whole ordinary run.
const SEED_INTERVAL: u64 = 100;
/// The time that the controller gets to adapt after the load changes. Resource usage is then
/// measured for the same time.
const SETTLING_TIME: Micros = Micros::from_seconds(30);
/// The measured resource usage may exceed its limit by this factor.
const TOLERANCE_FACTOR: f64 = 1.1;

const fn has_budget(seed: u64) -> bool {
    seed % SEED_INTERVAL == 2
}

/// The resource budget that applies while a run injects faults. Even that phase's few requests
/// exceed the smaller budgets.
pub fn for_faults(seed: u64) -> Budget {
    if !has_budget(seed) {
        return Budget::default();
    }
    let mut random = RandomStream::new(seed, "budget", 0);
    let messages_per_second = random.pick(&[5, 30, 1_000]).copied();
    let syncs_per_second = random.pick(&[2, 20]).copied();
    Budget { messages_per_second, syncs_per_second, bytes_per_day: None }
}

/// How writes arrive.
#[derive(Clone, Copy, Debug)]
pub enum Writers {
    /// This many writes per second, at random times.
    Independent(u64),
    /// This many writes per second, but only during 2 s of every 7.5 s. One measurement covers four
    /// such bursts.
    Bursts(u64),
    /// This many clients, which each write again when they have their answer.
    Serial(usize),
}

/// What a cluster has done under one load, after it has settled.
#[derive(Debug)]
pub struct Settled {
    /// The measured usage of each [`Resource`].
    pub spent: [f64; 3],
    /// The gaps between batches that the controller chose during the measurement.
    pub gaps_us: Vec<u64>,
}

/// The setup of a cluster with the default goals and this `budget`.
pub fn setup(members: u64, budget: Budget) -> Setup {
    let mut settings = Settings::for_goals(Goals::FAILOVER, Micros(0));
    settings.goals.budget = budget;
    Setup { page_bytes: 512, ..Setup::calm(members, settings) }
}

impl Cluster {
    /// A cluster that has a leader, and may run for any time.
    pub fn for_load(seed: u64, setup: Setup) -> Cluster {
        let mut cluster = Cluster::new(seed, setup);
        cluster.max_events = u64::MAX;
        cluster.run_for(Micros::from_seconds(15));
        cluster
    }

    /// Lets `writers` write at `host` for this `span`.
    pub fn write_for(&mut self, host: usize, writers: Writers, span: Micros) {
        let until = self.now + span;
        while self.now < until {
            let left = until.since(self.now);
            match writers {
                Writers::Independent(0) => self.run_for(left),
                Writers::Bursts(_) if self.now.0 % 7_500_000 >= 2_000_000 => {
                    self.run_for(Micros::from_millis(10));
                }
                Writers::Independent(rate) | Writers::Bursts(rate) => {
                    // Draw arrivals by giving each tenth of a millisecond the same chance. That
                    // needs only integers, so it is the same on every platform.
                    let ticks = (1..).find(|_| self.random.below(10_000) < rate);
                    self.ask(host, put());
                    self.run_for(Micros(100 * ticks.unwrap_or(1)));
                }
                Writers::Serial(clients) => {
                    (self.process(host).pending_calls.len()..clients)
                        .for_each(|_| self.ask(host, put()));
                    self.run_for(Micros(500));
                }
            }
        }
    }

    /// Lets the controller settle on `writers`, and measures the time after that.
    pub fn settle_on(&mut self, host: usize, writers: Writers) -> Settled {
        self.write_for(host, writers, SETTLING_TIME);
        let written = |it: &mut Cluster| {
            Vec::from_iter(it.running().into_iter().map(|host| it.process(host).log_bytes))
        };
        let before = written(self);
        let known_news = self.budget_events.len();
        self.counts.clear();
        self.latency_stats = Default::default();
        self.write_for(host, writers, SETTLING_TIME);
        let bytes = written(self).into_iter().zip(before).map(|(now, then)| now - then).max();
        let counts = [self.count_of("messages"), self.count_of("syncs"), bytes.unwrap_or(0)];
        let rate =
            |it: Resource| counts[it as usize] as f64 / SETTLING_TIME.as_seconds() * it.seconds();
        let gaps = self.budget_events[known_news..].iter().filter_map(|news| match news {
            BudgetEvent::Decision(BudgetDecision {
                choice: BudgetSetting::Batches { gap_us, .. },
                measured_saving: None,
                ..
            }) => Some(*gap_us),
            _ => None,
        });
        Settled { spent: Resource::ALL.map(rate), gaps_us: gaps.collect() }
    }

    /// The leader's report on how well the cluster complies with the first limit of its budget.
    pub fn first_limit_compliance(&self) -> LimitCompliance {
        let controller = self.leader().and_then(|leader| self.node(leader).budget_controller());
        controller.and_then(|it| it.compliance().next()).expect("a leader has a budget")
    }

    fn check_budget(&mut self, host: usize, writers: Writers) {
        let settled = self.settle_on(host, writers);
        let balance = self.first_limit_compliance();
        let facts = format!("{writers:?} give {settled:?} and {balance:?}");
        let spent = settled.spent[balance.resource as usize];
        let limit = balance.shortfall.map_or(balance.allowed, |it| it.smallest);
        assert!(spent <= TOLERANCE_FACTOR * limit, "a budget is exceeded without a word: {facts}");
        assert!(self.latency_stats.longest <= Goals::LATENCY, "a write misses its goal: {facts}");
        // Random arrivals can cause one correction and its reversal. An oscillating controller
        // would reverse more often.
        let turns = settled.gaps_us.windows(3).filter(|it| (it[0] < it[1]) != (it[1] < it[2]));
        assert!(turns.count() <= 1, "the controller swings: {facts}");
    }
}

/// Ends a run that has a budget with a new, healthy cluster under three loads.
pub fn check(cluster: &mut Cluster, seed: u64) {
    if !has_budget(seed) {
        return;
    }
    let mut random = RandomStream::new(seed, "loads", 0);
    let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
    let members = pick(&[1, 3, 3, 5]);
    let batches = pick(&[5, 25, 40, 70]);
    let mut budget = Budget::default();
    match pick(&[0, 1, 2]) {
        0 => budget.messages_per_second = Some(batches * (members + 1)),
        1 => budget.syncs_per_second = Some(batches * members.div_ceil(2)),
        _ => budget.bytes_per_day = Some(batches * 100_000_000),
    }
    let mut setup = setup(members, budget);
    setup.set_delays(Micros(pick(&[300, 2_000, 10_000])), Micros(pick(&[2_000, 8_000])));
    let old = std::mem::replace(cluster, Cluster::for_load(seed, setup));
    cluster.event_log = old.event_log.map(|story| story + "A new cluster has a budget.\n");
    let leaders = cluster.judge.leaders.len();
    for _ in 0..3 {
        let writers = match pick(&[0, 0, 0, 1, 2]) {
            0 => Writers::Independent(pick(&[0, 10, 30, 60, 150])),
            1 => Writers::Bursts(pick(&[60, 300])),
            _ => Writers::Serial(pick(&[1, 2, 4]) as usize),
        };
        cluster.check_budget((pick(&[0, 1, 2]) % members) as usize, writers);
    }
    assert_eq!(cluster.judge.leaders.len(), leaders, "a budget causes an election");
    cluster.counts = old.counts;
    cluster.count("budgets kept");
}
