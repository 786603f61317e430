//! Draws scenarios and base profiles, follows the advice once, and judges it on fresh seeds:
//! also with a silent leader and, for a scenario without `tests`, with exact times.
//! `cargo bench --bench advice -- [CASES [SEED]]` exits with 1 if the advice misses an aim.

use std::process::ExitCode;

use laconic_budget::{BudgetReport, apply};
use laconic_campaign::random_stream::RandomStream;
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_tune::{
    AcceptedPrice, Advice, Choice, Experiment, Harm, Judge, Price, advise, measure_findings,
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
    /// The choices whose price on the fresh seeds was named only as a risk.
    only_as_risk: u32,
    /// The choices that name a risk.
    with_risk: u32,
    saving_right: Count,
    near_best: Count,
}

fn main() -> ExitCode {
    let mut numbers = std::env::args().filter_map(|word| word.parse::<u64>().ok());
    let cases = numbers.next().unwrap_or(100);
    let seed = numbers.next().unwrap_or(1);

    let mut results = Results::default();
    for number in 0..cases {
        results.try_case(&mut RandomStream::new(seed, "advice", number));
    }

    let mut status = ExitCode::SUCCESS;
    for (aim, Count { met, all }, percent) in [
        ("choices that break no check and no limit", results.harmless, 100),
        ("first choices that hide no price", results.first_shows_price, 100),
        ("second choices that hide no price", results.second_shows_price, 100),
        ("savings that are right within 5 % of the messages", results.saving_right, 95),
        ("wasteful profiles that end within 10 % of the best built-in", results.near_best, 90),
    ] {
        println!("{aim}: {met} of {all} (aim: {percent} %)");
        if met * 100 < all * percent {
            status = ExitCode::FAILURE;
        }
    }
    println!("choices that name a risk: {}", results.with_risk);
    println!("choices with a price that was named only as a risk: {}", results.only_as_risk);
    status
}

fn pick<T: Copy>(random: &mut RandomStream, items: &[T]) -> T {
    *random.pick(items).expect("there are items")
}

fn profile(name: &str) -> Tuning {
    tuning_file::load(name).expect("a built-in profile").tuning
}

fn draw_scenario(random: &mut RandomStream) -> Scenario {
    let events = match random.below(6) {
        0 => json!([{ "type": "kill_leader", "time": 6 }]),
        1 => json!([{ "type": "kill_non_leader", "time": 6 }]),
        2 => json!([{ "type": "part_easy", "time": 4 }, { "type": "part_end", "time": 8 }]),
        _ => json!([]),
    };
    let file = json!({
        "lifetime": pick(random, &[10, 20, 30]),
        "replicas": pick(random, &[3, 5, 5, 7]),
        "requests": pick(random, &[200, 300, 500]),
        "mix": pick(random, &[0.2, 0.5, 0.8]),
        "drops": pick(random, &[0.0, 0.0, 0.02, 0.1]),
        "burst": pick(random, &[1, 1, 8]),
        "network": { "one_way_ms": pick(random, &[0, 0, 2, 40]) },
        "events": events,
        "max_packets": 900_000,
    });
    println!("{file}");

    let mut scenario = Scenario::parse("drawn", "drawn", &file.to_string()).expect("it is valid");
    // Half of the scenarios have the course's minimum of messages. The others have no `tests`.
    scenario.tests.maximum_appends_batched_fraction = pick(random, &[0.5, 1.0]);
    scenario
}

impl Results {
    fn try_case(&mut self, random: &mut RandomStream) {
        let scenario = draw_scenario(random);
        let is_wasteful = random.below(3) > 0;
        let name = if is_wasteful { pick(random, &WASTEFUL) } else { pick(random, &OTHERS) };
        let seeds = (1..=thorough_seeds(&scenario)).collect();
        let experiment = Experiment { scenario, tuning: profile(name), precise: false, seeds };
        let mut report = experiment.run(&experiment.tuning, 1).expect("it needs no files").report;

        let mut limits = Limits::default();
        if random.below(3) == 0 {
            limits.p99_latency_us = report.latency.first().map(|it| 3.0 * it.total.p99_us as f64);
        }
        let judge = Judge::new(experiment.clone(), limits);
        propose_findings(&mut report, judge.base());
        let advice = advise(&report, &judge, AcceptedPrice::Low);
        measure_findings(&mut report, &judge.quick());

        let fresh =
            Judge::new(Experiment { seeds: (5_001..=5_010).collect(), ..experiment }, limits);
        self.check_findings(&fresh, &report);
        if let Some(choice) = &advice.recommended {
            let hidden = self.check_choice(&fresh, name, choice);
            self.first_shows_price.add(hidden);
        }
        if let Some(choice) = &advice.second_choice {
            let hidden = self.check_choice(&fresh, name, choice);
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
    fn check_choice(&mut self, fresh: &Judge, name: &str, choice: &Choice) -> Option<String> {
        println!("  {name}: {}", choice.effect());
        self.check_saving(choice.saving, fresh.saving(&choice.tuning));
        if let Some((printed, seen)) = choice.exact_saving.zip(fresh.exact_saving(&choice.tuning)) {
            self.check_saving(printed, seen);
        }
        if let Some(part) = choice.parts.first().filter(|part| !part.changes.is_empty()) {
            self.check_saving(part.saving, fresh.saving(&part.tuning));
        }
        self.harmless.add(harm(fresh, &choice.tuning).map(|harm| harm.to_string()));

        let is_among =
            |price: &Price, all: &[Price]| all.iter().any(|it| it.figure == price.figure);
        let unnamed = Vec::from_iter(
            fresh
                .prices(fresh.base(), &choice.tuning)
                .filter(|price| price.exceeds_tolerance() && !is_among(price, &choice.prices)),
        );
        let were_risks = unnamed.iter().all(|price| is_among(price, &choice.risks));

        self.only_as_risk += u32::from(!unnamed.is_empty() && were_risks);
        self.with_risk += u32::from(!choice.risks.is_empty());
        unnamed.first().map(|price| format!("hides {price}"))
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

/// Fresh seeds may use the margins of the limits and of the course's minimum, if they pass.
fn harm(fresh: &Judge, tuning: &Tuning) -> Option<Harm> {
    let passes = fresh.failures(tuning) <= fresh.failures(fresh.base());
    fresh.harm(fresh.base(), tuning).filter(|harm| match harm {
        Harm::TooQuiet => !passes,
        Harm::NearLimit(_) => false,
        _ => true,
    })
}
