//! The dashboards' files: they name only what the registry has, and follow our rules of design.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use laconic_instruments::metrics::family::{FAMILIES, FamilyKind, SERVED};
use laconic_raft::Cause;
use serde_json::Value;

use super::rules::{ALERTS, RECORDED, rules};

/// The types of panels that the dashboards use.
const PANELS: [&str; 6] = ["row", "stat", "timeseries", "state-timeline", "bargauge", "table"];
/// The units that the panels use.
const UNITS: [&str; 7] = ["short", "locale", "s", "reqps", "percentunit", "Bps", "bytes"];
/// The labels that keep the clusters of all jobs apart.
const OF_CLUSTER: &str = r#"job="$job",cluster="$cluster""#;
/// Averages since a leader began. Beside rates, they would give one figure two values.
const ON_NO_PANEL: [&str; 3] = [
    "laconic_messages_per_commit",
    "laconic_messages_per_commit_floor",
    "laconic_messages_per_read",
];

/// A dashboard, with the name of its file.
pub(super) struct Board {
    name: String,
    json: Value,
}

/// A query, with the title of its panel.
#[derive(Clone)]
pub(super) struct Asked {
    pub title: String,
    pub expression: String,
    pub legend: String,
}

impl Asked {
    /// Whether its value is a number of events in an interval.
    pub fn counts_events(&self) -> bool {
        self.expression.contains("max_over_time")
    }
}

