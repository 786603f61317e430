//! How long things take in the virtual simulator: quantiles measured in real runs by
//! `laconic calibrate`, which writes the file that is embedded here.

use std::path::Path;
use std::sync::LazyLock;

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::Micros;
use laconic_util::text_file;
use serde::{Deserialize, Serialize};

/// A distribution: its quantiles at equal steps from the smallest to the largest, in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<u64>")]
pub struct Quantiles(Vec<u64>);

/// The longest delay that a file may name.
const LONGEST: Micros = Micros::from_seconds(60);

impl TryFrom<Vec<u64>> for Quantiles {
    type Error = String;

    fn try_from(values: Vec<u64>) -> Result<Quantiles, String> {
        let rise = values.len() >= 2 && values.is_sorted();
        if rise && values.iter().all(|value| *value <= LONGEST.0) {
            return Ok(Quantiles(values));
        }
        Err(format!("quantiles must be 2 or more rising numbers, each at most {}", LONGEST.0))
    }
}

/// Steps between the smallest and the largest value.
const STEPS: usize = 256;

impl Quantiles {
    /// The quantiles of `values`; all zero if there are none.
    pub fn of(mut values: Vec<u64>) -> Quantiles {
        values.sort_unstable();
        let last = values.len().saturating_sub(1);
        let at = |step: usize| values.get(last * step / STEPS).copied().unwrap_or(0);
        Quantiles((0..=STEPS).map(at).collect())
    }

    /// The middle quantile.
    pub fn median(&self) -> Micros {
        Micros(self.0.get(self.0.len() / 2).copied().unwrap_or(0))
    }

    /// A random value between two neighbouring quantiles. It uses integers only.
    pub fn draw(&self, random: &mut RandomStream) -> Micros {
        let segments = self.0.len().saturating_sub(1) as u64;
        let place = random.below(segments << 16);
        let (segment, fraction) = ((place >> 16) as usize, place & 0xFFFF);
        let (Some(low), Some(high)) = (self.0.get(segment), self.0.get(segment + 1)) else {
            return self.median();
        };
        Micros(low + ((high.saturating_sub(*low) * fraction) >> 16))
    }
}

/// How long a process must be idle to count as cold. By then caches are lost and clock rates are
/// lower, so waking takes longer.
pub const COLD_AFTER: Micros = Micros::from_millis(1);

/// A delay that depends on how long its process has been idle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Warmth {
    /// The delay after an idle time of at most [`COLD_AFTER`].
    pub warm: Quantiles,
    /// The delay after a longer idle time.
    pub cold: Quantiles,
}

impl Warmth {
    /// The distribution for a process that has been idle for this long.
    pub fn after(&self, idle: Micros) -> &Quantiles {
        if idle > COLD_AFTER { &self.cold } else { &self.warm }
    }
}

impl From<Quantiles> for Warmth {
    /// Uses the same quantiles for cold and warm.
    fn from(quantiles: Quantiles) -> Warmth {
        Warmth { warm: quantiles.clone(), cold: quantiles }
    }
}

/// The minimum processing times of the course's own simulator, a Python program. They were measured
/// on two cores (interface §4). `laconic calibrate` does not measure them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pace {
    /// Time from when a client's request is created until the next one can be.
    pub request_us: Quantiles,
    /// Time for a datagram from a replica, from reading it until the next one can be read.
    pub datagram_us: Quantiles,
    /// The minimum wake-up time of a cold replica. The Python process evicts more of the caches
    /// than ours does. Only the virtual engine uses this.
    pub cold_wake_us: Quantiles,
}

/// The minimum, median and maximum time of a sync, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "[u64; 3]")]
pub struct Syncs([u64; 3]);

impl TryFrom<[u64; 3]> for Syncs {
    type Error = String;

    fn try_from(times: [u64; 3]) -> Result<Syncs, String> {
        let fits = times.is_sorted() && times[2] <= LONGEST.0;
        let rule = || format!("syncs must be 3 rising numbers, each at most {}", LONGEST.0);
        fits.then_some(Syncs(times)).ok_or_else(rule)
    }
}

impl Syncs {
    /// Summarises `times` without the slowest 1 %; all zero if there are none.
    pub fn of(mut times: Vec<u64>) -> Syncs {
        times.sort_unstable();
        let last = times.len().saturating_sub(1);
        Syncs([0, 50, 99].map(|percent| times.get(last * percent / 100).copied().unwrap_or(0)))
    }

    fn embedded() -> Syncs {
        Delays::embedded().sync_us
    }

    /// Draws a sync time.
    pub fn draw(&self, random: &mut RandomStream) -> Micros {
        let [least, middle, most] = self.0;
        let (from, to) = if random.below(2) == 0 { (least, middle) } else { (middle, most) };
        Micros(from + random.below((to - from).max(1)))
    }
}

/// The delays of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delays {
    /// The machine on which they were measured.
    pub measured_on: String,
    /// Time from when the simulator reads a datagram until an idle replica receives it.
    pub replica_wake_us: Warmth,
    /// Time from the step in which a replica sends until the simulator, idle before, reads it.
    pub simulator_wake_us: Warmth,
    /// Time from when the simulator reads a datagram until it reads the next, if one waits.
    pub simulator_handling_us: Quantiles,
    /// Time from when the simulator begins to send a request until a cold replica receives it.
    pub request_wake_us: Quantiles,
    /// Time from when the simulator checks what is due until it begins to send the first request.
    pub request_lead_us: Quantiles,
    /// How long the simulator takes to send a client's request, by the time since it last sent one
    /// to that replica. The first of several has to wake the replica.
    pub request_send_us: Warmth,
    /// How late a replica's timer goes off.
    pub timer_late_us: Quantiles,
    /// How long a killed replica takes to exit. The simulator waits for it.
    pub exit_us: Quantiles,
    /// How long a disk takes to store a batch. Files of earlier versions have none: then it is as
    /// in the embedded model.
    #[serde(default = "Syncs::embedded")]
    pub sync_us: Syncs,
    /// How long the course's own simulator takes at least for requests and datagrams.
    pub pace: Pace,
}

