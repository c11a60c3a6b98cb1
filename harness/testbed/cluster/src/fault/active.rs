//! The faults that are active on the nodes of this machine.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures::future::BoxFuture;
use grudge_linux::net::Links;

use super::about::About;
use super::recovery::Recovery;
use super::targets::Resolved;
use super::{FaultError, Proof};
use crate::cluster::attachment::Attachment;
use crate::cluster::{Cluster, ClusterState};

/// A measurement without a result of its own.
pub(crate) type Check = BoxFuture<'static, Result<(), FaultError>>;

/// An active fault. It knows how to undo itself.
#[async_trait]
pub(crate) trait ActiveFault: Any + Send + Sync {
    /// Checks that the fault has lasted until now, ends it, and measures that. It is no longer listed as active. The
    /// cluster's lock is held, so whatever takes more than milliseconds must be left [pending](Recovery::pending).
    async fn recover(self: Box<Self>, cluster: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError>;

    /// Returns true if the measurement of its beginning copes with its end. Otherwise the end waits for it.
    fn may_end_unmeasured(&self) -> bool {
        false
    }

    /// Returns a check that it has lasted, which is made just before its end and without the cluster's lock. The end
    /// is late by the time that the check takes.
    fn check_lasted(&self, _cluster: &Cluster, _state: &ClusterState) -> Option<Check> {
        None
    }

    /// Applies the fault to nodes that were started again while it is active.
    async fn reapply(&mut self, _inner: &ClusterState, _nodes: &[usize]) -> Result<(), FaultError> {
        Ok(())
    }

    /// Returns true if a node that is started again may have to wait for the end of this fault before it can serve.
    fn delays_restarts(&self) -> bool {
        true
    }

    /// Returns true if it keeps resuming processes, so that no failpoint can stop them.
    fn resumes_processes(&self) -> bool {
        false
    }

    /// Stops its background work without a measurement, because the cluster ends.
    async fn abandon(self: Box<Self>) {}
}

/// An active fault and its targets.
pub(crate) struct ActiveEntry {
    pub about: &'static About,
    pub hit: Resolved,
    pub fault: Box<dyn ActiveFault>,
    /// The proof of its beginning; none if there will be none.
    pub proof: Option<Proof>,
}

/// All active faults by their numbers, which also give their order.
#[derive(Default)]
pub(crate) struct ActiveFaults {
    entries: BTreeMap<u64, ActiveEntry>,
    last: u64,
    /// Set while faults are active that this cluster does not know: those of other hosts.
    pub has_others: bool,
    /// Nodes that no other fault may start, since work without the lock is preparing their start.
    pub reserved: BTreeSet<usize>,
}

#[async_trait]
impl Attachment for ActiveFaults {
    async fn shut_down(&mut self) {
        while let Some(entry) = self.pop_last() {
            entry.fault.abandon().await;
        }
    }
}

impl ClusterState {
    /// Returns the faults that are active on this cluster.
    pub(super) fn faults(&self) -> &ActiveFaults {
        static NONE: ActiveFaults =
            ActiveFaults { entries: BTreeMap::new(), last: 0, has_others: false, reserved: BTreeSet::new() };

        // Nothing is attached before the first fault.
        self.attachments.get().unwrap_or(&NONE)
    }

    /// Returns the active faults, to change them.
    pub(super) fn faults_mut(&mut self) -> &mut ActiveFaults {
        self.attachments.get_or_default()
    }
}

impl ActiveFaults {
    /// Allocates the number of a new fault.
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(crate) fn insert(&mut self, id: u64, entry: ActiveEntry) {
        self.entries.insert(id, entry);
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<ActiveEntry> {
        self.entries.remove(&id)
    }

    pub(crate) fn get(&self, id: u64) -> Option<&ActiveEntry> {
        self.entries.get(&id)
    }

    /// Removes the newest fault.
    pub(crate) fn pop_last(&mut self) -> Option<ActiveEntry> {
        self.entries.pop_last().map(|(_, entry)| entry)
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.entries.keys().copied().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ActiveEntry> {
        self.entries.values()
    }

    /// Returns the faults of one type, oldest first.
    pub(crate) fn all<T: ActiveFault>(&self) -> impl Iterator<Item = &T> {
        self.entries.values().filter_map(|entry| (&*entry.fault as &dyn Any).downcast_ref())
    }

    /// Returns the fault of that number, if it is of this type.
    pub(crate) fn find<T: ActiveFault>(&self, id: u64) -> Option<&T> {
        (&*self.entries.get(&id)?.fault as &dyn Any).downcast_ref()
    }

    /// Returns the fault of that number to change it, if it is of this type.
    pub(crate) fn find_mut<T: ActiveFault>(&mut self, id: u64) -> Option<&mut T> {
        (&mut *self.entries.get_mut(&id)?.fault as &mut dyn Any).downcast_mut()
    }

    /// Returns all links that partitions cut.
    pub(crate) fn cut_links(&self) -> Links {
        cut_links(self.iter().map(|entry| &entry.hit))
    }

    /// Returns true if a node may be unable to serve because of a fault other than that with the number `own`.
    pub(crate) fn delay_restarts(&self, own: Option<u64>) -> bool {
        self.has_others || self.entries.iter().any(|(id, entry)| Some(*id) != own && entry.fault.delays_restarts())
    }

    /// Returns true if a fault keeps a node from having a process.
    pub(crate) fn keep_down(&self, node: usize) -> bool {
        let hits = |entry: &ActiveEntry| entry.about.keeps_down && entry.hit.nodes().contains(&node);
        self.reserved.contains(&node) || self.iter().any(hits)
    }
}

/// Returns all links that these targets contain.
pub(super) fn cut_links<'a>(hits: impl Iterator<Item = &'a Resolved>) -> Links {
    hits.filter_map(Resolved::links).flatten().copied().collect()
}
