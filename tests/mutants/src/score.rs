//! The score of a sample.

use std::fmt;

use crate::trials::Outcome;

/// How many mutants of a sample had each outcome.
#[derive(Default)]
pub struct Score {
    caught: usize,
    timed_out: usize,
    survived: usize,
    unreached: usize,
}

impl Score {
    pub fn of(outcomes: impl Iterator<Item = Outcome>) -> Self {
        let mut score = Self::default();
        for outcome in outcomes {
            match outcome {
                Outcome::Caught => score.caught += 1,
                Outcome::TimedOut => score.timed_out += 1,
                Outcome::Survived => score.survived += 1,
                Outcome::Unreached => score.unreached += 1,
            }
        }
        score
    }

    /// The share of the sample that a failed test or a time limit has caught.
    pub fn percent(&self) -> f64 {
        let caught = self.caught + self.timed_out;
        100.0 * caught as f64 / (caught + self.survived + self.unreached) as f64
    }
}

impl fmt::Display for Score {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { caught, timed_out, survived, unreached } = self;
        write!(
            to,
            "{:.1} % ({caught} failed a test, {timed_out} timed out, {survived} survived, \
             {unreached} were not reached)",
            self.percent()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_mutants_lower_the_score() {
        let tried = [Outcome::Caught, Outcome::TimedOut, Outcome::Survived, Outcome::Unreached];
        assert_eq!(Score::of(tried.into_iter()).percent(), 50.0);
    }
}
