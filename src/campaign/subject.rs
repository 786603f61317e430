//! What a campaign tests, and how one of its failing cases is made smaller.

use laconic_raft::Micros;

use crate::results::Tally;

/// A system that runs random cases in virtual time.
pub trait Subject: Sync + Sized {
    /// A cluster with its load and faults. Equal cases give equal runs.
    type Case: Clone;
    /// What was wrong with a run.
    type Violation: Clone;
    /// What the good runs covered.
    type Tally: Tally;

    /// The most runs to spend on shrinking one failure.
    const MAX_SHRINKING_RUNS: u64;
    /// The most failures to shrink. More would add little.
    const MAX_SHRUNK: usize;

    /// Generates the case of `seed`.
    fn draw(&self, seed: u64) -> Self::Case;

    /// Runs and checks `case`. A good run is added to `tally`.
    ///
    /// # Errors
    /// The first violation.
    fn run(&self, case: &Self::Case, tally: &mut Self::Tally) -> Result<(), Self::Violation>;

    /// A violation's kind, its time if it was seen before the end, and its details in one line.
    fn describe(violation: &Self::Violation) -> (&str, Option<Micros>, &str);

    /// Offers smaller cases to `shrinker`, until it accepts none.
    fn shrink(shrinker: &mut Shrinker<'_, Self>);

    /// How many faults, events and requests `case` has.
    fn size(case: &Self::Case) -> usize;

    /// Describes the run of a failing case, event by event.
    fn story(&self, case: &Self::Case, violation: &Self::Violation) -> String;
}

/// A failing run that was made smaller.
#[derive(Clone, Debug)]
pub struct Shrunk<C, V> {
    /// The smallest case that was found.
    pub case: C,
    /// What is wrong with it.
    pub violation: V,
    /// How many runs it took.
    pub runs: u64,
}

/// The shrunk run of a subject.
pub type ShrunkOf<S> = Shrunk<<S as Subject>::Case, <S as Subject>::Violation>;

/// Keeps the smallest case that has a given kind of violation.
pub struct Shrinker<'a, S: Subject> {
    /// What runs the cases.
    pub subject: &'a S,
    /// The smallest case so far.
    pub best: ShrunkOf<S>,
    max_runs: u64,
}

impl<S: Subject> Shrinker<'_, S> {
    /// Makes `case`, which shows `violation`, as small as `max_runs` runs allow.
    pub fn shrink(
        subject: &S,
        case: S::Case,
        violation: S::Violation,
        max_runs: u64,
    ) -> ShrunkOf<S> {
        let mut shrinker =
            Shrinker { subject, best: Shrunk { case, violation, runs: 0 }, max_runs };
        S::shrink(&mut shrinker);
        shrinker.best
    }

    /// Runs `case` if runs are left, and keeps it if it fails like the best one.
    pub fn accepts(&mut self, case: &S::Case) -> bool {
        if self.best.runs >= self.max_runs {
            return false;
        }
        self.best.runs += 1;
        let violation = self.subject.run(case, &mut S::Tally::default()).err();
        let kind = S::describe(&self.best.violation).0;
        let Some(violation) = violation.filter(|found| S::describe(found).0 == kind) else {
            return false;
        };
        (self.best.case, self.best.violation) = (case.clone(), violation);
        true
    }
}