pub(super) fn boards() -> Vec<Board> {
    let files = fs::read_dir(crate::workdir::project("dashboards/grafana")).unwrap();
    let mut boards: Vec<Board> = files
        .map(|file| {
            let path = file.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            Board { name, json: serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap() }
        })
        .collect();
    boards.sort_by(|one, other| one.name.cmp(&other.name));
    assert_eq!(boards.len(), 4);
    boards
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Board {
    pub fn uid(&self) -> String {
        text(&self.json["uid"])
    }

    pub fn panels(&self) -> &Vec<Value> {
        self.json["panels"].as_array().unwrap()
    }

    /// The panels that show something, each with its title.
    fn shown(&self) -> impl Iterator<Item = (String, &Value)> {
        let panels = self.panels().iter().filter(|panel| panel["type"] != "row");
        panels.map(|panel| (format!("{}: {}", self.name, text(&panel["title"])), panel))
    }

    /// The queries of all panels.
    pub fn queries(&self) -> Vec<Asked> {
        let of_panel = |panel: &Value| {
            let title = text(&panel["title"]);
            let targets = panel["targets"].as_array().cloned().unwrap_or_default();
            targets.into_iter().map(move |target| Asked {
                title: title.clone(),
                expression: text(&target["expr"]),
                legend: text(&target["legendFormat"]),
            })
        };
        self.panels().iter().flat_map(of_panel).collect()
    }

    /// The queries for the marks that are drawn over all panels.
    pub fn annotations(&self) -> Vec<Asked> {
        let list = self.json["annotations"]["list"].as_array().unwrap();
        let asked = list.iter().map(|annotation| Asked {
            title: text(&annotation["name"]),
            expression: text(&annotation["expr"]),
            legend: String::new(),
        });
        asked.collect()
    }

    fn variables(&self) -> &Vec<Value> {
        self.json["templating"]["list"].as_array().unwrap()
    }

    /// `query` as Grafana would ask it.
    pub fn substituted(query: &str, cluster: &str, replica: &str) -> String {
        query
            .replace("$__rate_interval", "3s")
            .replace("$__range", "8s")
            .replace("$__interval", "1s")
            .replace("$job", "laconic")
            .replace("$cluster", cluster)
            .replace("$member", replica)
    }
}

/// The names of series that an expression uses.
pub(super) fn names(expression: &str) -> BTreeSet<String> {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || "_:".contains(letter);
    expression
        .split(|letter| !is_part(letter))
        .filter(|word| {
            ["laconic_", "process_", "etcd_", "grpc_server_"].iter().any(|of| word.starts_with(of))
                || word.starts_with("laconic:")
        })
        .map(str::to_owned)
        .collect()
}

/// Whether `name` is a series of the server or its doctor, which are not in the registry.
pub(super) fn is_of_server(name: &str) -> bool {
    let families = include_str!("../../../src/store/server/telemetry/metrics/families.rs");
    let of_doctor = include_str!("../../../src/store/doctor/report/prometheus.rs");
    let family = name.strip_suffix("_bucket").unwrap_or(name);
    let is_in_registry = FAMILIES.iter().any(|known| known.name == family);
    let quoted = format!("\"{family}\"");
    !is_in_registry && (families.contains(&quoted) || of_doctor.contains(&quoted))
}

#[test]
fn every_query_speaks_of_what_there_is_and_every_family_is_on_a_panel() {
    let mut known: BTreeMap<String, &str> = BTreeMap::new();
    for family in FAMILIES.iter().chain(SERVED) {
        let suffixes: &[&str] = match family.kind {
            FamilyKind::Histogram => &["_bucket", "_sum", "_count"],
            _ => &[""],
        };
        for suffix in suffixes {
            known.insert(format!("{}{suffix}", family.name), family.name);
        }
    }
    let recorded: BTreeSet<String> = rules(RECORDED).into_iter().map(|rule| rule.name).collect();
    assert_eq!(recorded.len(), 19, "{recorded:?}");
    let mut shown = BTreeSet::from(ON_NO_PANEL);
    let boards = boards();
    let asked = boards.iter().flat_map(|board| [board.queries(), board.annotations()].concat());
    let of_rules = [RECORDED, ALERTS].into_iter().flat_map(rules).map(|rule| rule.expression);
    for expression in asked.map(|asked| asked.expression).chain(of_rules) {
        for name in names(&expression) {
            let family = known.get(&name);
            let exists = family.is_some() || recorded.contains(&name) || is_of_server(&name);
            assert!(exists, "{name} in {expression}");
            shown.extend(family.copied());
        }
    }
    let all: BTreeSet<&str> = FAMILIES.iter().chain(SERVED).map(|family| family.name).collect();
    assert_eq!(shown, all, "families on a panel");
}

#[test]
fn dashboards_are_well_formed() {
    let mut ids = BTreeSet::new();
    for board in boards() {
        let name = &board.name;
        assert!(ids.insert(board.uid()), "{name}: uid");
        assert!(board.json["schemaVersion"].as_u64().unwrap() >= 39, "{name}");
        let mut panel_ids = BTreeSet::new();
        let mut taken: BTreeMap<(u64, u64), String> = BTreeMap::new();
        for panel in board.panels() {
            let title = panel["title"].as_str().unwrap();
            assert!(panel_ids.insert(panel["id"].as_u64().unwrap()), "{name}: id of {title}");
            let kind = panel["type"].as_str().unwrap();
            assert!(PANELS.contains(&kind), "{name}: {title} is a {kind}");
            let place = ["x", "y", "w", "h"].map(|key| panel["gridPos"][key].as_u64().unwrap());
            let [x, y, width, height] = place;
            assert!(x + width <= 24 && width > 0 && height > 0, "{name}: {title} at {place:?}");
            for cell in (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y))) {
                let other = taken.insert(cell, title.to_owned());
                assert_eq!(other, None, "{name}: {title} lies over it");
            }
        }
    }
}

#[test]
fn every_panel_says_what_it_shows_and_in_which_unit() {
    for board in boards() {
        for (title, panel) in board.shown() {
            assert_eq!(panel["datasource"]["uid"], "${DS}", "{title}");
            assert!(!panel["targets"].as_array().unwrap().is_empty(), "{title}");
            let description = panel["description"].as_str().unwrap();
            assert!(description.len() > 20 && description.ends_with('.'), "{title}: {description}");
            let defaults = &panel["fieldConfig"]["defaults"];
            let unit = defaults["unit"].as_str().unwrap();
            assert!(UNITS.contains(&unit), "{title} in {unit}");
            let kind = panel["type"].as_str().unwrap();
            if ["stat", "timeseries", "bargauge"].contains(&kind) {
                let steps = defaults["thresholds"]["steps"].as_array();
                assert!(steps.is_some_and(|steps| !steps.is_empty()), "{title}: no thresholds");
            }
            assert!(defaults["noValue"].is_string(), "{title}: no text for missing data");
        }
        for asked in board.queries().iter().filter(|asked| asked.counts_events()) {
            let mut panels = board.shown().filter(|(title, _)| title.ends_with(&asked.title));
            let whole = panels.any(|(_, panel)| panel["fieldConfig"]["defaults"]["decimals"] == 0);
            assert!(whole, "{}: events are counted whole", asked.title);
        }
    }
}

