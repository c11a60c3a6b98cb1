//! The definition of linearizability, by brute force: tries every order of every subset of operations that may have
//! happened. The cost is exponential, so it suits only few operations.

use std::collections::BTreeMap;

use grudge_checkers_history::{History, HistoryError, Operation};

use super::{Part, Replay};

/// Tells whether each key of a short history has a linearization; none if `steps` were not enough.
///
/// # Errors
/// The first event that cannot be paired.
pub fn is_linearizable<R: Replay>(object: &R, history: &History, steps: u64) -> Result<Option<bool>, HistoryError> {
    let mut keys: BTreeMap<Option<&str>, Vec<(Operation<'_>, Part)>> = BTreeMap::new();
    for operation in history.operations()? {
        keys.entry(operation.key()).or_default().push((operation, object.part(&operation)));
    }

    let mut all = Some(true);
    for operations in keys.values() {
        match has_legal_order(object, operations, steps) {
            Some(true) => {}
            Some(false) => return Ok(Some(false)),
            None => all = None,
        }
    }

    Ok(all)
}

/// Tells whether these operations of one object have a linearization; none if `steps` were not enough.
pub(super) fn has_legal_order<R: Replay>(object: &R, operations: &[(Operation<'_>, Part)], steps: u64) -> Option<bool> {
    let mut done: Vec<bool> = operations.iter().map(|(_, part)| *part == Part::Never).collect();
    let mut path = vec![SearchNode { memory: object.start(), taken: None, next: 0 }];

    // A depth-first search, in which each step tries one operation or takes one back.
    for _ in 0..steps {
        let Some(node) = path.last_mut() else { return Some(false) };
        let waiting = operations.iter().zip(&done).filter(|(_, done)| !**done);

        // Operations that are called after this return have to wait for it. If no return is left, all remaining
        // operations may not have happened, and the order is complete.
        let Some(first_return) = waiting.filter_map(|((operation, part), _)| part.returned(operation)).min() else {
            return Some(true);
        };

        let may_come = |at: &usize| !done[*at] && operations[*at].0.call < first_return;
        let Some(at) = (node.next..operations.len()).find(may_come) else {
            // Every candidate has failed here, so backtrack.
            node.taken.into_iter().for_each(|taken| done[taken] = false);
            path.pop();
            continue;
        };

        node.next = at + 1;
        let mut memory = node.memory.clone();
        if object.apply(&mut memory, &operations[at].0) {
            done[at] = true;
            path.push(SearchNode { memory, taken: Some(at), next: 0 });
        }
    }

    None
}

/// A node in the tree of all orders.
struct SearchNode<M> {
    memory: M,
    /// The operation that led here.
    taken: Option<usize>,
    /// The operation that is tried next.
    next: usize,
}
