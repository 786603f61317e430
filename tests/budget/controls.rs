//! Each finding must fire on runs that have the flaw by construction, at three magnitudes on ten
//! seeds, and must not fire on runs without the flaw.

use laconic_budget::report::BudgetReport;
use laconic_campaign::test_seeds;
use laconic_model::limits::Limits;
use laconic_raft::tuning::{FanOut, HeartbeatAnswers, Reads};
use laconic_raft::{Member, Micros, Tuning};
use laconic_records::Fact;
use laconic_sim::scenario::{Event, EventKind, Scenario};
use rayon::prelude::*;

use crate::accounting::{records, report};
use crate::disks::with_disks;
use crate::{analysed, finding, is_found, scenario, seconds, tuning};

/// A run that a test does.
struct Case {
    scenario: Scenario,
    tuning: Tuning,
    precise: bool,
}

/// The profile `fast` on the scenario simple-2: direct sends, and everyone hears heartbeats.
fn plain() -> Case {
    Case { scenario: scenario("simple-2"), tuning: tuning("fast"), precise: false }
}

fn tuned(change: impl FnOnce(&mut Tuning)) -> Case {
    let mut case = plain();
    change(&mut case.tuning);
    case.tuning.check().unwrap();
    case
}

fn asked(change: impl FnOnce(&mut Scenario)) -> Case {
    let mut case = plain();
    change(&mut case.scenario);
    case.scenario.max_packets = 900_000;
    case
}

/// The runs on which a finding must fire, and those on which it must not.
struct Controls {
    flawed: Vec<Case>,
    sound: Vec<Case>,
}

impl Controls {
    fn new(flawed: [Case; 3], sound: Vec<Case>) -> Controls {
        Controls { flawed: flawed.into(), sound }
    }

    /// Keeps only the first run of each kind.
    fn first(mut self) -> Controls {
        self.flawed.truncate(1);
        self.sound.truncate(1);
        self
    }
}

/// Each name is that of a finding, and of the function that returns its controls. Each finding gets
/// a plain test with its first controls, and one slow test has all the controls.
macro_rules! test_controls {
    ($($name:ident),* $(,)?) => {
        mod first {
            $(#[test]
            fn $name() {
                super::assert_controls(stringify!($name), super::$name().first());
            })*
        }

        #[test]
        #[ignore = "slow"]
        fn slow_each_finding_fires_at_every_magnitude_and_on_no_sound_run() {
            $(assert_controls(stringify!($name), $name());)*
        }
    };
}

test_controls!(
    needless_heartbeats,
    frequent_heartbeats,
    surplus_answers,
    confirm_rounds,
    commit_messages,
    wide_fan_out,
    chain_instead,
    small_batches,
    short_linger,
    catch_up,
    early_resends,
    needed_resends,
    dead_letters,
    rejections,
    split_votes,
    disrupted_leaders,
    shared_syncs,
    waits_for_disks,
    budget_exceeded
);

fn assert_controls(name: &str, Controls { mut flawed, sound }: Controls) {
    // A finding is withheld if its change would go below the simulator's minimum, so remove that.
    for case in &mut flawed {
        case.scenario.tests.maximum_appends_batched_fraction = 1.0;
    }
    let count = test_seeds::count(10) as usize;
    let seeds = |cases: &[Case], check: &(dyn Fn(usize, u64, &BudgetReport) + Sync)| {
        (0..cases.len() * count).into_par_iter().for_each(|number| {
            let (place, seed) = (number / count, (number % count) as u64 + 1);
            let Case { scenario, tuning, precise } = &cases[place];
            check(place, seed, &analysed(scenario, tuning, *precise, seed).report);
        });
    };
    seeds(&flawed, &|magnitude, seed, report| {
        let (found, what) = (is_found(report, name), finding(report, name));
        assert!(found, "{name} is silent on magnitude {magnitude}, seed {seed}: {what:?}");
    });
    seeds(&sound, &|place, seed, report| {
        let what = finding(report, name);
        assert!(!is_found(report, name), "{name} fires on {place}, seed {seed}: {what:?}");
    });
}

fn needless_heartbeats() -> Controls {
    let always = |interval_us| {
        tuned(|tuning| {
            tuning.heartbeat_always = true;
            tuning.heartbeat_interval_us = interval_us;
        })
    };
    let flawed = [150_000, 250_000, 400_000].map(always);
    Controls::new(flawed, vec![plain()])
}

fn frequent_heartbeats() -> Controls {
    let flawed = [20_000, 50_000, 100_000]
        .map(|interval_us| tuned(|tuning| tuning.heartbeat_interval_us = interval_us));
    Controls::new(flawed, vec![plain()])
}

