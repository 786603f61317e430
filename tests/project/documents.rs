//! The tables of the documents match the code: knobs with their limits and values, scenarios and
//! their keys, limits, environment, exit statuses and causes. Dependencies have their reasons, and
//! every link leads to a file.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use laconic::budget::Limits;
use laconic::cli::ExitStatus;
use laconic::raft::{Cause, Kind};
use laconic::sim::scenario::{COURSE, EventKind, Scenario};
use laconic::tuning_file::{self, EMBEDDED};
use serde_json::Value;
use strum::VariantNames;

use crate::conventions::files_below;
use crate::root;

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The rows of the table in `text` whose first heading is `heading`, as cells without code marks.
fn table(text: &str, heading: &str) -> Vec<Vec<String>> {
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

fn first_cells(rows: &[Vec<String>]) -> BTreeSet<String> {
    rows.iter().map(|row| row[0].clone()).collect()
}

/// The value of `knob` in `knobs`, written as the table writes it.
fn written(knobs: &toml::Table, knob: &str) -> String {
    match &knobs[knob] {
        toml::Value::Integer(number) => with_commas(*number),
        toml::Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn with_commas(number: i64) -> String {
    let digits = number.to_string();
    let first = digits.len() % 3;
    let groups = digits.as_bytes()[first..].chunks(3).map(|group| str::from_utf8(group).unwrap());
    let groups = (first > 0).then_some(&digits[..first]).into_iter().chain(groups);
    groups.collect::<Vec<_>>().join(",")
}

#[test]
fn numbers_are_written_with_commas() {
    let cases = [(0, "0"), (64, "64"), (256, "256"), (1_000, "1,000"), (12_345_678, "12,345,678")];
    for (number, expected) in cases {
        assert_eq!(with_commas(number), expected);
    }
}

#[test]
fn the_table_of_knobs_has_every_knob_with_its_value_in_every_profile() {
    let page = read("profiles/README.md");
    let described = first_cells(&table(&read("docs/profiles.md"), "profile"));
    let rows = table(&page, "setting");
    let heads = page.lines().find(|line| line.starts_with("| setting |")).unwrap();
    let names: Vec<&str> = heads.trim_matches('|').split('|').skip(3).map(str::trim).collect();
    assert_eq!(names.len(), EMBEDDED.len());
    for (name, _) in EMBEDDED {
        let column = 3 + names.iter().position(|head| *head == name).unwrap();
        let knobs = toml::Table::try_from(tuning_file::load(name).unwrap().tuning).unwrap();
        assert_eq!(first_cells(&rows), knobs.keys().cloned().collect(), "{name}");
        for row in &rows {
            assert_eq!(row[column], written(&knobs, &row[0]), "{name}: {}", row[0]);
        }
        assert!(described.contains(name));
    }
}

/// A limit that is a plain number must be the one in the error for a value far above it.
#[test]
fn the_table_of_knobs_has_the_limits_of_every_knob() {
    let course: toml::Table = toml::from_str(EMBEDDED[0].1).unwrap();
    let mut held = 0;
    for row in table(&read("profiles/README.md"), "setting") {
        let (knob, limits) = (&row[0], row[2].replace(',', ""));
        let bounds = limits.trim_start_matches("0 or ").split_once(" to ");
        let Some((low, high)) =
            bounds.filter(|(low, high)| low.parse::<u64>().is_ok() && high.parse::<u64>().is_ok())
        else {
            continue;
        };
        let mut knobs = course.clone();
        knobs.insert(knob.clone(), toml::Value::Integer(4_000_000_000));
        let refusal = tuning_file::parse("mine.toml", &knobs.to_string()).unwrap_err().to_string();
        let rule = format!("{knob} must be {low} to {high}, is 4000000000");
        assert!(refusal.ends_with(&rule), "{refusal}, not {rule}");
        held += 1;
    }
    assert!(held >= 10, "{held}");
}

#[test]
fn the_page_on_scenarios_has_every_key_and_every_event() {
    let page = read("docs/scenarios.md");
    let keys = table(&page, "key")
        .into_iter()
        .chain(table(page.split_once("## Keys of our own").unwrap().1, "key"));
    let listed: BTreeSet<String> = keys.map(|row| row[0].clone()).collect();
    let scenario = Scenario { seed: Some(1), ..Scenario::load("crash-1").unwrap() }.to_json();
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
        assert!(page.contains(&format!("`{event}`")), "{event} is not in docs/scenarios.md");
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
    let rows = table(&read("docs/interface.md"), "name");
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
    let page = read("docs/profiles.md");
    for row in table(&page, "limit") {
        let limit: Result<Limits, _> = toml::from_str(&format!("{} = 1.0", row[0]));
        assert!(limit.is_ok_and(|limit| !limit.is_empty()), "{}", row[0]);
    }
    let all = table(&page, "limit").into_iter().map(|row| (row[0].clone(), Value::from(1.0)));
    let all: Limits = serde_json::from_value(Value::Object(all.collect())).unwrap();
    let none_left_out = !format!("{all:?}").contains("None");
    assert!(none_left_out, "docs/profiles.md lacks a limit: {all:?}");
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
    let page = read("docs/instruments.md");
    let read_by_replicas = variables(&read("src/course/process/environment.rs"));
    assert!(read_by_replicas.len() >= 6, "{read_by_replicas:?}");
    assert_eq!(first_cells(&table(&page, "variable")), read_by_replicas);
    let design = read("docs/research/design.md");
    let section = design.split_once("\n## 8. ").unwrap().1.split_once("\n## 9. ").unwrap().0;
    assert_eq!(variables(section), read_by_replicas, "design section 8");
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
    assert_eq!(first_cells(&table(&read("docs/getting-started.md"), "status")), statuses);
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
        let folder = Path::new(target["src_path"].as_str().unwrap()).parent().unwrap();
        for file in files_below(&[folder.to_str().unwrap()]) {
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
    assert!(read("docs/research/build.md").contains(&graph), "the graph is now:\n{graph}");
}

/// The part of the source that a manifest or a crate's folder belongs to.
fn front_end(path: &Value) -> Option<&'static str> {
    let path = Path::new(path.as_str()?).strip_prefix(root().join("src")).ok()?;
    ["course", "store"].into_iter().find(|folder| path.starts_with(folder))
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
fn the_default_tuning_of_the_core_is_the_profile_course() {
    assert_eq!(laconic::raft::Tuning::default(), tuning_file::load("course").unwrap().tuning);
}

#[test]
fn the_example_outside_the_workspace_is_that_of_the_cores_readme() {
    let example = read("examples/core-only/cluster.rs");
    assert!(read("src/raft/README.md").contains(example.split_once("\n\n").unwrap().1));
}

#[test]
fn the_design_names_every_kind_and_every_cause() {
    let design = read("docs/research/design.md");
    let records = design.split_once("\n## 5. ").unwrap().1.split_once("\n## 6. ").unwrap().0;
    let causes: BTreeSet<String> = Cause::ALL.iter().map(|cause| cause.name().into()).collect();
    assert_eq!(first_cells(&table(records, "cause")), causes);
    for kind in Kind::ALL {
        assert!(records.contains(&format!("`{}`", kind.name())), "{}", kind.name());
    }
}

/// All Markdown files of the project.
fn pages() -> Vec<PathBuf> {
    pages_in(&[
        "",
        "dashboards",
        "docs",
        "docs/research",
        "profiles",
        "src/raft",
        "tests/dashboards",
        "tests/foreign/labelled",
        "tests/model",
        "tests/mutants",
        "tests/planted",
    ])
}

/// The Markdown files directly in `folders`.
fn pages_in(folders: &[&str]) -> Vec<PathBuf> {
    let files = folders.iter().flat_map(|folder| fs::read_dir(root().join(folder)).unwrap());
    let mut pages: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    pages.retain(|path| path.extension().is_some_and(|ending| ending == "md"));
    pages.sort();
    pages
}

/// A heading's name in links: small letters, digits, and hyphens instead of spaces.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().trim().to_lowercase().replace(' ', "-")
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut count = 0;
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if target.starts_with("http") {
                continue;
            }
            count += 1;
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let path = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            assert!(path.is_file(), "{}: {target}", page.display());
            let there = fs::read_to_string(&path).unwrap_or_default();
            let mut headings = there.lines().filter_map(|line| line.strip_prefix('#'));
            let found = headings.any(|line| anchor(line.trim_start_matches('#')) == heading);
            assert!(heading.is_empty() || found, "{}: {target}", page.display());
        }
    }
    assert!(count >= 30, "{count}");
}

/// A path between code marks that starts with one of the project's folders must exist.
#[test]
fn every_path_that_a_page_names_exists() {
    const FOLDERS: [&str; 7] =
        ["src/", "tests/", "docs/", "benches/", "profiles/", "scenarios/", "dashboards/"];
    let mut seen = 0;
    for page in pages() {
        let text = fs::read_to_string(&page).expect("a page");
        for name in text.split('`').skip(1).step_by(2) {
            // A name with a choice or a blank in it stands for several files, or for a file of the
            // reader.
            let is_path = FOLDERS.iter().any(|folder| name.starts_with(folder))
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
                && !name.contains("NAME");
            if is_path {
                seen += 1;
                assert!(root().join(name).exists(), "{}: there is no {name}", page.display());
            }
        }
    }
    assert!(seen > 40, "{seen} paths");
}
