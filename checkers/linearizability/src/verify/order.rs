//! Verifies linearizations.

use std::collections::BTreeSet;

use grudge_checkers_core::judgement::Linearization;
use grudge_checkers_history::History;

use super::{Part, Replay};

/// Replays the orders, one for each key: each operation that happened occurs once and with its key, none is placed
/// before one that had returned when it was called, and each is legal at its place. Takes O(n log n).
///
/// # Errors
/// The first operation that violates this.
pub fn verify_orders<R: Replay>(object: &R, history: &History, orders: &[Linearization]) -> Result<(), String> {
    let operations = history.operations().map_err(|error| error.to_string())?;
    let parts: Vec<Part> = operations.iter().map(|operation| object.part(operation)).collect();
    let mut placed = vec![false; operations.len()];
    let mut keys: BTreeSet<Option<&str>> = BTreeSet::new();

    for Linearization { key, order } in orders {
        if !keys.insert(key.as_deref()) {
            return Err(format!("two orders are given for {}", object_of(key.as_deref())));
        }

        let mut memory = object.start();
        let mut latest_call = 0;
        for &call in order {
            let number = operations
                .binary_search_by_key(&call, |operation| operation.call)
                .map_err(|_| format!("the history has no invocation at position {call}"))?;
            let operation = &operations[number];
            let reject = |what: &str| Err(format!("`{}` ({}) {what}", operation.f(), operation.events()));

            if std::mem::replace(&mut placed[number], true) {
                return reject("is twice in the order");
            } else if parts[number] == Part::Never {
                return reject("did not take effect, but is in the order");
            } else if operation.key() != key.as_deref() {
                return reject(&format!("is in the order of {}", object_of(key.as_deref())));
            } else if parts[number].returned(operation).is_some_and(|ret| ret < latest_call) {
                return reject("returned before the invocation of an operation that precedes it in the order");
            } else if !object.apply(&mut memory, operation) {
                return reject("is not legal at its place in the order");
            }

            latest_call = latest_call.max(call);
        }
    }

    // Operations of unknown outcome may be left out, but successful ones may not.
    let missing = (0..operations.len()).find(|&number| parts[number] == Part::Must && !placed[number]);
    missing.map_or(Ok(()), |missing| {
        let operation = &operations[missing];
        Err(format!("`{}` ({}) succeeded, but is missing from the order", operation.f(), operation.events()))
    })
}

fn object_of(key: Option<&str>) -> String {
    key.map_or_else(|| "the operations without a key".to_owned(), |key| format!("the key `{key}`"))
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::csv;

    use super::*;
    use crate::models::Register;

    const HISTORY: &str = "process,type,f,key,value\n\
        0,invoke,write,x,1\n\
        0,ok,write,x,1\n\
        1,invoke,read,x,\n\
        2,invoke,write,x,2\n\
        1,ok,read,x,1\n\
        3,invoke,write,x,3\n\
        3,fail,write,x,3\n\
        4,invoke,write,y,4\n";

    fn verify_example(orders: &[(&str, &[usize])]) -> Result<(), String> {
        let (history, damage) = csv::read(HISTORY.as_bytes());
        assert!(damage.is_none());
        let orders =
            orders.iter().map(|(key, order)| Linearization { key: Some((*key).into()), order: order.to_vec() });
        verify_orders(&Register::default(), &history, &orders.collect::<Vec<_>>())
    }

    #[test]
    fn only_linearizations_are_accepted() {
        let unknown = "the history has no invocation at position 1";
        let early = "`write` (events 0 and 1) returned before the invocation of an operation that precedes it in the \
                 order";
        for (orders, expected) in [
            (&[("x", &[0, 2][..])][..], Ok(())),
            (&[("x", &[0, 2, 3]), ("y", &[7])], Ok(())),
            (&[("x", &[0, 1])], Err(unknown)),
            (&[("x", &[0])], Err("`read` (events 2 and 4) succeeded, but is missing from the order")),
            (&[("x", &[0, 3, 2])], Err("`read` (events 2 and 4) is not legal at its place in the order")),
            (&[("x", &[2, 0])], Err("`read` (events 2 and 4) is not legal at its place in the order")),
            (&[("x", &[3, 0, 2])], Err(early)),
            (&[("x", &[0, 2, 0])], Err("`write` (events 0 and 1) is twice in the order")),
            (&[("x", &[0, 2, 5])], Err("`write` (events 5 and 6) did not take effect, but is in the order")),
            (&[("x", &[0, 2, 7])], Err("`write` (event 7) is in the order of the key `x`")),
            (&[("x", &[0, 2]), ("x", &[3])], Err("two orders are given for the key `x`")),
        ] {
            assert_eq!(verify_example(orders), expected.map_err(str::to_owned), "{orders:?}");
        }
    }
}
