//! Large packets travel in fragments. Each fragment is acknowledged, so that a slow link that makes progress is not
//! taken for a dead one.

use bytes::Bytes;
use grudge_nodes_core::replica::encoding::encode;

use super::message::Packet;

/// The size of a fragment. It takes 13 ms on a link of 10 Mbit/s.
const FRAGMENT_BYTES: usize = 16 << 10;
/// Packets up to this size travel whole.
const MAX_WHOLE_BYTES: usize = 4 * FRAGMENT_BYTES;
/// The largest packet that is put together.
const MAX_PACKET_BYTES: usize = 64 << 20;

/// Returns the fragments of a packet in order, or `None` if it travels whole.
pub(super) fn split(packet: &Packet) -> Option<impl DoubleEndedIterator<Item = Packet> + use<>> {
    // The caller has to see a SNAP before the link takes it, in order to fetch the snapshot's pieces.
    if packet.size() <= MAX_WHOLE_BYTES || matches!(packet, Packet::Snap { .. }) {
        return None;
    }

    let whole: Bytes = encode(packet);
    Some((0..whole.len()).step_by(FRAGMENT_BYTES).map(move |start| {
        let end = whole.len().min(start + FRAGMENT_BYTES);
        Packet::Fragment { bytes: whole.slice(start..end), is_last: end == whole.len() }
    }))
}

/// The fragments of the packet that is arriving.
#[derive(Debug, Default)]
pub(super) struct Reassembly(Vec<u8>);

impl Reassembly {
    /// Takes the next packet of a link, and returns the whole packet that it completes. If fragments make up no packet,
    /// an empty fragment is returned, which no phase expects.
    pub(super) fn push(&mut self, packet: Packet) -> Option<Packet> {
        let Packet::Fragment { bytes, is_last } = packet else { return Some(packet) };
        self.0.extend_from_slice(&bytes);
        if !is_last && self.0.len() <= MAX_PACKET_BYTES {
            return None;
        }

        let whole = postcard::from_bytes(&std::mem::take(&mut self.0));
        Some(whole.unwrap_or(Packet::Fragment { bytes: Bytes::new(), is_last }))
    }
}
