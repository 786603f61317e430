//! Draws scenarios and base profiles, follows the advice once, and judges it on fresh seeds: also
//! with a silent leader, with exact times, and in an idle hour with loss. Some cases have
//! closed-loop clients, and some have long timeouts.
//!
//! `cargo bench --bench advice -- [CASES [SEED [FIRST]]]` exits with 1 if the advice misses an aim.

use std::process::ExitCode;

use laconic_advice::{Measure, Price, Seeds};
use laconic_budget::{BudgetReport, adjust, apply};
use laconic_campaign::random_stream::RandomStream;
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::{Event, Micros, Tuning};
use laconic_records::{Fact, Record, Sink};
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{Keep, Observer, run_observed};
use laconic_tune::{
    AcceptedPrice, Advice, Choice, Experiment, Harm, Judge, advise, measure_findings,
    propose_findings, thorough_seeds,
};
use serde_json::json;

/// Two of three cases begin with a wasteful profile.
const WASTEFUL: [&str; 2] = ["textbook", "eager"];
const OTHERS: [&str; 4] = ["course", "fast", "wan", "lossy"];

/// How often the advice has met an aim.
#[derive(Default)]
struct Count {
    met: u32,
    all: u32,
}

impl Count {
    /// Counts one check, and prints its `miss` if it has one.
    fn add(&mut self, miss: Option<String>) {
        self.all += 1;
        match miss {
            Some(miss) => println!("    {miss}"),
            None => self.met += 1,
        }
    }
}

#[derive(Default)]
struct Results {
    harmless: Count,
    /// The first choices that name each of their prices.
    first_shows_price: Count,
    /// The same for the second choices.
    second_shows_price: Count,
    /// The choices that cause no elections in an idle hour with loss, or name that price.
    calm: Count,
    /// The choices that name a risk.
    with_risk: u32,
    saving_right: Count,
    near_best: Count,
}

fn main() -> ExitCode {
    let mut numbers = std::env::args().filter_map(|word| word.parse::<u64>().ok());
    let cases = numbers.next().unwrap_or(100);
    let seed = numbers.next().unwrap_or(1);
    let first = numbers.next().unwrap_or(0);

    let mut results = Results::default();
    for number in first..first + cases {
        print!("{number}: ");
        results.try_case(&mut RandomStream::new(seed, "advice", number));
    }

    let mut status = ExitCode::SUCCESS;
    for (aim, Count { met, all }, percent) in [
        ("choices that break no check and no limit", results.harmless, 100),
        ("first choices that hide no price", results.first_shows_price, 100),
        ("second choices that hide no price", results.second_shows_price, 100),
        ("choices that hide no idle elections", results.calm, 100),
        ("savings that are right within 5 % of the messages", results.saving_right, 95),
        ("wasteful profiles that end within 10 % of the best built-in", results.near_best, 90),
    ] {
        println!("{aim}: {met} of {all} (aim: {percent} %)");
        if met * 100 < all * percent {
            status = ExitCode::FAILURE;
        }
    }
    println!("choices that name a risk: {}", results.with_risk);
    status
}

fn pick<T: Copy>(random: &mut RandomStream, items: &[T]) -> T {
    *random.pick(items).expect("there are items")
}

fn profile(name: &str) -> Tuning {
    tuning_file::load(name).expect("a built-in profile").tuning
}

