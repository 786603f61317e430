//! The time axis that all charts share: equal columns that begin at round times.

use laconic_history::{Period, time_of_day};
use laconic_raft::Micros;

/// Round lengths of time, in seconds.
const STEPS: [u64; 16] =
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 21_600, 43_200, DAY];
const DAY: u64 = 86_400;
/// The most columns of a chart. More cannot be told apart.
const MAX_COLUMNS: u64 = 180;
const MAX_TICKS: u64 = 7;
/// The end of the year 9999. No later date can be written.
const MAX_UNIX_SECONDS: u64 = 253_402_300_799;

/// The equal columns into which a time window is divided.
#[derive(Clone, Copy, Debug)]
pub struct Grid {
    /// The start of the first column.
    pub from: Micros,
    /// The length of each column.
    pub step: Micros,
    /// The number of columns, at least one.
    pub count: usize,
}

/// The shortest round time step that divides `length` into at most `most` parts.
fn step_for(length: Micros, most: u64) -> Micros {
    let needed = length.0.div_ceil(most).div_ceil(1_000_000);
    let round = STEPS.into_iter().find(|step| *step >= needed);
    Micros::from_seconds(round.unwrap_or(needed.next_multiple_of(DAY)))
}

/// The time of day in UTC.
pub fn format_time_of_day(time: Micros) -> String {
    time_of_day(time)[11..19].to_owned()
}

fn date(time: Micros) -> String {
    time_of_day(time)[..10].to_owned()
}

/// A period with its date, in UTC.
pub fn period_words(Period { from, until }: Period) -> String {
    let other_day = if date(from) == date(until) { String::new() } else { date(until) + " " };
    let [began, ended] = [from, until].map(format_time_of_day);
    format!("{} {began} to {other_day}{ended} UTC", date(from))
}

impl Grid {
    /// The columns that cover `window`.
    pub fn of(window: Period) -> Grid {
        let until = window.until.min(Micros::from_seconds(MAX_UNIX_SECONDS));
        let window = Period::new(window.from.min(until), until);
        let step = step_for(window.length(), MAX_COLUMNS);
        let from = Micros(window.from.0 / step.0 * step.0);
        let count = until.since(from).0.div_ceil(step.0).max(1) as usize;
        Grid { from, step, count }
    }

    /// The time of the column at `place`.
    pub const fn column(self, place: usize) -> Period {
        let from = self.from.0 + self.step.0 * place as u64;
        Period::new(Micros(from), Micros(from + self.step.0))
    }

    /// The time of all columns.
    pub const fn period(self) -> Period {
        Period::new(self.from, self.column(self.count).from)
    }

    /// Where `time` is on the axis, from 0 to 1.
    pub fn share(self, time: Micros) -> f64 {
        (time.since(self.from).as_seconds() / self.period().seconds()).min(1.0)
    }

    /// Each column that `period` overlaps, with the seconds that they have in common. A slice ends
    /// a moment after its second, and such a sliver does not count.
    pub fn overlaps(self, period: Period) -> impl Iterator<Item = (usize, f64)> {
        let first = (period.from.since(self.from).0 / self.step.0) as usize;
        let columns = (first..self.count).map(move |place| (place, self.column(place)));
        let sliver = self.step.min(period.length()).as_seconds() / 10.0;
        let columns = columns.take_while(move |(_, column)| column.overlaps(period));
        columns.filter_map(move |(place, column)| {
            let common = column.until.min(period.until).since(column.from.max(period.from));
            (common.as_seconds() > sliver).then_some((place, common.as_seconds()))
        })
    }

    /// Round times on the axis: the place and the label of each.
    pub fn ticks(self) -> Vec<(f64, String)> {
        let step = step_for(self.period().length(), MAX_TICKS).0;
        let label = |time: Micros| {
            if time.0.is_multiple_of(Micros::from_seconds(DAY).0) {
                date(time)
            } else if step.is_multiple_of(Micros::from_seconds(60).0) {
                format_time_of_day(time)[..5].to_owned()
            } else {
                format_time_of_day(time)
            }
        };
        let times = self.from.0.div_ceil(step)..self.period().until.0.div_ceil(step);
        times.map(|count| Micros(count * step)).map(|at| (self.share(at), label(at))).collect()
    }
}
