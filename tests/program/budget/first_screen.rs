//! What a reader sees first: on a page, on the page of a difference, and at a terminal.

use super::case::Case;

const IDLE: &str = "idle.json --set lifetime=10";

/// Checks that `page` has these `parts`, in this order.
fn assert_in_order(page: &str, parts: &[&str]) {
    let mut rest = page;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} is missing or too early")).1;
    }
}

/// Any search for advice takes seconds, so one command checks all that needs a search.
#[test]
fn a_small_run_gets_a_page_with_curves_verified_findings_and_a_better_profile() {
    let case = Case::new("idle.json --set lifetime=5 --set replicas=3 --set end_wait=0");
    let profile = "course --set heartbeat_interval_us=150ms";
    case.simulate(profile);
    case.workdir.run("budget run --seeds 1 --verify --save-profile mine.toml -o page.html");

    let page = case.workdir.read("page.html");
    let parts = [
        "<section id=\"overview\"",
        "Idle messages per second",
        "data-chart=\"frontier\"",
        "data-chart=\"waterfall\"",
        "data-chart=\"heartbeat_interval_us\"",
    ];
    assert_in_order(&page, &parts);
    assert!(page.contains("Verified by rerun"));
    assert!(case.saving(profile, "mine.toml") > 0.0);

    // Other formats have the same frontier, and need no further run.
    let reruns = case.workdir.read("run/reruns.jsonl");
    let frontier = case.json("budget run --seeds 1 --format json")[0]["frontier"].take();
    case.workdir.run("budget run --seeds 1 -o points.csv");
    case.workdir.run("budget run --seeds 1 -o picture.svg");
    assert_eq!(case.workdir.read("run/reruns.jsonl"), reruns);

    let cost = |mark: &str| frontier[mark]["figures"]["messages_per_second"].as_f64().unwrap();
    assert!(cost("recommended") < cost("present"), "{frontier}");
    let points = frontier["curves"][0]["points"].as_array().unwrap().len();
    assert_eq!(case.workdir.read("points.csv").lines().count(), 3 + points);
    assert!(case.workdir.read("picture.svg").contains("recommended: "));
}

#[test]
#[ignore = "slow"]
fn slow_a_page_has_the_verdict_the_waterfall_the_price_and_then_the_curves_that_are_not_flat() {
    let case = Case::new(IDLE);
    case.simulate("textbook --set heartbeat_interval_us=50ms");
    case.workdir.run("budget run --seeds 1 -o page.html");

    let page = case.workdir.read("page.html");
    let parts = [
        "<section id=\"overview\" class=\"fair\">",
        "is wasteful",
        "Idle messages per second",
        "the minimum at these timers",
        "data-chart=\"waterfall\"",
        "Timers and batching: −",
        "With the advice",
        "Minimum at the advised timers",
        "The price",
        "failover of a silent leader",
        "Flat curves are left out: batch wait",
        "data-chart=\"heartbeat_interval_us\"",
    ];
    assert_in_order(&page, &parts);
    assert!(!page.contains("data-chart=\"linger_us\""));
}

#[test]
#[ignore = "slow"]
fn slow_a_run_with_nothing_to_gain_is_compared_with_textbook_raft() {
    let case = Case::new("simple-2");
    case.workdir.run("sim simple-2 --seed 1 --report page.html");
    let parts =
        ["The run is on the frontier, with 80 % fewer", "Textbook Raft", "Relay along", "This run"];
    assert_in_order(&case.workdir.read("page.html"), &parts);
}

#[test]
fn a_difference_has_its_own_title_a_waterfall_and_the_changed_settings() {
    let case = Case::new(IDLE);
    case.simulate("textbook");
    let longer = "--profile textbook --set heartbeat_interval_us=0.2s";
    case.workdir.run(&format!("sim {IDLE} --seed 1 {longer} --out other"));

    let page = case.text("budget diff run other --format html");
    let parts = [
        "<title>Before and after: idle",
        "fewer messages",
        "\"waterfall\"",
        "150 ms</td><td>200 ms",
    ];
    assert_in_order(&page, &parts);
    assert!(case.text("budget diff run other").contains("heartbeat_interval_us 150 ms 200 ms"));
    assert_eq!(case.json("budget diff run other --format json")["settings"][0]["after"], 200_000);
}

#[test]
#[cfg(target_os = "linux")]
fn at_a_terminal_a_run_takes_few_lines_unless_all_are_asked_for() {
    let case = Case::new(IDLE);
    let at_terminal = |flags: &str| {
        let command = format!("{} sim crash-4 --seed 1 {flags}", crate::workdir::PROGRAM);
        let mut script = std::process::Command::new("script");
        let output = script.args(["--quiet", "--command", &command, "/dev/null"]).output();
        String::from_utf8(output.expect("util-linux has script").stdout).unwrap()
    };

    let short = at_terminal("");
    assert!(short.lines().count() <= 28 && short.contains("Passed"), "{short}");
    let piped = case.workdir.run("sim crash-4 --seed 1").out;
    assert!(piped.contains("Leaders seen"));
    assert_eq!(at_terminal("--full").lines().count(), piped.lines().count());
}
