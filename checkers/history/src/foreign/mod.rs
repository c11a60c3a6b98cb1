//! Histories of other testers. Each format is recognized by the beginning of the file, not by its name.
//!
//! * `operations.json` of etcd's robustness tests
//! * text of Plume and PolySI, which AWDIT also writes
//! * JSON and text of dbcop
//!
//! Such a file is read as a whole before the first event.

pub(super) mod binary;
mod dbcop;
mod dbcop_text;
mod etcd;
mod lines;
mod plume;
mod sessions;

use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;

use serde_json::Value;

use super::window::SourceWindow;
use super::{Event, Format, ReadError};

/// A format of another tester.
struct ForeignFormat {
    /// True if a file with this beginning has the format.
    recognizes: fn(&[u8]) -> bool,
    read: fn(&mut dyn BufRead) -> ForeignHistory,
    /// The nearest of our own formats.
    format: Format,
}

const FORMATS: [ForeignFormat; 4] = [
    ForeignFormat { recognizes: etcd::recognizes, read: etcd::read, format: Format::JsonLines },
    ForeignFormat { recognizes: plume::recognizes, read: plume::read, format: Format::Csv },
    ForeignFormat { recognizes: dbcop::recognizes, read: dbcop::read, format: Format::JsonLines },
    ForeignFormat { recognizes: dbcop_text::recognizes, read: dbcop_text::read, format: Format::Csv },
];

/// Number of bytes that are needed to recognize a format.
const RECOGNIZABLE: usize = 512;

impl ForeignFormat {
    fn of<R: Read>(window: &mut SourceWindow<R>) -> Option<&'static ForeignFormat> {
        // An error of the source is reported by the next reader.
        while window.rest().len() < RECOGNIZABLE && matches!(window.more(), Ok(true)) {}
        FORMATS.iter().find(|format| (format.recognizes)(window.rest()))
    }
}

/// The events of a file, and the error that stopped the reading.
#[derive(Debug)]
struct ForeignHistory {
    events: ForeignEvents,
    error: Option<ReadError>,
}

/// The events, in the form that takes least memory.
#[derive(Debug)]
enum ForeignEvents {
    Listed(Vec<Event>),
    Sessions(sessions::SessionEvents),
}

impl ForeignHistory {
    fn sessions(history: sessions::SessionHistory, error: Option<ReadError>) -> ForeignHistory {
        ForeignHistory { events: ForeignEvents::Sessions(history.events(error.is_some())), error }
    }
}

pub use ForeignReader as Reader;

/// A stream of events from the file of another tester. It ends at the end of the file or after the first error.
#[derive(Debug)]
pub struct ForeignReader {
    events: Arc<ForeignEvents>,
    position: usize,
    spare: Vec<Value>,
    error: Option<ReadError>,
    format: Format,
}

impl ForeignReader {
    /// Reads the whole file, if it has one of these formats. Otherwise the window has more of it, and has passed
    /// nothing.
    pub(super) fn detect<R: Read>(window: &mut SourceWindow<R>) -> Option<ForeignReader> {
        let format = ForeignFormat::of(window)?;
        let ForeignHistory { events, error } = (format.read)(&mut BufReader::new(window));
        Some(ForeignReader::of(Arc::new(events), error, format.format))
    }

    /// Returns true if a file has one of these formats, without reading more than its beginning.
    pub(super) fn recognizes<R: Read>(window: &mut SourceWindow<R>) -> bool {
        ForeignFormat::of(window).is_some()
    }

    pub(super) fn format(&self) -> Format {
        self.format
    }

    /// Returns a reader of the same events from their beginning, without the file; none if the file is damaged.
    pub(super) fn again(&self) -> Option<ForeignReader> {
        self.error.is_none().then(|| ForeignReader::of(Arc::clone(&self.events), None, self.format))
    }

    fn of(events: Arc<ForeignEvents>, error: Option<ReadError>, format: Format) -> ForeignReader {
        ForeignReader { events, position: 0, spare: Vec::new(), error, format }
    }

    pub(super) fn refill(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        let more = match &*self.events {
            ForeignEvents::Listed(events) => events.get(self.position).map(|next| event.clone_from(next)).is_some(),
            ForeignEvents::Sessions(sessions) => sessions.fill(self.position, event, &mut self.spare),
        };
        self.position += 1;
        if more { Ok(true) } else { self.error.take().map_or(Ok(false), Err) }
    }
}
