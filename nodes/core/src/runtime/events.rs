//! The event file of a replica, from which the invariants over all replicas are checked after a run of real processes.
//!
//! The file has one line of plain text for each event, and a line `life` at each start of the process. Each batch is
//! written with one `write` and without fsync, so it survives a kill. An incomplete last line is ignored by the reader
//! and removed at the next start.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::replica::extensible::name_of;
use crate::replica::failpoint::Failpoint;
use crate::replica::{NodeId, ReplicaEvent};

/// The line at the start of a life.
const LIFE: &str = "life";

/// An event file that cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum EventsError {
    /// An I/O error.
    #[error("cannot {what} the events in {path}: {source}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A line that is not an event.
    #[error("{path}, line {line}: {text:?} is not an event")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The line's text.
        text: String,
    },
}

/// Writes the events of one life.
#[derive(Debug)]
pub struct EventWriter {
    file: File,
    path: PathBuf,
    batch: String,
}

impl EventWriter {
    /// Opens the file for appending, creates it if it is missing, and begins a life.
    ///
    /// # Errors
    /// [`EventsError::Io`].
    pub fn begin(path: &Path) -> Result<Self, EventsError> {
        let fail = |source| EventsError::Io { what: "write", path: path.to_owned(), source };
        let mut file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path).map_err(fail)?;

        // A kill may have torn the last line, which would run into the first line of this incarnation.
        let whole = whole_lines(&mut file).map_err(fail)?;
        file.set_len(whole).map_err(fail)?;
        file.seek(SeekFrom::Start(whole)).map_err(fail)?;

        let mut writer = EventWriter { file, path: path.to_owned(), batch: format!("{LIFE}\n") };
        writer.flush()?;
        Ok(writer)
    }

    /// Adds an event to the batch.
    pub fn note(&mut self, event: &ReplicaEvent) {
        let line = match event {
            ReplicaEvent::Leading { epoch } => writeln!(self.batch, "leading {epoch}"),
            ReplicaEvent::Following { epoch, leader } => writeln!(self.batch, "following {epoch} {}", leader.0),
            ReplicaEvent::Looking => writeln!(self.batch, "looking"),
            ReplicaEvent::Restored { position } => writeln!(self.batch, "restored {position:x}"),
            ReplicaEvent::Applied { position, digest } => writeln!(self.batch, "applied {position:x} {digest:x}"),
            ReplicaEvent::State { position, digest } => writeln!(self.batch, "state {position:x} {digest:x}"),
            ReplicaEvent::Reached(point) => writeln!(self.batch, "reached {}", name_of(point)),
        };
        line.expect("a String takes all text");
    }

    /// Writes the batch, if there is anything in it.
    ///
    /// # Errors
    /// [`EventsError::Io`].
    pub fn flush(&mut self) -> Result<(), EventsError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let written = self.file.write_all(self.batch.as_bytes());
        self.batch.clear();
        written.map_err(|source| EventsError::Io { what: "write", path: self.path.clone(), source })
    }
}

/// Returns the length of the file in bytes up to the end of its last complete line.
fn whole_lines(file: &mut File) -> io::Result<u64> {
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    Ok(text.iter().rposition(|&byte| byte == b'\n').map_or(0, |last| last as u64 + 1))
}

/// Reads all events, each with the number of its life, from 1.
///
/// # Errors
/// [`EventsError`].
pub fn read(path: &Path) -> Result<Vec<(u64, ReplicaEvent)>, EventsError> {
    let bytes =
        std::fs::read(path).map_err(|source| EventsError::Io { what: "read", path: path.to_owned(), source })?;
    let whole = bytes.iter().rposition(|&byte| byte == b'\n').map_or(&[][..], |last| &bytes[..last]);
    let mut life = 0;
    let mut events = Vec::new();

    for (at, line) in whole.split(|&byte| byte == b'\n').enumerate().filter(|_| !whole.is_empty()) {
        let text = String::from_utf8_lossy(line);
        match parse(&text) {
            Some(EventLine::Life) => life += 1,
            Some(EventLine::Event(event)) => events.push((life, event)),
            None => {
                let text = text.into_owned();
                return Err(EventsError::Malformed { path: path.to_owned(), line: at + 1, text });
            }
        }
    }

    Ok(events)
}

/// Returns the event in a line of the file, if it has one.
#[must_use]
pub fn event_in(line: &str) -> Option<ReplicaEvent> {
    if let EventLine::Event(event) = parse(line)? { Some(event) } else { None }
}

