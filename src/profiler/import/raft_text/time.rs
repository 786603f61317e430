//! The time that a log's line names, in the usual forms, wherever in the line that is.

mod clock;
mod date;
mod epoch;
mod stamp;

use std::cmp::Ordering;

use laconic_raft::Micros;

use stamp::{DAY_US, Date, Stamp};

const YEAR_US: i64 = 365 * DAY_US;

/// All times in `text`, in order.
fn stamps(text: &str) -> Vec<Stamp> {
    let bytes = text.as_bytes();
    let mut found = Vec::new();
    // `from` is where the previous time ends.
    let (mut from, mut place) = (0, 0);
    while place < bytes.len() {
        let is_begin =
            bytes[place].is_ascii_digit() && (place == from || !bytes[place - 1].is_ascii_digit());
        if is_begin
            && let Some((stamp, end)) =
                epoch::at(text, place).or_else(|| clock::at(text, place, from))
        {
            found.push(stamp);
            (from, place) = (end, end);
        } else {
            place += 1;
        }
    }
    found
}

/// Reads the times of a log's lines. Many lines have two: when they were written, and when they
/// were collected. The finer one counts, and of equal ones that next to the message. A line without
/// a time is of the same time as the line before.
#[derive(Clone, Debug, Default)]
pub struct TimeReader {
    last_us: i64,
    /// For each of the times in a line, in their order, the most digits that it ever had: zeros at
    /// the end are often left out.
    digits: Vec<u8>,
    /// How many days or years have passed that no line names.
    passed_us: i64,
    /// The first time of a message, among those with the most complete date.
    first: Option<Stamp>,
}

impl TimeReader {
    /// The time of a line whose texts around the message are `around`, in microseconds since 1970
    /// or, where the log names no year, since the beginning of one.
    pub fn read_parts<'a>(&mut self, around: impl IntoIterator<Item = &'a str>) -> Micros {
        let stamps: Vec<Stamp> = around.into_iter().flat_map(stamps).collect();
        for (place, stamp) in stamps.iter().enumerate() {
            match self.digits.get_mut(place) {
                Some(digits) => *digits = stamp.digits.max(*digits),
                None => self.digits.push(stamp.digits),
            }
        }
        let finest = stamps.iter().zip(&self.digits).max_by_key(|(_, digits)| **digits);
        let Some((finest, _)) = finest else {
            return self.last();
        };
        let dated = stamps.iter().max_by_key(|stamp| stamp.date).unwrap_or(finest);
        let mut stamp = *finest;
        if dated.date > stamp.date {
            (stamp.at_us, stamp.date) = (near(stamp.at_us, dated.at_us, DAY_US), dated.date);
        }
        self.last_us = match self.first.map(|first| first.date.cmp(&stamp.date)) {
            // The line has lost its date.
            Some(Ordering::Greater) => near(stamp.at_us, self.last_us, DAY_US),
            Some(Ordering::Equal) => self.unwind(stamp),
            Some(Ordering::Less) | None => {
                (self.first, self.passed_us) = (Some(stamp), 0);
                stamp.at_us
            }
        };
        self.last()
    }

    /// Resets the reader for another pass. It remembers which timestamp of a line to use, and gives
    /// the first time to the lines before it.
    pub fn anew(self) -> TimeReader {
        TimeReader { last_us: self.first.map_or(0, |first| first.at_us), passed_us: 0, ..self }
    }

    /// If `other` reads a log with more complete dates, takes the missing parts from its start.
    pub fn align(&mut self, other: &TimeReader) {
        if other.first.map(|first| first.date) > self.first.map(|first| first.date) {
            (self.first, self.last_us) = (other.first, other.last_us);
        }
    }

    /// Notes the time of a line without a message: the next one may have none.
    pub fn pass(&mut self, line: &str) {
        let before = self.clone();
        self.read_parts([line]);
        // Only messages show what the times of this log look like.
        match before.first {
            Some(_) if self.first != before.first => *self = before,
            Some(_) => self.digits = before.digits,
            None => {
                let stamp = std::mem::replace(self, before).first;
                self.last_us = stamp.map_or(self.last_us, |stamp| self.unwind(stamp));
            }
        }
    }

    /// The time of the line before.
    pub fn last(&self) -> Micros {
        Micros(self.last_us.max(0) as u64)
    }

    /// Handles wrap-around: at midnight for times without a date, and at New Year for dates without
    /// a year.
    fn unwind(&mut self, stamp: Stamp) -> i64 {
        let round = match stamp.date {
            Date::None => DAY_US,
            Date::Day => YEAR_US,
            Date::Full => return stamp.at_us,
        };
        if stamp.at_us + self.passed_us + round / 2 < self.last_us {
            self.passed_us += round;
        }
        stamp.at_us + self.passed_us
    }
}

