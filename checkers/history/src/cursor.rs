//! A position in a text that is read value by value.

use std::io::Read;

use super::ReadError;
use super::window::SourceWindow;

/// Reads a source and keeps track of the line and the character.
#[derive(Debug)]
pub(super) struct Cursor<R> {
    window: SourceWindow<R>,
    place: TextPosition,
    /// True if the source has ended, so that the window contains all that is left.
    is_last: bool,
}

/// A line and a character within it, both from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TextPosition {
    pub(super) line: u64,
    pub(super) character: usize,
}

impl TextPosition {
    pub(super) fn error(self, problem: impl Into<String>) -> ReadError {
        ReadError::at(self.line, self.character, problem)
    }

    /// Returns the position behind these bytes.
    pub(super) fn after(self, bytes: &[u8]) -> TextPosition {
        let newlines = memchr::memchr_iter(b'\n', bytes).count() as u64;
        let (before, last_line) = match memchr::memrchr(b'\n', bytes) {
            Some(newline) => (1, &bytes[newline + 1..]),
            None => (self.character, bytes),
        };

        // Counts the first bytes of characters in UTF-8, not their continuations.
        let characters = last_line.iter().filter(|&&byte| byte & 0b1100_0000 != 0b1000_0000).count();
        TextPosition { line: self.line + newlines, character: before + characters }
    }
}

impl<R: Read> Cursor<R> {
    pub(super) fn new(window: SourceWindow<R>) -> Self {
        Cursor { window, place: TextPosition { line: 1, character: 1 }, is_last: false }
    }

    /// Creates an error at this number of bytes from here, within the window.
    pub(super) fn error(&self, offset: usize, problem: impl Into<String>) -> ReadError {
        self.place.after(&self.rest()[..offset]).error(problem)
    }

    /// Returns the bytes that were read and not yet passed; [`Cursor::more`] adds to them.
    pub(super) fn rest(&self) -> &[u8] {
        self.window.rest()
    }

    pub(super) fn line(&self) -> u64 {
        self.place.line
    }

    pub(super) fn is_last(&self) -> bool {
        self.is_last
    }

    /// Reads more, at least as much as the window contains.
    pub(super) fn more(&mut self) -> Result<(), ReadError> {
        self.is_last = !self.window.read_double().map_err(|error| ReadError::source(self.place.line, error))?;
        Ok(())
    }

    /// Passes this number of bytes, and the line end if it comes next: behind it no characters have to be counted.
    pub(super) fn pass(&mut self, count: usize) {
        let count = count + usize::from(self.window.rest().get(count) == Some(&b'\n'));
        self.place = self.place.after(&self.window.rest()[..count]);
        self.window.pass(count);
    }
}
