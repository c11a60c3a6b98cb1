//! The queue: first in, first out. It starts empty.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `enqueue` | the value, not `null` | |
//! | `dequeue` | | the value at the front, which is taken out; `null` if the queue was empty |
//!
//! A `dequeue` of unknown outcome may have taken the value at the front at any time, or nothing.

use grudge_checkers_history::Operation;

use super::container::{Access, ContainerSpec, Contents, container_model, no_priority};
use super::{Data, Datum, Family, Meaning, Model};

/// First in, first out.
#[derive(Clone, Copy, Debug, Default)]
pub struct Queue;

pub(crate) static SPEC: ContainerSpec = ContainerSpec {
    model: "queue",
    family: Family::Queue,
    put: "enqueue",
    take: "dequeue",
    did_put: "enqueued",
    did_take: "dequeued",
    noun: "queue",
    priority: no_priority,
    place: |_, _| 0,
};

container_model!(Queue, |_| &SPEC);
