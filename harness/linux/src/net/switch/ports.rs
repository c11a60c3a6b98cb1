//! The devices at which the switch takes frames in and puts them out, and the kernel's filter for them.

use std::collections::BTreeSet;

use nix::libc::{self, sock_filter};

use super::frame::Frame;
use crate::net::address::{HUB, Link, Links, address_of};
use crate::net::veth::{hardware, party_of};

/// The sender of all frames that the switch delivers. The firewall lets them pass, and the bridge does not conclude
/// that a node has moved.
const SWITCH: [u8; 6] = [0x02, 0x47, 0, 0, 0, 1];
/// Marks the index of a device at which a frame leaves, instead of arriving.
pub(super) const LEAVING: u32 = 1 << 31;
/// The most parties for which the filter looks at receivers, too. Its size is limited.
const MAX_LISTED: usize = 16;

/// The devices of the hub, by their indexes.
pub(in crate::net) struct Ports {
    /// The bridge's port to each node.
    pub nodes: Vec<u32>,
    /// The bridge itself, through which the clients send.
    pub bridge: u32,
    /// A device whose frames arrive at the bridge.
    pub to_clients: u32,
}

impl Ports {
    /// Returns the place at which the frames of a party are seen first.
    fn entrance(&self, party: usize) -> u32 {
        self.nodes.get(party).copied().unwrap_or(self.bridge | LEAVING)
    }

    /// Returns those of the treated links over which a frame is sent that was seen at this place.
    pub(super) fn links_of(&self, frame: &Frame, place: u32, treated: &Links) -> Vec<Link> {
        let clients = self.nodes.len();
        let Some(from) = (0..=clients).find(|party| self.entrance(*party) == place) else { return Vec::new() };
        let receiver = party_of(frame.destination(), clients);

        // Any node may have added an unknown address. The others ignore the frame, as when a bridge floods it.
        let is_meant = |(_, to): &Link| match receiver {
            Some(receiver) => *to == receiver,
            None => frame.is_for_a_group() || *to != clients,
        };
        treated.range((from, 0)..=(from, clients)).copied().filter(is_meant).collect()
    }

    /// Addresses a frame so that it reaches this party and no other, and returns the device to send it through.
    pub fn address(&self, frame: &mut Frame, to: usize) -> u32 {
        frame.set_source(SWITCH);
        if let Some(port) = self.nodes.get(to) {
            return *port;
        }

        // The bridge would copy a frame for a group to all nodes.
        frame.set_destination(hardware(HUB));
        self.to_clients
    }

    /// Returns a program of classic BPF (`Documentation/networking/filter.rst`) that accepts the frames of these links,
    /// and few others.
    pub(super) fn filter(&self, treated: &Links) -> Vec<sock_filter> {
        let mut program = vec![
            load(libc::BPF_W, (libc::SKF_AD_OFF + libc::SKF_AD_PKTTYPE).cast_unsigned()),
            skip(u32::from(libc::PACKET_OUTGOING), 0, 3),
            load(libc::BPF_W, (libc::SKF_AD_OFF + libc::SKF_AD_IFINDEX).cast_unsigned()),
            instruction(libc::BPF_ALU | libc::BPF_OR | libc::BPF_K, LEAVING),
            instruction(libc::BPF_JMP | libc::BPF_JA, 1),
            load(libc::BPF_W, (libc::SKF_AD_OFF + libc::SKF_AD_IFINDEX).cast_unsigned()),
        ];

        let senders: BTreeSet<usize> = treated.iter().map(|(from, _)| *from).collect();
        for from in senders {
            let by_receiver = self.filter_of_sender(from, treated);
            let length = u8::try_from(by_receiver.len()).expect("few receivers are listed");
            program.push(skip(self.entrance(from), 0, length));
            program.extend(by_receiver);
        }

        program.push(answer(false));
        program
    }

    /// Returns the part of the program that accepts the frames of a sender, unless their link is known to be untreated.
    fn filter_of_sender(&self, from: usize, treated: &Links) -> Vec<sock_filter> {
        let clients = self.nodes.len();
        if clients >= MAX_LISTED {
            return vec![answer(true)];
        }

        // The hardware addresses of all parties begin with the same four bytes.
        let [a, b, c, d, ..] = hardware(HUB);
        let mut part = vec![
            load(libc::BPF_W, 0),
            skip(u32::from_be_bytes([a, b, c, d]), 1, 0),
            answer(true),
            load(libc::BPF_H, 4),
        ];

        for to in (0..=clients).filter(|to| !treated.contains(&(from, *to))) {
            let [.., e, f] = hardware(address_of(to, clients));
            part.extend([skip(u32::from_be_bytes([0, 0, e, f]), 0, 1), answer(false)]);
        }

        part.push(answer(true));
        part
    }
}

fn instruction(code: u32, operand: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k: operand }
}

fn load(size: u32, offset: u32) -> sock_filter {
    instruction(libc::BPF_LD | size | libc::BPF_ABS, offset)
}

/// Compares what was loaded with a value, and skips instructions.
fn skip(value: u32, if_equal: u8, otherwise: u8) -> sock_filter {
    sock_filter { jt: if_equal, jf: otherwise, ..instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, value) }
}

/// Ends the program with the number of bytes to keep.
fn answer(is_accepted: bool) -> sock_filter {
    instruction(libc::BPF_RET | libc::BPF_K, if is_accepted { u32::MAX } else { 0 })
}
