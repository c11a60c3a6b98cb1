//! The values that a replica exchanges with its storage, apart from single records.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;

/// The contents of a log when it was opened.
#[derive(Debug)]
pub struct Recovered<T> {
    /// The records, oldest first.
    pub records: Vec<T>,
    /// The pieces of the checkpoint with which they begin.
    pub pieces: Vec<Bytes>,
    /// The number of bytes cut off as a torn tail.
    pub torn: u64,
}

impl<T> Default for Recovered<T> {
    fn default() -> Self {
        Recovered { records: Vec::new(), pieces: Vec::new(), torn: 0 }
    }
}

/// The replacement of a whole write-ahead log.
#[derive(Clone, Debug)]
pub struct Checkpoint<T> {
    /// The new records.
    pub records: Vec<T>,
    /// The pieces of the snapshot whose head is among the records.
    pub pieces: Option<Arc<dyn Pieces>>,
    /// Set if the checkpoint adds nothing to the records that it replaces. Then it may be written late or never, and
    /// those records can stand in for it.
    pub redundant: bool,
}

impl<T> From<Vec<T>> for Checkpoint<T> {
    fn from(records: Vec<T>) -> Self {
        Checkpoint { records, pieces: None, redundant: false }
    }
}

impl<T> Checkpoint<T> {
    /// Encodes the pieces lazily, in order.
    pub fn encode_pieces(&self) -> impl Iterator<Item = Bytes> {
        self.pieces.iter().flat_map(|pieces| pieces.encode())
    }
}

/// The pieces of a snapshot.
pub trait Pieces: Debug + Send + Sync {
    /// Encodes the pieces lazily, in order.
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_>;
}

/// Pieces that were read from a log.
impl Pieces for Vec<Bytes> {
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_> {
        Box::new(self.iter().cloned())
    }
}
