//! The troubles that only the sources of etcd show. The crate in `sources` tests whole logs.

use laconic_history::{LogLevel, LoggedMessage, MetricTotals, Period, Wait, Work};

use super::world::{World, slow, time};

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
