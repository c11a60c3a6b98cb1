//! The operations that an explanation mentions, with their events.

use grudge_checkers_history::{Event, History, Operation, ReadError, Tape};

use super::key_history::{ModelCall, NEVER};

/// Events that were read from the history a second time.
pub(super) struct SelectedEvents {
    /// By position.
    events: Vec<(usize, Event)>,
}

impl SelectedEvents {
    /// Reads the events at these positions; [`NEVER`] is skipped.
    pub(super) fn read(tape: &dyn Tape, positions: impl Iterator<Item = u32>) -> Result<SelectedEvents, ReadError> {
        let mut positions: Vec<usize> =
            positions.filter(|&position| position != NEVER).map(|position| position as usize).collect();
        positions.sort_unstable();
        positions.dedup();
        let events = tape.pick(&positions)?;
        Ok(SelectedEvents { events: positions.into_iter().zip(events).collect() })
    }

    pub(super) fn into_history(self) -> History {
        History { events: self.events.into_iter().map(|(_, event)| event).collect() }
    }

    /// Returns the operation of a call, if it was selected.
    pub(super) fn operation<Op>(&self, call: &ModelCall<Op>) -> Option<Operation<'_>> {
        self.at(call.start, call.ret)
    }

    /// Returns the operation with an invocation and a completion at these positions, if it was selected.
    pub(super) fn at(&self, start: u32, ret: u32) -> Option<Operation<'_>> {
        let event = |position: u32| {
            let at = self.events.binary_search_by_key(&(position as usize), |(position, _)| *position).ok()?;
            Some(&self.events[at].1)
        };

        let ret = (ret != NEVER).then_some(ret);
        let completion = ret.and_then(event);
        Some(Operation { invoke: event(start)?, completion, call: start as usize, ret: ret.map(|ret| ret as usize) })
    }
}
