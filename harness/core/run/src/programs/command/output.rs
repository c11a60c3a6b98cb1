//! Keeps and shows the output of a simulated command. That goes to files, since a pipe to a reader outside the world would make the
//! command wait at moments that do not repeat.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use super::{STDERR, STDOUT};

/// The interval between two looks at the files.
const INTERVAL: Duration = Duration::from_millis(20);

/// The most that is kept of each stream, so that a command which never stops printing does not fill the disk.
const KEPT_MEBIBYTES: usize = 64;

/// A file that drops what is written beyond its limit, and then says so.
pub(super) struct LimitedFile {
    file: File,
    /// Absent once something was dropped.
    room: Option<usize>,
}

impl LimitedFile {
    pub(super) fn create(path: &Path) -> io::Result<LimitedFile> {
        Ok(LimitedFile { file: File::create(path)?, room: Some(KEPT_MEBIBYTES << 20) })
    }
}

impl Write for LimitedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(room) = self.room else { return Ok(bytes.len()) };
        self.file.write_all(&bytes[..room.min(bytes.len())])?;

        self.room = room.checked_sub(bytes.len());
        if self.room.is_none() {
            writeln!(self.file, "\n[the output after the first {KEPT_MEBIBYTES} MiB is left out]")?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A file whose new bytes are copied.
struct Followed {
    path: PathBuf,
    /// Absent until it exists.
    file: Option<File>,
}

impl Followed {
    /// Ignores errors: a reader who has left does not end the run.
    fn copy_to(&mut self, mut stream: impl Write) {
        // A run that begins again has new files.
        let is_there = |file: &File| file.metadata().is_ok_and(|metadata| metadata.nlink() > 0);
        self.file = self.file.take().filter(is_there).or_else(|| File::open(&self.path).ok());

        if let Some(file) = &mut self.file {
            let _ = io::copy(file, &mut stream).and_then(|_| stream.flush());
        }
    }
}

/// Does some work, and copies all that is in the files of a run by its end to the standard streams of this process.
pub(super) fn follow<T>(folder: &Path, work: impl FnOnce() -> T) -> T {
    let [mut out, mut errors] = [STDOUT, STDERR].map(|name| Followed { path: folder.join(name), file: None });
    let mut copy = || {
        out.copy_to(io::stdout());
        errors.copy_to(io::stderr());
    };

    let result = thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        let copy = &mut copy;

        // Without a thread, the output comes at the end.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                copy();
            }
        });
        work()
    });

    copy();
    result
}
