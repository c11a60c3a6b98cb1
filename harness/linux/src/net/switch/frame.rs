//! Ethernet frames as a packet socket hands them over, each after a `virtio_net_hdr` (`linux/virtio_net.h`).
//!
//! That header says what the sender has left for its device to do. Between namespaces nobody computes or checks the
//! checksum of a transport; a frame that is passed on with its header is treated the same.

use std::ops::Range;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::net::address::PROBE_PROTOCOL;

/// The places of the parts: the kernel's header, the Ethernet header, and the packet.
const FLAGS: usize = 0;
const SEGMENTATION: usize = 1;
const CHECKSUM_START: usize = 6;
const CHECKSUM_OFFSET: usize = 8;
const DESTINATION: usize = 10;
const SOURCE: usize = 16;
const ETHER_TYPE: usize = 22;
const PACKET: usize = 24;

/// The flag of a checksum that is not complete.
const NEEDS_CHECKSUM: u8 = 1;

const IPV4: u16 = 0x0800;
const IPV6: u16 = 0x86dd;

const TCP: u8 = 6;
const UDP: u8 = 17;
/// The extension headers of IPv6 (RFC 8200, section 4).
const HOP_BY_HOP: u8 = 0;
const ROUTING: u8 = 43;
const FRAGMENT: u8 = 44;
const DESTINATION_OPTIONS: u8 = 60;

/// A frame with all its headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame(Vec<u8>);

impl Frame {
    /// Returns `None` if the headers are incomplete.
    pub fn new(bytes: &[u8]) -> Option<Frame> {
        (bytes.len() >= PACKET).then(|| Frame(bytes.to_vec()))
    }

    /// Wraps an IP packet whose checksums are complete.
    pub fn of_packet(packet: &[u8]) -> Frame {
        let ether_type = if packet.first().is_some_and(|first| first >> 4 == 6) { IPV6 } else { IPV4 };
        Frame([&[0; ETHER_TYPE][..], &ether_type.to_be_bytes(), packet].concat())
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns what follows the Ethernet header.
    pub(crate) fn packet(&self) -> &[u8] {
        &self.0[PACKET..]
    }

    pub(super) fn ether_type(&self) -> u16 {
        u16::from_be_bytes([self.0[ETHER_TYPE], self.0[ETHER_TYPE + 1]])
    }

    pub(super) fn destination(&self) -> [u8; 6] {
        self.0[DESTINATION..SOURCE].try_into().expect("six bytes")
    }

    /// Returns true for multicast and broadcast.
    pub(super) fn is_for_a_group(&self) -> bool {
        self.0[DESTINATION] & 1 == 1
    }

    pub(super) fn set_destination(&mut self, address: [u8; 6]) {
        self.0[DESTINATION..SOURCE].copy_from_slice(&address);
    }

    pub(super) fn set_source(&mut self, address: [u8; 6]) {
        self.0[SOURCE..ETHER_TYPE].copy_from_slice(&address);
    }

    /// Returns the type of service of IPv4, or the traffic class of IPv6.
    pub fn class(&self) -> Option<u8> {
        let [first, second] = *self.packet().first_chunk()?;
        match self.ether_type() {
            IPV4 => Some(second),
            IPV6 => Some(first << 4 | second >> 4),
            _ => None,
        }
    }

    /// Returns true for a packet of a [sample](crate::net::sampler).
    pub(super) fn is_probe(&self) -> bool {
        self.ether_type() == IPV4 && self.packet().get(9) == Some(&PROBE_PROTOCOL)
    }

    /// Flips one bit that the checksum of the transport covers; false if there is none. One wrong bit always changes a
    /// sum of 16-bit words, so the receiver notices it.
    pub(super) fn flip_bit(&mut self, rng: &mut ChaCha8Rng) -> bool {
        let Some(covered) = self.covered() else { return false };
        if self.complete_checksum().is_none() {
            return false;
        }

        let bit = rng.random_range(covered.start * 8..covered.end * 8);
        self.0[PACKET + bit / 8] ^= 1 << (bit % 8);
        true
    }

    /// Does what the sender has left to its device, so that the receiver checks the sum. Returns `None` for a frame
    /// that stands for several packets: it has no single sum.
    fn complete_checksum(&mut self) -> Option<()> {
        if self.0[SEGMENTATION] != 0 {
            return None;
        }

        if self.0[FLAGS] & NEEDS_CHECKSUM != 0 {
            let number = |at: usize| usize::from(u16::from_ne_bytes([self.0[at], self.0[at + 1]]));
            let start = DESTINATION + number(CHECKSUM_START);
            let place = start + number(CHECKSUM_OFFSET);

            // The place holds the sum of the pseudo header already.
            let sum = checksum(self.0.get(start..)?);
            self.0.get_mut(place..place + 2)?.copy_from_slice(&sum.to_be_bytes());
        }

        self.0[..DESTINATION].fill(0);
        Some(())
    }

    /// Returns the payload of the transport within the packet; of a TCP segment without one, its sequence numbers. No
    /// other header is touched: a datagram whose checksum turned to zero would count as one without. Nor is a
    /// later fragment: one sum covers the whole datagram, and two wrong bits can cancel in it.
    fn covered(&self) -> Option<Range<usize>> {
        let packet = self.packet();
        let (transport, protocol) = match self.ether_type() {
            IPV4 => ipv4_transport(packet)?,
            IPV6 => ipv6_transport(packet)?,
            _ => return None,
        };

        let header = match protocol {
            TCP => usize::from(packet.get(transport + 12)? >> 4) * 4,
            UDP => 8,
            _ => 0,
        };

        let payload = transport + header;
        if payload < packet.len() {
            return Some(payload..packet.len());
        }
        (protocol == TCP).then_some(transport + 4..transport + 12)
    }
}

/// Returns the end of the IPv4 header, and the protocol whose header follows. Only the first fragment has one.
fn ipv4_transport(packet: &[u8]) -> Option<(usize, u8)> {
    let header: &[u8; 20] = packet.first_chunk()?;
    let is_first = u16::from_be_bytes([header[6] & 0x1f, header[7]]) == 0;
    is_first.then_some((usize::from(header[0] & 0xf) * 4, header[9]))
}

/// Returns the same for IPv6, whose header may be followed by extensions.
fn ipv6_transport(packet: &[u8]) -> Option<(usize, u8)> {
    let mut next = *packet.get(6)?;
    let mut at = 40;

    while [HOP_BY_HOP, ROUTING, FRAGMENT, DESTINATION_OPTIONS].contains(&next) {
        let header: &[u8; 8] = packet.get(at..)?.first_chunk()?;
        if next == FRAGMENT && u16::from_be_bytes([header[2], header[3]]) >> 3 != 0 {
            return None;
        }

        at += if next == FRAGMENT { 8 } else { 8 * (1 + usize::from(header[1])) };
        next = header[0];
    }

    Some((at, next))
}

/// Computes the Internet checksum (RFC 1071). Zero is written as all ones, since UDP takes it for none.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.chunks(2).map(|pair| u64::from(pair[0]) << 8 | u64::from(pair.get(1).copied().unwrap_or(0)));
    0xffff - (words.sum::<u64>() % 0xffff) as u16
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Returns an IPv4 packet of that protocol and length. A TCP header in it has 20 bytes.
    fn ipv4(protocol: u8, length: usize) -> Vec<u8> {
        let mut packet = [0; 60];
        packet[0] = 0x45;
        packet[9] = protocol;
        packet[32] = 0x50;
        packet[..length].to_vec()
    }

