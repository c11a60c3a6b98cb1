//! The priority queue: the smallest comes out first. It starts empty.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `insert` | the value, an integer | |
//! | `poll` | | the smallest, which is taken out; `null` if the queue was empty |
//!
//! A `poll` of unknown outcome may have taken the smallest value at any time, or nothing.

use grudge_checkers_history::Operation;

use super::container::{Access, ContainerSpec, Contents, container_model};
use super::{Data, Datum, Family, Meaning, Model};

/// A queue from which the smallest value comes out first.
#[derive(Clone, Copy, Debug, Default)]
pub struct PriorityQueue;

pub(crate) static SPEC: ContainerSpec = ContainerSpec {
    model: "priority-queue",
    family: Family::PriorityQueue,
    put: "insert",
    take: "poll",
    did_put: "inserted",
    did_take: "polled",
    noun: "priority queue",
    priority: |value| value.as_i64().ok_or_else(|| format!("expected an integer to order values by, found `{value}`")),
    place: |contents, item| contents.partition_point(|other| other > item),
};

container_model!(PriorityQueue, |_| &SPEC);
