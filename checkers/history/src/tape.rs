//! Histories that can be read more than once.

use std::ops::ControlFlow;

use super::{Event, History, ReadError};

/// A history that can be read repeatedly, from memory or from its source.
pub trait Tape {
    /// Passes all events to `each`, in their order.
    ///
    /// # Errors
    /// The read error, after all events before it were passed on.
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError>;

    /// As [`Tape::play`], until `each` returns `Break`.
    ///
    /// # Errors
    /// The read error, after all events before it were passed on.
    fn play_while(&self, each: &mut dyn FnMut(&Event) -> ControlFlow<()>) -> Result<(), ReadError> {
        let mut is_wanted = true;
        self.play(&mut |event| is_wanted = is_wanted && each(event).is_continue())
    }

    /// Returns the events at these positions, which are in increasing order; fewer if the tape ends before.
    ///
    /// # Errors
    /// A read error before the last of them.
    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError>;
}

impl Tape for History {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.events.iter().for_each(each);
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        Ok(positions.iter().filter_map(|&position| self.events.get(position)).cloned().collect())
    }
}
