//! Causes each trouble of members, disks and links, as strongly as the second argument says.

use laconic_history::*;
use laconic_mvcc::control::{Delays, TimerPlan};
use laconic_mvcc::measure::{LeaderChange, StepDownCause};
use laconic_raft::Micros;

use super::world::*;

pub fn remove(world: &mut World, rank: u8) {
    world.stop(rank, LATE);
    world.evidence.members.remove(rank.into());
    world.evidence.absent.push(AbsentMember { rank, reason: "Connection refused".into() });
}

fn change_leader(world: &mut World, second: u64, own_cause: Option<StepDownCause>) {
    let change = LeaderChange { to: 1, silence: Micros(9_000), ..LeaderChange::default() };
    let change = LeaderChange { term: second as _, own_cause, ..change };
    world.event(LEADER, second, &Event::LeaderChanged { change });
}

fn alarm(world: &mut World, seconds: u64) {
    world.each(ALL, 100 - seconds..100, |_, slice| slice.standing.no_space_us = 1_000_000);
}

pub fn missing_member(world: &mut World, until: u64) {
    if until < 100 {
        return world.restart(2, 80..until, ExitKind::Stop);
    }
    remove(world, 2);
}

pub fn crash(world: &mut World, crashes: u64) {
    world.restart(2, 80..85, if crashes > 0 { ExitKind::Crash } else { ExitKind::Stop });
}

pub fn restart(world: &mut World, times: u64) {
    for turn in 1..=times {
        world.restart(2, 20 * turn..20 * turn + 3, ExitKind::Stop);
    }
}

pub fn lost_majority(world: &mut World, until: u64) {
    world.restart(1, 70..until, ExitKind::Stop);
    world.restart(2, 80..90, ExitKind::Stop);
}

pub fn no_leader(world: &mut World, members: u64) {
    for member in world.evidence.members.iter_mut().rev().take(members as usize) {
        member.state.is_leaderless = true;
    }
}

pub fn split_cluster(world: &mut World, strays: u64) {
    let text = if strays > 0 { "it called one of cluster 7" } else { "it is no member" };
    world.fail(ONCE, CLIENT, ErrorKind::Stranger, text);
}

pub fn paused_process(world: &mut World, us: u64) {
    let figures = Processor { paused_us: us, longest_pause_us: us, ..Default::default() };
    world.each(FOLLOWER, ONCE, |_, slice| {
        slice.processor = figures.clone();
        slice.total.requests = 0;
    });
}

pub fn throttled_process(world: &mut World, throttled_us: u64) {
    let figures = Processor { throttled_us, ..Default::default() };
    world.each(FOLLOWER, LATE, |_, slice| slice.processor = figures.clone());
}

pub fn starved_process(world: &mut World, paused_us: u64) {
    let figures = Processor { paused_us, run_queue_us: 900_000, ..Default::default() };
    world.each(FOLLOWER, LATE, |_, slice| slice.processor = figures.clone());
}

pub fn swapping_process(world: &mut World, paused_us: u64) {
    let figures =
        Processor { paused_us, longest_pause_us: 60_000, major_faults: 30, ..Default::default() };
    world.each(FOLLOWER, LATE, |_, slice| slice.processor = figures.clone());
}

pub fn busy_member(world: &mut World, us: u64) {
    world.each(LEADER, ONCE, |_, slice| {
        slice.processor.longest_turn_us = us;
        slow(slice, Wait::Queue, us);
    });
}

pub fn slow_apply(world: &mut World, us: u64) {
    world.each(FOLLOWER, ONCE, |_, slice| slice.applying.longest_us = us);
}

pub fn slow_leader_disk(world: &mut World, us: u64) {
    world.each(LEADER, LATE, |_, it| {
        it.syncs = Work { count: 20, time_us: 20 * us, longest_us: us }
    });
}

pub fn slow_follower_disk(world: &mut World, us: u64) {
    world.each(FOLLOWER, ONCE, |_, it| {
        it.syncs = Work { count: 99, time_us: 900_000, longest_us: us }
    });
}

pub fn slow_disk_reads(world: &mut World, us: u64) {
    world.each(LEADER, ONCE, |_, slice| {
        slice.disk.longest_read_us = us;
        slow(slice, Wait::Read, us);
    });
}

