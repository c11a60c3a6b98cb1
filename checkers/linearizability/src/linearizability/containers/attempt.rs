//! A quick attempt to linearize a queue or stack whose values repeat, before the
//! [complete search](super::super::search).
//!
//! That search orders concurrent additions at once, and learns only at their removal whether it was right. So it holds a
//! configuration for each order of the whole contents. The searches for a [queue](super::matching) and for a
//! [stack](super::nesting) keep the contents out of their configurations. Their failure is not taken for a proof.

use super::super::budget::Budget;
use super::super::key_history::{ModelCall, NEVER};
use super::{matching, nesting};
use crate::models::{Access, Family, Model};

/// A call on the container. Calls are numbered in the order of their starts.
#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) access: Access,
    pub(super) start: u32,
    /// [`NEVER`] if it may not have happened.
    pub(super) end: u32,
}

/// Returns a linearization, if the object is a queue or a stack and one is found soon.
pub(in super::super) fn attempt<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Option<Vec<usize>> {
    let search = match model.family() {
        Family::Queue => matching::search,
        Family::Stack => nesting::search,
        _ => return None,
    };

    let mut accesses = Vec::with_capacity(calls.len());
    for call in calls {
        budget.count_steps(1).ok()?;
        let end = if call.must { call.end } else { NEVER };
        accesses.push(Call { access: model.container(&call.op)?, start: call.start, end });
    }
    search(&accesses, budget).ok()?
}
