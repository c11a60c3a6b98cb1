//! The transfer of a snapshot. The receiver asks for one piece at a time, so the sender keeps no state for it, and
//! other messages wait behind one piece at most.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::state::{Cursor, add_piece, encode_piece};
use super::{FrozenState, SnapshotState, Snapshots, decode_head};
use crate::replica::{NodeId, Time};

/// The timeouts of successive requests for one piece. After the last, the download rests until the snapshot is offered
/// again.
const FETCH_TIMEOUTS: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_millis(400), Duration::from_millis(800)];
/// The time that a peer has to store a snapshot and to ask for the entries after it: this, and a second for each
/// [`STORED_BYTES_PER_SECOND`] bytes.
const GRACE: Duration = Duration::from_secs(1);
const STORED_BYTES_PER_SECOND: f64 = 50e6;
/// The longest time between two requests of a peer that still counts as one transfer.
const MAX_FETCH_TIME: Duration = Duration::from_secs(10);

/// A message about the snapshot at a position of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferMessage {
    position: u64,
    at: Cursor,
    step: TransferStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum TransferStep {
    Fetch,
    Piece(Bytes),
    /// The sender has another snapshot by now.
    Gone,
}

/// An action that the caller must carry out.
#[derive(Debug)]
pub enum TransferEffect<M> {
    /// Send this message to that peer.
    Send(NodeId, TransferMessage),
    /// The snapshot in this message of that peer is complete. Pass it to the log, then call [`Snapshots::follow`].
    Deliver(NodeId, M),
}

#[derive(Debug)]
pub(super) struct Download<S, M> {
    head: Bytes,
    frozen: FrozenState<S>,
    /// None when all pieces have arrived.
    next: Option<Cursor>,
    /// The latest message with this head, and its sender.
    offer: Option<(NodeId, M)>,
    /// The number of requests so far for the next piece.
    requests: usize,
    /// The timeout of the last request; none while the download rests or is complete.
    deadline: Option<Time>,
}

impl<S, M> Download<S, M> {
    /// Asks for the next piece, or delivers the offer.
    fn proceed(&mut self, now: Time) -> Option<TransferEffect<M>> {
        self.deadline = None;
        let Some(at) = self.next.clone() else {
            return self.offer.take().map(|(from, message)| TransferEffect::Deliver(from, message));
        };

        // When the timeouts are used up, the download rests, and keeps the pieces that it has.
        let timeout = *FETCH_TIMEOUTS.get(self.requests)?;
        self.deadline = Some(now + timeout);
        self.requests += 1;

        let (sender, _) = self.offer.as_ref()?;
        let request = TransferMessage { position: self.frozen.position, at, step: TransferStep::Fetch };
        Some(TransferEffect::Send(*sender, request))
    }
}

impl<S: SnapshotState, M> Snapshots<S, M> {
    /// Handles a message of the log that has the head of a snapshot.
    pub fn offered(
        &mut self,
        now: Time,
        from: NodeId,
        (position, head): (u64, Bytes),
        message: M,
    ) -> Option<TransferEffect<M>> {
        let download = match &mut self.download {
            // The log repeats its offer until it is answered, which must not restart the download.
            Some(same) if same.frozen.position == position && same.head == head => same,

            // A delayed offer does not displace a newer download that is under way.
            Some(newer) if newer.frozen.position > position && newer.deadline.is_some() => return None,

            other => {
                let Some((state, first)) = decode_head(&head) else {
                    tracing::warn!(%from, "dropped a snapshot that cannot be decoded");
                    return None;
                };

                let next = first.clone();
                let frozen = FrozenState { position, state, first };
                other.insert(Download { head, frozen, next, offer: None, requests: 0, deadline: None })
            }
        };

        // Each offer allows at least one more request, so that a resting download resumes.
        download.offer = Some((from, message));
        download.requests = download.requests.min(FETCH_TIMEOUTS.len() - 1);

        if download.deadline.is_some() {
            return None;
        }
        download.proceed(now)
    }

    /// Handles a message of a transfer, in either direction.
    pub fn receive(&mut self, now: Time, from: NodeId, message: TransferMessage) -> Option<TransferEffect<M>> {
        let TransferMessage { position, at, step } = message;
        if step == TransferStep::Fetch {
            let step = self.serve(now, position, &at).map_or(TransferStep::Gone, TransferStep::Piece);
            return Some(TransferEffect::Send(from, TransferMessage { position, at, step }));
        }

        // Only the answer for the awaited piece counts; any other is a duplicate or late.
        let is_awaited = |it: &mut Download<S, M>| it.frozen.position == position && it.next.as_ref() == Some(&at);
        let mut download = self.download.take_if(is_awaited)?;

        // If the sender no longer has the snapshot, the download is dropped here.
        let TransferStep::Piece(piece) = step else { return None };
        let Some(next) = add_piece(&mut download.frozen.state, &piece) else {
            tracing::warn!(%from, "dropped a snapshot with a piece that cannot be decoded");
            return None;
        };

        self.download.insert(Download { next, requests: 0, ..download }).proceed(now)
    }

    /// Encodes the piece that a peer asks for. Returns `None` if the snapshot at `position` is gone.
    fn serve(&mut self, now: Time, position: u64, at: &Cursor) -> Option<Bytes> {
        let is_first = at.is_empty();
        let state = self.state_at(position)?;
        let (piece, _) = encode_piece(state, at, self.piece_bytes);

        // The peer will need the entries after this snapshot, so the next one waits until it has stored this one.
        // On a thin link, its next request takes as long as the last one.
        let time_to_fetch = 2 * now.saturating_sub(self.last_served).min(MAX_FETCH_TIME);
        let time_to_store = Duration::from_secs_f64(state.size() as f64 / STORED_BYTES_PER_SECOND);
        self.needed_until = now + GRACE + time_to_store + if is_first { Duration::ZERO } else { time_to_fetch };
        self.last_served = now;
        Some(piece)
    }

    /// Notes that a large message of this peer is arriving. It is the piece or lies before it, so nothing is lost yet.
    pub fn hears(&mut self, now: Time, from: NodeId) {
        if let Some(Download { offer: Some((sender, _)), deadline: Some(deadline), .. }) = &mut self.download
            && *sender == from
        {
            *deadline = (*deadline).max(now + FETCH_TIMEOUTS[1]);
        }
    }

    /// Returns the time for the next [`Snapshots::tick`], while pieces are being fetched.
    pub fn wake(&self) -> Option<Time> {
        self.download.as_ref()?.deadline
    }

    /// Asks again for a piece that has not come.
    pub fn tick(&mut self, now: Time) -> Option<TransferEffect<M>> {
        let download = self.download.as_mut()?;
        if now < download.deadline? {
            return None;
        }
        download.proceed(now)
    }

    /// Adopts the download if the log has installed it, and drops it if the state has passed it.
    pub fn follow(&mut self, stored: Option<(u64, &Bytes)>, applied: u64) {
        let installed = self.download.take_if(|it| it.next.is_none() && stored == Some((it.frozen.position, &it.head)));
        if let Some(download) = installed {
            self.replaced = self.current.replace(download.frozen);
            // The own log cannot stand in for a received snapshot, so its checkpoint is not redundant.
            self.taken = false;
        }

        self.download.take_if(|download| download.frozen.position < applied);
    }
}