pub fn partition(world: &mut World, longest_probe_us: u64) {
    world.link(ONCE, &Link { longest_probe_us, ..Default::default() });
}

pub fn flapping_link(world: &mut World, closes: u64) {
    world.link(ONCE, &Link { closes, ..Default::default() });
}

pub fn peer_unreachable(world: &mut World, down_us: u64) {
    let error = "failed to lookup m2".into();
    let link = Link { down_us, rejections: 2, received_bytes: 9, error, ..Link::default() };
    world.link(ONCE, &link);
}

pub fn mtu_mismatch(world: &mut World, opens: u64) {
    let reopened = Link { opens, closes: opens, tcp_retransmissions: 1, ..Link::default() };
    world.link(ONCE, &Link { longest_probe_us: opens * 500_000, ..reopened });
}

pub fn lossy_link(world: &mut World, tcp_segments: u64) {
    let lossy = Link { tcp_segments, tcp_retransmissions: 1, ..Link::default() };
    world.link(LATE, &Link { tcp_delivered_bytes: 900, ..lossy });
}

pub fn saturated_link(world: &mut World, seconds: u64) {
    let full = Link { backlog_bytes: 1 << 20, tcp_delivered_bytes: 1 << 20, ..Link::default() };
    world.link(80..80 + seconds, &Link { probes: 1, longest_probe_us: 90_000, ..full });
}

pub fn distant_member(world: &mut World, us: u64) {
    world.link(LATE, &probed(us, us));
}

/// m0 is 80 ms from the others, and leads until the second 60. The clients are at m1.
fn distant_first_leader() -> World {
    let mut world = World::new();
    let far = probed(80_000, 80_000);
    world.each(LEADER, 0..100, |_, it| it.links.values_mut().for_each(|link| link.merge(&far)));
    world.each(1..2, 10..59, |_, slice| slow(slice, Wait::Follower(2), 170_000));
    world.each(ALL, 60..100, |_, slice| slice.standing.leader = Some(1));
    world
}

#[test]
fn a_move_of_the_lead_ends_the_harm_of_a_distant_member() {
    let mut world = distant_first_leader();
    let verdict = world.diagnose().verdict;
    assert!(verdict.words.starts_with("Clients were hurt, until the lead moved"), "{verdict:?}");

    // The member's own clients are still far from the leader.
    world.each(LEADER, 70..80, |_, slice| slow(slice, Wait::Follower(2), 170_000));
    assert!(!world.diagnose().verdict.words.contains("until the lead moved"));
}

#[test]
fn a_lost_history_does_not_make_another_member_distant() {
    let mut world = distant_first_leader();
    world.each(LEADER, 60..100, |_, it| it.links.values_mut().for_each(|it| *it = Link::default()));
    world.evidence.members[2].slices.drain(..90);

    let troubles = world.diagnose().troubles;
    let distant =
        troubles.iter().find(|it| it.kind == laconic_doctor::Kind::DistantMember).unwrap();
    assert_eq!(distant.culprit.names(), ["m0"]);
    assert!(!distant.advice.contains("move-leader"));
}

#[test]
fn a_member_that_was_heard_until_a_moment_ago_may_have_stopped() {
    let mut world = World::new();
    world.evidence.members.pop();
    world.evidence.absent.push(AbsentMember { rank: 2, reason: "Connection refused".into() });
    world.link(LATE, &Link { received_bytes: 90, ..Link::default() });

    let trouble = world.trouble();
    assert!(trouble.words.contains("unless it has just stopped"), "{trouble:#?}");
    assert!(trouble.advice.starts_with("1. Run the doctor again"), "{trouble:#?}");
    assert!(trouble.advice.contains("--advertise-client-urls"), "{trouble:#?}");
}

#[test]
fn the_missing_member_and_not_the_distance_explains_the_lack_of_a_leader() {
    let mut world = World::new();
    distant_member(&mut world, 200_000);
    remove(&mut world, 1);
    no_leader(&mut world, 2);

    let troubles = world.diagnose().troubles;
    assert!(troubles.iter().any(|it| it.kind == laconic_doctor::Kind::DistantMember));
    let cause = troubles.iter().find(|it| it.words.contains("No member leads")).unwrap();
    assert_eq!(cause.kind, laconic_doctor::Kind::MissingMember);
}

