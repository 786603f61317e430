//! Questions that people ask about Raft: other timers, a distant replica, and throughput.

use super::case::Case;

const CLOSED_LOOP: &str =
    "--seed 1 --set replicas=3 --set requests=200 --set mix=0 --set lifetime=5";

fn throughput(case: &Case, flags: &str) -> f64 {
    let run = case.json(&format!("sim simple-2 {CLOSED_LOOP} {flags} --json"));
    assert_eq!(run["passed"], true, "{run}");
    run["answers_per_second"].as_f64().unwrap()
}

#[test]
fn a_timer_takes_a_unit_and_moves_the_timers_that_depend_on_it() {
    let case = Case::new("idle.json");
    let done =
        case.workdir.run("sim idle.json --profile textbook --set heartbeat_interval_us=500ms");
    assert_eq!(done.status, 0, "{done:?}");
    assert!(done.err.contains("election_timeout_min_us 450 ms → 1.5 s"), "{done:?}");
}

#[test]
fn closed_loop_clients_get_one_answer_each_for_a_round_trip() {
    let case = Case::new("simple-2");
    let far = "--set network.one_way_ms=10ms --profile textbook";
    for clients in [1, 8] {
        let seen = throughput(&case, &format!("{far} --set clients={clients}"));
        let bound = f64::from(clients) * 50.0;
        assert!((0.85 * bound..bound).contains(&seen), "{clients}: {seen}");
    }

    // One entry at a time is the throughput of one client.
    assert!(throughput(&case, &format!("{far} --set clients=8 --set pipeline_window=1")) < 50.0);
}

#[test]
fn the_difference_of_two_runs_has_their_throughput() {
    let case = Case::new("simple-2");
    let [one, two] = [1, 2].map(|clients| {
        let flags = format!("--set clients={clients} --set network.one_way_ms=10 --out c{clients}");
        throughput(&case, &flags)
    });

    let difference = case.json("budget diff c1 c2 --format json");
    let row = difference["figures"].as_array().unwrap().last().unwrap();
    assert_eq!(*row, serde_json::json!({"name": "Answers a second", "before": one, "after": two}));
}

#[test]
fn a_distant_replica_slows_a_quorum_only_if_the_quorum_needs_it() {
    let case = Case::new("simple-2");
    let with_links = |between: &str, and: &str| {
        let links = format!(r#"[{{"between":{between},"and":{and},"one_way_ms":20}}]"#);
        let flags = format!("--profile textbook --set clients=1 --set network.links={links}");
        throughput(&case, &flags)
    };

    // The leader is distant in one of these three runs.
    let one_far = [("[0]", "[1,2]"), ("[1]", "[0,2]"), ("[2]", "[0,1]")];
    let quick = one_far.iter().filter(|(far, near)| with_links(far, near) > 500.0).count();
    assert!(quick >= 2);
    assert!(with_links("[0,1,2]", "[0,1,2]") < 25.0);
}

#[test]
fn closed_loop_clients_go_on_after_a_crash_of_the_leader() {
    let case = Case::new("simple-2");
    let crash = r#"--set events=[{"type":"kill_leader","time":0.5}] --set network.one_way_ms=10"#;
    let longer = CLOSED_LOOP.replace("lifetime=5", "lifetime=20");
    let words = format!("sim simple-2 {longer} --set clients=2 {crash} --json");
    let counts = case.json(&words)["counts"].take();
    assert_eq!(counts["puts"], 200, "{counts}");
}

/// Six closed-loop clients, whose run is saved as `run`.
fn closed_loop_run() -> Case {
    let case = Case::new(
        "simple-2 --set replicas=3 --set requests=60 --set lifetime=5 --set clients=6 --set \
         network.one_way_ms=5",
    );
    case.simulate("course");
    case
}

#[test]
fn a_run_with_closed_loop_clients_is_reported_and_forked() {
    let case = closed_loop_run();
    assert!(case.text("budget run --seeds 0").contains("for 6 closed-loop clients"));
    assert_eq!(case.workdir.run("whatif run --at 5 --set linger_us=5ms").status, 0);
}

#[test]
#[ignore = "slow"]
fn slow_the_report_has_the_throughput_as_a_figure_as_a_price_and_in_its_curves() {
    let case = closed_loop_run();
    case.workdir.run("budget run --seeds 1 -o page.html");
    let page = case.workdir.read("page.html");
    assert!(page.contains("<h3>Answers a second</h3>"));
    assert!(page.contains("<span>answers a second</span>"));
    let (_, curve) = page.split_once("data-chart=\"linger_us\"").unwrap();
    assert!(curve.split_once("</figure>").unwrap().0.contains("answers a second"));
}
