//! Sends a large snapshot in pieces. The log has the whole state in one message. On the way out its place is taken by a
//! head, and the receiver shows the message to its log once it has fetched the rest.

use bytes::Bytes;
use grudge_nodes_core::replica::encoding::digest;
use grudge_nodes_core::replica::replicated_log::{Index, Snapshot};
use grudge_nodes_core::replica::{NodeId, Time};
use grudge_nodes_core::storage::snapshot::{PIECE_BYTES, SnapshotState, Snapshots, TransferEffect, TransferMessage};
use grudge_nodes_raft::raft::{MessageBody, RaftMessage};
use serde::{Deserialize, Serialize};

/// The size of the items into which the bytes of a state are cut. A piece has several.
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum SnapshotMessage {
    /// A message of the log, with a head in the place of its snapshot's data.
    Offer(RaftMessage),
    Transfer(TransferMessage),
}

/// The bytes of a state, or the first of them.
#[derive(Clone, Debug)]
struct EncodedState {
    /// The digest of all of them.
    digest: u64,
    chunks: Vec<Bytes>,
}

impl EncodedState {
    fn of(data: &Bytes) -> EncodedState {
        let chunks = data.chunks(CHUNK_BYTES).map(|chunk| data.slice_ref(chunk)).collect();
        EncodedState { digest: digest(data), chunks }
    }

    fn joined(&self) -> Option<Bytes> {
        Some(Bytes::from(self.chunks.concat())).filter(|data| digest(data) == self.digest)
    }
}

impl SnapshotState for EncodedState {
    type Head = u64;
    type Key = usize;
    type Value = Bytes;

    fn head(&self) -> u64 {
        self.digest
    }

    fn from_head(digest: u64) -> Option<EncodedState> {
        Some(EncodedState { digest, chunks: Vec::new() })
    }

    fn items_after(&self, key: Option<&usize>) -> impl Iterator<Item = (usize, Bytes)> {
        let first = key.map_or(0, |key| key.saturating_add(1));
        self.chunks.iter().enumerate().skip(first).map(|(number, chunk)| (number, chunk.clone()))
    }

    fn insert(&mut self, key: usize, chunk: Bytes) -> Option<()> {
        if key != self.chunks.len() {
            return None;
        }

        self.chunks.push(chunk);
        Some(())
    }

    fn size(&self) -> usize {
        self.chunks.len() * CHUNK_BYTES
    }
}

/// The next step of a transfer.
pub(super) enum TransferStep {
    Send(NodeId, SnapshotMessage),
    /// This message of that peer is whole again.
    Deliver(NodeId, RaftMessage),
}

/// The snapshot that peers fetch from this node, and the one that it fetches.
#[derive(Debug)]
pub(super) struct Transfers {
    snapshots: Snapshots<EncodedState, RaftMessage>,
    /// The position and the head of the snapshot that is on offer.
    offered: Option<(Index, Bytes)>,
}

fn snapshot_in(message: &mut RaftMessage) -> Option<&mut Snapshot> {
    match &mut message.body {
        MessageBody::Install { snapshot, .. } => Some(snapshot),
        _ => None,
    }
}

impl Transfers {
    pub fn new() -> Transfers {
        Transfers { snapshots: Snapshots::recover(PIECE_BYTES, None, Vec::new()), offered: None }
    }

    /// Returns the message to send for one of the log: an offer if it has a large snapshot, and otherwise the same.
    pub fn outgoing<M: From<RaftMessage> + From<SnapshotMessage>>(&mut self, mut message: RaftMessage) -> M {
        let Some(snapshot) = snapshot_in(&mut message).filter(|snapshot| snapshot.data.len() > PIECE_BYTES) else {
            return message.into();
        };

        let position = snapshot.last.index;
        self.offered.take_if(|(offered, _)| *offered != position);
        let take = || (position, self.snapshots.take(position, EncodedState::of(&snapshot.data)));
        let (_, head) = self.offered.get_or_insert_with(take);

        snapshot.data = head.clone();
        SnapshotMessage::Offer(message).into()
    }

    pub fn receive(&mut self, now: Time, from: NodeId, message: SnapshotMessage) -> Option<TransferStep> {
        let effect = match message {
            SnapshotMessage::Transfer(message) => self.snapshots.receive(now, from, message),

            SnapshotMessage::Offer(mut message) => {
                let snapshot = snapshot_in(&mut message)?;
                self.snapshots.offered(now, from, (snapshot.last.index, snapshot.data.clone()), message)
            }
        };
        self.step(effect?)
    }

    /// Asks again for a piece that has not come, unless the state has passed its snapshot.
    pub fn tick(&mut self, now: Time, applied: Index) -> Option<TransferStep> {
        self.snapshots.follow(None, applied);
        let effect = self.snapshots.tick(now)?;
        self.step(effect)
    }

    fn step(&mut self, effect: TransferEffect<RaftMessage>) -> Option<TransferStep> {
        match effect {
            TransferEffect::Send(to, message) => Some(TransferStep::Send(to, SnapshotMessage::Transfer(message))),

            TransferEffect::Deliver(from, mut message) => {
                let snapshot = snapshot_in(&mut message)?;
                let position = snapshot.last.index;

                // The log will have the only copy.
                let mut finished = std::mem::replace(self, Transfers::new()).snapshots;
                finished.follow(Some((position, &snapshot.data)), 0);
                snapshot.data = finished.state_at(position)?.joined()?;

                Some(TransferStep::Deliver(from, message))
            }
        }
    }

    /// Frees the snapshot on offer, since the log has a newer one.
    pub fn withdraw(&mut self) {
        if self.offered.is_some() {
            *self = Transfers::new();
        }
    }

    /// Returns false while a peer catches up from the snapshot on offer.
    pub fn allow_compaction(&self, now: Time) -> bool {
        self.snapshots.may_take(now)
    }

    pub fn hears(&mut self, now: Time, from: NodeId) {
        self.snapshots.hears(now, from);
    }

    pub fn wake(&self) -> Time {
        self.snapshots.wake().unwrap_or(Time::MAX)
    }
}
