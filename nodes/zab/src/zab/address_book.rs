//! The addresses of the peers that this one has heard of.
//!
//! A peer can have several, and any may be out of date: the settings after a change of members, and the log after a
//! move of the machines. So none replaces another, and the driver tries them in turn.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::NodeId;

use super::Zxid;
use super::configuration::{Configuration, Members};
use super::member::HostPort;

/// Further peers are ignored, so that messages cannot fill the memory with numbers.
pub(super) const MAX_PEERS: usize = 1024;

#[derive(Debug, Default)]
struct Entry {
    /// The address in this peer's settings.
    given: Option<HostPort>,
    /// The address in the latest configuration that has named the peer, and the version of that.
    named: Option<HostPort>,
    version: Zxid,
    /// The address that the peer has told of itself, while it was no member.
    announced: Option<HostPort>,
}

impl Entry {
    fn addresses(&self) -> Vec<HostPort> {
        let mut distinct = Vec::new();
        for address in [&self.given, &self.named, &self.announced].into_iter().flatten() {
            if !distinct.contains(address) {
                distinct.push(address.clone());
            }
        }
        distinct
    }
}

#[derive(Debug)]
pub(super) struct AddressBook {
    entries: BTreeMap<NodeId, Entry>,
    /// The peers whose addresses have changed since the caller took them.
    changed: BTreeSet<NodeId>,
}

impl AddressBook {
    pub(super) fn new(given: &Members) -> AddressBook {
        let entry = |address: &HostPort| Entry { given: Some(address.clone()), ..Entry::default() };
        let entries = given.0.iter().map(|(id, member)| (*id, entry(&member.peer))).collect();
        AddressBook { entries, changed: given.0.keys().copied().collect() }
    }

    /// Notes the addresses of all members of a configuration.
    pub(super) fn learn(&mut self, configuration: &Configuration) {
        for (id, member) in configuration.everyone() {
            // The founding configuration is only somebody's settings, which may have other routes to the same peers.
            if self.entries.get(&id).is_none_or(|known| known.version < configuration.version) {
                self.update(id, |entry| {
                    entry.named = Some(member.peer.clone());
                    entry.version = configuration.version;
                });
            }
        }
    }

    /// Notes the address that a peer tells of itself.
    pub(super) fn announce(&mut self, id: NodeId, address: &HostPort) {
        self.update(id, |entry| entry.announced = Some(address.clone()));
    }

    fn update(&mut self, id: NodeId, change: impl FnOnce(&mut Entry)) {
        if !self.knows(id) && self.entries.len() >= MAX_PEERS {
            return;
        }

        let entry = self.entries.entry(id).or_default();
        let before = entry.addresses();
        change(entry);
        if entry.addresses() != before {
            self.changed.insert(id);
        }
    }

    pub(super) fn knows(&self, id: NodeId) -> bool {
        self.entries.contains_key(&id)
    }

    pub(super) fn take_news(&mut self) -> BTreeMap<NodeId, Vec<HostPort>> {
        std::mem::take(&mut self.changed).into_iter().map(|id| (id, self.entries[&id].addresses())).collect()
    }
}