/// A reducer that skips gaps shows a dead member's last value for as long as the time range lasts.
#[test]
fn no_panel_shows_an_old_value_as_the_current_one_and_missing_data_is_not_green() {
    for board in boards() {
        for (title, panel) in board.shown() {
            assert!(!panel["options"].to_string().contains("lastNotNull"), "{title}");
            if panel["type"] == "stat" {
                assert_eq!(panel["targets"][0]["instant"], true, "{title}");
                // Missing data gets the colour of the first step.
                let first = &panel["fieldConfig"]["defaults"]["thresholds"]["steps"][0];
                assert!(["text", "red"].contains(&&*text(&first["color"])), "{title}");
            }
        }
    }
}

#[test]
fn a_legend_of_labels_shows_the_largest_series_first() {
    for board in boards() {
        for (title, panel) in board.shown().filter(|(_, panel)| panel["type"] == "timeseries") {
            if text(&panel["targets"][0]["legendFormat"]).contains("{{") {
                let legend = &panel["options"]["legend"];
                assert_eq!(text(&legend["sortBy"]).to_lowercase(), legend["calcs"][0], "{title}");
                assert_eq!(legend["sortDesc"], true, "{title}");
            }
        }
    }
}

/// Grafana's default theme is dark, so the colours are those of the report's dark page.
#[test]
fn a_cause_has_the_same_colour_as_in_the_report() {
    let palette = include_str!("../../../src/profiler/budget/charts/palette.rs");
    let of_report = Cause::ALL.map(|cause| {
        let start = format!("(\"{}\", \"#", cause.name());
        let row = palette.lines().find(|line| line.trim().starts_with(&start)).unwrap();
        (cause.name().to_owned(), row.rsplit('"').nth(1).unwrap().to_owned())
    });
    let mut count = 0;
    for board in boards() {
        for (title, panel) in board.shown() {
            if !text(&panel["targets"][0]["legendFormat"]).contains("{{cause}}") {
                continue;
            }
            let overrides = panel["fieldConfig"]["overrides"].as_array().unwrap().iter();
            let colours = overrides.map(|one| {
                (
                    text(&one["matcher"]["options"]),
                    text(&one["properties"][0]["value"]["fixedColor"]),
                )
            });
            assert_eq!(BTreeMap::from_iter(colours), BTreeMap::from(of_report.clone()), "{title}");
            count += 1;
        }
    }
    assert_eq!(count, 4);
}

#[test]
fn every_query_is_of_the_one_cluster_that_is_chosen() {
    for board in boards() {
        for Asked { title, expression, .. } in [board.queries(), board.annotations()].concat() {
            for name in names(&expression) {
                assert!(expression.contains(&format!("{name}{{{OF_CLUSTER}")), "{title}: {name}");
            }
            let series = expression.matches(OF_CLUSTER).count();
            assert_eq!(series, expression.matches('{').count(), "{title}: {expression}");
        }
        let name = |variable: &Value| text(&variable["name"]);
        let names: Vec<String> = board.variables().iter().map(name).collect();
        let own: &[&str] = if board.uid() == "laconic-replica" { &["member"] } else { &[] };
        assert_eq!(names, [&["DS", "job", "cluster"], own].concat(), "{}", board.name);
        // With several values at once, the panels would show sums.
        for variable in &board.variables()[1..] {
            assert_eq!([&variable["multi"], &variable["includeAll"]], [false, false]);
        }
        let titles: Vec<String> =
            board.annotations().into_iter().map(|asked| asked.title).collect();
        assert_eq!(titles, ["Elections", "Kills"], "{}", board.name);
        assert_eq!(board.json["links"][0]["includeVars"], true, "{}", board.name);
    }
}
