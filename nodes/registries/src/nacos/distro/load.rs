//! How a member that has been away catches up: it asks others for all their instances, part by part.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::Io;
use grudge_nodes_protocols::parts::MapPart;

use super::{Distro, DistroMessage};
use crate::nacos::Nacos;
use crate::nacos::state::{Instance, InstanceKey};

/// The reason why a member has missed changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Absence {
    /// It has served nobody meanwhile, so another member's instances replace its own.
    Paused,
    /// It was down or cut off. Clients may have registered with it alone, so it keeps what it has.
    Unreachable,
}

#[derive(Debug)]
pub(super) struct Loading {
    absence: Absence,
    /// The members that are asked, each with the last instance that has come from it.
    sources: BTreeMap<NodeId, Option<InstanceKey>>,
    /// The instances that clients have changed meanwhile. A part may be older than that.
    changed: BTreeSet<InstanceKey>,
}

impl Distro {
    /// Begins to load from these members, if there are any.
    pub(super) fn load(&mut self, io: &mut Io<Nacos>, absence: Absence, sources: Vec<NodeId>) {
        if sources.is_empty() {
            return;
        }

        // Heartbeats have gone to other members.
        self.beats.clear();

        let begin = || Loading { absence, sources: BTreeMap::new(), changed: self.unsent.clone() };
        let loading = self.loading.get_or_insert_with(begin);
        loading.sources.extend(sources.iter().map(|source| (*source, None)));
        io.multicast(sources, DistroMessage::LoadRequest(None));
    }

    pub(super) fn note_change(&mut self, key: &InstanceKey) {
        if let Some(loading) = &mut self.loading {
            loading.changed.insert(key.clone());
        }
    }

    pub(super) fn drop_dead_sources(&mut self) {
        self.loading.take_if(|loading| {
            loading.sources.retain(|source, _| self.alive.contains(source));
            loading.sources.is_empty()
        });
    }

    pub(super) fn repeat_load_requests(&self, io: &mut Io<Nacos>) {
        for (source, after) in self.loading.iter().flat_map(|loading| &loading.sources) {
            io.send(*source, DistroMessage::LoadRequest(after.clone()));
        }
    }

    pub(super) fn on_load_request(&self, io: &mut Io<Nacos>, from: NodeId, after: Option<InstanceKey>) {
        let rest = self.services.after(after.as_ref()).map(|(key, instance)| (key, instance.clone()));
        let part = MapPart::new(after.clone(), rest);
        io.send(from, DistroMessage::Load { part, is_current: self.loading.is_none() });
    }

    pub(super) fn on_load(
        &mut self,
        io: &mut Io<Nacos>,
        from: NodeId,
        part: MapPart<InstanceKey, Instance>,
        is_current: bool,
    ) {
        // A part that comes twice must not double the requests for the rest.
        let is_expected = |loading: &&mut Loading| loading.sources.get(&from) == Some(&part.after);
        let Some(loading) = self.loading.as_mut().filter(is_expected) else { return };

        if is_current && loading.absence == Absence::Paused {
            let own = self.services.after(part.after.as_ref()).map(|(key, _)| key);
            let replaced = own.take_while(|key| !part.ends_before(key)).filter(|key| !loading.changed.contains(key));
            for key in Vec::from_iter(replaced) {
                self.services.set(&key.service, key.address, None);
            }
        }

        // An instance that is unhealthy here may only have sent its heartbeats elsewhere.
        for (key, instance) in &part.entries {
            let own = self.services.instance(&key.service, &key.address);
            if own.is_none_or(|own| instance.healthy && !own.healthy) && !loading.changed.contains(key) {
                self.services.set(&key.service, key.address.clone(), Some(instance.clone()));
            }
        }

        if let Some(last) = part.continues_after() {
            loading.sources.insert(from, Some(last.clone()));
            return io.send(from, DistroMessage::LoadRequest(Some(last.clone())));
        }

        // A member that is loading itself may lack something, so then the other sources are still heard.
        loading.sources.remove(&from);
        if is_current || loading.sources.is_empty() {
            self.loading = None;
        }
    }
}