impl Delays {
    /// The embedded model.
    pub fn embedded() -> Delays {
        // The file is part of the program, and a test parses it.
        static PARSED: LazyLock<Delays> = LazyLock::new(|| {
            serde_json::from_str(include_str!("delays.json")).unwrap_or_else(|_| Delays::none())
        });
        PARSED.clone()
    }

    /// The model in `file`, as `laconic calibrate` writes it.
    ///
    /// # Errors
    /// One line that names the file and what is wrong with it.
    pub fn load(file: &Path) -> Result<Delays, String> {
        let refuse = |reason: String| format!("{}: {reason}", file.display());
        let text = text_file::read(file).map_err(|error| refuse(error.to_string()))?;
        serde_json::from_str(&text).map_err(|error| refuse(text_file::json_reason(&error)))
    }

    /// Nothing takes any time. For tests that set every delay themselves.
    pub fn none() -> Delays {
        let zero = || Quantiles(vec![0, 0]);
        let idle = || Warmth { warm: zero(), cold: zero() };
        Delays {
            measured_on: "nothing".into(),
            replica_wake_us: idle(),
            simulator_wake_us: idle(),
            simulator_handling_us: zero(),
            request_wake_us: zero(),
            request_lead_us: zero(),
            request_send_us: idle(),
            timer_late_us: zero(),
            exit_us: zero(),
            sync_us: Syncs([0; 3]),
            pace: Pace { request_us: zero(), datagram_us: zero(), cold_wake_us: zero() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_embedded_model_parses_and_is_a_measured_one() {
        let delays: Delays = serde_json::from_str(include_str!("delays.json")).unwrap();
        assert_eq!(delays, Delays::embedded());
        assert!(delays.replica_wake_us.cold.median() > Micros(0));
    }

    #[test]
    fn the_pace_has_the_quantiles_that_the_courses_simulator_showed() {
        let Pace { request_us, datagram_us, .. } = Delays::embedded().pace;
        let mut random = RandomStream::new(1, "test", 0);
        let mut draws: Vec<u64> = (0..10_000).map(|_| request_us.draw(&mut random).0).collect();
        draws.sort_unstable();
        for (percent, seen) in [(10, 92), (50, 148), (90, 571)] {
            let drawn = draws[draws.len() * percent / 100];
            assert!(drawn.abs_diff(seen) <= seen / 20, "{drawn} us at {percent} %");
        }
        let draws = (0..10_000).map(|_| datagram_us.draw(&mut random).0);
        assert!(draws.into_iter().all(|draw| (100..=200).contains(&draw)));
    }

    #[test]
    fn a_file_is_read_back_and_refused_with_its_name_and_what_is_wrong() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("mine.json");
        let delays = Delays::embedded();
        std::fs::write(&file, serde_json::to_string(&delays).unwrap()).unwrap();
        assert_eq!(Delays::load(&file).unwrap(), delays);
        for (list, wrong) in [
            ("[]", "2 or more rising numbers"),
            ("[5]", "2 or more"),
            ("[2, 1]", "rising"),
            ("[1, 60000001]", "at most"),
        ] {
            let mut value = serde_json::to_value(&delays).unwrap();
            value["exit_us"] = serde_json::from_str(list).unwrap();
            std::fs::write(&file, value.to_string()).unwrap();
            let refused = Delays::load(&file).unwrap_err();
            assert!(refused.contains("mine.json") && refused.contains(wrong), "{refused}");
        }
        assert!(Delays::load(&directory.path().join("none")).unwrap_err().contains("none"));
        let mut earlier = serde_json::to_value(&delays).unwrap();
        earlier.as_object_mut().unwrap().remove("sync_us");
        std::fs::write(&file, earlier.to_string()).unwrap();
        assert_eq!(Delays::load(&file).unwrap(), delays);
    }

    #[test]
    fn syncs_are_drawn_as_they_were_measured() {
        let syncs =
            Syncs::of((0..=1_000).map(|time| if time < 995 { time } else { 90_000 }).collect());
        assert_eq!(syncs, Syncs([0, 500, 990]));
        let mut random = RandomStream::new(1, "test", 0);
        let draws: Vec<u64> = (0..10_000).map(|_| syncs.draw(&mut random).0).collect();
        let early = draws.iter().filter(|draw| **draw < 500).count();
        assert!(draws.iter().all(|draw| *draw < 990) && (4_800..5_200).contains(&early), "{early}");
        assert_eq!(Syncs::of(Vec::new()).draw(&mut random), Micros(0));
    }

    #[test]
    fn draws_follow_the_quantiles() {
        let quantiles = Quantiles::of((1..=1_000).collect());
        let mut random = RandomStream::new(1, "test", 0);
        let draws: Vec<u64> = (0..10_000).map(|_| quantiles.draw(&mut random).0).collect();
        let below = |limit| draws.iter().filter(|draw| **draw < limit).count();
        assert!(draws.iter().all(|draw| (1..=1_000).contains(draw)));
        assert!((2_300..2_700).contains(&below(250)), "{}", below(250));
        assert!((8_800..9_200).contains(&below(900)), "{}", below(900));
    }
}
