//! Snapshots of any size, for every replicated log.
//!
//! A snapshot is a clone of the state that shares its memory with the original, so taking one does not stop the service
//! (Ongaro, "Consensus: bridging theory and practice", 2014, section 5.1.1). The log keeps, writes and sends only its
//! *head*. The items follow in *pieces* ([`state`]), which are encoded when they are needed:
//!
//! - The storage layer writes them behind the log's records, on a thread of its own ([`Checkpoint`]).
//! - A replica that is sent a head fetches the pieces one by one, and only then shows the message to its log
//!   ([`transfer`]). To the protocol that is a delayed message, so its proof of safety is not affected.

mod shared_map;
mod state;
mod transfer;

use std::fmt::Debug;
use std::hash::{BuildHasher, Hash};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use rustc_hash::FxBuildHasher;

pub use crate::replica::{Checkpoint, Pieces};
use crate::replica::{ReplicaEvent, Time};
pub use shared_map::{SharedMap, entries_from};
use state::{Cursor, add_piece, encode_piece};
pub use state::{SnapshotState, decode_head, encode_head};
use transfer::Download;
pub use transfer::{TransferEffect, TransferMessage};

/// The default size of a piece. It takes milliseconds to decode, and 42 ms on a link of 100 Mbit/s.
pub const PIECE_BYTES: usize = 512 << 10;

/// A state at a position of the log.
#[derive(Clone, Debug)]
struct FrozenState<S> {
    position: u64,
    state: S,
    /// The cursor of the piece after the head, if there is one.
    first: Option<Cursor>,
}

#[derive(Debug)]
struct StatePieces<S> {
    frozen: FrozenState<S>,
    piece_bytes: usize,
    /// To free a large state takes longer than a step may, so the writer of the pieces does it first.
    replaced: Mutex<Option<FrozenState<S>>>,
}

impl<S: SnapshotState> Pieces for StatePieces<S> {
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_> {
        drop(self.replaced.lock().map(|mut replaced| replaced.take()));

        // Encoding a piece yields the cursor of the next one.
        let encode_at = |at: &Option<Cursor>| Some(encode_piece(&self.frozen.state, at.as_ref()?, self.piece_bytes));
        let pieces = std::iter::successors(encode_at(&self.frozen.first), move |(_, next)| encode_at(next));
        Box::new(pieces.map(|(piece, _)| piece))
    }
}

/// The state behind the snapshot of a log whose messages are `M`, and the one that is being fetched.
#[derive(Debug)]
pub struct Snapshots<S, M> {
    piece_bytes: usize,
    current: Option<FrozenState<S>>,
    /// The snapshot before the current one, until the next checkpoint takes it away to be freed.
    replaced: Option<FrozenState<S>>,
    /// Set from a snapshot of this replica's own state until its checkpoint, which is therefore redundant.
    taken: bool,
    download: Option<Download<S, M>>,
    /// Until then a peer needs the current snapshot, or the entries after it.
    needed_until: Time,
    /// The time at which a peer has last asked for a piece.
    last_served: Time,
}

impl<S: SnapshotState, M> Snapshots<S, M> {
    /// Starts from the position and the head of the snapshot that the log has recovered, and its pieces.
    pub fn recover(piece_bytes: usize, stored: Option<(u64, &Bytes)>, pieces: Vec<Bytes>) -> Self {
        let current = stored.map(|(position, head)| {
            let (mut state, first) = decode_head(head).expect("a stored snapshot can be decoded");
            let add = |_, piece: Bytes| add_piece(&mut state, &piece).expect("a stored piece can be decoded");
            let missing = pieces.into_iter().fold(first.clone(), add);
            assert_eq!(missing, None, "a stored snapshot has all its pieces");

            FrozenState { position, state, first }
        });

        Snapshots {
            piece_bytes,
            current,
            replaced: None,
            taken: false,
            download: None,
            needed_until: Time::ZERO,
            last_served: Time::ZERO,
        }
    }

    /// Returns the state of the log's snapshot, if that snapshot is at `position`.
    pub fn state_at(&self, position: u64) -> Option<&S> {
        self.current.as_ref().filter(|frozen| frozen.position == position).map(|frozen| &frozen.state)
    }

