//! The tables of the documents match the code: settings with their limits and values, scenarios and
//! their keys, limits, environment, exit statuses and causes. Dependencies have their reasons.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use laconic::cli::ExitStatus;
use laconic_model::limits::Limits;
use laconic_model::tuning_file::{self, EMBEDDED};
use laconic_raft::{Cause, Kind, MemberSet, Micros, Tuning};
use laconic_sim::scenario::{COURSE, EventKind, Links, Scenario};
use serde_json::Value;
use strum::VariantNames;

use crate::conventions::files_below;
use crate::{read, root};

/// The rows of the table in `text` whose first heading is `heading`, as cells without code marks.
pub fn table(text: &str, heading: &str) -> Vec<Vec<String>> {
    let start = format!("| {heading} |");
    let lines = text.lines().skip_while(|line| !line.starts_with(&start));
    let rows = lines.skip(2).take_while(|line| line.starts_with('|'));
    let cells = |row: &str| {
        let cells = row.trim_matches('|').split(" | ");
        cells.map(|cell| cell.trim().trim_matches('`').to_owned()).collect()
    };
    let rows: Vec<Vec<String>> = rows.map(cells).collect();
    assert!(!rows.is_empty(), "no table that starts with {start}");
    rows
}

pub fn first_cells(rows: &[Vec<String>]) -> BTreeSet<String> {
    rows.iter().map(|row| row[0].clone()).collect()
}

#[test]
fn the_page_on_profiles_describes_every_profile() {
    let described = first_cells(&table(&read("docs/reference/profiles.md"), "profile"));
    assert_eq!(described, EMBEDDED.iter().map(|(name, _)| name.to_string()).collect());
}

/// A limit that is a plain number must be the one in the error for a value far above it.
#[test]
fn the_table_of_settings_has_the_limits_of_every_setting() {
    let course: toml::Table = toml::from_str(EMBEDDED[0].1).unwrap();
    let mut held = 0;
    for row in table(&read("profiles/README.md"), "setting") {
        let (setting, limits) = (&row[0], row[2].replace(',', ""));
        let bounds = limits.trim_start_matches("0 or ").split_once(" to ");
        let Some((low, high)) =
            bounds.filter(|(low, high)| low.parse::<u64>().is_ok() && high.parse::<u64>().is_ok())
        else {
            continue;
        };
        let mut settings = course.clone();
        settings.insert(setting.clone(), toml::Value::Integer(4_000_000_000));
        let refusal =
            tuning_file::parse("mine.toml", &settings.to_string()).unwrap_err().to_string();
        let rule = format!("{setting} must be {low} to {high}, is 4000000000");
        assert!(refusal.ends_with(&rule), "{refusal}, not {rule}");
        held += 1;
    }
    assert!(held >= 10, "{held}");
}

#[test]
fn the_page_on_scenarios_has_every_key_and_every_event() {
    let page = read("docs/reference/scenarios.md");
    let keys = table(&page, "key")
        .into_iter()
        .chain(table(page.split_once("## Keys of our own").unwrap().1, "key"));
    let listed: BTreeSet<String> = keys.map(|row| row[0].clone()).collect();
    let mut scenario = Scenario::load("crash-1").unwrap();
    (scenario.seed, scenario.clients) = (Some(1), Some(1));
    let all = MemberSet::all(5);
    let bandwidth = "1Mbit".parse().ok();
    scenario.network.bandwidth = bandwidth;
    scenario.network.links.push(Links { between: all, and: all, one_way: None, bandwidth });
    let scenario = scenario.to_json();
    let mut known = BTreeSet::new();
    for (key, value) in scenario.as_object().unwrap() {
        let inner = value.as_object().filter(|_| key != "budget");
        // A key that only holds other keys is not listed itself, unless it is required.
        if inner.is_none() || key == "tests" {
            known.insert(key.clone());
        }
        known.extend(inner.into_iter().flatten().map(|(name, _)| format!("{key}.{name}")));
    }
    assert_eq!(listed, known);
    for benchmark in scenario["tests"]["benchmarks"].as_object().unwrap().keys() {
        assert!(page.contains(&format!("`{benchmark}`")), "{benchmark}");
    }
    for event in EventKind::VARIANTS {
        let is_documented = page.contains(&format!("`{event}`"));
        assert!(is_documented, "{event} is not in docs/reference/scenarios.md");
    }
}

/// The events in a row of interface section 6, such as `part_easy@5, end@10, kill_leader@12, @20`.
fn events_of(cell: &str) -> Vec<(String, f64)> {
    let mut last = String::new();
    let mut events = Vec::new();
    for event in cell.split(", ").filter(|event| event.contains('@')) {
        let (kind, at) = event.split_once('@').unwrap();
        match kind {
            "" => {}
            "end" => last = "part_end".to_owned(),
            other => last = other.to_owned(),
        }
        events.push((last.clone(), at.parse().unwrap()));
    }
    events
}

