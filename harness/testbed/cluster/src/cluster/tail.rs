//! Reads new lines of a file that another process appends to.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use grudge_system::SecretMask;

use super::last_words::{LastWords, MAX_LINE_CHARS};
use super::log_text::shortened;

/// The most bytes that are read at once.
const MAX_READ_BYTES: u64 = 1 << 20;

/// The new lines of a file, which may not exist yet.
pub struct Tail {
    path: PathBuf,
    /// The end of the last complete line. The rest is read again until it is complete: a restarted writer cuts off a
    /// line that a kill left incomplete.
    read: u64,
    /// Set unless it has got to the end that the file had at the last look.
    may_have_more: bool,
}

impl Tail {
    pub(super) fn at_its_end(path: PathBuf) -> Tail {
        let read = path.metadata().map_or(0, |file| file.len());
        Tail { path, read, may_have_more: false }
    }

    pub fn from_its_start(path: PathBuf) -> Tail {
        Tail { path, read: 0, may_have_more: true }
    }

    /// Returns the complete lines that were appended since the last call, up to a limit. An error is logged, and gives
    /// no lines.
    pub fn new_lines(&mut self) -> String {
        match self.read_on() {
            Ok(lines) => String::from_utf8_lossy(&lines).into_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                tracing::warn!("{}: {error}", self.path.display());
                String::new()
            }
        }
    }

    /// Returns true if the next read may give lines even without a further write.
    pub(super) fn may_have_more(&self) -> bool {
        self.may_have_more
    }

    /// Returns the number of reads that reach the present end of the file, if its lines are short.
    pub fn reads_behind(&self) -> u64 {
        let length = self.path.metadata().map_or(0, |file| file.len());
        length.saturating_sub(self.read).div_ceil(MAX_READ_BYTES)
    }

    /// Returns what follows the last complete line, up to a limit.
    pub fn incomplete_line(&mut self) -> String {
        String::from_utf8_lossy(&self.unread().unwrap_or_default()).into_owned()
    }

    fn unread(&self) -> io::Result<Vec<u8>> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(self.read))?;

        let mut bytes = Vec::new();
        file.take(MAX_READ_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn read_on(&mut self) -> io::Result<Vec<u8>> {
        self.may_have_more = false;
        let length = self.path.metadata()?.len();

        // The file may have been truncated since the last read.
        self.read = self.read.min(length);
        self.may_have_more = length - self.read > MAX_READ_BYTES;
        if length == self.read {
            return Ok(Vec::new());
        }

        let mut bytes = self.unread()?;
        let read = bytes.len() as u64;

        // A line that is longer than the limit is returned in parts.
        if read < MAX_READ_BYTES || bytes.contains(&b'\n') {
            bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
        }

        self.read += bytes.len() as u64;
        Ok(bytes)
    }
}

/// Ends the last line of a log if a kill has left it incomplete, so that the next process begins a line of its own.
pub(super) fn complete_last_line(log: &Path) -> io::Result<()> {
    let mut file = File::options().read(true).append(true).open(log)?;
    let Some(last) = file.metadata()?.len().checked_sub(1) else { return Ok(()) };

    let mut byte = [0];
    file.read_exact_at(&mut byte, last)?;
    if byte == *b"\n" { Ok(()) } else { file.write_all(b"\n") }
}

/// Bytes at the end of a log that are searched for its last lines.
const LOG_TAIL_BYTES: u64 = 16 * 1024;
/// Number of lines that are shown.
const LOG_LINES: usize = 12;

/// Returns at most so many bytes from the end of a file, as text.
pub(super) fn end_of(mut file: File, limit: u64) -> io::Result<String> {
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(limit)))?;

    let mut bytes = Vec::new();
    file.take(limit).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the last lines of a log without its secrets; none if there is no such log.
pub fn last_lines(log: &Path, mask: &SecretMask) -> Vec<String> {
    let text = File::open(log).and_then(|file| end_of(file, LOG_TAIL_BYTES)).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].iter().map(|line| mask.apply(line)).collect()
}

/// Returns what a process has said about its crash, without secrets. Its part of the log begins at byte `start`.
pub(super) fn last_words(log: &Path, start: u64, has_signal: bool, mask: &SecretMask) -> Option<LastWords> {
    let file = File::open(log).ok()?;
    let written = file.metadata().ok()?.len().saturating_sub(start);
    let text = end_of(file, written.min(MAX_READ_BYTES)).ok()?;
    let LastWords { line, function } = LastWords::find(&text, has_signal)?;

    let shown = |text: String| shortened(&mask.apply(&text), MAX_LINE_CHARS);
    Some(LastWords { line: shown(line), function: function.map(shown) })
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::io::Write;

    use super::*;

    #[test]
    fn only_whole_lines_are_read() {
        let folder = tempfile::tempdir().expect("a folder for the test");
        let path = folder.path().join("log");
        assert_eq!(Tail::at_its_end(path.clone()).new_lines(), "", "it is not there yet");

        fs::write(&path, "life\nleading 1\n").expect("a small file");
        let mut tail = Tail::at_its_end(path.clone());
        let mut appended = |text: &str| {
            let mut file = OpenOptions::new().append(true).open(&path).expect("the file exists");
            file.write_all(text.as_bytes()).expect("a few bytes");
            tail.new_lines()
        };

        assert_eq!(appended(""), "", "earlier lines are skipped");
        assert_eq!(appended("applied 1 2\nlead"), "applied 1 2\n");
        assert_eq!(appended("ing 2\nleading 3\n"), "leading 2\nleading 3\n");
        assert_eq!(appended("leading 4"), "");

        let whole = fs::read_to_string(&path).expect("text").rfind('\n').expect("a line") + 1;
        let file = OpenOptions::new().write(true).open(&path).expect("the file exists");
        file.set_len(whole as u64).expect("it can be cut");
        assert_eq!(appended(""), "");
        assert_eq!(appended("life\nleading 5\n"), "life\nleading 5\n");
    }
}
