//! A healthy week, in a model of the figures. They age in a real [`History`].

use std::ops::Range;

use laconic_doctor::*;
use laconic_history::counts::Tally;
use laconic_history::*;
use laconic_raft::Micros;

use super::world::*;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
const STEP: u64 = 300;
const BYTES_PER_WRITE: u64 = 700;

/// The load from 1 to 20. It rises in the morning and falls in the evening, except at the weekend.
fn load(second: u64) -> u64 {
    let from_noon = (second % DAY).abs_diff(13 * HOUR);
    let is_weekend = matches!(second / DAY, 4 | 5);
    if is_weekend { 1 } else { ((6 * HOUR).saturating_sub(from_noon) / 400).clamp(1, 20) }
}

/// When the member with this `rank` is down on the day of `second`. All restart each evening.
fn downtime(rank: u8, second: u64) -> Range<u64> {
    let start = second / DAY * DAY + 21 * HOUR + 10 + 20 * u64::from(rank);
    start..start + 4
}

/// The backups, the nightly job, and the tokens that expire.
fn add_jobs(slice: &mut Slice, second: u64) {
    let at = slice.period.from;
    if second % (6 * HOUR) == HOUR {
        slice.events.push((at, Event::Acted { who: "timer".into(), act: AdminAction::Backup }));
        let backup = Tally { bytes_returned: 900 << 20, ..requests(1) };
        add_use(slice, "timer", Operation::Backup, "", backup);
        slice.syncs.longest_us = 120_000;
        slice.slow.push(SlowRequests { wait: Wait::Disk, count: 2, longest_us: 130_000 });
    }
    if second % DAY / 1_200 == 6 {
        add_use(slice, "report", Operation::Range, "/orders/", requests(1_500 * STEP));
    }
    if second.is_multiple_of(STEP) {
        let failure = Failures { kind: ErrorKind::Token, count: 1, ..Failures::default() };
        slice.errors.push(Failures { who: "shop".to_owned(), ..failure });
    }
}

fn slice(rank: u8, seconds: Range<u64>) -> Slice {
    let Range { start, end } = seconds;
    let mut slice = calm(rank, seconds);
    let level = load(start);
    let commits = 3 * level * (end - start);
    let writes = Tally {
        commits,
        conflicts: commits / 3,
        bytes_written: commits * BYTES_PER_WRITE,
        ..requests(commits)
    };
    add_use(&mut slice, "shop", Operation::Txn, "/queue/", writes);
    add_use(&mut slice, "shop", Operation::KeepAlive, "", requests(commits));
    // The history is compacted every hour.
    let revisions: u64 =
        (start / HOUR * HOUR..end).step_by(STEP as usize).map(|it| 9 * STEP * load(it)).sum();
    slice.levels.extend([
        (ResourceKind::History, Level::new(revisions, 0)),
        (ResourceKind::Quota, Level::new((200 << 20) + revisions * BYTES_PER_WRITE, 2 << 30)),
        (ResourceKind::Leases, Level::new(40 * level, 0)),
        (ResourceKind::Watchers, held(60 * level, 100_000, 30 * level)),
        (ResourceKind::Connections, held(20 * level, 10_000, 2)),
    ]);
    if rank == 0 {
        add_jobs(&mut slice, start);
    }
    for (_, link) in slice.links.iter_mut().filter(|(to, _)| downtime(**to, start).contains(&start))
    {
        *link = Link { down_us: slice.period.length().0, refusals: 2, ..Link::default() };
    }
    if end == downtime(rank, start).start {
        slice.events.push((time(end), Event::Stopped { failure: String::new() }));
    }
    if start == downtime(rank, start).end {
        let started =
            Event::Started { after: ExitKind::Stop, number: start as u32, memory_kills: None };
        slice.events.extend([(time(start), started), (time(start), Event::Ready)]);
    }
    slice
}

/// Asks the doctor about the last hour after each `pause`, and at last about all the `days`.
fn check_days(days: u64, pause: u64) {
    let mut histories = Vec::from_iter(ALL.map(|_| History::default()));
    let mut evidence = World::of(0, 0).evidence;
    let mut now = 0;
    while now < days * DAY {
        let is_rolling = (21 * HOUR..21 * HOUR + 60).contains(&(now % DAY));
        let next = if is_rolling { now + 2 } else { (now + 1).next_multiple_of(STEP) };
        for rank in ALL.filter(|rank| !downtime(*rank, now).contains(&now)) {
            histories[usize::from(rank)].push(CompressedSlice::of(&slice(rank, now..next)));
        }
        now = next;
        if now.is_multiple_of(pause) || now == days * DAY {
            for (member, history) in evidence.members.iter_mut().zip(&histories) {
                member.slices =
                    history.since(Micros(0)).iter().map(CompressedSlice::unpack).collect();
                member.now = time(now);
                member.compacts_within = Some(Micros::from_seconds(HOUR));
            }
            let last_hour = Period::new(time(now.saturating_sub(HOUR)), Micros::NEVER);
            for trouble in Diagnosis::troubles(&evidence, last_hour) {
                assert_eq!(trouble.severity, Severity::Note, "minute {}: {trouble:?}", now / 60);
            }
        }
    }
    let whole = diagnose(&evidence, Period::ALWAYS);
    assert_eq!(whole.verdict.status, Status::Healthy, "{:#?}", whole.troubles);
    let restarts = whole.troubles.iter().find(|trouble| trouble.kind == Kind::Restart);
    assert_eq!(restarts.unwrap().members.len(), 3);
}

#[test]
fn a_healthy_day_gives_no_warning() {
    check_days(1, 11 * HOUR);
}

#[test]
#[ignore = "slow"]
fn slow_a_healthy_week_gives_no_warning() {
    check_days(7, 11 * HOUR);
}

#[test]
#[ignore = "slow"]
fn slow_a_healthy_week_gives_no_warning_at_any_time() {
    check_days(7, 5 * STEP);
}