fn surplus_answers() -> Controls {
    let everyone = |interval_us| {
        tuned(|tuning| {
            tuning.heartbeat_answers = HeartbeatAnswers::Everyone;
            tuning.heartbeat_interval_us = interval_us;
        })
    };
    Controls::new([20_000, 50_000, 100_000].map(everyone), vec![plain()])
}

#[test]
fn all_answers_are_needed_where_the_members_of_a_quorum_take_turns() {
    let report = analysed(&scenario("simple-2"), &tuning("fast"), false, 1).report;
    let numbers: Vec<f64> =
        finding(&report, "surplus_answers").numbers.iter().map(|number| number.value).collect();
    assert!(numbers[0] >= 20.0 && numbers[1] <= numbers[0] / 10.0, "{numbers:?}");
}

fn confirm_rounds() -> Controls {
    let flawed = [0.2, 0.5, 0.8].map(|mix| {
        let mut case = tuned(|tuning| tuning.reads = Reads::Confirm);
        case.scenario.mix = mix;
        case
    });
    Controls::new(flawed, vec![plain()])
}

fn commit_messages() -> Controls {
    let flawed = [200, 500, 1_000].map(|requests| {
        let mut case = tuned(|tuning| tuning.eager_commit = true);
        case.scenario.requests = requests;
        case
    });
    Controls::new(flawed, vec![plain()])
}

fn wide_fan_out() -> Controls {
    let flawed = [3, 5, 9].map(|replicas| {
        let mut case = tuned(|tuning| tuning.fan_out = FanOut::Star);
        case.scenario.replicas = replicas;
        case
    });
    let chain = tuned(|tuning| tuning.fan_out = FanOut::Chain);
    Controls::new(flawed, vec![plain(), chain])
}

fn chain_instead() -> Controls {
    let flawed = [5, 7, 9].map(|replicas| asked(|scenario| scenario.replicas = replicas));
    let chain = tuned(|tuning| tuning.fan_out = FanOut::Chain);
    let three = asked(|scenario| scenario.replicas = 3);
    let lossy = asked(|scenario| scenario.drops = 0.1);
    Controls::new(flawed, vec![chain, three, lossy])
}

fn small_batches() -> Controls {
    let flawed = [1, 2, 4].map(|most| {
        let mut case = tuned(|tuning| tuning.batch_most_entries = most);
        // Many requests at each moment: the simulator sends all that is due together.
        case.scenario.pace = false;
        case.scenario.requests = 6_000;
        case.scenario.max_packets = 900_000;
        case
    });
    Controls::new(flawed, vec![plain()])
}

/// A number of `requests`, evenly spread over thirty seconds.
fn evenly(requests: u64, linger_us: u64) -> Case {
    let mut case = asked(|scenario| scenario.requests = requests);
    case.tuning.linger_us = linger_us;
    case.precise = true;
    case
}

fn short_linger() -> Controls {
    let flawed = [5_000, 10_000, 20_000].map(|requests| evenly(requests, 0));
    let sound = vec![evenly(400, 0), evenly(10_000, 10_000)];
    Controls::new(flawed, sound)
}

fn catch_up() -> Controls {
    let flawed = [1, 2, 3].map(|lag| {
        let mut case = evenly(6_000, 20_000);
        case.tuning.lag_most_entries = lag;
        case
    });
    Controls::new(flawed, vec![plain(), evenly(6_000, 20_000)])
}

fn early_resends() -> Controls {
    let late = |delay_ms, resend_timeout_us| {
        let mut case = asked(|scenario| {
            scenario.network.delayed = 1.0;
            scenario.network.delay_max = Micros::from_millis(delay_ms);
        });
        case.tuning.resend_timeout_us = resend_timeout_us;
        case
    };
    let flawed = [late(8, 1_000), late(15, 2_000), late(40, 5_000)];
    Controls::new(flawed, vec![plain(), late(8, 50_000)])
}

fn needed_resends() -> Controls {
    let flawed = [0.05, 0.10, 0.15].map(|drops| asked(|scenario| scenario.drops = drops));
    Controls::new(flawed, vec![plain()])
}

fn event(kind: EventKind, at: u64) -> Event {
    Event { kind, at: seconds(at) }
}

fn dead_letters() -> Controls {
    let killed = |times: &[u64]| {
        let events = times.iter().map(|at| event(EventKind::KillNonLeader, *at)).collect();
        asked(|scenario| scenario.events = events)
    };
    Controls::new([killed(&[15]), killed(&[5]), killed(&[2, 4])], vec![plain()])
}

