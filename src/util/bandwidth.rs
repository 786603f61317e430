//! The bandwidth of a link, as users write it.

use std::ops::RangeInclusive;
use std::str::FromStr;

/// How fast a link carries bytes in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    bits_per_second: u64,
}

impl Bandwidth {
    /// The bandwidths that users may ask for, in Mbit/s.
    pub const MEGABITS: RangeInclusive<f64> = 0.1..=1e6;

    /// The bandwidth of this many Mbit/s; `None` if that is outside [`Bandwidth::MEGABITS`].
    pub fn from_megabits(megabits: f64) -> Option<Bandwidth> {
        let bits_per_second = (megabits * 1e6).round() as u64;
        Bandwidth::MEGABITS.contains(&megabits).then_some(Bandwidth { bits_per_second })
    }

    /// The bandwidth in Mbit/s.
    pub fn megabits(self) -> f64 {
        self.bits_per_second as f64 / 1e6
    }

    /// The bandwidth in bytes per second.
    pub const fn bytes_per_second(self) -> u64 {
        self.bits_per_second / 8
    }

    /// How many microseconds these `bytes` occupy the link.
    pub const fn time_us(self, bytes: u64) -> u64 {
        (bytes * 8 * 1_000_000).div_ceil(self.bits_per_second)
    }
}

/// Reads a bandwidth such as `500kbit`, `100Mbit` or `1Gbit/s`.
impl FromStr for Bandwidth {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Bandwidth, &'static str> {
        let text = text.trim().trim_end_matches("/s").to_lowercase();
        let in_megabits = |(unit, factor): (&str, f64)| {
            Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * factor)
        };

        let units = [("kbit", 1e-3), ("mbit", 1.0), ("gbit", 1e3)];
        let bandwidth = units.into_iter().find_map(in_megabits).and_then(Bandwidth::from_megabits);
        bandwidth
            .ok_or("must be a bandwidth with its unit, from 100kbit to 1000Gbit, as in 100Mbit")
    }
}

#[test]
fn a_bandwidth_needs_its_unit() {
    for (text, time_us) in [("100Mbit", 100), ("1 Gbit/s", 10), ("500kbit", 20_000)] {
        assert_eq!(text.parse::<Bandwidth>().unwrap().time_us(1_250), time_us);
    }
    for text in ["100", "0Mbit", "-1Mbit", "NaNMbit", "10MB", "Mbit"] {
        assert!(text.parse::<Bandwidth>().is_err(), "{text}");
    }
}