#[test]
fn the_page_on_the_interface_has_the_seventeen_scenarios_as_they_are() {
    let rows = table(&read("docs/reference/interface.md"), "name");
    let names: Vec<&str> = rows.iter().map(|row| row[0].as_str()).collect();
    assert_eq!(names, COURSE);
    for row in &rows {
        let scenario = Scenario::load(&row[0]).unwrap().to_json();
        let number = |cell: &str| cell.parse::<f64>().unwrap();
        for (key, cell) in ["requests", "mix", "drops", "end_wait"].into_iter().zip(&row[1..]) {
            assert_eq!(scenario[key].as_f64(), Some(number(cell)), "{}: {key}", row[0]);
        }
        assert_eq!((&scenario["replicas"], &scenario["lifetime"]), (&5.into(), &30.into()));
        let event = |event: &Value| {
            (event["type"].as_str().unwrap().to_owned(), event["time"].as_f64().unwrap())
        };
        let events: Vec<_> = scenario["events"].as_array().unwrap().iter().map(event).collect();
        assert_eq!(events, events_of(&row[5]), "{}", row[0]);
        let benchmarks = ["total_msgs", "failures", "duplicates", "median_latency"];
        for (benchmark, cell) in benchmarks.into_iter().zip(&row[6..]) {
            let unit = if benchmark == "median_latency" { 1e3 } else { 1.0 };
            let shown: Vec<f64> = cell.split('/').map(number).collect();
            let thresholds = scenario["tests"]["benchmarks"][benchmark].as_array().unwrap();
            let held: Vec<f64> =
                thresholds.iter().map(|value| value.as_f64().unwrap() * unit).collect();
            let same = held.iter().zip(&shown).all(|(one, other)| (one - other).abs() < 1e-9);
            assert!(same && shown.len() == 3, "{} {benchmark}: {held:?}, {shown:?}", row[0]);
        }
    }
}

#[test]
fn the_page_on_profiles_has_every_limit_of_a_budget() {
    let page = read("docs/reference/profiles.md");
    for row in table(&page, "limit") {
        let limit: Result<Limits, _> = toml::from_str(&format!("{} = 1.0", row[0]));
        assert!(limit.is_ok_and(|limit| !limit.is_empty()), "{}", row[0]);
    }
    let all = table(&page, "limit").into_iter().map(|row| (row[0].clone(), Value::from(1.0)));
    let all: Limits = serde_json::from_value(Value::Object(all.collect())).unwrap();
    let none_left_out = !format!("{all:?}").contains("None");
    assert!(none_left_out, "docs/reference/profiles.md lacks a limit: {all:?}");
}

/// The names in `text` that start with `LACONIC_`.
fn variables(text: &str) -> BTreeSet<String> {
    let starts = text.match_indices("LACONIC_").map(|(at, _)| &text[at..]);
    starts
        .map(|rest| {
            let end = rest.find(|letter: char| !letter.is_ascii_uppercase() && letter != '_');
            rest[..end.unwrap_or(rest.len())].to_owned()
        })
        .collect()
}

#[test]
fn the_manual_has_every_variable_and_every_exit_status() {
    let page = read("docs/reference/course-replica.md");
    let read_by_replicas = variables(&read("src/course/process/environment.rs"));
    assert!(read_by_replicas.len() >= 6, "{read_by_replicas:?}");
    assert_eq!(first_cells(&table(&page, "variable")), read_by_replicas);
    let statuses = [
        ExitStatus::Good,
        ExitStatus::CheckFailed,
        ExitStatus::BadInput,
        ExitStatus::BudgetExceeded,
        ExitStatus::Environment,
        ExitStatus::Interrupted,
    ];
    let statuses: BTreeSet<String> =
        statuses.into_iter().map(|status| (status as u8).to_string()).collect();
    assert_eq!(first_cells(&table(&read("docs/reference/flags.md"), "status")), statuses);
}

/// Up to three that belong together share a reason.
#[test]
fn every_dependency_stands_below_its_reason() {
    let manifest = read("Cargo.toml");
    let (mut is_dependency, mut explained, mut count) = (false, 0, 0);
    for line in manifest.lines() {
        if line.starts_with('[') {
            (is_dependency, explained) = (line == "[workspace.dependencies]", 0);
        } else if line.starts_with('#') {
            explained = 3;
        } else if is_dependency && line.starts_with(|letter: char| letter.is_ascii_lowercase()) {
            assert!(explained > 0, "no reason above: {line}");
            (explained, count) = (explained - 1, count + 1);
        }
    }
    assert!(count > 30, "{count}");
    // No crate may declare an external dependency of its own.
    for package in packages() {
        let path = package["manifest_path"].as_str().unwrap();
        let manifest: toml::Table = read(path).parse().unwrap();
        for table in
            ["dependencies", "dev-dependencies"].iter().filter_map(|key| manifest.get(*key))
        {
            for (name, source) in table.as_table().unwrap() {
                assert!(source.get("workspace").or(source.get("path")).is_some(), "{path}: {name}");
            }
        }
    }
}

