//! The figures behind the charts, and what the page does with hostile names.

use crate::Report;
use laconic_history::counts::{Peer, Tally};
use laconic_history::{AbsentMember, Evidence, MemberHistory, Operation, Period, Slice, UsageRow};
use laconic_raft::Micros;

use crate::console::absent::AbsentHistories;
use crate::console::culprits::culprits;
use crate::console::following::join;
use crate::console::grid::Grid;
use crate::console::heat::MEASURES;
use crate::console::page::report_page;
use crate::console::query::Query;
use crate::console::series::rates;
use crate::console::timers::TimerCheck;
use crate::console::view::explore;
use crate::tests::seconds;

/// A slice with these requests under each prefix. The first prefix has all of them.
fn slice(period: Period, prefixes: &[(&str, u64)]) -> Slice {
    let row = |&(name, requests): &(&str, u64)| UsageRow {
        who: name.to_owned(),
        what: name.to_owned(),
        tally: Tally { requests, ..Tally::default() },
        ..UsageRow::default()
    };
    let rows = Vec::from_iter(prefixes.iter().map(row));
    let (total, sources) = (rows[0].tally, rows.clone());
    Slice { period, total, sources, prefixes: rows, ..Slice::default() }
}

fn evidence(members: Vec<Vec<Slice>>) -> Evidence {
    let peers = (0..members.len() as u8).map(|rank| (rank, Peer::default()));
    let history = |(rank, slices)| {
        let mut member = MemberHistory { slices, ..MemberHistory::default() };
        member.state.rank = rank;
        member.state.members = peers.clone().collect();
        member
    };
    Evidence { members: (0..).zip(members).map(history).collect(), ..Evidence::default() }
}

#[test]
fn rates_add_members_spread_long_slices_and_keep_gaps() {
    let half = Period::new(Micros::from_seconds(103), Micros::from_millis(103_500));
    let one = vec![slice(seconds(100, 102), &[("/", 20)]), slice(half, &[("/", 3)])];
    let other = vec![slice(seconds(101, 102), &[("/", 5)])];
    let grid = Grid::of(seconds(100, 104));
    let found = rates(&evidence(vec![one, other]), grid, |slice| slice.total.requests);
    assert_eq!(found, [Some(10.0), Some(15.0), None, Some(6.0)]);
}

#[test]
fn connections_and_requests_share_one_whole() {
    let mut asked = slice(seconds(100, 101), &[("/a/", 30), ("/b/", 10)]);
    asked.sources[1].operation = Operation::Connect;
    let page = culprits(&evidence(vec![vec![asked]]), seconds(100, 101)).unwrap().to_string();
    assert!(page.contains(">75 %") && page.contains(">25 %"), "{page}");
}

#[test]
fn each_request_is_in_one_row_of_the_heat_map() {
    let counts = [("/", 1_000), ("/a/", 900), ("/a/b/", 800), ("/a/b/c/", 800), ("/d/", 1)];
    let evidence = evidence(vec![vec![slice(seconds(100, 101), &counts)]]);
    let rows = MEASURES[0].rows(&evidence, Grid::of(seconds(100, 101)));
    let rows = Vec::from_iter(rows.iter().map(|row| (row.prefix.as_str(), row.rates[0].unwrap())));
    assert_eq!(rows, [("/", 100.0), ("/a/", 100.0), ("/a/b/c/", 800.0)]);
}

#[test]
fn slices_that_are_fetched_again_count_once_although_the_clock_jitters() {
    for jitter in [-30_000, 0, 30_000] {
        let history = |range: std::ops::Range<u64>| MemberHistory {
            now: Micros::from_seconds(range.end),
            slices: range.map(|from| slice(seconds(from, from + 1), &[("/", 1)])).collect(),
            ..MemberHistory::default()
        };
        let mut later = MemberHistory { clock_ahead_us: 7_000, ..history(103..107) };
        let answered = Micros(later.now.0.saturating_add_signed(jitter));
        later.align(Period::new(answered, answered));
        join(history(100..105), &mut later);
        assert_eq!(later.slices.len(), 7);
        assert!(later.slices.windows(2).all(|pair| pair[0].period.until == pair[1].period.from));
    }
}

