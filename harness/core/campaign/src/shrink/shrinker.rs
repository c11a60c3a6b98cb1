//! The shrinker: runs the candidates of the search in a lab, and confirms the result.
//!
//! On real processes, one failure lets a candidate replace the test, so the smallest may have failed by luck. Up to
//! half of the budget is therefore kept to run it five more times. If it fails fewer than four times, larger candidates
//! are measured, too, and the most reliable one is the result.

use std::slice;
use std::time::Duration;

use grudge_lab::{Budget, Lab, Trial};
use grudge_reports::explanation::{Explanation, Need, Needs, Tries};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::CheckId;
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::attempts::{Attempts, Cutoff, Goal, Outcome, Seeds, TryObserver};
use super::edit::Edit;
use super::policy::{Demand, Measurement, Method, Origin, Policy};
use super::shrunk_test::RELIABLE;
use super::standard::Standard;
use super::time_limit::TimeLimit;
use super::undecided::UndecidedChecks;
use super::{
    CandidateRunner, Original, Reliability, SearchStats, ShrinkSearch, ShrunkTest, episodes, missed_steps, omissions,
    passes,
};

/// The runs that measure a test are started so many times, to make up for those that the harness could not finish.
const MEASURING_BATCHES: usize = 2;

/// The shrinking of one failure. Its [search](Shrinker::search) is followed by its [confirmation](Shrinker::confirm).
pub struct Shrinker {
    lab: Lab,
    goal: Goal,
    policy: Policy,
    /// That of the present stage.
    demand: Demand,
    time: TimeLimit,
    /// The candidates that may still become the result, each smaller than the one before.
    accepted: Vec<Accepted>,
    /// The candidates that have not replaced the last of those.
    rejected: Vec<Rejected>,
    /// The edits of all candidates that were rejected, if they are screened.
    old_edits: Vec<Edit>,
    /// The number of the last rivals that have failed only in runs that do not count.
    discounted: usize,
    on_try: Option<Box<TryObserver>>,
}

/// A candidate that has failed often enough.
struct Accepted {
    /// Its first run that has failed.
    trial: Trial,
    tries: Tries,
    checked_tries: Tries,
}

struct Rejected {
    test: TestSpec,
    checked_tries: Tries,
}

/// How a search has ended.
pub struct SearchEnd {
    pub tried: SearchStats,
    pub has_reproduced: bool,
    pub is_out_of_time: bool,
}

impl Shrinker {
    /// Creates one whose time begins now.
    pub fn new(lab: Lab, goal: Goal, origin: Origin, time: Duration) -> Shrinker {
        let world = lab.world();
        let policy = Policy::new(world.cost(), world.repeats_exactly(), origin);
        let time = TimeLimit::new(time, world.cost(), policy);
        Shrinker {
            lab,
            goal,
            policy,
            demand: policy.usual_demand(),
            time,
            accepted: Vec::new(),
            rejected: Vec::new(),
            old_edits: Vec::new(),
            discounted: 0,
            on_try: None,
        }
    }

    /// Tells of each run of a candidate: the function gets the test, and in words how the run has ended.
    pub fn observe(&mut self, on_try: impl Fn(&TestSpec, &str) + Send + 'static) {
        self.on_try = Some(Box::new(on_try));
    }

    /// Reproduces the failure of a run, and reduces its test. Calls `on_smaller` with each smaller one.
    ///
    /// # Errors
    /// No test that repeats its faults could be run, so nothing is known about the failure.
    pub fn search(&mut self, original: &Original<'_>, on_smaller: &dyn Fn(&TestSpec)) -> Result<SearchEnd, Failure> {
        let original = &Original { spec: &original.requiring_few_operations(), ..*original };

        // A script that is known to fail is only ever cut, so the result is never longer however little time there is.
        let cut = if self.policy.trusts_original() { self.cut_down(original, on_smaller)? } else { None };
        let starts = if cut.is_some() { Vec::new() } else { self.policy.starts(original) };

        let mut search = ShrinkSearch::new(self, on_smaller);
        let reproduced = search.reproduce_by(&starts)?;
        let mut tried = search.tried;

        let failing = reproduced.map(|first| self.better_start(&starts).unwrap_or(first)).or(cut);

        let mut search = ShrinkSearch::new(self, on_smaller);
        search.tried = tried;
        let mut smallest = failing.map(|failing| search.shrink(failing));
        tried = search.tried;

        self.time.pruning_reserve = Duration::ZERO;
        for demand in self.policy.pruning() {
            self.demand = demand;

            let mut search = ShrinkSearch::new(self, on_smaller);
            search.tried = tried;
            smallest = smallest.map(|smallest| search.isolate(smallest));
            tried = search.tried;
        }

        if self.policy.trusts_original() && self.accepted.is_empty() {
            self.accept_first_of(vec![original.spec.clone()])?;
        }

        let length = smallest.as_ref().or(starts.first()).map_or(SignedDuration::ZERO, |test| test.time);
        Ok(SearchEnd { tried, has_reproduced: !self.accepted.is_empty(), is_out_of_time: self.out_of_time(length) })
    }

