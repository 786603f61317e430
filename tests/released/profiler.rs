//! The files that `keep` has made since 0.6.0, apart from those that all releases have.

use std::fs;

use crate::{
    LATEST, V0_6, assert_agrees, laconic, of, path, read_json, read_report, since, told, told_json,
    unpack,
};

#[test]
fn a_run_with_clients_and_links_is_repeated_exactly() {
    let fork = told(&["whatif", &path(LATEST, "run"), "--at", "6", "--set", "linger_us=2000"]);
    assert!(fork.contains("What changed"), "{fork}");
}

#[test]
fn an_imported_run_has_the_same_figures() {
    for commit in since(V0_6) {
        let then = read_report(commit, "imported.json");
        assert_eq!(then[0]["run"]["engine"], "imported");
        let now = told_json(&["budget", &path(commit, "imported"), "--format", "json"]);
        assert_agrees(&then, &now, commit);
    }
}

#[test]
fn an_advised_profile_has_the_same_settings() {
    for commit in since(V0_6) {
        let now = told_json(&["profiles", &path(commit, "advised.toml"), "--json"]);
        assert_agrees(&read_json(commit, "advised.json"), &now, commit);
    }
}

#[test]
#[cfg(feature = "serve")]
fn saved_observations_have_the_same_figures() {
    for commit in since(V0_6) {
        let now = told_json(&["budget", &path(commit, "budget/run"), "--seeds=0", "--format=json"]);
        assert_agrees(&read_json(commit, "budget/report.json"), &now, commit);
    }
}

#[test]
#[cfg(feature = "serve")]
fn a_member_starts_with_an_advised_profile() {
    use crate::member::{Member, free_address};

    for commit in since(V0_6) {
        let directory = tempfile::tempdir().unwrap();
        let flags = ["--profile", &path(commit, "served.toml")];
        Member::start(directory.path(), "m1", &free_address(), &flags).address_when_ready();
    }
}

#[test]
fn the_journal_of_a_campaign_is_merged_and_not_run_again() {
    for kept in since(V0_6).map(|commit| of(commit, "campaign.jsonl")) {
        let directory = tempfile::tempdir().unwrap();
        let journal = directory.path().join("campaign.jsonl").display().to_string();
        fs::copy(&kept, &journal).unwrap();

        assert!(told(&["campaign", "merge", &journal]).contains("40 runs good, 0 wrong"));
        assert!(laconic(&["campaign", "--seeds", "1..41", "-o", &journal]).status.success());
        assert_eq!(fs::read(journal).unwrap(), fs::read(kept).unwrap());
    }
}

#[test]
#[ignore = "slow"]
fn slow_the_shards_of_a_search_go_on_and_are_merged() {
    for commit in since(V0_6) {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path().join("search");
        unpack(&of(commit, "search"), &out);
        let out = out.to_str().unwrap();
        let [first, second] = [1, 2].map(|number| format!("{out}/shard-{number}-of-2"));

        let journal = || fs::read(format!("{first}/journal.jsonl")).unwrap();
        let before = journal();
        let scenario = path(commit, "crash.json");
        let search = ["tune", &scenario, "--profile", "textbook", "--runs", "168"];
        told(&[&search[..], &["--shard", "1/2", "--out", out]].concat());
        assert_eq!(journal(), before);

        let merged = told(&["tune", "merge", &first, &second, "--validate", "1", "--out", out]);
        assert!(merged.contains("front.csv"), "{merged}");
    }
}