/// Draws a scenario whose requests begin after `start_wait` seconds.
fn draw_scenario(random: &mut RandomStream, start_wait: u64) -> Scenario {
    let events = match random.below(6) {
        0 => json!([{ "type": "kill_leader", "time": 6 }]),
        1 => json!([{ "type": "kill_non_leader", "time": 6 }]),
        2 => json!([{ "type": "part_easy", "time": 4 }, { "type": "part_end", "time": 8 }]),
        _ => json!([]),
    };
    let mut file = json!({
        "start_wait": start_wait,
        "lifetime": pick(random, &[10, 20, 30]).max(start_wait),
        "replicas": pick(random, &[3, 5, 5, 7]),
        "requests": pick(random, &[200, 300, 500]),
        "mix": pick(random, &[0.2, 0.5, 0.8]),
        "drops": pick(random, &[0.0, 0.0, 0.02, 0.1]),
        "burst": pick(random, &[1, 1, 8]),
        "network": { "one_way_ms": pick(random, &[0, 0, 2, 40]) },
        "events": events,
        "max_packets": 900_000,
    });
    if random.below(6) == 0 {
        file["clients"] = pick(random, &[1, 4, 16]).into();
        file["burst"] = 0.into();
    }
    println!("{file}");

    let mut scenario = Scenario::parse("drawn", "drawn", &file.to_string()).expect("it is valid");
    // Half of the scenarios have the course's minimum of messages. The others have no `tests`.
    if scenario.clients.is_none() {
        scenario.tests.maximum_appends_batched_fraction = pick(random, &[0.5, 1.0]);
    }
    scenario
}

impl Results {
    fn try_case(&mut self, random: &mut RandomStream) {
        let is_patient = random.below(6) == 0;
        let scenario = draw_scenario(random, if is_patient { 20 } else { 5 });
        let is_wasteful = random.below(3) > 0;
        let name = if is_wasteful { pick(random, &WASTEFUL) } else { pick(random, &OTHERS) };
        let seeds = (1..=thorough_seeds(&scenario)).collect();
        let longer =
            Vec::from_iter(is_patient.then(|| ("election_timeout_min_us".into(), json!("7.5s"))));
        let tuning = adjust(&profile(name), &longer).expect("any profile can wait longer").tuning;
        let experiment = Experiment { scenario, tuning, precise: false, seeds }.with_equal_work();
        let mut report = experiment.run(&experiment.tuning, 1).expect("it needs no files").report;

        let mut limits = Limits::default();
        if random.below(3) == 0 {
            limits.p99_latency_us = report.latency.first().map(|it| 3.0 * it.total.p99_us as f64);
        }
        let judge = Judge::new(experiment.clone(), limits);
        propose_findings(&mut report, judge.base());
        let advice = advise(&report.findings, &judge, AcceptedPrice::Low);
        measure_findings(&mut report, &judge.quick());

        let fresh = judge.on_seeds(5_001, 10);
        self.check_findings(&fresh, &report);
        if let Some(choice) = &advice.recommended {
            let hidden = self.check_choice(&fresh, &experiment.scenario, name, choice);
            self.first_shows_price.add(hidden);
            self.check_idle_hour(&experiment, choice);
        }
        if let Some(choice) = &advice.second_choice {
            let hidden = self.check_choice(&fresh, &experiment.scenario, name, choice);
            self.second_shows_price.add(hidden);
        }
        if is_wasteful {
            self.check_distance(&fresh, &advice);
        }
    }

    fn check_findings(&mut self, fresh: &Judge, report: &BudgetReport) {
        for finding in report.findings.iter().filter(|finding| finding.expected_saving > 0.0) {
            let tuning = apply(fresh.base(), &finding.changes).expect("advice is valid");
            let printed = finding.expected_saving / report.run.messages as f64;
            self.check_saving(printed, fresh.saving(&tuning));
        }
    }

    fn check_saving(&mut self, printed: f64, seen: f64) {
        let is_wrong = (seen - printed).abs() > 0.05;
        self.saving_right.add(is_wrong.then(|| format!("saves {seen:.2}, not {printed:.2}")));
    }

