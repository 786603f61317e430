//! Periods that may overlap, such as the flights of messages. Slices of one row must not overlap,
//! so such periods are drawn together.

use std::ops::Range;

use laconic_raft::Micros;

/// An item, and when it began and ended.
#[derive(Debug)]
pub(super) struct Period<T> {
    pub time: Range<Micros>,
    pub item: T,
}

impl<T> Period<T> {
    /// A period lasts at least a microsecond, the resolution of records.
    pub fn new(from: Micros, until: Micros, item: T) -> Period<T> {
        Period { time: from..until.max(from + Micros(1)), item }
    }
}

/// Joins the periods that overlap. At each moment of a result, one of its items was in progress.
pub(super) fn join<T>(mut periods: Vec<Period<T>>) -> Vec<Period<Vec<T>>> {
    periods.sort_by_key(|period| period.time.start);
    let mut joined: Vec<Period<Vec<T>>> = Vec::new();
    for Period { time, item } in periods {
        match joined.last_mut() {
            Some(last) if time.start < last.time.end => {
                last.time.end = last.time.end.max(time.end);
                last.item.push(item);
            }
            _ => joined.push(Period { time, item: vec![item] }),
        }
    }
    joined
}
