//! Histories in files, which are read again for each pass.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::ops::ControlFlow;

use serde_json::Value;

use super::format::{Format, Reader};
use super::independent::{Independent, extract_key};
use super::reading::Reading;
use super::selected::SelectedTape;
use super::written_values::WrittenValues;
use super::{Event, Kind, ReadError, Tape, foreign, rules};

/// A history of any format that can be opened repeatedly, so that it is not kept in memory.
///
/// It takes a function that opens the source, not a path. The source is read in large pieces and needs no buffer of its
/// own.
pub struct Recording<F> {
    open: F,
    format: Format,
    reading: Reading,
    conventions: Conventions,
    /// The file of another tester can only be read as a whole, which is done once.
    foreign: Option<foreign::Reader>,
}

/// The properties of a file that depend on all of its events.
#[derive(Default)]
struct Conventions {
    is_jepsen: bool,
    /// True if values are pairs of an independent key and a value.
    is_keyed: bool,
    /// In Jepsen's histories, the values that only the completions of writes contain, by the positions of the calls.
    written: BTreeMap<usize, Value>,
}

impl Conventions {
    fn apply(&self, event: &mut Event, position: usize) {
        if self.is_keyed {
            extract_key(event);
        }

        if event.kind == Kind::Invoke
            && let Some(value) = self.written.get(&position)
        {
            event.value.clone_from(value);
        }
    }

    fn play(
        &self,
        mut reader: AnyReader<'_>,
        each: &mut dyn FnMut(&Event) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let mut event = Event::empty();
        let mut position = 0;
        while reader.refill(&mut event)? {
            self.apply(&mut event, position);
            if each(&event).is_break() {
                break;
            }
            position += 1;
        }

        Ok(())
    }
}

/// A reader of any source. Since it is not generic, the parsers are compiled once, with the optimizations of this crate.
type AnyReader<'a> = Reader<Box<dyn Read + 'a>>;

impl<R: Read, F: Fn() -> io::Result<R>> Recording<F> {
    /// Opens the file and detects its format. EDN that our own writer did not write is read to its end, to find out if
    /// all values are pairs of key and value, and which values its calls have written.
    ///
    /// # Errors
    /// The source's own, and errors in the first row of a table.
    pub fn new(open: F, format: Option<Format>) -> Result<Self, ReadError> {
        Self::with(open, format, Reading::default())
    }

    /// As [`Recording::new`], for a file that does not follow the schema by itself.
    ///
    /// # Errors
    /// As of [`Recording::new`], and a renamed field that the file does not have.
    pub fn with(open: F, format: Option<Format>, reading: Reading) -> Result<Self, ReadError> {
        let reader = begin(&open, format, &reading)?;
        let format = reader.format();
        let foreign = if let Reader::Foreign(reader) = &reader { reader.again() } else { None };
        let conventions = detect(reader, &reading);
        if !reading.renamed.is_empty() {
            check_renamed(begin(&open, Some(format), &reading)?)?;
        }
        Ok(Recording { open, format, reading, conventions, foreign })
    }

    /// Returns the format of the file.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns true if Jepsen's rules apply: it is EDN that our own writer did not write, or was converted from such a
    /// file.
    pub fn is_jepsen(&self) -> bool {
        self.conventions.is_jepsen
    }

    /// Returns true if its values are split into key and value.
    pub fn is_keyed(&self) -> bool {
        self.conventions.is_keyed
    }

    /// Writes it in another format, so that the same rules apply.
    ///
    /// # Errors
    /// As of [`Format::write`].
    pub fn convert<W: Write>(&self, sink: W, to: Format) -> io::Result<()> {
        self.convert_selected(sink, to, &|_| true)
    }

    /// The same for only the operations whose calls are wanted. Events of the nemesis are always written.
    ///
    /// # Errors
    /// As [`Recording::convert`].
    pub fn convert_selected<W: Write>(&self, sink: W, to: Format, wanted: &dyn Fn(&Event) -> bool) -> io::Result<()> {
        let selected = SelectedTape { tape: self, wanted };
        if self.is_jepsen() { to.write(sink, &JepsenTape(&selected)) } else { to.write(sink, &selected) }
    }

    /// As [`Tape::play`], until `each` returns `Break`.
    ///
    /// # Errors
    /// The read error, after all events before it were passed on.
    pub fn play_while(&self, each: &mut dyn FnMut(&Event) -> ControlFlow<()>) -> Result<(), ReadError> {
        self.conventions.play(self.begin()?, each)
    }

