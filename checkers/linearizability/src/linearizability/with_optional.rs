//! Tells whether some calls have a linearization with the help of others, each of which may have happened in its own
//! time. The [usual search](super::search) lets such a call end only at the return of one that certainly happened.
//!
//! Like that search, this one places calls only as far as the next return requires, and holds all configurations.

use std::time::Instant;

use rustc_hash::FxHashSet;

use super::key_history::{ModelCall, NEVER};
use crate::models::Model;

/// The most configurations at one return.
const MAX_CONFIGURATIONS: usize = 20_000;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration<S> {
    state: S,
    /// The pending calls that are placed, in increasing order.
    placed: Vec<usize>,
}

/// Returns true if it is certain by the deadline that the calls, which are sorted by their start, have no linearization.
/// One that need not have happened can be placed until its end.
pub(super) fn has_no_order<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    deadline: Instant,
) -> bool {
    let mut ends: Vec<(u32, usize)> = calls.iter().enumerate().map(|(number, call)| (call.end, number)).collect();
    ends.retain(|(end, _)| *end != NEVER);
    ends.sort_unstable();

    let mut frontier = vec![Configuration { state: init.clone(), placed: Vec::new() }];
    let mut coming = (0..calls.len()).peekable();
    let mut pending: Vec<usize> = Vec::new();

    for (now, due) in ends {
        while let Some(call) = coming.next_if(|call| calls[*call].start < now) {
            pending.insert(pending.partition_point(|other| calls[*other].end <= calls[call].end), call);
        }

        let Some(next) = pass(model, calls, frontier, &pending, due) else { return false };
        if next.is_empty() || Instant::now() > deadline {
            return next.is_empty();
        }

        frontier = next;
        pending.retain(|call| *call != due);
    }
    false
}

/// Returns the configurations after the end of the call `due`; none if they are too many. `pending` is sorted by ends.
fn pass<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    mut open: Vec<Configuration<M::State>>,
    pending: &[usize],
    due: usize,
) -> Option<Vec<Configuration<M::State>>> {
    let mut passed: FxHashSet<_> =
        open.iter().filter(|it| !calls[due].must && !it.placed.contains(&due)).cloned().collect();
    let mut seen: FxHashSet<_> = open.iter().cloned().collect();

    while let Some(mut configuration) = open.pop() {
        if let Ok(at) = configuration.placed.binary_search(&due) {
            configuration.placed.remove(at);
            passed.insert(configuration);
            continue;
        }

        // Of calls that are alike, the one that ends first is the one to place.
        let mut tried: Vec<(&M::Op, bool)> = Vec::new();
        for &number in pending {
            let ModelCall { op, must, .. } = &calls[number];
            let Err(at) = configuration.placed.binary_search(&number) else { continue };
            if tried.contains(&(op, *must)) {
                continue;
            }
            tried.push((op, *must));

            let Some(state) = model.step(&configuration.state, op) else { continue };
            let mut next = Configuration { state, placed: configuration.placed.clone() };
            next.placed.insert(at, number);
            if seen.insert(next.clone()) {
                open.push(next);
            }
        }

        if seen.len() > MAX_CONFIGURATIONS {
            return None;
        }
    }
    Some(passed.into_iter().collect())
}
