//! The progress of a single check, as far as its reading shows it.

use std::io::{self, Read};

use grudge_reports::terminal;
use grudge_testbed::console::exit::Exit;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::status::{StatusLine, TICK};

use super::Task;
use super::watchdog::Watchdog;
use super::watching::watched;

/// Runs a check. A checker cannot be stopped, so Ctrl-C prints how far it has come and ends the program.
pub(super) fn until_interrupted<T>(status: &StatusLine, check: impl FnOnce() -> T) -> T {
    let exit = |()| {
        terminal::print_error(&format!("interrupted without a verdict after {}", status.finish()));
        std::process::exit(Exit::Unknown as i32);
    };

    // Unwatched, a second Ctrl-C ends the program.
    let checked = watched(check, TICK, || interrupt::requested().then_some(()), exit);

    // Ctrl-C also ends the writer of a pipe, so this may be the verdict of only a part of the history.
    if interrupt::requested() {
        exit(());
    }
    checked
}

/// An input that shows how much of it was read.
pub(super) struct ShownRead<'a, R> {
    input: R,
    task: &'a Task<'a>,
    bytes: usize,
}

impl<'a, R> ShownRead<'a, R> {
    pub(super) fn new(input: R, task: &'a Task<'a>) -> Self {
        ShownRead { input, task, bytes: 0 }
    }
}

impl<R: Read> Read for ShownRead<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        self.bytes += read;
        self.task.watchdog.iter().for_each(Watchdog::note_reading);

        if let Some(status) = self.task.status {
            let next = if read == 0 {
                format!("; checking, with a search of at most {:#}", self.task.args.limit)
            } else {
                String::new()
            };
            status.set_step(format!("{} MB read{next}", self.bytes / 1_000_000));
        }

        Ok(read)
    }
}