    /// Returns a later one of the starts that fails with fewer undecided checks than the one that has just failed. No
    /// pass could decide those, since a candidate only has to be as good as its test.
    pub(super) fn better_start(&mut self, starts: &[TestSpec]) -> Option<TestSpec> {
        // An early end leaves a check undecided in all of them.
        let first = self.last_failure().filter(|first| self.policy.has_equal_starts() && !first.spec.fail_fast)?;
        let undecided = UndecidedChecks::of(first.judgements()).count();
        if undecided == 0 {
            return None;
        }

        let is_first = |start: &TestSpec| TestSpec { seed: first.spec.seed, ..start.clone() } == first.spec;
        let tried = starts.iter().position(is_first).map_or(0, |index| index + 1);

        starts[tried..].iter().find_map(|start| {
            // One run tells, since most violations leave the same checks undecided whatever the script is.
            let Shrinker { lab, goal, time, .. } = self;
            let mut attempts = Attempts::new(lab, goal, Seeds::Own { tries: 1 }, time.budget);
            let outcome = attempts.run_if(slice::from_ref(start), &mut |test| time.start(test.time)).ok()?.pop()?;

            let is_better = UndecidedChecks::of(outcome.first_failure?.judgements()).count() < undecided;
            if is_better { self.still_fails(start).ok().flatten() } else { None }
        })
    }

    /// Cuts a script at its violation, and then removes as much of it as its own seed allows, with one run for each
    /// candidate. Returns none for a test with random faults.
    fn cut_down(
        &mut self,
        original: &Original<'_>,
        on_smaller: &dyn Fn(&TestSpec),
    ) -> Result<Option<TestSpec>, Failure> {
        if original.spec.script.is_empty() {
            return Ok(None);
        }
        let Some(cut) = self.accept_first_of(original.cuts())? else { return Ok(None) };

        self.demand = Demand::OWN_SEED;
        let thinned = ShrinkSearch::new(self, on_smaller).shrink_by(&[episodes::fewer, passes::larger_parts], cut);
        self.demand = self.policy.usual_demand();
        Ok(Some(thinned))
    }

    /// Accepts the first of these tests that fails, although the time may be up. The last is the original one.
    fn accept_first_of(&mut self, tests: Vec<TestSpec>) -> Result<Option<TestSpec>, Failure> {
        let count = tests.len();
        for (test, number) in tests.into_iter().zip(1..) {
            match self.lab.run_one(test.clone()) {
                Ok(trial) if self.goal.is_met_by(&trial) => {
                    self.accept(Accepted { trial, tries: Reliability::EXACT, checked_tries: Reliability::EXACT });
                    return Ok(Some(test));
                }
                Err(failure) if number == count => return Err(failure),
                // A shorter one may be refused, since a fault of it may last until one of the steps that it lacks.
                Ok(_) | Err(_) => {}
            }
        }
        Ok(None)
    }

    /// Returns what the search has seen of the smallest candidate without each of its parts.
    pub(crate) fn needs(&self) -> Option<Explanation> {
        let smallest = self.accepted.last()?;

        let mut parts = Vec::new();
        for omission in omissions::of(&smallest.trial.spec) {
            let rejected = self.rejected.iter().find(|rejected| rejected.test == omission.test);
            let without = rejected.map(|rejected| rejected.checked_tries).unwrap_or_default();
            parts.push(Need::new(omission.part, without));
        }

        let needs =
            Needs { whole: smallest.checked_tries, parts, left_out: Vec::new(), test: None, curves: Vec::new() };
        (!needs.is_untried()).then_some(Explanation::Needs(needs))
    }

