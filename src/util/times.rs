//! Reads the times that users write in flags, keys and profiles.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// The unit of a bare number. Each flag and each key has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Unit {
    /// The unit of etcd's flags for durations.
    Nanoseconds,
    /// The unit of keys that end with `_us`.
    Microseconds,
    /// The unit of keys that end with `_ms`, and of etcd's timers.
    Milliseconds,
    /// The unit of most flags.
    Seconds,
    /// The unit of `--minutes`.
    Minutes,
}

/// Reads a time that names its unit, such as `500ms`, `12.5s` or `1h30m`. Only `0` needs none.
pub fn with_unit(text: &str) -> Option<Duration> {
    humantime::parse_duration(&text.trim().replace('_', "")).ok()
}

impl Unit {
    const fn nanoseconds(self) -> f64 {
        match self {
            Unit::Nanoseconds => 1.0,
            Unit::Microseconds => 1e3,
            Unit::Milliseconds => 1e6,
            Unit::Seconds => 1e9,
            Unit::Minutes => 6e10,
        }
    }

    /// This `number` of the unit in microseconds.
    pub fn in_microseconds(self, number: f64) -> f64 {
        number * (self.nanoseconds() / 1e3)
    }

    /// Reads a time as a number of this unit. A bare number stays as it is, also a negative one.
    pub fn number(self, text: &str) -> Option<f64> {
        let converted = || Some(with_unit(text)?.as_nanos() as f64 / self.nanoseconds());
        text.trim().parse().ok().or_else(converted)
    }

    /// Reads a time. A bare number has this unit.
    pub fn parse(self, text: &str) -> Option<Duration> {
        let nanoseconds = self.number(text)? * self.nanoseconds();
        let is_possible = (0.0..u64::MAX as f64).contains(&nanoseconds);
        is_possible.then(|| Duration::from_nanos(nanoseconds.round() as u64))
    }

    /// Reads a time that is a whole number of this unit, within `range`.
    ///
    /// # Errors
    /// The rule that `text` breaks.
    pub fn whole(self, text: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
        let number = self.number(text).filter(|number| *number >= 0.0 && number.fract() == 0.0);
        let number = number.map(|number| number as u64).filter(|number| range.contains(number));
        number.ok_or_else(|| match *range.end() {
            u64::MAX => format!("must be a time in whole {self}"),
            most => format!("must be a time in whole {self}, from {} to {most}", range.start()),
        })
    }

    /// [`Unit::whole`] as the parser of a flag.
    pub fn flag(self, range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone {
        move |text| self.whole(text, &range)
    }

    /// Reads the value of an optional key: a number of this unit, or a text such as `"2ms"`.
    ///
    /// # Errors
    /// If the value is neither.
    pub fn deserialize<'a, D: Deserializer<'a>>(self, input: D) -> Result<Option<f64>, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "must be a number, or a time such as \"20ms\"")]
        enum Written {
            Number(f64),
            Text(String),
        }

        let read = |written| match written {
            Written::Number(number) => Ok(number),
            Written::Text(text) => self.number(&text).ok_or_else(|| {
                D::Error::custom(format!(
                    "must be {self}, or a time such as \"20ms\", not {text:?}"
                ))
            }),
        };
        Option::deserialize(input)?.map(read).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_has_the_unit_of_its_flag() {
        let millis = |unit: Unit, text| unit.parse(text).map(|time| time.as_millis());
        assert_eq!(millis(Unit::Seconds, "12.5"), Some(12_500));
        assert_eq!(millis(Unit::Milliseconds, "12"), Some(12));
        assert_eq!(millis(Unit::Nanoseconds, "5000000000"), Some(5_000));
        for text in ["90s", "1.5m", "1m30s", "90_000 ms", "90000000us", "90000000µs"] {
            assert_eq!(millis(Unit::Microseconds, text), Some(90_000), "{text}");
        }
        for text in ["", "-1", "-1s", "nan", "inf", "1e30", "2 moons", "1,5s"] {
            assert_eq!(millis(Unit::Seconds, text), None, "{text}");
        }
        assert_eq!([with_unit("50"), with_unit("0")], [None, Some(Duration::ZERO)]);
    }

    #[test]
    fn a_whole_number_is_never_rounded() {
        let read = Unit::Milliseconds.flag(5..=5_000);
        assert_eq!([read("1.5s"), read("100")], [Ok(1_500), Ok(100)]);
        for text in ["10500us", "4", "6s", "x"] {
            let rule = "must be a time in whole milliseconds, from 5 to 5000";
            assert_eq!(read(text).unwrap_err(), rule, "{text}");
        }
    }
}