fn rejections() -> Controls {
    let cut = |times: &[u64]| {
        let cut = |at: &u64| [event(EventKind::CutLeader, *at), event(EventKind::PartEnd, at + 4)];
        let events = times.iter().flat_map(cut).collect();
        asked(|scenario| scenario.events = events)
    };
    let flawed = [cut(&[5]), cut(&[5, 15]), cut(&[3, 11, 19])];
    Controls::new(flawed, vec![plain()])
}

fn split_votes() -> Controls {
    // After each death of a leader, the timeouts are closer together than a message takes.
    let crowded = |delay_ms, spread_us| {
        let mut case = asked(|scenario| {
            scenario.replicas = 9;
            scenario.requests = 100;
            scenario.events = [12, 18, 24].map(|at| event(EventKind::KillLeader, at)).into();
            scenario.network.delayed = 1.0;
            scenario.network.delay_max = Micros::from_millis(delay_ms);
        });
        case.tuning.election_timeout_max_us = case.tuning.election_timeout_min_us + spread_us;
        case.tuning.pre_vote = false;
        case.tuning.fan_out = FanOut::Star;
        case.tuning.resend_timeout_us = case.tuning.heartbeat_interval_us;
        case
    };
    let flawed = [40, 80, 160].map(|delay_ms| crowded(delay_ms, 1_000));
    Controls::new(flawed, vec![plain(), crowded(10, 700_000)])
}

fn disrupted_leaders() -> Controls {
    let healed = |pre_vote: bool, lasts: u64| {
        let mut case = tuned(|tuning| tuning.pre_vote = pre_vote);
        let begin = event(EventKind::PartEasy, 5);
        case.scenario.events = vec![begin, event(EventKind::PartEnd, 5 + lasts)];
        case
    };
    let flawed = [5, 8, 12].map(|lasts| healed(false, lasts));
    Controls::new(flawed, vec![plain(), healed(true, 8)])
}

/// The same with disks.
fn stored(case: Case) -> Case {
    Case { scenario: with_disks(case.scenario), ..case }
}

fn shared_syncs() -> Controls {
    let briefly = |requests, linger_us| {
        let mut case = evenly(requests, linger_us);
        case.scenario.lifetime = seconds(10);
        stored(case)
    };
    let flawed = [2_000, 4_000, 6_000].map(|requests| briefly(requests, 0));
    Controls::new(flawed, vec![briefly(150, 0), briefly(4_000, 10_000)])
}

fn waits_for_disks() -> Controls {
    let chain = |replicas| {
        let mut case = stored(tuned(|tuning| tuning.fan_out = FanOut::Chain));
        case.scenario.replicas = replicas;
        case
    };
    let mut far = stored(plain());
    far.scenario.network.one_way = Micros::from_millis(20);
    far.tuning = tuning("wan");
    Controls::new([3, 5, 9].map(chain), vec![far])
}

/// No virtual disk is slower than the others, so the records are changed.
#[test]
fn slow_disk() {
    let scenario = stored(plain()).scenario;
    for seed in 1..=test_seeds::count(10) {
        let (mut records, outcome) = records(&scenario, seed);
        // The medians of equal disks differ by chance, so give all disks the same sync times.
        let times = records.iter().filter_map(|record| match record.fact {
            Fact::Stored { took, .. } => Some(took),
            _ => None,
        });
        let times: Vec<_> = times.take(15).collect();
        let mut disks = vec![times.iter().cycle(); scenario.replicas];
        for record in &mut records {
            if let Fact::Stored { took, .. } = &mut record.fact {
                *took = *disks[record.source.rank()].next().unwrap();
            }
        }
        for (times, is_slow) in [(1, false), (2, false), (4, true), (10, true), (50, true)] {
            let mut records = records.clone();
            for record in records.iter_mut().filter(|record| record.source == Member(3)) {
                if let Fact::Stored { took, .. } = &mut record.fact {
                    took.0 *= times;
                }
            }
            let report = report(&scenario, &records, &outcome);
            let what = finding(&report, "slow_disk");
            assert_eq!(is_found(&report, "slow_disk"), is_slow, "{times}, seed {seed}: {what:?}");
            assert!(what.summary.contains("0003") || !is_slow, "{what:?}");
        }
    }
}

fn budget_exceeded() -> Controls {
    let limited = |limits: Limits| asked(|scenario| scenario.budget = limits);
    let commit = |most| Limits { messages_per_commit: Some(most), ..Limits::default() };
    let idle = Limits { idle_messages_per_second: Some(2.0), ..Limits::default() };
    let late = Limits { p99_latency_us: Some(100.0), ..Limits::default() };
    let flawed = [limited(commit(1.0)), limited(idle), limited(late)];
    Controls::new(flawed, vec![plain(), limited(commit(10.0))])
}
