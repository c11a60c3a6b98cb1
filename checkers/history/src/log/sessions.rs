//! A timeline for checkers that keep the order of a client whose calls overlap.

use std::ops::ControlFlow;

use super::Timeline;
use crate::{Event, ReadError, SESSION, Tape};

/// The times that events get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventTimes {
    /// These are widened by their resolution, and may be corrected by offsets.
    OfTimeline,
    /// These are not corrected, and a return is no later than any call of its client that may have waited for it. So
    /// they tell calls that only seem to overlap from those that do, which the order of the events cannot.
    WithLeeway,
}

/// The events of a timeline, each of which names its [session](Event::session) unless that is its process.
pub struct WithSessions<'t> {
    /// The order of the events.
    pub timeline: &'t Timeline<'t>,
    /// The times that the events get.
    pub times: EventTimes,
}

impl WithSessions<'_> {
    fn amend(&self, event: &mut Event) {
        let position = event.index as usize;
        let session = self.timeline.session_at(position);
        event.extra.extend(session.map(|process| (SESSION.to_owned(), process.to_string())));

        if self.times == EventTimes::WithLeeway {
            event.time = self.timeline.time_with_leeway(position).unwrap_or(event.time);
        }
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
        self.timeline.play_amended(|event| self.amend(event), each);
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let mut events = self.timeline.pick(positions)?;
        events.iter_mut().for_each(|event| self.amend(event));
        Ok(events)
    }
}