#[test]
fn no_test_hides_in_a_target_that_is_not_tested() {
    let targets = packages().into_iter().flat_map(|it| it["targets"].as_array().unwrap().clone());
    for target in targets.filter(|it| it["kind"][0] == "lib" && it["test"] == false) {
        let directory = Path::new(target["src_path"].as_str().unwrap()).parent().unwrap();
        for file in files_below(&[directory.to_str().unwrap()]) {
            let has_test = fs::read_to_string(&file).unwrap().contains("test]");
            assert!(!has_test, "{}: remove `test = false` from its Cargo.toml", file.display());
        }
    }
}

/// The workspace's packages, from `cargo metadata`. All of them must be default members.
fn packages() -> Vec<Value> {
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--format-version=1"]).current_dir(root());
    let metadata: Value = serde_json::from_slice(&cargo.output().unwrap().stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    assert_eq!(metadata["workspace_default_members"].as_array().unwrap().len(), packages.len());
    packages.clone()
}

/// The graph includes the dependencies of tests, for which cargo would allow a cycle.
#[test]
fn the_crate_graph_is_documented_and_has_no_cycle() {
    let name = |of: &Value| of["name"].as_str().unwrap().replace("laconic-", "");
    let uses = |package: &Value| -> BTreeSet<String> {
        let all = package["dependencies"].as_array().unwrap().iter();
        all.filter(|used| used.get("path").is_some()).map(name).collect()
    };
    let (mut left, mut listed, mut graph) = (packages(), BTreeSet::new(), String::new());
    left.retain(|package| !name(package).ends_with("-tests"));
    left.sort_by_key(name);
    while !left.is_empty() {
        let next = left.iter().position(|package| uses(package).is_subset(&listed));
        let package = left.remove(next.expect("the remaining crates form a cycle"));
        let used = Vec::from_iter(uses(&package)).join(" & ");
        if !used.is_empty() {
            graph += &format!("  {} --> {used}\n", name(&package));
        }
        listed.insert(name(&package));
    }
    assert!(read("docs/internals/build.md").contains(&graph), "the graph is now:\n{graph}");
}

/// The part of the source that a manifest or a crate's directory belongs to.
fn front_end(path: &Value) -> Option<&'static str> {
    let path = Path::new(path.as_str()?).strip_prefix(root().join("src")).ok()?;
    ["course", "store"].into_iter().find(|directory| path.starts_with(directory))
}

/// Only the program stands above both front ends. The lab and the test packages use the course.
#[test]
fn a_front_end_is_used_neither_by_the_other_nor_by_shared_crates() {
    let mut inside = 0;
    for package in packages().iter().filter(|it| it["name"] != "laconic") {
        let own = front_end(&package["manifest_path"]);
        let name = package["name"].as_str().unwrap();
        let is_above_course = name == "laconic-lab" || name.ends_with("-tests");
        let own = own.or(is_above_course.then_some("course"));
        for used in package["dependencies"].as_array().unwrap() {
            let other = front_end(&used["path"]);
            inside += usize::from(other.is_some());
            assert!(other.is_none() || other == own, "{} uses {}", package["name"], used["name"]);
        }
    }
    assert!(inside >= 5, "{inside}");
}

#[test]
fn the_core_has_the_profile_course_and_a_default_that_relies_on_no_clock() {
    assert_eq!(Tuning::course(), tuning_file::load("course").unwrap().tuning);

    let default = Tuning::default();
    assert_eq!((default.check(), default.lease(default.promise())), (Ok(()), Micros(0)));
}

#[test]
fn the_example_outside_the_workspace_is_that_of_the_cores_readme() {
    let example = read("examples/core-only/cluster.rs");
    assert!(read("src/raft/README.md").contains(example.split_once("\n\n").unwrap().1));
}

#[test]
fn the_manual_names_every_kind_and_every_cause() {
    let in_reports = |cause: &Cause| cause.name().replace('_', " ");
    let causes: BTreeSet<String> = Cause::ALL.iter().map(in_reports).collect();
    assert_eq!(first_cells(&table(&read("docs/reference/reports.md"), "cause")), causes);

    let design = read("docs/internals/design.md");
    let records = design.split_once("\n## 5. ").unwrap().1.split_once("\n## 6. ").unwrap().0;
    for kind in Kind::ALL {
        assert!(records.contains(&format!("`{}`", kind.name())), "{}", kind.name());
    }
}
