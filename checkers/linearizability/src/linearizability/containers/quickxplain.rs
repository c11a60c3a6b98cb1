//! QuickXplain: reduces a contradiction to a minimal one.

use std::time::Instant;

/// Returns a minimal subset of `pieces` that is still a contradiction.
///
/// More pieces never remove a contradiction. So the last piece that is needed is found by bisection, one after another
/// (Junker, "QuickXplain", 2004, in its plainest form): a contradiction of k out of n pieces takes k log n trials.
/// After the deadline nothing more is tried.
pub(super) fn quickxplain<T: Clone>(pieces: Vec<T>, deadline: Instant, contradict: impl Fn(&[T]) -> bool) -> Vec<T> {
    let mut needed: Vec<T> = Vec::new();
    let mut left = pieces;
    loop {
        let enough = |count: usize| contradict(&[&left[..count], &needed].concat());
        // Without the first `few` pieces something is missing, with the first `many` nothing is.
        let mut few = 0;
        let mut many = left.len();
        if enough(few) {
            return needed;
        }

        while few + 1 < many {
            let middle = few.midpoint(many);
            if enough(middle) {
                many = middle;
            } else {
                few = middle;
            }
        }

        if many == 0 || Instant::now() > deadline {
            needed.append(&mut left);
            return needed;
        }

        // The last of the first `many` pieces is needed, and those after it are not.
        needed.extend(left[..many].last().cloned());
        left.truncate(many - 1);
    }
}
