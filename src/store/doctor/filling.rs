//! Computes how fast the quota filled, and how much history fits at that rate.

use laconic_history::counts::{Tally, part};
use laconic_history::{MemberHistory, Period, Slice, Stock};
use laconic_raft::Micros;

use crate::context::{Context, SECOND};

/// The retentions to choose from, with their seconds. With less, watchers could not reconnect.
const RETENTIONS: [(&str, f64); 7] = [
    ("1h", 3_600.0),
    ("30m", 1_800.0),
    ("10m", 600.0),
    ("5m", 300.0),
    ("1m", 60.0),
    ("30s", 30.0),
    ("10s", 10.0),
];
/// A history grows to this many times its retention before it is compacted.
const RETENTIONS_KEPT: f64 = 2.0;

/// How much history the quota can hold at the writers' rate.
#[derive(PartialEq)]
pub enum Retention {
    Fits(&'static str),
    /// This retention fits the average rate, but none would have held the busiest time.
    FitsOnAverage(&'static str),
    NoneFits,
    Unknown,
}

/// How the last third of the store was written.
pub struct Filling {
    pub period: Period,
    /// `None` if the quota filled before the time that the member remembers.
    bytes_per_second: Option<f64>,
    pub quota: u64,
    /// What was left of the quota at the end.
    pub room: u64,
    /// The writes on all members since the store last shrank, in the order of their ends.
    writes: Vec<Writes>,
}

/// What the clients of one member wrote during one slice.
struct Writes {
    period: Period,
    bytes: u64,
}

impl Filling {
    pub fn of(context: &Context, slices: &[Slice]) -> Option<Filling> {
        let levels =
            slices.iter().filter_map(|it| Some((it.period, it.levels.get(&Stock::Quota)?)));
        let levels = Vec::from_iter(levels);
        let (start, first) = *levels.first()?;
        let (end, top) = *levels.last()?;

        // A level is from the end of its slice, so only the writes show the growth before it.
        let initial = first.value.saturating_sub(accepted_bytes(&context.sum(start)));
        // The member may remember less than a third of the growth.
        let lowest = levels.iter().map(|(_, level)| level.value).fold(initial, u64::min);
        let threshold = lowest.max(top.peak / 3 * 2);
        let (from, base) = match levels.iter().rfind(|(_, level)| level.value <= threshold) {
            Some((period, level)) if period.until < end.until => (period.until, level.value),
            _ => (start.from, initial),
        };

        let period = Period::new(from, end.until);
        let grown = top.peak.saturating_sub(base);
        let writable = writable_time(context, period);
        let bytes_per_second = (grown > 0).then(|| grown as f64 / writable.as_seconds());

        let shrank = levels.windows(2).rfind(|pair| pair[1].1.value < pair[0].1.value);
        let since = shrank.map_or(start.from, |pair| pair[1].0.until);
        let writes = writes_during(context, Period::new(since, end.until));

        let room = top.limit.saturating_sub(top.value);
        Some(Filling { period, bytes_per_second, quota: top.limit, room, writes })
    }

    /// The longest retention whose history fills at most half of what the `live` bytes leave free.
    pub fn retention(&self, live: u64) -> Retention {
        let Some(rate) = self.bytes_per_second else { return Retention::Unknown };
        let room = self.quota.saturating_sub(live) as f64 / 2.0;

        let fits_average = |(_, seconds): &(&str, f64)| RETENTIONS_KEPT * seconds * rate <= room;
        let candidates = Vec::from_iter(RETENTIONS.into_iter().filter(fits_average));
        let Some((longest, _)) = candidates.first() else { return Retention::NoneFits };

        // A pause lowers the average rate, so the busiest time has to fit too.
        let old_versions = |seconds| self.most_written_in(RETENTIONS_KEPT * seconds) - live as f64;
        match candidates.iter().find(|(_, seconds)| old_versions(seconds) <= room) {
            Some((text, _)) => Retention::Fits(text),
            None => Retention::FitsOnAverage(longest),
        }
    }

    /// Whether the member remembers any growth.
    pub fn was_seen(&self) -> bool {
        self.bytes_per_second.is_some()
    }

    /// The most bytes that the clients wrote within any time of this many `seconds`.
    fn most_written_in(&self, seconds: f64) -> f64 {
        // An old slice can be longer than that time.
        let length = |it: &Writes| it.period.seconds().min(seconds);
        let share = |it: &Writes| it.bytes as f64 * length(it) / it.period.seconds();

        let mut oldest = self.writes.iter().peekable();
        let mut sum = 0.0;
        let mut most = 0.0_f64;
        for newest in &self.writes {
            let age = |it: &Writes| newest.period.until.since(it.period.until).as_seconds();
            // A slice counts while its middle is within that time.
            while let Some(expired) = oldest.next_if(|it| age(it) + length(it) / 2.0 > seconds) {
                sum -= share(expired);
            }
            sum += share(newest);
            most = most.max(sum);
        }
        most
    }
}

fn writes_during(context: &Context, period: Period) -> Vec<Writes> {
    let slices = context.members().flat_map(|member| member.during(period));
    let mut writes: Vec<Writes> =
        slices.map(|slice| Writes { period: slice.period, bytes: accepted_bytes(slice) }).collect();
    writes.sort_by_key(|it| it.period.until);
    writes
}

fn has_alarm(slice: &Slice) -> bool {
    slice.standing.no_space_us > 0
}

/// How long the store could grow during `period`, because its members ran and had no alarm.
fn writable_time(context: &Context, period: Period) -> Micros {
    let without_alarm =
        |slice: &Slice| slice.period.length().0.saturating_sub(slice.standing.no_space_us);
    let histories = context.members().map(|member| member.during(period));
    let mut times: Vec<u64> = histories
        .filter(|slices| !slices.is_empty())
        .map(|slices| slices.iter().map(without_alarm).sum())
        .collect();

    // A write needs a majority, so the median counts.
    times.sort_unstable();
    let median = Micros(times.get(times.len() / 2).copied().unwrap_or(0));

    // The store also grows in the second in which an alarm begins.
    (median + SECOND).min(period.length())
}

/// An estimate of the bytes that reached the store. A tally also has the bytes of refused writes.
fn accepted_bytes(sum: &Slice) -> u64 {
    let accepted = |tally: &Tally| {
        let refused = part(tally.failed, tally.requests);
        (tally.bytes_written as f64 * (1.0 - refused)) as u64
    };
    sum.operations.iter().map(|row| accepted(&row.tally)).sum()
}

/// The slices of `member` up to the last alarm, which has stopped the growth, or else to the end.
pub fn while_growing<'a>(
    context: &Context<'a>,
    member: &'a MemberHistory,
    is_full: bool,
) -> &'a [Slice] {
    let slices = context.so_far(member);
    let Some(last) = slices.iter().rposition(has_alarm).filter(|_| is_full) else { return slices };
    let before = slices[..last].iter().rposition(|slice| !has_alarm(slice));
    let raised = before.map_or(0, |place| place + 1);
    &slices[..=raised]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_time_has_the_writers_rate_with_slices_of_any_length() {
        for length in [1_000_000, 9_999_000, 10_001_000, 60_000_000] {
            let period =
                |number: u64| Period::new(Micros(number * length), Micros((number + 1) * length));
            let writes = (0..50).map(|number| Writes { period: period(number), bytes: length });
            let filling = Filling {
                period: Period::ALWAYS,
                bytes_per_second: None,
                quota: 0,
                room: 0,
                writes: writes.collect(),
            };
            assert_eq!((filling.most_written_in(20.0) / 1e6).round(), 20.0, "{length}");
        }
    }
}
