//! File formats of histories, and one reader for all of them.

use std::fmt;
use std::io::{self, Read, Write};
use std::str::FromStr;

use super::reading::Reading;
use super::window::SourceWindow;
use super::{Event, ReadError, Tape, csv, edn, foreign, json};

/// A file format of histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// [`csv`].
    Csv,
    /// [`edn`], as Jepsen writes it.
    Edn,
    /// [`json`], one object a line.
    JsonLines,
}

/// Endings of the names of compressed files.
const COMPRESSED: [&str; 2] = [".gz", ".zst"];

impl Format {
    /// Detects the format from the name of a file, compressed or not.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Format> {
        let name = name.to_ascii_lowercase();
        let name = COMPRESSED.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name);
        match name.rsplit_once('.')?.1 {
            "csv" => Some(Format::Csv),
            "edn" => Some(Format::Edn),
            "jsonl" | "ndjson" | "json" => Some(Format::JsonLines),
            _ => None,
        }
    }

    /// Detects the format from the first bytes of a file.
    #[must_use]
    pub fn of_content(beginning: &[u8]) -> Format {
        let mut non_blank = beginning.iter().filter(|byte| !byte.is_ascii_whitespace());

        // The keys of JSON are quoted, while those of EDN are keywords.
        match (non_blank.next(), non_blank.next()) {
            (Some(b'{'), Some(b'"')) => Format::JsonLines,
            (Some(b'['), Some(b'{')) if non_blank.next() == Some(&b'"') => Format::JsonLines,
            (Some(b'{' | b'[' | b'(' | b';'), _) => Format::Edn,
            // `#` begins a comment above a table, and the tag of a map in EDN.
            (Some(b'#'), _) => {
                let line = beginning.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
                if line.contains(&b'{') { Format::Edn } else { Format::Csv }
            }
            _ if edn::has_lines(beginning) => Format::Edn,
            _ => Format::Csv,
        }
    }

    /// Writes a whole history.
    ///
    /// # Errors
    /// The sink's own; a read error of the tape, as `InvalidData`, after all events before it were written.
    pub fn write<W: Write>(self, sink: W, tape: &dyn Tape) -> io::Result<()> {
        match self {
            Format::Csv => csv::write_tape(sink, tape),
            Format::Edn => write_each(sink, tape, edn::append),
            Format::JsonLines => write_each(sink, tape, json::append),
        }
    }
}

fn write_each<W: Write>(
    sink: W,
    tape: &dyn Tape,
    append: impl Fn(&mut io::BufWriter<W>, &Event) -> io::Result<()>,
) -> io::Result<()> {
    let mut sink = io::BufWriter::new(sink);
    let mut written = Ok(());
    let played = tape.play(&mut |event| {
        if written.is_ok() {
            written = append(&mut sink, event);
        }
    });

    written?;
    sink.flush()?;
    played.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Format::Csv => "CSV",
            Format::Edn => "EDN",
            Format::JsonLines => "JSON lines",
        })
    }
}

/// Parses the ending of its files.
impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Format::of_name(&format!(".{text}"))
            .ok_or_else(|| format!("unknown format `{text}`; the formats are csv, edn and jsonl"))
    }
}

/// A stream of events from a file of any format. It ends at the end of the file or after the first error.
#[derive(Debug)]
pub enum Reader<R: Read> {
    /// CSV.
    Csv(Box<csv::Reader<R>>),
    /// EDN.
    Edn(edn::Reader<R>),
    /// JSON lines.
    JsonLines(json::Reader<R>),
    /// The format of another tester.
    Foreign(foreign::Reader),
}

impl<R: Read> Reader<R> {
    /// Begins to read a file of this format; without one, the format is detected from the content. The formats of
    /// [other testers](foreign) are detected in any case.
    ///
    /// # Errors
    /// The source's own, and errors in the first row of a table.
    pub fn new(source: R, format: Option<Format>) -> Result<Self, ReadError> {
        Self::with(source, format, &Reading::default())
    }

