//! A timeline for checkers that keep the order of a client whose calls overlap.

use std::ops::ControlFlow;

use super::Timeline;
use crate::history::{Event, ReadError, SESSION, Tape};

/// The events of a timeline, each of which names its [session](Event::session) unless that is its process.
pub(crate) struct WithSessions<'t>(pub(crate) &'t Timeline<'t>);

impl WithSessions<'_> {
    fn label(&self, event: &mut Event) {
        let session = self.0.session_at(event.index as usize);
        event.extra.extend(session.map(|process| (SESSION.to_owned(), process.to_string())));
    }
}

impl Tape for WithSessions<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.play_while(&mut |event| {
            each(event);
            ControlFlow::Continue(())
        })
    }

    fn play_while(&self, each: &mut dyn FnMut(&Event) -> ControlFlow<()>) -> Result<(), ReadError> {
        self.0.play_amended(|event| self.label(event), each);
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let mut events = self.0.pick(positions)?;
        events.iter_mut().for_each(|event| self.label(event));
        Ok(events)
    }
}
