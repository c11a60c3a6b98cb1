//! The encoding of a state: a head, and any number of pieces.

use std::fmt::Debug;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::replica::encoding::{append, encode};

/// The place at which a piece begins: the encoded key of the item before it, or empty for the first.
pub(super) type Cursor = Bytes;

/// A state whose bulk is a sequence of items. They are kept in [`SharedMap`](super::SharedMap)s, so
/// that a clone costs little.
pub trait SnapshotState: Clone + Debug + Send + Sync + 'static {
    /// The rest of the state. In format version 1 it has the items, too, and no piece follows.
    type Head: Serialize + DeserializeOwned;
    /// The key of an item. A piece begins after the last key of the piece before it.
    type Key: Serialize + DeserializeOwned;
    /// The value of an item.
    type Value: Serialize + DeserializeOwned;

    /// Returns the part of the state that is not among its items.
    fn head(&self) -> Self::Head;

    /// Builds a state from its head. Returns `None` if the head is invalid.
    fn from_head(head: Self::Head) -> Option<Self>;

    /// Iterates over the items after `key`, in order. All replicas have the same ones at the same position of the log.
    fn items_after(&self, key: Option<&Self::Key>) -> impl Iterator<Item = (Self::Key, Self::Value)>;

    /// Adds the next item; `None` if it cannot follow those before it.
    fn insert(&mut self, key: Self::Key, value: Self::Value) -> Option<()>;

    /// Estimates the memory of all items in bytes, which is more than their encoding takes.
    fn size(&self) -> usize;
}

/// A piece is a sequence of these.
#[derive(Serialize, Deserialize)]
enum PiecePart<K, V> {
    Item(K, V),
    End { next: Option<Cursor> },
}

/// Encodes the head, with all items if they fit into one piece. Also returns the cursor of the next piece.
pub fn encode_head<S: SnapshotState>(state: &S, piece_bytes: usize) -> (Bytes, Option<Cursor>) {
    // With no room, the piece in the head has no items, and only says whether another piece follows.
    let room = if state.size() <= piece_bytes { usize::MAX } else { 0 };
    let (piece, next) = encode_piece(state, &Cursor::new(), room);
    ([encode(&state.head()), piece].concat().into(), next)
}

/// Decodes a head. Also returns the cursor of the next piece.
pub fn decode_head<S: SnapshotState>(bytes: &[u8]) -> Option<(S, Option<Cursor>)> {
    let (head, piece) = postcard::take_from_bytes(bytes).ok()?;
    let mut state = S::from_head(head)?;

    // In format version 1 nothing follows the head.
    let next = if piece.is_empty() { None } else { add_piece(&mut state, piece)? };
    Some((state, next))
}

/// Encodes items until they take `room` bytes. Also returns the cursor of the next piece.
pub(super) fn encode_piece<S: SnapshotState>(state: &S, at: &Cursor, room: usize) -> (Bytes, Option<Cursor>) {
    // The empty cursor decodes to no key, so the first piece starts at the first item.
    let after = postcard::from_bytes(at).ok();
    let mut items = state.items_after(after.as_ref());
    let mut bytes = Vec::new();
    let mut last = None;

    // The last item overshoots `room`. With a sixteenth to spare, the buffer seldom has to double.
    bytes.reserve(room.min(state.size()) / 16 * 17);

    while bytes.len() < room
        && let Some((key, value)) = items.next()
    {
        append(&mut bytes, &PiecePart::Item(&key, &value));
        last = Some(key);
    }

    // If items remain, the next piece begins after the last one here, or at the same cursor if none fitted.
    let next = items.next().map(|_| last.map_or_else(|| at.clone(), |key| encode(&key)));
    append(&mut bytes, &PiecePart::<(), ()>::End { next: next.clone() });
    (bytes.into(), next)
}

/// Adds the items of a piece, and returns the cursor of the next one. `None` if it is malformed.
pub(super) fn add_piece<S: SnapshotState>(state: &mut S, mut piece: &[u8]) -> Option<Option<Cursor>> {
    loop {
        let (part, rest) = postcard::take_from_bytes(piece).ok()?;
        match part {
            PiecePart::Item(key, value) => state.insert(key, value)?,
            PiecePart::End { next } => return Some(next),
        }
        piece = rest;
    }
}
