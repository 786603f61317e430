//! The recent times in which a member's process did not run, as on a starved CPU (rule R58).

use std::collections::VecDeque;

use laconic_raft::Micros;

/// How long a pause is remembered.
const RETENTION: Micros = Micros::from_seconds(600);
/// The longest process pause that the timers allow for. Requests time out during a longer one, so
/// the leader should then be replaced.
const LONGEST_PAUSE: Micros = Micros::from_seconds(5);

/// The pauses of all members.
#[derive(Debug, Default)]
pub struct ProcessPauses {
    /// The recent pauses, each as its expiry time and its length. Each pause is longer than all
    /// later ones.
    recent: VecDeque<(Micros, Micros)>,
}

impl ProcessPauses {
    /// Records a pause that has just ended.
    pub fn record(&mut self, now: Micros, length: Micros) {
        if length <= LONGEST_PAUSE {
            self.recent.retain(|(forgotten_at, other)| now < *forgotten_at && *other > length);
            self.recent.push_back((now + RETENTION, length));
        }
    }

    /// The longest recent pause; zero if there was none.
    pub fn longest(&self, now: Micros) -> Micros {
        let remembered = self.recent.iter().find(|(forgotten_at, _)| now < *forgotten_at);
        remembered.map_or(Micros(0), |(_, length)| *length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r58_a_pause_that_is_forgotten_leaves_the_longest_later_one() {
        let mut pauses = ProcessPauses::default();
        for (at, length) in [(0, 3), (100, 1), (200, 2), (300, 60)] {
            pauses.record(Micros::from_seconds(at), Micros::from_seconds(length));
        }
        let longest = [599, 600, 800].map(|at| pauses.longest(Micros::from_seconds(at)));
        assert_eq!(longest, [3, 2, 0].map(Micros::from_seconds));
    }
}
