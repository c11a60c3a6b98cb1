//! Reads histories, map by map.

use std::io::Read;

use super::lines;
use super::parser::{EdnError, EdnParser};
use crate::cursor::Cursor;
use crate::event_builder::{EventBuilder, FileContext};
use crate::reading::{FieldNames, Reading};
use crate::window::SourceWindow;
use crate::{Event, ReadError, text};

/// A stream of events from an EDN file. It ends at the end of the file or after the first error.
///
/// The values of operations on independent keys stay pairs of key and value here, since such pairs can only be
/// recognized from the whole history. [`read`](super::read) and [`Recording`](crate::Recording) convert them.
#[derive(Debug)]
pub struct EdnReader<R: Read> {
    cursor: Cursor<R>,
    state: EdnState,
    context: FileContext,
    has_keys: bool,
}

/// The position of a reader in the structure of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EdnState {
    /// Before the first event.
    Before,
    /// Among maps one after another.
    Open,
    /// Among lines of a log, some of which are events.
    Lines,
    /// Among maps in a vector or list, which ends with this bracket.
    Within(u8),
    Done,
}

impl<R: Read> EdnReader<R> {
    /// Reads a source from its beginning.
    ///
    /// # Errors
    /// The source's own.
    pub fn new(source: R) -> Result<Self, ReadError> {
        let window = SourceWindow::new(source).map_err(|error| ReadError::source(1, error))?;
        Ok(Self::over(window, &Reading::default()))
    }

    pub(crate) fn over(window: SourceWindow<R>, reading: &Reading) -> Self {
        let context = FileContext { names: FieldNames::new(reading), ..FileContext::default() };
        EdnReader { cursor: Cursor::new(window), state: EdnState::Before, context, has_keys: false }
    }

    /// Reads the next event into the one that is given; false at the end. After an error there are no more events, and
    /// the content of the event means nothing.
    ///
    /// # Errors
    /// The file is damaged at this event.
    pub fn refill(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        let mut is_first = true;
        while self.state != EdnState::Done {
            let all = || EdnParser::new(self.cursor.rest(), self.cursor.is_last());

            // Nearly always an event has its own line.
            let line = if is_first { EdnParser::of_line(self.cursor.rest()) } else { None };
            let is_line = line.is_some();
            is_first = false;

            let mut parser = line.unwrap_or_else(all);

            // The parse may have to be repeated with more bytes, so it works on a copy of the state.
            let mut state = self.state;
            match next(&mut parser, &mut state, event, &mut self.context) {
                Ok(found) => {
                    let length = parser.at();
                    self.cursor.pass(length);
                    self.state = if found.is_some() { state } else { EdnState::Done };
                    self.has_keys |= found.is_some_and(|has_key| has_key);
                    return Ok(found.is_some());
                }
                // The event goes on after its first line: parse again with the whole window, and then read more.
                Err(EdnError::Incomplete) if is_line => {}
                Err(EdnError::Incomplete) => self.cursor.more().inspect_err(|_| self.state = EdnState::Done)?,
                Err(EdnError::Invalid(error)) => {
                    self.state = EdnState::Done;
                    return Err(self.cursor.error(error.offset, error.problem));
                }
            }
        }

        Ok(false)
    }

    pub(crate) fn names(&self) -> &FieldNames {
        &self.context.names
    }

    /// Returns true if an event so far had a `:key`, even if it was nil: then values are not pairs of key and value.
    pub(crate) fn has_keys(&self) -> bool {
        self.has_keys
    }
}

/// Reads the next event; none at the end of the file. The result is true if the event has a key.
fn next(
    parser: &mut EdnParser<'_>,
    state: &mut EdnState,
    event: &mut Event,
    context: &mut FileContext,
) -> Result<Option<bool>, EdnError> {
    if *state == EdnState::Lines {
        return lines::next(parser, event, context);
    }

    let mut found = parser.skip()?;

    // The first byte shows whether the file is a vector of maps, a log, or maps one after another.
    if *state == EdnState::Before {
        *state = match found {
            Some(b'[') => EdnState::Within(b']'),
            Some(b'(') => EdnState::Within(b')'),
            Some(first) if first.is_ascii_alphanumeric() || first == b':' => {
                *state = EdnState::Lines;
                return lines::next(parser, event, context);
            }
            _ => EdnState::Open,
        };

        if *state != EdnState::Open {
            parser.pass(1);
            found = parser.skip()?;
        }
    }

    match (*state, found) {
        (EdnState::Open, None) => return Ok(None),
        (EdnState::Within(_), None) => {
            return parser.error(parser.at(), "the file ends before its closing bracket: it is truncated");
        }
        (EdnState::Within(close), Some(byte)) if byte == close => {
            parser.pass(1);
            return match parser.skip()? {
                None => Ok(None),
                Some(_) => {
                    parser.error(parser.at(), "expected the end of the file after the history's closing bracket")
                }
            };
        }
        _ => {}
    }

    if parser.skip_tags()? != Some(b'{') {
        return parser.error(parser.at(), "expected a map: an event of the history");
    }

    let begun = parser.at();
    parser.pass(1);
    let mut builder = EventBuilder::new(event);
    while parser.skip()? != Some(b'}') {
        let name = parser.name()?;
        if parser.skip()? == Some(b'}') {
            return parser.error(parser.at(), format!("the map ends before the value of `{name}`"));
        }

        let place = parser.at();
        if let Err(problem) = member(parser, &name, &mut builder, context)? {
            return parser.error(place, format!("{name}: {problem}"));
        }
    }

    let has_key = builder.has_client_key();
    if let Err(problem) = builder.finish(context) {
        return parser.error(begun, problem);
    }

    parser.pass(1);
    Ok(Some(has_key))
}

/// Reads the value of a member. The members that every event has are nearly always plain, and have a fast path.
fn member(
    parser: &mut EdnParser<'_>,
    name: &str,
    builder: &mut EventBuilder<'_>,
    context: &mut FileContext,
) -> Result<Result<(), String>, EdnError> {
    let field = if context.names.are_plain() { name } else { context.names.field(name) };
    match field {
        "index" => {
            if let Some(index) = parser.natural()? {
                builder.index = Some(index);
                return Ok(Ok(()));
            }
        }
        "time" => {
            if let Some(time) = parser.natural()? {
                builder.event.time = time;
                return Ok(Ok(()));
            }
        }
        "type" => {
            builder.has.kind = true;
            return Ok(text::kind(&parser.name()?).map(|kind| builder.event.kind = kind));
        }
        "process" => {
            if !context.clients.has_names()
                && let Some(number) = parser.natural()?
            {
                builder.event.process = context.clients.number(number);
                return Ok(Ok(()));
            }

            let written = parser.name()?;
            return Ok(if written == "nil" { Ok(()) } else { builder.process(&written, context) });
        }
        "f" => {
            let f = parser.name()?;
            builder.has.f = f != "nil";
            text::refill(&mut builder.event.f, &f);
            return Ok(Ok(()));
        }
        "value" => {
            builder.has.value = true;
            parser.has_colons = true;
            builder.event.value = parser.value()?;
            parser.has_colons = false;
            return Ok(Ok(()));
        }
        _ => {}
    }

    let value = parser.value()?;
    Ok(builder.fill(name, value, context))
}

impl<R: Read> Iterator for EdnReader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut event = Event::empty();
        self.refill(&mut event).map(|more| more.then_some(event)).transpose()
    }
}