    /// As [`Reader::new`], for a file that does not follow the schema by itself.
    ///
    /// # Errors
    /// As of [`Reader::new`].
    pub fn with(source: R, format: Option<Format>, reading: &Reading) -> Result<Self, ReadError> {
        let failed = |error| ReadError::source(1, error);
        let mut window = SourceWindow::new(source).map_err(failed)?;

        // Three bytes are needed to tell JSON from EDN.
        let is_blank = |bytes: &[u8]| bytes.iter().filter(|byte| !byte.is_ascii_whitespace()).count() < 3;
        if format.is_none() {
            while is_blank(window.rest()) && window.more().map_err(failed)? {}
        }

        if reading.renamed.is_empty()
            && let Some(reader) = foreign::Reader::detect(&mut window)
        {
            return Ok(Reader::Foreign(reader));
        }

        Ok(match format.unwrap_or_else(|| Format::of_content(window.rest())) {
            Format::Csv => Reader::Csv(Box::new(csv::Reader::over(window, reading)?)),
            Format::Edn => Reader::Edn(edn::Reader::over(window, reading)),
            Format::JsonLines => Reader::JsonLines(json::Reader::over(window, reading)),
        })
    }

    /// Returns the format that it reads, or the nearest one.
    #[must_use]
    pub fn format(&self) -> Format {
        match self {
            Reader::Csv(_) => Format::Csv,
            Reader::Edn(_) => Format::Edn,
            Reader::JsonLines(_) => Format::JsonLines,
            Reader::Foreign(reader) => reader.format(),
        }
    }

    /// Returns true if the file has a field for keys, even if it is empty: then values are not pairs of key and value.
    pub(super) fn has_keys(&self) -> bool {
        match self {
            Reader::Csv(reader) => reader.has_keys(),
            Reader::Edn(reader) => reader.has_keys(),
            Reader::JsonLines(reader) => reader.has_keys(),
            Reader::Foreign(_) => true,
        }
    }

    /// Returns a field that is to be renamed, and was not found so far.
    pub(super) fn unseen_name(&self) -> Option<&str> {
        match self {
            Reader::Csv(reader) => reader.names().unseen(),
            Reader::Edn(reader) => reader.names().unseen(),
            Reader::JsonLines(reader) => reader.names().unseen(),
            Reader::Foreign(_) => None,
        }
    }

    /// Reads the next event into the one that is given; false at the end. After an error there are no more events, and
    /// the content of the event means nothing.
    ///
    /// # Errors
    /// The file is damaged at this event.
    pub fn refill(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        match self {
            Reader::Csv(reader) => reader.refill(event),
            Reader::Edn(reader) => reader.refill(event),
            Reader::JsonLines(reader) => reader.refill(event),
            Reader::Foreign(reader) => reader.refill(event),
        }
    }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut event = Event::empty();
        self.refill(&mut event).map(|more| more.then_some(event)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_detected_from_the_name() {
        for (name, format) in [
            ("history.csv", Some(Format::Csv)),
            ("store/a.b/history.EDN", Some(Format::Edn)),
            ("history.jsonl.gz", Some(Format::JsonLines)),
            ("history.ndjson", Some(Format::JsonLines)),
            ("history.csv.zst", Some(Format::Csv)),
            ("history.gz", None),
            ("history.txt", None),
            ("csv", None),
        ] {
            assert_eq!(Format::of_name(name), format, "{name}");
        }
    }

    #[test]
    fn format_is_detected_from_the_first_bytes() {
        for (beginning, format) in [
            ("process,type,f,value\n", Format::Csv),
            ("\"process\",type", Format::Csv),
            ("", Format::Csv),
            ("[{:process 0", Format::Edn),
            ("; a comment\n[{", Format::Edn),
            ("#jepsen.history.Op{:index 0", Format::Edn),
            ("\n {:type :invoke", Format::Edn),
            ("[ #jepsen.history.Op{", Format::Edn),
            ("[]", Format::Edn),
            ("# Exported: 2026-03-01\nprocess,type,f,value", Format::Csv),
            ("lein test\nINFO  jepsen.util - 0\t:invoke\t:read\tnil\n", Format::Edn),
            ("{\"process\":0", Format::JsonLines),
            (" [\n { \"process\":0", Format::JsonLines),
        ] {
            assert_eq!(Format::of_content(beginning.as_bytes()), format, "{beginning:?}");
        }
    }
}
