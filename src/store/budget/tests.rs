//! What real clusters cannot show quickly. `tests/serve/test_budget.py` has the rest.

use std::collections::BTreeMap;

use laconic_history::counts::table::MAX_ROWS;
use laconic_history::counts::{NotableEvent, Observation, Sent, Spent, Tally, prefixes, printable};
use laconic_history::{
    Evidence, MemberHistory, Operation, Period, ServedRequest, Slice, Stage, StatedBudget,
    StatsDetailLevel, Usage,
};
use laconic_mvcc::measure::{Bottleneck, ExpensiveWrite, Purpose, RequestTimeline};
use laconic_raft::{Cause, Disposition, Kind, Member, Micros, To, Why};
use laconic_records::{Fact, Record};

use crate::{Report, offsets};

/// The report for the members in `all`, with what can be diagnosed without their histories.
pub fn report_of(all: &[Observation]) -> Report {
    let mut evidence = Evidence::default();
    evidence.add_observations(all);
    Report::new(all, &evidence, Period::ALWAYS)
}

pub fn sent(purpose: Purpose, messages: u64) -> Sent {
    Sent { purpose, kind: "append".into(), cause: String::new(), messages, bytes: 0 }
}

/// Counts a write that shared its batch with this many `others`.
fn write(usage: &mut Usage, client: &str, key: String, others: u64) {
    let batch_parts = 1_000_000 / (others + 1);
    let tally =
        Tally { requests: 1, commits: 1, batch_parts, bytes_written: 9, ..Tally::default() };
    usage.add(&ServedRequest {
        client: client.into(),
        operation: Operation::Put,
        key: key.into(),
        tally,
        ..ServedRequest::default()
    });
}

#[test]
fn prefixes_come_from_the_keys_alone() {
    let of = |key: &str| Vec::from_iter(prefixes(key.as_bytes()).map(printable));
    assert_eq!(of("/registry/leases/w1"), ["/registry/", "/registry/leases/"]);
    assert_eq!(of("a:b:c:d:e:f"), ["a:", "a:b:", "a:b:c:", "a:b:c:d:"]);
    assert_eq!([of("job-17"), of("key17"), of("/hello")], [["job-"], ["key"], ["/hello"]]);
    assert!(of("").is_empty() && of("17").is_empty());
}

