//! The generated parts of the reference are up to date. This command writes them again:
//!
//!     UPDATE_EXPECT=1 cargo test --test project reference

use std::collections::BTreeSet;
use std::fs;

use expect_test::expect_file;
use laconic_model::tuning_file;
use laconic_util::words::count;

use crate::conventions::files_below;
use crate::documents::{first_cells, table};
use crate::{read, root};

/// Checks the named parts of `page`, each of which stands between `<!-- begin NAME -->` and
/// `<!-- end NAME -->`. With `UPDATE_EXPECT` set, it replaces them instead.
fn check_generated(page: &str, parts: &[(&str, String)]) {
    let mut new = read(page);
    for (name, text) in parts {
        let (begin, end) = (format!("<!-- begin {name} -->\n"), format!("<!-- end {name} -->"));
        let from = new.find(&begin).expect(&begin) + begin.len();
        let to = new.find(&end).expect(&end);
        new.replace_range(from..to, &format!("\n{}\n\n", text.trim()));
    }
    expect_file![root().join(page)].assert_eq(&new);
}

/// The string literals in `source`, which has no escaped quotes.
fn literals(source: &str) -> Vec<&str> {
    source.split('"').skip(1).step_by(2).collect()
}

#[test]
#[cfg(feature = "serve")]
fn the_metrics_are_those_that_the_code_declares() {
    use laconic_instruments::metrics::family::{markdown_table, table_of};

    // The families with etcd's names are only listed, because etcd documents them.
    let of_server = table_of(laconic_server::SERVER_FAMILIES);
    let is_ours = |row: &&str| !row.starts_with("| `") || row.starts_with("| `laconic_");
    let (ours, of_etcd): (Vec<&str>, Vec<&str>) = of_server.lines().partition(is_ours);
    let names = Vec::from_iter(of_etcd.iter().filter_map(|row| row.split(' ').nth(1)));

    let parts =
        [("families", markdown_table()), ("server", ours.join("\n")), ("etcd", names.join(",\n"))];
    check_generated("docs/reference/metrics.md", &parts);
}

/// The name of each span that the code in `directory` opens with one of `macros`.
fn spans(directory: &str, macros: &[&str]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in files_below(&[directory]) {
        let source = fs::read_to_string(file).unwrap();
        let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let calls = macros.iter().flat_map(|name| source.split(name).skip(1));
        names.extend(calls.map(|call| literals(call)[0].to_owned()));
    }
    names
}

#[test]
fn the_spans_are_those_that_the_code_opens() {
    let page = read("docs/reference/spans.md");
    let (server, replica) = page.split_once("\n## Spans of the course's replica").unwrap();
    let listed = |text| first_cells(&table(text, "span"));
    assert_eq!(listed(server), spans("src/store/server", &["span_below!(", "stage_of!("]));
    assert_eq!(listed(replica), spans("src/course/process/spans.rs", &["info_span!("]));
}

/// The value of `setting` in `settings`, written as the table writes it.
fn written(settings: &toml::Table, setting: &str) -> String {
    match &settings[setting] {
        toml::Value::Integer(number) => count(number.unsigned_abs()),
        toml::Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// A setting's meaning and limits are written by hand, and its default value is generated.
#[test]
fn the_settings_have_the_values_of_the_default_profile() {
    let page = read("profiles/README.md");
    let course = toml::Table::try_from(tuning_file::load("course").unwrap().tuning).unwrap();
    assert_eq!(first_cells(&table(&page, "setting")), course.keys().cloned().collect());

    let mut text =
        "| setting | meaning | limits | course |\n| --- | --- | --- | --- |\n".to_owned();
    for row in page.lines().filter(|line| line.starts_with("| `")) {
        let by_hand = Vec::from_iter(row.trim_end_matches(" |").split(" | ").take(3));
        let setting = by_hand[0].trim_matches(['|', ' ', '`']);
        text += &format!("{} | {} |\n", by_hand.join(" | "), written(&course, setting));
    }
    check_generated("profiles/README.md", &[("settings", text)]);
}
