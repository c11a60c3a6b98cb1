//! One file of the log.
//!
//! Each frame has a *watermark*: the length of the file that was known to be durable when the frame was written. It
//! distinguishes a torn tail from corruption. A crash may tear anything written since the last fsync, with pages in any
//! order. So a bad frame is cut off with all that follows it, unless the watermark of a later valid frame says that
//! these bytes were durable. In that case they had been acknowledged, and the log refuses to open.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::directory::{Directory, LOG, NEW_LOG};
use super::error::{WalError, corrupt, io_error, write_error};
use super::file_system::WritableFile;
use super::frame::{self, FILE_HEADER, FileHeader, HEADER, Parsed};

/// Once a segment has this size, this many zeros are written ahead of small appends. An fdatasync that changes neither
/// the size nor the blocks of a file need not wait for the journal of the file system.
const ZEROS: usize = 128 << 10;

/// The segment to which records are appended.
#[derive(Debug)]
pub(super) struct ActiveSegment {
    pub path: PathBuf,
    pub file: Box<dyn WritableFile>,
    /// Its position: the bytes of all segments before it.
    pub start: u64,
    /// The offset up to which its frames are durable.
    pub durable: u64,
    /// The offset at which its frames end.
    pub end: u64,
    /// The offset up to which zeros were written ahead.
    zeroed: u64,
    /// Set if it has an earlier format version, and so must take no records.
    pub is_outdated: bool,
}

impl ActiveSegment {
    /// Creates an empty segment as [`NEW_LOG`], for the caller to rename.
    pub(super) fn create(dir: &Directory, start: u64) -> Result<ActiveSegment, WalError> {
        let new = dir.file(NEW_LOG);
        let file = dir.files.create(&new).map_err(write_error(&new))?;
        file.write_all_at(&frame::file_header(start), 0).map_err(write_error(&new))?;
        file.sync().map_err(write_error(&new))?;

        let end = FILE_HEADER as u64;
        Ok(ActiveSegment { path: dir.file(LOG), file, start, durable: end, end, zeroed: end, is_outdated: false })
    }

    /// Opens the file, and cuts off a torn tail. Also returns its records and the length of that tail.
    pub(super) fn open<T: DeserializeOwned>(dir: &Directory) -> Result<(ActiveSegment, Vec<T>, u64), WalError> {
        let path = dir.file(LOG);
        let bytes = dir.read(&path)?;
        let LogFile { records, start, durable, end } = parse(&path, &bytes)?;

        let file = dir.files.open(&path).map_err(io_error("open", &path))?;
        file.truncate(end).map_err(io_error("truncate the incomplete end of", &path))?;

        // Returned records must be durable, also if the last fsync of the previous process failed or never came.
        file.write_all_at(&bytes[durable as usize..end as usize], durable).map_err(io_error("write to", &path))?;
        file.sync().map_err(io_error("fsync", &path))?;

        // Zeros that were written ahead are no sign of a crash.
        let tail = &bytes[end as usize..];
        let torn = if tail.iter().all(|byte| *byte == 0) { 0 } else { tail.len() as u64 };
        Ok((
            ActiveSegment {
                path,
                file,
                start,
                durable: end,
                end,
                zeroed: end,
                is_outdated: !frame::is_current(&bytes),
            },
            records,
            torn,
        ))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.end == FILE_HEADER as u64
    }

    pub(super) fn append<T: Serialize>(&mut self, records: &[T]) -> Result<(), WalError> {
        assert!(self.durable <= self.end, "a frame's watermark covers only the bytes before it");

        let mut bytes = Vec::new();
        records.iter().try_for_each(|record| frame::write(&mut bytes, self.end, self.durable, record))?;

        self.file.write_all_at(&bytes, self.end).map_err(write_error(&self.path))?;
        self.end += bytes.len() as u64;

        // A large append would use the zeros up at once, so they would only double the bytes written.
        if self.end > self.zeroed.max(ZEROS as u64) && bytes.len() < ZEROS / 4 {
            self.zeroed = self.end + ZEROS as u64;
            // The zeros only save time, so a failure to write them is ignored.
            let _ = self.file.write_all_at(&vec![0; ZEROS], self.end);
        }

        Ok(())
    }

    pub(super) fn sync(&mut self) -> Result<(), WalError> {
        if self.durable < self.end {
            self.file.sync().map_err(io_error("fsync", &self.path))?;
            self.durable = self.end;
        }
        Ok(())
    }
}

/// Reads a segment that is no longer active, and must reach from one position to another.
pub(super) fn read_sealed<T: DeserializeOwned>(dir: &Directory, start: u64, next: u64) -> Result<Vec<T>, WalError> {
    let path = &dir.file_at(LOG, start);
    let file = parse(path, &dir.read(path)?)?;

    // A segment is synced before it is sealed, so here a torn tail is damage.
    if (file.start, Some(file.end)) != (start, next.checked_sub(start)) {
        return Err(corrupt(path, file.end, "its records end before the next segment begins"));
    }
    Ok(file.records)
}

/// Returns the bytes of a first segment with these records.
pub fn encode_file<T: Serialize>(records: &[T]) -> Result<Vec<u8>, WalError> {
    let mut bytes = frame::file_header(0);
    for record in records {
        frame::write(&mut bytes, 0, 0, record)?;
    }
    Ok(bytes)
}

/// A decoded segment.
pub struct LogFile<T> {
    /// The records before the torn tail, in the order in which they were appended.
    pub records: Vec<T>,
    start: u64,
    /// The length of the part that is known to be durable; at most `end`.
    pub(super) durable: u64,
    /// The length without the torn tail.
    pub end: u64,
}

/// Decodes a segment.
pub fn parse<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<LogFile<T>, WalError> {
    let FileHeader { start, initial_length } = frame::parse_file_header(path, bytes)?;
    let mut records = Vec::new();
    let mut at = FILE_HEADER;
    let mut durable = initial_length;

    while at < bytes.len() {
        match frame::parse(&bytes[at..], at as u64) {
            Parsed::Frame { payload, watermark } => {
                durable = durable.max(watermark.min(at as u64));
                records.push(frame::decode(path, at as u64, payload)?);
                at += HEADER + payload.len();
            }

            // Cutting off a frame that was durable would lose acknowledged records.
            Parsed::Bad(what) if was_durable(bytes, at) => return Err(corrupt(path, at as u64, what)),

            // Nothing shows that the frame was durable, so the torn tail begins here.
            Parsed::Bad(_) => break,
        }
    }

    // A rewritten log of version 1 was durable up to this length before it got its name.
    if (at as u64) < initial_length {
        return Err(corrupt(path, at as u64, format!("the file was created with {initial_length} bytes")));
    }

    assert!(durable <= at as u64, "the torn tail has no durable bytes");
    Ok(LogFile { records, start, durable, end: at as u64 })
}

/// Returns true if a valid frame after the invalid one at `bad` has a watermark beyond `bad`, so that the invalid one
/// was durable.
fn was_durable(bytes: &[u8], bad: usize) -> bool {
    // The length in the invalid frame cannot be trusted, so every later offset is tried.
    (bad + 1..bytes.len()).any(|at| match frame::parse(&bytes[at..], at as u64) {
        Parsed::Frame { watermark, .. } => watermark > bad as u64,
        Parsed::Bad(_) => false,
    })
}