#[test]
fn a_name_stays_text() {
    assert_eq!(printable(b"\x1b[2J\xff\\\"\n"), r#"\u{1b}[2J\xff\\"\n"#);
    assert_eq!(printable("größe\u{202e}".as_bytes()), r"größe\u{202e}");
}

#[test]
fn a_busy_name_is_counted_exactly_among_endless_others() {
    let mut usage = Usage::default();
    (0..50_000).for_each(|number| write(&mut usage, "old", format!("/old/{number}/x"), 0));
    let before = usage.observe(StatsDetailLevel::Summary);
    for number in 0..50_000 {
        write(&mut usage, &format!("client {number}"), format!("/users/{number}/x"), 0);
        if number % 10 == 0 {
            write(&mut usage, "busy", format!("/users/busy/{number}"), 0);
        }
    }
    let after = usage.observe(StatsDetailLevel::Summary);
    assert!(after.clients.len() <= MAX_ROWS && after.prefixes.len() <= MAX_ROWS);
    let report = report_of(&[after.since(&before)]);
    let first = |rows: &[crate::shares::Share], count| {
        Vec::from_iter(rows[..count].iter().map(|row| format!("{} {}", row.name, row.commits)))
    };
    assert_eq!(first(&report.prefixes, 2), ["/users/ 50000", "/users/busy/ 5000"]);
    assert_eq!(first(&report.clients, 1), ["busy 5000"]);
}

#[test]
fn a_batch_is_divided_among_its_writes_and_the_shares_add_up() {
    let mut usage = Usage::default();
    write(&mut usage, "alone", "a/".into(), 0);
    (0..4).for_each(|_| write(&mut usage, "together", "b/".into(), 3));
    let sent = vec![sent(Purpose::Write, 8), sent(Purpose::Heartbeat, 3)];
    let spent = Spent { commits: 5, log_syncs: 4, syncs: 5, ..Spent::default() };
    let report =
        report_of(&[Observation { sent, spent, ..usage.observe(StatsDetailLevel::Summary) }]);
    for rows in [&report.clients, &report.prefixes] {
        let costs = Vec::from_iter(rows.iter().map(|row| (row.commits, row.messages, row.syncs)));
        assert_eq!(costs, [(4, 4.0, 2.0), (1, 4.0, 2.0), (0, 3.0, 1.0)]);
    }
}

#[test]
fn the_short_report_says_why_more_followers_than_a_quorum_were_asked() {
    let sent = vec![sent(Purpose::Write, 40)];
    let spent = Spent { spare_messages: 20, third_copy_messages: 10, ..Spent::default() };
    let report = report_of(&[Observation { sent, spent, ..Observation::default() }]);

    let text = laconic_util::terminal::text(&crate::document::brief(&report, &[]));
    assert!(text.contains("20 for spare followers: Some answers were late"), "{text}");
    assert!(text.contains("10 for third copies: The links are long"), "{text}");
}

#[test]
fn a_slow_request_names_its_longest_stage_and_what_it_waited_behind() {
    let name = |member: Member| format!("m{}", member.0 + 1);
    let tally = Tally { busy_us: 500_000, ..Tally::default() };
    let mut served = ServedRequest {
        client: "api".into(),
        operation: Operation::Put,
        key: "/a/b".into(),
        tally,
        ..ServedRequest::default()
    };
    let key = "/big/".into();
    let heavy = ExpensiveWrite {
        index: 1,
        origin: Member(2),
        operation: Operation::Delete,
        key,
        changed_keys: 9_000,
        bytes: 20,
    };
    served.add_write(RequestTimeline {
        consensus_time: Micros(9_000),
        bottleneck: Bottleneck::Follower(Member(1)),
        apply_time: Micros(90_000),
        delayed_by: Some(heavy.into()),
        ..RequestTimeline::default()
    });
    assert_eq!(
        served.explain(name),
        "a put under /a/ from api took 500 ms; applying took 90 ms; it waited behind a delete of \
         9,000 keys under /big/ sent to m3"
    );
    served.add_stage_time(Stage::Send, Micros(400_000));
    assert!(served.explain(name).contains("; sending the response took 400 ms;"));
}

#[test]
fn clocks_are_aligned_from_the_fastest_messages() {
    let clocks = [0, 5_000_000, 70];
    let mut records = Vec::new();
    let kind = Kind::Append;
    let why = Why::Own(Cause::Heartbeat);
    let term = 1;
    let messages = [(1, 0, 100), (0, 1, 100), (0, 1, 900), (1, 2, 40), (2, 1, 40), (2, 1, 7_000)];
    for (number, (from, to, delay)) in (1..).zip(messages) {
        let mut record = |rank: u8, at: u64, fact| {
            let at = Micros(at + clocks[rank as usize]);
            records.push(Record { at, source: Member(rank), fact });
        };
        let receiver = To::Member(Member(to));
        let disposition = Disposition::Accepted;
        let sent =
            Fact::Sent { to: receiver, number, kind, why, term, first: 0, entries: 0, bytes: 0 };
        record(from, number, sent);
        let received = Fact::Received { from: Member(from), number, kind, why, term, disposition };
        record(to, number + delay, received);
    }
    let guesses = BTreeMap::from_iter((0..4).map(|rank| (Member(rank), i64::from(rank))));
    assert_eq!(Vec::from_iter(offsets(&records, &guesses).into_values()), [0, -5_000_000, -70, 3]);
}

#[test]
fn json_keeps_its_released_shape() {
    let mut usage = Usage::default();
    usage.record_notable_event(Micros(7), NotableEvent::Paused(Micros(9)));
    let observation = usage.observe(StatsDetailLevel::Summary);
    let saved = serde_json::to_value(&observation).unwrap();
    assert_eq!(saved["happenings"], serde_json::json!([[7, {"paused": 9}]]));

    let report = serde_json::to_value(report_of(&[observation])).unwrap();
    let names = Vec::from_iter(report["costs"].as_array().unwrap().iter().map(|it| &it["name"]));
    assert_eq!(names, ["messages", "syncs", "bytes sent", "bytes written"]);
}

pub fn seconds(from: u64, until: u64) -> Period {
    Period::new(Micros::from_seconds(from), Micros::from_seconds(until))
}

/// A member with a slice for each of these `minutes`: its leader, its limit on syncs, and the syncs
/// that it made in each second.
fn member_with(rank: u8, minutes: &[(u8, Option<u64>, u64)]) -> MemberHistory {
    let mut member = MemberHistory::default();
    member.state.rank = rank;
    for (minute, &(leader, limit, syncs)) in (0..).zip(minutes) {
        member.state.goals.budget.syncs_per_second = limit;
        let mut slice =
            Slice { period: seconds(60 * minute, 60 * minute + 60), ..Slice::default() };
        slice.budget = Some(StatedBudget::of(&member.state));
        slice.standing.leader = Some(leader);
        slice.spent.syncs = 60 * syncs;
        member.now = slice.period.until;
        member.slices.push(slice);
    }
    member
}

/// Each limit of `period`, with its spending, and whether it was exceeded.
fn judged(members: &[MemberHistory], period: Period) -> Vec<(u64, u64, bool)> {
    let evidence = Evidence { members: members.to_vec(), ..Evidence::default() };
    let rows = Report::of_period(&evidence, period).limits;
    rows.iter().map(|row| (row.allowed as u64, row.spent.unwrap() as u64, row.exceeded)).collect()
}

#[test]
fn each_time_is_judged_by_its_own_budget() {
    let minutes = [(0, None, 900), (0, Some(10), 50), (0, Some(100), 80), (0, None, 900)];
    let members = [member_with(0, &minutes)];
    assert_eq!(judged(&members, seconds(0, 60)), []);
    assert_eq!(judged(&members, seconds(60, 120)), [(10, 50, true)]);
    assert_eq!(judged(&members, seconds(120, 240)), [(100, 80, false)]);
    assert_eq!(judged(&members, Period::ALWAYS), [(10, 50, true), (100, 80, false)]);
}

#[test]
fn a_new_budget_counts_from_when_its_member_leads() {
    let old = member_with(0, &[(0, Some(100), 40), (1, Some(100), 4)]);
    let new = member_with(1, &[(0, Some(10), 40), (1, Some(10), 4)]);
    assert_eq!(judged(&[old, new], Period::ALWAYS), [(100, 80, false), (10, 8, false)]);
}

#[test]
fn a_history_that_recorded_no_budget_is_judged_by_the_present_one() {
    let mut member = member_with(0, &[(0, Some(10), 50)]);
    member.slices[0].budget = None;
    assert_eq!(judged(&[member], Period::ALWAYS), [(10, 50, true)]);
}
