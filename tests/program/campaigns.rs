//! The store's campaign is driven like the course's: it resumes, and its shards merge.

use crate::workdir::{Done, Workdir};

/// The printed results, without the line about the speed.
fn results(done: &Done) -> Vec<&str> {
    assert_eq!(done.status, 0, "{done:?}");
    done.out.lines().filter(|line| !line.ends_with("runs per second")).collect()
}

fn check_results_are_saved(subject: &str) -> Done {
    let workdir = Workdir::new();
    let whole = workdir.run(&format!("campaign {subject} --seeds 1..2 -o found.jsonl"));
    assert_eq!(results(&workdir.run("campaign merge found.jsonl")), results(&whole));
    whole
}

#[test]
fn a_campaign_saves_its_results() {
    assert!(check_results_are_saved("").out.contains("\n1 runs good, 0 wrong;"));
}

#[test]
#[ignore = "slow"]
fn slow_a_store_campaign_saves_its_results() {
    let whole = check_results_are_saved("--store");
    assert_eq!(results(&whole).last(), Some(&"1 runs good, 0 wrong"));
}

#[test]
#[ignore = "slow"]
fn slow_a_store_campaign_resumes_without_repeating_a_seed() {
    let workdir = Workdir::new();
    let command = "campaign --store --seeds 1..7 -o found.jsonl";
    let whole = workdir.run(command);
    assert_eq!(results(&whole).last(), Some(&"6 runs good, 0 wrong"));
    let saved = || workdir.read("found.jsonl");
    let lines = saved();
    let kept = lines.split_inclusive('\n').filter(|line| !line.starts_with(r#"{"first":6"#));
    workdir.write("found.jsonl", kept.collect::<String>());
    assert_eq!(saved().lines().count(), 2);
    let part = workdir.run("campaign merge found.jsonl");
    assert!(part.out.ends_with("5 runs good, 0 wrong\nNot tried: 1 seeds\n"), "{part:?}");
    assert_eq!(results(&workdir.run(command)), results(&whole));
    assert_eq!(results(&workdir.run("campaign merge found.jsonl")), results(&whole));
}

#[test]
fn results_of_the_two_campaigns_are_not_mixed() {
    let workdir = Workdir::new();
    // The second shard has no seeds, so it only writes its first line.
    let store = workdir.run("campaign --store --seeds 1..2 --shard 2/2 -o store.jsonl");
    assert_eq!(results(&store), ["0 runs good, 0 wrong"]);
    results(&workdir.run("campaign --seeds 1..2 --shard 1/2 -o course.jsonl"));
    let words = ["another subject (--store)"];
    workdir.run("campaign merge course.1-of-2.jsonl store.2-of-2.jsonl").assert_refused(2, &words);
    workdir.run("campaign --seeds 1..2 --shard 2/2 -o store.jsonl").assert_refused(2, &words);
}
