//! Watches.
//!
//! A watch is armed on one server by one connection, and ends with the connection; the client arms it again on its next
//! server (`setWatches`). It never passes through the log. A watch that a read has left fires once, a persistent one on
//! every change.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::ClientId;

use super::op::{EventKind, WatchKind};
use super::path;
use super::txn::TreeChange;

/// The changes that fire a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WatchTarget {
    /// Creation, change or deletion of the node (`exists`, `getData`).
    Data,
    /// Creation or deletion of a child, or deletion of the node (`getChildren`).
    Children,
    /// Both of these, again and again.
    Persistent,
    /// Creation, change or deletion of the node or of one below it, again and again.
    Recursive,
}

/// All watches that are armed on one server.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    /// The watchers of each path, for each target.
    by_path: [BTreeMap<String, BTreeSet<ClientId>>; 4],
    by_client: BTreeMap<ClientId, BTreeSet<(String, WatchTarget)>>,
}

impl Watches {
    /// Arms a watch. Arming it again has no effect.
    pub(crate) fn arm(&mut self, client: ClientId, path: &str, target: WatchTarget) {
        self.by_path[target as usize].entry(path.to_owned()).or_default().insert(client);
        self.by_client.entry(client).or_default().insert((path.to_owned(), target));
    }

    pub(crate) fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.by_client.keys().copied()
    }

    /// Checks whether one of these watches is armed.
    pub(crate) fn is_armed(&self, client: ClientId, path: &str, kind: WatchKind) -> bool {
        let armed = self.by_client.get(&client);
        armed.is_some_and(|armed| keys(path, kind).any(|key| armed.contains(&key)))
    }

    /// Disarms these watches.
    pub(crate) fn remove(&mut self, client: ClientId, path: &str, kind: WatchKind) {
        for key in keys(path, kind) {
            remove_from_set(&mut self.by_path[key.1 as usize], &key.0, &client);
            remove_from_set(&mut self.by_client, &client, &key);
        }
    }

    /// Removes the watches of a closed connection.
    pub(crate) fn forget(&mut self, client: ClientId) {
        for (path, target) in self.by_client.remove(&client).unwrap_or_default() {
            remove_from_set(&mut self.by_path[target as usize], &path, &client);
        }
    }

    /// Returns the events of a change in order, and disarms the watches that fire once. A connection gets each event
    /// once, however many of its watches cover it.
    ///
    /// No read has shown that the client of a persistent watch may see a node, so `may_see` is asked.
    pub(crate) fn fire(
        &mut self,
        change: &TreeChange,
        may_see: impl Fn(ClientId, &str) -> bool,
    ) -> Vec<(ClientId, EventKind, String)> {
        let mut events = Vec::new();
        if self.by_client.is_empty() {
            return events;
        }

        let mut notify = |clients: BTreeSet<ClientId>, kind, path: &str| {
            events.extend(clients.into_iter().map(|client| (client, kind, path.to_owned())));
        };

        let path = change.path.as_str();
        let mut watchers = self.disarm(path, WatchTarget::Data);
        if change.kind == EventKind::Deleted {
            watchers.extend(self.disarm(path, WatchTarget::Children));
        }

        let ancestors = std::iter::successors(Some(path), |path| path::split(path).map(|(parent, _)| parent));
        let recursive = ancestors.flat_map(|ancestor| self.watchers(ancestor, WatchTarget::Recursive));
        let persistent = self.watchers(path, WatchTarget::Persistent).chain(recursive);
        watchers.extend(persistent.filter(|client| may_see(*client, path)));
        notify(watchers, change.kind, path);

        // A creation or deletion also changes the children of the parent.
        if matches!(change.kind, EventKind::Created | EventKind::Deleted)
            && let Some((parent, _)) = path::split(path)
        {
            let mut watchers = self.disarm(parent, WatchTarget::Children);
            watchers.extend(self.watchers(parent, WatchTarget::Persistent).filter(|client| may_see(*client, parent)));
            notify(watchers, EventKind::ChildrenChanged, parent);
        }

        events
    }

    /// Counts the armed watches.
    pub(crate) fn len(&self) -> usize {
        self.by_client.values().map(BTreeSet::len).sum()
    }

    /// Lists the paths that a connection watches, if there are any.
    pub(crate) fn paths_of(&self, client: ClientId) -> Option<Vec<String>> {
        let mut paths: Vec<String> = self.by_client.get(&client)?.iter().map(|(path, _)| path.clone()).collect();
        paths.dedup();
        Some(paths)
    }

    fn watchers(&self, path: &str, target: WatchTarget) -> impl Iterator<Item = ClientId> {
        self.by_path[target as usize].get(path).into_iter().flatten().copied()
    }

    fn disarm(&mut self, path: &str, target: WatchTarget) -> BTreeSet<ClientId> {
        let Some((path, clients)) = self.by_path[target as usize].remove_entry(path) else { return BTreeSet::new() };
        let key = (path, target);
        for client in &clients {
            remove_from_set(&mut self.by_client, client, &key);
        }
        clients
    }
}

