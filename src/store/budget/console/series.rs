//! The cluster's figures in each column of the time axis.

use crate::minimum::{Coverage, min_messages};
use laconic_history::counts::Histogram;
use laconic_history::{Evidence, MemberHistory, Period, Slice};
use laconic_raft::Micros;
use laconic_util::words::{bytes, number, size, time};

use crate::console::grid::Grid;

/// A value for each column; `None` where nothing was measured.
pub type Series = Vec<Option<f64>>;

/// The unit of the values of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Rate,
    ByteRate,
    BytesPerDay,
    Micros,
}

impl Unit {
    /// `value` with about three digits.
    pub fn words(self, value: f64) -> String {
        let rounded = format!("{value:.2e}").parse().unwrap_or(value);
        match self {
            Unit::Rate => number(rounded, 1) + "/s",
            Unit::ByteRate => bytes(rounded as u64) + "/s",
            Unit::BytesPerDay => size(rounded as u64),
            Unit::Micros => time(rounded),
        }
    }
}

/// How much of `amount` the members have counted per second. A slice that is longer than a column
/// is spread evenly, and a column that a member has only partly seen is not diluted.
pub fn rates(evidence: &Evidence, grid: Grid, amount: impl Fn(&Slice) -> u64) -> Series {
    let mut series = vec![None; grid.count];
    for member in &evidence.members {
        let mut amounts = vec![0.0; grid.count];
        let mut seen = vec![0.0; grid.count];
        for slice in member.during(grid.period()) {
            let rate = amount(slice) as f64 / slice.period.seconds();
            for (place, seconds) in grid.overlaps(slice.period) {
                amounts[place] += rate * seconds;
                seen[place] += seconds;
            }
        }
        for place in (0..grid.count).filter(|place| seen[*place] > 0.0) {
            *series[place].get_or_insert(0.0) += amounts[place] / seen[place];
        }
    }
    series
}

/// The slices of all members that overlap `period`.
pub fn slices(evidence: &Evidence, period: Period) -> impl Iterator<Item = &Slice> {
    evidence.members.iter().flat_map(move |member| member.during(period))
}

/// The slices of all members in each column.
fn by_column(evidence: &Evidence, grid: Grid) -> Vec<Vec<&Slice>> {
    let mut columns = vec![Vec::new(); grid.count];
    for slice in slices(evidence, grid.period()) {
        for (place, _) in grid.overlaps(slice.period) {
            columns[place].push(slice);
        }
    }
    columns
}

/// The time within which `share` of the requests were answered, in microseconds.
pub fn latencies(evidence: &Evidence, grid: Grid, share: f64) -> Series {
    let of_column = |slices: Vec<&Slice>| {
        let mut sum = Histogram::default();
        for slice in slices {
            sum.merge(&slice.latencies);
        }
        sum.quantile_bound(share).map(|time| time.0 as f64)
    };
    by_column(evidence, grid).into_iter().map(of_column).collect()
}

/// The age of the oldest request without an answer, in microseconds, where that was above `goal`.
/// Latencies alone would hide a cluster that answers nothing.
pub fn overdue(evidence: &Evidence, grid: Grid, goal: Micros) -> Series {
    let of_column = |slices: Vec<&Slice>| {
        let longest = slices.iter().map(|slice| slice.standing.longest_wait_us).max();
        longest.filter(|wait| *wait > goal.0).map(|wait| wait as f64)
    };
    by_column(evidence, grid).into_iter().map(of_column).collect()
}

/// The share of the theoretical minimum of messages in `slice` that the members in `evidence` had
/// to send.
pub fn minimum_messages(evidence: &Evidence, slice: &Slice) -> u64 {
    let peers =
        evidence.authoritative_member().into_iter().flat_map(|member| &member.state.members);
    let voters = peers.filter(|(_, peer)| !peer.is_learner).map(|(rank, _)| *rank);
    let lacks_slice = |member: &MemberHistory| member.during(slice.period).is_empty();
    let missing = voters.clone().filter(|rank| evidence.member(*rank).is_none_or(lacks_slice));
    let mut spent = slice.spent;
    Coverage { voters: voters.count() as u64, missing_voters: missing.count() as u64 }
        .limit(&mut spent);
    min_messages(&spent)
}

/// A sum that the numbers in a damaged file cannot overflow.
pub fn total(counts: impl IntoIterator<Item = u64>) -> u64 {
    counts.into_iter().fold(0, u64::saturating_add)
}

/// The largest value, or 0.
pub fn peak(series: &Series) -> f64 {
    series.iter().flatten().copied().fold(0.0, f64::max)
}

/// The ranks of the current members, also of those without a history.
pub fn ranks(evidence: &Evidence) -> Vec<u8> {
    let members = evidence.authoritative_member().map(|it| &it.state.members);
    members.into_iter().flat_map(|members| members.keys().copied()).collect()
}
