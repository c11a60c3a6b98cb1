//! A window that slides over a source of bytes, and grows where a row or an event does not fit into it.

use std::io::{self, Read};

use super::foreign::binary;
use super::utf16::Utf16;

/// The initial size of a window in bytes: large enough for fast reads, small enough for the processor's cache.
const INITIAL_SIZE: usize = 128 << 10;

/// The longest row or event in bytes. A longer one lacks a closing quote or bracket, or the file is no history.
pub(super) const MAX_EVENT_BYTES: usize = 256 << 20;

pub(super) fn too_long(what: &str) -> io::Error {
    let megabytes = MAX_EVENT_BYTES >> 20;
    let problem = format!("{what} is longer than {megabytes} MiB; perhaps a quote or bracket is not closed");
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

/// The part of a source that was read and not yet passed, as UTF-8.
#[derive(Debug)]
pub(super) struct SourceWindow<R> {
    source: R,
    bytes: Vec<u8>,
    from: usize,
    to: usize,
    /// The decoder, if the source is in UTF-16.
    utf16: Option<Utf16>,
}

impl<R: Read> SourceWindow<R> {
    /// Opens a window at the beginning of the source, behind the byte order mark that some programs write.
    ///
    /// # Errors
    /// The source's own, and an error for binary files.
    pub(super) fn new(source: R) -> io::Result<Self> {
        let mut window = SourceWindow { source, bytes: vec![0; INITIAL_SIZE], from: 0, to: 0, utf16: None };
        while window.rest().len() < BYTE_ORDER_MARK.len() && window.more()? {}

        // Binary histories are refused with advice, instead of failing later as bad text.
        if binary::may_be(window.rest()) {
            while window.rest().len() < binary::RECOGNIZABLE && matches!(window.more(), Ok(true)) {}
            if let Some(refusal) = binary::refusal(window.rest()) {
                return Err(io::Error::new(io::ErrorKind::InvalidData, refusal));
            }
        }

        // The bytes read so far are replaced by their translation to UTF-8.
        if let Some(mut utf16) = Utf16::detect(window.rest()) {
            let mut text = Vec::new();
            utf16.decode(window.rest(), &mut text);
            window.utf16 = Some(utf16);
            window.to = 0;
            window.append(&text);
            while window.rest().len() < BYTE_ORDER_MARK.len() && window.more()? {}
        }

        if window.rest().starts_with(BYTE_ORDER_MARK) {
            window.pass(BYTE_ORDER_MARK.len());
        }
        Ok(window)
    }

    /// Returns the content of the window.
    pub(super) fn rest(&self) -> &[u8] {
        &self.bytes[self.from..self.to]
    }

    /// Removes the first bytes from the window.
    pub(super) fn pass(&mut self, count: usize) {
        assert!(count <= self.to - self.from, "cannot pass more bytes than the window holds");
        self.from += count;
    }

    /// Reads more bytes into the window; false at the end of the source.
    pub(super) fn more(&mut self) -> io::Result<bool> {
        if self.rest().len() > MAX_EVENT_BYTES {
            return Err(too_long("an event"));
        }
        if self.utf16.is_some() {
            return self.decode_more();
        }

        if self.to == self.bytes.len() {
            self.make_room();
        }

        let count = read_some(&mut self.source, &mut self.bytes[self.to..])?;
        self.to += count;
        Ok(count > 0)
    }

    /// Reads at least as many bytes as the window contains, so that a repeated scan of the whole window costs at most
    /// twice as much; false if the source has no more bytes.
    pub(super) fn read_double(&mut self) -> io::Result<bool> {
        let before = self.rest().len();
        let wanted = before * 2;
        while self.rest().len() < wanted.max(1) && self.more()? {}
        Ok(self.rest().len() > before)
    }

    fn decode_more(&mut self) -> io::Result<bool> {
        let mut piece = [0; 16 << 10];
        let count = read_some(&mut self.source, &mut piece)?;
        let mut text = Vec::with_capacity(count);
        if let Some(utf16) = &mut self.utf16 {
            utf16.decode(&piece[..count], &mut text);
        }

        self.append(&text);
        Ok(count > 0)
    }

    fn append(&mut self, text: &[u8]) {
        while self.bytes.len() - self.to < text.len() {
            self.make_room();
        }
        self.bytes[self.to..self.to + text.len()].copy_from_slice(text);
        self.to += text.len();
    }

    /// Moves the content to the front of the buffer.
    fn make_room(&mut self) {
        // If that would free less than half of the buffer, it is doubled, so that copying stays linear overall.
        if self.from < self.bytes.len() / 2 {
            self.bytes.resize(self.bytes.len() * 2, 0);
        }
        self.bytes.copy_within(self.from..self.to, 0);
        self.to -= self.from;
        self.from = 0;
    }
}

fn read_some(source: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        match source.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read,
        }
    }
}

/// Reads the content of the window, and then the rest of the source.
impl<R: Read> Read for SourceWindow<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest().is_empty() {
            if !self.more()? {
                return Ok(0);
            }
        }

        let count = self.rest().len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.rest()[..count]);
        self.pass(count);
        Ok(count)
    }
}

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
