//! Time and memory limits of a check.
//!
//! The searches of several keys run concurrently and share the memory. Bytes are reserved before they are allocated, so
//! that a limit ends a search and not the process. Only memory that grows with the search counts, not the history
//! itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The deadline and the memory limit that all algorithms of a check share.
#[derive(Clone, Debug)]
pub(super) struct SharedBudget {
    deadline: Instant,
    memory: usize,
    used: Arc<AtomicUsize>,
    /// The clock; tests have their own.
    clock: fn() -> Instant,
    /// Cancels the search when an earlier key has a violation.
    cancellation: Option<Cancellation>,
}

/// Cancellation of searches that are no longer needed, because only the first key with a violation is reported.
#[derive(Clone, Debug)]
struct Cancellation {
    /// Turn of the first key with a violation.
    first_violation: Arc<AtomicUsize>,
    turn: usize,
}

impl Cancellation {
    fn is_cancelled(&self) -> bool {
        self.first_violation.load(Ordering::Relaxed) < self.turn
    }
}

/// Extra time after the deadline, for reporting what was found.
const GRACE: Duration = Duration::from_millis(50);

/// The limit that was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BudgetExhausted {
    Time,
    Memory,
}

impl SharedBudget {
    pub(super) fn new(deadline: Instant, memory: usize) -> Self {
        SharedBudget { deadline, memory, used: Arc::default(), clock: Instant::now, cancellation: None }
    }

    /// Returns the budget of one key for one round: `time` from now on, and the shared memory. It is cancelled when a
    /// key with an earlier turn has a violation.
    pub(super) fn for_turn(&self, time: Duration, first_violation: &Arc<AtomicUsize>, turn: usize) -> Self {
        let SharedBudget { deadline, memory, ref used, clock, .. } = *self;
        let cancellation = Some(Cancellation { first_violation: Arc::clone(first_violation), turn });
        SharedBudget { deadline: deadline.min(clock() + time), memory, used: Arc::clone(used), clock, cancellation }
    }

    /// Returns a budget that ends after this share of the time that is left.
    pub(super) fn with_share_of_time(&self, share: f64) -> Self {
        SharedBudget { deadline: self.deadline - self.time_left().mul_f64(1.0 - share), ..self.clone() }
    }

    /// True if the result is no longer needed.
    pub(super) fn is_cancelled(&self) -> bool {
        self.cancellation.as_ref().is_some_and(Cancellation::is_cancelled)
    }

    pub(super) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since((self.clock)())
    }

    #[cfg(test)]
    pub(super) fn with_clock(self, clock: fn() -> Instant) -> Self {
        SharedBudget { clock, ..self }
    }

    /// Returns a budget with the same memory limit, and extra time for reporting after the deadline.
    pub(super) fn with_grace(&self) -> Self {
        let SharedBudget { deadline, memory, ref used, clock, .. } = *self;
        SharedBudget { deadline: deadline + GRACE, memory, used: Arc::clone(used), clock, cancellation: None }
    }

    /// Returns a budget with extra time and no memory limit, for reports that take a few bytes per call.
    pub(super) fn with_grace_and_memory(&self) -> Self {
        SharedBudget { memory: usize::MAX, used: Arc::default(), ..self.with_grace() }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns the budget of one algorithm.
    pub(super) fn budget(&self) -> Budget<'_> {
        Budget { shared: self, held: 0, steps: 0, reserved: Duration::ZERO }
    }
}

/// The part of a [`SharedBudget`] that one algorithm uses. Its bytes are released when it is dropped.
#[derive(Debug)]
pub(super) struct Budget<'a> {
    shared: &'a SharedBudget,
    /// Bytes that this budget has reserved.
    held: usize,
    /// Steps since the clock was last read.
    steps: u32,
    /// Time that must remain before the deadline, for work that follows.
    reserved: Duration,
}

/// Maximum number of steps between two readings of the clock.
pub(super) const STEPS_PER_CLOCK_CHECK: usize = 2048;