    /// Returns a datagram of IPv6 with a fragment header, at this offset in units of eight bytes.
    fn ipv6_fragment(offset: u8) -> Vec<u8> {
        let mut packet = vec![0; 70];
        packet[0] = 0x60;
        packet[6] = FRAGMENT;
        packet[40] = UDP;
        packet[43] = offset << 3;
        packet
    }

    #[test]
    fn only_the_first_fragment_of_a_datagram_is_damaged() {
        assert_eq!(Frame::of_packet(&ipv6_fragment(1)).covered(), None);
    }

    #[test]
    fn damage_is_one_bit_that_a_checksum_covers() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let table =
            [(ipv4(TCP, 40), 24..32), (ipv4(TCP, 50), 40..50), (ipv4(UDP, 60), 28..60), (ipv6_fragment(0), 56..70)];

        for (packet, covered) in table {
            let mut frame = Frame::of_packet(&packet);
            assert_eq!(frame.covered(), Some(covered.clone()));
            assert!(frame.flip_bit(&mut rng));

            let changed: Vec<usize> = (0..packet.len()).filter(|at| frame.packet()[*at] != packet[*at]).collect();
            let [at] = changed[..] else { panic!("{changed:?}") };
            assert!(covered.contains(&at), "byte {at}");
            assert_eq!((frame.packet()[at] ^ packet[at]).count_ones(), 1);
        }
    }

    #[test]
    fn a_datagram_without_a_payload_has_nothing_to_damage() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for length in 0..=28 {
            assert!(!Frame::of_packet(&ipv4(UDP, length)).flip_bit(&mut rng), "{length} bytes");
        }
    }

    #[test]
    fn the_checksum_is_that_of_rfc_1071() {
        assert_eq!(checksum(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]), !0xddf2);
        assert_eq!(checksum(&[0xff, 0xff]), 0xffff);
    }
}
