//! Transactions of nftables over netlink: the kernel applies all of one at once, or nothing.
//!
//! The messages and their attributes are those of `linux/netfilter/nfnetlink.h` and `linux/netfilter/nf_tables.h`.
//! Numbers are in network byte order, except those compared with values that the kernel keeps in its own.

use std::io;

use netlink_packet_core::{NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REQUEST};
use netlink_sys::Socket;
use nix::libc::{self, c_int};

use crate::net::netlink::{self, attribute, nested, text};

/// The table of all chains and sets. It belongs to the family of bridges.
const TABLE: &str = "grudge";
/// The most elements that one message adds to a set: an attribute holds less than 64 KiB.
const MAX_ELEMENTS: usize = 1_000;

/// A port of the bridge that a rule compares, by the index of its link.
#[derive(Clone, Copy)]
pub(super) enum Port {
    /// The port through which a frame came.
    From,
    /// The port through which it is about to leave.
    To,
}

/// Opens a socket for the transactions in the namespace of the calling thread. It is meant to be kept: closing it waits
/// until the kernel has freed the replaced rules, which takes longer than a transaction.
pub(super) fn connect() -> io::Result<Socket> {
    netlink::connect(libc::NETLINK_NETFILTER)
}

/// Messages to the kernel that take effect together.
pub(super) struct Transaction {
    bytes: Vec<u8>,
    messages: u32,
    sets: u32,
}

impl Transaction {
    pub(super) fn new() -> Transaction {
        let mut transaction = Transaction { bytes: Vec::new(), messages: 0, sets: 0 };
        transaction.batch_message(libc::NFNL_MSG_BATCH_BEGIN);
        transaction
    }

    /// Creates an empty table; replaces an existing one.
    pub(super) fn new_table(&mut self) {
        // Deleting a missing table would fail the transaction, so it is created first.
        for kind in [libc::NFT_MSG_NEWTABLE, libc::NFT_MSG_DELTABLE, libc::NFT_MSG_NEWTABLE] {
            self.add_message(kind, [text(NFTA_TABLE_NAME, TABLE)]);
        }
    }

    /// Adds a chain to that hook of the bridge.
    pub(super) fn new_chain(&mut self, chain: &str, hook: c_int) {
        let hook = [number(NFTA_HOOK_HOOKNUM, hook), number(NFTA_HOOK_PRIORITY, libc::NF_BR_PRI_FILTER_BRIDGED)];
        self.add_message(
            libc::NFT_MSG_NEWCHAIN,
            [
                text(NFTA_CHAIN_TABLE, TABLE),
                text(NFTA_CHAIN_NAME, chain),
                nested(NFTA_CHAIN_HOOK, hook),
                text(NFTA_CHAIN_TYPE, "filter"),
            ],
        );
    }

    /// Deletes all rules of a chain.
    pub(super) fn empty(&mut self, chain: &str) {
        self.add_message(libc::NFT_MSG_DELRULE, [text(NFTA_RULE_TABLE, TABLE), text(NFTA_RULE_CHAIN, chain)]);
    }

    /// Adds a rule that drops the frames whose ports are among these.
    pub(super) fn drop_by_ports<const N: usize>(&mut self, chain: &str, ports: [Port; N], these: &[[u32; N]]) {
        if these.is_empty() {
            return;
        }

        self.sets += 1;
        // The kernel chooses its name, and deletes it together with its rule.
        let name = "__set%d";
        let id = self.sets.cast_signed();
        self.add_message(
            libc::NFT_MSG_NEWSET,
            [
                text(NFTA_SET_TABLE, TABLE),
                text(NFTA_SET_NAME, name),
                number(NFTA_SET_FLAGS, libc::NFT_SET_ANONYMOUS | libc::NFT_SET_CONSTANT),
                number(NFTA_SET_KEY_TYPE, 0),
                number(NFTA_SET_KEY_LEN, 4 * N as c_int),
                number(NFTA_SET_ID, id),
            ],
        );

        for some in these.chunks(MAX_ELEMENTS) {
            let elements = some.iter().map(|ports| {
                let key: Vec<u8> = ports.iter().flat_map(|port| port.to_ne_bytes()).collect();
                nested(NFTA_LIST_ELEM, [nested(NFTA_SET_ELEM_KEY, [attribute(NFTA_DATA_VALUE, &key)])])
            });

            self.add_message(
                libc::NFT_MSG_NEWSETELEM,
                [
                    text(NFTA_SET_ELEM_LIST_TABLE, TABLE),
                    text(NFTA_SET_ELEM_LIST_SET, name),
                    number(NFTA_SET_ELEM_LIST_SET_ID, id),
                    nested(NFTA_SET_ELEM_LIST_ELEMENTS, elements),
                ],
            );
        }

        // The rule loads each port into a register, and looks their concatenation up in the set.
        let mut expressions: Vec<Vec<u8>> = ports
            .iter()
            .zip(libc::NFT_REG32_00..)
            .map(|(port, register)| {
                let key = match port {
                    Port::From => libc::NFT_META_IIF,
                    Port::To => libc::NFT_META_OIF,
                };
                meta(key, register)
            })
            .collect();

        let lookup =
            [text(NFTA_LOOKUP_SET, name), number(NFTA_LOOKUP_SREG, libc::NFT_REG32_00), number(NFTA_LOOKUP_SET_ID, id)];
        expressions.push(expression("lookup", lookup));

        let verdict = nested(NFTA_DATA_VERDICT, [number(NFTA_VERDICT_CODE, libc::NF_DROP)]);
        // The register of verdicts is the first.
        let immediate = [number(NFTA_IMMEDIATE_DREG, 0), nested(NFTA_IMMEDIATE_DATA, [verdict])];
        expressions.push(expression("immediate", immediate));
        self.add_message(
            libc::NFT_MSG_NEWRULE,
            [text(NFTA_RULE_TABLE, TABLE), text(NFTA_RULE_CHAIN, chain), nested(NFTA_RULE_EXPRESSIONS, expressions)],
        );
    }

