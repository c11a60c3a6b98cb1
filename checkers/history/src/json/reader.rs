//! Reads histories, object by object.

use std::fmt;
use std::io::Read;

use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, Visitor};
use serde_json::Value;

use super::objects::{self, ObjectScanner};
use crate::cursor::Cursor;
use crate::event_builder::{EventBuilder, FileContext};
use crate::read_error::NOT_UTF8;
use crate::reading::{FieldNames, Reading};
use crate::window::SourceWindow;
use crate::{Event, ReadError, numbers, text};

/// A stream of events from a file of JSON objects. It ends at the end of the file or after the first error.
#[derive(Debug)]
pub struct JsonReader<R: Read> {
    cursor: Cursor<R>,
    state: JsonState,
    context: FileContext,
    has_keys: bool,
}

/// The position of a reader in the structure of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JsonState {
    /// Before the first event.
    Before,
    /// Among objects one after another.
    Open,
    /// Among the items of an array.
    Within,
    Done,
}

impl<R: Read> JsonReader<R> {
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
        JsonReader { cursor: Cursor::new(window), state: JsonState::Before, context, has_keys: false }
    }

    /// Reads the next event into the one that is given; false at the end. After an error there are no more events, and
    /// the content of the event means nothing.
    ///
    /// # Errors
    /// The file is damaged at this event.
    pub fn refill(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        let read = if self.state == JsonState::Done { Ok(false) } else { self.event(event) };
        if !matches!(read, Ok(true)) {
            self.state = JsonState::Done;
        }
        read
    }

    /// Returns true if an event so far had a member `key`, even if it was null: then values are not pairs of key and
    /// value.
    pub(crate) fn has_keys(&self) -> bool {
        self.has_keys
    }

    pub(crate) fn names(&self) -> &FieldNames {
        &self.context.names
    }

    fn event(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        let mut first = objects::skip_space(&mut self.cursor)?;
        if self.state == JsonState::Before {
            self.state = if first == Some(b'[') { JsonState::Within } else { JsonState::Open };
            if self.state == JsonState::Within {
                self.cursor.pass(1);
                first = objects::skip_space(&mut self.cursor)?;
            }
        }

        match (self.state, first) {
            (_, Some(b'{')) => self.object(event).map(|()| true),
            (JsonState::Open, None) => Ok(false),
            (JsonState::Within, Some(b']')) => self.end(),
            (_, None) => Err(self.cursor.error(0, "the file ends before its closing bracket: it is truncated")),
            (_, Some(_)) => Err(self.cursor.error(0, "expected an object: an event of the history")),
        }
    }

    /// Reads the closing bracket of the history, which must be the end of the file.
    fn end(&mut self) -> Result<bool, ReadError> {
        self.cursor.pass(1);
        match objects::skip_space(&mut self.cursor)? {
            None => Ok(false),
            Some(_) => Err(self.cursor.error(0, "expected the end of the file after the history's closing bracket")),
        }
    }

    fn object(&mut self, event: &mut Event) -> Result<(), ReadError> {
        let mut builder = EventBuilder::new(event);

        // Nearly always an object has its own line, and the end of a line is faster to find than that of an object.
        let line = objects::line(self.cursor.rest()).and_then(|line| std::str::from_utf8(line).ok());
        let read = line.filter(|line| matches!(EventVisitor::read(line, &mut builder, &mut self.context), Ok(false)));
        let length = match read.map(str::len) {
            Some(length) => length,
            None => self.any_object(&mut builder)?,
        };

        self.has_keys |= builder.has_client_key();
        builder.finish(&mut self.context).map_err(|problem| self.cursor.error(0, problem))?;
        self.cursor.pass(length);
        Ok(())
    }

    /// Reads an object of any layout, also with commas before a closing bracket and with numbers that would lose
    /// digits. Returns its length.
    fn any_object(&mut self, builder: &mut EventBuilder<'_>) -> Result<usize, ReadError> {
        let length = ObjectScanner::length(&mut self.cursor)?;
        let object = &self.cursor.rest()[..length];
        let text = std::str::from_utf8(object).map_err(|error| self.cursor.error(error.valid_up_to(), NOT_UTF8))?;
        builder.restart();

        let mut read = EventVisitor::read(text, builder, &mut self.context);

        // After an error or a float, parse again without trailing commas and with long numbers quoted. If that fails
        // too, the first error has the right position.
        if !matches!(read, Ok(false)) {
            let repaired = objects::without_last_commas(text);
            let exact = numbers::keep_as_text(&repaired);
            if read.is_ok() || *exact != *text {
                builder.restart();
                let again = EventVisitor::read(&exact, builder, &mut self.context);
                read = if again.is_ok() { again } else { read };
            }
        }

        match read {
            Ok(_) => Ok(length),
            Err(error) => {
                // serde counts lines and columns from the beginning of the object.
                let line_begins = object.split_inclusive(|&byte| byte == b'\n').take(error.line().saturating_sub(1));
                let offset = line_begins.map(<[u8]>::len).sum::<usize>() + error.column().saturating_sub(1);
                Err(self.cursor.error(offset.min(length), without_place(&error)))
            }
        }
    }
}

/// Converts the error of a file that was parsed as a whole.
pub(crate) fn read_error(error: serde_json::Error) -> ReadError {
    if error.is_io() {
        return ReadError::source(error.line() as u64, error.into());
    }
    ReadError::at(error.line() as u64, error.column(), without_place(&error))
}

/// Formats the error without its position in the object, which is not that in the file.
pub(super) fn without_place(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let place = format!(" at line {} column {}", error.line(), error.column());
    text.strip_suffix(&place).map(str::to_owned).unwrap_or(text)
}

/// Deserializes an object into an event, member by member.
struct EventVisitor<'f, 'e> {
    builder: &'f mut EventBuilder<'e>,
    context: &'f mut FileContext,
}

impl EventVisitor<'_, '_> {
    /// Reads an object. The result is true if a number may have lost digits.
    fn read(
        object: &str,
        builder: &mut EventBuilder<'_>,
        context: &mut FileContext,
    ) -> Result<bool, serde_json::Error> {
        let mut deserializer = serde_json::Deserializer::from_str(object);
        let has_float = EventVisitor { builder, context }.deserialize(&mut deserializer)?;
        deserializer.end().map(|()| has_float)
    }
}

impl<'de> DeserializeSeed<'de> for EventVisitor<'_, '_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for EventVisitor<'_, '_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut has_float = false;
        let mut name = String::new();
        while members.next_key_seed(NameSeed(&mut name))?.is_some() {
            let mut value: Value = members.next_value()?;
            if numbers::has_float(&value) {
                has_float = true;
                numbers::make_whole(&mut value);
            }

            let filled = self.builder.fill(&name, value, self.context);
            filled.map_err(|problem| A::Error::custom(format!("{name}: {problem}")))?;
        }

        Ok(has_float)
    }
}

/// Deserializes the name of a member into the memory of the one before.
struct NameSeed<'n>(&'n mut String);

impl<'de> DeserializeSeed<'de> for NameSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for NameSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<(), E> {
        text::refill(self.0, name);
        Ok(())
    }
}

impl<R: Read> Iterator for JsonReader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut event = Event::empty();
        self.refill(&mut event).map(|more| more.then_some(event)).transpose()
    }
}
