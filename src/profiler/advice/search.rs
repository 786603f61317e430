//! The one search: a descent that takes a candidate whenever its policy prefers that candidate.

/// How many remedies are added to one candidate at most.
const MAX_REMEDIES: usize = 3;

/// What a policy says about a candidate.
pub enum Ruling<S> {
    /// It is better than the best settings so far.
    Better,
    /// It is not.
    Refused,
    /// It is better, except for a price. This neighbour of it has a lower price.
    Remedied(S),
}

/// Says which of two settings is better: the rules of a simulated run, the goals of a served
/// cluster, or etcd's elections against its failover.
pub trait Policy<S> {
    /// Compares `candidate` with the `best` settings so far.
    fn rule(&mut self, best: &S, candidate: &S) -> Ruling<S>;
}

/// A function that says whether its second argument is better than its first.
impl<S, F: FnMut(&S, &S) -> bool> Policy<S> for F {
    fn rule(&mut self, best: &S, candidate: &S) -> Ruling<S> {
        if self(best, candidate) { Ruling::Better } else { Ruling::Refused }
    }
}

/// A search in progress.
#[derive(Clone, Debug)]
pub struct Search<S> {
    best: S,
    earlier: Vec<S>,
}

impl<S> Search<S> {
    /// A search that begins at `start`.
    pub const fn new(start: S) -> Search<S> {
        Search { best: start, earlier: Vec::new() }
    }

    /// The best of `start` and `candidates`.
    pub fn best_of(
        start: S,
        candidates: impl IntoIterator<Item = S>,
        mut is_better: impl FnMut(&S, &S) -> bool,
    ) -> S {
        let mut search = Search::new(start);
        search.offer(candidates, &mut is_better);
        search.best
    }

    /// The best settings so far.
    pub const fn best(&self) -> &S {
        &self.best
    }

    /// The settings that were the best before, in their order.
    pub fn earlier(&self) -> &[S] {
        &self.earlier
    }

    /// Goes on from `settings`, whatever a policy would say.
    pub fn take(&mut self, settings: S) {
        self.earlier.push(std::mem::replace(&mut self.best, settings));
    }

    /// Takes each of `candidates` that `policy` prefers to the best one before it.
    pub fn offer(&mut self, candidates: impl IntoIterator<Item = S>, policy: &mut impl Policy<S>) {
        for mut candidate in candidates {
            for _ in 0..=MAX_REMEDIES {
                match policy.rule(&self.best, &candidate) {
                    Ruling::Better => {
                        self.take(candidate);
                        break;
                    }
                    Ruling::Refused => break,
                    Ruling::Remedied(neighbour) => candidate = neighbour,
                }
            }
        }
    }
}

#[test]
fn a_remedy_is_judged_like_any_candidate_and_remedies_end() {
    /// Prefers smaller numbers, but refuses those below ten, for which the next number is a remedy.
    struct AtLeastTen;
    impl Policy<u32> for AtLeastTen {
        fn rule(&mut self, best: &u32, candidate: &u32) -> Ruling<u32> {
            match candidate {
                ..10 => Ruling::Remedied(candidate + 1),
                _ if candidate < best => Ruling::Better,
                _ => Ruling::Refused,
            }
        }
    }

    let mut search = Search::new(50);
    search.offer([60, 1, 30, 40, 8], &mut AtLeastTen);
    assert_eq!((search.earlier(), search.best()), (&[50, 30][..], &10));
}
