//! A small campaign.

use laconic_campaign::test_seeds;
use laconic_mvcc::node::Settings;

use crate::case::Case;
use crate::cluster::{Cluster, Setup};

#[test]
fn random_clusters_survive_random_faults() {
    let run = |seed| Case::draw(seed).run().unwrap_or_else(|one| panic!("seed {seed}: {one:?}"));
    let runs: Vec<_> = (1..=test_seeds::count(30)).map(run).collect();
    // A few seeds need not meet everything.
    if !test_seeds::tries_all() {
        return;
    }
    let of_faults = ["snapshots installed", "leases expired", "ranks reused", "strains"];
    let of_reads = ["watch events", "repairs of values", "stopped backups", "nearly full disks"];
    let of_users = ["writes of users allowed", "writes of users denied", "tokens refused"];
    let of_distance = ["early commits at followers", "traps on long links"];
    for name in of_faults.into_iter().chain(of_distance).chain(of_reads).chain(of_users) {
        assert!(runs.iter().any(|counts| counts.get(name) > Some(&0)), "no {name}");
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    assert!(Case::draw(3).story() == Case::draw(3).story());
}

/// These seeds found their faults without users. The first two flip a bit in a write whose checksum
/// ends a sector with a zero (rule R55).
#[test]
#[ignore = "slow"]
fn slow_seeds_that_have_found_a_fault_pass() {
    for seed in [45_883, 46_567, 3_827, 78_918] {
        assert_eq!(Case::draw(seed).without_users().run().err(), None, "{seed}");
    }
}

/// In the first ten, a member with a gap in its log declines the states that come late (rule R65).
/// In the next two, the last copy of a value is behind such a gap (rule R61). Then a leader goes
/// back twice while it has no connection (rule R52), and a watcher needs a lost, compacted value.
#[test]
#[ignore = "slow"]
fn slow_seeds_that_have_found_a_fault_in_a_repair_pass() {
    let declining = [5_050, 9_874, 17_712, 22_960, 27_184, 28_583, 49_676, 61_544, 67_607, 69_551];
    for seed in declining.into_iter().chain([4_313, 4_485, 34_548, 51_815]) {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// A member loses its term twice, and repeats an incarnation. A founder forgets in one repair that
/// it has peers (both rule R67). One write stretches the log's last segment (rule R65).
#[test]
#[ignore = "slow"]
fn slow_seeds_that_have_found_a_fault_after_rare_damage_or_a_large_write_pass() {
    for seed in [65_379, 40_535, 61_100] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// The machines of a lasting condition sync ten times as slowly as those before it.
#[test]
#[ignore = "slow"]
fn slow_the_bound_on_a_request_follows_the_machines() {
    for seed in [17_000, 40_200, 55_700] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// A learner's sync takes longer than a watcher may wait. But it serves none (rule R75).
#[test]
fn a_learner_hears_of_a_commit_after_its_own_sync() {
    assert_eq!(Case::draw(93_224).run().err(), None);
}

/// The other follower has never heard the start in an old directory. A new member gets the rank of
/// a lone founder. Damage takes the write with an announcement (all rule R80).
#[test]
fn seeds_that_have_found_a_fault_in_an_announcement_pass() {
    assert_eq!(Case::draw(9).run_accidents(), Ok(()));
    for seed in [16, 526] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// The only voter loses its power between its election and the sync of its vote (rule R35).
#[test]
fn a_seed_that_has_found_two_leaders_in_a_term_passes() {
    assert_eq!(Case::draw(7_797).run().err(), None);
}

/// A member in doubt has waited for a dead voter, and then hears of a longer log (rule R79).
#[test]
fn a_member_in_doubt_waits_only_once_for_an_absent_voter() {
    assert_eq!(Case::draw(18_536).run().err(), None);
}

/// The round trips fall while the cluster rests, and its heartbeats become more frequent.
#[test]
fn the_bound_on_idle_messages_follows_the_heartbeats() {
    assert_eq!(Case::draw(33_867).run().err(), None);
}

/// The gap swings under bursts that drift against the windows, and under serial clients (rule R85).
#[test]
#[ignore = "slow"]
fn slow_seeds_that_have_found_a_swing_pass() {
    for seed in [16_202, 19_502] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// The operator removes a member during a check, and a leader commits in the moment of its stop.
#[test]
fn seeds_that_have_found_a_fault_of_the_simulator_pass() {
    for seed in [60_536, 86_856] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// A restored cluster inherits a limit on the key that the check puts.
#[test]
fn a_recovered_cluster_serves_once_its_limits_are_lifted() {
    assert_eq!(Case::draw(601).run().err(), None);
}

/// A power loss leaves the marker with its temporary name too.
#[test]
fn r88_an_interrupted_conversion_leaves_no_file_behind() {
    assert_eq!(Case::draw(231).run().err(), None);
}

/// A rebuilt log has a snapshot but no state file, and a foreign file has a state file's name.
#[test]
fn r88_a_conversion_takes_no_foreign_state_file() {
    assert_eq!(Case::draw(17_115).run().err(), None);
}

/// The last write prepares a large segment: after a snapshot, and just after a clean-up.
#[test]
#[ignore = "slow"]
fn slow_r65_an_idle_member_frees_the_segment_that_it_has_prepared() {
    for seed in [4_900, 5_200, 12_800] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// A segment's first sync fails while the next segment is being made.
#[test]
fn r44_a_half_made_segment_is_no_damage() {
    assert_eq!(Case::draw(38_862).run().err(), None);
}

/// A former leader learns of its successor from a third member, while a read waits for an announced
/// entry. A follower crashes before it has synced such an entry, and may then find no leader.
#[test]
#[ignore = "slow"]
fn slow_r93_seeds_that_have_found_a_fault_in_an_announcement_pass() {
    for seed in [16, 581, 12_320] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// The writes end in the middle of a series of surveys.
#[test]
fn r92_a_cluster_that_falls_idle_makes_no_survey_and_keeps_its_leader() {
    for seed in [5_265, 19_650] {
        assert_eq!(Case::draw(seed).run().err(), None, "{seed}");
    }
}

/// A follower is sent all commits, and misses a new one in the same turn (rule R75).
#[test]
fn a_follower_that_falls_behind_again_is_not_late() {
    assert_eq!(Case::draw(37_213).run().err(), None);
}

/// A follower restarts and misses announced entries. Then the leader's disk loses their only copy.
#[test]
fn r93_a_follower_does_not_wait_for_ever_for_announced_entries() {
    assert_eq!(Case::draw(56_675).run().err(), None);
}

/// Each trap on long links occurs at least ten times.
#[test]
fn r93_the_traps_on_long_links_lose_no_write_and_stop_no_cluster() {
    for seed in 0..240 {
        let setup = Setup::calm(3, Settings::new(Settings::ELECTION_TIMEOUT));
        crate::distance::check(&mut Cluster::new(seed, setup), seed);
    }
}
