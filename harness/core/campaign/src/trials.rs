//! Numbered pieces of work on several threads under one time budget, such as the tests of a suite.

use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::Context;
pub use grudge_lab::{Budget, all_cores};
use grudge_testbed::console::exit::Failure;

/// Runs one trial for each number, `jobs` at a time, until one breaks off or fails, or the budget is used up.
///
/// Returns the results in the order of the numbers, without gaps, up to the first that broke off. So they do not depend
/// on `jobs`, unless the budget ends first.
///
/// # Errors
/// That of the first trial that failed.
pub fn run<T: Send>(
    numbers: Range<u64>,
    jobs: usize,
    budget: Budget,
    trial: impl Fn(u64) -> Result<ControlFlow<T, T>, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    // The threads take their numbers from one counter. A trial that breaks off lowers the end: every smaller number has
    // been taken by then and is still finished, so the results have no gaps.
    let next = AtomicU64::new(numbers.start);
    let end = AtomicU64::new(numbers.end);
    let work = || {
        let mut results = Vec::new();
        let advance = |number: u64| if number < end.load(Ordering::Relaxed) { Some(number + 1) } else { None };
        while budget.fits(Duration::ZERO)
            && let Ok(number) = next.fetch_update(Ordering::Relaxed, Ordering::Relaxed, advance)
        {
            let result = trial(number);
            if !matches!(result, Ok(ControlFlow::Continue(_))) {
                end.fetch_min(number + 1, Ordering::Relaxed);
            }
            results.push((number, result.map(|(ControlFlow::Continue(value) | ControlFlow::Break(value))| value)));
        }

        results
    };

    // The calling thread is one of the jobs. If another cannot be started, those that run take no further number.
    let mut results = thread::scope(|scope| {
        let others: Result<Vec<_>, _> = (1..jobs).map(|_| thread::Builder::new().spawn_scoped(scope, work)).collect();
        let others = others.inspect_err(|_| end.store(0, Ordering::Relaxed))?;
        let mut results = work();
        for other in others {
            results.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }

        std::io::Result::Ok(results)
    })
    .context("cannot start threads: is there a limit on processes (ulimit -u)?")?;

    // Other threads may have run trials beyond the one that broke off.
    results.retain(|(number, _)| *number < end.load(Ordering::Relaxed));
    results.sort_unstable_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_end_at_the_first_break_with_any_jobs() {
        let trial = |n| Ok(if n % 50 == 0 { ControlFlow::Break(n) } else { ControlFlow::Continue(n) });
        for jobs in [1, 2, 16] {
            let results = run(3..u64::MAX, jobs, Budget::UNLIMITED, trial).expect("no trial fails");
            assert_eq!(results, (3..=50).collect::<Vec<_>>(), "{jobs} jobs");
        }
    }

    #[test]
    fn the_first_failure_is_returned() {
        let trial = |n| if n < 7 { Ok(ControlFlow::Continue(())) } else { Err(Failure::BadArguments(format!("{n}"))) };
        assert_eq!(run(0..100, 4, Budget::UNLIMITED, trial).expect_err("trials fail").to_string(), "7");
    }

    #[test]
    fn nothing_starts_without_time() {
        let results = run(0..9, 2, Budget::of(Duration::ZERO), |n| Ok(ControlFlow::Continue(n)));
        assert!(results.expect("no trial fails").is_empty());
    }
}
