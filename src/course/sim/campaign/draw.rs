//! Generates a test case from a seed. This is swarm testing (Groce and others, 2012): each seed
//! omits most kinds of faults and exaggerates the rest, because one kind can hide bugs that another
//! would expose.

use laconic_campaign::random_stream::{Probability, RandomStream};
use laconic_raft::{Member, MemberSet, Micros, Tuning};

use super::case::{Case, FAULTS_END, Options};
use super::draw_disks::{damage_disks, fail_disks, remove_members};
use super::draw_settings::{MAX_PACED, among, draw_other_tuning, draw_tuning, one_in};
use super::draw_troubles::{Trouble, length, whom};
use crate::scenario::{Event, EventKind, Fault, FaultKind, Network, Scenario, Tests, Thresholds};
use crate::virtual_time::Retuning;

/// How long requests come.
const LIFETIME: Micros = Micros::from_seconds(6);
/// Most faults of a run, besides crashes and the course's partitions.
const MAX_FAULTS: u64 = 12;

/// Generates the case of `seed`.
pub fn draw(seed: u64, options: &Options) -> Case {
    let mut random = RandomStream::new(seed, "campaign", 0);
    let trouble = Trouble::draw(&mut random);
    let replicas = match trouble {
        Some(Trouble::BrokenChains) => among(&mut random, &[5, 5, 7, 7, 8, 9, 9]),
        Some(Trouble::OldLeadersAsked) => among(&mut random, &[3, 3, 3, 5]),
        _ if one_in(&mut random, 64) => 21,
        _ => among(&mut random, &[3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7, 7, 8, 9]),
    };
    let (profile, mut tuning) = draw_tuning(&mut random, replicas, options);
    if let Some(trouble) = trouble {
        trouble.turn(&mut random, &mut tuning);
    }
    let precise = one_in(&mut random, 2);
    let through_codec = one_in(&mut random, 10);
    let mut scenario = scenario(&mut random, seed, replicas, &tuning);
    if let Some(trouble) = trouble {
        trouble.make(&mut random, &tuning, &mut scenario);
    }
    let mut disk_random = RandomStream::new(seed, "restarts", 0);
    if one_in(&mut disk_random, 4) {
        fail_disks(&mut disk_random, &mut tuning, &mut scenario);
        damage_disks(&mut RandomStream::new(seed, "damage", 0), &mut scenario);
        remove_members(&mut RandomStream::new(seed, "leaves", 0), &mut scenario);
        scenario.end_wait = Case::recovery(&tuning);
    }
    let mut late_random = RandomStream::new(seed, "repeats", 0);
    if one_in(&mut late_random, 8) {
        scenario.network.faults.push(repeats(&mut late_random));
    }
    let mut clock_random = RandomStream::new(seed, "clocks", 0);
    if one_in(&mut clock_random, 16) {
        scenario.network.faults.extend(clock_jumps(&mut clock_random, scenario.replicas));
    }
    let seldom = if trouble == Some(Trouble::LeadersCutOff) { 2 } else { 8 };
    let retuning = one_in(&mut random, seldom).then(|| {
        let tuning = draw_other_tuning(&mut random, replicas, &tuning, options);
        Retuning { at: scenario.start_wait + Micros(random.below(FAULTS_END.0)), tuning }
    });
    let recovery = retuning.as_ref().map(|retuning| Case::recovery(&retuning.tuning));
    scenario.end_wait = scenario.end_wait.max(recovery.unwrap_or_default());
    Case { seed, run_seed: seed, scenario, profile, tuning, retuning, precise, through_codec }
}

fn scenario(random: &mut RandomStream, seed: u64, replicas: usize, tuning: &Tuning) -> Scenario {
    let none = Thresholds([1.0, 2.0, 3.0]);
    let value_bytes = match random.below(32) {
        0 => 60_000,
        1 | 2 => 8_000,
        3..=6 => 1_000,
        _ => 0,
    };
    let max_requests = if value_bytes > 8_000 || replicas > 9 { 60 } else { 200 };
    let requests = 40 + random.below(max_requests - 39);
    Scenario {
        name: format!("campaign-{seed}"),
        lifetime: LIFETIME,
        replicas,
        requests,
        mix: among(random, &[0.1, 0.3, 0.3, 0.5, 0.8]),
        start_wait: Micros(tuning.startup_silence_us / 2),
        end_wait: Case::recovery(tuning),
        drops: 0.0,
        seed: None,
        max_packets: 900_000,
        events: events(random, replicas),
        tests: Tests {
            total_messages: none,
            failures: none,
            duplicates: none,
            median_latency: none,
            maximum_get_fail_fraction: 1.0,
            maximum_put_fail_fraction: 1.0,
            maximum_get_generation_fail_fraction: 1.0,
            maximum_appends_batched_fraction: 1.0,
        },
        shared_keys: !one_in(random, 4),
        clients: None,
        burst: among(random, &[0, 0, 1, 1, 4, 16, 60]),
        value_bytes,
        network: Network { faults: faults(random, replicas), ..Network::default() },
        clock_drift_ppm: clocks(random, replicas),
        pace: replicas <= MAX_PACED && one_in(random, 2),
        budget: Default::default(),
    }
}

/// How fast the clocks run. One seed in three lets them differ by more than leases allow.
fn clocks(random: &mut RandomStream, replicas: usize) -> Vec<i32> {
    let most = among(random, &[0u64, 500, 10_000, 10_000, 150_000, 350_000]);
    (0..replicas).map(|_| random.below(2 * most + 1) as i32 - most as i32).collect()
}

