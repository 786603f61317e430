//! Seeded sequences of a student's actions, and the two rules that each must keep.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::{RoleName, Status};

use super::*;

const START_WAIT_US: u64 = 5_000_000;
const DEAD: u64 = 4;

/// What the page's actions make of the scenario's faults.
struct Student {
    scenario: &'static str,
    faults: Vec<Value>,
}

impl Student {
    fn settings(&self) -> Settings {
        let mut link = form_urlencoded::Serializer::new(String::new());
        link.extend_pairs([("scenario", self.scenario), ("requests", "100")]);
        link.append_pair("network.faults", &json!(self.faults).to_string());
        Settings::parse(&link.finish()).unwrap()
    }

    /// Ends the faults that have these `keys`. Returns whether there were any.
    fn end(&mut self, keys: &Value, time: f64) -> bool {
        let has_keys = |it: &Value| keys.as_object().unwrap().iter().all(|(k, v)| it[k] == *v);
        let open = self.faults.iter_mut().filter(|it| it["lasts"] == 1_200 && has_keys(it));
        open.map(|it| it["lasts"] = json!(time - it["time"].as_f64().unwrap())).count() > 0
    }

    fn add(&mut self, mut fault: Value, time: f64, lasts: Value) {
        (fault["time"], fault["lasts"]) = (json!(time), lasts);
        self.faults.push(fault);
    }
}

/// The states of the server `rank` that begin before `at_us`.
fn states_before(stage: &Value, rank: usize, at_us: u64) -> Vec<Value> {
    let states = stage["states"][rank].as_array().unwrap().iter();
    states.take_while(|state| state[0].as_u64() < Some(at_us)).cloned().collect()
}

fn is_down(stage: &Value, rank: usize, at_us: u64) -> bool {
    states_before(stage, rank, at_us).last().unwrap()[1] == DEAD
}

/// Compares the picture with the replicas once a second.
struct Comparison(Value);

impl Sink for Comparison {
    fn record(&mut self, _: &Record) {}
}

impl Observer for Comparison {
    fn sample(&mut self, now: Micros, _: Micros, replica: &Replica) {
        let status = replica.status();
        let Status { role, term, last, commit, leader, .. } = status;
        let state = json!([role as u8, term, last.index, commit, leader]);

        // The simulator's own turn may have moved its clock past a turn of the replica.
        let rank = status.member.rank();
        let recent = states_before(&self.0, rank, now.0 - 1_000).len() - 1;
        let shown = &states_before(&self.0, rank, now.0 + 1)[recent..];
        let is_state = |it: &Value| json!(it.as_array().unwrap()[1..]) == state;
        assert!(shown.iter().any(is_state), "{rank} at {now:?}: {state}, not {shown:?}");
    }
}

#[test]
fn an_action_changes_only_the_future_of_its_server_and_the_picture_is_the_state() {
    for (seed, scenario) in [(1, "simple-2"), (2, "crash-4"), (3, "partition-2"), (4, "crash-3")] {
        let random = &mut RandomStream::new(seed, "actions", 0);
        let mut student = Student { scenario, faults: Vec::new() };
        let run = |student: &Student| {
            let (drawn, outcome) = drawn(&student.settings(), &|| true).unwrap();
            assert!(outcome.faults.is_empty(), "{:?} in {:?}", outcome.faults, student.faults);
            (json!(drawn.animation), json!(drawn.report.space_time)["messages"].clone())
        };

        let mut before = run(&student);
        let mut at_us = START_WAIT_US;
        for _ in 0..10 {
            at_us += 5_000 + random.below(5_000) * 1_000;
            let (rank, time) = (random.below(5) as usize, (at_us - START_WAIT_US) as f64 / 1e6);
            let was_down = is_down(&before.0, rank, at_us);
            let toggles_server = was_down || random.below(2) == 0;
            let fault = if toggles_server {
                json!({"type": "crash", "replica": rank})
            } else {
                json!({"type": "split", "side": [rank]})
            };
            if was_down {
                student.add(fault, time + 0.001, json!(0));
            } else if toggles_server || !student.end(&fault, time) {
                student.add(fault, time, json!(1_200));
            }

            let after = run(&student);
            let sent = |messages: &Value| {
                let all =
                    messages.as_array().unwrap().iter().map(|it| json!([it[0], it[1], it[2]]));
                Vec::from_iter(all.filter(|it| it[0].as_u64() < Some(at_us)))
            };
            assert!(sent(&before.1) == sent(&after.1), "{:?}", student.faults);
            for other in 0..5 {
                let [old, new] = [&before.0, &after.0].map(|it| states_before(it, other, at_us));
                assert!(old == new, "{other}: {:?}", student.faults);

                let changes = is_down(&before.0, other, at_us + 4_000)
                    != is_down(&after.0, other, at_us + 4_000);
                assert_eq!(changes, toggles_server && other == rank, "{:?}", student.faults);
            }
            before = after;
        }
        assert_eq!(student.settings().run(&mut Comparison(before.0)).unwrap().broken, None);
    }
}

#[test]
fn clients_leave_a_crashed_leader_and_it_rejoins() {
    let link = r#"network.faults=[{"type":"crash","replica":"leader","time":3,"lasts":7}]"#;
    let (drawn, outcome) = drawn(&Settings::parse(link).unwrap(), &|| true).unwrap();
    assert!(outcome.passed, "{}", json!(outcome));
    assert!(drawn.report.figures.iter().all(|figure| figure.name != "syncs_per_commit"));
    let stage = json!(drawn.animation);
    assert_eq!((0..5).filter(|rank| is_down(&stage, *rank, 9_000_000)).count(), 1);
    assert!((0..5).all(|rank| !is_down(&stage, rank, 15_100_000)));
}

#[test]
fn a_follower_that_an_event_has_killed_restarts_safely() {
    let revive = |rank| json!({"type": "crash", "replica": rank, "time": 20, "lasts": 0.001});
    for (seed, rank) in (1..=3).flat_map(|seed| (0..5).map(move |rank| (seed, rank))) {
        let link = format!("scenario=crash-1&seed={seed}&network.faults=[{}]", revive(rank));
        assert_eq!(Settings::parse(&link).unwrap().run(&mut ()).unwrap().broken, None, "{link}");
    }
}

#[test]
fn requests_go_unanswered_while_all_servers_are_down() {
    let crash = |rank| json!({"type": "crash", "replica": rank, "time": 15, "lasts": 99});
    let link = format!("requests=100&network.faults={}", json!([0, 1, 2, 3, 4].map(crash)));
    let run = Settings::parse(&link).unwrap().run(&mut ()).unwrap();
    assert!((45..=55).contains(&run.conclusion.unanswered.len()));
}

#[test]
fn a_healed_server_of_a_kept_run_follows_its_leader_again() {
    let link = r#"network.faults=[{"type":"split","side":[0],"time":3,"lasts":7}]"#;
    let run = Settings::parse(link).unwrap().run(&mut ()).unwrap();
    let mut animation = Animation::new(5);
    run.records.iter().for_each(|record| animation.follow(record));
    let role = |at_us| states_before(&json!(animation), 0, at_us).last().unwrap()[1].clone();
    let roles = [RoleName::PreCandidate, RoleName::Follower].map(|it| json!(it as u8));
    assert_eq!([role(14_900_000), role(25_000_000)], roles);
}