impl Budget<'_> {
    /// Counts small steps, and checks the clock now and then.
    #[inline]
    pub(super) fn count_steps(&mut self, steps: usize) -> Result<(), BudgetExhausted> {
        self.steps = self.steps.saturating_add(steps as u32);
        if self.steps < STEPS_PER_CLOCK_CHECK as u32 { Ok(()) } else { self.check_clock() }
    }

    /// Checks the clock.
    pub(super) fn check_clock(&mut self) -> Result<(), BudgetExhausted> {
        self.steps = 0;
        let is_late = self.now() + self.reserved > self.shared.deadline;
        if is_late || self.shared.is_cancelled() { Err(BudgetExhausted::Time) } else { Ok(()) }
    }

    pub(super) fn now(&self) -> Instant {
        (self.shared.clock)()
    }

    /// Reserves time for work that follows.
    pub(super) fn reserve_time(&mut self, time: Duration) {
        self.reserved = time;
    }

    /// Reserves bytes that are about to be allocated.
    #[inline]
    pub(super) fn reserve_bytes(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        // Most configurations have no bytes on the heap, and an atomic operation costs more than their insertion.
        if bytes == 0 {
            return Ok(());
        }

        let SharedBudget { memory, used, .. } = self.shared;

        // Adding first and undoing it afterwards keeps concurrent searches from claiming the same bytes.
        if used.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) > *memory {
            used.fetch_sub(bytes, Ordering::Relaxed);
            return Err(BudgetExhausted::Memory);
        }

        self.held += bytes;
        Ok(())
    }

    /// Releases bytes that were freed.
    pub(super) fn release_bytes(&mut self, bytes: usize) {
        if bytes > 0 {
            self.held -= bytes;
            self.shared.used.fetch_sub(bytes, Ordering::Relaxed);
        }
    }

    /// Makes room for more items.
    pub(super) fn reserve<T>(&mut self, items: &mut Vec<T>, more: usize) -> Result<(), BudgetExhausted> {
        let old = items.capacity();
        let needed = items.len() + more;
        if needed <= old {
            return Ok(());
        }

        let new = needed.max(old + old / 2).max(8);
        // While the items move, both allocations exist.
        self.reserve_bytes(new * size_of::<T>())?;
        items.reserve_exact(new - items.len());
        self.release_bytes(old * size_of::<T>());
        Ok(())
    }

    #[inline]
    pub(super) fn push<T>(&mut self, items: &mut Vec<T>, item: T) -> Result<(), BudgetExhausted> {
        if items.len() == items.capacity() {
            self.reserve(items, 1)?;
        }
        items.push(item);
        Ok(())
    }
}

impl Drop for Budget<'_> {
    fn drop(&mut self) {
        self.shared.used.fetch_sub(self.held, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_shared_and_released() {
        let shared = SharedBudget::new(Instant::now(), 100);
        let mut one = shared.budget();
        assert_eq!(one.reserve_bytes(60), Ok(()));

        let mut other = shared.budget();
        assert_eq!(other.reserve_bytes(60), Err(BudgetExhausted::Memory));
        assert_eq!(other.reserve_bytes(40), Ok(()));

        one.release_bytes(20);
        assert_eq!(other.reserve_bytes(20), Ok(()));
        drop(one);
        assert_eq!(other.reserve_bytes(40), Ok(()));
        assert_eq!(other.reserve_bytes(1), Err(BudgetExhausted::Memory));
    }

    #[test]
    fn a_growing_vector_counts_both_allocations() {
        let shared = SharedBudget::new(Instant::now(), 200);
        let mut budget = shared.budget();
        let mut items: Vec<u64> = Vec::new();
        for item in 0..12 {
            assert_eq!(budget.push(&mut items, item), Ok(()), "8 and then 12 items, together 160 bytes");
        }

        assert_eq!(budget.push(&mut items, 12), Err(BudgetExhausted::Memory), "12 and 18 items take 240");
        assert_eq!(items.len(), 12);
    }
}