    fn begin<'a>(&self) -> Result<AnyReader<'a>, ReadError>
    where
        R: 'a,
    {
        match self.foreign.as_ref().and_then(foreign::Reader::again) {
            Some(reader) => Ok(Reader::Foreign(reader)),
            None => begin(&self.open, Some(self.format), &self.reading),
        }
    }

    fn pick_by_reading(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let mut picked = Vec::with_capacity(positions.len());
        let mut position = 0;
        if positions.is_empty() {
            return Ok(picked);
        }

        self.play_while(&mut |event| {
            if positions.get(picked.len()) == Some(&position) {
                picked.push(event.clone());
            }
            position += 1;
            // Events behind the last position are not read: they may be damaged.
            if picked.len() < positions.len() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(picked)
    }
}

impl<R: Read, F: Fn() -> io::Result<R>> Tape for Recording<F> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.play_while(&mut |event| {
            each(event);
            ControlFlow::Continue(())
        })
    }

    fn play_while(&self, each: &mut dyn FnMut(&Event) -> ControlFlow<()>) -> Result<(), ReadError> {
        Recording::play_while(self, each)
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        // Only CSV can skip events without parsing them.
        let Reader::Csv(mut reader) = self.begin()? else { return self.pick_by_reading(positions) };

        let mut picked = Vec::with_capacity(positions.len());
        let mut passed = 0;
        for &position in positions {
            let mut event = Event::empty();
            if !reader.skip_events(position - passed)? || !reader.refill(&mut event)? {
                break;
            }

            self.conventions.apply(&mut event, position);
            picked.push(event);
            passed = position + 1;
        }

        // Skipped rows may have affected indexes or client numbers, which only a full read gets right.
        if reader.has_guessed() { self.pick_by_reading(positions) } else { Ok(picked) }
    }
}

fn begin<'a, R: Read + 'a>(
    open: &impl Fn() -> io::Result<R>,
    format: Option<Format>,
    reading: &Reading,
) -> Result<AnyReader<'a>, ReadError> {
    let source = open().map_err(|error| ReadError::source(1, error))?;
    Reader::with(Box::new(source), format, reading)
}

/// Reads until each renamed field was found. Damage is ignored here, and reported when the history is checked.
fn check_renamed(mut reader: AnyReader<'_>) -> Result<(), ReadError> {
    let mut event = Event::empty();
    while reader.unseen_name().is_some() {
        match reader.refill(&mut event) {
            Ok(true) => {}
            Ok(false) => break,
            Err(_) => return Ok(()),
        }
    }

    match reader.unseen_name() {
        Some(name) => Err(ReadError::new(1, None, format!("the file has no field `{name}` that could be renamed"))),
        None => Ok(()),
    }
}

/// Reads as many events as are needed for the conventions. Errors are ignored here, and reported when it is checked.
fn detect(mut reader: AnyReader<'_>, reading: &Reading) -> Conventions {
    let is_edn = reader.format() == Format::Edn;
    let mut independent = Independent::default();
    let mut plain = WrittenValues::default();
    let mut keyed = WrittenValues::default();
    let mut event = Event::empty();
    let mut is_first = true;

    while let Ok(true) = reader.refill(&mut event) {
        if std::mem::take(&mut is_first) && rules::are_declared(rules::JEPSEN, &event) {
            return Conventions { is_jepsen: true, ..Conventions::default() };
        }

        // Jepsen's histories have no field for keys, so none of its conventions apply.
        if reader.has_keys() {
            return Conventions::default();
        }

        independent.push(&event);
        let may_be_keyed = reading.keyed.unwrap_or(!independent.is_refuted());

        // Other formats are read only as long as it is open whether their values are keyed.
        if !is_edn && (reading.keyed.is_some() || !may_be_keyed) {
            break;
        }

        // Whether values are keyed is known only at the end, so both readings are collected.
        if is_edn {
            plain.push(&event);
            if may_be_keyed {
                extract_key(&mut event);
                keyed.push(&event);
            }
        }
    }

    let is_keyed = reading.keyed.unwrap_or_else(|| independent.is_certain());
    let written = if is_keyed { keyed } else { plain };
    Conventions { is_jepsen: is_edn, is_keyed, written: written.into_values() }
}

/// A history with the mark that it was converted from one of Jepsen's.
struct JepsenTape<'t>(&'t dyn Tape);

impl Tape for JepsenTape<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        let mut is_first = true;
        self.0.play(&mut |event| {
            if !std::mem::take(&mut is_first) {
                return each(event);
            }
            let mut event = event.clone();
            rules::declare(rules::JEPSEN, &mut event);
            each(&event);
        })
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        self.0.pick(positions)
    }
}
