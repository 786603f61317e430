//! The files `history` of three members of each release, and its file of `doctor --out`.
//!
//! The leader was killed and started again, and then a client filled the quota. The JSON files have
//! what that program's doctor answered.

use serde_json::Value;

use crate::{V0_4, assert_agrees, laconic, of, path, read_json, since, unpack};

const FIRST_WITH_A_DOCTOR: &str = "e561a3a";
const TROUBLES: [&str; 2] = ["crash", "quota_full"];

/// The figures must be the same. A later doctor may use other words, and may find more.
fn assert_same_diagnosis(commit: &str, sources: &[&str], answer_file: &str, troubles: &[&str]) {
    let output = laconic(&[&["doctor", "--json"], sources].concat());
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let now: Value = serde_json::from_slice(&output.stdout).unwrap();
    let then = read_json(commit, answer_file);
    for part in ["verdict", "symptoms", "member_states", "levels"] {
        assert_agrees(&then[part], &now[part], part);
    }
    for &name in troubles {
        let [then, now] = [&then, &now].map(|answer| {
            let mut troubles = answer["troubles"].as_array().unwrap().iter();
            troubles.find(|trouble| trouble["name"] == name).expect(name)
        });
        assert_agrees(then, now, name);
        assert_eq!(then["culprit"], now["culprit"], "{name}");
    }
}

#[test]
fn a_saved_file_has_the_same_diagnosis() {
    for commit in since(FIRST_WITH_A_DOCTOR) {
        let file = path(commit, "doctor/evidence.gz");
        assert_same_diagnosis(commit, &[&file], "doctor/evidence.json", &TROUBLES);
    }
}

#[test]
fn a_saved_file_about_a_full_etcd_has_the_same_diagnosis() {
    for commit in since(V0_4) {
        let file = path(commit, "doctor-for-etcd/evidence.gz");
        assert_same_diagnosis(commit, &[&file], "doctor-for-etcd/evidence.json", &["quota_full"]);

        let budget = laconic(&["budget", &file, "--format=json"]);
        let report: Value = serde_json::from_slice(&budget.stdout).unwrap();
        assert!(report[0]["members"][0]["seconds"].as_f64().unwrap() > 1.0, "{commit}");
    }
}

#[test]
fn the_histories_of_three_members_have_the_same_diagnosis() {
    for commit in since(FIRST_WITH_A_DOCTOR) {
        let parent = tempfile::tempdir().unwrap();
        let directories = ["m1", "m2", "m3"].map(|name| {
            let directory = parent.path().join(name);
            unpack(&of(commit, &format!("doctor/{name}")), &directory);
            directory.display().to_string()
        });
        let paths = directories.each_ref().map(String::as_str);
        assert_same_diagnosis(commit, &paths, "doctor/history.json", &TROUBLES);
    }
}
