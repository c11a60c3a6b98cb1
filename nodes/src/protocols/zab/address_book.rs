//! The addresses of the peers that this one has heard of.

use std::collections::BTreeMap;

use super::Zxid;
use super::configuration::Configuration;
use super::member::HostPort;
use crate::replica::NodeId;

/// Further peers are ignored, so that messages cannot fill the memory with numbers.
pub(super) const MAX_PEERS: usize = 1024;

#[derive(Debug)]
struct Entry {
    address: HostPort,
    /// The version of the configuration that has named it.
    version: Zxid,
}

#[derive(Debug, Default)]
pub(super) struct AddressBook {
    entries: BTreeMap<NodeId, Entry>,
    /// The addresses that the caller has not taken yet.
    news: BTreeMap<NodeId, HostPort>,
}

impl AddressBook {
    /// Notes the addresses of all members of a configuration.
    pub(super) fn learn(&mut self, configuration: &Configuration) {
        for (id, member) in configuration.everyone() {
            self.note(id, &member.peer, configuration.version);
        }
    }

    /// Notes an address. It replaces a known one only if a later configuration names it, since peers may have been told
    /// to reach each other by different routes.
    pub(super) fn note(&mut self, id: NodeId, address: &HostPort, version: Zxid) {
        let is_new = match self.entries.get(&id) {
            Some(known) if known.version >= version => return,
            Some(known) => known.address != *address,
            None if self.entries.len() >= MAX_PEERS => return,
            None => true,
        };

        self.entries.insert(id, Entry { address: address.clone(), version });
        if is_new {
            self.news.insert(id, address.clone());
        }
    }

    pub(super) fn knows(&self, id: NodeId) -> bool {
        self.entries.contains_key(&id)
    }

    pub(super) fn take_news(&mut self) -> BTreeMap<NodeId, HostPort> {
        std::mem::take(&mut self.news)
    }
}