    /// Checks a choice for the profile `name`. Returns the price that it hides, if it hides one.
    fn check_choice(
        &mut self,
        fresh: &Judge,
        scenario: &Scenario,
        name: &str,
        choice: &Choice,
    ) -> Option<String> {
        println!("  {name}: {}", choice.effect());
        self.check_saving(choice.saving, fresh.saving(&choice.tuning));
        if let Some((printed, seen)) = choice.exact_saving.zip(fresh.exact_saving(&choice.tuning)) {
            self.check_saving(printed, seen);
        }
        if let Some(part) = choice.parts.first().filter(|part| !part.changes.is_empty()) {
            let exact = fresh.with_exact_times().exact_saving(&part.tuning).unwrap_or(1.0);
            self.check_saving(part.saving, fresh.saving(&part.tuning).min(exact));
        }
        self.harmless.add(harm(fresh, &choice.tuning).map(|harm| harm.to_string()));

        // A few resends decide such a p99, so it may be named as a risk.
        let has_trouble = scenario.drops > 0.0 || !scenario.events.is_empty();
        let may_be_risk = |figure| match figure {
            Measure::P99LatencyUs | Measure::ExactP99LatencyUs => has_trouble,
            _ => figure == Measure::LossP99LatencyUs,
        };
        let is_named = |figure: Measure| {
            let is_among = |all: &[Price]| all.iter().any(|it| it.figure == figure);
            is_among(&choice.prices) || (may_be_risk(figure) && is_among(&choice.risks))
        };

        self.with_risk += u32::from(!choice.risks.is_empty());
        let mut prices = fresh.prices(fresh.base(), &choice.tuning);
        let is_paid = |price: &Price| price.seeds == Seeds::All && price.exceeds_tolerance();
        let hidden = prices.find(|price| is_paid(price) && !is_named(price.figure));
        hidden.map(|price| format!("hides {price}"))
    }

    /// Counts real elections, because the report only extrapolates them. Three are left to chance.
    fn check_idle_hour(&mut self, experiment: &Experiment, choice: &Choice) {
        let before = idle_elections(experiment, &experiment.tuning);
        let is_named = |it: &Price| it.figure == Measure::NeedlessElectionsPerDay;
        for part in choice.parts.iter().filter(|part| !part.changes.is_empty()) {
            let after = idle_elections(experiment, &part.tuning);
            let is_hidden = after > 4 * before + 3 && !choice.prices.iter().any(is_named);
            self.calm.add(is_hidden.then(|| format!("{before} → {after} idle elections")));
        }
    }

    fn check_distance(&mut self, fresh: &Judge, advice: &Advice) {
        let cheapest = advice.second_choice.as_ref().or(advice.recommended.as_ref());
        let messages = fresh.messages(cheapest.map_or(fresh.base(), |choice| &choice.tuning));

        let is_better = |name: &&str| {
            let tuning = profile(name);
            messages > 1.1 * fresh.messages(&tuning) && harm(fresh, &tuning).is_none()
        };
        let better = EMBEDDED.iter().map(|(name, _)| *name).find(is_better);
        self.near_best.add(better.map(|name| format!("{name} is more than 10 % better")));
    }
}

/// The elections after the first, in an hour without requests and with 2 % more loss.
fn idle_elections(experiment: &Experiment, tuning: &Tuning) -> u64 {
    struct Elections(u64);
    impl Observer for Elections {}
    impl Sink for Elections {
        fn record(&mut self, record: &Record) {
            self.0 += u64::from(matches!(record.fact, Fact::State(Event::BecameLeader { .. })));
        }
    }

    let idle = Scenario {
        lifetime: Micros::from_seconds(3_600),
        requests: 0,
        clients: None,
        drops: experiment.scenario.drops + 0.02,
        events: Vec::new(),
        max_packets: u64::MAX,
        ..experiment.scenario.clone()
    };
    let mut elections = Elections(0);
    let options = experiment.options(tuning, 5_001, Keep::Nothing);
    run_observed(&idle, &options, None, &mut elections).expect("it needs no files");
    elections.0.saturating_sub(1)
}

/// Fresh seeds may use the margins of the limits and of the course's minimum, if they pass.
fn harm(fresh: &Judge, tuning: &Tuning) -> Option<Harm> {
    let passes = fresh.failures(tuning) <= fresh.failures(fresh.base());
    fresh.harm(fresh.base(), tuning).filter(|harm| match harm {
        Harm::TooQuiet => !passes,
        Harm::NearLimit(_) => false,
        _ => true,
    })
}
