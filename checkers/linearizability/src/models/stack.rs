//! The stack: last in, first out. It starts empty.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `push` | the value, not `null` | |
//! | `pop` | | the value on top, which is taken out; `null` if the stack was empty |
//!
//! A `pop` of unknown outcome may have taken the value on top at any time, or nothing.

use grudge_checkers_history::Operation;

use super::container::{Access, ContainerSpec, Contents, container_model, no_priority};
use super::{Data, Datum, Family, Meaning, Model};

/// Last in, first out.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stack;

pub(crate) static SPEC: ContainerSpec = ContainerSpec {
    model: "stack",
    family: Family::Stack,
    put: "push",
    take: "pop",
    did_put: "pushed",
    did_take: "popped",
    noun: "stack",
    priority: no_priority,
    place: |contents, _| contents.len(),
};

container_model!(Stack, |_| &SPEC);
