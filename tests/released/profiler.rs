//! The files that `keep` has made with the latest release, apart from those that all releases have.

use std::fs;

use serde_json::Value;

use crate::{LATEST, assert_agrees, laconic, of, read_json, read_report, told, unpack};

fn path(name: &str) -> String {
    of(LATEST, name).display().to_string()
}

fn assert_says(arguments: &[&str], answer_file: &str) {
    let now: Value = serde_json::from_str(&told(arguments)).unwrap();
    assert_agrees(&read_json(LATEST, answer_file), &now, answer_file);
}

#[test]
fn a_run_with_clients_and_links_is_repeated_exactly() {
    let run = path("run");
    let fork = told(&["whatif", &run, "--at", "6", "--set", "linger_us=2000"]);
    assert!(fork.contains("What changed"), "{fork}");
}

#[test]
fn an_imported_run_has_the_same_figures() {
    let then = read_report(LATEST, "imported.json");
    assert_eq!(then[0]["run"]["engine"], "imported");
    let now = told(&["budget", &path("imported"), "--format", "json"]);
    assert_agrees(&then, &serde_json::from_str(&now).unwrap(), "imported.json");
}

#[test]
fn an_advised_profile_has_the_same_settings() {
    assert_says(&["profiles", &path("advised.toml"), "--json"], "advised.json");
}

#[test]
#[cfg(feature = "serve")]
fn saved_observations_have_the_same_figures() {
    let arguments = ["budget", &path("budget/run"), "--seeds", "0", "--format", "json"];
    assert_says(&arguments, "budget/report.json");
}

#[test]
#[cfg(feature = "serve")]
fn a_member_starts_with_an_advised_profile() {
    use crate::member::{Member, free_address};

    let directory = tempfile::tempdir().unwrap();
    let flags = ["--profile", &path("served.toml")];
    Member::start(directory.path(), "m1", &free_address(), &flags).address_when_ready();
}

#[test]
fn the_journal_of_a_campaign_is_merged_and_not_run_again() {
    let directory = tempfile::tempdir().unwrap();
    let journal = directory.path().join("campaign.jsonl").display().to_string();
    fs::copy(path("campaign.jsonl"), &journal).unwrap();

    assert!(told(&["campaign", "merge", &journal]).contains("40 runs good, 0 wrong"));
    assert!(laconic(&["campaign", "--seeds", "1..41", "-o", &journal]).status.success());
    assert_eq!(fs::read(journal).unwrap(), fs::read(path("campaign.jsonl")).unwrap());
}

#[test]
#[ignore = "slow"]
fn slow_the_shards_of_a_search_go_on_and_are_merged() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("search");
    unpack(&of(LATEST, "search"), &out);
    let out = out.to_str().unwrap();
    let [first, second] = [1, 2].map(|number| format!("{out}/shard-{number}-of-2"));

    let journal = || fs::read(format!("{first}/journal.jsonl")).unwrap();
    let before = journal();
    let search = ["tune", &path("crash.json"), "--profile", "textbook", "--runs", "168"];
    told(&[&search[..], &["--shard", "1/2", "--out", out]].concat());
    assert_eq!(journal(), before);

    let merged = told(&["tune", "merge", &first, &second, "--validate", "1", "--out", out]);
    assert!(merged.contains("front.csv"), "{merged}");
}
