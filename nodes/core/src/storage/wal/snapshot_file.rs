//! A checkpoint on disk. It gets its name when it is whole and durable, so any flaw in it is damage.

use std::io::Read;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Recovered;
use super::directory::{Directory, NEW_SNAPSHOT, SNAPSHOT};
use super::error::{WalError, corrupt, io_error, write_error};
use super::frame::{self, FILE_HEADER, HEADER, Parsed};
use crate::storage::snapshot::Checkpoint;

/// The bytes between two fsyncs. Those of the log may have to wait for all that is written and not yet durable.
const SYNC_BYTES: u64 = 2 << 20;
/// Frames are buffered until they take this many bytes.
const WRITE_BYTES: usize = 64 << 10;

#[derive(Serialize, Deserialize)]
enum SnapshotFrame<T> {
    Record(T),
    Piece(Bytes),
    End { redundant: bool },
}

/// A snapshot file that was read.
pub(super) struct StoredCheckpoint<T> {
    pub contents: Recovered<T>,
    /// Set if the files before it may stand in for it.
    pub redundant: bool,
}

/// Writes the checkpoint that replaces the log before a position. If it is redundant, the snapshot before it and the
/// segments between them are kept.
pub(super) fn write<T: Serialize>(dir: &Directory, position: u64, checkpoint: &Checkpoint<T>) -> Result<(), WalError> {
    // Only the latest snapshot is needed as a fallback. Removing the files before it first makes room.
    let latest = dir.positions(SNAPSHOT)?.pop().unwrap_or(0);
    dir.purge(latest)?;

    if let Err(error) = write_frames(dir, position, checkpoint) {
        return dir.remove(&dir.file(NEW_SNAPSHOT)).and(Err(error));
    }
    dir.rename(NEW_SNAPSHOT, &dir.file_at(SNAPSHOT, position))?;

    // Older files lack what this checkpoint adds, so they must never stand in for it.
    if !checkpoint.redundant {
        dir.purge(position)?;
        dir.sync()?;
    }
    Ok(())
}

fn write_frames<T: Serialize>(dir: &Directory, position: u64, checkpoint: &Checkpoint<T>) -> Result<(), WalError> {
    let path = &dir.file(NEW_SNAPSHOT);
    let file = dir.files.create(path).map_err(write_error(path))?;
    let mut bytes = frame::file_header(position);
    let mut written = 0;
    let mut synced = 0;

    let records = checkpoint.records.iter().map(SnapshotFrame::Record);
    let pieces = checkpoint.encode_pieces().map(SnapshotFrame::Piece);
    let end = SnapshotFrame::End { redundant: checkpoint.redundant };

    for frame in records.chain(pieces).chain([end]) {
        frame::write(&mut bytes, written, 0, &frame)?;
        if bytes.len() < WRITE_BYTES {
            continue;
        }

        for part in bytes.chunks(SYNC_BYTES as usize) {
            file.write_all_at(part, written).map_err(write_error(path))?;
            written += part.len() as u64;

            if written >= synced + SYNC_BYTES {
                file.sync().map_err(write_error(path))?;
                synced = written;
            }
        }
        bytes.clear();
    }

    file.write_all_at(&bytes, written).and_then(|()| file.sync()).map_err(write_error(path))
}

/// Reads the checkpoint at a position, one frame at a time.
pub(super) fn read<T: DeserializeOwned>(dir: &Directory, position: u64) -> Result<StoredCheckpoint<T>, WalError> {
    let path = &dir.file_at(SNAPSHOT, position);
    let mut file = dir.files.read(path).map_err(io_error("open", path))?;
    let mut read = |bytes: &mut Vec<u8>, count: usize| {
        file.by_ref().take(count as u64).read_to_end(bytes).map_err(io_error("read", path))
    };

    let mut contents = Recovered::default();
    let mut bytes = Vec::new();
    let mut at = 0;

    read(&mut bytes, FILE_HEADER)?;
    if frame::parse_file_header(path, &bytes)?.start != position {
        return Err(corrupt(path, 0, "its header has another position than its name"));
    }

    loop {
        // The header is checked first, so that a damaged length is never used.
        at += bytes.len() as u64;
        bytes.clear();
        read(&mut bytes, HEADER)?;
        let length = frame::payload_length(&bytes, at).map_err(|what| corrupt(path, at, what))?;
        read(&mut bytes, length)?;

        let payload = match frame::parse(&bytes, at) {
            Parsed::Frame { payload, .. } => payload,
            Parsed::Bad(what) => return Err(corrupt(path, at, what)),
        };

        match frame::decode(path, at, payload)? {
            SnapshotFrame::Record(record) => contents.records.push(record),
            SnapshotFrame::Piece(piece) => contents.pieces.push(piece),
            SnapshotFrame::End { redundant } => return Ok(StoredCheckpoint { contents, redundant }),
        }
    }
}
