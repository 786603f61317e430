//! Generates restarts, and slow, full, new or corrupt disks. In half of these runs the faults are
//! random. The others follow patterns in which a replica does harm if it forgets something that it
//! has acknowledged.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::{Member, MemberSet, Micros, Tuning};

use super::case::FAULTS_END;
use super::draw_settings::{among, as_in_the_paper, one_in};
use super::draw_troubles::{all_along, ask_more, copies_all_along, delay_all_along, length, whom};
use crate::scenario::{EventKind, Fault, FaultKind, FaultTarget, Found, Scenario};

/// Most faults of one kind.
const MAX_FAULTS: u64 = 12;

/// Adds crashes and restarts to `scenario`.
pub(super) fn fail_disks(random: &mut RandomStream, tuning: &mut Tuning, scenario: &mut Scenario) {
    match random.below(8) {
        0 | 1 => alternate_majorities(random, tuning, scenario),
        2 => repeat_former_incarnations(random, tuning, scenario),
        3 => restart_voters(random, tuning, scenario),
        _ => fail_at_random(random, scenario),
    }
}

/// Turns some new disks of `scenario` into damaged ones, which the replica detects itself. In one
/// run of eight, it replaces all faults with a restart from an old copy of a disk. The other
/// replicas are then able to detect that (rule R43).
pub(super) fn damage_disks(random: &mut RandomStream, scenario: &mut Scenario) {
    for fault in &mut scenario.network.faults {
        if let FaultKind::Restart { found: found @ Found::New, .. } = &mut fault.kind {
            *found = among(random, &[Found::New, Found::New, Found::Truncated, Found::Deleted]);
        }
    }
    if one_in(random, 8) {
        scenario.events.clear();
        scenario.network.faults = old_copy(random, scenario.replicas);
    }
}

/// One replica is down while the others make progress. When it returns, another restarts from an
/// old copy of its disk. Both lack the puts made meanwhile.
fn old_copy(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let first = random.below(replicas as u64);
    let whom = |place: u64| FaultTarget::Replica(Member(((first + place) % replicas as u64) as u8));
    let restart = |whom, found, at, lasts| {
        let kind = FaultKind::Restart { whom, found, told: false };
        Fault { kind, at: Micros(at), lasts: Micros(lasts) }
    };
    let copied_at = random.below(500_000);
    let away = 500_000 + random.below(1_500_000);
    let back_at = copied_at + 100_000 + away;
    vec![
        restart(whom(0), Found::Kept, copied_at, 1_000 + random.below(50_000)),
        restart(whom(1), Found::Kept, copied_at + 100_000, away),
        restart(whom(0), Found::Old, back_at - random.below(50_000), 1 + random.below(100_000)),
    ]
}

/// In one run of four, removes a minority of the replicas, which rejoin with new disks. Does
/// nothing if a replica is killed permanently or loses its disk.
pub(super) fn remove_members(random: &mut RandomStream, scenario: &mut Scenario) {
    let loses = |fault: &Fault| match fault.kind {
        FaultKind::Restart { found, .. } => found != Found::Kept,
        _ => false,
    };
    let all_stay = !scenario.events.iter().any(|event| is_kill(event.kind))
        && !scenario.network.faults.iter().any(loses);
    if one_in(random, 4) && all_stay {
        let leave = |fault: Fault| match fault.kind {
            FaultKind::Restart { whom, .. } => Fault { kind: FaultKind::Leave { whom }, ..fault },
            _ => fault,
        };
        let leaving = lost_disks(random, scenario.replicas, &[Found::New]);
        scenario.network.faults.extend(leaving.into_iter().map(leave));
    }
}

const fn is_kill(kind: EventKind) -> bool {
    matches!(kind, EventKind::KillLeader | EventKind::KillNonLeader)
}

fn fail_at_random(random: &mut RandomStream, scenario: &mut Scenario) {
    let replicas = scenario.replicas;
    let faults = &mut scenario.network.faults;
    faults.extend(restarts(random, replicas));
    if one_in(random, 3) {
        faults.extend(bad_disks(random, replicas));
    }
    // Killed replicas and replicas that lost their disks must together be a minority.
    if one_in(random, 3) && !scenario.events.iter().any(|event| is_kill(event.kind)) {
        faults.extend(lost_disks(random, replicas, &[Found::New, Found::New, Found::Rotten]));
    }
}

/// Crashes and restarts, sometimes of all replicas at once.
fn restarts(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let one = |random: &mut RandomStream| {
        let everyone = one_in(random, 6);
        let whom = whom(random, replicas);
        let found = Found::Kept;
        let kind = if everyone {
            FaultKind::RestartAll { found }
        } else {
            FaultKind::Restart { whom, found, told: one_in(random, 3) }
        };
        let at = Micros(random.below(FAULTS_END.0));
        Fault { kind, at, lasts: length(random, at) }
    };
    (0..1 + random.below(MAX_FAULTS)).map(|_| one(random)).collect()
}

