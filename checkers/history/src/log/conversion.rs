//! Writes a log as a history of events, with all that is needed to judge it in the same way without its mapping.
//!
//! A converted log keeps its order in the fields `clock` and `time-resolution`, in those of a [widening], and in a failed
//! operation `ignore` for each row that only passes a cause on. A column that the mapping switches off gets the prefix
//! `unused-`.

use std::io::{self, Write};

use rustc_hash::FxHashMap;

use super::details::{self, Detail};
use super::mapping::{Field, IGNORE};
use super::relays::Relay;
use super::store::{LoggedOp, NONE};
use super::{OperationLog, Timeline, widening};
use crate::order::OpId;
use crate::{Event, Format, Kind, Process, ReadError, Tape, clients, rules};

/// The name of the client of a row that has none.
const NO_CLIENT: &str = "-";

impl OperationLog {
    /// Writes it as a history of events, which is judged as the log is.
    ///
    /// # Errors
    /// The sink's own.
    pub fn convert<W: Write>(&self, sink: W, to: Format) -> io::Result<()> {
        let order = if self.has_false_causes() { self.order_with(Vec::new(), 0) } else { self.happened_before(0) };

        // Causes that contradict the times may fit them under a skew.
        let tight = Timeline::tight(self, &order).ok().filter(|tight| !order.has_edges() || can_be_paired(tight));
        let timeline = tight.unwrap_or_else(|| Timeline::loose(self, self.ops(), 0));

        let needs_times = order.has_edges() || timeline.splits_clients() || self.margin() > 0 || !self.has_clients();
        let is_timed = (needs_times || self.has_unlogged_writes) && self.time_jump.is_none()
            || rules::are_among(rules::INTERVALS, &self.declarations);
        to.write(sink, &Converted { log: self, timeline, is_timed })
    }
}

/// Returns true if the times of each process never step back. A reader pairs calls and completions by them.
fn can_be_paired(timeline: &Timeline<'_>) -> bool {
    let mut last_times = FxHashMap::default();
    let mut event = Event::empty();
    (0..timeline.len()).all(|position| {
        timeline.fill(position, &mut event);
        last_times.insert(event.process, event.time) <= Some(event.time)
    })
}

struct Converted<'l> {
    log: &'l OperationLog,
    timeline: Timeline<'l>,
    /// True if the order of the events claims more than is known, so that their times have to count instead.
    is_timed: bool,
}

impl Converted<'_> {
    fn declare(&self, first: &mut Event) {
        let log = self.log;
        if self.is_timed {
            rules::add(rules::INTERVALS, first);
        }
        if log.has_unlogged_writes {
            rules::add(rules::UNLOGGED_WRITES, first);
        }
        if let Some(are_sequential) = log.sequential_clients {
            rules::add(if are_sequential { rules::SEQUENTIAL_CLIENTS } else { rules::CONCURRENT_CLIENTS }, first);
        }

        // This also says that the times are nanoseconds.
        if log.has_times() && (log.tick() > 1 || log.has_known_unit()) {
            first.extra.push((rules::RESOLUTION.to_owned(), log.tick().to_string()));
        }
    }

    /// Adds what the log knows about the times and the client of an event.
    fn describe(&self, op: &LoggedOp, event: &mut Event) {
        let clock = Some(self.log.store.clocks.name(op.clock)).filter(|name| !name.is_empty());
        let fields = [
            (Field::Clock.to_string(), clock.map(str::to_owned)),
            (clients::NAME.to_owned(), (op.client == NONE).then(|| NO_CLIENT.to_owned())),
        ];

        let parts = widening::FIELDS.into_iter().zip(self.log.widening(op).parts());
        let of_widening = parts.map(|(name, part)| (name.to_owned(), (part > 0).then(|| part.to_string())));

        for (name, text) in fields.into_iter().chain(of_widening) {
            if let Some(text) = text.filter(|_| event.extra_field(&name).is_none()) {
                event.extra.push((name, text));
            }
        }
    }

    /// Returns the time of an event as it was written, if it was adjusted to the order of the rows.
    fn written_time(&self, op: OpId, kind: Kind) -> Option<u64> {
        let detail = if kind == Kind::Invoke { Detail::WrittenStart } else { Detail::WrittenEnd };
        self.log.store.detail(op, detail).filter(|_| !self.is_timed)?.parse().ok()
    }

    /// Returns a row that passes causes on as an operation that has failed, and so has no effect for any reader.
    fn events_of(&self, relay: &Relay, process: u64) -> [Event; 2] {
        [(Kind::Invoke, relay.step.start), (Kind::Fail, relay.step.end)].map(|(kind, time)| {
            let mut event = Event {
                time: time.unsigned_abs(),
                process: Process::Client(process),
                kind,
                f: IGNORE.to_owned(),
                ..Event::empty()
            };
            details::fill(&relay.details, &mut event);

            event.extra.extend(self.log.client_name(relay.step.client).map(|name| (clients::NAME.to_owned(), name)));
            self.describe(&relay.step, &mut event);
            event
        })
    }
}

impl Tape for Converted<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        let mut event = Event::empty();
        for position in 0..self.timeline.len() {
            self.timeline.fill_named(position, &mut event);
            if let Some(op) = self.timeline.op_at(position) {
                event.time = self.written_time(op, event.kind).unwrap_or(event.time);
                self.describe(self.log.op(op), &mut event);
            }

            if position == 0 {
                self.declare(&mut event);
            }
            each(&event);
        }

        let rows = self.log.relays.iter().filter(|relay| self.is_timed && !relay.details.is_empty());
        let first_process = self.timeline.first_free_process();
        let events =
            (0..).zip(rows).flat_map(|(number, relay)| self.events_of(relay, first_process.wrapping_add(number)));

        for (index, mut event) in (self.timeline.len() as u64..).zip(events) {
            if index == 0 {
                self.declare(&mut event);
            }
            each(&Event { index, ..event });
        }
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        self.timeline.pick(positions)
    }
}
