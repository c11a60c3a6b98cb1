//! Reads the objects of a file as they are, without taking them for events.

use std::io::Read;

use serde_json::{Map, Value};

use super::objects::{self, ObjectScanner};
use super::reader::without_place;
use crate::cursor::Cursor;
use crate::read_error::NOT_UTF8;
use crate::window::SourceWindow;
use crate::{ReadError, numbers};

/// An object with the line in which it begins.
type NumberedObject = (u64, Map<String, Value>);

/// Objects one after another, or as the items of an array.
pub(crate) struct RawObjects<R> {
    cursor: Cursor<R>,
    is_within_array: bool,
}

impl<R: Read> RawObjects<R> {
    pub(crate) fn over(window: SourceWindow<R>) -> Self {
        RawObjects { cursor: Cursor::new(window), is_within_array: false }
    }

    pub(crate) fn next(&mut self) -> Result<Option<NumberedObject>, ReadError> {
        loop {
            match (objects::skip_space(&mut self.cursor)?, self.is_within_array) {
                (Some(b'{'), _) => return self.object().map(Some),
                (Some(b'['), false) | (Some(b']'), true) => self.is_within_array ^= true,
                (None, false) => return Ok(None),
                (None, true) => {
                    return Err(self.cursor.error(0, "the file ends before its closing bracket: it is truncated"));
                }
                (Some(_), _) => return Err(self.cursor.error(0, "expected an object: a row of the log")),
            }
            self.cursor.pass(1);
        }
    }

    fn object(&mut self) -> Result<NumberedObject, ReadError> {
        let length = ObjectScanner::length(&mut self.cursor)?;
        let bytes = &self.cursor.rest()[..length];
        let text = std::str::from_utf8(bytes).map_err(|error| self.cursor.error(error.valid_up_to(), NOT_UTF8))?;

        let parsed =
            numbers::json(text).or_else(|error| numbers::json(&objects::without_last_commas(text)).or(Err(error)));
        let object = match parsed.map_err(|error| self.cursor.error(0, without_place(&error)))? {
            Value::Object(object) => object,
            _ => Map::new(),
        };

        let line = self.cursor.line();
        self.cursor.pass(length);
        Ok((line, object))
    }
}