/// Disks that are slow or full for a while.
fn bad_disks(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let one = |random: &mut RandomStream| {
        let whom = whom(random, replicas);
        let kind =
            if one_in(random, 2) { FaultKind::FullDisk { whom } } else { slow_disk(random, whom) };
        let at = Micros(random.below(FAULTS_END.0));
        Fault { kind, at, lasts: length(random, at) }
    };
    (0..1 + random.below(MAX_FAULTS)).map(|_| one(random)).collect()
}

fn slow_disk(random: &mut RandomStream, whom: FaultTarget) -> FaultKind {
    let sync = Micros(among(random, &[2_000, 20_000, 200_000, 1_000_000]));
    FaultKind::SlowDisk { whom, sync }
}

/// Restarts a minority of the replicas, possibly repeatedly, with a disk state from `found`.
fn lost_disks(random: &mut RandomStream, replicas: usize, found: &[Found]) -> Vec<Fault> {
    let (first, losers) = (random.below(replicas as u64), (replicas as u64 - 1) / 2);
    let one = |random: &mut RandomStream| {
        let rank = (first + random.below(losers)) % replicas as u64;
        let whom = FaultTarget::Replica(Member(rank as u8));
        let at = Micros(random.below(FAULTS_END.0));
        let found = among(random, found);
        let kind = FaultKind::Restart { whom, found, told: one_in(random, 3) };
        Fault { kind, at, lasts: length(random, at) }
    };
    (0..1 + random.below(4)).map(|_| one(random)).collect()
}

/// Alternates between two majorities that share one member. That member restarts at each switch,
/// and is the only link between the two.
fn alternate_majorities(random: &mut RandomStream, tuning: &mut Tuning, scenario: &mut Scenario) {
    if one_in(random, 2) {
        as_in_the_paper(tuning);
    }
    let replicas = among(random, &[3, 3, 3, 5]);
    scenario.replicas = replicas as usize;
    scenario.clock_drift_ppm.truncate(scenario.replicas);
    scenario.events.clear();
    let common = random.below(replicas);
    let rank = |place: u64| Member(((common + place) % replicas) as u8);
    let half = replicas / 2;
    let sides: [MemberSet; 2] =
        [(1..=half).map(rank).collect(), (half + 1..replicas).map(rank).collect()];
    let whom = FaultTarget::Replica(rank(0));
    let mut faults = vec![all_along(slow_disk(random, whom))];
    // A restarted replica waits out its longest promise. Then an election has to start.
    let election = tuning.promise_us + tuning.election_timeout_max_us;
    let mut at = Micros(0);
    for side in sides.into_iter().cycle() {
        let lasts = Micros(election + random.below(election)).min(FAULTS_END.since(at));
        faults.push(Fault { kind: FaultKind::Split { side }, at, lasts });
        at += lasts;
        if at >= FAULTS_END {
            break;
        }
        let found = among(random, &[Found::Kept, Found::Kept, Found::Kept, Found::New]);
        let kind = FaultKind::Restart { whom, found, told: false };
        faults.push(Fault { kind, at, lasts: Micros(1 + random.below(20_000)) });
    }
    scenario.network.faults = faults;
}

/// Replicas get new disks, and duplicates of their earlier messages arrive late, also during
/// readmission. Readmission is slow, because they receive nothing for a while and all disks are
/// slow. In half of the runs, leaders also crash.
fn repeat_former_incarnations(
    random: &mut RandomStream,
    tuning: &mut Tuning,
    scenario: &mut Scenario,
) {
    scenario.events.clear();
    tuning.lag_most_entries = among(random, &[1, 8, 64]);
    let most = Micros(among(random, &[300_000, 1_000_000, 3_000_000]));
    let sync = Micros(among(random, &[2_000, 20_000, 100_000]));
    let slow = |rank| FaultKind::SlowDisk { whom: FaultTarget::Replica(Member(rank)), sync };
    let mut faults: Vec<Fault> =
        (0..scenario.replicas as u8).map(|rank| all_along(slow(rank))).collect();
    faults.push(copies_all_along(random, most));
    for lost in lost_disks(random, scenario.replicas, &[Found::New]) {
        if let FaultKind::Restart { whom, .. } = lost.kind {
            let lasts = Micros(random.below(FAULTS_END.since(lost.at).0 + 1));
            faults.push(Fault { kind: FaultKind::Deaf { whom }, at: lost.at, lasts });
        }
        faults.push(lost);
    }
    if one_in(random, 2) {
        faults.extend(restarts(random, scenario.replicas));
    }
    scenario.network.faults = faults;
    ask_more(scenario);
}

/// Voters crash and restart immediately while several candidates ask for votes.
fn restart_voters(random: &mut RandomStream, tuning: &mut Tuning, scenario: &mut Scenario) {
    as_in_the_paper(tuning);
    let election = tuning.election_timeout_max_us;
    let most = Micros(1 + random.below(election * 2));
    let mut faults = vec![delay_all_along(random, most)];
    let mut at = Micros(random.below(election));
    while at < FAULTS_END {
        let whom = whom(random, scenario.replicas);
        let kind = FaultKind::Restart { whom, found: Found::Kept, told: false };
        faults.push(Fault { kind, at, lasts: Micros(1 + random.below(5_000)) });
        at += Micros(random.below(election));
    }
    scenario.network.faults = faults;
}
