//! The choice of the next release to run, for a finding that does not show every time.
//!
//! A hit proves that a release is affected, but no number of misses proves that it is clean. So the search moves on
//! after a few misses, and spends its runs on the one release on which the answer rests: the clean neighbour of the
//! last affected one. A late hit there moves the search on again.
//!
//! All affected releases are taken to hit at one rate. The chance of a further miss is given by Laplace's rule of
//! succession, with a prior that expects rare defects.
//!
//! Confirming the clean release takes five to ten runs for a defect that always shows, and more for a rare one. A
//! release is skipped once its runs without a verdict outnumber its valid runs by three.

use serde::Serialize;

/// The chance of having missed the finding, below which the search moves on from a release for now.
const PROBING_DOUBT: f64 = 0.25;

/// The number of runs without a verdict after which a release is passed over, as by `git bisect skip`.
const MAX_UNDECIDED: u32 = 3;

/// The misses that are assumed before any run. Without them, a few lucky hits of a rare defect would end the search too
/// early: at a rate of one in four, 6 answers in 100 would be wrong instead of 1.
const PRIOR_MISSES: u32 = 2;

/// The runs of one release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Those that showed the finding.
    pub hits: u32,
    /// Those that have a verdict, and did not.
    pub misses: u32,
    /// Those that have none.
    pub undecided: u32,
}

impl Counts {
    fn is_skipped(&self) -> bool {
        self.hits == 0 && self.undecided >= MAX_UNDECIDED + self.misses
    }

    pub fn runs(&self) -> u32 {
        self.hits + self.misses + self.undecided
    }
}

/// The state of a search. Releases are numbered from the oldest.
pub(super) struct Search {
    /// At least two.
    pub counts: Vec<Counts>,
    /// The chance that the answer may have of resting on luck.
    pub doubt: f64,
    /// The most runs of each end before one of them shows the finding.
    pub tries: u32,
}

/// What a search does next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    Run(usize),
    /// The finding is in the one release and not in the other. All between them were skipped.
    Found {
        affected: usize,
        clean: usize,
        doubt: f64,
    },
    NeitherEnd,
    BothEnds,
    /// The runs of this end have no verdict.
    UndecidedEnd(usize),
}

impl Search {
    pub(super) fn next(&self) -> Step {
        assert!(self.counts.len() >= 2, "a range has two ends");

        let last = self.counts.len() - 1;
        if let Some(end) = [0, last].into_iter().find(|end| self.counts[*end].is_skipped()) {
            return Step::UndecidedEnd(end);
        }

        let usable = (0..=last).filter(|release| !self.counts[*release].is_skipped());
        match (self.counts[0].hits > 0, self.counts[last].hits > 0) {
            (true, true) => Step::BothEnds,
            (true, false) => self.narrow(&usable.collect::<Vec<_>>()),
            (false, true) => self.narrow(&usable.rev().collect::<Vec<_>>()),
            (false, false) => {
                let end = if self.counts[last].misses < self.counts[0].misses { last } else { 0 };
                if self.counts[end].misses < self.tries { Step::Run(end) } else { Step::NeitherEnd }
            }
        }
    }

    /// Chooses among releases that are ordered from the affected end.
    fn narrow(&self, releases: &[usize]) -> Step {
        let last_affected = releases.iter().rposition(|release| self.counts[*release].hits > 0).unwrap_or_default();
        let affected = releases[last_affected];
        let beyond = &releases[last_affected + 1..];

        // A release before the last affected one is affected, too, so its misses tell about the rate.
        let before = releases[..=last_affected].iter().map(|release| self.counts[*release]);
        let (hits, misses) = before.fold((0, 0), |(hits, misses), counts| (hits + counts.hits, misses + counts.misses));
        let doubt_of = |release: usize| chance_of_misses(self.counts[release].misses, hits, misses + PRIOR_MISSES);

        // The other end comes first: if it is affected, there is nothing to look for.
        let Some(first_clean) = beyond.iter().position(|release| doubt_of(*release) <= PROBING_DOUBT.max(self.doubt))
        else {
            return Step::Run(*beyond.last().expect("the other end has no hit"));
        };
        if first_clean > 0 {
            return Step::Run(beyond[first_clean / 2]);
        }

        let clean = beyond[0];
        match doubt_of(clean) {
            doubt if doubt <= self.doubt => Step::Found { affected, clean, doubt },
            // While the rate is hardly known, a further hit removes more doubt than a further miss.
            _ if hits + misses < self.counts[clean].misses && self.counts[affected].undecided < MAX_UNDECIDED => {
                Step::Run(affected)
            }
            _ => Step::Run(clean),
        }
    }
}

/// Returns the chance that an affected release misses so many times in a row, after these hits and misses of others.
fn chance_of_misses(in_a_row: u32, hits: u32, misses: u32) -> f64 {
    (0..in_a_row).map(|earlier| f64::from(misses + earlier + 1) / f64::from(hits + misses + earlier + 2)).product()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// Searches 20 releases. `run` says if a run of one hits, or that it has no verdict. Returns the number of runs,
    /// too.
    fn search(mut run: impl FnMut(usize) -> Option<bool>) -> (Step, u32) {
        let mut search = Search { counts: vec![Counts::default(); 20], doubt: 0.01, tries: 30 };
        loop {
            let Step::Run(release) = search.next() else {
                return (search.next(), search.counts.iter().map(Counts::runs).sum());
            };

            let counts = &mut search.counts[release];
            match run(release) {
                Some(true) => counts.hits += 1,
                Some(false) => counts.misses += 1,
                None => counts.undecided += 1,
            }
        }
    }

    #[test]
    fn a_repair_and_a_regression_are_found_at_every_place_in_few_runs() {
        for place in 1..20 {
            let (repair, runs) = search(|release| Some(release < place));
            assert!(matches!(repair, Step::Found { affected, clean, .. } if (affected, clean) == (place - 1, place)));
            assert!(runs <= 35, "{runs} runs for {place}");

            let (regression, _) = search(|release| Some(release >= place));
            assert!(
                matches!(regression, Step::Found { affected, clean, .. } if (affected, clean) == (place, place - 1))
            );
        }
    }

    #[test]
    fn a_defect_that_shows_in_one_run_of_four_is_seldom_misplaced() {
        let is_right = |seed: &u64| {
            let mut rng = ChaCha8Rng::seed_from_u64(*seed);
            matches!(search(|release| Some(release < 13 && rng.random_bool(0.25))).0, Step::Found { clean: 13, .. })
        };

        let wrong: Vec<u64> = (0..500).filter(|seed| !is_right(seed)).collect();
        assert!(wrong.len() <= 15, "seeds {wrong:?}");
    }

    #[test]
    fn a_release_without_verdicts_widens_the_answer() {
        let (step, _) = search(|release| (release != 7).then_some(release < 7));
        assert!(matches!(step, Step::Found { affected: 6, clean: 8, .. }), "{step:?}");
    }

    #[test]
    fn ends_that_do_not_differ_name_no_release() {
        assert_eq!(search(|_| Some(true)).0, Step::BothEnds);
        assert_eq!(search(|_| Some(false)), (Step::NeitherEnd, 60));
        assert_eq!(search(|release| (release == 0).then_some(true)).0, Step::UndecidedEnd(19));
    }
}