    /// Returns false while a peer catches up from the current snapshot: with a new one it would have to begin again.
    pub fn may_take(&self, now: Time) -> bool {
        now >= self.needed_until
    }

    /// Takes a snapshot, and returns its head for the log.
    pub fn take(&mut self, position: u64, state: S) -> Bytes {
        let (head, first) = encode_head(&state, self.piece_bytes);
        self.replaced = self.current.replace(FrozenState { position, state, first });
        self.taken = true;
        head
    }

    /// Adds the pieces to the records by which the log replaces its own.
    pub fn checkpoint<T>(&mut self, records: Vec<T>) -> Checkpoint<T> {
        let piece_bytes = self.piece_bytes;
        let replaced = Mutex::new(self.replaced.take());

        // A small state fits into its head, and has no pieces.
        let frozen = self.current.as_ref().filter(|frozen| frozen.first.is_some()).cloned();
        let pieces = frozen.map(|frozen| Arc::new(StatePieces { frozen, piece_bytes, replaced }) as _);

        Checkpoint { records, pieces, redundant: std::mem::take(&mut self.taken) }
    }
}

impl<S: SnapshotState + Hash, M> Snapshots<S, M> {
    /// Returns the report of the current snapshot's state. A replica makes it when it takes, receives or loads one, so
    /// that the invariants over all replicas compare each copy with the state that it was taken of.
    pub fn report(&self) -> Option<ReplicaEvent> {
        let FrozenState { position, state, .. } = self.current.as_ref()?;
        ReplicaEvent::state(*position, state.size(), || FxBuildHasher.hash_one(state))
    }
}

/// Returns the report of a state at a position of the log, if one is due. Its digest does not come from the encoding of
/// snapshots, which would hide whatever that leaves out by mistake.
pub fn report_if_due(position: u64, state: &(impl SnapshotState + Hash)) -> Option<ReplicaEvent> {
    ReplicaEvent::state_if_due(position, state.size(), || FxBuildHasher.hash_one(state))
}

/// Writes a state in pieces of one item each, and reads it back.
#[doc(hidden)]
pub fn written_and_read<S: SnapshotState>(state: &S) -> S {
    let mut writer = Snapshots::<S, ()>::recover(1, None, Vec::new());
    let head = writer.take(7, state.clone());
    let pieces = writer.checkpoint::<()>(Vec::new()).encode_pieces().collect();

    let reader = Snapshots::<S, ()>::recover(1, Some((7, &head)), pieces);
    reader.state_at(7).expect("it was recovered").clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A state whose snapshots leave out its alarm.
    #[derive(Clone, Debug, Hash)]
    struct Lossy {
        value: u64,
        has_alarm: bool,
    }

    impl SnapshotState for Lossy {
        type Head = u64;
        type Key = ();
        type Value = ();

        fn head(&self) -> u64 {
            self.value
        }

        fn from_head(value: u64) -> Option<Lossy> {
            Some(Lossy { value, has_alarm: false })
        }

        fn items_after(&self, _: Option<&()>) -> impl Iterator<Item = ((), ())> {
            std::iter::empty()
        }

        fn insert(&mut self, (): (), (): ()) -> Option<()> {
            None
        }

        fn size(&self) -> usize {
            1
        }
    }

    /// Returns the reports of a snapshot when it is taken at a position, and when it is loaded.
    fn reports(position: u64, has_alarm: bool) -> [Option<ReplicaEvent>; 2] {
        let mut writer = Snapshots::<Lossy, ()>::recover(PIECE_BYTES, None, Vec::new());
        let head = writer.take(position, Lossy { value: 5, has_alarm });

        let reader = Snapshots::<Lossy, ()>::recover(PIECE_BYTES, Some((position, &head)), Vec::new());
        [writer.report(), reader.report()]
    }

    #[test]
    fn the_reports_of_a_snapshot_differ_if_its_encoding_has_lost_something() {
        let [taken, loaded] = reports(7, false);
        assert!(taken.is_some() && taken == loaded);

        let [taken, loaded] = reports(7, true);
        assert_ne!(taken, loaded);
    }

    #[test]
    fn no_state_is_reported_where_earlier_releases_report_another_digest() {
        assert_eq!(reports(17, false), [None, None]);
    }
}
