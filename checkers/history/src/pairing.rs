//! Pairs calls with their completions, event by event.

use rustc_hash::FxHashMap;

use super::operation::{HistoryError, completes, mismatch, no_call, overlap};
use super::{Event, Kind, Operation, Process};
use crate::by_number;

/// The pending calls of a history, and nothing else of it.
#[derive(Debug, Default)]
pub struct Pairing {
    open: FxHashMap<Process, (usize, Box<Event>)>,
    /// Calls that have completed, whose memory is used again.
    #[allow(clippy::vec_box, reason = "the boxes move between here and `open`")]
    spare: Vec<Box<Event>>,
    position: usize,
}

impl Pairing {
    /// Takes the next event, and passes the operation that it completes, if any, to `done`.
    ///
    /// # Errors
    /// The event does not pair: a completion without a call, or a call while another is open.
    pub fn push(&mut self, event: &Event, done: impl FnOnce(&Operation<'_>)) -> Result<(), HistoryError> {
        let position = self.position;
        self.position += 1;
        if event.process == Process::Nemesis {
            return Ok(());
        }

        if event.kind == Kind::Invoke {
            let mut call = self.spare.pop().unwrap_or_else(|| Box::new(Event::empty()));
            call.copy_from(event);
            return match self.open.insert(event.process, (position, call)) {
                Some((_, open)) => Err(overlap(event, &open)),
                None => Ok(()),
            };
        }

        let Some((call, invoke)) = self.open.remove(&event.process) else { return Err(no_call(event)) };
        if !completes(&invoke, event) {
            return Err(mismatch(event, &invoke));
        }

        done(&Operation { invoke: &invoke, completion: Some(event), call, ret: Some(position) });
        self.spare.push(invoke);
        Ok(())
    }

    /// Returns the number of events so far.
    #[must_use]
    pub fn position(&self) -> usize {
        self.position
    }

    /// Passes the calls without a completion to `done`, in their order.
    pub fn finish(self, mut done: impl FnMut(&Operation<'_>)) {
        for (call, invoke) in &self.into_open_calls() {
            done(&Operation { invoke, completion: None, call: *call, ret: None });
        }
    }

    /// Returns the invocations without a completion, with their positions, in order.
    fn into_open_calls(self) -> Vec<(usize, Box<Event>)> {
        let mut open: Vec<_> = self.open.into_values().collect();
        by_number::sort(&mut open, |(call, _)| *call);
        open
    }
}
