//! Numbered pieces of work under one time budget, such as the tests of a suite, each of which needs a lab of its own.

use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use grudge_testbed::console::exit::Failure;

use super::Budget;
use super::pool::{Pool, Task, Work};

type Outcome<T> = Result<ControlFlow<T, T>, Failure>;

/// The pieces that have not begun, and the results so far.
struct Pieces<'a, T> {
    numbers: Range<u64>,
    budget: Budget,
    perform: &'a (dyn Fn(u64) -> Outcome<T> + Sync),
    /// Set as soon as any piece has broken off or failed, even if earlier ones are still under way.
    needs_no_more: &'a AtomicBool,
    results: Vec<T>,
    /// Set once the results have reached the piece that has broken off.
    is_complete: bool,
}

/// Calls `perform` with each number, `jobs` at a time, until one call breaks off or fails, or the budget is used up.
///
/// Returns the results in the order of the numbers, without gaps, up to the first that broke off. So they do not depend
/// on `jobs`, unless the budget ends first.
///
/// # Errors
/// That of the first call that failed.
pub fn run_numbered<T: Send>(
    numbers: Range<u64>,
    jobs: usize,
    budget: Budget,
    perform: impl Fn(u64) -> Result<ControlFlow<T, T>, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    let needs_no_more = &AtomicBool::new(false);
    let mut pieces =
        Pieces { numbers, budget, perform: &perform, needs_no_more, results: Vec::new(), is_complete: false };

    // All results are kept anyway, so one long piece need not hold up any others.
    Pool { threads: jobs, max_waiting: usize::MAX, gives_up_tasks: false }.run(&mut pieces)?;
    Ok(pieces.results)
}

impl<'a, T> Work<'a, Outcome<T>> for Pieces<'a, T> {
    fn next(&mut self) -> Option<Task<'a, Outcome<T>>> {
        let Pieces { budget, perform, needs_no_more, .. } = *self;
        if needs_no_more.load(Ordering::Relaxed) || !budget.fits(Duration::ZERO) {
            return None;
        }

        let number = self.numbers.next()?;
        Some(Box::new(move |_| {
            let outcome = perform(number);
            if !matches!(outcome, Ok(ControlFlow::Continue(_))) {
                needs_no_more.store(true, Ordering::Relaxed);
            }
            outcome
        }))
    }

    fn absorb(&mut self, outcome: Outcome<T>) -> Result<(), Failure> {
        let flow = outcome?;
        self.is_complete = flow.is_break();

        let (ControlFlow::Continue(result) | ControlFlow::Break(result)) = flow;
        self.results.push(result);
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.is_complete
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn results_end_at_the_first_break_with_any_jobs() {
        let trial = |n| Ok(if n % 50 == 0 { ControlFlow::Break(n) } else { ControlFlow::Continue(n) });
        for jobs in [1, 2, 16] {
            let results = run_numbered(3..u64::MAX, jobs, Budget::UNLIMITED, trial).expect("no trial fails");
            assert_eq!(results, (3..=50).collect::<Vec<_>>(), "{jobs} jobs");
        }
    }

    #[test]
    fn the_first_failure_is_returned() {
        let trial = |n| if n < 7 { Ok(ControlFlow::Continue(())) } else { Err(Failure::BadArguments(format!("{n}"))) };
        assert_eq!(run_numbered(0..100, 4, Budget::UNLIMITED, trial).expect_err("trials fail").to_string(), "7");
    }

    #[test]
    fn a_long_piece_holds_up_no_others() {
        let both = Barrier::new(2);
        let trial = |n| {
            // The first goes on until the last has begun.
            if n == 0 || n == 199 {
                both.wait();
            }
            Ok(ControlFlow::Continue(n))
        };

        assert_eq!(run_numbered(0..200, 2, Budget::UNLIMITED, trial).expect("no trial fails"), Vec::from_iter(0..200));
    }

    #[test]
    fn nothing_starts_without_time() {
        let results = run_numbered(0..9, 2, Budget::of(Duration::ZERO), |n| Ok(ControlFlow::Continue(n)));
        assert!(results.expect("no trial fails").is_empty());
    }
}