/// The time of day `at_us` on the day that brings it next to `dated_us`.
fn near(at_us: i64, dated_us: i64, round: i64) -> i64 {
    let apart = (at_us - dated_us).rem_euclid(round);
    dated_us + if apart * 2 > round { apart - round } else { apart }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time of a line that has nothing else.
    fn time(line: &str) -> u64 {
        TimeReader::default().read_parts([line]).0
    }

    const AT: u64 = 1_772_668_795_123_400;

    #[test]
    fn the_usual_forms_of_a_time_are_read() {
        for line in [
            "2026-03-04T23:59:55.1234Z INFO x",
            "{\"level\":\"info\",\"ts\":\"2026-03-04T23:59:55.123400Z\",\"msg\":\"\"}",
            "raft2026/03/04 23:59:55.1234 DEBUG: x",
            "2026-03-04 23:59:55,1234 x",
            "20260304T235955.1234Z x",
            "20260304 23:59:55.1234 x",
            "I260304 23:59:55.123400 97 raft.go:1 x",
            "<34>1 2026-03-04T23:59:55.1234Z host app 97 ID - x",
            "Wed, 04 Mar 2026 23:59:55.1234 GMT x",
            "Wed Mar  4 23:59:55.1234 2026 x",
            "[04/Mar/2026:23:59:55.1234 +0000] x",
            "ts=2026-03-04T23:59:55.123400123Z level=debug x",
            "x 10:20 raft.go:12 at 2026-03-04T23:59:55.1234Z",
        ] {
            assert_eq!(time(line), AT, "{line}");
        }
        assert_eq!((time("no time: here"), time(""), time("10.0.0.1:2380 25:61 1:2")), (0, 0, 0));
    }

    #[test]
    fn zones_are_taken_into_account() {
        for line in [
            "2026-03-05T00:59:55.1234+01:00 x",
            "2026-03-05 00:59:55.1234 +0100 x",
            "2026-03-04T18:59:55.1234-05:00",
            "2026-03-05T05:29:55.1234+0530 x",
            "[04/Mar/2026:15:59:55.1234 -0800] x",
            "2026-03-05 00:59:55.1234 +0100 CET m=+0.001 x",
            "Thu, 05 Mar 2026 00:59:55.1234 +01 x",
        ] {
            assert_eq!(time(line), AT, "{line}");
        }
        // What follows is no zone.
        assert_eq!(time("2026-03-04 23:59:55.1234 -1 x"), AT);
        assert_eq!(time("2026-03-04 23:59:55.1234 -> x"), AT);
    }

    #[test]
    fn seconds_since_1970_are_read_whole_and_in_smaller_units() {
        for (line, us) in [
            ("1772668795.1234 x", AT),
            ("{\"ts\":1772668795.1234002,\"msg\":\"\"}", AT),
            ("{\"ts\":1.7726687951234e9,\"msg\":\"\"}", AT),
            ("{\"ts\":1772668795123}", AT - 400),
            ("[1772668795123400] x", AT),
            ("\"__REALTIME_TIMESTAMP\":\"1772668795123400\"", AT),
            ("1772668795123400567 x", AT),
            ("1772668795 x", AT - 123_400),
        ] {
            assert_eq!(time(line), us, "{line}");
        }
        assert_eq!((time("index=42 key=9999999999 x"), time("id 17726687951")), (0, 0));
    }

    #[test]
    fn of_two_times_the_finer_counts_and_keeps_its_day() {
        assert_eq!(time("Mar 04 23:59:55 h demo[812]: 2026-03-04T23:59:55.123400Z x"), AT);
        assert_eq!(time("2026-03-05T00:00:00Z h demo: 23:59:55.123400 x"), AT);
        // Zeros at the end are left out: the same of the two counts all the same.
        let mut reader = TimeReader::default();
        let both =
            |one: &str, other: &str| format!("2026-03-04T23:59:{one}Z 2026-03-04T23:59:{other}Z");
        reader.read_parts([&*both("55.123", "55.1234")]);
        assert_eq!(reader.read_parts([&*both("56.123", "56.12")]).0 % 1_000_000, 120_000);
        // Of equal ones that next to the message is the program's own.
        assert_eq!(reader.read_parts([&*both("57.1234", "57.1233")]).0 % 1_000_000, 123_300);
    }

    #[test]
    fn a_day_or_a_year_that_is_not_named_passes_all_the_same() {
        let read = |lines: [&str; 2]| {
            let mut reader = TimeReader::default();
            let [one, next] = lines.map(|line| reader.read_parts([line]).0);
            next - one
        };
        assert_eq!(read(["23:59:59.5 x", "00:00:00.5 x"]), 1_000_000);
        assert_eq!(read(["I1231 23:59:59.5 x", "I0101 00:00:00.5 x"]), 1_000_000);
        assert_eq!(read(["Dec 31 23:59:59 x", "Jan  1 00:00:01 x"]), 2_000_000);
        assert_eq!(read(["I0304 03:04:05.5 x", "I0305 03:04:05 x"]), 86_400_000_000 - 500_000);
        assert_eq!(read(["2024-02-28 00:00:00", "2024-03-01 00:00:00"]), 2 * 86_400_000_000);
        assert_eq!(read(["00:00:01 x", "x"]), 0);
    }
}