pub fn lagging_member(world: &mut World, snapshots: u64) {
    for turn in 1..=snapshots {
        world.event(LEADER, 20 * turn, &Event::SnapshotSent { to: 2, failure: String::new() });
    }
}

pub fn transfer(world: &mut World, times: u64) {
    for second in 80..80 + times {
        change_leader(world, second, Some(StepDownCause::Transfer));
        let moved = Event::Acted { who: CLIENT.into(), act: AdminAction::LeaderMove };
        world.event(LEADER, second, &moved);
    }
}

pub fn pause(world: &mut World, second: u64) {
    change_leader(world, second, Some(StepDownCause::Paused(Micros(3_000_000))));
}

pub fn stalled_disk(world: &mut World, second: u64) {
    change_leader(world, second, Some(StepDownCause::StalledDisk));
}

pub fn unknown(world: &mut World, second: u64) {
    change_leader(world, second, None);
}

pub fn quota_full(world: &mut World, seconds: u64) {
    world.level(ResourceKind::Quota, |_| Level::new(79, 100));
    alarm(world, seconds);
}

pub fn disk_full(world: &mut World, seconds: u64) {
    world.level(ResourceKind::Quota, |_| Level::new(1, 100));
    world.level(ResourceKind::Disk, |_| Level::new(89 << 20, 100 << 20));
    alarm(world, seconds);
}

pub fn alarm_not_disarmed(world: &mut World, seconds: u64) {
    world.level(ResourceKind::Quota, |_| Level::new(59, 100));
    alarm(world, seconds);
}

pub fn quota_filling(world: &mut World, percent: u64) {
    world.level(ResourceKind::Quota, |_| Level::new(percent, 100));
}

pub fn disk_filling(world: &mut World, percent: u64) {
    world.level(ResourceKind::Disk, |_| Level::new(percent << 28, 100 << 28));
}

pub fn memory_full(world: &mut World, percent: u64) {
    world.level(ResourceKind::Memory, |_| Level::new(percent, 100));
}

pub fn corrupt_cluster(world: &mut World, corrupt_us: u64) {
    world.each(ALL, ONCE, |_, slice| {
        slice.standing.closed_us = 1_000_000;
        slice.standing.corrupt_us = corrupt_us;
    });
}

pub fn damaged_files(world: &mut World, values: u64) {
    world.level(ResourceKind::LostValues, |_| Level::new(values, 0));
}

pub fn lost_directory(world: &mut World, until: u64) {
    world.each(FOLLOWER, 0..until, |_, slice| slice.disk.lacks_directory = 1);
}

pub fn closed_for_move(world: &mut World, until: u64) {
    world.each(ALL, 80..until, |_, slice| slice.standing.closed_us = 1_000_000);
}

pub fn member_removed(world: &mut World, voters: u64) {
    world.event(ALL, 80, &Event::Removed { rank: 3, name: "m3".into() });
    for (rank, peer) in &mut world.evidence.members[0].state.members {
        peer.is_learner = u64::from(*rank) >= voters;
    }
}

pub fn dead_endpoint(world: &mut World, live: u64) {
    world.evidence.dead_endpoints.push("http://m9:2379: refused".into());
    world.evidence.is_live = live > 0;
}

pub fn only_local(world: &mut World, members: u64) {
    for peer in world.evidence.members[0].state.members.values_mut().take(members as usize) {
        peer.client_urls.push("http://127.0.0.1:2379".into());
    }
}

pub fn certificate_expiring(world: &mut World, days: u64) {
    world.level(ResourceKind::Certificate, |_| held(days * 86_400, 365 * 86_400, 0));
}

pub fn certificate_expired(world: &mut World, percent: u64) {
    world.level(ResourceKind::Certificate, |_| held(percent, 100, 0));
}

pub fn impossible_goal(world: &mut World, us: u64) {
    let state = &mut world.evidence.members[0].state;
    let plan = TimerPlan { timeout: Micros(2), heartbeat: Micros(1), failover: Micros(us) };
    state.goals.failover = Some(Micros(3_000_000));
    state.plan = Some((Delays::default(), plan));
}

pub fn clock_skew(world: &mut World, us: u64) {
    world.evidence.members[2].clock_ahead_us = us as i64;
}