    /// Commits the transaction.
    pub(super) fn commit(mut self, socket: &Socket) -> io::Result<()> {
        // A transaction that has failed may have left answers.
        while socket.recv(&mut [0; 1][..], libc::MSG_DONTWAIT).is_ok() {}

        self.batch_message(libc::NFNL_MSG_BATCH_END);
        socket.send(&self.bytes, 0)?;

        // After a success each message is answered in order; after a failure only one of them is.
        netlink::answer(socket, self.messages - 2)?;
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn length(&self) -> usize {
        self.bytes.len()
    }

    fn add_message(&mut self, kind: c_int, attributes: impl IntoIterator<Item = Vec<u8>>) {
        let flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_APPEND;
        let attributes = attributes.into_iter().collect::<Vec<_>>().concat();
        self.message((libc::NFNL_SUBSYS_NFTABLES << 8) | kind, flags, libc::NFPROTO_BRIDGE, 0, &attributes);
    }

    /// Adds the message that begins or ends the transaction.
    fn batch_message(&mut self, kind: c_int) {
        self.message(kind, NLM_F_REQUEST, libc::AF_UNSPEC, libc::NFNL_SUBSYS_NFTABLES, &[]);
    }

    fn message(&mut self, kind: c_int, flags: u16, family: c_int, resource: c_int, attributes: &[u8]) {
        // struct nfgenmsg: family, version and resource id.
        let mut payload = vec![family as u8, libc::NFNETLINK_V0 as u8];
        payload.extend((resource as u16).to_be_bytes());
        payload.extend(attributes);

        self.bytes.extend(netlink::message(kind as u16, flags, self.messages, &payload));
        self.messages += 1;
    }
}

/// Loads a property of the packet into a register.
fn meta(key: c_int, register: c_int) -> Vec<u8> {
    expression("meta", [number(NFTA_META_KEY, key), number(NFTA_META_DREG, register)])
}

fn expression(name: &str, data: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    nested(NFTA_LIST_ELEM, [text(NFTA_EXPR_NAME, name), nested(NFTA_EXPR_DATA, data)])
}

fn number(kind: u16, value: c_int) -> Vec<u8> {
    attribute(kind, &value.to_be_bytes())
}

const NFTA_LIST_ELEM: u16 = 1;
const NFTA_TABLE_NAME: u16 = 1;
const NFTA_CHAIN_TABLE: u16 = 1;
const NFTA_CHAIN_NAME: u16 = 3;
const NFTA_CHAIN_HOOK: u16 = 4;
const NFTA_CHAIN_TYPE: u16 = 7;
const NFTA_HOOK_HOOKNUM: u16 = 1;
const NFTA_HOOK_PRIORITY: u16 = 2;
const NFTA_RULE_TABLE: u16 = 1;
const NFTA_RULE_CHAIN: u16 = 2;
const NFTA_RULE_EXPRESSIONS: u16 = 4;
const NFTA_SET_TABLE: u16 = 1;
const NFTA_SET_NAME: u16 = 2;
const NFTA_SET_FLAGS: u16 = 3;
const NFTA_SET_KEY_TYPE: u16 = 4;
const NFTA_SET_KEY_LEN: u16 = 5;
const NFTA_SET_ID: u16 = 10;
const NFTA_SET_ELEM_KEY: u16 = 1;
const NFTA_SET_ELEM_LIST_TABLE: u16 = 1;
const NFTA_SET_ELEM_LIST_SET: u16 = 2;
const NFTA_SET_ELEM_LIST_ELEMENTS: u16 = 3;
const NFTA_SET_ELEM_LIST_SET_ID: u16 = 4;
const NFTA_EXPR_NAME: u16 = 1;
const NFTA_EXPR_DATA: u16 = 2;
const NFTA_META_DREG: u16 = 1;
const NFTA_META_KEY: u16 = 2;
const NFTA_LOOKUP_SET: u16 = 1;
const NFTA_LOOKUP_SREG: u16 = 2;
const NFTA_LOOKUP_SET_ID: u16 = 4;
const NFTA_IMMEDIATE_DREG: u16 = 1;
const NFTA_IMMEDIATE_DATA: u16 = 2;
const NFTA_DATA_VALUE: u16 = 1;
const NFTA_DATA_VERDICT: u16 = 2;
const NFTA_VERDICT_CODE: u16 = 1;
