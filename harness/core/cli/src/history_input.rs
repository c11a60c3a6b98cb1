//! The input of a history: a file, perhaps compressed, standard input, or another pipe.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek};
use std::path::{Path, PathBuf};

use grudge_checkers::history::log::{LogFile, Records};
use grudge_checkers::history::{Format, History, Recording, Tape};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store::compression::Compression;
use tempfile::NamedTempFile;

/// An input that can be opened repeatedly.
#[derive(Debug)]
pub(super) struct HistoryInput {
    name: String,
    path: PathBuf,
    /// The temporary file with the content of a pipe.
    spooled: Option<NamedTempFile>,
}

pub(super) fn is_standard_input(path: &Path) -> bool {
    path == Path::new("-")
}

impl HistoryInput {
    /// Checks that the file can be read. Input that can be read only once, such as standard input and a shell's `<(…)`,
    /// is copied to a temporary file.
    pub(super) fn new(path: &Path) -> Result<HistoryInput, Failure> {
        if is_standard_input(path) {
            return HistoryInput::spooled("standard input".to_owned(), || Ok(io::stdin()));
        }

        let name = path.display().to_string();
        let metadata = fs::metadata(path).map_err(|error| unreadable(&name, &error))?;
        if metadata.is_dir() {
            return Err(Failure::BadArguments(format!("{name} is a folder; name the history file in it")));
        }
        if !metadata.is_file() {
            return HistoryInput::spooled(name, || File::open(path));
        }
        if metadata.len() > MAX_BYTES {
            return Err(unreadable(&name, &too_large()));
        }

        let source = HistoryInput { name, path: path.to_owned(), spooled: None };
        match source.open() {
            Ok(_) => Ok(source),
            Err(error) => Err(unreadable(&source.name, &error)),
        }
    }

    /// Works like [`HistoryInput::new`], but a run's folder stands for its history.
    pub(super) fn of_run(path: &Path) -> Result<HistoryInput, Failure> {
        HistoryInput::new(&if path.is_dir() { path.join("history.csv") } else { path.to_owned() })
    }

    /// Returns its events, to be read any number of times.
    pub(super) fn recording(&self) -> Result<Recording<impl Fn() -> io::Result<Box<dyn Read>>>, Failure> {
        Recording::new(|| self.open(), self.format()).map_err(|error| self.invalid(error))
    }

    /// Reads all its events. Of a damaged history it returns those before the damage, with a warning.
    pub(super) fn whole(&self) -> Result<History, Failure> {
        let mut history = History::default();
        match self.recording()?.play(&mut |event| history.events.push(event.clone())) {
            Err(damage) if history.events.is_empty() => return Err(self.invalid(damage)),
            Err(damage) => tracing::warn!("{}: {damage}; only the events before that are shown", self.name),
            Ok(()) => {}
        }

        Ok(history)
    }

    /// Returns the error for something in its content.
    pub(super) fn invalid(&self, error: impl std::fmt::Display) -> Failure {
        Failure::BadArguments(format!("{}: {error}", self.name))
    }

    /// Returns the file for something that is made of it: the wanted one, or one beside it with that extension.
    pub(super) fn output(&self, wanted: Option<&Path>, extension: &str) -> Result<PathBuf, Failure> {
        let beside = self.spooled.is_none().then(|| self.path.with_extension(extension));
        let file = wanted
            .map(Path::to_owned)
            .or(beside)
            .ok_or_else(|| self.invalid("name the file to write with --output"))?;

        let problem = match file.symlink_metadata() {
            Ok(there) if !there.is_file() => "it is no regular file",
            Ok(_) if file.canonicalize().ok() == self.path.canonicalize().ok() => "it is the history itself",
            _ => return Ok(file),
        };
        Err(Failure::BadArguments(format!("cannot write {}: {problem}; name another with --output", file.display())))
    }

    fn spooled<R: Read>(name: String, open: impl FnOnce() -> io::Result<R>) -> Result<HistoryInput, Failure> {
        let spooled = open().and_then(spool).map_err(|error| unreadable(&name, &error))?;
        let path = spooled.path().to_owned();
        Ok(HistoryInput { name, path, spooled: Some(spooled) })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the folder of the run whose history it is.
    pub(super) fn run_folder(&self) -> Option<PathBuf> {
        let folder = self.path.parent().map(|it| if it.as_os_str().is_empty() { Path::new(".") } else { it })?;
        (self.path.ends_with("history.csv") && grudge_testbed::store::is_run(folder)).then(|| folder.to_owned())
    }

    /// Removes the temporary copy of a pipe, for a program that ends without dropping it.
    pub(super) fn remove_copy(&self) {
        if let Some(copy) = &self.spooled {
            let _ = fs::remove_file(copy.path());
        }
    }

    pub(super) fn is_parquet(&self) -> bool {
        let mut magic = [0; 4];
        File::open(&self.path).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"PAR1"
    }

    /// Returns the format that the file's name implies.
    pub(super) fn format(&self) -> Option<Format> {
        Format::of_name(&self.name)
    }

    /// Opens the history and decompresses it.
    pub(super) fn open(&self) -> io::Result<Box<dyn Read>> {
        let mut file = File::open(&self.path)?;
        let mut magic = Vec::new();
        Read::by_ref(&mut file).take(6).read_to_end(&mut magic)?;
        file.rewind()?;
        if magic == *b"JEPSEN" {
            let advice = "this is Jepsen's binary file; check the history.edn that lies beside it";
            return Err(io::Error::new(io::ErrorKind::InvalidData, advice));
        }

        // The compression is known by its magic number, since a pipe has no file name.
        Ok(match Compression::of_magic(&magic) {
            Some(compression) => compression.read(BufReader::with_capacity(1 << 16, file))?,
            None => Box::new(file),
        })
    }
}

impl LogFile for HistoryInput {
    fn name(&self) -> &str {
        &self.name
    }

    fn format(&self) -> Option<Format> {
        HistoryInput::format(self)
    }

    fn open(&self) -> io::Result<Box<dyn Read + '_>> {
        HistoryInput::open(self)
    }

    fn records(&self) -> io::Result<Option<Records<'_>>> {
        if !self.is_parquet() {
            return Ok(None);
        }

        #[cfg(feature = "parquet")]
        return grudge_reports::parquet_records::records(File::open(&self.path)?).map(Some);
        #[cfg(not(feature = "parquet"))]
        Err(io::Error::other(Failure::left_out("Parquet", "parquet")))
    }
}

/// Maximum size in bytes. A larger input is no history.
const MAX_BYTES: u64 = 1 << 40;

fn too_large() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is larger than 1 TiB; give a part of it")
}

/// Copies an input to a temporary file.
fn spool(source: impl Read) -> io::Result<NamedTempFile> {
    let mut spooled = NamedTempFile::new()?;
    let copied = io::copy(&mut source.take(MAX_BYTES + 1), &mut spooled)?;
    if copied > MAX_BYTES { Err(too_large()) } else { Ok(spooled) }
}

fn unreadable(name: &str, error: &io::Error) -> Failure {
    Failure::BadArguments(format!("cannot read {name}: {error}"))
}