    /// Returns the result; `None` if no candidate has failed. Calls `on_measuring` with each test that is run again.
    pub fn confirm(mut self, on_measuring: &dyn Fn(&TestSpec)) -> Result<Option<ShrunkTest>, Failure> {
        let Some(smallest) = self.accepted.pop() else { return Ok(None) };

        let small = match self.policy.method {
            Method::Exact => self.with_other_seeds(smallest, on_measuring)?,
            Method::Statistical => self.most_reliable(smallest, on_measuring),
        };
        Ok(Some(small))
    }

    fn with_other_seeds(
        &mut self,
        smallest: Accepted,
        on_measuring: &dyn Fn(&TestSpec),
    ) -> Result<ShrunkTest, Failure> {
        on_measuring(&smallest.trial.spec);

        let Measurement { seeds: count, may_overrun } = self.policy.measurement();
        let budget = if may_overrun { Budget::UNLIMITED } else { self.time.budget };

        let mut attempts = Attempts::new(&mut self.lab, &self.goal, Seeds::Measuring { count }, budget);
        let outcome = attempts.run_one(&smallest.trial.spec)?;
        Ok(self.result(smallest, Reliability::Exact { other_seeds: outcome.tries }))
    }

    /// Returns the run in which the smallest candidate has failed.
    pub(crate) fn last_failure(&self) -> Option<&Trial> {
        self.accepted.last().map(|accepted| &accepted.trial)
    }

    fn result(&self, chosen: Accepted, reliability: Reliability) -> ShrunkTest {
        ShrunkTest::new(chosen.trial, reliability, &self.lab)
    }

    /// Runs candidates as far as the time allows.
    fn try_in_time(&mut self, tests: &[TestSpec], cutoff: Cutoff) -> Result<Vec<Outcome>, Failure> {
        let standard = self.last_failure().filter(|_| self.demand.keeps_standard).map(Standard::of);
        let Shrinker { lab, goal, policy, demand, time, accepted, on_try, .. } = self;
        let original = accepted.last().map(|last| &last.trial.spec);

        // The lab also knows how long a cluster takes to start and to end.
        let budget = if policy.always_runs_once() { Budget::UNLIMITED } else { time.budget };
        let mut attempts = Attempts {
            lab,
            goal,
            seeds: demand.seeds,
            cutoff: Some(cutoff),
            standard: standard.as_ref(),
            original,
            budget,
            on_try: on_try.as_deref(),
        };
        attempts.run_if(tests, &mut |test| time.start(test.time))
    }

    /// Returns the edit of a candidate, if those are screened.
    fn edit_of(&self, candidate: &TestSpec) -> Option<Edit> {
        let last = self.last_failure().filter(|_| self.policy.screens_old_edits())?;
        Some(Edit::between(&last.spec, candidate))
    }

    fn accept(&mut self, candidate: Accepted) {
        // Only further runs can lead back to a larger candidate, and the run of each may hold a whole history.
        if self.policy.method == Method::Exact {
            self.accepted.clear();
        }

        self.time.last_run = candidate.trial.took;
        self.accepted.push(candidate);
        self.rejected.clear();
    }

    /// Returns a candidate that is shorter than the last failure without the steps that would come after its end. With
    /// them, it would miss them, or go into overtime and last as long as before.
    fn without_late_steps(&self, candidate: &TestSpec) -> TestSpec {
        if let Some(last) = self.last_failure()
            && last.spec.time > candidate.time
            && last.spec.script == candidate.script
            && let Some(shorter) = missed_steps::in_time(candidate, &last.faults())
        {
            return shorter;
        }
        candidate.clone()
    }

    /// Returns the smallest candidate without the steps that its run has missed, if it fails without them. With them,
    /// it would be `unknown` once the defect is fixed.
    fn without_missed_steps(&mut self) -> Option<TestSpec> {
        let last = self.last_failure()?;

        // Listing the faults of a simulation takes as long as writing its results.
        if !UndecidedChecks::of(last.judgements()).include(&CheckId::Faults) {
            return None;
        }

        let shorter = missed_steps::without(&last.spec, &last.faults())?;
        self.still_fails(&shorter).ok().flatten()
    }