fn keys(path: &str, kind: WatchKind) -> impl Iterator<Item = (String, WatchTarget)> {
    let targets: &[WatchTarget] = match kind {
        WatchKind::Children => &[WatchTarget::Children],
        WatchKind::Data => &[WatchTarget::Data],
        WatchKind::Any => &[WatchTarget::Data, WatchTarget::Children, WatchTarget::Persistent, WatchTarget::Recursive],
    };
    targets.iter().map(move |target| (path.to_owned(), *target))
}

/// Removes an element from one of the sets, and the set if it is then empty.
fn remove_from_set<K: Ord, V: Ord>(sets: &mut BTreeMap<K, BTreeSet<V>>, key: &K, element: &V) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(element);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Event<'a> = (ClientId, EventKind, &'a str);

    const ONE: ClientId = ClientId(1);
    const TWO: ClientId = ClientId(2);

    fn armed() -> Watches {
        let mut watches = Watches::default();
        watches.arm(ONE, "/a", WatchTarget::Data);
        watches.arm(ONE, "/a", WatchTarget::Children);
        watches.arm(TWO, "/a", WatchTarget::Children);
        watches.arm(TWO, "/", WatchTarget::Children);
        watches
    }

    fn change(kind: EventKind, path: &str) -> TreeChange {
        TreeChange { kind, path: path.to_owned(), acl: Default::default() }
    }

    #[test]
    fn each_change_fires_the_watches_that_wait_for_it() {
        use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
        let cases: [(TreeChange, &[Event]); 6] = [
            (change(DataChanged, "/a"), &[(ONE, DataChanged, "/a")]),
            (change(Created, "/a"), &[(ONE, Created, "/a"), (TWO, ChildrenChanged, "/")]),
            (change(Deleted, "/a"), &[(ONE, Deleted, "/a"), (TWO, Deleted, "/a"), (TWO, ChildrenChanged, "/")]),
            (change(Created, "/a/b"), &[(ONE, ChildrenChanged, "/a"), (TWO, ChildrenChanged, "/a")]),
            (change(DataChanged, "/a/b"), &[]),
            (change(Deleted, "/b"), &[(TWO, ChildrenChanged, "/")]),
        ];

        for (change, expected) in cases {
            let mut watches = armed();
            let events = watches.fire(&change, |_, _| true);
            let events: Vec<_> = events.iter().map(|(client, kind, path)| (*client, *kind, path.as_str())).collect();
            assert_eq!(events, expected, "{change:?}");
            assert_eq!(watches.fire(&change, |_, _| true), vec![], "{change:?} fired twice");
        }
    }

    #[test]
    fn only_the_watches_that_are_named_are_removed() {
        let cases = [(WatchKind::Data, 3, true), (WatchKind::Children, 3, true), (WatchKind::Any, 2, false)];
        for (kind, left, any) in cases {
            let mut watches = armed();
            assert!(watches.is_armed(ONE, "/a", kind));
            watches.remove(ONE, "/a", kind);
            assert!(!watches.is_armed(ONE, "/a", kind), "{kind:?}");
            assert_eq!((watches.len(), watches.is_armed(ONE, "/a", WatchKind::Any)), (left, any), "{kind:?}");
        }

        assert!(!armed().is_armed(TWO, "/a", WatchKind::Data));
    }

    #[test]
    fn a_closed_connection_gets_no_events() {
        let mut watches = armed();
        watches.forget(TWO);
        assert_eq!(watches.len(), 2);
        assert_eq!(
            watches.fire(&change(EventKind::Deleted, "/a"), |_, _| true),
            vec![(ONE, EventKind::Deleted, "/a".into())]
        );
        assert_eq!(watches.len(), 0);
    }
}