/// Crashes that leave a quorum alive, and the course's partitions, which depend on the current
/// leader. The last event ends the partition.
fn events(random: &mut RandomStream, replicas: usize) -> Vec<Event> {
    use EventKind::{CutLeader, KillLeader, KillNonLeader, PartEasy, PartEnd, PartHard};
    let most = among(random, &[0, 0, 1, 2, 4, 8]);
    let mut crashes = random.below(replicas.div_ceil(2) as u64);
    let mut events = Vec::new();
    for _ in 0..most {
        let kinds = [CutLeader, CutLeader, KillLeader, KillNonLeader, PartEasy, PartEnd, PartHard];
        let kind = among(random, &kinds);
        let crash = matches!(kind, KillLeader | KillNonLeader);
        if crash && crashes == 0 {
            continue;
        }
        crashes -= u64::from(crash);
        events.push(Event { kind, at: Micros(random.below(FAULTS_END.0)) });
    }
    if !events.is_empty() {
        events.push(Event { kind: PartEnd, at: FAULTS_END });
    }
    events.sort_by_key(|event| event.at);
    events
}

/// How many kinds of faults there are to draw from.
const KINDS: u64 = 10;

/// Faults of a few kinds. All end by `FAULTS_END`, but delayed messages and duplicates may arrive
/// later.
fn faults(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let kinds: Vec<u64> = (0..KINDS).filter(|_| one_in(random, 3)).collect();
    let count = random.below(MAX_FAULTS + 1);
    let mut faults = Vec::new();
    for _ in 0..count {
        let Some(kind) = random.pick(&kinds).copied() else {
            break;
        };
        if kind == KINDS - 1 {
            faults.extend(flapping(random, replicas));
            continue;
        }
        let kind = fault_kind(random, kind, replicas);
        let at = Micros(random.below(FAULTS_END.0));
        faults.push(Fault { kind, at, lasts: length(random, at) });
    }
    faults.sort_by_key(|fault| fault.at);
    faults
}

fn fault_kind(random: &mut RandomStream, kind: u64, replicas: usize) -> FaultKind {
    let fraction = |random: &mut RandomStream| among(random, &[0.01, 0.05, 0.1, 0.2, 0.3, 0.5]);
    let most = |random: &mut RandomStream| {
        Micros(among(random, &[300, 2_000, 20_000, 200_000, 2_000_000, 30_000_000]))
    };
    match kind {
        0 => FaultKind::Loss { fraction: fraction(random) },
        1 => FaultKind::Delay { fraction: fraction(random), most: most(random) },
        2 => FaultKind::Duplicates { fraction: fraction(random), most: most(random) },
        3 => FaultKind::Cut { from: some(random, replicas), to: some(random, replicas) },
        4 => FaultKind::Mute { whom: whom(random, replicas) },
        5 => FaultKind::Deaf { whom: whom(random, replicas) },
        6 => FaultKind::Pause { whom: whom(random, replicas) },
        7 => {
            let turn = Micros(among(random, &[200, 2_000, 10_000, 40_000, 100_000]));
            FaultKind::Slow { whom: whom(random, replicas), turn }
        }
        _ => {
            let bytes = among(random, &[1_000, 5_000, 20_000, 100_000]);
            FaultKind::SmallSocket { whom: whom(random, replicas), bytes }
        }
    }
}

/// Duplicates client requests until `FAULTS_END`.
fn repeats(random: &mut RandomStream) -> Fault {
    let fraction = among(random, &[0.05, 0.2, 0.5, 1.0]);
    let most = Micros(among(random, &[300, 20_000, 300_000, 1_500_000]));
    Fault { kind: FaultKind::Repeats { fraction, most }, at: Micros(0), lasts: FAULTS_END }
}

/// Clocks that jump ahead, by less than an election timeout or by much more.
fn clock_jumps(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let one = |random: &mut RandomStream| {
        let by = Micros(among(random, &[1_000, 100_000, 1_000_000, 60_000_000, 3_600_000_000]));
        let at = Micros(random.below(FAULTS_END.0));
        let kind = FaultKind::ClockJump { whom: whom(random, replicas), by };
        Fault { kind, at, lasts: Micros(1) }
    };
    (0..1 + random.below(4)).map(|_| one(random)).collect()
}

/// A partition that comes and goes.
fn flapping(random: &mut RandomStream, replicas: usize) -> Vec<Fault> {
    let side = some(random, replicas);
    let period = 20_000 + random.below(600_000);
    let mut at = Micros(random.below(FAULTS_END.0));
    let mut faults = Vec::new();
    for _ in 0..2 + random.below(6) {
        let lasts = Micros(1 + random.below(period)).min(FAULTS_END.since(at));
        if lasts > Micros(0) {
            faults.push(Fault { kind: FaultKind::Split { side }, at, lasts });
        }
        at += Micros(period);
    }
    faults
}

/// Some replicas, at least one and not all.
fn some(random: &mut RandomStream, replicas: usize) -> MemberSet {
    let even = Probability::of(0.5);
    let mut set: MemberSet =
        (0..replicas as u8).map(Member).filter(|_| random.chance(even)).collect();
    let one = Member(random.below(replicas as u64) as u8);
    if set.is_empty() {
        set.insert(one);
    } else if set.len() == replicas {
        set.remove(one);
    }
    set
}