#[test]
fn no_slice_is_lost_or_doubled_if_a_member_moves_its_borders() {
    let history = |range: std::ops::Range<u64>, moved_us: i64| {
        let at = |second| Micros(Micros::from_seconds(second).0.saturating_add_signed(moved_us));
        let slices = range.map(|from| slice(Period::new(at(from), at(from + 1)), &[("/", 1)]));
        MemberHistory { slices: slices.collect(), ..MemberHistory::default() }
    };
    let mut known = history(100..104, 0);
    for (from, moved_us) in (102..).step_by(2).zip([-1, 1, -40_000, 40_000, 0]) {
        let mut later = history(from..from + 4, moved_us);
        join(known, &mut later);
        known = later;
    }
    assert_eq!(Slice::sum(&known.slices).total.requests, 14);
    assert!(known.slices.windows(2).all(|pair| pair[0].period.until <= pair[1].period.from));
}

#[test]
fn the_charts_keep_the_history_of_a_member_while_it_is_absent() {
    let period = seconds(100, 101);
    let whole = evidence([9, 30].map(|count| vec![slice(period, &[("/", count)])]).into());
    let mut removed = whole.clone();
    removed.members.pop();
    let outage =
        Evidence { absent: vec![AbsentMember { rank: 1, reason: "".into() }], ..removed.clone() };
    let mut restarted = whole.clone();
    restarted.members[1].slices.clear();

    let mut absent = AbsentHistories::default();
    let mut earlier = Vec::new();
    let states = [(&whole, 39.0, 0), (&outage, 39.0, 1), (&outage, 39.0, 1), (&whole, 39.0, 0)];
    let later = [(&outage, 39.0, 1), (&restarted, 39.0, 1), (&removed, 9.0, 0)];
    for (fresh, rate, notes) in states.into_iter().chain(later) {
        absent.update(earlier, fresh);
        earlier = fresh.members.clone();
        let charted = rates(&absent.added_to(fresh), Grid::of(period), Slice::all_requests);
        assert_eq!((charted[0], absent.requests_in(period).iter().len()), (Some(rate), notes));
    }
}

#[test]
fn a_grid_has_round_columns_and_never_too_many() {
    for length in [0, 1, 60, 300, 3_600, 604_800, 4_000_000_000] {
        let window = seconds(1_000_003, 1_000_003 + length);
        let grid = Grid::of(window);
        assert!((1..=181).contains(&grid.count), "{grid:?}");
        assert_eq!(grid.period().joined(window), grid.period());
        assert!(grid.from.0.is_multiple_of(grid.step.0) && grid.ticks().len() <= 8, "{grid:?}");
    }
    assert!(Grid::of(Period::ALWAYS).count <= 181);
}

#[test]
fn a_link_is_read_strictly() {
    assert_eq!(Query::parse("from=3&to=9").unwrap().selection, Some(seconds(3, 9)));
    for bad in ["from=3", "from=9&to=3", "last=0", "last=1e9", "until=-1", "other=1"] {
        assert!(Query::parse(bad).is_err(), "{bad}");
    }
}

#[test]
fn no_name_becomes_markup() {
    let name = "/\"><x-evil a=\"`</script>{{script}}/";
    let mut evidence = evidence(vec![vec![slice(seconds(100, 101), &[(name, 9)])]]);
    evidence.members[0].state.members.get_mut(&0).unwrap().name = name.to_owned();
    evidence.problems.push(name.to_owned());
    let report = Report::of_period(&evidence, Period::ALWAYS);
    let page = report_page([(&report, &evidence)]);
    assert!(page.contains("x-evil") && !page.contains("<x-evil"), "{page}");
    assert_eq!(page.matches("<script").count(), page.matches("</script>").count());
    assert_eq!(page.matches("class Timeline").count(), 1);
}

#[test]
fn a_period_without_history_is_not_called_healthy() {
    let evidence = evidence(vec![vec![slice(seconds(100, 101), &[("/", 9)])]]);
    let timers = &mut TimerCheck::default();
    let absent = &AbsentHistories::default();
    let view = explore(&evidence, absent, seconds(50, 101), Some(seconds(60, 70)), timers);
    let view = view.to_string();
    assert!(view.contains("No member remembers this period."), "{view}");
}
