//! The troubles that only the sources of etcd show. The crate in `sources` tests whole logs.

use laconic_history::{LogLevel, LoggedMessage, MemberSetup, MetricTotals, Period, Wait, Work};
use strum::IntoEnumIterator;

use super::world::{World, slow, time};
use crate::etcd::procedures::{Procedure, fill_placeholders};
use crate::messages::{MessageEffect, Row};

fn log(world: &mut World, second: u64, remark: LoggedMessage) {
    let period = Period::new(time(second), time(second + 1));
    world.evidence.etcd.get_or_insert_default().remarks.push(LoggedMessage { period, ..remark });
}

pub fn failed_start(world: &mut World, second: u64) {
    let row = Some("port_in_use".to_owned());
    log(world, second, LoggedMessage { row, level: LogLevel::Fatal, ..LoggedMessage::default() });
}

pub fn unknown_messages(world: &mut World, count: u64) {
    let quote = "something new".to_owned();
    let remark =
        LoggedMessage { quote, count, level: LogLevel::Warning, ..LoggedMessage::default() };
    log(world, 80, remark);
}

pub fn slow_disk(world: &mut World, mean_us: u64) {
    let syncs = Work { count: 1_000, time_us: 1_000 * mean_us, longest_us: mean_us };
    let totals = MetricTotals { at: time(80), syncs, ..MetricTotals::default() };
    world.evidence.etcd.get_or_insert_default().totals.insert(0, totals);
}

pub fn slow_requests(world: &mut World, longest_us: u64) {
    world.evidence.etcd.get_or_insert_default().logged.push(0);
    slow(&mut world.evidence.members[0].slices[80], Wait::Leader, longest_us);
}

#[test]
fn each_row_has_advice_and_no_pattern_is_hidden_by_an_earlier_row() {
    for row in Row::all() {
        let needs_advice =
            !matches!(row.effect, MessageEffect::Harmless | MessageEffect::Leaderless);
        let has_advice = !row.steps.is_empty() || row.procedure.is_some();
        assert_eq!([has_advice, row.trouble.is_some()], [needs_advice; 2], "{}", row.name);

        let level = if row.ends_process() { LogLevel::Fatal } else { LogLevel::Warning };
        for pattern in &row.patterns {
            let found = Row::find(&pattern.replace('*', " and "), level);
            assert_eq!(found.map(|found| &found.name), Some(&row.name), "{pattern}");
        }
    }
}

/// `fill` panics at a name that it does not know.
#[test]
fn each_name_in_braces_can_be_filled_in() {
    let of_rows = Row::all().iter().flat_map(|row| row.steps.iter().chain([&row.cause]));
    let of_procedures = Procedure::iter().flat_map(Procedure::steps).copied();

    for text in of_rows.map(String::as_str).chain(of_procedures) {
        let filled = fill_placeholders(text, "MEMBER", None, &MemberSetup::default());
        assert_eq!(filled != text, text.contains('{'), "{text}");
    }
}