/// A line of the event file.
pub enum EventLine {
    /// The process has started.
    Life,
    /// The replica has reported an event.
    Event(ReplicaEvent),
}

/// Parses a line without its line break. Returns `None` if it is malformed.
pub fn parse(line: &str) -> Option<EventLine> {
    if line == LIFE {
        return Some(EventLine::Life);
    }

    let mut words = line.split(' ');
    let event = match words.next()? {
        "leading" => ReplicaEvent::Leading { epoch: words.next()?.parse().ok()? },
        "following" => {
            let epoch = words.next()?.parse().ok()?;
            ReplicaEvent::Following { epoch, leader: NodeId(words.next()?.parse().ok()?) }
        }
        "looking" => ReplicaEvent::Looking,
        "restored" => ReplicaEvent::Restored { position: hexadecimal(words.next()?)? },
        "applied" => {
            let position = hexadecimal(words.next()?)?;
            ReplicaEvent::Applied { position, digest: hexadecimal(words.next()?)? }
        }
        "state" => {
            let position = hexadecimal(words.next()?)?;
            ReplicaEvent::State { position, digest: hexadecimal(words.next()?)? }
        }
        "reached" => ReplicaEvent::Reached(Failpoint::from_str(words.next()?, false).ok()?),
        _ => return None,
    };
    if words.next().is_some() {
        return None;
    }
    Some(EventLine::Event(event))
}

fn hexadecimal(word: &str) -> Option<u64> {
    u64::from_str_radix(word, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_kinds() -> Vec<ReplicaEvent> {
        vec![
            ReplicaEvent::Looking,
            ReplicaEvent::Following { epoch: 7, leader: NodeId(3) },
            ReplicaEvent::Restored { position: 0x7_0000_0001 },
            ReplicaEvent::Applied { position: u64::MAX, digest: 0xabc },
            ReplicaEvent::State { position: 17, digest: 0xdef },
            ReplicaEvent::Leading { epoch: 8 },
            ReplicaEvent::Reached(Failpoint::ZabEstablished),
        ]
    }

    fn write(path: &Path, events: &[ReplicaEvent]) {
        let mut writer = EventWriter::begin(path).expect("the directory is there");
        events.iter().for_each(|event| writer.note(event));
        writer.flush().expect("the disk takes a few bytes");
    }

    #[test]
    fn events_are_read_back_with_their_incarnation() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("events");
        write(&path, &all_kinds());
        write(&path, &[]);
        write(&path, &[ReplicaEvent::Looking]);

        let expected: Vec<_> =
            all_kinds().into_iter().map(|event| (1, event)).chain([(3, ReplicaEvent::Looking)]).collect();
        assert_eq!(read(&path).expect("a whole file"), expected);
    }

    #[test]
    fn a_torn_last_line_is_dropped_wherever_it_was_torn() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("events");
        write(&path, &all_kinds());

        let whole = std::fs::read(&path).expect("it was just written");
        for length in 0..=whole.len() {
            std::fs::write(&path, &whole[..length]).expect("it can be cut");
            let ends = whole[..length].iter().filter(|&&byte| byte == b'\n').count();
            let left = ends.saturating_sub(1);
            let events: Vec<ReplicaEvent> =
                read(&path).expect("a torn tail").into_iter().map(|(_, event)| event).collect();

            assert_eq!(events, all_kinds()[..left], "cut at {length}");
            write(&path, &[ReplicaEvent::Looking]);
            let lives = if ends == 0 { 1 } else { 2 };
            let last = read(&path).expect("the next life cut the torn line away").pop();
            assert_eq!(last, Some((lives, ReplicaEvent::Looking)), "cut at {length}");
        }
    }

    #[test]
    fn a_line_that_is_no_event_is_an_error_that_names_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("events");
        for bad in ["leading", "leading x", "following 1", "applied 1 2 3", "reached nothing", "life 2", ""] {
            std::fs::write(&path, format!("life\nlooking\n{bad}\nlooking\n")).expect("it can be written");
            let error = read(&path).expect_err("no event").to_string();
            assert!(error.contains(&format!("events, line 3: {bad:?} is not an event")), "{error}");
        }

        let missing = read(&dir.path().join("none")).expect_err("no file").to_string();
        assert!(missing.contains("cannot read the events in"), "{missing}");
    }
}
