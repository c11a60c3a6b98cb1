//! The progress of a single check, as far as its reading shows it.

use std::io::{self, Read};

use jiff::SignedDuration;

use crate::status::StatusLine;

/// An input that shows how much of it was read.
pub(super) struct ShownRead<'a, R> {
    input: R,
    status: Option<&'a StatusLine>,
    limit: SignedDuration,
    bytes: usize,
}

impl<'a, R> ShownRead<'a, R> {
    pub(super) fn new(input: R, status: Option<&'a StatusLine>, limit: SignedDuration) -> Self {
        ShownRead { input, status, limit, bytes: 0 }
    }
}

impl<R: Read> Read for ShownRead<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        self.bytes += read;
        if let Some(status) = self.status {
            let next = if read == 0 {
                format!("; checking, with a search of at most {:#}", self.limit)
            } else {
                String::new()
            };
            status.set_step(format!("{} MB read{next}", self.bytes / 1_000_000));
        }
        Ok(read)
    }
}
