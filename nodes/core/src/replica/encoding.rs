//! Postcard, in which messages, records and states are encoded.

use bytes::Bytes;
use serde::Serialize;

const ENCODABLE: &str = "messages, records and states have only sequences of known length";

/// Encodes a value without spare capacity, since a log keeps it.
pub fn encode(value: &impl Serialize) -> Bytes {
    let mut bytes = Vec::with_capacity(size(value));
    append(&mut bytes, value);
    bytes.into()
}

pub(crate) fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    postcard::to_extend(value, bytes).expect(ENCODABLE);
}

/// Returns the length in bytes that the encoding of a value would have.
pub fn size(value: &impl Serialize) -> usize {
    postcard::serialized_size(value).expect(ENCODABLE)
}

/// Combines a checksum and the length, which is enough to detect entries and states that differ and should not.
pub fn digest(bytes: &[u8]) -> u64 {
    u64::from(crc32fast::hash(bytes)) << 32 | bytes.len() as u64
}
