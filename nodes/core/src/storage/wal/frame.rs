//! The encoding of a file: a header, then frames. The checksum of a frame's header covers its offset, so payload bytes
//! that look like a frame are not mistaken for one.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{WalError, corrupt};

const MAGIC: [u8; 9] = *b"grudgewal";
/// It has to change with every new kind of record, or an earlier release takes that record for damage.
const VERSION: [u8; 3] = [0, 0, 3];
/// The same layout. Only some of the releases that read it know the records of identities and members.
const VERSION_2: [u8; 3] = [0, 0, 2];
/// A log in one file, which is read as the first segment. Its header has its initial length in place of a position.
const VERSION_1: [u8; 3] = [0, 0, 1];
/// Length in bytes of the magic and the version together.
const SIGNATURE: usize = MAGIC.len() + VERSION.len();

/// Length in bytes of the file header: magic, version, position in the log (8), and the checksum of all that (4).
pub(super) const FILE_HEADER: usize = SIGNATURE + 12;

/// Length in bytes of a frame's header: length (4), checksum of the payload (4), watermark (8), checksum of the frame's
/// offset and of all that (4).
pub(super) const HEADER: usize = 20;
/// Maximum length of a payload in bytes. A longer one is an error.
const MAX_PAYLOAD: usize = 1 << 30;

pub(super) enum Parsed<'a> {
    Frame { payload: &'a [u8], watermark: u64 },
    Bad(&'static str),
}

/// Appends a frame to `bytes`, which will be written at offset `base`.
pub(super) fn write<T: Serialize>(bytes: &mut Vec<u8>, base: u64, watermark: u64, record: &T) -> Result<(), WalError> {
    // The payload is encoded in place, behind a header that is filled in afterwards.
    let start = bytes.len();
    bytes.resize(start + HEADER, 0);
    crate::replica::encoding::append(bytes, record);

    let (header, payload) = bytes[start..].split_at_mut(HEADER);
    if payload.len() > MAX_PAYLOAD {
        return Err(WalError::Record(format!(
            "{} bytes are too long: at most {MAX_PAYLOAD} are allowed",
            payload.len()
        )));
    }

    header[..4].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    header[4..8].copy_from_slice(&crc32fast::hash(payload).to_le_bytes());
    header[8..16].copy_from_slice(&watermark.to_le_bytes());

    let sum = header_sum(base + start as u64, &header[..16]);
    header[16..].copy_from_slice(&sum.to_le_bytes());
    Ok(())
}

/// Checks the header of the frame at the start of `bytes`, and returns the length of its payload. `offset` is the place
/// of `bytes` in the file.
pub(super) fn payload_length(bytes: &[u8], offset: u64) -> Result<usize, &'static str> {
    let header = bytes.get(..HEADER).ok_or("a frame ends early")?;
    if u32::from_le_bytes(field(header, 16)) != header_sum(offset, &header[..16]) {
        return Err("a frame's header has a wrong checksum");
    }

    Ok(u32::from_le_bytes(field(header, 0)) as usize)
}

/// Checks the frame at the start of `bytes`. `offset` is the place of `bytes` in the file.
pub fn parse(bytes: &[u8], offset: u64) -> Parsed<'_> {
    let length = match payload_length(bytes, offset) {
        Ok(length) => length,
        Err(what) => return Parsed::Bad(what),
    };
    let Some(payload) = bytes[HEADER..].get(..length) else { return Parsed::Bad("a record ends early") };

    if crc32fast::hash(payload) != u32::from_le_bytes(field(bytes, 4)) {
        return Parsed::Bad("a record has a wrong checksum");
    }

    Parsed::Frame { payload, watermark: u64::from_le_bytes(field(bytes, 8)) }
}

pub(super) fn decode<T: DeserializeOwned>(path: &Path, offset: u64, payload: &[u8]) -> Result<T, WalError> {
    postcard::from_bytes(payload).map_err(|error| {
        corrupt(path, offset, format!("a record has a correct checksum, but cannot be decoded: {error}"))
    })
}

/// The header of a file.
pub(super) struct FileHeader {
    /// Its position in the log.
    pub start: u64,
    /// The length that was durable when it got its name.
    pub initial_length: u64,
}

/// Encodes the header of a file at this position of the log.
pub(super) fn file_header(start: u64) -> Vec<u8> {
    let mut header = [&MAGIC[..], &VERSION, &start.to_le_bytes()].concat();
    header.extend(crc32fast::hash(&header).to_le_bytes());
    header
}

/// Decodes the header of a file of any known format version.
pub(super) fn parse_file_header(path: &Path, file: &[u8]) -> Result<FileHeader, WalError> {
    let foreign = |what: &str| Err(WalError::Foreign { path: path.to_owned(), what: what.to_owned() });
    let Some(header) = file.get(..FILE_HEADER) else { return foreign(&format!("it has only {} bytes", file.len())) };

    let number = u64::from_le_bytes(field(header, SIGNATURE));
    let is_intact = crc32fast::hash(&header[..SIGNATURE + 8]).to_le_bytes() == field(header, SIGNATURE + 8);

    // The checksum counts only for known versions, since a later one may have another layout.
    match field(header, MAGIC.len()) {
        _ if !header.starts_with(&MAGIC) => foreign("it does not begin with a log's signature"),
        VERSION | VERSION_2 | VERSION_1 if !is_intact => foreign("its header has a wrong checksum"),
        VERSION | VERSION_2 => Ok(FileHeader { start: number, initial_length: FILE_HEADER as u64 }),
        VERSION_1 => Ok(FileHeader { start: 0, initial_length: number }),
        newer if newer > VERSION => foreign(&format!(
            "version {newer:?}, this program writes {VERSION:?}: a newer release has written it, and has to run it"
        )),
        other => foreign(&format!("version {other:?}, this program writes {VERSION:?}")),
    }
}

/// Returns true if a file has the format version that this program writes.
pub(super) fn is_current(file: &[u8]) -> bool {
    file.get(MAGIC.len()..SIGNATURE) == Some(&VERSION)
}

fn field<const N: usize>(header: &[u8], at: usize) -> [u8; N] {
    *header[at..].first_chunk().expect("the length of the header was checked")
}

fn header_sum(offset: u64, header: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&offset.to_le_bytes());
    hasher.update(header);
    hasher.finalize()
}