    /// Returns the smallest candidate that fails reliably, or else the one that fails most often.
    fn most_reliable(&mut self, smallest: Accepted, on_measuring: &dyn Fn(&TestSpec)) -> ShrunkTest {
        let mut candidates = std::mem::take(&mut self.accepted);
        let mut chosen = candidates.len();
        let mut reliability = Reliability::WhileChosen(smallest.tries);
        candidates.push(smallest);

        for index in steps_back(candidates.len() - 1) {
            on_measuring(&candidates[index].trial.spec);
            let tries = self.measure(&candidates[index].trial);

            let is_better = match reliability {
                Reliability::Measured(best) => tries.failed > best.failed,
                _ => tries.runs > 0,
            };
            if is_better {
                chosen = index;
                reliability = Reliability::Measured(tries);
            }

            if tries.failed >= RELIABLE.failed || tries.runs < RELIABLE.runs {
                break;
            }
        }

        self.result(candidates.swap_remove(chosen), reliability)
    }

    /// Runs the test of a failed run again, as far as the time allows.
    fn measure(&mut self, failed: &Trial) -> Tries {
        let Shrinker { lab, goal, time, on_try, .. } = self;
        let mut tries = Tries::default();

        for _ in 0..MEASURING_BATCHES {
            let seeds = Seeds::Own { tries: RELIABLE.runs - tries.runs };
            let mut attempts = Attempts::new(lab, goal, seeds, Budget::UNLIMITED);
            attempts.on_try = on_try.as_deref();

            match attempts.run_if(slice::from_ref(&failed.spec), &mut |_| time.budget.fits(failed.took)) {
                Ok(outcomes) => {
                    tries.failed += outcomes[0].tries.failed;
                    tries.runs += outcomes[0].tries.runs;
                }
                Err(failure) => tracing::warn!("the small test could not be measured: {failure}"),
            }
        }
        tries
    }
}

impl CandidateRunner for Shrinker {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.best_of(slice::from_ref(candidate))
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        !self.time.allows(length)
    }

    fn rivals(&self) -> usize {
        self.policy.rivals()
    }

    fn discounted(&self) -> usize {
        self.discounted
    }

    fn best_of(&mut self, rivals: &[TestSpec]) -> Result<Option<TestSpec>, Failure> {
        let tests: Vec<TestSpec> = rivals.iter().map(|candidate| self.without_late_steps(candidate)).collect();

        let has_old_edit = |test| self.edit_of(test).is_some_and(|edit| self.old_edits.contains(&edit));
        let screens = tests.iter().all(has_old_edit);
        if screens && tests.iter().all(|test| self.rejected.iter().any(|rejected| rejected.test == *test)) {
            self.discounted = 0;
            return Ok(None);
        }

        let failures_before = self.accepted.last().map_or(0, |last| last.tries.failed);
        let cutoff = Cutoff { screens, ..self.demand.cutoff(failures_before) };
        let mut outcomes = self.try_in_time(&tests, cutoff)?;
        self.discounted = outcomes.iter().filter(|outcome| outcome.is_discounted()).count();

        // Of those that fail equally often, the first is the boldest.
        let best = (0..outcomes.len()).rev().max_by_key(|index| outcomes[*index].tries.failed);
        if let Some(best) = best.filter(|best| outcomes[*best].tries.failed >= cutoff.needed) {
            let best = Accepted::of(outcomes.swap_remove(best)).expect("a candidate has to fail at least once");
            let test = best.trial.spec.clone();

            self.accept(best);
            return Ok(Some(self.without_missed_steps().unwrap_or(test)));
        }

        for (test, outcome) in tests.into_iter().zip(&outcomes) {
            self.old_edits.extend(self.edit_of(&test).filter(|_| outcome.refusal.is_none()));
            self.rejected.push(Rejected { test, checked_tries: outcome.checked_tries() });
        }

        let refusals: Option<Vec<Failure>> = outcomes.into_iter().map(|outcome| outcome.refusal).collect();
        match refusals.and_then(|of_all| of_all.into_iter().next()) {
            Some(refusal) => Err(refusal),
            None => Ok(None),
        }
    }
}

impl Accepted {
    /// Returns `None` unless a run has failed.
    fn of(outcome: Outcome) -> Option<Accepted> {
        let checked_tries = outcome.checked_tries();
        Some(Accepted { trial: outcome.first_failure?, tries: outcome.tries, checked_tries })
    }
}

/// Returns that index, and then earlier ones in steps that double, down to 0.
fn steps_back(last: usize) -> Vec<usize> {
    let mut indices = vec![last];
    let mut index = last;
    while index > 0 {
        index = index.saturating_sub(last - index + 1);
        indices.push(index);
    }
    indices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_candidates_are_measured_in_steps_that_double() {
        assert_eq!(steps_back(9), [9, 8, 6, 2, 0]);
        assert_eq!(steps_back(0), [0]);
    }
}
